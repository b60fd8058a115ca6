//! The limits of a policy whose counters are accounts, or were until a while ago. An account stores only the number of its book.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::policy::calendar::Calendar;
use crate::policy::{Algorithm, Limit, Policy};

/// How many books a policy keeps of limits that it no longer has. Those with the shortest life give way, because
/// slips are short.
const RETIRED_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Book {
    /// Never reused.
    pub number: u64,
    pub name: Arc<str>,
    pub unit: Option<Arc<str>>,
    /// `None` for a `Balance`.
    pub calendar: Option<Calendar>,
    pub keys: Vec<String>,
    pub keep_periods: u8,
    /// How many counters of the policy's other limits each of its accounts pays for.
    pub other_counters: u64,
    /// Whether the policy still has its limit, with the same keys.
    pub is_current: bool,
    pub since: ClusterTime,
    /// When its accounts go, because the policy no longer has the limit or the field `accounts`.
    pub until: Option<ClusterTime>,
}

impl Book {
    pub fn algorithm(&self) -> Algorithm {
        if self.calendar.is_some() { Algorithm::CalendarWindow } else { Algorithm::Balance }
    }

    /// Whether the counters of this limit have the ids of the book's accounts.
    fn is_of(&self, limit: &Limit, keys: &[String]) -> bool {
        let period = |calendar: &Option<Calendar>| calendar.as_ref().map(|it| it.period);
        (&*self.name, self.algorithm(), &self.unit, period(&self.calendar), &*self.keys)
            == (&*limit.name, limit.algorithm, &limit.unit, period(&limit.calendar), keys)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Books(Vec<Book>);

impl Books {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those whose time is not over: first the current ones, in the order of their limits.
    pub fn kept(&self, now: ClusterTime) -> impl Iterator<Item = &Book> {
        self.0.iter().filter(move |book| book.until.is_none_or(|until| now < until))
    }

    pub fn get(&self, number: u64, now: ClusterTime) -> Option<&Book> {
        self.kept(now).find(|book| book.number == number)
    }

    /// The book of one of the policy's present limits.
    pub fn of_limit(&self, name: &str, now: ClusterTime) -> Option<&Book> {
        self.kept(now).find(|book| book.is_current && *book.name == *name)
    }

    /// When the last retired book ends.
    pub fn last_end(&self) -> Option<ClusterTime> {
        self.0.iter().filter_map(|book| book.until).max()
    }

    /// The length in seconds of the longest period of any book. `None` if there is a `Balance`, whose period never ends.
    pub fn longest_period(&self, now: ClusterTime) -> Option<u64> {
        self.kept(now).try_fold(0, |longest, book| Some(book.calendar.as_ref()?.period.longest_seconds().max(longest)))
    }

    /// The books after the policy was written at this revision. Those that lose their limit stay for `keep_ns`.
    pub fn after(&self, policy: &Policy, revision: u64, keep_ns: u64, now: ClusterTime) -> Self {
        let retire =
            |book: &Book| Book { is_current: false, until: book.until.or(Some(now.after(keep_ns))), ..book.clone() };
        let (mut retired, mut books) = (self.kept(now).map(retire).collect::<Vec<_>>(), Vec::new());
        let has_counter = |limit: &&Limit| !limit.has_periods() && limit.algorithm != Algorithm::Concurrency;
        let mut other_counters = policy.limits.iter().filter(has_counter).count() as u64;
        for (limit, at) in policy.limits.iter().zip(0..).filter(|(limit, _)| limit.has_periods()) {
            let known = retired.extract_if(.., |book| book.is_of(limit, &policy.count_by)).next();
            let Some(options) = &policy.options.accounts else {
                books.extend(known.map(|book| Book { is_current: true, ..book }));
                continue;
            };
            books.push(Book {
                number: known.as_ref().map_or(revision * 256 + at, |book| book.number),
                since: known.map_or(now, |book| book.since),
                name: limit.name.as_str().into(),
                unit: limit.unit.clone(),
                calendar: limit.calendar.clone(),
                keys: policy.count_by.clone(),
                keep_periods: options.keep_periods.max(1),
                other_counters: std::mem::take(&mut other_counters),
                is_current: true,
                until: None,
            });
        }
        retired.sort_by_key(|book| std::cmp::Reverse(book.until.map(|until| until.0.saturating_sub(book.since.0))));
        books.extend(retired.into_iter().take(RETIRED_MAX));
        books.retain(|book| book.until.is_none_or(|until| now < until));
        Self(books)
    }
}
