//! Reads costs from a response while it streams. `documents` splits the body, and `json_scanner` finds values in each part.
//!
//! The body may be split anywhere, and the reader's memory depends only on the pointers. That is why the parser is our own:
//! `serde_json` cannot pause between chunks, and the push parser `actson` collects each string, which may be the whole body.

use std::sync::Arc;

use quorate_limits::Level;

mod aws_frames;
mod cost;
mod documents;
mod event_stream;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod json_scanner;
mod json_sequence;
mod json_string;
mod last_event;
mod pointers;
#[cfg(test)]
pub mod tests;

pub use self::cost::parse_cost;
pub use self::documents::{Documents, EVENT_STREAM};
pub use self::event_stream::EventStream;
pub use self::json_scanner::{Found, JsonScanner};
pub use self::json_string::{JsonString, TextSize, unescaped};
pub use self::last_event::LastEvent;
pub use self::pointers::{Name, Place, Pointers, Strings};

/// Reads the costs at some pointers from one response.
pub struct CostReader {
    documents: Documents,
    costs: Vec<(Place, Option<u64>)>,
    /// `None` if only `[DONE]` ends a stream.
    last_event: Option<LastEvent>,
    follows_last_event: bool,
}

impl CostReader {
    /// A reader for these JSON pointers (RFC 6901).
    pub fn new<'a>(wanted: impl IntoIterator<Item = &'a str>, media_type: &str, level: Level) -> Self {
        let mut pointers = Pointers::default();
        let costs = wanted.into_iter().map(|pointer| (pointers.add(pointer), None)).collect();
        let last_event = level.reads_costs_in_all_streams().then(|| LastEvent::new(&mut pointers));
        let documents = Documents::new(Arc::new(pointers), media_type, level);
        Self { documents, costs, last_event, follows_last_event: false }
    }

    /// Reads the next chunk of the body.
    pub fn feed(&mut self, chunk: &[u8]) {
        self.documents.feed(chunk, |document| {
            note(&mut self.costs, document);
            self.follows_last_event = self.last_event.is_some_and(|last| last.is(document));
        });
    }

    /// Whether all costs were read, and the event `[DONE]` has followed.
    pub fn is_done(&self) -> bool {
        self.documents.is_done() && self.has_all_costs()
    }

    /// The same for the last event of a provider. The client may leave then, but if it stays, a backend that makes several calls
    /// can go on.
    pub fn may_be_done(&self) -> bool {
        self.follows_last_event && self.has_all_costs()
    }

    fn has_all_costs(&self) -> bool {
        self.costs.iter().all(|(_, cost)| cost.is_some())
    }

    /// For each pointer, the cost in the last complete document that has one.
    pub fn finish(mut self) -> Vec<Option<u64>> {
        if let (document, true) = self.documents.end() {
            note(&mut self.costs, document);
        }
        self.costs.into_iter().map(|(_, cost)| cost).collect()
    }
}

fn note(costs: &mut [(Place, Option<u64>)], document: &JsonScanner) {
    for (place, cost) in costs {
        *cost = document.at(*place).cost().or(*cost);
    }
}
