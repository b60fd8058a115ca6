//! Costs, reports, soft limits, priorities, accounts and events, through the state machine.

mod corruption;
mod costs;
mod debt;
mod events;
mod former_plans;
mod keys;
mod late;
mod overflow;
mod periods;
mod reports;
mod slips;
mod statements;
mod terms;
mod unused;

use self::slips::world_of_level_4;
use crate::base::level::LATEST;
use crate::reservations::tests::ten_seconds;
use crate::testing::{SECOND, World, client, limit, policy, policy_name};
use crate::*;

const DAY: u64 = 86_400 * SECOND;

fn calendar(name: &str, hits: u64, period: Period) -> Limit {
    let calendar = Calendar { period, time_zone: "UTC".into(), starts_on: 1 };
    Limit { calendar: Some(calendar), ..limit(name, Algorithm::CalendarWindow, hits, period.nominal_ns()) }
}

fn of_tokens(limit: Limit) -> Limit {
    Limit { unit: Some("tokens".into()), ..limit }
}

fn monthly() -> Limit {
    of_tokens(calendar("month", 1000, Period::Month))
}

fn credit() -> Limit {
    of_tokens(limit("credit", Algorithm::Balance, 0, 0))
}

fn plain(limits: Vec<Limit>) -> Policy {
    Policy { limits, ..policy("p") }
}

fn billed(limits: Vec<Limit>) -> Policy {
    let accounts = Some(AccountOptions { thresholds: vec![80, 100], keep_periods: 2, ..AccountOptions::default() });
    Policy { options: PolicyOptions { accounts, ..PolicyOptions::default() }, ..plain(limits) }
}

/// At noon on 30 March 2027.
fn world(policy: Policy) -> World {
    world_of_level(LATEST, policy)
}

fn world_of_level(level: u32, policy: Policy) -> World {
    let mut world = World::new(vec![]);
    world.raise(level);
    world.set_date("2027-03-30T12:00:00Z");
    world.put(policy);
    world
}

fn spend(id: &str, hits: i64, costs: &[(&str, u64)]) -> Request {
    let mut request = client(id, hits);
    request.descriptors[0].costs = costs.iter().copied().collect();
    request
}

fn tokens(id: &str, tokens: u64) -> Request {
    spend(id, 1, &[("tokens", tokens)])
}

fn report(id: &str, tokens: u64) -> Request {
    let mut request = spend(id, 0, &[("tokens", tokens)]);
    request.descriptors[0].is_report = true;
    request
}

fn named(id: &str) -> Vec<(String, String)> {
    vec![("client_id".to_owned(), id.to_owned())]
}

impl World {
    fn advance(&mut self, ns: u64) -> &mut Self {
        self.pass(ns).tick();
        self
    }

    fn advance_to(&mut self, date: &str) -> &mut Self {
        self.tick();
        self.advance(Date::parse(date).unwrap().0 - self.machine.date().unwrap().0)
    }

    fn hold(&mut self, number: u128, request: &Request) {
        let Command::Decide { revision, charges } = self.command(request) else { unreachable!() };
        let attempt =
            Attempt { revision, charges, partial: false, key: None, reserve: Some(ten_seconds(number)), owner: None };
        assert!(self.attempt(attempt).decision.admitted);
    }

    fn settle_tokens(&mut self, number: u128, tokens: u64) -> Settled {
        let reservation = ReservationId(number);
        let costs = [("tokens", tokens)].into_iter().collect();
        match self.reservation(ReservationCommand::SettleCosts { reservation, hits: None, costs }) {
            ReservationOutcome::SettledCosts(settled) => settled.costs[0].1,
            other => panic!("{other:?}"),
        }
    }

    fn adjustment(&self, id: &str, client: &[(String, String)], limit: &str, how: AccountChange) -> Box<Adjust> {
        let rules = self.machine.rules();
        let (revision, charge) =
            rules.match_account(&policy_name("p"), client, rules.date(ClusterTime(self.now))).unwrap();
        let fingerprint = Adjust::fingerprint(client, limit, how);
        let limit = limit.to_owned();
        let id = id.to_owned();
        Box::new(Adjust { revision, charge, limit, change: how, id, fingerprint, by: "shop".to_owned() })
    }

    fn adjust(&mut self, id: &str, (client, limit): (&str, &str), how: AccountChange) -> AccountOutcome {
        self.account_command(AccountCommand::Adjust(self.adjustment(id, &named(client), limit, how)))
    }

    fn grant(&mut self, id: &str, account: (&str, &str), amount: i64) {
        let outcome = self.adjust(id, account, AccountChange::Grant(amount));
        let is_new = match &outcome {
            AccountOutcome::Booked(booked) => !booked.is_repeated,
            other => matches!(other, AccountOutcome::Adjusted { is_repeated: false, .. }),
        };
        assert!(is_new, "{outcome:?}");
    }

