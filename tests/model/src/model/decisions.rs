//! Checks a decision limit by limit, and charges it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{
    Algorithm, Bounds, Charge, ChargeTerms, Consistency, CounterId, Decision, Enforcement, Limit, LimitState,
    Overdraft, Overridden, Period, Policy, PolicyId, Total,
};

use super::books::{Book, credit_of, overflows};
use super::counter::Counter;
use super::slots::SlotRequest;
use super::terms::{View, label, replaces};
use super::{Checked, CounterKey, Event, Model, Violation, ensure};
use crate::SECOND;

/// One limit of one charge.
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Line {
    pub key: CounterKey,
    /// The [`label`] of its limit.
    pub name: String,
    /// With the values of its override.
    pub limit: Limit,
    /// The hits of the charge, or its cost in the limit's unit.
    pub amount: i64,
    /// Whether its limit or the balance that pays for it is soft, or its request a report.
    pub is_unchecked: bool,
    /// The other counter of its overflow.
    pub partner: Option<CounterId>,
    /// Whether its counter is an account, or becomes one with a charge.
    pub has_accounts: bool,
    pub view: View,
    pub charge: Charge,
    /// That of its charge in the request.
    pub position: usize,
    pub is_enforced: bool,
    /// Of a calendar limit.
    pub period: Option<(Period, Bounds)>,
    /// For an account, those of the descriptor that leads. A read has none.
    pub terms: Option<ChargeTerms>,
    /// The request's cost, if an earlier line brings it to the account.
    pub repeated_cost: Option<i64>,
}

/// The lines of one counter that a request has charged, and the hits that it added for certain.
pub struct Charged {
    pub lines: Vec<Line>,
    pub added: u64,
}

impl Line {
    /// Whether it has a unit, and its request has yet to learn the cost. Such a request needs something to be left.
    pub fn asks(&self) -> bool {
        self.limit.unit.is_some() && self.named_amount() == 0 && self.charge.hits >= 0 && self.wants_service()
    }

    /// What its descriptor names, even if that is charged by another.
    pub fn named_amount(&self) -> i64 {
        self.repeated_cost.unwrap_or(self.amount)
    }

    /// Whether its descriptor is neither a read nor a refund.
    pub fn wants_service(&self) -> bool {
        self.charge.hits > 0 || !costs(&self.charge).is_empty()
    }

    /// The values of the `countBy` keys, if its policy has accounts and it is no read.
    pub fn client(&self) -> Vec<String> {
        self.charge.resolved.spending.iter().flat_map(|it| it.client.iter()).map(String::from).collect()
    }

    /// Whether it is the balance of an overflow.
    pub fn is_credit(&self) -> bool {
        self.partner.is_some() && self.limit.algorithm == Algorithm::Balance
    }

    pub fn counts_hits(&self) -> bool {
        self.limit.algorithm != Algorithm::Concurrency
    }

    pub fn has_given_limit(&self) -> bool {
        self.charge.given.is_some_and(|given| replaces(given, &self.limit))
    }

    /// Whether both are of one policy and one client.
    pub fn client_is(&self, other: &Self) -> bool {
        self.charge.counters == other.charge.counters
    }
}

/// One for each limit, if the request names any.
pub fn costs(charge: &Charge) -> &[u64] {
    charge.resolved.spending.as_ref().map_or(&[], |spending| &spending.costs)
}

impl Model {
    pub(super) fn book_of(&self, line: &Line) -> Option<Book> {
        Book::of((line.key.0, &self.policies[&line.key.0]), &line.limit)
    }

    /// The lines of a request. Those of a limit with accounts follow the descriptor that leads.
    pub(super) fn lines(&self, charges: &[Charge]) -> Vec<Line> {
        self.lines_with_accounts(charges, |_| false)
    }

    /// The same if these counters are accounts too, although their policy has lost the field `accounts`.
    pub(super) fn lines_with_accounts(&self, charges: &[Charge], is_account: impl Fn(CounterId) -> bool) -> Vec<Line> {
        let mut lines = self.own_lines(charges);
        for at in 0..lines.len() {
            let line = &lines[at];
            let Some(own) = line.charge.terms().filter(|_| line.has_accounts || is_account(line.key.1)) else {
                continue;
            };
            let position = own.lead.map_or(line.position, |lead| lead as usize);
            let lead = lines.iter().find(|it| it.position == position && it.key == line.key).unwrap_or(line);
            let repeats_cost = own.repeats_costs && line.limit.unit.is_some();
            lines[at] = Line {
                name: line.name.clone(),
                limit: lead.limit.clone(),
                amount: if repeats_cost { 0 } else { line.amount },
                charge: line.charge.clone(),
                position: line.position,
                terms: lead.charge.terms().cloned(),
                repeated_cost: repeats_cost.then_some(line.amount),
                ..*lead
            };
        }
        lines
    }

