//! A new client whose reservations all settle to 0 leaves no account.

use super::overflow::{on_plan, with_packs};
use super::*;
use crate::base::level::INVOICES;

fn fail_a_call(world: &mut World) {
    world.hold(9, &tokens("a", 200));
    world.settle_tokens(9, 0);
}

fn refunding() -> Policy {
    let mut policy = with_packs();
    policy.options.on_expiry = OnExpiry::Refund;
    policy
}

#[test]
fn accounts_go_with_the_last_reservation_and_the_statement_is_complete() {
    let mut world = world(with_packs());
    world.advance_to("2027-03-31T23:59:58Z").hold(1, &tokens("a", 0));
    fail_a_call(world.advance(5 * SECOND));
    assert_eq!(world.open("a").len(), 2);
    world.settle_tokens(1, 0);
    assert!(world.open("a").is_empty() && world.ended("a").is_empty());
    let march = PeriodSpan::Ended {
        after: Date::parse("2027-03-31T00:00:00Z").unwrap(),
        by: Date::parse("2027-04-01T00:00:00Z").unwrap(),
    };
    let page = world.machine.accounts(&policy_name("p"), AccountPosition::default()).unwrap();
    assert!(page.completeness(march, None).unwrap().is_complete());
}

#[test]
fn use_or_an_adjustment_of_one_account_keeps_all() {
    let histories: [fn(&mut World); 3] = [
        |world| assert!(world.admits(&tokens("a", 1))),
        |world| world.grant("pack", ("a", "credit"), 5),
        |world| _ = world.adjust("fix", ("a", "month"), AccountChange::Used(0)),
    ];
    for history in histories {
        let mut world = world(with_packs());
        history(&mut world);
        fail_a_call(&mut world);
        assert_eq!(world.open("a").len(), 2);
    }
}

#[test]
fn released_reservation_keeps_its_account_and_so_does_a_final_period() {
    let mut world = world(with_packs());
    world.hold(1, &tokens("a", 0));
    world.reservation(ReservationCommand::Release(ReservationId(1)));
    fail_a_call(world.advance_to("2027-04-02T00:00:00Z"));
    assert_eq!(world.ended("a"), ["03-01T00 04-01T00 0/0 final"]);
}

#[test]
fn account_from_level_5_stays() {
    let mut world = World::new(vec![]);
    world.raise(INVOICES);
    world.set_date("2027-03-30T12:00:00Z");
    world.put(with_packs());
    world.hold(1, &tokens("a", 200));
    world.raise(LATEST);
    world.settle_tokens(1, 0);
    assert_eq!(world.open("a"), [(0, 0), (0, 0)]);
}

#[test]
fn refunded_reservation_keeps_its_account_while_it_can_be_settled() {
    let mut world = world(refunding());
    world.hold(1, &tokens("a", 200));
    assert_eq!(world.advance(11 * SECOND).open("a"), [(0, 0), (0, 0)]);
    assert_eq!(world.advance(60 * SECOND).open("a"), []);
}

#[test]
fn former_plan_in_a_retired_account_keeps_no_client() {
    let mut policy = with_packs();
    let mut world = world(policy.clone());
    world.hold(1, &on_plan("pro", tokens("a", 200)));
    "other".clone_into(&mut policy.limits[0].name);
    "other".clone_into(&mut policy.overrides[0].limits[0].name);
    world.put(policy);
    assert!(world.admits(&on_plan("free", tokens("a", 0))));
    world.settle_tokens(1, 0);
    assert_eq!(world.open("a"), []);
}
