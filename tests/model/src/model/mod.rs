//! The model's state, and how it follows the log.

mod calendar;
mod counter;
mod decisions;
mod keys;
mod locks;
mod overrides;
mod reservations;
mod slots;
mod tally;
mod terms;

use std::collections::BTreeMap;
use std::fmt;

use quorate_limits::{Command, CounterId, LockEvent, Outcome, Policy, PolicyId, PolicyName, ReservationId};

use self::calendar::Window;
use self::counter::Counter;
use self::keys::Keys;
use self::locks::Holder;
use self::overrides::Object;
use self::reservations::{FirstAnswer, Reservation};
use self::slots::Waiter;
use self::terms::View;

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

/// A policy that is deleted and created again has another id, and counts from zero.
type CounterKey = (PolicyId, CounterId);

#[derive(Default)]
pub struct Model {
    now: u64,
    policies: BTreeMap<PolicyId, Policy>,
    /// How often the terms of each policy have changed.
    changes: BTreeMap<PolicyId, u64>,
    /// The `QuotaOverride`s, how many ids they have got, and when those of each policy have last changed.
    objects: BTreeMap<PolicyName, Object>,
    object_ids: u64,
    objects_changed: BTreeMap<PolicyId, u64>,
    /// The date minus cluster time, and whether the present leader has confirmed it.
    offset: Option<i64>,
    is_confirmed: bool,
    counters: BTreeMap<CounterKey, Counter>,
    /// The counters of calendar limits.
    windows: BTreeMap<CounterKey, Window>,
    keys: Keys,
    reservations: BTreeMap<ReservationId, Reservation>,
    answers: BTreeMap<u128, FirstAnswer>,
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
}

impl Model {
    /// Advances cluster time, at the beginning of a log entry.
    pub fn advance(&mut self, now: u64) {
        self.now = now;
        self.forget_uncalled();
        self.expire_objects();
        self.expire_reservations();
    }

    /// Notes that the only node of the cluster has sent something.
    pub fn heard(&mut self) {
        self.heard_until = self.now + 3 * crate::SECOND;
    }

    /// Replaces all policies.
    pub fn set_policies(&mut self, policies: BTreeMap<PolicyId, Policy>) {
        let terms = |policy: &Policy| {
            let views = policy.limits.iter().flat_map(|limit| View::inline(policy, &limit.name));
            let names: Vec<_> = policy.limits.iter().map(|limit| limit.name.clone()).collect();
            let matches: Vec<_> =
                policy.overrides.iter().map(|over| (over.matches.clone(), over.is_exempt())).collect();
            (
                names,
                matches,
                (policy.count_by.clone(), policy.options.addresses.clone()),
                views.map(|view| view.terms).collect::<Vec<_>>(),
            )
        };
        self.counters.retain(|(policy, _), _| policies.contains_key(policy));
        self.windows.retain(|(policy, _), _| policies.contains_key(policy));
        for (id, new) in &policies {
            let before = self.policies.get(id);
            if before == Some(new) {
                continue;
            }
            if before.is_some_and(|before| terms(before) != terms(new)) {
                *self.changes.entry(*id).or_default() += 1;
                self.change_terms(*id, |_| true);
                self.change_calendars(*id, new);
            }
            if self.objects.values().any(|object| object.definition.policy_name() == new.name) {
                self.change_objects_of(&new.name);
                self.objects_changed.insert(*id, self.now);
            }
        }
        self.policies = policies;
    }

    /// The terms of a policy are about to change, for those limits whose present views `are_affected`.
    fn change_terms(&mut self, policy: PolicyId, are_affected: impl Fn(&[View]) -> bool) {
        let keys: Vec<CounterKey> = self.counters.keys().copied().filter(|(other, _)| *other == policy).collect();
        for key in keys {
            let mut views = self.views(policy, &self.counters[&key].limit);
            let counter = self.counters.get_mut(&key).unwrap();
            views.retain(|view| Some(view.terms.algorithm) == counter.algorithm());
            if are_affected(&views) {
                counter.change_terms(self.now, &views);
            }
        }
    }

    /// Checks the outcome of a command that was matched against the current policies, and follows it.
    pub fn apply(&mut self, command: &Command, outcome: &Outcome) -> Checked {
        self.is_partial = false;
        match (command, outcome) {
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => {
                self.decided(charges, None, decision).map(drop)
            }
            (Command::Decide { charges, .. } | Command::Reset { charges, .. }, Outcome::Recalled(_)) => {
                self.recalled(charges)
            }
            (Command::Reset { charges, .. }, Outcome::Reset) => self.reset(charges),
            (Command::Reservation(command), _) => self.apply_to_reservations(command, outcome),
            (Command::Key(command), Outcome::Key(reply)) => self.keys.apply(self.now, command, *reply),
            (Command::Lock(command), Outcome::Lock(outcome)) => self.apply_to_locks(command, outcome),
            // The caller follows these with `set_policies`. Client names have no effect on quotas, nor has a maximum of
            // counters that is not reached.
            (
                Command::ChangePolicies(_) | Command::Staging(_) | Command::ClientName(_) | Command::SetCountersMax(_),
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
