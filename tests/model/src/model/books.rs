//! Which limits have accounts, and for how long these outlive them. Also what can be said about an account without reading it.
//!
//! The numbers of an account are left to [`Accounts`](super::Accounts), which needs to list them after each log entry.

use quorate_limits::{
    AccountChange, AccountCommand, AccountOutcome, Algorithm, Limit, LimitState, Outcome, Period, Policy, PolicyId,
    Total,
};

use super::accounts::Accounts;
use super::decisions::Line;
use super::{Checked, Model, ensure};
use crate::SECOND;

/// The default of `keepUseFor` for accounts.
const KEEP_USE: u64 = 35 * 86_400 * SECOND;

/// What must stay the same for the accounts of a limit to continue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Book {
    pub policy: PolicyId,
    pub name: String,
    pub unit: Option<String>,
    /// `None` for a `Balance`.
    pub period: Option<Period>,
    pub keys: Vec<String>,
}

/// What has become of a [`Book`].
#[derive(Clone, Debug, Default)]
pub struct Life {
    /// A book that has gone and comes back has another.
    pub number: u64,
    /// The number of the balance that its limit overflows to, or did when it was retired.
    pub payer: Option<u64>,
    /// The `grace` of its policy in seconds, and the earlier ones: each with the date until which it applied.
    grace: u64,
    earlier_graces: Vec<(u64, u64)>,
    /// When its accounts go, because it has lost its limit or the field `accounts`. Retired balances with money stay.
    pub until: Option<u64>,
    is_retired: bool,
    /// The date in seconds at which its open periods end, while it is retired.
    pub closes_at: Option<u64>,
    /// Those that had come when its limit returned.
    pub closed_at: Vec<u64>,
}

/// What becomes of the limits that are retired now. Open periods end after `keepUseFor`, and can be read for as long again.
struct Retirement {
    closes_at: u64,
    periods_until: u64,
    balances_until: u64,
}

impl Retirement {
    fn until(&self, book: &Book) -> u64 {
        if book.period.is_some() { self.periods_until } else { self.balances_until }
    }
}

impl Life {
    pub fn is_retired(&self) -> bool {
        self.is_retired
    }

    /// The date until which a period with this end takes late usage.
    pub fn end_of_grace(&self, end: u64) -> u64 {
        end + self.earlier_graces.iter().find(|(until, _)| end <= *until).map_or(self.grace, |(_, grace)| *grace)
    }

    /// Periods that end after a corrected date get the present grace, whatever the date was at its edit.
    pub fn rewind(&mut self, today: u64) {
        self.earlier_graces.iter_mut().for_each(|(until, _)| *until = today.min(*until));
    }

    /// Whether a whole minute after one date and by another is in its grace at the date `reached`.
    pub fn has_end_in_grace(&self, (after, by): (u64, u64), reached: u64) -> bool {
        // Among ends with the same grace, the last one has it longest.
        let last = self.earlier_graces.iter().map(|(until, _)| *until).chain([by]);
        last.map(|date| date.min(by).min(reached) / 60 * 60).any(|end| end > after && reached < self.end_of_grace(end))
    }

    /// Its payer while the overflow is in force.
    pub fn target(&self) -> Option<u64> {
        self.payer.filter(|_| !self.is_retired)
    }
}

impl Book {
    pub fn of((id, policy): (PolicyId, &Policy), limit: &Limit) -> Option<Self> {
        matches!(limit.algorithm, Algorithm::CalendarWindow | Algorithm::Balance).then(|| Self {
            policy: id,
            name: limit.name.clone(),
            unit: limit.unit.as_deref().map(ToOwned::to_owned),
            period: limit.calendar.as_ref().map(|calendar| calendar.period),
            keys: policy.count_by.clone(),
        })
    }
}

/// The positions of each allowance and its credit.
pub fn overflows(policy: &Policy) -> impl Iterator<Item = (usize, usize)> {
    policy.options.accounts.iter().flat_map(|it| &it.overflows).map(|it| (it.allowance.into(), it.credit.into()))
}

/// The position of the balance that the limit at this position overflows to.
pub fn credit_of(policy: &Policy, at: usize) -> Option<usize> {
    overflows(policy).find(|(allowance, _)| *allowance == at).map(|(_, credit)| credit)
}

fn longest_ns(period: Period) -> u64 {
    match period {
        Period::Month => 31 * 86_400 * SECOND,
        Period::Year => 366 * 86_400 * SECOND,
        Period::Minute | Period::Hour | Period::Day | Period::Week => period.nominal_ns(),
    }
}

