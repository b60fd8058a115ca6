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
    /// Set once, when the node stops waiting for its streams.
    are_let_go: watch::Sender<bool>,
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
        Arc::new(Self { max, counts: Mutex::default(), gauge, are_let_go: watch::Sender::new(false) })
    }

    /// `None` if all places are taken.
    pub fn enter(self: &Arc<Self>) -> Option<StreamPlace> {
        let mut counts = self.counts.lock();
        if counts.total >= self.max {
            return None;
        }
        counts.total += 1;
        self.gauge.inc();
        Some(StreamPlace { streams: Arc::clone(self), namespace: None })
    }

    pub fn open(&self) -> usize {
        self.counts.lock().total
    }

    /// Returns how many streams are open.
    pub fn let_go(&self) -> usize {
        self.are_let_go.send_replace(true);
        self.open()
    }

    pub async fn until_let_go(&self) {
        // The sender is a field of `self`, so it cannot be gone.
        let _ = self.are_let_go.subscribe().wait_for(|are_let_go| *are_let_go).await;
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
    fn namespace_gets_half_of_what_the_others_leave_free() {
        let streams = Streams::new(16, IntGauge::new("open", "Open streams.").unwrap());
        let fill = |namespace| {
            let take = || streams.enter().and_then(|mut place| place.assign(namespace).then_some(place));
            std::iter::from_fn(take).collect::<Vec<_>>()
        };
        let (first, second) = (fill("first"), fill("second"));
        let unassigned: Vec<_> = std::iter::from_fn(|| streams.enter()).collect();
        assert_eq!((first.len(), second.len(), unassigned.len(), streams.gauge.get()), (8, 4, 4, 16));
        drop((first, second, unassigned));
        assert_eq!((streams.open(), streams.gauge.get(), streams.counts.lock().by_namespace.len()), (0, 0, 0));
    }
}