    /// The lines of a request, each under the override of its own descriptor.
    pub(super) fn own_lines(&self, charges: &[Charge]) -> Vec<Line> {
        let mut lines = Vec::new();
        for (position, charge) in charges.iter().enumerate() {
            let policy = &self.policies[&charge.policy];
            let (overridden, mut periods) = (charge.resolved.overridden, charge.resolved.periods.iter().copied());
            let limits = self.limits(policy, overridden).unwrap_or_default();
            let is_soft = |at: usize| limits[credit_of(policy, at).unwrap_or(at)].soft;
            for (at, (limit, id)) in limits.iter().cloned().zip(&charge.counters).enumerate() {
                let mut pairs = overflows(policy).flat_map(|(one, other)| [(one, other), (other, one)]);
                let has_accounts = policy.options.accounts.is_some() && limit.has_periods();
                let view = View::of(policy, &limit, charge.given.filter(|_| !has_accounts));
                let cost = costs(charge).get(at).map_or(0, |cost| cost.cast_signed());
                lines.push(Line {
                    key: (charge.policy, *id),
                    name: label(&limit),
                    amount: if limit.unit.is_some() { cost } else { charge.hits },
                    is_unchecked: is_soft(at) || charge.is_report(),
                    partner: pairs.find(|(own, _)| *own == at).map(|(_, other)| charge.counters[other]),
                    has_accounts,
                    view: View { is_overridden: overridden != Overridden::None, ..view },
                    period: limit.calendar.as_ref().and_then(|calendar| Some((calendar.period, periods.next()?))),
                    charge: charge.clone(),
                    position,
                    is_enforced: policy.enforcement == Enforcement::Enforce,
                    limit,
                    terms: None,
                    repeated_cost: None,
                });
            }
        }
        lines
    }

    /// The hits that count after `span`, if nothing more is charged: at least, and at most.
    pub(super) fn used(&self, line: &Line, span: u64) -> (u64, u64) {
        if let Some((_, bounds)) = line.period {
            return self.used_in_window(line.key, bounds, span);
        }
        self.counters.get(&line.key).map_or((0, 0), |counter| counter.used(self.now + span, line.view.terms))
    }