    fn account_command(&mut self, command: AccountCommand) -> AccountOutcome {
        self.send_resolved(&Command::Account(command)).try_into().unwrap()
    }

    /// Read from a snapshot, so that every test also proves that it is whole.
    fn periods(&self, id: &str, span: PeriodSpan) -> Vec<AccountPeriod> {
        let restored = StateMachine::decode(&self.bytes()).unwrap();
        assert_eq!(self.machine.stale_index(&restored), None);
        let page = restored.account(&policy_name("p"), &named(id));
        page.map_or_default(|page| page.periods(span).map(|(_, period)| period).collect())
    }

    /// Used and reserved.
    fn open(&self, id: &str) -> Vec<(u64, u64)> {
        self.periods(id, PeriodSpan::Open).iter().map(|it| (it.used, it.reserved)).collect()
    }

    /// As `start end used/reserved final`, without the year.
    fn ended(&self, id: &str) -> Vec<String> {
        let ended = self.periods(id, PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) });
        ended.iter().map(describe).collect()
    }
}

fn describe(period: &AccountPeriod) -> String {
    let [start, end] = [period.start, period.end.unwrap()].map(|date| date.to_string()[5..13].to_owned());
    format!("{start} {end} {}/{}{}", period.used, period.reserved, if period.is_final { " final" } else { "" })
}

#[test]
fn balance_admits_what_was_granted_and_a_denial_creates_no_account() {
    let mut world = world(billed(vec![credit()]));
    let denial = world.decision(&tokens("a", 1));
    assert_eq!((denial.admitted, denial.limits[0].retry_ns, world.open("a")), (false, u64::MAX, vec![]));
    world.grant("pay-1", ("a", "credit"), 100);
    assert_eq!([60, 41, 40].map(|cost| world.admits(&tokens("a", cost))), [true, false, true]);
    assert!(!world.advance(400 * DAY).admits(&client("a", 1)), "it never resets, and nothing is left");
    assert_eq!(world.open("a"), [(100, 0)]);
}

#[test]
fn balance_keeps_the_limit_of_its_creation() {
    let mut world = world(billed(vec![Limit { limit: 50, ..credit() }]));
    assert!(world.admits(&tokens("old", 10)));
    world.put(billed(vec![Limit { limit: 500, ..credit() }]));
    assert_eq!(["old", "new"].map(|id| world.decision(&tokens(id, 10)).limits[0].remaining), [30, 490]);
}

#[test]
fn adjustment_of_level_4_counts_once_for_35_days_and_is_shown() {
    let mut world = world_of_level_4(billed(vec![credit(), monthly()]));
    let again = |world: &mut World, amount| world.adjust("pay-1", ("a", "credit"), AccountChange::Grant(amount));
    world.grant("pay-1", ("a", "credit"), 100);
    world.pass(SECOND).grant("pay-2", ("a", "month"), -5);
    assert!(
        matches!(again(world.advance(34 * DAY), 100), AccountOutcome::Adjusted { is_repeated: true, period: Some(it) } if it.granted == 100)
    );
    assert_eq!(again(&mut world, 101), AccountOutcome::OtherRequest);
    let shown = |world: &World| {
        let page = world.machine.account(&policy_name("p"), &named("a")).unwrap();
        page.adjustments.into_iter().map(|it| (it.id, it.change)).collect::<Vec<_>>()
    };
    assert_eq!(
        shown(&world),
        [("pay-2".to_owned(), AccountChange::Grant(-5)), ("pay-1".to_owned(), AccountChange::Grant(100))]
    );
    world.advance(2 * DAY).grant("pay-1", ("a", "credit"), 7);
    assert_eq!(shown(&world), [("pay-1".to_owned(), AccountChange::Grant(7))]);
}

#[test]
fn grant_on_a_calendar_limit_ends_with_its_period_and_used_leaves_reservations() {
    let mut world = world(billed(vec![monthly()]));
    world.grant("g", ("a", "month"), 500);
    assert!(world.admits(&tokens("a", 1400)));
    world.hold(1, &tokens("a", 100));
    world.adjust("u", ("a", "month"), AccountChange::Used(30));
    assert_eq!(world.open("a"), [(30, 100)]);
    world.advance_to("2027-04-01T00:00:00Z");
    assert_eq!(world.decision(&tokens("a", 1001)).limits[0].retry_ns, u64::MAX);
}

