//! The model's state, and how it follows the log.

mod accounts;
mod blocks;
mod books;
mod calendar;
mod counter;
mod coverage;
mod decisions;
mod keys;
mod locks;
mod matching;
mod nonces;
mod overrides;
mod past;
mod paths;
mod precedence;
mod reports;
mod reservations;
mod slots;
mod tally;
mod terms;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_limits::{
    Algorithm, Command, CounterId, LockEvent, Nonce, Outcome, Policy, PolicyId, PolicyName, ReservationId,
};

pub use self::accounts::Accounts;
use self::books::{Book, Life};
use self::calendar::Window;
use self::counter::Counter;
pub use self::coverage::Event;
use self::keys::Keys;
use self::locks::Holder;
use self::overrides::Object;
use self::reports::Report;
use self::reservations::{FirstAnswer, Reservation};
use self::slots::Waiter;
use self::terms::{Terms, View, label};

/// An outcome that the documentation does not allow.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The promise that is broken, and the circumstances. Violations with the same cause have the same class.
    pub class: String,
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.detail)
    }
}

pub type Checked = Result<(), Violation>;

pub fn ensure(holds: bool, class: &str, detail: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Violation { class: class.to_owned(), detail: detail() }) }
}

/// No history fills a share of this many counters.
const SHORT_MEMORY: u64 = 1000;

/// A policy that is deleted and created again has another id, and counts from zero, unless its use was kept.
type CounterKey = (PolicyId, CounterId);

#[derive(Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Model {
    /// It decides only how a report is remembered that is sent as an attempt, and whether the next hit is reported.
    pub feature_level: u32,
    now: u64,
    /// Those in force, and the deleted ones in `kept_until`.
    policies: BTreeMap<PolicyId, Policy>,
    /// When the use of each deleted policy with `keepUseFor` ends. One with a `Balance` may stay longer.
    kept_until: BTreeMap<PolicyId, u64>,
    /// The last terms of each limit, also of one that was removed and may come back.
    plain_terms: BTreeMap<(PolicyId, String, Algorithm), Terms>,
    /// The `QuotaOverride`s, and how many ids they have got.
    objects: BTreeMap<PolicyName, Object>,
    object_ids: u64,
    past: past::Past,
    /// Whether the maximum of counters is so low that shares may be full.
    is_memory_short: bool,
    /// The date minus cluster time, and whether the present leader has confirmed it.
    offset: Option<i64>,
    is_confirmed: bool,
    /// The latest date in seconds that any account has seen, and the latest since the last leap: a step back by more than a day.
    seen_by_accounts: u64,
    reached: u64,
    /// The later of the two.
    latest_date: u64,
    /// Only [`Accounts`] knows that for certain.
    has_had_accounts: bool,
    /// For each leap, the new date and the date that was reached before it.
    leaps: Vec<(u64, u64)>,
    counters: BTreeMap<CounterKey, Counter>,
    /// When the last block of each counter ends.
    blocks: BTreeMap<CounterKey, u64>,
    /// The counters of calendar limits.
    windows: BTreeMap<CounterKey, Window>,
    /// The calendar and the end of the window that each reservation was charged to.
    reserved_ends: BTreeMap<(ReservationId, CounterKey), (quorate_limits::Calendar, u64)>,
    /// The limits that have accounts, or had them until a while ago.
    books: BTreeMap<Book, Life>,
    book_numbers: u64,
    /// The policies that have ever had the field `accounts`.
    ever_billed: BTreeSet<PolicyId>,
    /// Of all books so far, in seconds.
    longest_grace: u64,
    /// Of all policies so far. Even one without a book prolongs the ids of the reports that match it.
    longest_policy_grace: u64,
    /// The counters that are accounts, or have been.
    accounts: BTreeSet<CounterKey>,
    keys: Keys,
    reservations: BTreeMap<ReservationId, Reservation>,
    /// Those that have expired at the beginning of the present entry.
    expired: Vec<ReservationId>,
    answers: BTreeMap<u128, FirstAnswer>,
    reports: Vec<Report>,
    /// The id and the nonce of each request that was charged with one. They are never forgotten.
    charged_with_nonce: BTreeSet<(u128, Nonce)>,
    /// The latest nonce with which each id was withdrawn. They are never forgotten.
    withdrawn: BTreeMap<u128, Nonce>,
    waiters: Vec<Waiter>,
    /// Until when the node of all waiters is known to be alive. Only then do they block others for certain.
    heard_until: u64,
    holders: Vec<Holder>,
    lock_waits: Vec<locks::Wait>,
    last_token: u64,
    /// No lock or slot is granted before, because the cluster was restored.
    paused_until: u64,
    /// Whether the present command asks only for what is left.
    is_partial: bool,
    /// Whether its request has `wait`.
    is_waiting: bool,
    events: BTreeMap<Event, u64>,
}

impl Model {
    /// Advances cluster time, at the beginning of a log entry.
    pub fn advance(&mut self, now: u64) {
        self.now = now;
        self.note_date();
        self.end_kept_use();
        self.age_reports();
        self.keys.advance(now, self.offset);
        self.forget_uncalled();
        self.forget_history();
        self.expire_objects();
        self.expire_reservations();
    }

    /// Notes that the only node of the cluster has sent something.
    pub fn heard(&mut self) {
        self.heard_until = self.now + 3 * crate::SECOND;
    }

