//! Who uses the quotas: the hits of each policy on this node in the last 10 to 20 minutes, and its heaviest clients. And a
//! log of denied requests, as a sample.
//!
//! The hits of every policy are exact. Sketches of clients take more memory, so they go to the busiest policies if there
//! is not enough for all.

mod decision_times;
mod heavy_clients;
mod unmatched;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::{Mutex, RwLock};
use prometheus::HistogramVec;
use quorate_limits::{Decision, Limit, LimitState, Matched, Policy, PolicyId, PolicyName, Request, Rules};
use quorate_node_platform::{Instant, Platform};

use self::heavy_clients::{Ending, HeavyClients};
use self::unmatched::UnmatchedShapes;
use crate::built_in_policies::shown_value;
use crate::peers::traffic::TrafficAnswer;
use crate::peers::usage::{PolicyUsage, REPORTED_CLIENTS, REPORTED_POLICIES, UsageAnswer};

/// Clients are counted for so long, and remembered for as long again.
const PERIOD: Duration = Duration::from_mins(10);
/// The memory for the sketches of one period: enough for 2,000 policies that count by two keys.
const SKETCHES_BYTES_MAX: usize = 64 << 20;
/// The minimum interval between two reassignments of sketches, each of which reads all policies.
const REASSIGN_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum interval between two log lines about the same policy.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

type Policies<P> = BTreeMap<PolicyId, Arc<Mutex<Counted<P>>>>;

/// The size of a full sketch, in which every value has the maximum length.
const fn sketch_bytes(keys: usize) -> usize {
    15_000 + keys * 8_800
}

#[derive(Clone, Copy, Default)]
struct Totals {
    hits: u64,
    denied: u64,
}

/// What is counted for one policy.
struct Counted<P: Platform> {
    /// The policy's keys, whose values name the clients.
    keys: Vec<String>,
    sketch: Option<HeavyClients>,
    all: Totals,
    /// The part of `all` that the sketch does not contain.
    unlisted: Totals,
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
    /// What is left of [`SKETCHES_BYTES_MAX`] in this period.
    free_bytes: usize,
}

/// Where the last request was counted. The checks of a batch share one, because most have the same policy.
pub struct LastPolicy<P: Platform>(Option<(PolicyId, Arc<Mutex<Counted<P>>>)>);

impl<P: Platform> Default for LastPolicy<P> {
    fn default() -> Self {
        Self(None)
    }
}

pub struct Usage<P: Platform> {
    periods: RwLock<Periods<P>>,
    reassigned: Mutex<Option<Instant<P>>>,
    unmatched: Mutex<UnmatchedShapes<P>>,
    /// Set when the APIs start.
    pub decision_seconds: OnceLock<HistogramVec>,
}

impl<P: Platform> Default for Usage<P> {
    fn default() -> Self {
        let began = P::now();
        let now = BTreeMap::new();
        let before = BTreeMap::new();
        let periods = Periods { began, began_before: began, now, before, free_bytes: SKETCHES_BYTES_MAX };
        Self {
            periods: RwLock::new(periods),
            reassigned: Mutex::new(None),
            unmatched: Mutex::default(),
            decision_seconds: OnceLock::new(),
        }
    }
}

impl<P: Platform> Usage<P> {
    #[cfg(feature = "testing")]
    pub fn block_reports(&self) -> impl Sized {
        self.periods.write()
    }

    /// Counts a decided request for its client, under each policy that admitted it, or that denied it.
    pub fn note(&self, rules: &Rules, request: &Request, matched: &Matched, decision: &Decision) {
        self.note_next(&mut LastPolicy::default(), rules, request, (matched, decision));
    }

