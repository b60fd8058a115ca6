//! Log entries that bootstrap a cluster and then use accounts or lockouts. The fuzzer would hardly find them by itself.

use std::sync::Arc;

use quorate_limits::feature_level::{ACCOUNTS, EVERYDAY, INVOICES};
use quorate_limits::{
    AccountChange, AccountCommand, AccountOptions, Adjust, Algorithm, Attempt, AttemptKind, Batch, Calendar,
    ClusterTime, Command, Date, Descriptor, KeyMatch, Limit, Matched, Nonce, Overflow, Override, Owner, Part, Period,
    Policy, PolicyChange, Request, ReservationCommand, ReservationId, Reserve, SentNonce, Settings, SpentAt,
    StateMachine, ValueMatch,
};

use crate::sample::{RUN, SESSION, policy};

const STAMP: ClusterTime = ClusterTime(1);
const FIRST_DATE_SECONDS: u64 = 1_800_000_000;

/// One log entry, and the state after it.
#[derive(Default)]
pub struct Entry {
    pub parts: Vec<Part>,
    pub state: StateMachine,
}

/// A monthly limit with a higher plan, and a `Balance`.
fn price_list(monthly_name: &str) -> Policy {
    let plain = policy(Algorithm::CalendarWindow);
    let limits = |limit: u64| {
        let monthly = Limit {
            name: monthly_name.to_owned(),
            limit,
            burst: limit,
            window_ns: Period::Month.nominal_ns(),
            calendar: Some(Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on: 1 }),
            ..plain.limits[0].clone()
        };
        let name = "credit".to_owned();
        let credit = Limit {
            name,
            algorithm: Algorithm::Balance,
            limit: 500,
            burst: 500,
            window_ns: 0,
            ..plain.limits[0].clone()
        };
        vec![monthly, credit]
    };
    let pro = vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact("pro".to_owned()) }];
    let (limits, overrides) = (limits(10), vec![Override { matches: pro, limits: limits(100), priority: 0 }]);
    let mut policy = Policy { limits, overrides, ..plain };
    policy.options.accounts =
        Some(AccountOptions { thresholds: vec![80, 100], keep_periods: 2, ..AccountOptions::default() });
    policy
}

/// The same with a grace, and with the balance paying for what exceeds the month.
fn with_packs() -> Policy {
    let mut policy = price_list("monthly");
    let options = policy.options.accounts.as_mut().expect("it has accounts");
    options.grace_seconds = AccountOptions::GRACE_SECONDS_MAX;
    options.overflows = vec![Overflow { allowance: 0, credit: 1 }];
    policy
}

fn date(day: u64) -> Date {
    Date::from_seconds(FIRST_DATE_SECONDS + day * 86_400)
}

impl Entry {
    /// Accounts from feature level 4 meet plans, reports, a denial, a note, an overflow, a refund and a retirement.
    pub fn with_accounts() -> Self {
        let mut entry = Self::at_level(ACCOUNTS);
        entry.put(price_list("monthly"));
        entry.check("free", 9);
        entry.add(Part::RaiseFeatureLevel(INVOICES));
        entry.set_day(31);

        let reserve = Reserve { reservation: ReservationId(1), ttl_ns: 1_000_000_000, slots: 1, wait_ns: 0 };
        let attempt = Attempt { reserve: Some(reserve), ..entry.attempt("free", 5, false) };
        entry.send(ReservationCommand::Attempt(Box::new(attempt)).into());
        let key = Some(entry.state.rules().request_key("meter", "default", "1", b""));
        entry.send(ReservationCommand::Report(Box::new(Attempt { key, ..entry.attempt("pro", 95, true) })).into());
        entry.check("pro", 7);
        entry.adjust("1", AccountChange::Grant(5));
        entry.put(with_packs());
        // In the grace of the second month. The id of the second report waits for its time.
        entry.set_day(46);
        entry.report_of_day(31);
        entry.report_of_day(50);
        entry.adjust("2", AccountChange::Refund(5));
        entry.put(price_list("renamed"));
        entry.set_day(44);
        entry
    }

