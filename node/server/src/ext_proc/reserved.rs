//! Renews the reservation of a request while its response runs, replaces it if it expires, and charges the response's costs.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::binding::Binding;
use quorate_limits::{
    Costs, Nonce, Request, RequestKey, ReservationCommand, ReservationId, ReservationOutcome, SentNonce,
};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{AttemptOptions, Reservation};
use quorate_node_replica::node::Node;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::meter::Settlement;
use super::retries::Retries;
use crate::caller::Caller;
use crate::http::DECISION_DEADLINE;

/// The longest time of a reservation. So long do the slots of a node that has died stay taken.
pub(super) const TTL_MAX: Duration = Duration::from_secs(30);
/// A reservation is renewed so often in its time, so that it outlasts an election.
const RENEWALS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const FORGOTTEN: &str = "the cluster was unavailable until it had forgotten the reservation";

pub(super) struct Reserved {
    pub id: ReservationId,
    pub ttl: Duration,
    pub has_slots: bool,
    pub binding: Arc<Binding>,
    /// It has one descriptor, whose costs are the reserves.
    pub request: Request,
}

/// Reserves a request's costs, and one slot of each concurrency limit.
pub(super) fn reservation(ttl: Duration) -> Reservation {
    Reservation { ttl, slots: 1, wait: Duration::ZERO, owner: None }
}

/// What follows a reservation that has expired.
enum Replacement {
    Reserved(ReservationId),
    /// Others have taken the quota meanwhile.
    Denied,
    /// The cluster may have made a reservation, and has forgotten it. Then `onExpiry` may have kept its reserves charged.
    Unknown,
}

impl Reserved {
    /// Charges the settlement that `ended` gives, and returns it. The error says why the charge may differ from its costs.
    pub async fn keep(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        mut ended: oneshot::Receiver<Settlement>,
    ) -> (Settlement, Result<(), String>) {
        let mut id = self.id;
        let replacement = loop {
            tokio::select! {
                biased;
                settlement = &mut ended => {
                    let settlement = settlement.unwrap_or_default();
                    let result = Box::pin(self.settle(node, id, settlement.costs.clone())).await;
                    return (settlement, result);
                }
                () = self.renew_until_expired(node, id) => {}
            }
            // The response can outlast the minute in which an expired reservation can be settled.
            match Box::pin(self.replace(node, id)).await {
                Ok(Replacement::Reserved(next)) => id = next,
                other => break other,
            }
        };
        let settlement = ended.await.unwrap_or_default();
        let report = || Box::pin(self.report(node, callers, id, self.without_constants(&settlement.costs)));
        let result = match replacement {
            Ok(Replacement::Unknown) => {
                report().await.and(Err(format!("{FORGOTTEN}; the cost was charged as a report")))
            }
            Ok(_) => report().await,
            Err(why) => Err(why),
        };
        (settlement, result)
    }

    /// A reservation expires if the cluster is unavailable for most of its time.
    async fn renew_until_expired(&self, node: &Node<Tokio>, reservation: ReservationId) {
        let ttl_ns = u64::try_from(self.ttl.as_nanos()).unwrap_or(u64::MAX);
        let mut pause = self.ttl / RENEWALS;
        loop {
            sleep(pause).await;
            let command = ReservationCommand::Renew { reservation, ttl_ns };
            pause = match Box::pin(node.limiter().change_reservation(command, DECISION_DEADLINE)).await {
                Ok(ReservationOutcome::Live { .. }) => self.ttl / RENEWALS,
                Ok(_) => return,
                Err(_) => RETRY_PAUSE,
            };
        }
    }

    /// Constant costs stay with the first reservation, like the hit.
    fn is_constant(&self, unit: &str) -> bool {
        self.binding.costs.iter().any(|cost| cost.unit == unit && !cost.is_settled())
    }

    fn without_constants(&self, costs: &Costs) -> Costs {
        costs.iter().filter(|(unit, _)| !self.is_constant(unit)).collect()
    }

    /// Settles a reservation with the costs that belong to it.
    async fn settle(&self, node: &Node<Tokio>, id: ReservationId, costs: Costs) -> Result<(), String> {
        settle(node, id, if id == self.id { costs } else { self.without_constants(&costs) }).await
    }