#[test]
fn refund_reset_and_own_limit_skip_accounts_and_say_so() {
    let mut world = world(billed(vec![
        calendar("month", 10, Period::Month),
        limit("minute", Algorithm::FixedWindow, 10, 60 * SECOND),
    ]));
    let skipped = Total::OfAccount { used: 6, allowance: 10, is_skipped: true };
    let seen = |decision: Decision| (decision.limits[0].total, decision.limits[1].remaining);
    assert!(world.admits(&client("a", 6)));
    assert_eq!(seen(world.decision(&client("a", -2))), (skipped, 6));
    let Command::Decide { revision, charges } = world.command(&client("a", 1)) else { unreachable!() };
    assert_eq!(
        seen(crate::testing::decision(world.send(vec![Command::Reset { revision, charges }]).remove(0))),
        (skipped, 10)
    );
    let mut raised = client("a", 5);
    raised.descriptors[0].limit = Some(GivenLimit { hits: 99, window_ns: Period::Month.nominal_ns() });
    assert_eq!(seen(world.decision(&raised)), (skipped, 10));
}

#[test]
fn shadow_policy_counts_in_its_accounts_what_it_would_deny() {
    let limits = vec![monthly(), limit("minute", Algorithm::FixedWindow, 1, 60 * SECOND)];
    let mut world = world(Policy { enforcement: Enforcement::Shadow, ..billed(limits) });
    assert!((0..3).all(|_| world.admits(&tokens("a", 600))));
    world.machine.begin_term();
    assert!(world.admits(&tokens("a", 1)) && world.admits(&tokens("b", 2)), "also while the date is not confirmed");
    assert_eq!((world.open("a"), world.open("b")), (vec![(1801, 0)], vec![(2, 0)]));
}

#[test]
fn forgotten_client_begins_anew_and_its_old_reservation_changes_nothing() {
    let mut world = world(billed(vec![monthly()]));
    world.hold(1, &tokens("a", 400));
    let forget = || AccountCommand::Forget { policy: policy_name("p"), client: named("a") };
    assert_eq!([(); 2].map(|()| world.account_command(forget())), [true, false].map(AccountOutcome::Forgotten));
    assert!(world.admits(&tokens("a", 900)));
    assert_eq!((world.settle_tokens(1, 0).refunded, world.open("a")), (0, vec![(900, 0)]));
}

#[test]
fn full_share_refuses_new_clients_and_adjustments_but_no_client_with_an_account() {
    let mut world =
        world(billed(vec![Limit { soft: true, ..monthly() }, limit("second", Algorithm::FixedWindow, 9, SECOND)]));
    let is_decided =
        |world: &mut World, id: u32| matches!(world.decide(&tokens(&id.to_string(), 1)), Outcome::Decided(_));
    let count = (0..1000).find(|id| !is_decided(&mut world, *id)).unwrap();
    assert_eq!(world.adjust("g", ("new", "month"), AccountChange::Grant(1)), AccountOutcome::Full);
    world.send(vec![Command::SetCountersMax(4)]);
    for _ in 0..4 {
        world.advance(31 * DAY);
        assert!((0..count).all(|id| is_decided(&mut world, id)) && !is_decided(&mut world, count));
    }
    assert!(world.machine.counters() <= 2000, "they have paid for all of it in advance");
}

#[test]
fn grant_that_would_saturate_is_refused_and_its_id_stays_free() {
    for sign in [1, -1] {
        let mut world = world(billed(vec![monthly()]));
        let largest = sign * Limit::LIMIT_MAX.cast_signed();
        (1..=9).for_each(|number| world.grant(&number.to_string(), ("a", "month"), largest));
        assert_eq!(world.adjust("10", ("a", "month"), AccountChange::Grant(largest)), AccountOutcome::OutOfBounds);
        world.grant("10", ("a", "month"), -largest);
        assert_eq!(world.periods("a", PeriodSpan::Open)[0].granted, 8 * largest);
    }
}

#[test]
fn adjustment_has_its_note_and_the_figures_before_it_also_when_it_is_repeated() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 300)));
    let mut correct = |note: &str| {
        let adjust = world.adjustment("fix", &named("a"), "month", AccountChange::Used(30));
        let outcome = world.account_command(AccountCommand::AdjustWithNote(adjust, note.to_owned()));
        let AccountOutcome::Booked(booked) = outcome else { panic!("{outcome:?}") };
        let period = booked.period.unwrap();
        (booked.before.unwrap().used, period.used, period.terms.is_some(), booked.is_repeated)
    };
    assert_eq!([correct("typo"), correct("other")], [(300, 30, true, false), (300, 30, true, true)]);
    let kept = world.machine.account(&policy_name("p"), &named("a")).unwrap().adjustments.remove(0);
    assert_eq!(kept.trace.unwrap().note.as_deref(), Some("typo"));
}

#[test]
fn commands_of_level_5_change_nothing_below_it() {
    let mut world = world_of_level_4(billed(vec![monthly()]));
    let adjust = world.adjustment("g", &named("a"), "month", AccountChange::Grant(1));
    for command in [
        AccountCommand::AdjustWithNote(adjust, String::new()),
        AccountCommand::ForgetRetired { policy: policy_name("p"), accounts: Vec::new() },
        AccountCommand::GiveBack(Vec::new()),
    ] {
        assert_eq!((world.account_command(command), world.open("a")), (AccountOutcome::NotYet, vec![]));
    }
}

