//! Reports count once and are not refused for memory; adjustments can be traced.

use super::slips::world_of_level_4;
use super::*;

impl World {
    pub(super) fn report_with_id(&mut self, id: &str, request: &Request) -> ReservationOutcome {
        self.send_resolved(&Command::Reservation(ReservationCommand::Report(self.keyed(id, request))))
            .try_into()
            .unwrap()
    }

    /// As a node sends it that has not learnt of level 5.
    fn report_as_attempt(&mut self, id: &str, request: &Request) -> ReservationOutcome {
        self.reservation(ReservationCommand::Attempt(self.keyed(id, request)))
    }

    fn keyed(&self, id: &str, request: &Request) -> Box<Attempt> {
        let Command::Decide { revision, charges } = self.command(request) else { unreachable!() };
        let key =
            Some(self.machine.rules().request_key("shop", &request.domain, id, format!("{request:?}").as_bytes()));
        Box::new(Attempt { revision, charges, partial: false, key, reserve: None, owner: None })
    }

    /// Whether a report of 1 token is charged.
    fn is_new(&mut self, id: &str) -> bool {
        matches!(self.report_with_id(id, &report("a", 1)), ReservationOutcome::Attempted(_))
    }

    /// Charges new clients until one is refused.
    fn fill_share(&mut self) {
        assert!((0..5000).any(|id| matches!(self.decide(&report(&id.to_string(), 1)), Outcome::CountersFull(_))));
    }

    /// The ids of all adjustments, each with its client if that is known.
    fn trail(&self) -> Vec<(String, Option<String>)> {
        let restored = StateMachine::decode(&self.bytes()).unwrap();
        let page = restored.adjustments(&policy_name("p"), AccountPosition::default()).unwrap();
        let all = page.adjustments.into_iter().map(|(_, it)| (it.id, it.client.map(|client| client[0].1.clone())));
        let mut all: Vec<_> = all.collect();
        all.sort();
        all
    }
}

#[test]
fn report_counts_once_for_a_day_and_its_repeat_has_the_present_figures() {
    let mut world = world(billed(vec![monthly()]));
    assert!(matches!(world.report_with_id("r", &report("a", 100)), ReservationOutcome::Attempted(_)));
    assert!(world.advance(180 * SECOND).admits(&tokens("a", 5)));
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    let ReservationOutcome::AlreadyReported(present) = world.report_with_id("r", &report("a", 100)) else { panic!() };
    assert_eq!((present.limits[0].remaining, world.open("a")), (895, vec![(105, 0)]));
    assert_eq!(world.machine.reservations(), 0, "it needs no idempotency record");
    world.advance(DAY - 181 * SECOND).report_with_id("r", &report("a", 100));
    assert_eq!(world.open("a"), [(105, 0)]);
    assert_eq!(world.advance(SECOND).machine.report_ids(), []);
    world.report_with_id("r", &report("a", 100));
    assert_eq!(world.open("a"), [(205, 0)]);
}

#[test]
fn report_counts_once_whichever_command_a_node_chooses() {
    let commands = [World::report_with_id, World::report_as_attempt];
    for (first, retry) in commands.into_iter().flat_map(|first| commands.map(|retry| (first, retry))) {
        let mut world = world(billed(vec![monthly()]));
        first(&mut world, "r", &report("a", 100));
        for seconds in [1, 180] {
            let outcome = retry(world.advance(seconds * SECOND), "r", &report("a", 100));
            assert!(matches!(outcome, ReservationOutcome::AlreadyReported(_)), "{outcome:?}");
        }
        assert_eq!(world.open("a"), [(100, 0)]);
        world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
        assert!(matches!(retry(&mut world, "r", &report("a", 100)), ReservationOutcome::AlreadyReported(_)));
    }
}

#[test]
fn report_from_before_the_raise_counts_once_for_its_minute() {
    for retry in [World::report_with_id, World::report_as_attempt] {
        let mut world = world_of_level_4(billed(vec![monthly()]));
        world.report_as_attempt("r", &report("a", 100));
        world.raise(LATEST);
        assert!(matches!(retry(world.pass(59 * SECOND), "r", &report("a", 100)), ReservationOutcome::Repeated(_)));
        assert_eq!(world.open("a"), [(100, 0)]);
    }
}

#[test]
fn id_with_another_body_is_refused_for_a_minute_and_then_both_count_once() {
    let mut world = world(billed(vec![monthly()]));
    world.report_with_id("r", &report("a", 100));
    assert_eq!(world.pass(59 * SECOND).report_with_id("r", &report("a", 7)), ReservationOutcome::OtherRequest);
    world.pass(SECOND);
    for cost in [7, 100, 7] {
        world.report_with_id("r", &report("a", cost));
    }
    assert_eq!(world.open("a"), [(107, 0)]);
}