    /// Checks a decision and charges it. Returns what it charged, by counter.
    pub(super) fn decided(
        &mut self,
        charges: &[Charge],
        request: Option<SlotRequest>,
        decision: &Decision,
    ) -> Result<Vec<Charged>, Violation> {
        self.check_current(charges)?;
        let lines = self.lines(charges);
        ensure(lines.len() == decision.limits.len(), "a limit is missing", || format!("{decision:?}"))?;
        self.start_blocks(&lines, decision)?;
        if decision.limits.iter().any(|state| state.next_hit_seconds > 0) {
            self.note(Event::NextHit);
        }
        let states = || lines.iter().zip(&decision.limits);
        let undated: BTreeSet<_> = charges.iter().filter(|it| self.awaits_date(it)).map(|it| it.policy).collect();
        for (at, (line, state)) in states().enumerate().filter(|(_, (line, _))| !undated.contains(&line.key.0)) {
            if line.view.terms.algorithm == Algorithm::Concurrency {
                let earlier = lines[..=at].iter().filter(|other| other.key == line.key);
                self.check_slots(line, request, earlier.count() as u64, state)?;
            } else if self.is_left_to_accounts(line) {
                // Without the field `accounts` it is open here whether the lead or the line says what is soft.
                let is_unchecked = line.is_unchecked && (line.has_accounts || charges.len() == 1);
                ensure(!state.exceeded || !is_unchecked, "a soft limit or a report is denied", || {
                    format!("{state:?}")
                })?;
            } else {
                self.check_verdict(&lines[..=at], charges, state)?;
            }
        }
        let is_denied = states().any(|(line, state)| state.exceeded && line.is_enforced);
        ensure(is_denied != decision.admitted, "the verdict contradicts the limits", || format!("{decision:?}"))?;
        // A shadow policy is charged only if it would admit the request itself.
        let exceeded: BTreeSet<_> = states().filter(|(_, state)| state.exceeded).map(|(line, _)| line.key.0).collect();
        let exceeded = &exceeded | &undated;
        let mut by_counter = BTreeMap::<CounterKey, Vec<Line>>::new();
        for (line, state) in self.lines(charges).into_iter().zip(&decision.limits).filter(|_| !is_denied) {
            // Its accounts count all that was admitted. A balance pays only for an allowance that has an account.
            let is_account = |state: &LimitState| matches!(state.total, Total::OfAccount { .. });
            let lacks_allowance =
                line.is_credit() && states().any(|(it, state)| Some(it.key.1) == line.partner && !is_account(state));
            if (is_account(state) && !lacks_allowance) || !exceeded.contains(&line.key.0) {
                by_counter.entry(line.key).or_default().push(line);
            }
        }
        let spends = |line: &Line| request.is_some() || lines.iter().any(|it| it.amount > 0 && it.client_is(line));
        let opened = by_counter.values().flatten().filter(|line| line.has_accounts && spends(line));
        let is_running = |line: &Line| line.has_accounts && line.period.is_some() && self.may_be_running(line);
        let adopts = |line: &&Line| {
            is_denied
                && line.has_accounts
                && line.terms.is_some()
                && lines.iter().any(|it| it.client_is(line) && is_running(it))
        };
        let opened: Vec<_> = opened.chain(lines.iter().filter(adopts)).map(|line| line.key).collect();
        // A report to an account leaves out the policies whose share is full.
        let may_skip = self.is_memory_short
            && states().any(|(line, state)| line.charge.is_report() && matches!(state.total, Total::OfAccount { .. }));
        let mut counters = Vec::new();
        for lines in by_counter.into_values() {
            let may_skip = may_skip && !lines[0].has_accounts;
            counters.push(Charged { added: self.charge(&lines, request, may_skip)?, lines });
        }
        for counter in charges.iter().filter(|charge| charge.hits < 0 && !is_denied).flat_map(|it| &it.counters) {
            self.forget_leases(*counter);
        }
        // A shadow policy that would deny the request does not say what its accounts have got. And a new account has the period
        // of only one of its lines.
        let has_other_period = |line: &Line| lines.iter().any(|it| it.key == line.key && it.period != line.period);
        let is_unsaid =
            |line: &Line| line.has_accounts && !is_denied && (exceeded.contains(&line.key.0) || has_other_period(line));
        let mut dated = states().filter(|(line, _)| !undated.contains(&line.key.0) && !is_unsaid(line));
        dated.try_for_each(|(line, state)| self.check_remaining(line, state))?;
        self.accounts.extend(opened);
        Ok(counters)
    }

    /// Whether the plain counter of a calendar limit may have hits.
    fn may_be_running(&self, line: &Line) -> bool {
        self.used(line, 0).1 > 0 || self.is_left_to_accounts(line)
    }

    fn charge(&mut self, lines: &[Line], request: Option<SlotRequest>, may_skip: bool) -> Result<u64, Violation> {
        let (first, hits) = (&lines[0], sum(lines.iter()));
        let is_undated = first.limit.calendar.is_some() && self.date().is_none();
        if hits == 0 || first.view.terms.algorithm == Algorithm::Concurrency || is_undated || self.was_account(first) {
            return Ok(0);
        }
        let views: Vec<View> = lines.iter().map(|line| line.view).collect();
        if hits < 0 {
            return self.refund(lines.last().unwrap(), &views, hits.unsigned_abs()).map(|()| 0);
        }
        if first.view.terms.algorithm == Algorithm::Balance {
            self.accounts.insert(first.key);
            return Ok(hits.unsigned_abs());
        }
        if let Some(period) = lines.last().unwrap().period {
            self.charge_window(first, period, hits.unsigned_abs(), request.map(|request| request.id));
            if may_skip {
                self.doubt_window(first.key);
            }
            return Ok(hits.unsigned_abs());
        }
        let counter = self.counters.entry(first.key).or_insert_with(|| Counter::new(&first.name));
        let hits = hits.unsigned_abs();
        let added = counter.charge(
            self.now,
            &views,
            (if may_skip { 0 } else { hits }, hits),
            request.map(|request| request.id),
        );
        if let Some(plain) = self.policies[&first.key.0].limits.iter().find(|it| it.name == first.limit.name) {
            counter.allow_precision_of(plain);
        }
        if self.is_memory_short {
            counter.may_merge_bins(self.now);
        }
        Ok(added)
    }

