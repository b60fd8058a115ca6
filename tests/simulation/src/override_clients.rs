//! Simulated clients that write, delete and import overrides, and clients whose limits these change.

use std::time::Duration;

use quorate_limits::{
    Algorithm, Consistency, Date, Descriptor, KeyMatch, Limit, LimitValues, OverrideChange, OverrideOutcome, Owner,
    Policy, PolicyName, QuotaOverride, Request, ValueMatch,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptVerdict, Verdict};

use super::calendar_clients::settle;
use super::clients::{LARGE_DEADLINE, any_deadline, any_running, describe, ensure_policies, send};
use super::hold_clients::reserve_slots;
use super::oracles::overrides::{DOMAIN, IMPORT_DOMAIN, POLICY_LIMIT};
use super::run::Run;
use super::wall_clock::SECOND;
use super::world::RunningNode;
use super::{Sim, chance, workload};

/// The names of the policies.
pub const EXACT: &str = "exact";
pub const LEASED: &str = "leased";
const BUCKET: &str = "bucket";
const IMPORTED: &str = "imported";

/// A client of a policy, which may have an override.
#[derive(Clone, Copy, Debug)]
pub struct Customer {
    pub policy: &'static str,
    pub number: u64,
}

fn domain_of(policy: &str) -> &'static str {
    if policy == IMPORTED { IMPORT_DOMAIN } else { DOMAIN }
}

fn policy(name: &str) -> Policy {
    let algorithm = if name == BUCKET { Algorithm::TokenBucket } else { Algorithm::FixedWindow };
    let window_ns = if name == LEASED { 60 * SECOND } else { 2 * SECOND };
    let (limit, burst) = (POLICY_LIMIT, POLICY_LIMIT);
    let limit = Limit {
        name: "main".to_owned(),
        algorithm,
        limit,
        window_ns,
        burst,
        calendar: None,
        soft: false,
        block_ns: 0,
        unit: None,
    };
    let consistency = if name == LEASED { Consistency::Leased } else { Consistency::Exact };
    workload::policy_in(domain_of(name), name, limit, consistency)
}

/// Returns whether the node knows the policies.
pub async fn ensure_overridden_policies(run: &Run, running: &RunningNode) -> bool {
    ensure_policies(run, running, [EXACT, LEASED, BUCKET, IMPORTED].map(policy).into()).await
}

impl Customer {
    pub fn imported(number: u64) -> Self {
        Self { policy: IMPORTED, number }
    }

    fn name(self) -> PolicyName {
        PolicyName { namespace: domain_of(self.policy).to_owned(), name: format!("{}-{}", self.policy, self.number) }
    }

