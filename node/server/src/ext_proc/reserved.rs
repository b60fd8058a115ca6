//! Renews the reservation of a request while its response runs, replaces it if it expires, and charges the response's costs.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::binding::Binding;
use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{
    Costs, OnExpiry, PolicyName, Request, ReservationCommand, ReservationId, ReservationOutcome, SpentAt,
};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{Reservation, UnavailableReason, Verdict};
use quorate_node_replica::node::Node;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::meter::Settlement;
use super::retries::until_answered;
use crate::caller::Caller;
use crate::http::DECISION_DEADLINE;

/// The longest time of a reservation. So long do the slots of a node that has died stay taken.
pub(super) const TTL_MAX: Duration = Duration::from_secs(30);
/// A reservation is renewed so often in its time, so that it outlasts an election.
const RENEWALS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Reserved {
    pub first: OpenReservation,
    pub ttl: Duration,
    pub has_slots: bool,
    pub binding: Arc<Binding>,
    /// It has one descriptor, whose costs are the reserves.
    pub request: Request,
}

/// One reservation of a response, with what a report needs to take its place.
pub(super) struct OpenReservation {
    id: ReservationId,
    /// It gives the report the reservation's period and plan.
    time: Option<SpentAt>,
    /// `None` below [`EVERYDAY`], where a forgotten reservation is not reported.
    expiry: Option<Expiry>,
}

/// What happens if a reservation expires.
struct Expiry {
    /// The policies that it has charged, and that give everything back.
    refunded_by: Vec<PolicyName>,
    /// Whether another policy keeps a `reserve` in place of a true cost. A hit or a constant cost is right as it is.
    keeps_reserve: bool,
}

/// Why the charge for a response may differ from its costs.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotSettled {
    #[error(transparent)]
    Unavailable(#[from] UnavailableReason),
    #[error("the cluster was unavailable until it had forgotten the reservation")]
    Forgotten,
    #[error("somebody else has settled or released the reservation")]
    Ended,
}

/// Reserves a request's costs, and one slot of each concurrency limit.
pub(super) fn reservation(ttl: Duration) -> Reservation {
    Reservation { ttl, slots: 1, wait: Duration::ZERO, owner: None }
}

impl OpenReservation {
    pub fn new(node: &Node<Tokio>, binding: &Binding, id: ReservationId, verdict: &Verdict) -> Self {
        if verdict.rules().level().0 < EVERYDAY {
            return Self { id, time: None, expiry: None };
        }
        let rules = verdict.rules();
        let is_reserve = |unit: &str| binding.costs.iter().any(|cost| cost.unit == unit && cost.is_settled());
        let mut expiry = Expiry { refunded_by: Vec::new(), keeps_reserve: false };
        for limit in verdict.limits() {
            if rules.find(limit.policy).is_none_or(|(.., policy)| policy.options.on_expiry == OnExpiry::Keep) {
                expiry.keeps_reserve |= limit.unit.is_some_and(is_reserve);
            } else if expiry.refunded_by.last() != Some(limit.policy) {
                expiry.refunded_by.push(limit.policy.clone());
            }
        }
        Self { id, time: node.date().map(SpentAt::of), expiry: Some(expiry) }
    }
}

impl Reserved {
    /// Charges the settlement that `ended` gives, and returns it.
    pub async fn keep(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        mut ended: oneshot::Receiver<Settlement>,
    ) -> (Settlement, Result<(), NotSettled>) {
        let mut replacement = None;
        let (open, replaced) = loop {
            let open = replacement.as_ref().unwrap_or(&self.first);
            tokio::select! {
                biased;
                settlement = &mut ended => {
                    let settlement = settlement.unwrap_or_default();
                    let result = Box::pin(self.settle(node, callers, open, &settlement.costs)).await;
                    return (settlement, result);
                }
                () = self.renew_until_expired(node, open.id) => {}
            }
            // The response can outlast the minute in which an expired reservation can be settled.
            match Box::pin(self.replace(node, callers, open)).await {
                Ok(Some(next)) => replacement = Some(next),
                other => break (open, other),
            }
        };
        let settlement = ended.await.unwrap_or_default();
        let report =
            |only| Box::pin(self.report(node, callers, open.time, only, 0, self.without_constants(&settlement.costs)));
        let result = match (replaced, &open.expiry) {
            (Ok(_), _) => report(None).await,
            (Err(NotSettled::Forgotten), Some(expiry)) => {
                report(Some(&expiry.refunded_by)).await.and(Err(NotSettled::Forgotten))
            }
            (Err(why), _) => Err(why),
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

    /// Settles a reservation with the hits and costs that belong to it, or reports them if the cluster has forgotten it.
    async fn settle(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        open: &OpenReservation,
        costs: &Costs,
    ) -> Result<(), NotSettled> {
        let (hits, costs) = if open.id == self.first.id {
            (self.request.hits, costs.clone())
        } else {
            (0, self.without_constants(costs))
        };
        let send = |deadline| node.limiter().settle_response(open.id, costs.clone(), deadline);
        let outcome = match until_answered(send).await {
            Ok(ReservationOutcome::Unknown) if let Some(expiry) = &open.expiry => {
                self.report(node, callers, open.time, Some(&expiry.refunded_by), hits, costs).await?;
                return if expiry.keeps_reserve { Err(NotSettled::Forgotten) } else { Ok(()) };
            }
            // A second settlement is harmless. But it cannot tell whether the first was applied, so no report may follow.
            Err(UnavailableReason::OutcomeLost) => until_answered(send).await?,
            answer => answer?,
        };
        match outcome {
            ReservationOutcome::Settled(_) | ReservationOutcome::SettledCosts(_) => Ok(()),
            ReservationOutcome::Unknown => Err(NotSettled::Forgotten),
            _ => Err(NotSettled::Ended),
        }
    }

    /// Settles an expired reservation without the response's costs, and reserves again. `None` if others have taken the quota.
    async fn replace(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        expired: &OpenReservation,
    ) -> Result<Option<OpenReservation>, NotSettled> {
        let reserves = self.request.descriptors.iter().flat_map(|descriptor| descriptor.costs.iter());
        let kept = reserves.map(|(unit, amount)| (unit, if self.is_constant(unit) { amount } else { 0 })).collect();
        self.settle(node, callers, expired, &kept).await?;
        let mut request = Request { hits: 0, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            descriptor.costs = self.without_constants(&descriptor.costs);
        }
        let send = |deadline| node.limiter().reserve_for_response(&request, reservation(self.ttl), deadline);
        let attempted = until_answered(send).await?.ok();
        let next =
            attempted.and_then(|it| Some(OpenReservation::new(node, &self.binding, it.reservation?.0, &it.verdict)));
        if next.is_none() {
            tracing::debug!("a response has lost its reservation, so its cost will be reported");
        }
        Ok(next)
    }

    /// Charges a response in place of a reservation that has expired.
    async fn report(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        time: Option<SpentAt>,
        only: Option<&[PolicyName]>,
        hits: i64,
        costs: Costs,
    ) -> Result<(), NotSettled> {
        if hits == 0 && costs.is_empty() {
            return Ok(());
        }
        let mut request = Request { hits, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            (descriptor.costs, descriptor.is_report, descriptor.time) = (costs.clone(), true, time);
        }
        let verdict = until_answered(|deadline| node.limiter().report_response(&request, only, deadline)).await?;
        // A narrowed report may lack a limit for its costs, because another policy has kept them.
        if only.is_none() && costs.iter().any(|(_, amount)| amount > 0) {
            callers.check_report(&request, &verdict);
        }
        Ok(())
    }
}
