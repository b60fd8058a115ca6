//! Which limits have accounts, and for how long these outlive them. Also what can be said about an account without reading it.
//!
//! The numbers of an account are left to [`Accounts`](super::Accounts), which needs to list them after each log entry.

use quorate_limits::{
    AccountChange, AccountCommand, AccountOutcome, Algorithm, Limit, LimitState, Outcome, Period, Policy, PolicyId,
    Total,
};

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

impl Model {
    /// Must precede the change of `policies`.
    pub(super) fn change_books(&mut self, id: PolicyId, new: &Policy) {
        let before = self.policies.get(&id).and_then(|policy| policy.options.keep_use_ns);
        let until = self.now + new.options.keep_use_ns.or(before).unwrap_or(KEEP_USE);
        for (_, end) in self.books.iter_mut().filter(|(book, _)| book.policy == id) {
            end.get_or_insert(until);
        }
        let limits = new.limits.iter().filter(|_| new.options.accounts.is_some());
        self.books.extend(limits.filter_map(|limit| Some((Book::of((id, new), limit)?, None))));
        self.end_books();
    }

    pub(super) fn end_books(&mut self) {
        self.books.retain(|_, until| until.is_none_or(|until| self.now < until));
    }

    /// Until when the use of a policy is kept if it is deleted now. Accounts that have lost their limit keep their time.
    pub(super) fn end_of_use(&self, id: PolicyId) -> u64 {
        let options = &self.policies[&id].options;
        let own = self.now + options.keep_use_ns.unwrap_or(if options.accounts.is_some() { KEEP_USE } else { 0 });
        self.books.iter().filter(|(book, _)| book.policy == id).filter_map(|(_, until)| *until).fold(own, u64::max)
    }

    /// Whether the counter of a line is an account or has been one, so that its use is not known here.
    pub(super) fn was_account(&self, line: &Line) -> bool {
        self.accounts.contains(&line.key)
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
                (line.has_accounts || self.was_account(line)) && state.remaining == allowance.saturating_sub(used)
            }
        };
        ensure(is_right, "a limit reports a wrong total", || format!("{state:?}"))?;
        let (least, most) = self.used(line, 0);
        let is_right = self.was_account(line) || state.total.used().is_none_or(|used| (least..=most).contains(&used));
        ensure(is_right, "a limit reports a wrong use", || format!("{state:?}, not {least} to {most}"))
    }

    /// Follows an adjustment. One of a policy that the model does not know is ignored.
    pub(super) fn apply_to_accounts(&mut self, command: &AccountCommand, outcome: &Outcome) -> Checked {
        let (
            AccountCommand::Adjust(adjust),
            Outcome::Account(AccountOutcome::Adjusted { period: Some(period), is_repeated: false }),
        ) = (command, outcome)
        else {
            return Ok(());
        };
        if !self.policies.contains_key(&adjust.charge.policy) {
            return Ok(());
        }
        let charges = std::slice::from_ref(&adjust.charge);
        self.check_current(charges)?;
        for line in self.lines(charges).into_iter().filter(|line| line.has_accounts) {
            let (least, most) = self.used(&line, 0);
            let is_known = self.accounts.insert(line.key)
                && line.limit.name == adjust.limit
                && matches!(adjust.change, AccountChange::Grant(_));
            let is_kept = !is_known || (least..=most).contains(&period.used);
            ensure(is_kept, "a new account loses the running count", || format!("{period:?}"))?;
        }
        Ok(())
    }
}
