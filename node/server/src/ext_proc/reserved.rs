//! Renews the reservation of a request while its response runs, replaces it if it expires, and charges the response's costs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_limits::binding::Binding;
use quorate_limits::{
    Costs, Nonce, Request, RequestKey, ReservationCommand, ReservationId, ReservationOutcome, SentNonce,
};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{AttemptOptions, Reservation, Unavailable};
use quorate_node_replica::node::Node;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::meter::Settlement;
use crate::caller::Caller;
use crate::http::DECISION_DEADLINE;

/// The longest time of a reservation. So long do the slots of a node that has died stay taken.
pub(super) const TTL_MAX: Duration = Duration::from_secs(30);
/// A reservation is renewed so often in its time, so that it outlasts an election.
const RENEWALS: u32 = 3;
/// How long a settlement is repeated. The cluster forgets a reservation a minute after its end.
const SETTLING_TIME_MAX: Duration = TTL_MAX.saturating_add(Duration::from_mins(1));
const RETRY_PAUSE: Duration = Duration::from_millis(100);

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

impl Reserved {
    /// Returns the settlement that `ended` gives, once it is charged.
    ///
    /// # Errors
    /// Why it was not charged.
    pub async fn keep(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        mut ended: oneshot::Receiver<Settlement>,
    ) -> Result<Settlement, String> {
        let mut id = self.id;
        loop {
            tokio::select! {
                biased;
                settlement = &mut ended => {
                    let settlement = settlement.unwrap_or_default();
                    return Box::pin(self.settle(node, id, settlement.costs.clone())).await.map(|()| settlement);
                }
                () = self.renew_until_expired(node, id) => {}
            }
            // The response can outlast the minute in which an expired reservation can be settled.
            let Some(next) = Box::pin(self.replace(node, id)).await? else { break };
            id = next;
        }
        let settlement = ended.await.unwrap_or_default();
        Box::pin(self.report(node, callers, id, self.without_constants(&settlement.costs))).await.map(|()| settlement)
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

    /// Settles an expired reservation without the response's costs, and reserves again. `None` if others have taken the quota meanwhile.
    async fn replace(&self, node: &Node<Tokio>, expired: ReservationId) -> Result<Option<ReservationId>, String> {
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
        let attempted = until_answered(|| node.limiter().attempt(&request, options.clone(), DECISION_DEADLINE)).await?;
        Ok(attempted.ok().and_then(|attempted| Some(attempted.reservation?.0)))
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
        let send = |nonce| until_answered(move || node.limiter().report(request, key, Some(nonce), DECISION_DEADLINE));
        // With a nonce, a long outage loses the costs, which is logged. Without one it could bill them twice, unnoticed.
        // This node's own nonce is old if it is cut off, so it asks the leader. A cluster without nonces charges this at once.
        let mut reported = send(Nonce::MISSING).await?;
        if let Err(ReservationOutcome::StaleNonce(current)) = reported {
            reported = send(current).await?;
        }
        let report = reported.map_err(|refusal| match refusal {
            ReservationOutcome::StaleNonce(_) => "the cluster was unavailable until it could have forgotten the report",
            _ => "reservations have used up their memory in this cluster",
        })?;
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
    match until_answered(|| node.limiter().change_reservation(command.clone(), DECISION_DEADLINE)).await? {
        ReservationOutcome::Settled(_) | ReservationOutcome::SettledCosts(_) => Ok(()),
        _ => Err("the cluster was unavailable until it had forgotten the reservation".to_owned()),
    }
}

async fn until_answered<T, F: Future<Output = Result<T, Unavailable>>>(send: impl Fn() -> F) -> Result<T, String> {
    let began = Instant::now();
    loop {
        match send().await {
            Ok(answer) => return Ok(answer),
            Err(unavailable) if began.elapsed() >= SETTLING_TIME_MAX => return Err(unavailable.reason.to_string()),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}