    /// A client uses up its limit, waits, and is then blocked.
    pub fn with_block() -> Self {
        let mut policy = policy(Algorithm::SlidingWindow);
        policy.limits[0].block_ns = policy.limits[0].window_ns;
        let mut entry = Self::with_policy(policy);
        entry.check("free", 3);
        entry.send(ReservationCommand::WaitingAttempt(Box::new(entry.attempt("free", 1, false))).into());
        let key = entry.state.rules().request_key("client", "default", "1", b"");
        let attempt = Box::new(Attempt { key: Some(key), ..entry.attempt("free", 1, false) });
        entry.send(
            ReservationCommand::AttemptWithNonce(attempt, AttemptKind::Waiting, SentNonce::retry(Nonce(1))).into(),
        );
        entry.send(ReservationCommand::Withdraw(key, Nonce(1)).into());
        entry.check("free", 1);
        entry
    }

    pub fn with_policy(policy: Policy) -> Self {
        let mut entry = Self::at_level(EVERYDAY);
        entry.put(policy);
        entry
    }

    fn at_level(level: u32) -> Self {
        let mut entry = Self::default();
        entry.add(Part::Bootstrap { settings: Settings { secret: [3; 16], counters_max: 1000 }, policies: vec![] });
        entry.add(Part::OpenSession { node: 4, run: RUN, session: SESSION });
        entry.add(Part::RaiseFeatureLevel(level));
        entry.set_day(0);
        entry
    }

    pub fn batch(&self) -> Batch {
        Batch { stamp: STAMP, parts: self.parts.clone() }
    }

    fn add(&mut self, part: Part) {
        self.state.apply(&Batch { stamp: STAMP, parts: vec![part.clone()] });
        self.parts.push(part);
    }

    fn send(&mut self, command: Command) {
        let earlier = self.parts.iter().filter(|part| matches!(part, Part::Commands { .. })).count() as u64;
        self.add(Part::Commands { session: SESSION, sequence: earlier + 1, commands: Arc::new(vec![command]) });
    }

    fn set_day(&mut self, day: u64) {
        self.add(Part::SetDate(Some(date(day).offset_from(STAMP))));
    }

    fn put(&mut self, policy: Policy) {
        self.send(Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy])));
    }

    fn attempt(&self, plan: &str, hits: i64, is_report: bool) -> Attempt {
        let descriptor = Descriptor { is_report, ..Descriptor::of([("client_id", "acme"), ("plan", plan)]) };
        let rules = self.state.rules();
        let mut matched = rules.match_request(&Request { hits, ..Request::of("default", descriptor) });
        rules.resolve_periods(&mut matched, rules.date(STAMP).expect("the date is set"));
        let Matched { revision, charges, .. } = matched;
        assert!(!charges.is_empty(), "the policy is in force");
        Attempt { revision, charges, partial: false, key: None, reserve: None, owner: None }
    }

    fn check(&mut self, plan: &str, hits: i64) {
        let Attempt { revision, charges, .. } = self.attempt(plan, hits, false);
        self.send(Command::Decide { revision, charges });
    }

    fn report_of_day(&mut self, day: u64) {
        let key = Some(self.state.rules().request_key("meter", "default", &day.to_string(), b""));
        let mut report = Attempt { key, ..self.attempt("pro", 150, true) };
        report.charges[0].set_time(Some(SpentAt::of(date(day))));
        self.send(ReservationCommand::Report(Box::new(report)).into());
    }

    fn adjust(&mut self, id: &str, change: AccountChange) {
        let (rules, client) = (self.state.rules(), [("client_id".to_owned(), "acme".to_owned())]);
        let matched = rules.match_account(&price_list("").name, &client, rules.date(STAMP));
        let (revision, account) = matched.expect("the policy is in force");
        let limit = "monthly".to_owned();
        let fingerprint = Adjust::fingerprint(&client, &limit, change);
        let adjust = Adjust {
            revision,
            charge: account,
            limit,
            change,
            id: id.to_owned(),
            fingerprint,
            by: "billing".to_owned(),
        };
        self.send(Command::Account(AccountCommand::AdjustWithNote(Box::new(adjust), "goodwill".to_owned())));
    }
}