    /// Settles an expired reservation without the response's costs, and reserves again.
    async fn replace(&self, node: &Node<Tokio>, expired: ReservationId) -> Result<Replacement, String> {
        let reserves = self.request.descriptors.iter().flat_map(|descriptor| descriptor.costs.iter());
        let kept = reserves.map(|(unit, amount)| (unit, if self.is_constant(unit) { amount } else { 0 })).collect();
        self.settle(node, expired, kept).await?;
        let mut request = Request { hits: 0, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            descriptor.costs = self.without_constants(&descriptor.costs);
        }
        let key = Some(self.key(node, "reserve", expired));
        // The settlement has just been answered, so this node's nonce is recent. Any attempt may be a retry.
        let nonce = node.limiter().nonce().map(SentNonce::retry);
        let options =
            AttemptOptions { key, nonce, reservation: Some(reservation(self.ttl)), ..AttemptOptions::default() };
        let mut retries = if nonce.is_some() { Retries::begin() } else { Retries::while_key_is_kept() };
        let attempted =
            retries.until_answered(|| node.limiter().attempt(&request, options.clone(), DECISION_DEADLINE)).await?;
        if matches!(attempted, Err(ReservationOutcome::StaleNonce(_))) && retries.may_have_taken_effect {
            return Ok(Replacement::Unknown);
        }
        let Some((id, _)) = attempted.ok().and_then(|attempted| attempted.reservation) else {
            tracing::debug!("a response has lost its reservation, so its cost will be reported");
            return Ok(Replacement::Denied);
        };
        Ok(Replacement::Reserved(id))
    }

    /// Charges the costs of a response that has no reservation any more.
    async fn report(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        expired: ReservationId,
        costs: Costs,
    ) -> Result<(), String> {
        if costs.is_empty() {
            return Ok(());
        }
        let mut request = Request { hits: 0, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            (descriptor.costs, descriptor.is_report) = (costs.clone(), true);
        }
        let key = Some(self.key(node, "report", expired));
        let request = &request;
        let send = |nonce| node.limiter().report(request, key, nonce, DECISION_DEADLINE);
        let remembers_since = |since, current| remembers_reports(node, &request.domain, since, current);
        let retries =
            if node.feature_level().remembers_reports() { Retries::begin() } else { Retries::while_key_is_kept() };
        let report = retries.until_reported(node.limiter().nonce(), send, remembers_since).await?;
        if !report.is_repeated {
            callers.check_report(request, &report.verdict);
        }
        Ok(())
    }

    /// An idempotency key, so that a step after this reservation counts once however often it is sent.
    fn key(&self, node: &Node<Tokio>, step: &str, after: ReservationId) -> RequestKey {
        // No token has this name.
        let sender = format!("\0ext_proc {step}");
        node.rules().request_key(&sender, &self.request.domain, &after.0.to_string(), &[])
    }
}

/// The hit stays charged, even if the reservation's expiry has refunded it.
async fn settle(node: &Node<Tokio>, reservation: ReservationId, costs: Costs) -> Result<(), String> {
    let command = ReservationCommand::SettleCosts { reservation, hits: None, costs };
    let send = || node.limiter().change_reservation(command.clone(), DECISION_DEADLINE);
    match Retries::begin().until_answered(send).await? {
        ReservationOutcome::Settled(_) | ReservationOutcome::SettledCosts(_) => Ok(()),
        _ => Err(FORGOTTEN.to_owned()),
    }
}

/// Whether the accounts of a domain remember the key of each report since a nonce. `None` until this node has reached `current`.
fn remembers_reports(node: &Node<Tokio>, domain: &str, since: Nonce, current: Nonce) -> Option<bool> {
    node.limiter().nonce().filter(|own| *own > current)?;
    let memory = node.figures().report_ids.into_iter().find(|memory| memory.domain == domain);
    // The horizon grows with the time, so the age is taken after it. Both count whole seconds of cluster time.
    let age_seconds = (node.limiter().nonce()?.0 / 1000).saturating_sub(since.0 / 1000);
    Some(memory.is_none_or(|memory| memory.horizon_seconds > age_seconds))
}