    /// The same for one of several requests.
    pub fn note_next(
        &self,
        LastPolicy(last): &mut LastPolicy<P>,
        rules: &Rules,
        request: &Request,
        (matched, decision): (&Matched, &Decision),
    ) {
        let mut limits = &decision.limits[..];
        for (charge, descriptor) in matched.charges.iter().zip(&matched.descriptors) {
            let (own_limits, others) = limits.split_at(charge.counters.len().min(limits.len()));
            limits = others;
            let (Ok(hits @ 1..), Some(id)) = (u64::try_from(charge.hits), charge.counters.first()) else { continue };
            let Some((policy, stated)) = rules.policy_and_limits(charge) else { continue };
            let Some(descriptor) = request.descriptors.get(*descriptor) else { continue };
            let is_near = |(limit, state): (&Limit, &LimitState)| {
                is_nearly_used(state.remaining, charge.effective_limit(limit).capacity())
            };
            let ending = if own_limits.iter().any(|limit| limit.exceeded) {
                Ending::Denied
            } else if stated.iter().zip(own_limits).any(is_near) {
                Ending::NearLimit
            } else {
                Ending::Admitted
            };
            if !decision.admitted && ending != Ending::Denied {
                continue;
            }
            last.take_if(|(id, _)| *id != charge.policy);
            let (_, counted) =
                last.get_or_insert_with(|| (charge.policy, self.policy(rules, charge.policy, &policy.count_by)));
            let values = policy
                .count_by
                .iter()
                .map(|key| policy.counted_value(key, descriptor.value(key).unwrap_or(""), rules.level()));
            let mut counted = counted.lock();
            if counted.keys != policy.count_by {
                // Its sketch was granted for the old keys.
                *counted = Counted::new(&policy.count_by, None);
            }
            if ending == Ending::Denied && tracing::enabled!(target: "denials", tracing::Level::DEBUG) {
                counted.log_denial(policy, values.clone());
            }
            counted.all.add(hits, ending);
            if let Some(sketch) = &mut counted.sketch {
                sketch.note(*id, hits, ending, values);
                continue;
            }
            counted.unlisted.add(hits, ending);
            drop(counted);
            let is_due = P::is_due(&mut self.reassigned.lock(), REASSIGN_INTERVAL);
            if is_due {
                self.periods.write().reassign(rules);
            }
        }
    }

    /// Counts a request that matched no policy.
    #[cold]
    pub fn note_unmatched(&self, request: &Request) {
        self.unmatched.lock().note(request);
    }

    pub fn traffic(&self) -> TrafficAnswer {
        let unmatched = self.unmatched.lock().counts();
        let decision_times = self.decision_seconds.get().map_or_default(decision_times::summed);
        TrafficAnswer { unmatched, decision_times }
    }

    fn policy(&self, rules: &Rules, id: PolicyId, keys: &[String]) -> Arc<Mutex<Counted<P>>> {
        {
            let periods = self.periods.read();
            if let Some(known) = periods.now.get(&id)
                && P::now().saturating_duration_since(periods.began) < PERIOD
            {
                return Arc::clone(known);
            }
        }
        let mut periods = self.periods.write();
        periods.advance();
        // Only deleted policies can exceed this number.
        if periods.now.len() > Policy::COUNT_MAX as usize {
            periods.reassign(rules);
        }
        let Periods { now, free_bytes, .. } = &mut *periods;
        Arc::clone(now.entry(id).or_insert_with(|| {
            let sketch = reserve(free_bytes, keys).then(HeavyClients::default);
            Arc::new(Mutex::new(Counted::new(keys, sketch)))
        }))
    }

    /// What was counted for one policy, or for all. Of all policies, only the busiest come with their clients.
    pub fn answer(&self, rules: &Rules, policy: Option<&PolicyName>) -> UsageAnswer {
        self.periods.write().advance();
        // Decisions must not wait for the lock while clients are copied.
        let (began, periods) = {
            let periods = self.periods.read();
            (periods.began_before, [periods.before.clone(), periods.now.clone()])
        };
        let mut used = HashMap::<_, (&Policy, Vec<_>)>::new();
        for (id, counted) in periods.iter().flatten() {
            // Otherwise the policy was deleted, or counts by other keys now.
            if let Some(known) = rules.policy_in_force(*id)
                && policy.is_none_or(|wanted| *wanted == known.name)
                && counted.lock().keys == known.count_by
            {
                used.entry(id).or_insert_with(|| (known, Vec::new())).1.push(counted);
            }
        }
        let mut used: Vec<_> = used.into_values().collect();
        used.sort_by_cached_key(|&(known, ref counts)| {
            (Reverse(counts.iter().map(|counted| counted.lock().all.hits).sum::<u64>()), &known.name)
        });
        let mut answer = UsageAnswer { span: P::now().saturating_duration_since(began), ..UsageAnswer::default() };
        for (rank, (known, counts)) in used.into_iter().enumerate() {
            let usage = answer.policies.entry(known.name.clone()).or_default();
            for counted in counts {
                counted.lock().add_to(usage, rank < REPORTED_POLICIES);
            }
            if policy.is_none() {
                usage.shorten(REPORTED_CLIENTS);
            }
        }
        answer
    }
}