    /// Checks that only a request that needs more memory is refused for space. The isolation relation demands more.
    pub(super) fn check_full(&self, charges: &[Charge], policy: PolicyId) -> Checked {
        let is_counted = |line: &Line| self.used(line, 0).0 > 0 || self.slots_in_use(line.key.1).0 > 0;
        // The short maximum is below what is stored already, so there may be no room even for a counted client's next counter.
        let may_grow = |line: &Line| {
            !is_counted(line) || line.has_accounts || self.was_account(line) || self.may_need_variant(line)
        };
        let grows = |charge: &Charge| self.lines(std::slice::from_ref(charge)).iter().any(may_grow);
        let needs_room = charges.iter().any(|charge| charge.policy == policy && grows(charge));
        ensure(self.is_memory_short && needs_room, "a client is refused for space", || format!("{charges:?}"))
    }

    pub(super) fn may_need_variant(&self, line: &Line) -> bool {
        let is_new_variant = line.view.is_overridden && line.period.is_none();
        self.counters.get(&line.key).map_or(is_new_variant, |it| it.may_need_variant(line.view))
    }

    fn refund(&mut self, line: &Line, views: &[View], hits: u64) -> Checked {
        ensure(!self.is_leased(line.key.1), "a refund does not wait for leases", || format!("{:?}", line.key))?;
        let open = self.open_reservations(line.key);
        if self.date().is_none() && self.calendar_of(line).is_some() {
            // Only a shadow policy is reset without a date.
            self.windows.remove(&line.key);
        } else if let Some((_, bounds)) = line.period {
            self.refund_in_window(line, bounds, hits, &open);
        } else if let Some(counter) = self.counters.get_mut(&line.key) {
            counter.refund(self.now, views, hits, &open);
            if self.is_memory_short {
                counter.may_merge_bins(self.now);
            }
        }
        Ok(())
    }

    /// There is a `decision` if the reset has skipped accounts.
    pub(super) fn reset(&mut self, charges: &[Charge], decision: Option<&Decision>) -> Checked {
        self.check_current(charges)?;
        for (at, line) in self.lines(charges).iter().enumerate() {
            let total = decision.and_then(|decision| decision.limits.get(at)).map(|state| state.total);
            let is_skipped = matches!(total, Some(Total::OfAccount { .. }));
            let is_right = is_skipped == line.has_accounts || self.was_account(line) || self.awaits_date(&line.charge);
            ensure(is_right, "a reset skips a wrong limit", || format!("{decision:?}"))?;
            if !is_skipped {
                self.unblock(line);
                self.forget_leases(line.key.1);
                self.refund(line, &[line.view], u64::MAX)?;
            }
        }
        Ok(())
    }

    /// The hits that a limit must have left for the last of these lines, which includes those of the others on its counter.
    pub(super) fn needed(&self, lines: &[Line]) -> u64 {
        let last = lines.last().unwrap();
        let hits = sum(lines.iter().filter(|line| line.key == last.key));
        let overdraft = self.policies[&last.key.0].options.overdraft == Overdraft::Allow && !self.is_partial;
        // A refund concerns neither an account nor a limit with a unit.
        let is_skipped = last.charge.hits < 0 && (last.has_accounts || last.limit.unit.is_some());
        if last.is_unchecked || is_skipped {
            0
        } else if last.asks() || (overdraft && hits >= 0) {
            1
        } else if last.has_accounts && last.named_amount() == 0 {
            0
        } else {
            hits.max(0).unsigned_abs()
        }
    }

