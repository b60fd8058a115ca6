//! The part of what a period has drawn for which its balance had no credit.

use super::former_plans::shop_at_level;
use super::overflow::{with_credit, with_packs};
use super::*;

fn overdrawn(period: AccountPeriod) -> Option<u64> {
    period.terms.unwrap().overdrawn
}

#[test]
fn credit_pays_for_the_oldest_use_first() {
    let of_march_and_april = |world: &World| [world.last_ended(), world.row()].map(|it| overdrawn(it).unwrap());
    let mut world = shop_at_level(LATEST);
    assert!(world.admits(&report("a", 1120)));
    assert!(world.advance_to("2027-04-01T01:00:00Z").admits(&report("a", 1080)));
    assert_eq!(of_march_and_april(&world), [120, 80]);
    world.grant("first", ("a", "credit"), 100);
    assert_eq!(of_march_and_april(&world), [20, 80]);
    world.grant("second", ("a", "credit"), 50);
    assert_eq!(of_march_and_april(&world), [0, 50]);
}

#[test]
fn only_use_beyond_the_credit_is_overdrawn() {
    let mut world = with_credit(100);
    for (cost, expected) in [(1050, 0), (50, 0), (7, 7), (3, 10)] {
        assert!(world.admits(&report("a", cost)));
        assert_eq!(overdrawn(world.row()), Some(expected));
    }
}

#[test]
fn draw_from_level_5_gets_its_part_when_the_balance_next_changes() {
    let mut world = shop_at_level(feature_level::INVOICES);
    assert!(world.admits(&report("a", 1100)));
    world.raise(LATEST);
    world.grant("more", ("a", "month"), 500);
    assert!(world.admits(&report("a", 500)));
    assert_eq!(overdrawn(world.row()), None);
    assert!(world.admits(&report("a", 1)));
    assert_eq!(overdrawn(world.row()), Some(101));
}

#[test]
fn reservation_from_before_the_overflow_leaves_the_same_debt_whenever_it_ends() {
    for (settles_first, settles_last) in [(true, false), (false, true), (false, false)] {
        let mut world = world(billed(vec![monthly(), credit()]));
        world.grant("pack", ("a", "credit"), 700);
        world.advance_to("2027-03-31T23:59:58Z").hold(1, &tokens("a", 600));
        world.put(with_packs());
        if settles_first {
            world.settle_tokens(1, 600);
        }
        assert!(world.advance_to("2027-04-01T00:00:01Z").admits(&report("a", 1500)));
        if settles_last {
            world.settle_tokens(1, 600);
        }
        assert_eq!(world.advance(80 * SECOND).split(), [1000, 0, 500, 1100, 0]);
        assert_eq!(overdrawn(world.row()), Some(400), "settled first: {settles_first}, last: {settles_last}");
    }
}
