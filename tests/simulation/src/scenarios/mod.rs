//! Scripted scenarios. Each constructs one situation, and leaves the verdict to the [oracles](crate::oracles).
//!
//! Every deliberate bug has a scenario that reveals it on every seed: see [`revealing`]. These run in a quiet
//! [`cluster`], so the seed only varies delays and ids. The scenarios in [`under_load`] and [`openraft_issues`] run
//! among random clients instead.

pub mod accounts;
pub mod clocks;
pub mod cluster;
pub mod credit;
pub mod dates;
pub mod disks;
pub mod keys;
pub mod leases;
pub mod lockouts;
pub mod locks;
pub mod openraft_issues;
pub mod overrides;
pub mod requests;
pub mod restores;
pub mod shares;
pub mod slots;
pub mod snapshots;
pub mod status;
pub mod under_load;

use quorate_node_replica::bugs::Bug;

use crate::run::Report;

/// Runs a seed, optionally with a deliberate bug.
pub type Scenario = fn(u64, Option<Bug>) -> Report;

/// The scenario that reveals a bug, and a part of the violation that an oracle must report.
pub fn revealing(bug: Bug) -> (Scenario, &'static str) {
    match bug {
        Bug::TimeWithoutMax => (clocks::restart_with_an_uncommitted_stamp, "cluster time went to"),
        Bug::ClockTooFast => (clocks::two_requests_a_second_apart, "ns early"),
        Bug::AcknowledgeBeforeFlush => (disks::power_loss_while_flushes_stall, "where another node had applied"),
        Bug::EmptyDiskOldId => (disks::only_surviving_copy_is_lost, "where another node had applied"),
        Bug::ReadWithoutBarrier => (requests::read_from_a_former_leader, "an earlier response reported"),
        Bug::ReopenedSession => (requests::late_copy_of_an_ended_session, "was sent again and had another outcome"),
        Bug::ForgottenAnswer => (requests::retry_through_another_node, "hits admitted in the log, but clients know"),
        Bug::RefundIntoNextWindow => (requests::settlement_in_the_next_window, "so 0 go back"),
        Bug::ReusedToken => (locks::failover_between_two_holders, "after token"),
        Bug::GiveUpAnyLock => (locks::waiter_gives_up_while_the_lock_is_held, "while it is held"),
        Bug::GrantAfterWait => (locks::release_after_a_wait_has_ended, "after its wait had ended"),
        Bug::LastWaiterFirst => (locks::release_with_two_waiters, "who asked earlier"),
        Bug::SlotsFreedEarly => (slots::request_late_in_a_reservation, "reservations have 3 of 2 slots"),
        Bug::SlotQueueIgnored => (slots::small_request_behind_a_large_one, "passed requests for 2 slots"),
        Bug::LeaseWithoutMargin => (leases::slow_clock_uses_a_lease_to_its_end, "ns late"),
        Bug::LeaseFromReceipt => (leases::lease_reaches_a_paused_node, "ns late"),
        Bug::LeaseByWallClock => (leases::many_leases_expire_on_an_isolated_node, "ns late"),
        Bug::LeaseOfOlderPolicies => (leases::policy_change_during_a_lease, "a lease of revision"),
        Bug::LeasesNotCounted => (leases::whole_limit_one_window_after_a_lease, "a SlidingWindow of 100 hits admitted"),
        Bug::RefillNotCounted => (leases::burst_at_the_end_of_a_lease, "a TokenBucket of 1000 hits admitted"),
        Bug::LeaderTrustsItsClock => (dates::leaders_clock_jumps_a_year, "the cluster's date is ahead"),
        Bug::DateOfEarlierLeader => (dates::outage_across_midnight, "the cluster's date is behind"),
        Bug::DateBeforeLogIsApplied => {
            (dates::restart_with_a_late_stamp_before_midnight, "the cluster's date is ahead")
        }
        Bug::DateNeverCorrected => (dates::cluster_time_drifts, "has the date"),
        Bug::StaleOverrideMatch => (overrides::request_through_a_node_that_lags, "decided by the limit Some(6)"),
        Bug::OverrideAnsweredEarly => (overrides::override_changes_during_a_lease, "decided by the limit Some(1000)"),
    }
}