    /// Checks whether the last of these lines of a request is exceeded, and when it no longer is.
    fn check_verdict(&self, lines: &[Line], charges: &[Charge], state: &LimitState) -> Checked {
        let (line, needed) = (lines.last().unwrap(), self.needed(lines));
        let may_fit = |span: u64| self.admits_after(line, needed, span, self.used(line, span).0);
        let must_fit = |span: u64| self.admits_after(line, needed, span, self.used(line, span).1);
        if !state.exceeded {
            return self.ensure_of(line, may_fit(0), "admits too much", state);
        }
        self.ensure_of(line, !must_fit(0), "admits too little", state)?;
        // The override of another descriptor may expire.
        if line.has_accounts && charges.len() > 1 && charges.iter().any(|charge| self.expiry_of(charge).is_some()) {
            return Ok(());
        }
        if let Some(checked) = self.check_retry_after_expiry(line, needed, &charges[..=line.position], state) {
            return checked;
        }
        if state.retry_ns == u64::MAX {
            return self.ensure_of(line, needed > line.view.capacity, "reports that a request never fits", state);
        }
        self.ensure_of(line, may_fit(state.retry_ns), "asks for a retry too early", state)?;
        let is_late = state.retry_ns > 0 && must_fit(state.retry_ns - 1);
        self.ensure_of(line, !is_late, "asks for a retry too late", state)
    }

    pub(super) fn check_remaining(&self, line: &Line, state: &LimitState) -> Checked {
        if line.view.terms.algorithm == Algorithm::Concurrency {
            return Ok(());
        }
        self.check_total(line, state)?;
        self.check_blocked_seconds(line, state)?;
        self.check_next_hit(line, state)?;
        if self.is_left_to_accounts(line) {
            return Ok(());
        }
        let ((least, most), capacity) = (self.used(line, 0), line.view.capacity);
        let blocked_ns = self.blocked_ns(line);
        let left = |used: u64| if blocked_ns > 0 { 0 } else { capacity.saturating_sub(used) };
        self.ensure_of(line, state.remaining <= left(least), "has too much left", state)?;
        self.ensure_of(line, state.remaining >= left(most), "has too little left", state)?;
        if let Some((_, bounds)) = line.period {
            return self.ensure_of(
                line,
                self.is_end_of_window(line.key, bounds, state),
                "reports a wrong reset",
                state,
            );
        }
        let is_early = state.reset_ns < blocked_ns || (capacity > 0 && self.used(line, state.reset_ns).0 > 0);
        let is_late = state.reset_ns > blocked_ns && self.used(line, state.reset_ns - 1).1 == 0;
        self.ensure_of(line, !is_early && !is_late, "reports a wrong reset", state)
    }

    /// A sliding window that is used up says when one more hit fits, as its next denial would.
    fn check_next_hit(&self, line: &Line, state: &LimitState) -> Checked {
        let is_used_up =
            line.limit.algorithm == Algorithm::SlidingWindow && state.remaining == 0 && line.view.capacity > 0;
        let span = u64::from(state.next_hit_seconds) * SECOND;
        let is_right = if self.feature_level >= EVERYDAY && is_used_up && !state.exceeded && state.blocked_seconds == 0
        {
            let fits = |used: u64| used < line.view.capacity;
            span > 0 && fits(self.used(line, span).0) && !fits(self.used(line, span - SECOND).1)
        } else {
            span == 0
        };
        self.ensure_of(line, is_right, "reports a wrong next hit", state)
    }

    pub(super) fn ensure_of(&self, line: &Line, holds: bool, what: &str, state: &LimitState) -> Checked {
        if holds {
            return Ok(());
        }
        let (Policy { options, .. }, counter) = (&self.policies[&line.key.0], self.counters.get(&line.key));
        let circumstances = [
            (options.overdraft == Overdraft::Allow, " with overdraft"),
            (options.consistency == Consistency::Leased && line.charge.given.is_some(), " leased with a given limit"),
            (counter.is_some_and(Counter::has_mixed_terms), " shared by overrides"),
            (counter.is_some_and(Counter::was_edited), " after a policy change"),
            (self.blocked_ns(line) > 0, " during a block"),
        ];
        let circumstances: String = circumstances.iter().filter(|(is, _)| *is).map(|(_, text)| *text).collect();
        let class = format!("{:?}{circumstances} {what}", line.view.terms.algorithm);
        let used = self.used(line, 0);
        ensure(false, &class, || {
            format!(
                "{:?}: {state:?} of {:?}, but {used:?} are used: {counter:?} {:?}",
                line.key,
                line.view,
                self.windows.get(&line.key)
            )
        })
    }
}

/// What lines on one counter add to it. Negative hits skip an account.
fn sum<'a>(lines: impl Iterator<Item = &'a Line>) -> i64 {
    lines.map(|line| if line.has_accounts { line.amount.max(0) } else { line.amount }).sum()
}
