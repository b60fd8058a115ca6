//! Runs the node's own code in a simulated world on many seeds, and verifies that this catches deliberate bugs.

use crate::campaign::{self, Campaign};
use crate::replays;
use crate::run::{self, Report};
use quorate_harness::cluster::figure;
use quorate_node::bugs::Bug;

/// A number from an environment variable.
fn setting(name: &str, unless_set: u64) -> u64 {
    std::env::var(name).map_or(unless_set, |value| value.parse().unwrap())
}

#[test]
fn every_seed_keeps_all_guarantees() {
    let campaign: Campaign =
        campaign::campaign(|seed| run::run(seed, None), setting("FIRST", 0), setting("SEEDS", 500), 2);
    figure(&format!("simulation: {}", campaign.summary()));
    if let Some(failure) = campaign.failure() {
        panic!("{failure}");
    }
}

/// Runs a replay on up to so many seeds, until `wanted` of them have reached the situation that it tests.
#[track_caller]
fn assert_replayed(what: &str, replay: fn(u64) -> Report, seeds: u64, wanted: usize) {
    let reports = (0..seeds).map(replay).inspect(|report| assert!(report.violation.is_none(), "{report}"));
    let last = reports.filter(replays::is_reproduced).nth(wanted - 1);
    let last = last.unwrap_or_else(|| panic!("fewer than {wanted} of {seeds} seeds reproduced the situation"));
    figure(&format!("{what}: reproduced in {wanted} of {} seeds", last.seed + 1));
}

#[test]
fn snapshot_discards_an_uncommitted_membership() {
    assert_replayed("openraft #1808", replays::uncommitted_membership_before_a_snapshot, 24, 3);
}

#[test]
fn membership_changes_with_conflicting_logs_cause_no_panic() {
    assert_replayed("openraft #1544", replays::log_conflicts_during_membership_changes, 12, 6);
}

#[test]
fn late_copies_of_session_messages_are_not_counted_twice() {
    assert_replayed(
        "late copies of session messages",
        |seed| replays::late_copies_of_session_messages(seed, None),
        12,
        6,
    );
    let caught = (0..12).find_map(|seed| {
        let violation = replays::late_copies_of_session_messages(seed, Some(Bug::ReopenedSession)).violation?;
        Some((seed, violation))
    });
    let (seed, violation) = caught.unwrap();
    figure(&format!("{:?} was caught by seed {seed}: {violation}", Bug::ReopenedSession));
}

/// In how many seeds a bug must show.
const SEARCHED_SEEDS: u64 = 300;

/// Finds a seed that reveals a bug. Without the bug, this seed must pass. `first` revealed it once, which saves the search
/// until the schedule of the simulation changes.
#[track_caller]
fn assert_caught(bug: Bug, first: u64) {
    assert_caught_by(run::run, bug, first);
}

#[track_caller]
fn assert_caught_by(run: fn(u64, Option<Bug>) -> Report, bug: Bug, first: u64) {
    let caught = (first..first + SEARCHED_SEEDS).find_map(|seed| {
        let violation = run(seed, Some(bug)).violation?;
        Some((seed, violation))
    });
    let (seed, violation) = caught.unwrap_or_else(|| panic!("{bug:?} was not caught in {SEARCHED_SEEDS} seeds"));
    figure(&format!("{bug:?} was caught by seed {seed}: {violation}"));
    assert_eq!(run(seed, None).violation, None, "seed {seed} fails without the bug too");
}

#[test]
fn cluster_time_that_steps_back_is_caught() {
    assert_caught(Bug::TimeWithoutMax, 23);
}

#[test]
fn append_acknowledged_before_its_flush_is_caught() {
    assert_caught(Bug::AcknowledgeBeforeFlush, 25);
}

#[test]
fn voter_on_an_empty_disk_with_its_old_id_is_caught() {
    assert_caught(Bug::EmptyDiskOldId, 19);
}

#[test]
fn read_without_confirmed_leadership_is_caught() {
    assert_caught_by(replays::reads_from_a_former_leader, Bug::ReadWithoutBarrier, 0);
}

#[test]
fn cluster_clock_that_is_too_fast_is_caught() {
    assert_caught(Bug::ClockTooFast, 1);
}

#[test]
fn fencing_token_that_is_used_again_is_caught() {
    assert_caught(Bug::ReusedToken, 31);
}

#[test]
fn lock_released_by_a_client_that_gives_up_waiting_is_caught() {
    assert_caught(Bug::GiveUpAnyLock, 124);
}

#[test]
fn slot_that_is_given_away_too_early_is_caught() {
    assert_caught(Bug::SlotsFreedEarly, 19);
}

#[test]
fn leases_never_admit_more_than_the_limit_under_full_demand() {
    let seeds = setting("SEEDS", 500) / 10;
    let broken = (0..seeds).map(|seed| replays::full_demand_for_leases(seed, None)).find(|it| it.violation.is_some());
    if let Some(report) = broken {
        panic!("{report}");
    }
}

#[test]
fn lease_that_is_used_until_its_last_moment_is_caught() {
    assert_caught_by(replays::full_demand_for_leases, Bug::LeaseWithoutMargin, 21);
}

#[test]
fn lease_whose_time_counts_from_its_receipt_is_caught() {
    assert_caught_by(replays::full_demand_for_leases, Bug::LeaseFromReceipt, 16);
}

#[test]
fn leases_that_admit_more_than_the_limit_within_a_window_are_caught() {
    assert_caught_by(replays::full_demand_for_leases, Bug::LeasesNotCounted, 30);
}

#[test]
fn lease_that_survives_a_policy_change_is_caught() {
    assert_caught(Bug::LeaseOfOlderPolicies, 228);
}

#[test]
fn request_with_an_id_that_is_charged_twice_is_caught() {
    assert_caught(Bug::ForgottenAnswer, 34);
}

#[test]
fn lock_granted_after_the_wait_has_ended_is_caught() {
    assert_caught(Bug::GrantAfterWait, 8);
}

#[test]
fn long_queues_for_locks_and_slots_are_served_in_order() {
    for report in (0..setting("SEEDS", 500) / 10).map(|seed| replays::long_queues(seed, None)) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn lock_granted_out_of_order_is_caught() {
    assert_caught_by(replays::long_queues, Bug::LastWaiterFirst, 0);
}

#[test]
fn slots_granted_out_of_order_are_caught() {
    assert_caught(Bug::SlotQueueIgnored, 25);
}

#[test]
fn refund_into_the_next_window_is_caught() {
    assert_caught(Bug::RefundIntoNextWindow, 210);
}

#[test]
fn lease_measured_with_a_wall_clock_is_caught() {
    assert_caught_by(replays::full_demand_for_leases, Bug::LeaseByWallClock, 9);
}

#[test]
fn bucket_that_refills_during_a_lease_uncounted_is_caught() {
    assert_caught_by(replays::burst_at_the_end_of_a_lease, Bug::RefillNotCounted, 0);
}
