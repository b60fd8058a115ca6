//! Runs the node's own code in a simulated world on many seeds, and verifies that this catches deliberate bugs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "test code")]

mod accounts;
mod admission;
mod credit;
mod durations;
mod elections;
mod idle;
mod leadership;
mod outages;

use std::ops::Range;

use quorate_harness::cluster::figure;
use quorate_node_replica::bugs::Bug;
use quorate_simulation::campaign::{self, Campaign};
use quorate_simulation::run::{self, Report};
use quorate_simulation::scenarios::{self, openraft_issues, under_load};

/// A number from an environment variable.
fn setting(name: &str, unless_set: u64) -> u64 {
    std::env::var(name).map_or(unless_set, |value| value.parse().unwrap())
}

/// The number of seeds with random faults.
fn seeds() -> u64 {
    setting("SEEDS", 2)
}

/// The seeds of a scenario among random clients, which costs as much as a seed with random faults.
fn load_seeds() -> Range<u64> {
    0..seeds().div_ceil(10).max(1)
}

/// The seeds of a scripted scenario.
fn scenario_seeds() -> Range<u64> {
    0..(seeds() / 20).max(1)
}

#[test]
fn every_seed_keeps_all_guarantees() {
    let campaign: Campaign = campaign::campaign(|seed| run::run(seed, None), setting("FIRST", 0), seeds(), 2);
    figure(&format!("simulation: {}", campaign.summary()));
    if let Some(failure) = campaign.failure() {
        panic!("{failure}");
    }
}

/// Runs a replay on up to so many seeds, until `wanted` of them have reached the situation that it tests. A short
/// run wants no more of them than it has [`load_seeds`].
#[track_caller]
fn assert_replayed(what: &str, replay: fn(u64) -> Report, seeds: u64, wanted: usize) {
    let wanted = wanted.min(load_seeds().count());
    let reports = (0..seeds).map(replay).inspect(|report| assert!(report.violation.is_none(), "{report}"));
    let last = reports.filter(under_load::is_reproduced).nth(wanted - 1);
    let last = last.unwrap_or_else(|| panic!("fewer than {wanted} of {seeds} seeds reproduced the situation"));
    figure(&format!("{what}: reproduced in {wanted} of {} seeds", last.seed + 1));
}

#[test]
fn snapshot_discards_an_uncommitted_membership() {
    assert_replayed("openraft #1808", openraft_issues::uncommitted_membership_before_a_snapshot, 24, 3);
}

#[test]
fn membership_changes_with_conflicting_logs_cause_no_panic() {
    assert_replayed("openraft #1544", openraft_issues::log_conflicts_during_membership_changes, 12, 6);
}

#[test]
fn late_copies_of_session_messages_are_not_counted_twice() {
    assert_replayed(
        "late copies of session messages",
        |seed| under_load::late_copies_of_session_messages(seed, None),
        12,
        6,
    );
    assert_caught(Bug::ReopenedSession);
}

