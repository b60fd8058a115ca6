//! No counter is left soon after the last reset that the cluster has announced to a client.

use quorate_limits::{AccountOptions, Algorithm, Date, Period};

use super::Difference;
use super::answer::Answer;
use super::cluster::{Cluster, FIRST_DATE, request_of, without_hits};
use super::step::{Line, Step};
use super::story::Span;
use crate::SECOND;
use crate::generator::{CLIENTS, LONGEST_WINDOW, PLANS};

/// How long a counter may outlast its use.
const GRACE_NS: u64 = 60 * SECOND;
/// An idle leader writes at least so many entries in that time.
const TICKS: u64 = 30;

pub fn difference(history: &[Line], level: u32) -> Option<Difference> {
    let (mut cluster, mut last_reset) = (Cluster::new(level), 0);
    let reads: Vec<_> = CLIENTS.iter().flat_map(|client| PLANS.map(|plan| request_of(client, plan, 0))).collect();
    for (line, Line { step, .. }) in history.iter().enumerate() {
        let answer = cluster.perform(step);
        let answers = reads.iter().map(|read| cluster.read(read)).chain([answer]);
        let answers = answers.chain(under_replaced_terms(&history[..=line], level));
        let is_unchecked = matches!(step, Step::Settle { .. }) || matches!(step, Step::Check(it) if it.spends());
        // A refund under another calendar moves the end of a window even if nothing is used.
        let is_refund = matches!(step, Step::Check(it) if it.hits < 0);
        for quota in answers.flat_map(|answer| answer.limits) {
            if quota.is_in_use() || quota.state.exceeded || (is_refund && quota.algorithm == Algorithm::CalendarWindow)
            {
                last_reset = cluster.now().saturating_add(quota.state.reset_ns).max(last_reset);
            }
            // A limit of 0 announces no reset, but it counts reports and settlements. Such a bucket may have a burst.
            let is_zero = quota.capacity == 0 || (quota.state.remaining == 0 && quota.state.reset_ns == 0);
            if is_unchecked && is_zero {
                last_reset = (cluster.now() + LONGEST_WINDOW).max(last_reset);
            }
        }
        // A bucket with a limit of 0 never refills, so its use counts for ever.
        if last_reset == u64::MAX {
            return None;
        }
        // Early lines too, because a long window of a later client would hide the counters of earlier ones.
        if line % 4 != 3 && line + 1 != history.len() {
            continue;
        }
        let (mut idle, left_ns) = (cluster.copy(), last_reset.saturating_sub(cluster.now()));
        let later_ns = other_zones_ns(&history[..=line]) + accounts_ns(&history[..=line])?;
        idle.perform(&Step::Wait(left_ns.saturating_add(later_ns)));
        for _ in 0..TICKS {
            if idle.machine.counters() > 0 {
                idle.perform(&Step::Wait(GRACE_NS / TICKS));
            }
        }
        if let counters @ 1.. = idle.machine.counters() {
            let (left, grace) = (Span(left_ns), Span(GRACE_NS));
            let text = format!("all limits are reset within {left}, but {grace} later {counters} counters are left");
            return Some(Difference { line, text });
        }
    }
    None
}

/// How long accounts and the ids of adjustments outlast their use. `None` if there is a `Balance`, which never goes.
fn accounts_ns(history: &[Line]) -> Option<u64> {
    let kept = history.iter().map(|line| match &line.step {
        Step::Apply(policy) if policy.limits.iter().any(|limit| limit.algorithm == Algorithm::Balance) => None,
        Step::Apply(policy) if let Some(accounts) = &policy.options.accounts => {
            let calendars = policy.limits.iter().filter_map(|limit| limit.calendar.as_ref());
            // A period may be longer than usual, and an empty one has announced no reset. Reservations take 3 minutes to end.
            let longest = calendars.map(|it| it.period.nominal_ns() * 11 / 10).max().unwrap_or(0);
            Some(longest * (u64::from(accounts.keep_periods) + 2) + 180 * SECOND)
        }
        Step::Adjust(_) => Some(AccountOptions::KEEP_USE_NS),
        _ => Some(0),
    });
    kept.into_iter().try_fold(0, |longest, kept| Some(kept?.max(longest)))
}

/// A settlement is charged under the terms of its reservation, which no answer shows once an override has replaced them. So
/// this is what a check of the reserving client would answer if no override had been written or expired in between.
fn under_replaced_terms(history: &[Line], level: u32) -> Option<Answer> {
    let Step::Settle { name: settled, .. } = history.last()?.step else { return None };
    let (reserved_at, request) = history.iter().enumerate().find_map(|(at, line)| match &line.step {
        Step::Reserve { name, request, .. } if *name == settled => Some((at, request)),
        _ => None,
    })?;
    let (before, since) = history.split_at(reserved_at);
    let is_write = |line: &Line| matches!(line.step, Step::Write(_));
    history.iter().find(|line| is_write(line))?;
    let waits = before.iter().map(|line| if let Step::Wait(span_ns) = line.step { span_ns } else { 0 });
    let reserved_on = Date(Date::parse(FIRST_DATE).unwrap().0 + waits.sum::<u64>());
    let mut cluster = Cluster::new(level);
    for line in before.iter().chain(since.iter().filter(|line| !is_write(line))) {
        let mut step = line.step.clone();
        if let Step::Write(object) = &mut step {
            object.expires_at = object.expires_at.filter(|date| *date <= reserved_on);
        }
        cluster.perform(&step);
    }
    Some(cluster.read(&without_hits(request)))
}

/// How much later a period may end than any answer has said. A window is kept for that time if a request can come with another
/// calendar, or if a settlement has opened it, which does not know whether the clocks have changed.
fn other_zones_ns(history: &[Line]) -> u64 {
    let steps = || history.iter().map(|line| &line.step);
    let policies = steps().filter_map(|step| if let Step::Apply(policy) = step { Some(policy) } else { None });
    let limits = policies.flat_map(|policy| policy.limits.iter().map(move |limit| (policy, limit)));
    let later = limits.filter_map(|(policy, limit)| {
        let calendar = limit.calendar.as_ref()?;
        let mut inline = policy.overrides.iter().flat_map(|inline| &inline.limits);
        let may_move = |step: &Step| match step {
            Step::Write(object) => object.limits.iter().any(|it| it.time_zone.is_some() || it.starts_on.is_some()),
            Step::Settle { .. } => &*calendar.time_zone != "UTC",
            _ => false,
        };
        let varies = inline.any(|it| it.name == limit.name && it.calendar != limit.calendar) || steps().any(may_move);
        varies.then_some(match calendar.period {
            Period::Minute => 0,
            Period::Hour => 1,
            _ => 26,
        })
    });
    later.max().unwrap_or(0) * 3600 * SECOND
}