impl Model {
    /// Must precede the change of `policies`.
    pub(super) fn change_books(&mut self, id: PolicyId, new: &Policy) {
        let present: Vec<_> = new.limits.iter().filter_map(|limit| Book::of((id, new), limit)).collect();
        let keep_ns = self.keep_ns(id, Some(new));
        if let Some(options) = &new.options.accounts {
            self.longest_policy_grace = self.longest_policy_grace.max(u64::from(options.grace_seconds));
        }
        // The first accounts of a policy have their grace at once.
        let is_first = new.options.accounts.is_some() && self.ever_billed.insert(id);
        self.retire_books(id, keep_ns, |book| !present.contains(book));
        for book in present {
            if let Some(options) = &new.options.accounts {
                let grace = u64::from(options.grace_seconds);
                self.book_numbers += 1;
                let life =
                    Life { number: self.book_numbers, grace: if is_first { grace } else { 0 }, ..Life::default() };
                let life = self.books.entry(book.clone()).or_insert(life);
                life.earlier_graces.extend((life.grace != grace).then_some((self.reached, life.grace)));
                (life.grace, self.longest_grace) = (grace, self.longest_grace.max(grace));
            }
            let today_ns = self.today_ns();
            let Some(life) = self.books.get_mut(&book) else { continue };
            life.closed_at.extend(life.closes_at.take().filter(|date| *date <= self.latest_date));
            life.is_retired = false;
            // A plain counter must not count what was billed at a closing.
            let cut = life.closed_at.last().zip(book.period).filter(|_| keep_ns > 0);
            let cut_for = cut.map_or(0, |(date, period)| (date * SECOND + longest_ns(period)).saturating_sub(today_ns));
            let until = life.until.unwrap_or(self.now + keep_ns).max(self.now + cut_for);
            life.until = new.options.accounts.is_none().then_some(until);
        }
        self.end_books();
        self.set_payers(id, new);
    }

    fn set_payers(&mut self, id: PolicyId, policy: &Policy) {
        let book_at = |at: usize| Book::of((id, policy), &policy.limits[at]);
        for at in 0..policy.limits.len() {
            let payer = credit_of(policy, at).and_then(|credit| Some(self.books.get(&book_at(credit)?)?.number));
            if let Some(life) = book_at(at).and_then(|book| self.books.get_mut(&book)) {
                life.payer = payer;
            }
        }
    }

    /// The `keepUseFor` of accounts, when a policy is replaced by `new` or deleted.
    pub(super) fn keep_ns(&self, id: PolicyId, new: Option<&Policy>) -> u64 {
        [new, self.policies.get(&id)].into_iter().find_map(|policy| policy?.options.keep_use_ns).unwrap_or(KEEP_USE)
    }

    fn retirement(&self, keep_ns: u64) -> Retirement {
        // After a step back of the date, an earlier closing would shorten a period that is final.
        let closes_at = 60 * (self.today_ns() + keep_ns).div_ceil(60 * SECOND).max(self.latest_date / 60 + 1);
        let closes_in = closes_at * SECOND - self.today_ns();
        Retirement { closes_at, periods_until: self.now + closes_in + keep_ns, balances_until: self.now + keep_ns }
    }

    pub(super) fn retire_books(&mut self, id: PolicyId, keep_ns: u64, is_gone: impl Fn(&Book) -> bool) {
        let retirement = self.retirement(keep_ns);
        self.books.retain(|book, life| {
            if book.policy != id || life.is_retired || !is_gone(book) {
                return true;
            }
            life.is_retired = true;
            if keep_ns > 0 {
                life.until = Some(retirement.until(book));
                life.closes_at = book.period.map(|_| retirement.closes_at);
            }
            life.until.is_some()
        });
    }

    pub(super) fn end_books(&mut self) {
        self.books.retain(|book, life| book.period.is_none() || life.until.is_none_or(|until| self.now < until));
    }

    /// Whether only those balances of a retired limit remain that have money or reservations.
    pub(super) fn has_faded(&self, book: &Book) -> bool {
        self.books[book].until.is_some_and(|until| until <= self.now)
    }

