//! Who uses the quotas: the heaviest clients of each policy on this node in the last 10 to 20 minutes. And a log of
//! denied requests, as a sample.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::{Mutex, RwLock};
use quorate_limits::{Decision, LimitState, Matched, PolicyId, PolicyName, Request, Rules};

use super::heavy_clients::{Ending, HeavyClients};
use crate::peers::usage::{PolicyUsage, REPORTED_CLIENTS, UsageAnswer};
use crate::platform::{Instant, Platform};

/// Clients are counted for so long, and remembered for as long again.
const PERIOD: Duration = Duration::from_mins(10);
/// The number of policies whose clients are counted: the first that are used in a period. Together they take at most 30 MiB.
const POLICIES_MAX: usize = 256;
/// The minimum interval between two log lines about the same policy.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

type Policies<P> = HashMap<PolicyId, Arc<Mutex<Counted<P>>>>;

/// What is counted for one policy.
struct Counted<P: Platform> {
    /// The policy's keys, whose values name the clients.
    keys: Vec<String>,
    clients: HeavyClients,
    /// Denials since the last log line, and when that was.
    unlogged: u64,
    logged: Option<Instant<P>>,
}

struct Periods<P: Platform> {
    /// When this period began, and the one before.
    began: Instant<P>,
    began_before: Instant<P>,
    now: Policies<P>,
    before: Policies<P>,
}

pub struct Usage<P: Platform>(RwLock<Periods<P>>);

impl<P: Platform> Default for Usage<P> {
    fn default() -> Self {
        let (began, now, before) = (P::now(), HashMap::new(), HashMap::new());
        Self(RwLock::new(Periods { began, began_before: began, now, before }))
    }
}

impl<P: Platform> Usage<P> {
    /// Counts a decided request for its client, under each policy that admitted it, or that denied it.
    pub fn note(&self, rules: &Rules, request: &Request, matched: &Matched, decision: &Decision) {
        let mut limits = &decision.limits[..];
        for (charge, descriptor) in matched.charges.iter().zip(&matched.descriptors) {
            let (own_limits, others) = limits.split_at(charge.counters.len().min(limits.len()));
            limits = others;
            let is_near = |(index, state): (usize, &LimitState)| {
                let limit = rules.limit(charge, index);
                limit.is_some_and(|limit| is_nearly_used(state.remaining, charge.effective_limit(limit).capacity()))
            };
            let ending = if own_limits.iter().any(|limit| limit.exceeded) {
                Ending::Denied
            } else if own_limits.iter().enumerate().any(is_near) {
                Ending::NearLimit
            } else {
                Ending::Admitted
            };
            let (Ok(hits @ 1..), Some(id)) = (u64::try_from(charge.hits), charge.counters.first()) else { continue };
            let (Some(policy), Some(descriptor)) = (rules.policy(charge.policy), request.descriptors.get(*descriptor))
            else {
                continue;
            };
            if !decision.admitted && ending != Ending::Denied {
                continue;
            }
            let Some(counted) = self.policy(charge.policy) else { continue };
            let values = policy.count_by.iter().map(|key| descriptor.value(key).unwrap_or(""));
            let mut counted = counted.lock();
            if counted.keys != policy.count_by {
                counted.keys.clone_from(&policy.count_by);
                counted.clients = HeavyClients::default();
            }
            counted.clients.note(*id, hits, ending, values.clone());
            if ending == Ending::Denied && tracing::enabled!(target: "denials", tracing::Level::DEBUG) {
                counted.log_denial(&policy.name, &policy.count_by, values);
            }
        }
    }

    fn policy(&self, id: PolicyId) -> Option<Arc<Mutex<Counted<P>>>> {
        {
            let periods = self.0.read();
            let known = periods.now.get(&id);
            let is_settled = known.is_some() || periods.now.len() >= POLICIES_MAX;
            if is_settled && P::now().saturating_duration_since(periods.began) < PERIOD {
                return known.cloned();
            }
        }
        let mut periods = self.0.write();
        periods.advance();
        if periods.now.len() >= POLICIES_MAX && !periods.now.contains_key(&id) {
            return None;
        }
        let clients = HeavyClients::default();
        let new = || Arc::new(Mutex::new(Counted { keys: Vec::new(), clients, unlogged: 0, logged: None }));
        Some(Arc::clone(periods.now.entry(id).or_insert_with(new)))
    }

    /// What was counted for one policy, or for all.
    pub fn answer(&self, rules: &Rules, policy: Option<&PolicyName>) -> UsageAnswer {
        self.0.write().advance();
        let periods = self.0.read();
        let mut answer =
            UsageAnswer { span: P::now().saturating_duration_since(periods.began_before), ..UsageAnswer::default() };
        for (id, counted) in periods.before.iter().chain(&periods.now) {
            // Otherwise the policy was deleted.
            if let Some(known) = rules.policy(*id)
                && policy.is_none_or(|wanted| *wanted == known.name)
            {
                let counted = counted.lock();
                if counted.keys == known.count_by {
                    let usage: &mut PolicyUsage = answer.policies.entry(known.name.clone()).or_default();
                    counted.clients.add_to(usage);
                }
            }
        }
        if policy.is_none() {
            answer.shorten(REPORTED_CLIENTS);
        }
        answer
    }
}

impl<P: Platform> Periods<P> {
    /// Begins a new period if the last one is over.
    fn advance(&mut self) {
        let elapsed = P::now().saturating_duration_since(self.began);
        if elapsed >= PERIOD {
            self.before = mem::take(&mut self.now);
            self.began_before = mem::replace(&mut self.began, P::now());
            if elapsed >= 2 * PERIOD {
                self.before.clear();
                self.began_before = self.began - PERIOD;
            }
        }
    }
}

impl<P: Platform> Counted<P> {
    /// Logs a denied request, unless another one was logged recently.
    fn log_denial<'a>(&mut self, policy: &PolicyName, keys: &[String], values: impl Iterator<Item = &'a str>) {
        self.unlogged += 1;
        if P::is_due(&mut self.logged, LOG_INTERVAL) {
            let client: Vec<_> = keys.iter().zip(values).map(|(key, value)| format!("{key}={value}")).collect();
            let (client, denied) = (client.join(","), mem::take(&mut self.unlogged));
            tracing::debug!(
                target: "denials", policy = format!("{}/{}", policy.namespace, policy.name), client, denied,
                "denied requests of a policy since its last such line; this client's was the last"
            );
        }
    }
}

/// Whether less than a fifth of a limit is left.
pub(super) fn is_nearly_used(remaining: u64, limit: u64) -> bool {
    remaining.saturating_mul(5) < limit
}

#[cfg(test)]
mod tests;
