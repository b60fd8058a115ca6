//! The session of this node's process, within which numbered parts count once.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use quorate_limits::sessions::RESULTS_KEPT;
use quorate_limits::{Sequence, SessionId};
use quorate_node_platform::wait_until;
use tokio::sync::Notify;

#[derive(Debug)]
struct Open {
    id: SessionId,
    next: Sequence,
    /// The numbers of parts that may still be sent again.
    in_flight: BTreeSet<Sequence>,
}

impl Open {
    /// Whether the next number can be used. The state keeps only the last [`RESULTS_KEPT`] results, so a number that is
    /// higher than the oldest part in flight by that many would make it forget the result of that part.
    fn has_free_number(&self) -> bool {
        self.in_flight.first().is_none_or(|oldest| self.next < oldest + RESULTS_KEPT)
    }
}

#[derive(Debug, Default)]
pub struct Session {
    open: Mutex<Option<Open>>,
    /// A session has begun or ended.
    changed: Notify,
    /// A session has begun, or a number is no longer in use. Separate, so that a part does not wake the thread that waits for the session's end.
    freed: Notify,
}

impl Session {
    pub fn begin(&self, id: SessionId) {
        *self.open.lock() = Some(Open { id, next: 1, in_flight: BTreeSet::new() });
        self.changed.notify_waiters();
        self.freed.notify_waiters();
    }

    /// Ends the session `id`, if it is the one that is open. Returns whether it was.
    pub fn end(&self, id: SessionId) -> bool {
        let mut open = self.open.lock();
        let ends = open.as_ref().is_some_and(|open| open.id == id);
        if ends {
            *open = None;
            self.changed.notify_waiters();
        }
        ends
    }

    pub async fn begun(&self) {
        wait_until(&self.changed, || self.open.lock().is_some().then_some(())).await;
    }

    pub async fn ended(&self) {
        wait_until(&self.changed, || self.open.lock().is_none().then_some(())).await;
    }

    /// Whether a session is open, and its next number must wait for the answer to an earlier part.
    pub fn lacks_numbers(&self) -> bool {
        self.open.lock().as_ref().is_some_and(|open| !open.has_free_number())
    }

    /// Takes the next number. Waits for a session, and until the state can keep the result.
    pub async fn number(&self) -> Numbered<'_> {
        wait_until(&self.freed, || {
            let mut open = self.open.lock();
            let open = open.as_mut().filter(|open| open.has_free_number())?;
            let sequence = open.next;
            open.next += 1;
            open.in_flight.insert(sequence);
            Some(Numbered { session: self, id: open.id, sequence })
        })
        .await
    }
}

/// A number in use. Drop it once its part will not be sent again.
#[derive(Debug)]
pub struct Numbered<'a> {
    session: &'a Session,
    pub id: SessionId,
    pub sequence: Sequence,
}

impl Drop for Numbered<'_> {
    fn drop(&mut self) {
        let mut open = self.session.open.lock();
        if let Some(open) = open.as_mut().filter(|open| open.id == self.id) {
            open.in_flight.remove(&self.sequence);
            self.session.freed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn new_parts_wait_if_the_oldest_unanswered_one_would_be_forgotten() {
        let session = Session::default();
        assert!(
            session.begun().now_or_never().is_none() && session.number().now_or_never().is_none(),
            "no session yet"
        );
        session.begin(SessionId(7));
        assert!(session.begun().now_or_never().is_some());
        let mut numbered_parts: Vec<_> =
            (0..RESULTS_KEPT).map(|_| session.number().now_or_never().expect("a free number")).collect();
        assert_eq!(numbered_parts.last().map(|numbered| numbered.sequence), Some(RESULTS_KEPT));
        assert!(session.number().now_or_never().is_none(), "the result of the oldest part would be forgotten");
        drop(numbered_parts.remove(1));
        assert!(session.number().now_or_never().is_none(), "only the oldest part blocks new ones");
        assert!(session.lacks_numbers());
        drop(numbered_parts.remove(0));
        assert!(!session.lacks_numbers());
        let next = session.number().now_or_never().expect("a free number");
        assert_eq!((next.id, next.sequence), (SessionId(7), RESULTS_KEPT + 1));
    }

    #[test]
    fn session_is_not_ended_by_the_id_of_another_session() {
        let session = Session::default();
        session.begin(SessionId(1));
        assert!(!session.end(SessionId(2)));
        assert!(session.ended().now_or_never().is_none());
        assert!(session.end(SessionId(1)));
        assert!(session.ended().now_or_never().is_some());
    }
}
