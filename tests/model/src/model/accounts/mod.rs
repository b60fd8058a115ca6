//! The exact numbers of every account, and its events.
//!
//! [`Accounts`] follows each log entry after the [`Model`], from which it takes limits, the date and the life of reservations.
//! It then compares all its periods with those that the state machine lists, so a client's periods add up to exactly what was
//! admitted, reported, settled and adjusted. An entry must either advance the time or have a command.

mod adjusting;
mod charging;
mod listing;
mod period;
mod placing;
mod settling;

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    AccountOptions, Adjustment, Command, CounterId, EventCursor, Outcome, Period as Length, PolicyId, PolicyName,
    ReservationCommand, ReservationId, ReservationOutcome, StateMachine,
};

use self::listing::Listing;
use self::period::{Due, Period};
use self::settling::Part;
use super::books::Book;
use super::{Checked, Model};
use crate::SECOND;

/// The account of one client for one limit.
#[derive(Debug)]
struct Account {
    book: Book,
    /// The values of the `countBy` keys.
    client: Vec<String>,
    /// The oldest first. Only the last one can be open.
    periods: Vec<Period>,
    /// The last value of `keepPeriods`.
    keep: usize,
    /// With the cluster time of each.
    adjustments: Vec<(u64, Adjustment)>,
    /// Whether it has been idle for so long that it may have gone, and whether it has.
    may_be_gone: bool,
    is_gone: bool,
}

/// The first use of an adjustment's id.
struct FirstAdjustment {
    at: u64,
    fingerprint: u64,
    counter: CounterId,
}

#[derive(Default)]
pub struct Accounts {
    all: BTreeMap<CounterId, Account>,
    /// The calendar counters that may have a count without being accounts.
    plain: BTreeSet<CounterId>,
    reservations: BTreeMap<ReservationId, Vec<Part>>,
    adjustments: BTreeMap<(PolicyId, String), FirstAdjustment>,
    /// How many periods have begun.
    periods: u64,
    /// The date of the last entry in seconds, and its offset from cluster time.
    today: u64,
    offset: Option<i64>,
    /// Of all policies so far.
    names: BTreeSet<PolicyName>,
    /// What the state machine lists after the present entry, and the events that this entry causes.
    listing: Listing,
    due: Vec<Due>,
    /// For each namespace, the cursor behind the events that were read.
    cursors: BTreeMap<String, EventCursor>,
    event_ids: BTreeSet<EventCursor>,
}

impl Account {
    fn newest(&self) -> &Period {
        self.periods.last().unwrap()
    }

    fn newest_mut(&mut self) -> &mut Period {
        self.periods.last_mut().unwrap()
    }

    fn open(&self) -> Option<&Period> {
        self.periods.last().filter(|period| !period.has_ended)
    }

    /// How many of its periods are older than the last `keepPeriods` ended ones, of which a lower value may have dropped some.
    fn too_old(&self) -> usize {
        let ended = self.newest().earlier + usize::from(self.newest().has_ended);
        self.periods.iter().filter(|period| period.earlier + self.keep < ended).count()
    }

    /// Whether its newest period has been over for `keepPeriods` periods of this length, and nothing can be settled.
    fn is_idle(&self, model: &Model, seconds: u64, ends_at: u64) -> bool {
        let (newest, span) = (self.newest(), seconds * self.keep as u64);
        newest.has_ended
            && newest.latest_date >= newest.end + span
            && model.now >= ends_at + span * SECOND
            && self.periods.iter().all(Period::is_final)
    }
}

