//! Use of calendar limits that no account has recorded. No statement of its period may call itself complete.

use std::collections::BTreeMap;

use quorate_limits::{CounterId, LimitState, Policy, PolicyId, PolicyName};

use super::placing::{seconds, zone_difference};
use crate::model::Model;
use crate::model::books::Book;
use crate::model::decisions::Line;

/// Dates are in seconds.
#[derive(Default)]
pub struct Unbilled {
    /// The windows of plain counters that have hits for certain, by their counter and end.
    windows: BTreeMap<(CounterId, u64), Book>,
    lacks: BTreeMap<PolicyName, Lack>,
}

/// The times in which a policy has lacked `accounts`.
#[derive(Default)]
struct Lack {
    /// The policy, while it lacks them.
    present: Option<(PolicyId, Policy)>,
    /// The latest end that they concern.
    last_end: u64,
}

impl Lack {
    fn follow(&mut self, model: &Model, id: PolicyId, policy: &Policy) {
        if let Some((earlier_id, earlier)) = self.present.take() {
            // An edit of a limit may lose its running period too.
            let is_edited = (earlier_id, &earlier.limits, &earlier.count_by) != (id, &policy.limits, &policy.count_by);
            let calendars = earlier.limits.iter().filter_map(|limit| limit.calendar.as_ref()).filter(|_| is_edited);
            let running = calendars.map(|calendar| seconds(calendar.period).1).max().unwrap_or(0);
            self.last_end = self.last_end.max(model.latest_date + running);
        }
        self.present = policy.options.accounts.is_none().then(|| (id, policy.clone()));
    }
}

impl Unbilled {
    /// Notes a charge to a plain counter.
    pub fn note(&mut self, model: &Model, line: &Line, state: &LimitState) {
        // Another time zone may have given the window another end.
        self.forget_running(line.key.1, model);
        if let Some((book, end)) = model.book_of(line).zip(state.reset_at()) {
            self.windows.insert((line.key.1, end.seconds()), book);
        }
    }

    /// The hits of a counter's present window were refunded, or an account has taken them over.
    pub fn forget_running(&mut self, counter: CounterId, model: &Model) {
        self.windows
            .retain(|(id, end), book| *id != counter || end + book.period.map_or(0, zone_difference) <= model.today());
    }

    /// After a correction of the date it is open when the windows end that had not ended by this date.
    pub fn doubt_running(&mut self, date: u64) {
        self.windows.retain(|(_, end), _| *end <= date);
    }

    /// Follows the policies. A limit that goes before it has had accounts takes its use with it.
    pub fn follow(&mut self, model: &Model) {
        self.windows.retain(|_, book| {
            model.policies.get(&book.policy).is_some_and(|policy| {
                model.books.contains_key(book)
                    || policy.limits.iter().any(|limit| Book::of((book.policy, policy), limit).as_ref() == Some(book))
            })
        });
        for (id, policy) in &model.policies {
            if policy.options.accounts.is_none() || self.lacks.contains_key(&policy.name) {
                self.lacks.entry(policy.name.clone()).or_default().follow(model, *id, policy);
            }
        }
    }

    /// The latest end that may have use without an account; 0 for a policy that has always had them.
    pub fn lacked_accounts_until(&self, policy: &PolicyName) -> u64 {
        self.lacks.get(policy).map_or(0, |lack| if lack.present.is_some() { u64::MAX } else { lack.last_end })
    }

    /// The windows that have ended, of those limits of a policy that have statements.
    pub fn ended<'a>(&'a self, model: &'a Model, policy: &'a PolicyName) -> impl Iterator<Item = (&'a Book, u64)> {
        self.windows.iter().map(|((_, end), book)| (book, *end)).filter(move |(book, end)| {
            *end <= model.reached && model.books.contains_key(book) && model.policies[&book.policy].name == *policy
        })
    }
}
