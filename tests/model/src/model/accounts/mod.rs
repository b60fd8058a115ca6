//! The exact numbers of every account, and its events.
//!
//! [`Accounts`] follows each log entry after the [`Model`], from which it takes limits, the date and the life of reservations.
//! It then compares all its periods with those that the state machine lists, so a client's periods add up to exactly what was
//! admitted, reported, settled and adjusted. An entry must either advance the time or have a command.

mod adjusting;
mod amounts;
mod charging;
mod credit;
mod denials;
mod events;
mod figures;
mod former_plans;
mod late;
mod listing;
mod marks;
mod period;
mod placing;
mod plans;
mod settling;
mod statements;
mod states;
mod trail;
mod unbilled;
mod unknown_keys;
mod unused;

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    AccountOptions, AccountOutcome, Command, CounterId, EventCursor, Outcome, Period as Length, PolicyId, PolicyName,
    ReservationCommand, ReservationId, ReservationOutcome, StateMachine,
};

use self::events::Due;
use self::listing::Listing;
use self::period::Period;
use self::plans::Remembered;
use self::settling::Part;
use self::statements::{MovedEnds, Statements};
use self::unbilled::Unbilled;
use super::books::Book;
use super::precedence::Keys;
use super::reservations::attempt_of;
use super::{Checked, CounterKey, Event, Model, ensure};
use crate::SECOND;

/// The account of one client for one limit.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct Account {
    book: Book,
    policy: PolicyName,
    /// The values of the `countBy` keys.
    client: Vec<String>,
    /// The keys that it remembers; `None` if it is unsure of them.
    keys: Option<Keys>,
    /// Whether they have replaced lost keys, and may be incomplete or older than those.
    are_keys_guessed: bool,
    /// The date in seconds since which they are known to hold.
    keys_since: u64,
    /// The revision of its policy when a request last gave it keys.
    keys_revision: u64,
    /// The oldest first. Only the last one can be open.
    periods: Vec<Period>,
    /// For a balance, what the reservations of the limit that overflows to it need.
    reserved_credit: u64,
    /// That of its first period.
    first_serial: u64,
    /// The last value of `keepPeriods`, and one more with a grace.
    keep: usize,
    /// Whether its newest period has ended because its limit was retired.
    is_closed: bool,
    /// Whether it has had an adjustment or a final period.
    is_established: bool,
    /// Whether it has been idle for so long that it may have gone, and whether it has.
    may_be_gone: bool,
    is_gone: bool,
}

#[derive(Default)]
pub struct Accounts {
    /// See [`Self::note_former_overflows`].
    formerly_reserved: BTreeMap<CounterId, u64>,
    /// What a node that denies the present request by itself would believe.
    pub denial_is_said_to_write: Option<bool>,
    all: BTreeMap<CounterId, Account>,
    /// The calendar counters that may have a count without being accounts, and the policies that have had any.
    plain: BTreeSet<CounterId>,
    with_plain_counters: BTreeSet<PolicyName>,
    /// What the accounts remembered before the present command.
    keys_before: BTreeMap<CounterId, Remembered>,
    /// The policies that have an account which is unsure of its keys.
    without_keys: BTreeSet<PolicyId>,
    /// Of the policies in force.
    revisions: BTreeMap<PolicyId, u64>,
    unbilled: Unbilled,
    moved_ends: MovedEnds,
    reservations: BTreeMap<ReservationId, Vec<Part>>,
    /// The periods in which the present entry has settled or forgotten a reservation, by their serial.
    ended_in: Vec<(CounterId, u64)>,
    /// The adjustments, by policy and id.
    trail: BTreeMap<(PolicyId, String), trail::Entry>,
    statements: BTreeMap<PolicyName, Statements>,
    /// The ends that periods have had, each with the shortest time for which it is kept. In seconds.
    ends: BTreeSet<(PolicyName, u64, u64)>,
    /// The accounts of deleted clients. A lower `keepPeriods` or a closing still concerns the ends of their periods.
    deleted: Vec<Account>,
    was_restored: bool,
    /// The books after the last entry, each with the name of its policy, and those of them that are retired balances.
    books: BTreeMap<Book, PolicyName>,
    retired_balances: BTreeSet<Book>,
    /// What the last decision has added to each account, with the end of its period.
    charged: BTreeMap<(PolicyId, CounterId, u64), u64>,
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
    /// The rare cases that the present entry has reached.
    pub reached: Vec<Event>,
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

    /// Whether it is a balance that is neither owed nor owes anything.
    fn is_even(&self) -> bool {
        let amounts = &self.newest().amounts;
        amounts.left() == 0 && !amounts.can_be_settled
    }

    /// Whether it is such a balance, and its limit has been retired for `keepUseFor`.
    fn has_faded(&self, model: &Model) -> bool {
        model.has_faded(&self.book) && self.is_even()
    }
}