    /// Replaces all policies in force.
    pub fn set_policies(&mut self, policies: BTreeMap<PolicyId, Policy>) -> Checked {
        self.end_policies(&policies);
        self.kept_until.retain(|id, _| !policies.contains_key(id));
        let is_deleted = |id: &&PolicyId| !policies.contains_key(id) && !self.kept_until.contains_key(id);
        for id in self.policies.keys().filter(is_deleted).copied().collect::<Vec<_>>() {
            self.kept_until.insert(id, self.end_of_use(id).unwrap());
            self.retire_books(id, self.keep_ns(id, None), |_| true);
        }
        self.end_kept_use();
        for (id, until) in self.kept_until.clone() {
            let name = &self.policies[&id].name;
            if policies.values().any(|policy| policy.name == *name) {
                ensure(until <= self.now, "a policy that comes back does not find its use", || format!("{name:?}"))?;
                self.forget_policy(id);
            }
        }
        for (id, new) in &policies {
            self.change_books(*id, new);
            for limit in &new.limits {
                let after = View::of(new, limit, None);
                let before = self.plain_terms.insert((*id, label(limit), limit.algorithm), after.terms);
                let Some(before) = before.filter(|before| *before != after.terms) else { continue };
                let own = self.counters.iter_mut().filter(|((policy, _), counter)| {
                    policy == id && counter.limit == label(limit) && counter.algorithm() == Some(limit.algorithm)
                });
                own.for_each(|(_, counter)| counter.edit(self.now, before, after));
            }
        }
        self.policies.extend(policies);
        Ok(())
    }

    /// Retired balances keep their policy for as long as any of them has money, which only [`Accounts`] knows.
    fn end_kept_use(&mut self) {
        self.end_books();
        let is_over =
            |id: &PolicyId, until: &mut u64| *until <= self.now && self.books.keys().all(|book| book.policy != *id);
        let ended: Vec<_> = self.kept_until.extract_if(.., is_over).map(|(id, _)| id).collect();
        for id in ended {
            self.forget_policy(id);
        }
    }

    fn forget_policy(&mut self, id: PolicyId) {
        self.kept_until.remove(&id);
        self.policies.remove(&id);
        self.counters.retain(|(policy, _), _| *policy != id);
        self.blocks.retain(|(policy, _), _| *policy != id);
        self.windows.retain(|(policy, _), _| *policy != id);
        self.accounts.retain(|(policy, _)| *policy != id);
        self.books.retain(|book, _| book.policy != id);
    }

    /// Checks the outcome of a command that was matched against the current policies, and follows it.
    pub fn apply(&mut self, command: &Command, outcome: &Outcome) -> Checked {
        self.is_partial = false;
        self.is_waiting = false;
        match (command, outcome) {
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => {
                self.decided(charges, None, decision).map(drop)
            }
            (Command::Decide { charges, .. } | Command::Reset { charges, .. }, Outcome::Recalled(_)) => {
                self.recalled(charges)
            }
            (Command::Reset { charges, .. }, Outcome::Reset) => self.reset(charges, None),
            (Command::Reset { charges, .. }, Outcome::Decided(decision)) => self.reset(charges, Some(decision)),
            (Command::Account(command), _) => self.apply_to_accounts(command, outcome),
            (Command::Reservation(command), _) => self.apply_to_reservations(command, outcome),
            (Command::Key(command), Outcome::Key(reply)) => self.keys.apply(command, *reply),
            (Command::Lock(command), Outcome::Lock(outcome)) => self.apply_to_locks(command, outcome),
            (Command::SetCountersMax(max), _) => {
                self.is_memory_short = *max < SHORT_MEMORY;
                self.age_reports();
                Ok(())
            }
            // The caller follows these with `set_policies`. Client names and bindings have no effect on quotas.
            (
                Command::ChangePolicies(_) | Command::Staging(_) | Command::ClientName(_) | Command::ChangeBindings(_),
                _,
            ) => Ok(()),
            (Command::ChangeOverrides(change), Outcome::Overrides(outcome)) => self.change_objects(change, outcome),
            (Command::Decide { charges, .. } | Command::Reset { charges, .. }, _) => {
                self.check_outdated(charges, outcome)
            }
            (Command::Lock(_) | Command::ChangeOverrides(_) | Command::Key(_), _) => unexpected(command, outcome),
        }
    }

    /// Follows the start of a new cluster from the present state. `safe_pause` is what the product would choose for `pause`.
    pub fn restore(&mut self, pause: u64, safe_pause: u64) -> Checked {
        let needed = self
            .last_lock_promise()
            .max(self.last_slot_promise())
            .max(self.paused_until)
            .max(self.now + 60 * crate::SECOND);
        (self.paused_until, self.heard_until) = (self.now + pause, 0);
        self.waiters.clear();
        self.expired.clear();
        self.begin_term();
        self.restore_locks();
        self.restore_reservations();
        ensure(self.now + safe_pause >= needed, "the pause after a restore is too short", || format!("{safe_pause}"))
    }

    fn is_paused(&self) -> bool {
        self.now < self.paused_until
    }

    /// Checks what a log entry has granted to those who wait.
    pub fn end_entry(&mut self, events: &[LockEvent], called: &[ReservationId]) -> Checked {
        self.granted(events)?;
        self.called(called)
    }
}

fn unexpected(command: &impl fmt::Debug, outcome: &impl fmt::Debug) -> Checked {
    ensure(false, "unexpected outcome", || format!("{outcome:?} for {command:?}"))
}
