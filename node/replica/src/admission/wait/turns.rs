//! Requests that wait until a limit has refilled, in the order in which they came to this node.
//!
//! Only the first in a queue asks the cluster. So a request costs the same however many wait, and one for many hits is not
//! passed by later ones for few.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use crate::admission::verdict::QueueKey;

/// What the requests of one queue wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    Refill(QueueKey),
    /// Until open reservations give back enough for this amount. That may never happen, so other amounts do not wait behind it.
    Settlement(QueueKey, i64),
}

impl Queue {
    pub fn key(self) -> QueueKey {
        let (Self::Refill(key) | Self::Settlement(key, _)) = self;
        key
    }
}

/// tokio's mutex is given to those who wait for it in their order.
type TurnLock = Arc<tokio::sync::Mutex<()>>;

#[derive(Default)]
pub struct Turns(Mutex<BTreeMap<Queue, TurnLock>>);

/// A request's place in a queue, until it is dropped.
pub struct QueuePosition {
    pub queue: Queue,
    turns: Arc<Turns>,
    lock: TurnLock,
    turn: Option<OwnedMutexGuard<()>>,
}

impl Turns {
    pub fn join(self: &Arc<Self>, queue: Queue) -> QueuePosition {
        let lock = Arc::clone(self.0.lock().entry(queue).or_default());
        QueuePosition { queue, turns: Arc::clone(self), turn: Arc::clone(&lock).try_lock_owned().ok(), lock }
    }

    /// The first of these queues in which a request waits.
    pub fn find(&self, mut candidates: impl Iterator<Item = Queue>) -> Option<Queue> {
        let queues = self.0.lock();
        candidates.find(|queue| queues.contains_key(queue))
    }
}

impl QueuePosition {
    pub fn is_first(&self) -> bool {
        self.turn.is_some()
    }

    pub async fn become_first(&mut self) {
        self.turn = Some(Arc::clone(&self.lock).lock_owned().await);
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        self.turn = None;
        let mut queues = self.turns.0.lock();
        // Under the lock, so that of two places that are dropped together the second sees that it is the last.
        drop(std::mem::take(&mut self.lock));
        if queues.get(&self.queue).is_some_and(|queue| Arc::strong_count(queue) == 1) {
            queues.remove(&self.queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;
    use quorate_limits::CounterId;

    use super::*;

    #[tokio::test]
    async fn places_become_first_in_their_order_and_the_last_one_removes_the_queue() {
        let turns = Arc::new(Turns::default());
        let key = (CounterId([1; 16]), quorate_limits::Overridden::None, None);
        let [first, mut second, mut third] = [(); 3].map(|()| turns.join(Queue::Refill(key)));
        assert!(
            first.is_first()
                && !second.is_first()
                && turns.join(Queue::Refill((key.0, quorate_limits::Overridden::Inline(0), None))).is_first()
        );
        let mut second_waits = Box::pin(second.become_first());
        let mut third_waits = Box::pin(third.become_first());
        assert!(poll!(&mut second_waits).is_pending() && poll!(&mut third_waits).is_pending());
        drop(first);
        assert!(!turns.join(Queue::Refill(key)).is_first(), "a newcomer passes nobody");
        assert!(poll!(&mut third_waits).is_pending() && poll!(&mut second_waits).is_ready());
        drop((second_waits, third_waits));
        drop((second, third));
        assert!(turns.0.lock().is_empty());
    }
}