    /// Until when the use of a policy is kept if it is deleted now, apart from balances that have money. `None` if there is no
    /// such policy.
    pub fn end_of_use(&self, id: PolicyId) -> Option<u64> {
        let options = &self.policies.get(&id)?.options;
        let own = self.now + options.keep_use_ns.unwrap_or(if options.accounts.is_some() { KEEP_USE } else { 0 });
        let keep_ns = self.keep_ns(id, None);
        let ends = self.books.iter().filter(|(book, _)| book.policy == id).filter_map(|(book, life)| {
            if life.is_retired || keep_ns == 0 { life.until } else { Some(self.retirement(keep_ns).until(book)) }
        });
        Some(ends.fold(own, u64::max))
    }

    /// Whether a request that charges nothing creates an account depends on keys, which are not known here.
    pub fn note_accounts(&mut self, accounts: &Accounts) {
        self.accounts.extend(accounts.counters());
        self.has_had_accounts = accounts.has_had_any();
        // A retired balance ends with its last account. If its limit returns, earlier periods have drawn nothing from that one.
        for (book, life) in &mut self.books {
            if life.until.is_some_and(|until| until <= self.now) && !accounts.has_any_in(book) {
                self.book_numbers += 1;
                life.number = self.book_numbers;
            }
        }
        for event in &accounts.reached {
            self.note(*event);
        }
    }

    /// Whether the counter of a line is an account or has been one, so that its use is not known here.
    pub(super) fn was_account(&self, line: &Line) -> bool {
        self.accounts.contains(&line.key)
    }

    /// Whether the figures of a line are not known here. After a step back of the date, a new account may begin with a later
    /// period than its plain counter has. A report takes the keys that it lacks from the client's other accounts.
    pub(super) fn is_left_to_accounts(&self, line: &Line) -> bool {
        self.was_account(line)
            || line.partner.is_some()
            || (line.has_accounts && line.charge.time().is_some())
            || (line.has_accounts && line.period.is_some() && self.reached > self.today())
            || (line.has_accounts && line.charge.is_report() && self.may_take_keys(line))
    }

    fn may_take_keys(&self, line: &Line) -> bool {
        let named = line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).map_or(0, |keys| keys.iter().count());
        named < self.remembered_keys(&self.policies[&line.key.0]).len()
            && self.accounts.iter().any(|(policy, _)| *policy == line.key.0)
    }

    /// Checks that the state of a limit agrees with itself and with its policy.
    pub(super) fn check_total(&self, line: &Line, state: &LimitState) -> Checked {
        let is_right = match state.total {
            Total::Unknown => !line.has_accounts,
            Total::OfWindow { used } => {
                line.period.is_some()
                    && !line.has_accounts
                    && state.remaining == line.view.capacity.saturating_sub(used)
            }
            Total::OfAccount { used, allowance, .. } => {
                // More is left if a higher plan has covered a part of what is used.
                (line.has_accounts || self.was_account(line)) && state.remaining >= allowance.saturating_sub(used)
            }
        };
        ensure(is_right, "a limit reports a wrong total", || format!("{state:?}"))?;
        let (least, most) = self.used(line, 0);
        let is_right =
            self.is_left_to_accounts(line) || state.total.used().is_none_or(|used| (least..=most).contains(&used));
        ensure(is_right, "a limit reports a wrong use", || format!("{state:?}, not {least} to {most}"))
    }

    /// Follows an adjustment. One of a policy that the model does not know is ignored.
    pub(super) fn apply_to_accounts(&mut self, command: &AccountCommand, outcome: &Outcome) -> Checked {
        let (
            AccountCommand::Adjust(adjust) | AccountCommand::AdjustWithNote(adjust, _),
            Outcome::Account(AccountOutcome::Booked(booked)),
        ) = (command, outcome)
        else {
            return Ok(());
        };
        let Some(period) = booked.period.as_ref().filter(|_| !booked.is_repeated) else { return Ok(()) };
        if !self.policies.contains_key(&adjust.charge.policy) {
            return Ok(());
        }
        let charges = std::slice::from_ref(&adjust.charge);
        self.check_current(charges)?;
        for line in self.lines(charges).into_iter().filter(|line| line.has_accounts) {
            let (least, most) = self.used(&line, 0);
            let is_known = !self.is_left_to_accounts(&line)
                && line.limit.name == adjust.limit
                && matches!(adjust.change, AccountChange::Grant(_));
            self.accounts.insert(line.key);
            let is_kept = !is_known || (least..=most).contains(&period.used);
            ensure(is_kept, "a new account loses the running count", || format!("{period:?}"))?;
        }
        Ok(())
    }
}
