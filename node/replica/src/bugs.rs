//! Deliberate bugs that the simulator must catch. Compiled only with the feature `testing`, never into a release.

use std::cell::Cell;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Apply takes the stamp unchanged, so cluster time may go back.
    TimeWithoutMax,
    /// The log reports an append as durable before it is.
    AcknowledgeBeforeFlush,
    /// A voter that lost its disk returns under its old id.
    EmptyDiskOldId,
    /// A leader reads its state without confirming that it still leads.
    ReadWithoutBarrier,
    /// Cluster time runs one percent faster than the monotonic clock.
    ClockTooFast,
    /// A late copy of its opening reopens a session that has ended.
    ReopenedSession,
    /// The answer to a request with an id is not found again.
    ForgottenAnswer,
    /// After a failover, fencing tokens continue after the highest one that is held.
    ReusedToken,
    /// A client that gives up releases the lock, whoever holds it.
    GiveUpAnyLock,
    /// A node uses leases until their last moment.
    LeaseWithoutMargin,
    /// A node counts the time of a lease from when it received it.
    LeaseFromReceipt,
    /// Policies with leases count as if every hit was used when it was charged.
    LeasesNotCounted,
    /// A node uses leases of earlier policies.
    LeaseOfOlderPolicies,
    /// Slots are free again after half of a reservation's time.
    SlotsFreedEarly,
    /// A node measures leases with a clock that is sometimes set back.
    LeaseByWallClock,
    /// Buckets with leases do not count what refills during a lease.
    RefillNotCounted,
    /// A client whose wait has ended still gets the lock.
    GrantAfterWait,
    /// A client that begins to wait passes all others.
    LastWaiterFirst,
    /// A request for slots passes those that wait.
    SlotQueueIgnored,
    /// Unused hits are given back although their window has ended.
    RefundIntoNextWindow,
    /// The leader takes the date from its own wall clock.
    LeaderTrustsItsClock,
    /// A new leader goes on with the date of the one before it, without waiting for the clocks of a majority.
    DateOfEarlierLeader,
    /// A new leader compares the wall clocks with its cluster time before it has applied the entries of earlier leaders.
    DateBeforeLogIsApplied,
    /// A leader sets the date once, and lets it drift from then on.
    DateNeverCorrected,
    /// A request is decided although the overrides have changed since it was matched.
    StaleOverrideMatch,
    /// A write of overrides is answered while other nodes still use leases from before it.
    OverrideAnsweredEarly,
}

thread_local! {
    /// A seed runs on one thread, and several seeds run in parallel.
    static ACTIVE: Cell<Option<Bug>> = const { Cell::new(None) };
}

pub fn set(bug: Option<Bug>) {
    ACTIVE.set(bug);
    quorate_limits::bugs::TIME_WITHOUT_MAX.set(bug == Some(Bug::TimeWithoutMax));
    quorate_limits::bugs::REOPENED_SESSIONS.set(bug == Some(Bug::ReopenedSession));
    quorate_limits::bugs::FORGOTTEN_ANSWERS.set(bug == Some(Bug::ForgottenAnswer));
    quorate_limits::bugs::SLOT_QUEUE_IGNORED.set(bug == Some(Bug::SlotQueueIgnored));
    quorate_limits::bugs::SLOTS_FREED_EARLY.set(bug == Some(Bug::SlotsFreedEarly));
    quorate_limits::bugs::LEASES_NOT_COUNTED.set(bug == Some(Bug::LeasesNotCounted));
    quorate_limits::bugs::GIVE_UP_ANY_LOCK.set(bug == Some(Bug::GiveUpAnyLock));
    quorate_limits::bugs::REFILL_NOT_COUNTED.set(bug == Some(Bug::RefillNotCounted));
    quorate_limits::bugs::GRANT_AFTER_WAIT.set(bug == Some(Bug::GrantAfterWait));
    quorate_limits::bugs::LAST_WAITER_FIRST.set(bug == Some(Bug::LastWaiterFirst));
    quorate_limits::bugs::REFUND_INTO_NEXT_WINDOW.set(bug == Some(Bug::RefundIntoNextWindow));
    quorate_limits::bugs::DATE_OF_EARLIER_LEADER.set(bug == Some(Bug::DateOfEarlierLeader));
}

pub fn active(bug: Bug) -> bool {
    ACTIVE.get() == Some(bug)
}
