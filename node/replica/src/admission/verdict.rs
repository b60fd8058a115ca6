//! The result of a request: a verdict, or the reason why there is none.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{
    Algorithm, AppliedOverride, Charge, Costs, CounterId, Date, Decision, Enforcement, KeyValue, Limit, LimitLabel,
    LimitState, Matched, OnUnavailable, OverflowRole, Overridden, Policy, PolicyName, Repeated, Request, Rules,
    SmallVec, TooLarge, Total,
};
use quorate_node_platform::{Platform, long_work};

use super::nanos;
use super::usage::{Usage, is_nearly_used};

/// How fresh a check must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The result reflects every decision that was acknowledged before the check.
    Linearizable,
    /// The result reflects what this node has applied.
    Local,
}

/// A decision, with the rules on which it is based.
#[derive(Clone, Debug)]
pub struct Verdict {
    pub admitted: bool,
    /// The revision of the whole policy table on which the decision is based.
    pub revision: u64,
    rules: Arc<Rules>,
    matched: Matched,
    decision: Decision,
    /// What the first answer has said about the limits, if the request is a repetition. Nothing is matched then.
    labels: Option<Arc<[LabelAndLimit]>>,
    is_unmatched: bool,
}

/// A stored label, and its limit if that has not changed since.
type LabelAndLimit = (LimitLabel, Option<Limit>);

/// What a request waits for: a counter, and the override and the request's own limit by which it is limited.
pub type QueueKey = (CounterId, Overridden, Option<u64>);

/// One for each limit of a request.
pub fn queue_keys(matched: &Matched) -> impl Iterator<Item = QueueKey> {
    matched.charges.iter().flat_map(|charge| {
        charge.counters.iter().map(|id| (*id, charge.resolved.overridden, charge.given.map(|given| given.hits)))
    })
}

/// The work for this many limits takes less than a millisecond.
const LIMITS_AT_ONCE: usize = 1024;

/// When to try again after a wait behind others. Nobody knows how much they will take.
const BEHIND_OTHERS_RETRY_NS: u64 = 1_000_000_000;

/// The state of one limit after a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct LimitReport<'a> {
    /// The index of the descriptor that matched, from 0.
    pub descriptor: usize,
    pub policy: &'a PolicyName,
    pub name: &'a str,
    /// Hits per window: those that the request itself sets, if it does. For a token bucket, the burst. For an account, with its
    /// grants.
    pub limit: u64,
    /// For a token bucket, the hits that refill in each window.
    pub refill: Option<u64>,
    /// Zero for a limit on slots and for a `Balance`, which have no window. The nominal length for a calendar window.
    pub window: Duration,
    pub remaining: u64,
    /// The time until the whole limit is available again.
    pub reset: Duration,
    /// When a calendar window ends.
    pub reset_at: Option<Date>,
    /// The time until the same request would pass this limit; `None` if it never will.
    pub retry: Option<Duration>,
    pub exceeded: bool,
    /// The time until the client's block ends, rounded up to seconds.
    pub blocked: Option<Duration>,
    /// See [`LimitState::next_hit_seconds`].
    pub next_hit: Option<Duration>,
    /// Whether the policy is in shadow mode: it reports, but never denies.
    pub shadow: bool,
    /// Whether the limit only counts, and denies nothing.
    pub soft: bool,
    pub unit: Option<&'a str>,
    pub total: Total,
    /// The name of the balance that pays for what exceeds it.
    pub overflow_to: Option<&'a str>,
    /// See [`LimitState::is_late`].
    pub is_late: bool,
}

