//! Which accounts may store another plan than their keys select now.
//!
//! Reads and requests find the plan themselves. It must be stored all the same, because a period keeps it when it ends. After a
//! change for a few known clients, their accounts are queued. After any other, a pass visits all counters, some with each log entry.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::log::command::CounterId;
use crate::policy::PolicyId;
use crate::tables::counters::{CounterKind, Counters};

/// How many counters the pass visits with one log entry, and how many of them may be accounts.
const COUNTERS_MAX: usize = 4096;
const ACCOUNTS_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TermsPass {
    /// The id from which it continues. A new start does not reset it, or frequent changes would keep it from the last counters.
    next: [u8; 16],
    goal: Option<PassGoal>,
    /// Both are empty between log entries.
    #[serde(skip)]
    queue: BTreeSet<(PolicyId, CounterId)>,
    /// The policies that may have lost their last override on a key that accounts remember.
    #[serde(skip)]
    doubted: BTreeSet<PolicyId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct PassGoal {
    /// It ends before this id.
    id: [u8; 16],
    /// Whether it has passed the last counter, and begun again with the first.
    has_wrapped: bool,
}

impl TermsPass {
    /// Makes it visit every counter once more.
    pub fn start(&mut self) {
        self.goal = Some(PassGoal { id: self.next, has_wrapped: false });
    }

    pub fn is_running(&self) -> bool {
        self.goal.is_some()
    }

    /// Whether it has passed the last counter since its latest start, and is still running.
    pub fn has_wrapped(&self) -> bool {
        self.goal.is_some_and(|goal| goal.has_wrapped)
    }

    /// Whether any account may store another plan than its keys select.
    pub fn has_work(&self) -> bool {
        self.is_running() || !self.queue.is_empty() || !self.doubted.is_empty()
    }

    pub fn enqueue(&mut self, policy: PolicyId, account: CounterId) {
        self.queue.insert((policy, account));
    }

    pub fn doubt(&mut self, policy: PolicyId) {
        self.doubted.insert(policy);
    }

    pub fn take_doubted(&mut self) -> BTreeSet<PolicyId> {
        std::mem::take(&mut self.doubted)
    }

    /// The accounts to refresh at the end of this log entry: the queued ones, and the next ones of the pass.
    pub fn take_accounts(&mut self, counters: &Counters) -> BTreeSet<(PolicyId, CounterId)> {
        let mut taken = std::mem::take(&mut self.queue);
        let mut visited = 0;
        let mut accounts = 0;
        while let Some(goal) = self.goal {
            let ahead = counters.from(CounterId(self.next)).map(|(_, counter)| counter);
            for counter in ahead.take_while(|counter| !goal.has_wrapped || counter.id.0 < goal.id) {
                if visited == COUNTERS_MAX || accounts == ACCOUNTS_MAX {
                    self.next = counter.id.0;
                    return taken;
                }
                visited += 1;
                if counter.kind() == CounterKind::Account {
                    accounts += 1;
                    taken.insert((counter.policy(), counter.id));
                }
            }
            (self.next, self.goal) = ([0; 16], (!goal.has_wrapped).then_some(PassGoal { has_wrapped: true, ..goal }));
        }
        taken
    }
}