#[test]
fn id_outlives_its_client_and_its_policy() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.is_new("r"));
    world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named("a") });
    assert!(!world.pass(100 * SECOND).is_new("r"));
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
    assert!(!world.is_new("r"));
}

#[test]
fn report_without_an_account_counts_once_for_a_minute_or_not_at_all() {
    let mut world = world(policy("p"));
    assert!(world.is_new("r") && world.is_new("r"), "no limit has taken it");
    world.put(plain(vec![monthly()]));
    assert_eq!([0, 59, 1].map(|seconds| world.pass(seconds * SECOND).is_new("r")), [true, false, true]);
    let mut older = world_of_level_4(billed(vec![monthly()]));
    assert_eq!(older.report_with_id("r", &report("a", 1)), ReservationOutcome::NotYet);
}

#[test]
fn oldest_ids_give_way_but_none_within_a_minute() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.is_new("first"));
    world.send(vec![Command::SetCountersMax(world.machine.counters() as u64 + 10)]);
    assert!((0..30).all(|id| world.pass(SECOND).is_new(&id.to_string())));
    let memory =
        |world: &World| world.machine.report_ids().iter().map(|it| (it.ids, it.horizon_seconds)).collect::<Vec<_>>();
    assert_eq!(memory(&world), [(31, 86_400)]);
    assert_eq!(memory(world.advance(100 * SECOND)), [(10, 110)]);
    assert_eq!(world.open("a"), [(31, 0)]);
    assert_eq!(["20", "19"].map(|id| world.is_new(id)), [false, true]);
}

#[test]
fn domain_with_the_most_ids_gives_way_first() {
    let mut world = world(billed(vec![monthly()]));
    world.put(Policy { name: policy_name("q"), domain: "quiet".to_owned(), ..billed(vec![monthly()]) });
    let quiet = Request { domain: "quiet".into(), ..report("a", 1) };
    world.report_with_id("r", &quiet);
    assert!(world.is_new("first"));
    world.send(vec![Command::SetCountersMax(world.machine.counters() as u64 + 10)]);
    assert!((0..30).all(|id| world.pass(10 * SECOND).is_new(&id.to_string())));
    assert_eq!(world.machine.report_ids().iter().map(|it| it.ids).collect::<Vec<_>>(), [10, 1]);
    assert!(matches!(world.report_with_id("r", &quiet), ReservationOutcome::AlreadyReported(_)));
}

#[test]
fn full_share_of_another_policy_does_not_refuse_a_report_to_an_account() {
    for enforcement in [Enforcement::Shadow, Enforcement::Enforce] {
        for (mut world, used) in [(world(billed(vec![monthly()])), 8), (world_of_level_4(billed(vec![monthly()])), 1)] {
            assert!(world.admits(&report("a", 1)));
            world.put(Policy { name: policy_name("q"), enforcement, ..plain(vec![monthly()]) });
            world.send(vec![Command::SetCountersMax(4)]);
            world.decide(&report("a", 7));
            assert_eq!(world.open("a"), [(used, 0)]);
            assert!(matches!(world.decide(&report("new", 1)), Outcome::CountersFull(_)));
        }
    }
}

#[test]
fn full_share_of_another_policy_does_not_refuse_a_client_that_has_only_its_balance() {
    let mut policy = super::late::with_grace(0);
    policy.overrides.clear();
    let mut world = world(policy.clone());
    assert!(world.admits(&report("a", 1)));
    policy.limits[0].name = "renamed".to_owned();
    world.put(policy);
    world.put(Policy { name: policy_name("q"), ..plain(vec![monthly()]) });
    world.send(vec![Command::SetCountersMax(4)]);
    assert!(world.admits(&report("a", 7)));
    assert!(world.open("a").contains(&(7, 0)));
}

#[test]
fn report_that_needs_a_new_account_is_refused_only_by_an_enforced_policy() {
    for (enforcement, used) in [(Enforcement::Shadow, 8), (Enforcement::Enforce, 1)] {
        let mut world = world(Policy { enforcement, ..billed(vec![monthly()]) });
        assert!(world.admits(&report("a", 1)));
        world.fill_share();
        let mut both = report("a", 7);
        both.descriptors.extend(report("new", 7).descriptors);
        world.decide(&both);
        assert_eq!((world.open("a"), world.open("new")), (vec![(used, 0)], vec![]));
    }
}