impl<'a> LimitReport<'a> {
    fn new(policy: &'a PolicyName, name: &'a str, limit: u64, window_ns: u64, state: &LimitState) -> Self {
        let seconds = |seconds: u32| (seconds > 0).then(|| Duration::from_secs(seconds.into()));
        Self {
            descriptor: 0,
            policy,
            name,
            limit: if let Total::OfAccount { allowance, .. } = state.total { allowance } else { limit },
            refill: None,
            window: Duration::from_nanos(window_ns),
            remaining: state.remaining,
            reset: Duration::from_nanos(state.reset_ns),
            reset_at: state.reset_at(),
            retry: (state.retry_ns != u64::MAX).then(|| Duration::from_nanos(state.retry_ns)),
            exceeded: state.exceeded,
            blocked: seconds(state.blocked_seconds),
            next_hit: seconds(state.next_hit_seconds),
            shadow: false,
            soft: false,
            unit: None,
            total: state.total,
            overflow_to: None,
            is_late: state.is_late,
        }
    }

    fn repeated((label, limit): &'a LabelAndLimit, state: &LimitState) -> Self {
        Self {
            refill: limit.as_ref().filter(|it| it.algorithm == Algorithm::TokenBucket).map(|bucket| bucket.limit),
            soft: limit.as_ref().is_some_and(|limit| limit.soft),
            unit: limit.as_ref().and_then(|limit| limit.unit.as_deref()),
            ..Self::new(&label.policy, &label.name, label.capacity, label.window_ns, state)
        }
    }

    /// Whether it can deny a request. Only such limits tell a client when to slow down.
    pub fn is_enforced(&self) -> bool {
        !self.shadow && !self.soft
    }

    pub fn is_balance(&self) -> bool {
        self.window.is_zero() && self.total != Total::Unknown
    }

    pub fn is_slots(&self) -> bool {
        self.window.is_zero() && !self.is_balance()
    }

    /// See [`Total::OfAccount::is_skipped`].
    pub fn is_skipped(&self) -> bool {
        matches!(self.total, Total::OfAccount { is_skipped: true, .. })
    }

    /// Orders limits by the time until they would admit the request. One that never will is the last.
    pub fn wait(&self) -> impl Ord + use<> {
        (self.retry.is_none(), self.retry)
    }

    /// Whether little is left of it.
    pub fn is_nearly_used(&self) -> bool {
        is_nearly_used(self.remaining, self.limit)
    }
}

impl Verdict {
    pub fn new(rules: Arc<Rules>, matched: Matched, decision: Decision) -> Self {
        let is_unmatched = matched.charges.is_empty();
        Self {
            admitted: decision.admitted,
            revision: rules.revision(),
            rules,
            matched,
            decision,
            labels: None,
            is_unmatched,
        }
    }

    /// Whether no policy matches the request. One that exempts it, only reports or is a fallback does match.
    pub fn is_unmatched(&self) -> bool {
        self.is_unmatched
    }

    /// The repetition of an admitted request whose limits are no longer known.
    pub(super) fn repeated_without_limits(rules: Arc<Rules>) -> Self {
        let decision = Decision { admitted: true, limits: SmallVec::new() };
        Self { is_unmatched: false, ..Self::new(rules, Matched::default(), decision) }
    }

    /// Labels do not store a limit's unit, whether it is soft, or how fast it refills. So these are taken from what the request
    /// has `matched` now, unless the limit has changed since.
    pub(super) fn repeated(rules: Arc<Rules>, matched: &Matched, Repeated { attempted, labels }: Repeated) -> Self {
        let limits: Vec<_> = (matched.charges.iter())
            .filter_map(|charge| Some((&rules.policy(charge.policy)?.name, rules.limits(charge))))
            .flat_map(|(policy, limits)| limits.into_owned().into_iter().map(move |limit| (policy, limit)))
            .collect();
        let present = |label: &LimitLabel| {
            let stored = (&label.policy, &*label.name, label.capacity, label.window_ns);
            let same = limits.iter().find(|(policy, it)| (*policy, &*it.name, it.capacity(), it.window_ns) == stored);
            same.map(|(_, limit)| limit.clone())
        };
        // The first answer has hits only if a policy matched then. For a request of 0 hits, the present match must do.
        let is_unmatched =
            labels.is_empty() && attempted.hits == 0 && matched.charges.first().is_none_or(|charge| charge.hits != 0);
        let labels = labels.iter().map(|label| (label.clone(), present(label))).collect();
        Self {
            revision: attempted.revision,
            labels: Some(labels),
            is_unmatched,
            ..Self::new(rules, Matched::default(), attempted.decision)
        }
    }

