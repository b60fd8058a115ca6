//! The *survey* visits all counters for books that need it, some with each log entry. A walk in one entry would let any namespace
//! stall the decisions of all others. All tasks share one cursor, and each ends when that has gone round once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::{Counter, CounterKind, Counters};

/// How many counters it visits with one log entry, and how many accounts it reads.
const COUNTERS_MAX: usize = 4096;
const ACCOUNTS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum SurveyJob {
    /// Removes the accounts of a book that has gone after its closing. Without their book they would be calendar windows again,
    /// and a limit that comes back would take over use that was billed.
    RemoveBilled,
    /// Notes the periods of accounts from before [`INVOICES`](crate::base::level::INVOICES).
    NoteEarlier,
    /// Finds the running counters of a limit that has got accounts.
    FindUnnamed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SurveyKey {
    pub policy: PolicyId,
    /// The number of the book.
    pub book: u64,
    pub job: SurveyJob,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct SurveyPosition {
    round: u64,
    id: [u8; 16],
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SurveyTask {
    /// It ends before this position.
    goal: SurveyPosition,
    /// The date of its start, in seconds like the next. For [`SurveyJob::RemoveBilled`], the date from which periods are not billed.
    pub began: u64,
    /// The earliest end among the periods that it has found.
    pub first_end: u64,
    /// Whether it has found an account with another calendar than its book's.
    pub has_other_calendars: bool,
}

impl SurveyTask {
    pub fn new(began: u64) -> Self {
        Self { goal: SurveyPosition::default(), began, first_end: u64::MAX, has_other_calendars: false }
    }
}

/// An account or a calendar window of a policy that has tasks.
pub(crate) struct SurveyVisit {
    position: SurveyPosition,
    pub counter: Counter,
    pub value: CounterValue,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CounterSurvey {
    next: SurveyPosition,
    tasks: BTreeMap<SurveyKey, SurveyTask>,
}

impl CounterSurvey {
    pub fn is_running(&self) -> bool {
        !self.tasks.is_empty()
    }

    pub fn task(&self, key: SurveyKey) -> Option<&SurveyTask> {
        self.tasks.get(&key)
    }

    /// Lets a task visit every counter. One that is running begins again, and keeps its date.
    pub fn start(&mut self, key: SurveyKey, today: u64) {
        let goal = SurveyPosition { round: self.next.round + 1, ..self.next };
        self.tasks.entry(key).or_insert(SurveyTask::new(today)).goal = goal;
    }

    pub fn cancel(&mut self, key: SurveyKey) {
        self.tasks.remove(&key);
    }

    /// Whether a task has yet to visit a counter.
    pub fn awaits(&self, key: SurveyKey, CounterId(id): CounterId) -> bool {
        self.task(key).is_some_and(|SurveyTask { goal, .. }| {
            SurveyPosition { round: goal.round - u64::from(id >= goal.id), id } >= self.next
        })
    }

    /// A task, unless it had finished its round before this visit.
    pub fn task_at(&mut self, key: SurveyKey, visit: &SurveyVisit) -> Option<&mut SurveyTask> {
        self.tasks.get_mut(&key).filter(|task| visit.position < task.goal)
    }

    fn concerns(&self, counter: &Counter) -> bool {
        let first = SurveyKey { policy: counter.policy(), book: 0, job: SurveyJob::RemoveBilled };
        matches!(counter.kind(), CounterKind::Account | CounterKind::Words(Algorithm::CalendarWindow))
            && self.tasks.range(first..).next().is_some_and(|(key, _)| key.policy == first.policy)
    }

    /// Moves the cursor by the distance of one log entry. [`Self::take_finished`] must follow.
    pub fn next_visits(&mut self, counters: &Counters) -> Vec<SurveyVisit> {
        let last_goal = self.tasks.values().map(|task| task.goal).max().unwrap_or_default();
        let mut visits = Vec::new();
        let mut passed = 0;
        let mut accounts = 0;
        while self.next < last_goal {
            for (shard, counter) in counters.from(CounterId(self.next.id)) {
                self.next.id = counter.id.0;
                if self.next >= last_goal || passed == COUNTERS_MAX || accounts == ACCOUNTS_MAX {
                    return visits;
                }
                passed += 1;
                if self.concerns(counter) {
                    accounts += usize::from(counter.kind() == CounterKind::Account);
                    visits.push(SurveyVisit { position: self.next, counter: *counter, value: shard.value(counter) });
                }
            }
            self.next = SurveyPosition { round: self.next.round + 1, id: [0; 16] };
        }
        visits
    }

    pub fn take_finished(&mut self) -> Vec<(SurveyKey, SurveyTask)> {
        let next = self.next;
        self.tasks.extract_if(.., |_, task| task.goal <= next).collect()
    }
}