#[test]
fn account_that_outlives_the_field_accounts_can_be_topped_up() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 1000)));
    world.put(plain(vec![monthly()]));
    world.grant("g", ("a", "month"), 5);
    assert_eq!(world.remaining("a"), 5);
    assert_eq!(world.adjust("h", ("new", "month"), AccountChange::Grant(5)), AccountOutcome::NoAccounts);
}

#[test]
fn only_retired_accounts_are_forgotten_by_their_position() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 1)));
    world.put(billed(vec![slips::renamed(monthly())]));
    assert!(world.admits(&tokens("a", 2)));
    let page = world.machine.accounts(&policy_name("p"), AccountPosition::default()).unwrap();
    let accounts: Vec<_> = page.periods(PeriodSpan::Open).map(|(position, _)| position.account).collect();
    let forget = || AccountCommand::ForgetRetired { policy: policy_name("p"), accounts: accounts.clone() };
    assert_eq!([(); 2].map(|()| world.account_command(forget())), [true, false].map(AccountOutcome::Forgotten));
    assert_eq!(world.open("a"), [(2, 0)]);
}

#[test]
fn totals_saturate() {
    let mut world = world(billed(vec![monthly()]));
    assert!((0..10).all(|_| world.admits(&report("a", Limit::LIMIT_MAX))));
    let period = world.periods("a", PeriodSpan::Open).remove(0);
    assert_eq!((period.used, period.overage()), (TOTAL_MAX, TOTAL_MAX - 1000));
}

#[test]
fn pages_have_each_account_once() {
    let mut world = world(billed(vec![monthly()]));
    world.send(vec![Command::SetCountersMax(100_000)]);
    world.send((0..700).map(|id| world.command(&tokens(&id.to_string(), 1))).collect());
    let mut next = Some(AccountPosition::default());
    let mut clients = Vec::new();
    let mut pages = 0;
    while let Some(from) = next {
        let page = world.machine.accounts(&policy_name("p"), from).unwrap();
        clients.extend(page.periods(PeriodSpan::Open).map(|(_, it)| it.client[0].1.parse::<u32>().unwrap()));
        (next, pages) = (page.next, pages + 1);
    }
    clients.sort_unstable();
    assert_eq!((clients, pages), ((0..700).collect(), 3));
}

#[test]
fn descriptor_that_only_reads_keeps_the_name_of_a_new_account() {
    let mut world = world(billed(vec![calendar("month", 10, Period::Month)]));
    let mut request = client("a", 2);
    request.descriptors.push(Descriptor { hits: Some(0), ..request.descriptors[0].clone() });
    assert!(world.admits(&request));
    let period = world.periods("a", PeriodSpan::Open).remove(0);
    assert_eq!((period.client.to_vec(), period.used), (named("a"), 2));
}

#[test]
fn balance_waits_for_the_first_date_but_not_for_a_new_leader() {
    let mut world = World::new(vec![]);
    world.raise(LATEST);
    world.put(billed(vec![Limit { limit: 5, ..credit() }]));
    assert_eq!(world.decide(&tokens("a", 1)), Outcome::OtherDate(None));
    world.set_date("2027-03-30T12:00:00Z");
    world.machine.begin_term();
    assert!(world.admits(&tokens("a", 1)));
}

#[test]
fn adjustment_of_level_4_takes_the_limit_of_an_override_or_keeps_that_of_the_last_charge() {
    let mut world = world_of_level_4(billed(vec![Limit { name: "minute".to_owned(), ..monthly() }]));
    assert!(world.admits(&tokens("a", 1)));
    let mut limit_after = |id, change: fn(&mut World)| {
        change(&mut world);
        world.grant(id, ("a", "minute"), 0);
        world.periods("a", PeriodSpan::Open)[0].limit
    };
    assert_eq!(
        limit_after("1", |world| world.put(billed(vec![of_tokens(calendar("minute", 7, Period::Month))]))),
        1000
    );
    assert_eq!(
        limit_after("2", |world| world.put_overrides(vec![crate::testing::quota_override("a", "p", 5000)])),
        5000
    );
}

#[test]
fn refund_of_the_largest_reservations_leaves_what_was_used() {
    let mut world = world(billed(vec![Limit { soft: true, ..monthly() }]));
    assert!(world.admits(&tokens("a", 900)));
    (0..10).for_each(|number| world.hold(number, &tokens("a", Limit::LIMIT_MAX)));
    assert_eq!(world.open("a"), [(900, TOTAL_MAX)]);
    (0..10).for_each(|number| _ = world.settle_tokens(number, 0));
    assert_eq!(world.open("a"), [(900, 0)]);
}