/// Takes the memory for a sketch, if so much is free.
fn reserve(free_bytes: &mut usize, keys: &[String]) -> bool {
    free_bytes.checked_sub(sketch_bytes(keys.len())).map(|left| *free_bytes = left).is_some()
}

impl Totals {
    fn add(&mut self, hits: u64, ending: Ending) {
        self.hits += hits;
        self.denied += if ending == Ending::Denied { hits } else { 0 };
    }
}

impl<P: Platform> Periods<P> {
    /// Forgets deleted policies, and gives the sketches to the busiest.
    fn reassign(&mut self, rules: &Rules) {
        self.now.retain(|id, _| rules.policy_in_force(*id).is_some());
        let mut policies: Vec<_> = self.now.iter().collect();
        // A sketch moves only to a policy with twice the hits. Similar policies would take it from each other in turns.
        policies.sort_by_cached_key(|(id, counted)| {
            let counted = counted.lock();
            (Reverse(counted.all.hits.saturating_mul(if counted.sketch.is_some() { 2 } else { 1 })), **id)
        });
        self.free_bytes = SKETCHES_BYTES_MAX;
        for (_, counted) in policies {
            let counted = &mut *counted.lock();
            if reserve(&mut self.free_bytes, &counted.keys) {
                counted.sketch.get_or_insert_default();
            } else {
                (counted.sketch, counted.unlisted) = (None, counted.all);
            }
        }
    }

    /// Begins a new period if the last one is over.
    fn advance(&mut self) {
        let elapsed = P::now().saturating_duration_since(self.began);
        if elapsed >= PERIOD {
            self.before = mem::take(&mut self.now);
            self.free_bytes = SKETCHES_BYTES_MAX;
            self.began_before = mem::replace(&mut self.began, P::now());
            if elapsed >= 2 * PERIOD {
                self.before.clear();
                self.began_before = self.began - PERIOD;
            }
        }
    }
}

impl<P: Platform> Counted<P> {
    fn new(keys: &[String], sketch: Option<HeavyClients>) -> Self {
        let none = Totals::default();
        Self { keys: keys.to_vec(), sketch, all: none, unlisted: none, unlogged: 0, logged: None }
    }

    /// Hits without a client may be those of any client, so they are a part of the error.
    fn add_to(&self, usage: &mut PolicyUsage, with_clients: bool) {
        let unlisted = match &self.sketch {
            Some(sketch) if with_clients => {
                sketch.add_to(usage);
                self.unlisted
            }
            _ => self.all,
        };
        usage.hits += unlisted.hits;
        usage.denied += unlisted.denied;
        usage.error += unlisted.hits;
    }

    /// Logs a denied request, unless another one was logged recently.
    fn log_denial<'a>(&mut self, policy: &Policy, values: impl Iterator<Item = Cow<'a, str>>) {
        self.unlogged += 1;
        if P::is_due(&mut self.logged, LOG_INTERVAL) {
            let entry =
                |(key, value): (&String, Cow<'_, str>)| format!("{key}={}", shown_value(&policy.domain, key, &value));
            let client: Vec<_> = policy.count_by.iter().zip(values).map(entry).collect();
            let client = client.join(",");
            let denied = mem::take(&mut self.unlogged);
            tracing::debug!(
                target: "denials", policy = format!("{}/{}", policy.name.namespace, policy.name.name), client, denied,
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