    /// Lowers `retry` to `longest` for the limits at whose position `chosen` is true.
    pub(super) fn shorten_waits(&mut self, chosen: &[bool], longest: Duration) {
        for (state, _) in self.decision.limits.iter_mut().zip(chosen).filter(|(_, is_chosen)| **is_chosen) {
            state.retry_ns = state.retry_ns.min(nanos(longest));
        }
    }

    /// Turns a read into the denial of a request whose wait has ended behind others. `None` if the queue's limit is gone.
    pub(super) fn behind_others(mut self, key: QueueKey) -> Option<Self> {
        let (_, state) = queue_keys(&self.matched).zip(&mut self.decision.limits).find(|(other, _)| *other == key)?;
        (state.exceeded, state.retry_ns) = (true, state.retry_ns.max(BEHIND_OTHERS_RETRY_NS));
        (self.admitted, self.decision.admitted) = (false, false);
        Some(self)
    }

    /// Every policy that applies, with the index of the descriptor that it matches, and the override that it uses. Its
    /// limits follow each other in [`limits`](Self::limits), in the same order; it has none if the request is exempt.
    pub fn policies(&self) -> impl Iterator<Item = (&Policy, usize, Option<AppliedOverride<'_>>)> {
        self.matched.charges.iter().zip(&self.matched.descriptors).filter_map(|(charge, descriptor)| {
            Some((self.rules.policy(charge.policy)?, *descriptor, self.rules.override_of(charge)))
        })
    }

    /// Counts the request for its client.
    pub(super) fn note<P: Platform>(&self, usage: &Usage<P>, request: &Request) {
        if self.is_unmatched && self.labels.is_none() {
            usage.note_unmatched(request);
        }
        self.visit_limits(|| usage.note(&self.rules, request, &self.matched, &self.decision));
    }

    /// See [`Rules::starts_block`].
    pub fn starts_block(&self) -> bool {
        self.rules.starts_block(&self.matched.charges, &self.decision)
    }

