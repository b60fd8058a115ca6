//! Lets the simulator observe every state machine on its thread. Compiled only with the feature `testing`.

use std::cell::RefCell;

use bytes::Bytes;
use quorate_limits::{ClusterTime, PartOutcome, ReservationId, StateMachine};
use quorate_node_storage::LogId;

/// A step that a node has just taken.
pub enum Step<'a> {
    Applied {
        at: LogId,
        payload: Bytes,
        /// The outcomes of the parts of a proposal, in order.
        outcomes: &'a [PartOutcome],
    },
    /// A snapshot replaced the state. It includes the log up to this position, according to the node that created it.
    Installed(Option<LogId>),
    /// A node admitted a request from a lease.
    Leased { reservation: ReservationId, hits: u64 },
    /// A leader created a stamp, from the state that it has applied so far.
    Stamped(ClusterTime),
}

/// Called after each step with the state of the node that took it.
pub type Watcher = Box<dyn FnMut(&Step<'_>, &StateMachine)>;

thread_local! {
    static WATCHER: RefCell<Option<Watcher>> = const { RefCell::new(None) };
}

/// Passes all further steps on this thread to `watcher`; `None` stops that.
pub fn watch(watcher: Option<Watcher>) {
    WATCHER.replace(watcher);
}

pub(crate) fn show(step: &Step<'_>, state: &StateMachine) {
    WATCHER.with_borrow_mut(|watcher| {
        if let Some(watcher) = watcher {
            watcher(step, state);
        }
    });
}