#[test]
fn full_share_refuses_only_the_top_ups_of_a_client_that_has_many() {
    let mut world = world(billed(vec![credit()]));
    assert!(world.admits(&report("a", 1)) && world.admits(&report("b", 1)));
    world.fill_share();
    let is_full = |world: &mut World, id: &str, client| {
        world.adjust(id, (client, "credit"), AccountChange::Grant(1)) == AccountOutcome::Full
    };
    assert_eq!((0..100).position(|id| is_full(&mut world, &id.to_string(), "a")), Some(32));
    assert_eq!(["b", "new"].map(|client| is_full(&mut world, client, client)), [false, true]);
    world.send(vec![Command::SetCountersMax(world.machine.state.counters.weight() * 9 / 10)]);
    assert!(!is_full(&mut world, "once more", "b"), "all counters are only a little beyond their maximum");
    world.send(vec![Command::SetCountersMax(4)]);
    assert!(is_full(&mut world, "again", "b"), "all counters are far beyond their maximum");
}

#[test]
fn adjustment_is_kept_while_its_period_is_listed() {
    let mut world = world(billed(vec![monthly()]));
    world.grant("pay-1", ("a", "month"), 5000);
    world.advance_to("2027-05-20T00:00:00Z");
    assert_eq!(world.trail(), [("pay-1".to_owned(), Some("a".to_owned()))]);
    let shown = world.machine.account(&policy_name("p"), &named("a")).unwrap().adjustments.remove(0);
    assert_eq!(
        shown.trace.map(|trace| (trace.before.granted, trace.end)),
        Some((0, Date::parse("2027-04-01T00:00:00Z")))
    );
    let again = world.adjust("pay-1", ("a", "month"), AccountChange::Grant(5000));
    assert!(matches!(again, AccountOutcome::Booked(booked) if booked.is_repeated));
    assert_eq!(world.advance_to("2027-06-02T00:00:00Z").trail(), []);
    assert_eq!(world.advance(SECOND).machine.counters(), 0);
}

#[test]
fn adjustment_of_a_balance_is_kept_for_keep_periods_months() {
    let mut world = world_of_level_4(billed(vec![credit()]));
    world.adjust("old", ("a", "credit"), AccountChange::Grant(1));
    world.raise(LATEST);
    world.grant("new", ("a", "credit"), 1);
    assert_eq!([34, 1, 26, 1].map(|days| world.advance(days * DAY).trail().len()), [2, 1, 1, 0]);
}

#[test]
fn adjustment_of_a_balance_hides_no_earlier_one_after_keep_periods_is_lowered() {
    let mut longer = billed(vec![credit()]);
    longer.options.accounts.as_mut().unwrap().keep_periods = 3;
    for (level, on_page_and_in_list) in [(LATEST, (2, 2)), (feature_level::INVOICES, (0, 1))] {
        let mut world = world_of_level(level, longer.clone());
        world.grant("old", ("a", "credit"), 1);
        world.put(billed(vec![credit()]));
        world.grant("new", ("a", "credit"), 1);
        for (days, kept) in [(92, on_page_and_in_list), (2, (0, 0))] {
            world.advance(days * DAY);
            let page = world.machine.account(&policy_name("p"), &named("a")).unwrap();
            assert_eq!((page.adjustments.len(), world.trail().len()), kept);
        }
    }
}

#[test]
fn adjustment_of_a_period_that_outlasts_later_ones_stays_on_the_page() {
    for (level, on_page_and_in_list) in [(LATEST, (2, 2)), (feature_level::INVOICES, (0, 1))] {
        let minute = of_tokens(calendar("minute", 1000, Period::Minute));
        let mut world = world_of_level(level, billed(vec![minute, monthly()]));
        world.hold(1, &tokens("a", 400));
        world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: DAY });
        world.grant("old", ("a", "minute"), 1);
        world.advance(60 * SECOND).grant("new", ("a", "minute"), 1);
        assert!((0..4).all(|_| world.advance(60 * SECOND).admits(&tokens("a", 1))));
        world.advance(60 * SECOND).settle_tokens(1, 130);
        let page = world.advance(36 * DAY).machine.account(&policy_name("p"), &named("a")).unwrap();
        assert_eq!((page.adjustments.len(), world.trail().len()), on_page_and_in_list);
    }
}

#[test]
fn adjustment_of_a_deleted_client_has_no_name_even_if_that_returns() {
    let mut world = world(billed(vec![monthly()]));
    world.grant("pay-1", ("a", "month"), 5000);
    world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named("a") });
    world.grant("pay-2", ("a", "month"), 1);
    assert_eq!(world.trail(), [("pay-1".to_owned(), None), ("pay-2".to_owned(), Some("a".to_owned()))]);
    assert_eq!(world.advance(36 * DAY).trail().len(), 1);
}

#[test]
fn account_pays_in_advance_for_the_other_counters_of_its_client() {
    let weight = |limits| {
        let mut world = world(billed(limits));
        assert!(world.admits(&report("a", 1)));
        world.machine.state.counters.weight()
    };
    let window = limit("burst", Algorithm::FixedWindow, 10, SECOND);
    assert_eq!(weight(vec![monthly(), window]), weight(vec![monthly()]) + 1);
}