    /// See [`Rules::invalid_addresses`].
    pub fn invalid_addresses<'a>(&self, request: &'a Request) -> Vec<&'a KeyValue> {
        self.rules.invalid_addresses(request, &self.matched)
    }

    /// The units of the request's costs that no matching policy has, each once.
    pub fn unused_costs<'a>(&self, request: &'a Request) -> Vec<&'a str> {
        let has_costs = request.descriptors.iter().any(|descriptor| !descriptor.costs.is_empty());
        if has_costs { self.units_without_limit(request) } else { Vec::new() }
    }

    fn units_without_limit<'a>(&self, request: &'a Request) -> Vec<&'a str> {
        let repeated = self.labels.as_ref().map(|_| self.rules.match_request(request));
        let charges = &repeated.as_ref().unwrap_or(&self.matched).charges;
        let limits = || charges.iter().filter_map(|charge| self.rules.policy(charge.policy)).flat_map(|it| &it.limits);
        // The descriptors of a check share their costs.
        let mut costs: SmallVec<_, 2> = request.descriptors.iter().map(|descriptor| &descriptor.costs).collect();
        costs.dedup();
        let units = costs.into_iter().flat_map(Costs::iter).map(|(unit, _)| unit);
        let mut unused: Vec<_> =
            units.filter(|unit| limits().all(|limit| limit.unit.as_deref() != Some(unit))).collect();
        unused.sort_unstable();
        unused.dedup();
        unused
    }

    pub(super) fn matched(&self) -> &Matched {
        &self.matched
    }

    /// The rules on which it is based.
    pub fn rules(&self) -> &Arc<Rules> {
        &self.rules
    }

    /// Every limit that applies, charge by charge. Empty when no policy matches.
    pub fn limits(&self) -> impl Iterator<Item = LimitReport<'_>> {
        LimitReports { verdict: self, next_state: 0, next_charge: 0, current: None }
    }

    /// The [`limits`](Self::limits) as a client experiences them: one that overflows includes its balance.
    pub fn quotas(&self) -> impl Iterator<Item = LimitReport<'_>> {
        self.limits().enumerate().filter_map(|(at, limit)| self.quota(at, limit))
    }

    /// The same for the limit at this position. `None` for such a balance.
    pub fn quota<'a>(&self, at: usize, limit: LimitReport<'a>) -> Option<LimitReport<'a>> {
        let state = self.decision.limits.get(at).filter(|state| !state.is_credit())?;
        let Some(credit) = state.credit_position(at).and_then(|position| self.decision.limits.get(position)) else {
            return Some(limit);
        };
        Some(LimitReport {
            limit: limit.limit.saturating_add(credit.remaining),
            remaining: limit.remaining.saturating_add(credit.remaining),
            soft: credit.overflow == Some(OverflowRole::Credit { is_soft: true }),
            ..limit
        })
    }

    /// Runs work for each of the [`limits`](Self::limits). If they are many, the other requests of this thread move to another
    /// one meanwhile.
    pub fn visit_limits<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.limit_count() > LIMITS_AT_ONCE { long_work(work) } else { work() }
    }

    /// The number of [`limits`](Self::limits).
    pub fn limit_count(&self) -> usize {
        self.decision.limits.len()
    }
}

/// The limits of a verdict. Every answer reads them several times, and nested adapters would copy each report at every level.
struct LimitReports<'a> {
    verdict: &'a Verdict,
    next_state: usize,
    next_charge: usize,
    current: Option<CurrentCharge<'a>>,
}

/// The charge whose limits are being reported.
struct CurrentCharge<'a> {
    charge: &'a Charge,
    descriptor: usize,
    policy: Option<&'a Policy>,
    limits: Cow<'a, [Limit]>,
    /// The positions of those that are left.
    left: Range<usize>,
}

#[expect(clippy::inline_always, reason = "each caller then computes only the fields that it reads")]
impl<'a> Iterator for LimitReports<'a> {
    type Item = LimitReport<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<LimitReport<'a>> {
        let Verdict { rules, matched, decision, labels, .. } = self.verdict;
        loop {
            let state = decision.limits.get(self.next_state)?;
            if let Some(labels) = labels {
                let own = labels.get(self.next_state)?;
                let credit = state.credit_position(self.next_state);
                let overflow_to = credit.and_then(|at| labels.get(at)).map(|(label, _)| &*label.name);
                self.next_state += 1;
                return Some(LimitReport { overflow_to, ..LimitReport::repeated(own, state) });
            }
            if let Some(current) = &mut self.current
                && let Some(at) = current.left.next()
            {
                self.next_state += 1;
                match current.report(at, state) {
                    Some(report) => return Some(report),
                    None => continue,
                }
            }
            let charge = matched.charges.get(self.next_charge)?;
            let descriptor = *matched.descriptors.get(self.next_charge)?;
            let (policy, limits) = rules.policy_and_limits(charge).unzip();
            let limits = limits.unwrap_or_default();
            let left = 0..charge.counters.len();
            self.current = Some(CurrentCharge { charge, descriptor, policy, limits, left });
            self.next_charge += 1;
        }
    }
}