impl Accounts {
    /// Whether there is anything that time can change.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty() && self.reservations.is_empty()
    }

    /// False once a period has had so many plans during its reservations that its figures are only bounded.
    pub fn is_exact(&self) -> bool {
        self.all.values().flat_map(|account| &account.periods).all(|period| !period.amounts.is_approximate)
    }

    pub fn counters(&self) -> impl Iterator<Item = CounterKey> {
        self.all.iter().map(|(id, account)| (account.book.policy, *id))
    }

    pub fn has_had_any(&self) -> bool {
        self.periods > 0
    }

    pub(super) fn has_any_in(&self, book: &Book) -> bool {
        self.all.values().any(|account| account.book == *book && !account.is_gone)
    }

    /// Checks a log entry that the model has followed, with its command if it has one.
    pub fn follow(&mut self, model: &Model, machine: &StateMachine, applied: Option<(&Command, &Outcome)>) -> Checked {
        self.reached.clear();
        self.names.extend(model.policies.values().map(|policy| policy.name.clone()));
        self.listing = Listing::read(machine, &self.names)?;
        self.revisions = machine.rules().policies().map(|(id, _, revision, _)| (id, revision)).collect();
        self.follow_policies(model)?;
        self.unbilled.follow(model);
        self.follow_date(model)?;
        self.note_final_periods();
        self.follow_unknown_keys(model);
        self.pass_keys_on(model, applied.is_none());
        self.follow_plans(model);
        self.follow_payers(model);
        if let Some((command, outcome)) = applied {
            self.apply(model, command, outcome)?;
            self.pass_keys_on(model, true);
        }
        let ended = self.follow_reservations(model, applied.is_some())?;
        self.follow_plans(model);
        self.follow_unknown_keys(model);
        self.follow_reserved_credit(model);
        self.follow_retention(model);
        self.remove_unused(model);
        self.compare(model, machine)?;
        self.compare_trails(model, machine)?;
        self.check_statements(model)?;
        if let Some((_, Outcome::Account(AccountOutcome::Forgotten(true)))) = applied {
            self.check_deleted_clients(machine)?;
        }
        // Time and the release of an owner can end several reservations.
        let is_one_change = ended <= 1 || applied.is_some_and(|(command, _)| !matches!(command, Command::Lock(_)));
        self.compare_events(model, machine, is_one_change)
    }

    /// Checks a cluster that was just restored.
    pub fn restore(&mut self, model: &Model, machine: &StateMachine) -> Checked {
        self.check_restored_events(machine)?;
        self.restore_reservations();
        self.was_restored = true;
        for period in self.all.values_mut().map(Account::newest_mut) {
            period.is_doubtful |= period.end > 0 && !period.has_ended;
        }
        self.follow(model, machine, None)
    }

    /// Checks the outcome of a command, which may only have read the state.
    pub fn apply(&mut self, model: &Model, command: &Command, outcome: &Outcome) -> Checked {
        match (command, outcome) {
            (_, Outcome::OtherCalendars(calendars)) => self.check_calendars(model, (command, outcome), calendars),
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => {
                self.decided(model, charges, None, false, decision)
            }
            (Command::Decide { charges, .. }, Outcome::CountersFull(policy)) => self.refused(model, charges, *policy),
            (Command::Decide { charges, .. }, Outcome::PlanForgotten(it)) => self.forgotten(model, charges, *it),
            (Command::Reset { charges, .. }, Outcome::Reset | Outcome::Decided(_)) => {
                self.reset(model, charges, outcome)
            }
            (Command::Reservation(command), _) if let Some(attempt) = attempt_of(command) => match outcome {
                Outcome::CountersFull(policy) => self.refused(model, &attempt.charges, *policy),
                Outcome::PlanForgotten(it) => self.forgotten(model, &attempt.charges, *it),
                Outcome::Reservation(ReservationOutcome::AlreadyReported(decision)) => {
                    self.repeated(model, &attempt.charges, decision)
                }
                Outcome::Reservation(ReservationOutcome::Attempted(answer)) => self.attempted(model, attempt, answer),
                _ => Ok(()),
            },
            (
                Command::Reservation(ReservationCommand::Lease(lease)),
                Outcome::Reservation(ReservationOutcome::Leased(leased)),
            ) => self.leased(model, lease, leased),
            (Command::Reservation(command), Outcome::Reservation(outcome)) => self.settle(model, command, outcome),
            (Command::Account(command), _) => self.change(model, command, outcome),
            _ => Ok(()),
        }
    }

    fn follow_policies(&mut self, model: &Model) -> Checked {
        let ended: Vec<_> = self.all.extract_if(.., |_, account| !model.books.contains_key(&account.book)).collect();
        for (id, account) in ended {
            // Only `keepUseFor: 0s` drops a balance that has money, and only at once.
            let is_lost = self.retired_balances.contains(&account.book) && !account.is_gone && !account.is_even();
            ensure(!is_lost, "a retired balance is lost", || format!("{account:?}"))?;
            // The counter of a calendar limit goes on counting without its name, unless its use was billed.
            if account.book.period.is_some() && !account.is_closed {
                self.plain.insert(id);
                self.with_plain_counters.insert(account.policy.clone());
            }
        }
        for policy in model.books.keys().map(|book| &model.policies[&book.policy].name) {
            if !self.books.values().any(|other| other == policy) {
                self.statements.get_mut(policy).into_iter().for_each(Statements::begin_anew);
            }
        }
        for (book, policy) in std::mem::take(&mut self.books) {
            if !model.books.contains_key(&book) {
                self.note_dropped(&policy);
            }
        }
        self.books = model.books.keys().map(|book| (book.clone(), model.policies[&book.policy].name.clone())).collect();
        let retired = model.books.iter().filter(|(book, life)| book.period.is_none() && life.is_retired());
        self.retired_balances = retired.map(|(book, _)| book.clone()).collect();
        self.trail.retain(|(policy, _), _| model.policies.contains_key(policy));
        let accounts = self.all.values_mut().chain(&mut self.deleted);
        for account in accounts.filter(|it| model.books.get(&it.book).is_some_and(|life| life.until.is_none())) {
            account.keep = kept_periods(model, account.book.policy);
        }
        Ok(())
    }

    fn follow_retention(&mut self, model: &Model) {
        for account in self.all.values_mut() {
            let too_old = account.too_old();
            for period in &mut account.periods[..too_old] {
                // An idle account that a `Balance` brings back has lost what became final as it went.
                period.may_be_gone |= period.is_final() && (!period.is_late || account.is_gone);
            }
            let shortest = longest_period(model, account.book.policy).map(|length| placing::seconds(length).0);
            account.may_be_gone = account.is_gone
                || account.has_faded(model)
                || shortest.is_some_and(|seconds| account.is_idle(model, seconds, account.newest().ends_at.0));
        }
        self.note_droppable(model);
    }

    /// A calendar counter that is no account has got hits.
    fn note_plain(&mut self, model: &Model, (policy, id): CounterKey) {
        self.plain.insert(id);
        self.with_plain_counters.extend(model.policies.get(&policy).map(|policy| policy.name.clone()));
    }

    fn note(&mut self, event: Event) {
        self.reached.push(event);
    }

    /// An account that is listed.
    fn account(&self, id: CounterId) -> Option<&Account> {
        self.all.get(&id).filter(|account| !account.is_gone)
    }

    /// A period of such an account.
    fn period_mut(&mut self, id: CounterId, serial: u64) -> Option<&mut Period> {
        self.all.get_mut(&id).filter(|account| !account.is_gone)?.periods.iter_mut().find(|it| it.serial == serial)
    }

    /// Changes a period, and notes the events that this causes. Nothing happens if the period has gone.
    fn change_period<T>(
        &mut self,
        model: &Model,
        id: CounterId,
        serial: u64,
        change: impl FnOnce(&mut Period) -> T,
    ) -> Option<T> {
        let account = self.all.get_mut(&id).filter(|account| !account.is_gone)?;
        let (too_old, thresholds) = (account.too_old(), thresholds(model, account.book.policy));
        let (at, period) = account.periods.iter_mut().enumerate().find(|(_, period)| period.serial == serial)?;
        period.marks.follow_plan(&period.amounts);
        let result = change(period);
        period.had_soft_overage |=
            period.end > 0 && period.amounts.plan.soft && period.amounts.used > period.amounts.allowance();
        period.is_late |= at < too_old;
        let reached = period.marks.announce(&period.amounts, thresholds).into_iter();
        self.due.extend(reached.map(|threshold| Due { counter: id, serial, threshold, is_denied: false }));
        Some(result)
    }
}

fn options(model: &Model, policy: PolicyId) -> Option<&AccountOptions> {
    model.policies[&policy].options.accounts.as_ref()
}

fn kept_periods(model: &Model, policy: PolicyId) -> usize {
    options(model, policy).map_or(0, |it| usize::from(it.keep_periods) + usize::from(it.grace_seconds > 0))
}

fn thresholds(model: &Model, policy: PolicyId) -> &[u16] {
    options(model, policy).map_or(&[], |options| &options.thresholds)
}

/// `None` if the policy has a `Balance`, so that no account of it goes.
fn longest_period(model: &Model, policy: PolicyId) -> Option<Length> {
    let lengths = model.books.keys().filter(|book| book.policy == policy && !model.has_faded(book)).map(|it| it.period);
    lengths.collect::<Option<Vec<_>>>()?.into_iter().max_by_key(|length| length.nominal_ns())
}
