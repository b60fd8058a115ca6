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

use super::charged_limits::{ChargedLimits, LimitGone};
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
    limits: ChargedLimits,
    /// Below [`EVERYDAY`], a forgotten reservation is not reported, and what follows an expired one charges all matching policies.
    is_everyday: bool,
}

/// Why the charge for a response may differ from its costs.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotSettled {
    #[error(transparent)]
    Unavailable(#[from] UnavailableReason),
    #[error("the cluster was unavailable until it had forgotten the reservation")]
    Forgotten,
    #[error(transparent)]
    LimitGone(#[from] LimitGone),
    #[error("somebody else has settled or released the reservation")]
    Ended,
}

/// Reserves a request's costs, and one slot of each concurrency limit.
pub(super) fn reservation(ttl: Duration) -> Reservation {
    Reservation { ttl, slots: 1, wait: Duration::ZERO, owner: None }
}

impl OpenReservation {
    pub fn new(node: &Node<Tokio>, id: ReservationId, verdict: &Verdict) -> Self {
        let is_everyday = verdict.rules().level().0 >= EVERYDAY;
        let time = node.date().filter(|_| is_everyday).map(SpentAt::of);
        Self { id, time, limits: ChargedLimits::of(verdict), is_everyday }
    }

    /// The policies that may be charged in place of these of its limits. A newer one has not admitted the request.
    fn only(&self, limits: &ChargedLimits) -> Option<Vec<PolicyName>> {
        self.is_everyday.then(|| limits.policies())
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
        let mut earlier = Ok(());
        let (open, replaced) = loop {
            let open = replacement.as_ref().unwrap_or(&self.first);
            tokio::select! {
                biased;
                settlement = &mut ended => {
                    let settlement = settlement.unwrap_or_default();
                    let result = Box::pin(self.settle(node, callers, open, &settlement.costs)).await;
                    return (settlement, result.and(earlier));
                }
                () = self.renew_until_expired(node, open.id) => {}
            }
            // The response can outlast the minute in which an expired reservation can be settled.
            match Box::pin(self.settle(node, callers, open, &self.only_constants())).await {
                Ok(()) => {}
                // The other limits must still get the response's costs.
                gone @ Err(NotSettled::LimitGone(_)) => earlier = gone,
                Err(why) => break (open, Err(why)),
            }
            match Box::pin(self.reserve_again(node)).await {
                Ok(Some(next)) => replacement = Some(next),
                other => break (open, other),
            }
        };
        let settlement = ended.await.unwrap_or_default();
        let costs = self.without_constants(&settlement.costs);
        let result = match replaced {
            Ok(_) => Box::pin(self.report(node, callers, open, &self.first.limits, 0, &costs)).await,
            Err(NotSettled::Forgotten) if open.is_everyday => {
                let refunded = open.limits.with(OnExpiry::Refund);
                Box::pin(self.report(node, callers, open, &refunded, 0, &costs)).await.and(Err(NotSettled::Forgotten))
            }
            Err(why) => Err(why),
        };
        (settlement, result.and(earlier))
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

    /// What an expired reservation is settled with while its response runs.
    fn only_constants(&self) -> Costs {
        let reserves = self.request.descriptors.iter().flat_map(|descriptor| descriptor.costs.iter());
        reserves.map(|(unit, amount)| (unit, if self.is_constant(unit) { amount } else { 0 })).collect()
    }

    /// Whether a policy keeps a `reserve` in place of a true cost. A hit or a constant cost is right as it is.
    fn keeps_reserve(&self, expired: &OpenReservation) -> bool {
        let is_reserve = |unit: &str| self.binding.costs.iter().any(|cost| cost.unit == unit && cost.is_settled());
        expired.limits.with(OnExpiry::Keep).units().any(is_reserve)
    }

    /// Settles a reservation with the hits and costs that belong to it, or reports them if the cluster has forgotten it.
    async fn settle(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        open: &OpenReservation,
        costs: &Costs,
    ) -> Result<(), NotSettled> {
        let is_first = open.id == self.first.id;
        let (hits, costs) =
            if is_first { (self.request.hits, costs.clone()) } else { (0, self.without_constants(costs)) };
        let send = |deadline| node.limiter().settle_response(open.id, costs.clone(), deadline);
        match until_answered(send).await {
            Ok(ReservationOutcome::Unknown) if open.is_everyday => {
                let refunded = open.limits.with(OnExpiry::Refund);
                match self.report(node, callers, open, &refunded, hits, &costs).await {
                    Ok(()) | Err(NotSettled::LimitGone(_)) if self.keeps_reserve(open) => Err(NotSettled::Forgotten),
                    reported => reported,
                }
            }
            // A second settlement is harmless. But it cannot tell whether the first was applied, so no report may follow.
            Err(UnavailableReason::OutcomeLost) => settled(&until_answered(send).await?),
            answer => settled(&answer?),
        }?;
        if is_first { Ok(()) } else { Ok(self.first.limits.check_reached(&open.limits, hits, &costs)?) }
    }

    /// Replaces an expired reservation. `None` if others have taken the quota.
    async fn reserve_again(&self, node: &Node<Tokio>) -> Result<Option<OpenReservation>, NotSettled> {
        let mut request = Request { hits: 0, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            descriptor.costs = self.without_constants(&descriptor.costs);
        }
        let only = self.first.only(&self.first.limits);
        let send =
            |deadline| node.limiter().reserve_for_response(&request, only.as_deref(), reservation(self.ttl), deadline);
        let attempted = until_answered(send).await?.ok();
        let next = attempted.and_then(|it| Some(OpenReservation::new(node, it.reservation?.0, &it.verdict)));
        if next.is_none() {
            tracing::debug!("a response has lost its reservation, so its cost will be reported");
        }
        Ok(next)
    }

    /// Charges a response to these `limits`, in place of a reservation that has expired.
    async fn report(
        &self,
        node: &Node<Tokio>,
        callers: &Caller,
        expired: &OpenReservation,
        limits: &ChargedLimits,
        hits: i64,
        costs: &Costs,
    ) -> Result<(), NotSettled> {
        if hits == 0 && costs.is_empty() {
            return Ok(());
        }
        let mut request = Request { hits, ..self.request.clone() };
        for descriptor in &mut request.descriptors {
            (descriptor.costs, descriptor.is_report, descriptor.time) = (costs.clone(), true, expired.time);
        }
        let only = expired.only(limits);
        let send = |deadline| node.limiter().report_response(&request, only.as_deref(), deadline);
        let verdict = until_answered(send).await?;
        let reached = limits.check_reached(&ChargedLimits::of(&verdict), hits, costs);
        // A narrowed report needs no other limit, because a policy that it leaves out may have kept or exempted the costs.
        if (only.is_none() || reached.is_err()) && costs.iter().any(|(_, amount)| amount > 0) {
            callers.check_report(&request, &verdict);
        }
        Ok(reached?)
    }
}

fn settled(outcome: &ReservationOutcome) -> Result<(), NotSettled> {
    match outcome {
        ReservationOutcome::Settled(_) | ReservationOutcome::SettledCosts(_) => Ok(()),
        ReservationOutcome::Unknown => Err(NotSettled::Forgotten),
        _ => Err(NotSettled::Ended),
    }
}