#[test]
fn cluster_restored_from_a_survivor_has_all_that_was_acknowledged() {
    for report in (0..seeds().div_ceil(2)).map(scenarios::restores::lost_quorum) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn follower_catches_up_although_a_snapshot_takes_longer_than_the_next_one() {
    for report in load_seeds().map(scenarios::snapshots::slow_transfer) {
        assert!(report.violation.is_none(), "{report}");
    }
    let report = scenarios::snapshots::slow_transfer_without_log(0);
    assert!(report.violation.as_ref().is_some_and(|violation| violation.contains("does not catch up")), "{report}");
}

#[test]
fn silent_member_does_not_make_the_others_seem_to_lag() {
    for report in load_seeds().map(scenarios::status::log_grows_while_a_member_is_silent) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn single_command_passes_long_pipelines_that_wait() {
    let report = scenarios::keys::single_command_behind_long_pipelines(0);
    assert!(report.violation.is_none(), "{report}");
}

/// The scenario of a bug must violate the expected guarantee on every seed, and must pass without the bug.
#[track_caller]
fn assert_caught(bug: Bug) {
    let (scenario, expected) = scenarios::revealing(bug);
    for seed in scenario_seeds() {
        let report = scenario(seed, Some(bug));
        let is_caught = report.violation.as_ref().is_some_and(|violation| violation.contains(expected));
        assert!(is_caught, "{report}\n{bug:?} did not cause a violation with {expected:?}");
        let report = scenario(seed, None);
        assert!(report.violation.is_none(), "{report}\nthe scenario fails without {bug:?} too");
    }
    figure(&format!("{bug:?} was caught by each of {} seeds: {expected}", scenario_seeds().count()));
}

#[test]
fn cluster_time_that_steps_back_is_caught() {
    assert_caught(Bug::TimeWithoutMax);
}

#[test]
fn append_acknowledged_before_its_flush_is_caught() {
    assert_caught(Bug::AcknowledgeBeforeFlush);
}

#[test]
fn voter_on_an_empty_disk_with_its_old_id_is_caught() {
    assert_caught(Bug::EmptyDiskOldId);
}

#[test]
fn read_without_confirmed_leadership_is_caught() {
    assert_caught(Bug::ReadWithoutBarrier);
}

#[test]
fn answers_from_before_a_read_do_not_confirm_it() {
    let scenario = scenarios::requests::old_answers_reach_a_former_leader;
    for seed in scenario_seeds() {
        let report = scenario(seed, None);
        assert!(report.violation.is_none(), "{report}");
        let report = scenario(seed, Some(Bug::ReadWithoutBarrier));
        assert!(report.violation.as_ref().is_some_and(|it| it.contains("an earlier response reported")), "{report}");
    }
}

#[test]
fn cluster_clock_that_is_too_fast_is_caught() {
    assert_caught(Bug::ClockTooFast);
}

#[test]
fn fencing_token_that_is_used_again_is_caught() {
    assert_caught(Bug::ReusedToken);
}

#[test]
fn lock_released_by_a_client_that_gives_up_waiting_is_caught() {
    assert_caught(Bug::GiveUpAnyLock);
}

#[test]
fn slot_that_is_given_away_too_early_is_caught() {
    assert_caught(Bug::SlotsFreedEarly);
}

#[test]
fn leases_never_admit_more_than_the_limit_under_full_demand() {
    let broken =
        load_seeds().map(|seed| under_load::full_demand_for_leases(seed, None)).find(|it| it.violation.is_some());
    if let Some(report) = broken {
        panic!("{report}");
    }
}

#[test]
fn lease_that_is_used_until_its_last_moment_is_caught() {
    assert_caught(Bug::LeaseWithoutMargin);
}

#[test]
fn lease_whose_time_counts_from_its_receipt_is_caught() {
    assert_caught(Bug::LeaseFromReceipt);
}

#[test]
fn leases_that_admit_more_than_the_limit_within_a_window_are_caught() {
    assert_caught(Bug::LeasesNotCounted);
}

#[test]
fn lease_that_survives_a_policy_change_is_caught() {
    assert_caught(Bug::LeaseOfOlderPolicies);
}

#[test]
fn request_with_an_id_that_is_charged_twice_is_caught() {
    assert_caught(Bug::ForgottenAnswer);
}

#[test]
fn lock_granted_after_the_wait_has_ended_is_caught() {
    assert_caught(Bug::GrantAfterWait);
}

#[test]
fn long_queues_for_locks_and_slots_are_served_in_order() {
    for report in load_seeds().map(|seed| under_load::long_queues(seed, None)) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn lock_granted_out_of_order_is_caught() {
    assert_caught(Bug::LastWaiterFirst);
}

#[test]
fn slots_granted_out_of_order_are_caught() {
    assert_caught(Bug::SlotQueueIgnored);
}

#[test]
fn refund_into_the_next_window_is_caught() {
    assert_caught(Bug::RefundIntoNextWindow);
}

#[test]
fn lease_measured_with_a_wall_clock_is_caught() {
    assert_caught(Bug::LeaseByWallClock);
}

#[test]
fn bucket_that_refills_during_a_lease_uncounted_is_caught() {
    assert_caught(Bug::RefillNotCounted);
}

#[test]
fn leader_that_trusts_its_own_wall_clock_is_caught() {
    assert_caught(Bug::LeaderTrustsItsClock);
}

#[test]
fn new_leader_that_does_not_wait_for_the_clocks_is_caught() {
    assert_caught(Bug::DateOfEarlierLeader);
}

#[test]
fn new_leader_that_sets_the_date_before_it_has_applied_its_log_is_caught() {
    assert_caught(Bug::DateBeforeLogIsApplied);
}

#[test]
fn date_that_drifts_uncorrected_is_caught() {
    assert_caught(Bug::DateNeverCorrected);
}

#[test]
fn request_decided_by_a_stale_match_of_overrides_is_caught() {
    assert_caught(Bug::StaleOverrideMatch);
}

#[test]
fn write_of_overrides_answered_before_leases_end_is_caught() {
    assert_caught(Bug::OverrideAnsweredEarly);
}

#[track_caller]
fn assert_passes(scenario: scenarios::Scenario) {
    for report in scenario_seeds().map(|seed| scenario(seed, None)) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn old_holders_renew_after_a_restore_there_are_never_more_holders_than_permits() {
    for report in (0..seeds().max(12)).map(scenarios::restores::old_holders_renew) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn majority_of_the_clocks_is_wrong_going_back_adds_no_quota() {
    assert_passes(scenarios::dates::majority_of_the_clocks_is_wrong);
}

#[test]
fn bucket_becomes_faster_and_slower_reservations_get_their_refund() {
    for report in (0..seeds()).map(|seed| scenarios::requests::reservations_across_edits_of_a_bucket(seed, None)) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn share_is_full_clients_that_are_counted_are_never_refused() {
    assert_passes(scenarios::shares::new_clients_fill_the_share);
}

#[test]
fn only_voter_of_two_members_has_a_wrong_clock_nothing_resets() {
    assert_passes(scenarios::dates::only_voters_clock_jumps_a_year);
}

#[test]
fn reservations_and_leases_give_nothing_back_into_the_next_day() {
    assert_passes(scenarios::dates::reservations_and_leases_at_midnight);
}

#[test]
fn override_that_expires_during_an_outage_has_no_effect_afterwards() {
    assert_passes(scenarios::overrides::override_expires_during_an_outage);
}

#[test]
fn leader_crashes_during_an_import_all_overrides_take_effect() {
    assert_passes(scenarios::overrides::leader_crashes_during_an_import);
}

#[test]
fn older_member_delays_costs_reports_adjustments_and_priorities() {
    assert_passes(scenarios::accounts::older_member);
}

#[test]
fn repeated_report_that_is_billed_twice_is_caught() {
    assert_passes(scenarios::accounts::reports_are_repeated);
    let report = scenarios::accounts::reports_are_repeated(0, Some(Bug::ForgottenAnswer));
    assert!(report.violation.as_ref().is_some_and(|violation| violation.contains("but clients know of")), "{report}");
}

#[test]
fn report_repeated_after_a_failover_and_a_minute_is_billed_once() {
    assert_passes(scenarios::accounts::report_is_repeated_much_later);
}

#[test]
fn gateway_that_is_denied_at_its_deadline_is_not_billed() {
    assert_passes(scenarios::accounts::gateway_is_denied_at_its_deadline);
}

#[test]
fn responses_are_charged_once_across_an_outage_of_more_than_a_minute() {
    assert_passes(scenarios::accounts::responses_are_charged_across_an_outage);
}

#[test]
fn follower_that_repeats_denials_lets_the_cut_off_be_announced_once() {
    assert_passes(scenarios::accounts::follower_repeats_a_denial);
}

#[test]
fn member_of_level_4_delays_notes_and_accounts_go_on_after_its_upgrade() {
    assert_passes(scenarios::accounts::member_without_invoices);
}

#[test]
fn combined_check_that_needs_a_lease_delays_no_other() {
    assert_passes(scenarios::leases::combined_check_needs_a_lease);
}

#[test]
fn block_from_parallel_guesses_outlasts_crashes_and_ends_on_time() {
    for report in (0..seeds()).map(|seed| scenarios::lockouts::guesses_through_crashes(seed, None)) {
        assert!(report.violation.is_none(), "{report}");
    }
}

#[test]
fn member_of_level_5_delays_lockouts_templates_and_waiting_checks() {
    assert_passes(scenarios::lockouts::older_member);
}
