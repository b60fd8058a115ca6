//! The model's state, and how it follows the log.

mod counter;
mod decisions;
mod locks;
mod reservations;
mod slots;
mod tally;
mod terms;

use std::collections::BTreeMap;
use std::fmt;

use quorate_limits::{Command, CounterId, LockEvent, Outcome, Policy, PolicyId, ReservationId};

use self::counter::Counter;
use self::locks::Holder;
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
    counters: BTreeMap<CounterKey, Counter>,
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
        self.expire_reservations();
    }

    /// Notes that the only node of the cluster has sent something.
    pub fn heard(&mut self) {
        self.heard_until = self.now + 3 * crate::SECOND;
    }

    /// Replaces all policies.
    pub fn set_policies(&mut self, policies: BTreeMap<PolicyId, Policy>) {
        let terms = |policy: &Policy| {
            let views = policy.limits.iter().flat_map(|limit| View::all(policy, &limit.name));
            let names: Vec<_> = policy.limits.iter().map(|limit| limit.name.clone()).collect();
            let matches: Vec<_> = policy.overrides.iter().map(|over| over.matches.clone()).collect();
            (names, matches, policy.count_by.clone(), views.map(|view| view.terms).collect::<Vec<_>>())
        };
        self.counters.retain(|(policy, _), _| policies.contains_key(policy));
        for (id, before) in
            self.policies.iter().filter(|(id, it)| policies.get(id).is_some_and(|new| terms(new) != terms(it)))
        {
            *self.changes.entry(*id).or_default() += 1;
            for (_, counter) in self.counters.iter_mut().filter(|((policy, _), _)| policy == id) {
                let mut views = View::all(before, &counter.limit);
                views.retain(|view| Some(view.terms.algorithm) == counter.algorithm());
                counter.change_terms(self.now, &views);
            }
        }
        self.policies = policies;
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
            (Command::Lock(command), Outcome::Lock(outcome)) => self.apply_to_locks(command, outcome),
            // The caller follows these with `set_policies`. Client names have no effect on quotas, nor has a maximum of
            // counters that is not reached.
            (
                Command::ChangePolicies(_) | Command::Staging(_) | Command::ClientName(_) | Command::SetCountersMax(_),
                _,
            ) => Ok(()),
            (Command::Decide { .. } | Command::Reset { .. } | Command::Lock(_), _) => unexpected(command, outcome),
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