impl Accounts {
    /// Whether there is anything that time can change.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty() && self.reservations.is_empty()
    }

    /// Checks a log entry that the model has followed, with its command if it has one.
    pub fn follow(&mut self, model: &Model, machine: &StateMachine, applied: Option<(&Command, &Outcome)>) -> Checked {
        self.names.extend(model.policies.values().map(|policy| policy.name.clone()));
        self.listing = Listing::read(machine, &self.names)?;
        self.follow_policies(model);
        self.follow_date(model)?;
        if let Some((command, outcome)) = applied {
            self.apply(model, command, outcome)?;
        }
        self.follow_reservations(model)?;
        self.follow_retention(model);
        self.compare(model, machine)?;
        // Time and the release of an owner can end several reservations.
        self.compare_events(model, machine, applied.is_some_and(|(command, _)| !matches!(command, Command::Lock(_))))
    }

    /// Checks the outcome of a command, which may only have read the state.
    pub fn apply(&mut self, model: &Model, command: &Command, outcome: &Outcome) -> Checked {
        match (command, outcome) {
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => {
                self.decided(model, charges, None, false, decision)
            }
            (Command::Decide { charges, .. }, Outcome::CountersFull(policy)) => self.refused(model, charges, *policy),
            (Command::Reset { charges, .. }, Outcome::Reset | Outcome::Decided(_)) => {
                self.reset(model, charges, outcome)
            }
            (Command::Reservation(ReservationCommand::Attempt(attempt)), Outcome::CountersFull(policy)) => {
                self.refused(model, &attempt.charges, *policy)
            }
            (
                Command::Reservation(ReservationCommand::Attempt(attempt)),
                Outcome::Reservation(ReservationOutcome::Attempted(answer)),
            ) => self.attempted(model, attempt, answer),
            (
                Command::Reservation(ReservationCommand::Lease(lease)),
                Outcome::Reservation(ReservationOutcome::Leased(leased)),
            ) => self.leased(model, lease, leased),
            (Command::Reservation(command), Outcome::Reservation(outcome)) => self.settle(model, command, outcome),
            (Command::Account(command), _) => self.change(model, command, outcome),
            _ => Ok(()),
        }
    }

    fn follow_policies(&mut self, model: &Model) {
        // The counter of a calendar limit goes on counting without its name.
        let ended = self.all.extract_if(.., |_, account| !model.books.contains_key(&account.book));
        self.plain.extend(ended.filter(|(_, account)| account.book.period.is_some()).map(|(id, _)| id));
        self.adjustments.retain(|(policy, _), _| model.policies.contains_key(policy));
        for account in self.all.values_mut().filter(|account| model.books[&account.book].is_none()) {
            account.keep = options(model, account.book.policy).unwrap().keep_periods.into();
        }
    }

    fn follow_retention(&mut self, model: &Model) {
        for account in self.all.values_mut() {
            let too_old = account.too_old();
            for period in &mut account.periods[..too_old] {
                period.may_be_gone |= period.is_final() && !period.is_late;
            }
            let shortest = longest_period(model, account.book.policy).map(|length| placing::seconds(length).0);
            account.may_be_gone = account.is_gone
                || shortest.is_some_and(|seconds| account.is_idle(model, seconds, account.newest().ends_at.0));
        }
    }

    /// An account that is listed.
    fn account(&self, id: CounterId) -> Option<&Account> {
        self.all.get(&id).filter(|account| !account.is_gone)
    }

    /// Changes a period, and notes the events that this causes. Nothing happens if the period has gone.
    fn change_period<T>(
        &mut self,
        model: &Model,
        (id, serial): (CounterId, u64),
        change: impl FnOnce(&mut Period) -> T,
    ) -> Option<T> {
        let account = self.all.get_mut(&id).filter(|account| !account.is_gone)?;
        let (too_old, thresholds) = (account.too_old(), thresholds(model, account.book.policy));
        let (at, period) = account.periods.iter_mut().enumerate().find(|(_, period)| period.serial == serial)?;
        let result = change(period);
        period.is_late |= at < too_old;
        self.due.extend(period.announce(id, thresholds));
        Some(result)
    }
}

fn options(model: &Model, policy: PolicyId) -> Option<&AccountOptions> {
    model.policies[&policy].options.accounts.as_ref()
}

fn thresholds(model: &Model, policy: PolicyId) -> &[u16] {
    options(model, policy).map_or(&[], |options| &options.thresholds)
}

/// `None` if the policy has a `Balance`, so that no account of it goes.
fn longest_period(model: &Model, policy: PolicyId) -> Option<Length> {
    let lengths = model.books.keys().filter(|book| book.policy == policy).map(|book| book.period);
    lengths.collect::<Option<Vec<_>>>()?.into_iter().max_by_key(|length| length.nominal_ns())
}
