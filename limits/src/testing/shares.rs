//! The shares of the counters, and changes of their maximum.

use super::{World, descriptor, policy, settings};
use crate::base::level::{ELASTIC_SHARES, RESERVATIONS};
use crate::{Command, CountersMax, Outcome, Policy, Request, Settings, StateMachine};

/// Policy number `n` counts by the key `kn`.
fn world(domains: &[&str], level: u32) -> World {
    let numbered = |(number, domain): (usize, &&str)| Policy {
        domain: (*domain).to_owned(),
        count_by: vec![format!("k{number}")],
        ..policy(&format!("p{number}"))
    };
    let mut world =
        World::with(Settings { counters_max: 1024, ..settings() }, domains.iter().enumerate().map(numbered).collect());
    world.raise(level);
    world
}

/// The number of clients of a policy that are admitted, from the first on, until its share is full.
fn fill(world: &mut World, domain: &str, number: usize) -> usize {
    let request = |client: usize| {
        let descriptors = vec![descriptor(&[(&format!("k{number}"), &client.to_string())])];
        Request { domain: domain.into(), descriptors: Vec::into(descriptors), hits: 1 }
    };
    (0..5000).take_while(|client| !matches!(world.decide(&request(*client)), Outcome::CountersFull(_))).count()
}

fn set_max(world: &mut World, max: u64) -> Outcome {
    world.send(vec![Command::SetCountersMax(max)]).remove(0)
}

#[test]
fn four_full_policies_leave_counters_for_a_fifth() {
    let filled = |level| {
        let mut world = world(&["a"; 5], level);
        [0, 1, 2, 3, 4].map(|number| fill(&mut world, "a", number))
    };
    assert_eq!(filled(RESERVATIONS), [256, 256, 256, 256, 0]);
    assert_eq!(filled(ELASTIC_SHARES), [512, 256, 96, 24, 6]);
}

#[test]
fn domain_with_many_policies_leaves_counters_for_another() {
    let mut world = world(&[&["tenant"; 12][..], &["other"]].concat(), ELASTIC_SHARES);
    let taken: usize = (0..12).map(|number| fill(&mut world, "tenant", number)).sum();
    // Each policy may have one counter as long as any is free.
    assert_eq!((taken, fill(&mut world, "other", 12)), (896 + 6, 61));
}

#[test]
fn counters_follow_their_policy_into_another_domain() {
    let mut world = world(&["a", "b"], ELASTIC_SHARES);
    fill(&mut world, "a", 0);
    world.put(Policy { domain: "b".to_owned(), count_by: vec!["k0".to_owned()], ..policy("p0") });
    assert_eq!(world.machine.stale_index(&StateMachine::decode(&world.bytes()).unwrap()), None);
}

#[test]
fn higher_maximum_admits_new_clients_and_a_lower_one_evicts_nobody() {
    let mut world = world(&["a"], ELASTIC_SHARES);
    assert_eq!((fill(&mut world, "a", 0), world.machine.fullest_share_ppm()), (512, 1_000_000));
    assert_eq!(set_max(&mut world, 2048), Outcome::CountersMax(CountersMax(2048)));
    assert_eq!((world.machine.fullest_share_ppm(), fill(&mut world, "a", 0)), (500_000, 1024));
    set_max(&mut world, 4);
    assert_eq!((fill(&mut world, "a", 0), world.machine.counters()), (1024, 1024));
}

#[test]
fn maximum_stays_if_it_is_invalid_or_the_feature_level_is_too_low() {
    for (level, max) in [(ELASTIC_SHARES, 0), (ELASTIC_SHARES, u64::MAX), (RESERVATIONS, 2048)] {
        assert_eq!(set_max(&mut world(&["a"], level), max), Outcome::CountersMax(CountersMax(1024)));
    }
}
