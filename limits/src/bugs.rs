//! Deliberate bugs that the simulator must find, for the current thread. Built only with the feature `testing`, never
//! into a release.

use std::cell::Cell;

thread_local! {
    /// Apply takes each stamp unchanged, so that cluster time may go back.
    pub static TIME_WITHOUT_MAX: Cell<bool> = const { Cell::new(false) };
    /// The opening of a session that has ended opens it again, without its results.
    pub static REOPENED_SESSIONS: Cell<bool> = const { Cell::new(false) };
    /// A client that gives up releases the lock, whoever holds it.
    pub static GIVE_UP_ANY_LOCK: Cell<bool> = const { Cell::new(false) };
    /// The answer to a request with an id is not found again.
    pub static FORGOTTEN_ANSWERS: Cell<bool> = const { Cell::new(false) };
    /// Slots are free again after half of the time.
    pub static SLOTS_FREED_EARLY: Cell<bool> = const { Cell::new(false) };
    /// Policies with leases count as if every hit was used when it was charged.
    pub static LEASES_NOT_COUNTED: Cell<bool> = const { Cell::new(false) };
    /// Buckets with leases do not count what refills during a lease.
    pub static REFILL_NOT_COUNTED: Cell<bool> = const { Cell::new(false) };
    /// A client whose wait has ended still gets the lock.
    pub static GRANT_AFTER_WAIT: Cell<bool> = const { Cell::new(false) };
    /// A client that begins to wait passes all others.
    pub static LAST_WAITER_FIRST: Cell<bool> = const { Cell::new(false) };
    /// Unused hits are given back although their window has ended.
    pub static REFUND_INTO_NEXT_WINDOW: Cell<bool> = const { Cell::new(false) };
    /// A new leader goes on with the date of the one before it.
    pub static DATE_OF_EARLIER_LEADER: Cell<bool> = const { Cell::new(false) };
    /// A restored lock or slot is renewed like any other: by its owner, and at any date.
    pub static RESTORED_HOLDERS_TRUSTED: Cell<bool> = const { Cell::new(false) };
    /// A request for slots passes those that wait.
    pub static SLOT_QUEUE_IGNORED: Cell<bool> = const { Cell::new(false) };
}
