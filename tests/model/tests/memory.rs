//! Compares the memory that records count against their bounds with what the allocator has handed out.
//!
//! The allocator counts for the whole program, so this is its only test.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::alloc::System;
use std::sync::Arc;

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    AccountOptions, AccountPosition, Acquire, Algorithm, Attempt, Batch, Calendar, ClusterTime, Command, Date, Decoder,
    Descriptor, Enforcement, KeyMatch, Limit, LimitValues, LockCommand, LockName, Matched, OnExpiry, OnUnavailable,
    Outcome, Override, OverrideChange, Owner, Part, Period, PeriodSpan, Policy, PolicyChange, PolicyName,
    PolicyOptions, QuotaOverride, Request, RequestKey, ReservationCommand, ReservationId, Reserve, Run, SessionId,
    Settings, StateMachine, ValueMatch, Wait,
};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const RECORDS: u64 = 2000;
const SECOND: u64 = 1_000_000_000;

struct Node {
    machine: StateMachine,
    sequence: u64,
    now: u64,
}

impl Node {
    fn new(algorithm: Algorithm, limits: usize) -> Self {
        let limit = |at| Limit {
            name: format!("limit-{at}"),
            algorithm,
            limit: 1000,
            window_ns: 3600 * SECOND,
            burst: 1000,
            calendar: None,
            soft: false,
            block_ns: 0,
            unit: None,
        };
        let policy = Policy {
            name: PolicyName { namespace: "namespace".to_owned(), name: "policy".to_owned() },
            domain: "default".to_owned(),
            matches: Vec::new(),
            count_by: vec!["client_id".to_owned()],
            limits: (0..limits).map(limit).collect(),
            overrides: Vec::new(),
            enforcement: Enforcement::Enforce,
            on_unavailable: OnUnavailable::Deny,
            options: PolicyOptions { on_expiry: OnExpiry::Refund, ..PolicyOptions::default() },
        };
        let parts = vec![
            Part::Bootstrap { settings: Settings { secret: [1; 16], counters_max: 1_000_000 }, policies: vec![policy] },
            Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SessionId(1) },
            Part::RaiseFeatureLevel(LATEST),
        ];
        let mut node = Self { machine: StateMachine::default(), sequence: 0, now: 0 };
        node.machine.apply(&Batch { stamp: ClusterTime(0), parts });
        // Counters have a bound of their own, so they exist before the measurement.
        for number in 0..RECORDS {
            let Matched { revision, charges, .. } = node.matched(number);
            node.send(vec![Command::Decide { revision, charges }]);
        }
        node
    }

    fn matched(&self, client: u64) -> Matched {
        self.machine.rules().match_request(&Request::of_client(&client.to_string()))
    }

    fn send(&mut self, commands: Vec<Command>) {
        self.sequence += 1;
        let parts =
            vec![Part::Commands { session: SessionId(1), sequence: self.sequence, commands: Arc::new(commands) }];
        self.machine.apply(&Batch { stamp: ClusterTime(self.now), parts });
    }

    /// The bytes in use, after the session has dropped its results.
    fn allocated(&mut self) -> usize {
        (0..64).for_each(|_| self.send(Vec::new()));
        allocated()
    }

    fn attempt(&self, number: u64, has_key: bool, reserves: bool, owner: Option<String>) -> Command {
        let (Matched { revision, charges, .. }, id) =
            (self.matched(number), u128::from(number.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let key = has_key.then_some(RequestKey { id, fingerprint: 0 });
        let reserve = reserves.then_some(Reserve {
            reservation: ReservationId(id),
            ttl_ns: SECOND + number,
            slots: 1,
            wait_ns: 0,
        });
        ReservationCommand::Attempt(Box::new(Attempt {
            revision,
            charges,
            partial: false,
            key,
            reserve,
            owner: owner.map(Into::into),
        }))
        .into()
    }
}

fn acquire(lock: &str, owner: &str, ttl_ns: u64, ask: u64) -> Command {
    let (lock, wait) =
        (LockName { domain: "default".into(), name: lock.into() }, Some(Wait { ask, for_ns: 60 * SECOND }));
    Command::Lock(LockCommand::Acquire(Acquire {
        lock,
        owner: owner.into(),
        id: "".into(),
        ttl_ns,
        permits: 1,
        delay_ns: 0,
        wait,
    }))
}

/// Makes the command for a record with this number.
type Recording = fn(&mut Node, u64) -> Command;

#[test]
fn counted_bytes_cover_real_bytes_and_are_less_than_three_times_as_many() {
    let (fixed, slots) = (Algorithm::FixedWindow, Algorithm::Concurrency);
    let cases: [(&str, Algorithm, usize, Recording); 10] = [
        ("idempotency key", fixed, 1, |node, number| node.attempt(number, true, false, None)),
        ("idempotency key, 16 limits", fixed, 16, |node, number| node.attempt(number, true, false, None)),
        ("reservation", fixed, 1, |node, number| node.attempt(number, false, true, None)),
        ("reservation, 16 limits", fixed, 16, |node, number| node.attempt(number, false, true, None)),
        ("slots of 16 limits", slots, 16, |node, number| node.attempt(number, false, true, None)),
        ("slot with an owner", slots, 1, |node, number| {
            node.attempt(number, true, true, Some(format!("{number:256}")))
        }),
        ("lock", fixed, 1, |_, number| acquire(&number.to_string(), &number.to_string(), SECOND, number)),
        ("locks of few owners", fixed, 1, |_, number| {
            acquire(&format!("{number:256}"), &(number % 4).to_string(), SECOND, number)
        }),
        ("waiter", fixed, 1, |_, number| {
            acquire(&format!("{:256}", number % 100), &number.to_string(), SECOND, number)
        }),
        ("lost lock", fixed, 1, |node, number| {
            // Each owner keeps its first lock, and loses the others.
            node.now += 1;
            acquire(&format!("{number:256}"), &(number % 20).to_string(), if number < 20 { SECOND } else { 1 }, number)
        }),
    ];
    let mut wrong = Vec::new();
    for (name, algorithm, limits, command) in cases {
        let mut node = Node::new(algorithm, limits);
        let before = node.allocated();
        for number in 0..RECORDS {
            let command = command(&mut node, number);
            node.send(vec![command]);
        }
        let (real, counted) = ((node.allocated() - before) as u64 / RECORDS, node.machine.counted_bytes() / RECORDS);
        println!("figure: {name}: {real} bytes, {counted} counted");
        if !(real..3 * real).contains(&counted) {
            wrong.push(name);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
    // In the same test, because the allocator counts for all threads.
    overrides_take_at_most_300_bytes_and_count_about_as_many();
    snapshot_is_decoded_into_the_memory_of_released_counters();
    account_with_a_plan_takes_at_most_300_bytes_and_a_report_id_40();
    reservation_of_accounts_counts_its_real_bytes();
}

fn allocated() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

fn snapshot_is_decoded_into_the_memory_of_released_counters() {
    let mut node = Node::new(Algorithm::FixedWindow, 16);
    let Matched { revision, charges, .. } = node.matched(0);
    let decide = Command::Decide { revision, charges };
    node.allocated();
    let (bytes, hash) = (node.machine.freeze().encode(), node.machine.state_hash());
    let (counters, before) = (node.machine.counters(), allocated());
    assert!(matches!(node.machine.evaluate(ClusterTime(0), &decide), Outcome::Decided(_)));

    drop(node.machine.release_counters());
    assert_eq!(node.machine.evaluate(ClusterTime(0), &decide), Outcome::Rematch, "a freed counter is not unused quota");
    assert_eq!(node.machine.counters(), counters);
    let (mut decoder, mut peak) = (Decoder::default(), 0);
    for piece in bytes.chunks(4096) {
        decoder.push(piece).unwrap();
        peak = peak.max(allocated());
    }
    let installed = decoder.finish().unwrap();
    let growth = peak.max(allocated()).saturating_sub(before);
    println!("figure: installing {counters} counters: {growth} bytes more");
    assert!(growth < bytes.len() / 4, "{growth} bytes more for a snapshot of {}", bytes.len());
    assert_eq!(installed.state_hash(), hash);
}

fn overrides_take_at_most_300_bytes_and_count_about_as_many() {
    let mut node = Node::new(Algorithm::FixedWindow, 1);
    let before = node.allocated();
    let customer = |number: u64| QuotaOverride {
        name: PolicyName { namespace: "billing".to_owned(), name: format!("customer-{number:06}") },
        policy: "search".to_owned(),
        expires_at: Some(Date::from_seconds(1_800_000_000 + number)),
        limits: vec![LimitValues { name: "monthly".to_owned(), limit: Some(number), ..LimitValues::default() }],
        matches: vec![KeyMatch {
            key: "client_id".to_owned(),
            value: ValueMatch::Exact(format!("customer-{number:06}")),
        }],
        priority: 0,
    };
    let put = (0..RECORDS).map(customer).collect();
    node.send(vec![Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() })]);
    let (real, counted) =
        ((node.allocated() - before) as u64 / RECORDS, node.machine.rules().overrides().bytes() / RECORDS);
    println!("figure: override with an expiry: {real} bytes, {counted} counted");
    assert!(real <= 300 && (real * 9 / 10..2 * real).contains(&counted));
}

/// A monthly limit with accounts, and a higher one for `plan=pro`.
fn price_list(plain: &Policy) -> Policy {
    let calendar = Some(Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on: 1 });
    let monthly = Limit {
        algorithm: Algorithm::CalendarWindow,
        window_ns: Period::Month.nominal_ns(),
        calendar,
        ..plain.limits[0].clone()
    };
    let pro = Override {
        matches: vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact("pro".to_owned()) }],
        limits: vec![Limit { limit: 100_000, burst: 100_000, ..monthly.clone() }],
        priority: 0,
    };
    let accounts = Some(AccountOptions { thresholds: vec![80, 100], keep_periods: 2, ..AccountOptions::default() });
    Policy {
        name: PolicyName { namespace: "billing".to_owned(), name: "plans".to_owned() },
        domain: "billing".to_owned(),
        limits: vec![monthly],
        overrides: vec![pro],
        options: PolicyOptions { accounts, ..PolicyOptions::default() },
        ..plain.clone()
    }
}

