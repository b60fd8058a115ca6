//! Checks and reservations with `wait`.

use std::cell::RefCell;

use futures::future::join_all;
use futures::join;
use quorate_harness::cluster::figure;
use quorate_limits::feature_level::INVOICES;
use quorate_limits::{OnUnavailable, ReservationCommand};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::UnavailableReason;
use quorate_simulation::Sim;
use quorate_simulation::scenarios::cluster::{COMMIT_TIME, FOLLOWER};
use quorate_simulation::world::WorldConfig;

use super::*;

fn failing_open(seconds: u64) -> Policy {
    Policy { on_unavailable: OnUnavailable::Allow, ..policy("open", Algorithm::FixedWindow, 1, seconds) }
}

fn retry(verdict: &Verdict) -> Duration {
    verdict.limits().next().unwrap().retry.unwrap()
}

#[test]
fn sixteen_workers_take_turns_and_use_90_percent_of_the_rate() {
    for (algorithm, burst) in
        [(Algorithm::SlidingWindow, 10), (Algorithm::FixedWindow, 10), (Algorithm::TokenBucket, 1)]
    {
        let mut shared = policy("shared", algorithm, 10, 1);
        shared.limits[0].burst = burst;
        with_policies(&[shared], async |cluster| {
            decide(cluster, FOLLOWER, burst.cast_signed()).await;
            let served = RefCell::new(Vec::new());
            let work = async |worker: u64| {
                for _ in 0..4 {
                    assert!(check(cluster, FOLLOWER, 1, WAIT).await.unwrap().admitted);
                    served.borrow_mut().push((worker, Sim::now()));
                }
            };
            join_all((0..16).map(|worker| after(worker, work(worker)))).await;
            let served = served.into_inner();
            assert!(served.iter().zip(&served[16..]).all(|(turn, next)| turn.0 == next.0), "{served:?}");
            let rate = 60.0 / (served[60].1 - served[0].1).as_secs_f64();
            figure(&format!("16 simulated workers wait for a {algorithm:?} of 10/s: {rate:.2}/s"));
            assert!((9.0..10.1).contains(&rate), "{algorithm:?}: {rate}");
        });
    }
}

#[test]
fn small_check_does_not_pass_a_reservation_that_waits_for_a_refill() {
    with_policies(&[policy("bucket", Algorithm::TokenBucket, 5, 1)], async |cluster| {
        decide(cluster, FOLLOWER, 5).await;
        let began = Sim::now();
        let (large, ()) = join!(reserve(cluster, FOLLOWER, 5, WAIT), async {
            assert!(after(300, check(cluster, FOLLOWER, 1, WAIT)).await.unwrap().admitted);
            assert!(Sim::now() - began > Duration::from_millis(1100));
        });
        assert!(large.unwrap().verdict.admitted);
    });
}

#[test]
fn check_never_waits_for_slots() {
    with_policies(&[policy("slots", Algorithm::Concurrency, 1, 10)], async |cluster| {
        reserve(cluster, FOLLOWER, 1, WAIT).await.unwrap();
        let plain = decide(cluster, FOLLOWER, 1).await;
        let began = Sim::now();
        assert_eq!(check(cluster, FOLLOWER, 1, WAIT).await.unwrap().admitted, plain.admitted);
        assert!(Sim::now() - began < COMMIT_TIME);
    });
}

#[test]
fn wait_for_a_settlement_lets_smaller_requests_pass_and_ends_with_it() {
    for (hits, is_admitted) in [(1000, true), (8000, false)] {
        with_policies(&[policy("budget", Algorithm::FixedWindow, 10_000, 3600)], async |cluster| {
            let (reservation, _) = reserve(cluster, LEADER, 8000, Duration::ZERO).await.unwrap().reservation.unwrap();
            let denied = reserve(cluster, FOLLOWER, 4000, Duration::ZERO).await.unwrap();
            assert_eq!(retry(&denied.verdict), Duration::from_secs(5));
            let began = Sim::now();
            let (large, ()) = join!(reserve(cluster, FOLLOWER, 4000, WAIT), async {
                assert!(after(500, check(cluster, FOLLOWER, 1000, WAIT)).await.unwrap().admitted);
                let settle = ReservationCommand::Settle { reservation, hits };
                cluster.node(LEADER).node.limiter().change_reservation(settle, DEADLINE).await.unwrap();
            });
            let verdict = large.unwrap().verdict;
            assert_eq!(verdict.admitted, is_admitted);
            assert!(is_admitted || retry(&verdict) > Duration::from_mins(59));
            assert!(Sim::now() - began < Duration::from_secs(1));
        });
    }
}

