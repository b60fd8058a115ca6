//! Bounds the open streams of a node, so that no namespace can take the places of all others.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::IntGauge;
use tokio::sync::watch;

/// The maximum number of open streams. A namespace gets half of what the others leave free.
pub(super) const STREAMS_MAX: usize = 16_384;

pub(super) struct Streams {
    max: usize,
    counts: Mutex<Counts>,
    gauge: IntGauge,
    phase: watch::Sender<StreamPhase>,
}

/// The steps of a drain, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StreamPhase {
    Serving,
    /// New streams are refused, and open ones go on.
    Closed,
    /// Open streams settle and end. Their responses continue without this node.
    LetGo,
    /// Nothing waits for the streams any more.
    Drained,
}

/// Why a stream gets no place.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoPlace {
    Full,
    Closed,
}

#[derive(Default)]
struct Counts {
    total: usize,
    /// Only namespaces with open streams.
    by_namespace: HashMap<String, usize>,
}

/// The place of one stream. It is kept until the stream has ended, and its reservation is settled.
pub(super) struct StreamPlace {
    streams: Arc<Streams>,
    namespace: Option<String>,
}

impl Streams {
    pub fn new(max: usize, gauge: IntGauge) -> Arc<Self> {
        Arc::new(Self { max, counts: Mutex::default(), gauge, phase: watch::Sender::new(StreamPhase::Serving) })
    }

    pub fn enter(self: &Arc<Self>) -> Result<StreamPlace, NoPlace> {
        let mut counts = self.counts.lock();
        // Under the lock, so that a count that is read after closing includes every stream.
        if *self.phase.borrow() >= StreamPhase::Closed {
            return Err(NoPlace::Closed);
        }
        if counts.total >= self.max {
            return Err(NoPlace::Full);
        }
        counts.total += 1;
        self.gauge.inc();
        Ok(StreamPlace { streams: Arc::clone(self), namespace: None })
    }

    pub fn open(&self) -> usize {
        self.counts.lock().total
    }

    /// Refuses new streams from now on. Returns for how many the node still waits.
    pub fn close(&self) -> usize {
        self.advance(StreamPhase::Closed);
        let is_drained = *self.phase.borrow() == StreamPhase::Drained;
        if is_drained { 0 } else { self.open() }
    }

    /// Never goes back to an earlier phase.
    pub fn advance(&self, next: StreamPhase) {
        self.phase.send_if_modified(|phase| {
            let before = *phase;
            *phase = before.max(next);
            next > before
        });
    }

    pub async fn until(&self, wanted: StreamPhase) {
        // The sender is a field of `self`, so it cannot be gone.
        let _ = self.phase.subscribe().wait_for(|phase| *phase >= wanted).await;
    }

    pub async fn until_let_go(&self) {
        self.until(StreamPhase::LetGo).await;
    }
}

impl StreamPlace {
    /// Counts the stream for the namespace of its binding. Returns false if that has its share already.
    pub fn assign(&mut self, namespace: &str) -> bool {
        let mut counts = self.streams.counts.lock();
        let free = self.streams.max - counts.total;
        match counts.by_namespace.get_mut(namespace) {
            Some(own) if *own > free => return false,
            Some(own) => *own += 1,
            None => _ = counts.by_namespace.insert(namespace.to_owned(), 1),
        }
        self.namespace = Some(namespace.to_owned());
        true
    }
}

impl Drop for StreamPlace {
    fn drop(&mut self) {
        let mut counts = self.streams.counts.lock();
        counts.total -= 1;
        self.streams.gauge.dec();
        let Some(namespace) = &self.namespace else { return };
        match counts.by_namespace.get_mut(namespace) {
            Some(own) if *own > 1 => *own -= 1,
            _ => _ = counts.by_namespace.remove(namespace),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_streams_admit_none_and_are_awaited_until_they_are_drained() {
        let streams = Streams::new(16, IntGauge::new("open", "Open streams.").unwrap());
        let _stuck = streams.enter().unwrap();
        assert_eq!(streams.close(), 1);
        assert_eq!(streams.enter().err(), Some(NoPlace::Closed));
        streams.advance(StreamPhase::Drained);
        assert_eq!(streams.close(), 0);
    }

    #[test]
    fn namespace_gets_half_of_what_the_others_leave_free() {
        let streams = Streams::new(16, IntGauge::new("open", "Open streams.").unwrap());
        let fill = |namespace| {
            let take = || streams.enter().ok().and_then(|mut place| place.assign(namespace).then_some(place));
            std::iter::from_fn(take).collect::<Vec<_>>()
        };
        let first = fill("first");
        let second = fill("second");
        let unassigned: Vec<_> = std::iter::from_fn(|| streams.enter().ok()).collect();
        assert_eq!((first.len(), second.len(), unassigned.len(), streams.gauge.get()), (8, 4, 4, 16));
        drop((first, second, unassigned));
        assert_eq!((streams.open(), streams.gauge.get(), streams.counts.lock().by_namespace.len()), (0, 0, 0));
    }
}