fn account_with_a_plan_takes_at_most_300_bytes_and_a_report_id_40() {
    // Enough for the empty places in the tables to be typical.
    const ACCOUNTS: u64 = 20_000;
    let mut node = Node::new(Algorithm::FixedWindow, 1);
    let date = Date::from_seconds(1_800_000_000);
    node.machine
        .apply(&Batch { stamp: ClusterTime(0), parts: vec![Part::SetDate(Some(date.offset_from(ClusterTime(0))))] });
    let policy = price_list(node.machine.rules().policies().next().unwrap().3);
    node.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy.clone()]))]);
    let rules = node.machine.rules();
    let report = |number: u64, has_id: bool| -> Command {
        let client = format!("customer-{number:06}");
        let descriptor = Descriptor { is_report: true, ..Descriptor::of([("client_id", &*client), ("plan", "pro")]) };
        let mut matched = rules.match_request(&Request::of("billing", descriptor));
        rules.resolve_periods(&mut matched, date);
        let Matched { revision, charges, .. } = matched;
        if !has_id {
            return Command::Decide { revision, charges };
        }
        let key = Some(rules.request_key("meter", "billing", &number.to_string(), b""));
        let attempt = Attempt { revision, charges, partial: false, key, reserve: None, owner: None };
        ReservationCommand::Report(Box::new(attempt)).into()
    };
    let [account, id] = [false, true].map(|has_id| {
        let before = node.allocated();
        for first in (0..ACCOUNTS).step_by(100) {
            node.send((first..first + 100).map(|number| report(number, has_id)).collect());
        }
        (node.allocated() - before) as u64 / ACCOUNTS
    });
    println!("figure: account with a plan: {account} bytes; id of a report: {id} bytes");
    let page = node.machine.accounts(&policy.name, AccountPosition::default()).unwrap();
    let (_, row) = page.periods(PeriodSpan::Open).next().unwrap();
    assert_eq!(row.terms.unwrap().keys.unwrap().iter().collect::<Vec<_>>(), [("plan", "pro")]);
    assert_eq!((row.used, node.machine.report_ids()[0].ids), (2, ACCOUNTS));
    assert!(account <= 300 && id <= 40);
}