#[test]
fn stopping_node_neither_denies_nor_admits_its_waiters() {
    with_policies(&[failing_open(20)], async |cluster| {
        decide(cluster, FOLLOWER, 1).await;
        let checks = join_all([0, 100, 300].map(|millis| after(millis, check(cluster, FOLLOWER, 1, WAIT))));
        let stop = after(200, async { cluster.node(FOLLOWER).node.limiter().stop_waiting() });
        let (checks, reserved, ()) = join!(checks, reserve(cluster, FOLLOWER, 1, WAIT), stop);
        for error in checks.into_iter().map(Result::err).chain([reserved.err()]) {
            assert_eq!(
                error,
                Some(Unavailable { reason: UnavailableReason::Stopping, on_unavailable: OnUnavailable::Deny })
            );
        }
        assert_eq!(cluster.node(FOLLOWER).node.limiter().waiting_clients(), (0, 0));
    });
}

#[test]
fn waiting_check_fails_open_only_once_its_denial_is_over() {
    for (seconds, expected) in [(1, Err(OnUnavailable::Allow)), (600, Ok(false))] {
        with_policies(&[failing_open(seconds)], async |cluster| {
            reserve(cluster, FOLLOWER, 1, Duration::ZERO).await.unwrap();
            let outage = after(200, async { cluster.world().cut_off(FOLLOWER) });
            let (result, ()) = join!(check(cluster, FOLLOWER, 1, Duration::from_secs(2)), outage);
            assert_eq!(result.map(|it| it.admitted).map_err(|it| it.on_unavailable), expected);
        });
    }
}

#[test]
fn denied_check_that_moves_up_in_an_outage_does_not_fail_open() {
    with_policies(&[failing_open(600)], async |cluster| {
        reserve(cluster, FOLLOWER, 1, Duration::ZERO).await.unwrap();
        let outage = after(200, async { cluster.world().cut_off(FOLLOWER) });
        let [short, long] = [2, 30].map(|seconds| check(cluster, FOLLOWER, 1, Duration::from_secs(seconds)));
        let (short, long, ()) = join!(short, long, outage);
        assert!(!short.unwrap().admitted);
        assert_eq!(long.err(), Some(UnavailableReason::DenialUnconfirmed.into()));
    });
}

#[test]
fn check_that_waits_behind_another_does_not_fail_open_before_its_first_attempt() {
    let mut open = Policy { on_unavailable: OnUnavailable::Allow, ..policy("open", Algorithm::TokenBucket, 10, 40) };
    open.limits[0].burst = 10;
    with_policies(&[open], async |cluster| {
        assert!(decide(cluster, FOLLOWER, 10).await.admitted);
        let first = check(cluster, FOLLOWER, 1, Duration::from_secs(5));
        let second = after(200, check(cluster, FOLLOWER, 5, Duration::from_secs(22)));
        let outage = after(400, async { cluster.world().cut_off(FOLLOWER) });
        assert_eq!(join!(first, second, outage).1.err(), Some(UnavailableReason::DenialUnconfirmed.into()));
    });
}

#[test]
fn denied_check_that_fails_closed_tells_its_client_not_to_fail_open() {
    with_policies(&[Policy { on_unavailable: OnUnavailable::Deny, ..failing_open(600) }], async |cluster| {
        reserve(cluster, FOLLOWER, 1, Duration::ZERO).await.unwrap();
        let outage = after(200, async { cluster.world().cut_off(FOLLOWER) });
        let (result, ()) = join!(check(cluster, FOLLOWER, 1, Duration::from_secs(2)), outage);
        assert_eq!(result.err(), Some(UnavailableReason::DenialUnconfirmed.into()));
    });
}

#[test]
fn waiting_check_that_is_denied_in_an_outage_is_not_charged_afterwards() {
    with_policies(&[failing_open(600)], async |cluster| {
        let (reservation, _) = reserve(cluster, LEADER, 1, Duration::ZERO).await.unwrap().reservation.unwrap();
        let outage = after(200, async {
            cluster.world().cut_off(FOLLOWER);
            let refund = ReservationCommand::Settle { reservation, hits: 0 };
            cluster.node(LEADER).node.limiter().change_reservation(refund, DEADLINE).await.unwrap();
        });
        let (result, ()) = join!(check(cluster, FOLLOWER, 1, Duration::from_secs(2)), outage);
        assert!(!result.unwrap().admitted);
        cluster.world().network().heal();
        sleep_ms(5000).await;
        assert!(decide(cluster, LEADER, 1).await.admitted);
    });
}

#[test]
fn with_older_members_only_reservations_may_wait() {
    let old_builds = || WorldConfig { first_feature_level: INVOICES, ..cluster::config() };
    let report = run_scenario(0, None, old_builds, |run| async move {
        let cluster = Cluster { run };
        cluster.bootstrap_at(INVOICES).await;
        put(&cluster, &[failing_open(1)]).await;
        assert_eq!(check(&cluster, FOLLOWER, 1, WAIT).await.err(), Some(UnavailableReason::OlderMembers.into()));
        assert!(decide(&cluster, FOLLOWER, 1).await.admitted);
        assert!(reserve(&cluster, FOLLOWER, 1, WAIT).await.unwrap().verdict.admitted);
    });
    assert!(report.violation.is_none(), "{report}");
}
