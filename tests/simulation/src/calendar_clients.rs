//! Simulated clients of calendar limits: exact and leased, with and without reservations.

use std::time::Duration;

use quorate_limits::{
    Algorithm, Calendar, Consistency, Descriptor, Limit, Period, Policy, Request, ReservationCommand, ReservationId,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptVerdict, Verdict};

use super::clients::{LARGE_DEADLINE, any_deadline, any_running, describe, ensure_policies, send};
use super::hold_clients::reserve_slots;
use super::oracles::calendar::{CalendarResponse, DOMAIN};
use super::run::Run;
use super::wall_clock::TIME_ZONE;
use super::world::RunningNode;
use super::{Sim, chance, workload};

/// A policy with one calendar limit.
#[derive(Clone, Copy, Debug)]
pub struct CalendarPolicy {
    name: &'static str,
    period: Period,
    pub limit: u64,
    consistency: Consistency,
}

pub const MINUTE: CalendarPolicy =
    CalendarPolicy { name: "minute", period: Period::Minute, limit: 15, consistency: Consistency::Exact };
pub const MONTH: CalendarPolicy =
    CalendarPolicy { name: "month", period: Period::Month, limit: 20, consistency: Consistency::Exact };
pub const LEASED_DAY: CalendarPolicy =
    CalendarPolicy { name: "day", period: Period::Day, limit: 150, consistency: Consistency::Leased };
const POLICIES: [CalendarPolicy; 3] = [MINUTE, MONTH, LEASED_DAY];

impl CalendarPolicy {
    pub fn policy(self) -> Policy {
        let Self { name, period, limit, consistency } = self;
        let calendar = Some(Calendar { period, time_zone: TIME_ZONE.into(), starts_on: 1 });
        let (algorithm, window_ns) = (Algorithm::CalendarWindow, period.nominal_ns());
        let limit = Limit {
            name: "main".to_owned(),
            algorithm,
            limit,
            window_ns,
            burst: limit,
            calendar,
            soft: false,
            block_ns: 0,
            unit: None,
        };
        workload::policy_in(DOMAIN, name, limit, consistency)
    }

    pub fn request(self, client: &str, hits: u64) -> Request {
        let descriptors = [Descriptor::of([("kind", self.name), ("client_id", client)])].into();
        Request { domain: DOMAIN.into(), descriptors, hits: hits.cast_signed() }
    }

    /// Reports the verdict on a request that was `sent` at this true date.
    fn report(self, run: &Run, client: &'static str, sent: u64, verdict: &Verdict, used: u64) {
        let Self { name: policy, period, limit, .. } = self;
        let end = verdict.limits().next().and_then(|limit| limit.reset_at).expect("a calendar limit has an end").0;
        let used = if verdict.admitted { used } else { 0 };
        let (response, answered) = (CalendarResponse { policy, client, period, limit, used, end }, run.world().date());
        run.verify(|witness, ledger| witness.windows.decided(response, ledger.dates().dates_between(sent, answered)));
    }

    /// Returns whether the hits were admitted; `None` without a decision.
    pub async fn decide(
        self,
        run: &Run,
        running: &RunningNode,
        (client, hits): (&'static str, u64),
        deadline: Duration,
    ) -> Option<bool> {
        let (request, sent) = (self.request(client, hits), run.world().date());
        let call = running.node.limiter().decide(&request, deadline);
        let what = format!("decide {}/{client} {hits}", self.name);
        let verdict = send(run, running, &what, deadline, call, describe).await?.ok()?;
        self.report(run, client, sent, &verdict, hits);
        Some(verdict.admitted)
    }

    /// Reserves `hits`, of which the client will use `used`.
    pub async fn reserve(
        self,
        run: &Run,
        running: &RunningNode,
        client: &'static str,
        (hits, used): (u64, u64),
    ) -> Option<ReservationId> {
        let (request, sent) = (self.request(client, hits), run.world().date());
        let options = reserve_slots(1, chance::millis(500, 5000), Duration::ZERO);
        let call = running.node.limiter().attempt(&request, options, LARGE_DEADLINE);
        let what = format!("reserve {}/{client} {hits}", self.name);
        let response = send(run, running, &what, LARGE_DEADLINE, call, |_| "answered".to_owned()).await;
        let AttemptVerdict { verdict, reservation, .. } = response?.ok()?.ok()?;
        self.report(run, client, sent, &verdict, used);
        reservation.map(|(id, _)| id)
    }
}

/// Returns whether the node knows the policies.
pub async fn ensure_calendar_policies(run: &Run, running: &RunningNode) -> bool {
    ensure_policies(run, running, POLICIES.map(CalendarPolicy::policy).into()).await
}

pub async fn use_calendar(run: &Run, running: &RunningNode) {
    if !ensure_calendar_policies(run, running).await {
        return;
    }
    let (policy, client) = (POLICIES[chance::index(POLICIES.len())], ["a", "b"][chance::index(2)]);
    if chance::happens(250) {
        let hits = 1 + chance::below(8);
        let used = chance::below(hits + 1);
        if let Some(reservation) = policy.reserve(run, running, client, (hits, used)).await {
            Sim::sleep(chance::millis(0, 1500)).await;
            settle(run, reservation, used).await;
        }
        return;
    }
    // Repeated, so that the node takes leases and remembers denials.
    for _ in 0..=chance::below(if policy.consistency == Consistency::Leased { 30 } else { 4 }) {
        if policy.decide(run, running, (client, 1 + chance::below(3)), any_deadline()).await.is_none() {
            return;
        }
        Sim::sleep(chance::millis(0, 10)).await;
    }
}

/// Settles through any node.
pub async fn settle(run: &Run, reservation: ReservationId, hits: u64) {
    let Some(running) = any_running(run) else { return };
    let command = ReservationCommand::Settle { reservation, hits };
    let call = running.node.limiter().change_reservation(command, LARGE_DEADLINE);
    send(run, &running, &format!("settle with {hits}"), LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
}