fn reservation_of_accounts_counts_its_real_bytes() {
    for limits in [1, 16] {
        let mut node = Node::new(Algorithm::FixedWindow, 1);
        let date = Date::from_seconds(1_800_000_000);
        let parts = vec![Part::SetDate(Some(date.offset_from(ClusterTime(0))))];
        node.machine.apply(&Batch { stamp: ClusterTime(0), parts });
        let mut policy = Policy { overrides: vec![], ..price_list(node.machine.rules().policies().next().unwrap().3) };
        policy.limits =
            (0..limits).map(|at| Limit { name: format!("limit-{at}"), ..policy.limits[0].clone() }).collect();
        node.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy]))]);
        let rules = node.machine.rules();
        // The first round creates the accounts, which have a bound of their own.
        let [_, real] = [false, true].map(|reserves| {
            let before = node.allocated();
            for number in 0..RECORDS {
                let descriptor = Descriptor::of([("client_id", &*number.to_string())]);
                let mut matched = rules.match_request(&Request::of("billing", descriptor));
                rules.resolve_periods(&mut matched, date);
                let Matched { revision, charges, .. } = matched;
                let reservation = ReservationId(number.into());
                let reserve =
                    reserves.then_some(Reserve { reservation, ttl_ns: SECOND + number, slots: 1, wait_ns: 0 });
                let attempt = Attempt { revision, charges, partial: false, key: None, reserve, owner: None };
                node.now += 1;
                node.send(vec![ReservationCommand::Attempt(Box::new(attempt)).into()]);
            }
            (node.allocated() - before) as u64 / RECORDS
        });
        let counted = node.machine.counted_bytes() / RECORDS;
        println!("figure: reservation of {limits} accounts: {real} bytes, {counted} counted");
        assert!((real..3 * real).contains(&counted));
    }
}