    /// Its override. Without a limit it is exempt.
    pub fn with_limit(self, limit: Option<u64>) -> QuotaOverride {
        let burst = limit.filter(|_| self.policy == BUCKET);
        let values =
            LimitValues { name: "main".to_owned(), limit, burst, time_zone: None, starts_on: None, soft: None };
        QuotaOverride {
            name: self.name(),
            policy: self.policy.to_owned(),
            matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(self.number.to_string()) }],
            limits: limit.map(|_| values).into_iter().collect(),
            expires_at: None,
            priority: 0,
        }
    }

    fn request(self, hits: u64) -> Request {
        let descriptor = Descriptor::of([("kind", self.policy), ("client_id", self.number.to_string().as_str())]);
        Request { domain: domain_of(self.policy).into(), descriptors: [descriptor].into(), hits: hits.cast_signed() }
    }

    /// What is known before a request is sent: the revision of the last write, and the true date.
    fn baseline(self, run: &Run) -> (u64, u64) {
        (run.witness().overrides.known(&self.name()), run.world().date())
    }

    fn report(self, run: &Run, (known, sent): (u64, u64), verdict: &Verdict) {
        let (limit, answered) = (verdict.limits().next().map(|limit| limit.limit), run.world().date());
        run.verify(|_, ledger| {
            ledger.overrides().decided(&self.name(), limit, known, ledger.dates().dates_between(sent, answered))
        });
    }

    /// Asks for one hit.
    pub async fn decide(self, run: &Run, running: &RunningNode, deadline: Duration) -> Option<Verdict> {
        let (request, baseline) = (self.request(1), self.baseline(run));
        let call = running.node.limiter().decide(&request, deadline);
        let verdict =
            send(run, running, &format!("decide {}", self.name().name), deadline, call, describe).await?.ok()?;
        self.report(run, baseline, &verdict);
        Some(verdict)
    }

    /// Writes its override, or deletes it. Returns whether that was acknowledged.
    pub async fn write(self, run: &Run, running: &RunningNode, wanted: Option<QuotaOverride>) -> bool {
        let values = wanted.as_ref().map(|it| (it.limits.first().and_then(|values| values.limit), it.expires_at));
        let what = format!("write {} as {values:?}", self.name().name);
        let delete = wanted.is_none().then(|| self.name()).into_iter().collect();
        let change = OverrideChange { owner: Owner::Direct, put: wanted.into_iter().collect(), delete };
        let call = running.node.limiter().change_overrides(change, LARGE_DEADLINE);
        let response = send(run, running, &what, LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
        let Some(Ok(OverrideOutcome::Applied { revision })) = response else { return false };
        run.witness().overrides.written(self.name(), revision);
        true
    }

    async fn write_any(self, run: &Run) {
        let Some(running) = any_running(run) else { return };
        // Small limits are used up, and of large ones nodes take leases.
        let limit = POLICY_LIMIT + 1 + chance::below(if chance::happens(500) { 20 } else { 2000 });
        let expires_at =
            chance::happens(300).then(|| Date::from_seconds(run.world().date() / SECOND + chance::below(4)));
        let wanted = QuotaOverride { expires_at, ..self.with_limit(chance::happens(850).then_some(limit)) };
        self.write(run, &running, chance::happens(850).then_some(wanted)).await;
    }

    /// Its override may change between the reservation and the settlement.
    async fn reserve(self, run: &Run, running: &RunningNode) {
        let (request, baseline) = (self.request(1 + chance::below(5)), self.baseline(run));
        let options = reserve_slots(1, chance::millis(500, 5000), Duration::ZERO);
        let call = running.node.limiter().attempt(&request, options, LARGE_DEADLINE);
        let what = format!("reserve {} {}", self.name().name, request.hits);
        let response = send(run, running, &what, LARGE_DEADLINE, call, |_| "answered".to_owned()).await;
        let Some(Ok(Ok(AttemptVerdict { verdict, reservation, .. }))) = response else { return };
        self.report(run, baseline, &verdict);
        let Some((reservation, _)) = reservation else { return };
        if chance::happens(500) {
            self.write_any(run).await;
        }
        Sim::sleep(chance::millis(0, 600)).await;
        settle(run, reservation, chance::below(7)).await;
    }

    /// Repeated, so that the node takes leases and remembers denials.
    async fn decide_often(self, run: &Run, running: &RunningNode) {
        for _ in 0..=chance::below(if self.policy == LEASED { 20 } else { 8 }) {
            if self.decide(run, running, any_deadline()).await.is_none() {
                return;
            }
            Sim::sleep(chance::millis(0, 10)).await;
        }
    }
}

/// Replaces the imported overrides with those of the first `count` customers. Returns whether that was acknowledged.
pub async fn import(run: &Run, running: &RunningNode, count: u64, limit: u64) -> bool {
    let wanted = (0..count).map(|number| Customer::imported(number).with_limit(Some(limit))).collect();
    let call = running.node.limiter().replace_overrides(Owner::Files, wanted, true, LARGE_DEADLINE);
    let what = format!("import {count} overrides with {limit}");
    let response = send(run, running, &what, LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
    let Some(Ok(OverrideOutcome::Applied { revision })) = response else { return false };
    (0..count).for_each(|number| run.witness().overrides.written(Customer::imported(number).name(), revision));
    true
}

pub async fn use_overrides(run: &Run, running: &RunningNode) {
    if !ensure_overridden_policies(run, running).await {
        return;
    }
    let customer = Customer { policy: [EXACT, LEASED, BUCKET][chance::index(3)], number: chance::below(2) };
    match chance::below(20) {
        0 | 1 => {
            // More than a thousand take several log entries.
            let count = 1 + chance::below(if run.world().config().is_large { 2500 } else { 12 });
            import(run, running, count, POLICY_LIMIT + 1 + chance::below(1000)).await;
            Customer::imported(chance::below(count + 2)).decide(run, running, any_deadline()).await;
        }
        2..6 => customer.reserve(run, running).await,
        6..14 => {
            // The node may have a lease or a denial from before the write, which goes through any node.
            customer.decide_often(run, running).await;
            customer.write_any(run).await;
            customer.decide_often(run, running).await;
        }
        _ => customer.decide_often(run, running).await,
    }
}
