//! Prints how many bytes an account takes that has one limit, a name of 20 bytes and two ended periods. The argument is the
//! number of accounts.
//!
//! The allocator counts for the whole program, so it can have only one test.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "test code, which panics to fail")]

use std::alloc::System;
use std::ops::Range;
use std::sync::Arc;

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    AccountOptions, AccountPosition, Algorithm, Batch, Calendar, ClusterTime, Command, Date, Enforcement, Limit,
    OnUnavailable, Owner, Part, Period, PeriodSpan, Policy, PolicyChange, PolicyName, PolicyOptions, Request, Run,
    SessionId, Settings, StateMachine,
};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const SESSION: SessionId = SessionId(1);
const PER_ENTRY: usize = 100;
const MONTHS: [&str; 3] = ["2031-01-15T00:00:00Z", "2031-02-15T00:00:00Z", "2031-03-15T00:00:00Z"];
/// What each client uses in each month. Larger numbers take more bytes.
const USED: i64 = 4_000_000;

fn policy() -> Policy {
    let limit = Limit {
        block_ns: 0,
        name: "monthly".to_owned(),
        algorithm: Algorithm::CalendarWindow,
        limit: 5_000_000,
        window_ns: Period::Month.nominal_ns(),
        burst: 5_000_000,
        calendar: Some(Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on: 1 }),
        soft: false,
        unit: None,
    };
    Policy {
        name: PolicyName { namespace: "billing".to_owned(), name: "api".to_owned() },
        domain: "default".to_owned(),
        matches: Vec::new(),
        count_by: vec!["client_id".to_owned()],
        limits: vec![limit],
        overrides: Vec::new(),
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions { accounts: Some(AccountOptions::default()), ..PolicyOptions::default() },
    }
}

struct Node {
    machine: StateMachine,
    sequence: u64,
    /// Cluster time counts from the first of [`MONTHS`].
    now: ClusterTime,
}

impl Node {
    fn new(first: Date) -> Self {
        let parts = vec![
            Part::Bootstrap { settings: Settings { secret: [1; 16], counters_max: 100_000_000 }, policies: Vec::new() },
            Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SESSION },
            Part::RaiseFeatureLevel(LATEST),
            Part::SetDate(Some(first.offset_from(ClusterTime(0)))),
        ];
        let mut node = Self { machine: StateMachine::default(), sequence: 0, now: ClusterTime(0) };
        node.machine.apply(&Batch { stamp: node.now, parts });
        node.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy()]))]);
        node
    }

    fn send(&mut self, commands: Vec<Command>) {
        self.sequence += 1;
        let part = Part::Commands { session: SESSION, sequence: self.sequence, commands: Arc::new(commands) };
        self.machine.apply(&Batch { stamp: self.now, parts: vec![part] });
    }

    fn charge(&mut self, clients: Range<usize>, date: Date) {
        let rules = self.machine.rules();
        let decide = |client: usize| {
            let mut matched =
                rules.match_request(&Request { hits: USED, ..Request::of_client(&format!("{client:020}")) });
            rules.resolve_periods(&mut matched, date);
            Command::Decide { revision: matched.revision, charges: matched.charges }
        };
        self.send(clients.map(decide).collect());
    }

    /// How many periods of the span have the full use.
    fn used_periods(&self, span: PeriodSpan) -> usize {
        let page = |from| self.machine.accounts(&policy().name, from);
        let pages = std::iter::successors(page(AccountPosition::default()), |last| page(last.next?));
        pages.map(|page| page.periods(span).filter(|(_, period)| period.used == USED.unsigned_abs()).count()).sum()
    }
}

fn allocated() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

fn bytes_per_account(accounts: usize) -> usize {
    let dates = MONTHS.map(|month| Date::parse(month).unwrap());
    let mut node = Node::new(dates[0]);
    let before = allocated();
    for date in dates {
        node.now = ClusterTime(date.0 - dates[0].0);
        for first in (0..accounts).step_by(PER_ENTRY) {
            node.charge(first..accounts.min(first + PER_ENTRY), date);
        }
    }
    // The session drops its results.
    (0..64).for_each(|_| node.send(Vec::new()));
    let bytes = allocated() - before;
    let ended = PeriodSpan::Ended { after: dates[0], by: dates[2] };
    assert_eq!([PeriodSpan::Open, ended].map(|span| node.used_periods(span)), [accounts, 2 * accounts]);
    bytes.div_ceil(accounts)
}

fn main() {
    let accounts = std::env::args().nth(1).and_then(|count| count.parse().ok()).filter(|count| *count > 0);
    println!("{}", bytes_per_account(accounts.expect("the argument is a number of accounts")));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_with_two_ended_periods_takes_at_most_400_bytes() {
        let bytes = bytes_per_account(20_000);
        println!("figure: account with two ended periods: {bytes} bytes");
        assert!(bytes <= 400, "{bytes} bytes");
    }
}