#[expect(clippy::inline_always, reason = "as for `LimitReports`")]
impl<'a> CurrentCharge<'a> {
    #[inline(always)]
    fn report(&self, at: usize, state: &LimitState) -> Option<LimitReport<'a>> {
        let policy = self.policy?;
        let limit = self.limits.get(at)?;
        let stated = policy.limits.get(at)?;
        let capacity = self.charge.effective_limit(limit).capacity();
        let window_ns = if limit.algorithm == Algorithm::Concurrency { 0 } else { limit.window_ns };
        Some(LimitReport {
            descriptor: self.descriptor,
            refill: (limit.algorithm == Algorithm::TokenBucket).then_some(limit.limit),
            shadow: policy.enforcement == Enforcement::Shadow,
            soft: limit.soft,
            unit: stated.unit.as_deref(),
            overflow_to: state.credit_position(at).and_then(|at| policy.limits.get(at)).map(|credit| &*credit.name),
            ..LimitReport::new(&policy.name, &stated.name, capacity, window_ns, state)
        })
    }
}

/// No decision is known in time. The request may have been charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unavailable {
    pub reason: UnavailableReason,
    /// What the matching policies require: `Allow` only if every enforced one sets it.
    pub on_unavailable: OnUnavailable,
}

impl From<UnavailableReason> for Unavailable {
    /// For a request that no known policy allows.
    fn from(reason: UnavailableReason) -> Self {
        Self { reason, on_unavailable: OnUnavailable::Deny }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnavailableReason {
    #[error("this node has not joined a cluster yet")]
    NotJoined,
    #[error("this node was removed from its cluster; stop it, or restart it to let it join again as a new node")]
    Removed,
    #[error("this node is stopping, so no request can wait here; nothing was charged, send it to another node")]
    Stopping,
    #[error("the policies of this node's files are not in force yet; it has just started, or has no leader")]
    AwaitsPolicies,
    #[error("no decision in time; the cluster may be without a leader")]
    Deadline,
    #[error(
        "the cluster has no date yet, which calendar limits and expiring overrides need; if this lasts, synchronize the \
         clocks of a majority of the voters"
    )]
    NoDate,
    #[error("too many requests are waiting on this node")]
    Overloaded,
    #[error("the policy has used up its share of counters and this request needs a new one")]
    CountersFull,
    #[error("the leader is low on disk space, and no other voter has enough; free disk space")]
    DiskFull,
    #[error("the request is too large: with its counters and policies it takes at least {0}; send less at a time")]
    TooLarge(TooLarge),
    #[error(
        "time: this report may exceed its period's plan, and the plans from before {0} are forgotten; nothing was charged. \
         If the client owes anything for it, add that to its invoice or take it from its credit"
    )]
    PlanForgotten(Date),
    #[error(
        "a member of this cluster runs an older release, or has just joined, and cannot accept policies of this size \
         or with these fields yet, nor such overrides, bindings, costs, reports or accounts; upgrade all members first"
    )]
    OlderMembers,
    #[error("the outcome is unknown: this node's session with its cluster ended in the meantime")]
    OutcomeLost,
    #[error(
        "the request was denied, but the cluster has not confirmed that it stays uncharged; do not admit it, and retry it \
         if it has an id"
    )]
    DenialUnconfirmed,
    #[error("the cluster stopped accepting a large change after a part of it")]
    Interrupted,
    /// The answer does not match the request.
    #[error("this node got an unexpected answer from its cluster; this is a bug, see the node's log")]
    Internal,
}

impl UnavailableReason {
    pub fn may_have_taken_effect(self) -> bool {
        // Exhaustive, so that a new reason needs a decision.
        match self {
            Self::Deadline | Self::OutcomeLost | Self::DenialUnconfirmed | Self::Interrupted | Self::Internal => true,
            Self::NotJoined
            | Self::Removed
            | Self::Stopping
            | Self::AwaitsPolicies
            | Self::NoDate
            | Self::Overloaded
            | Self::CountersFull
            | Self::DiskFull
            | Self::OlderMembers
            | Self::PlanForgotten(_)
            | Self::TooLarge(_) => false,
        }
    }
}
