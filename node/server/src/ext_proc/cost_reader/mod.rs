//! Reads costs from a response while it streams: from a JSON body, or from the last server-sent event that has them.
//!
//! The body may be split anywhere, and the reader's memory depends only on the pointers. That is why the parser is our own:
//! `serde_json` cannot pause between chunks, and the push parser `actson` collects each string, which may be the whole body.

mod cost;
mod event_stream;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod json_scanner;
#[cfg(test)]
mod tests;

pub use self::cost::parse_cost;
use self::event_stream::EventStream;
use self::json_scanner::JsonScanner;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads the costs of one response.
pub struct CostReader {
    format: Format,
    /// How many bytes of a byte order mark have arrived. `None` after the start of the body.
    mark_bytes: Option<usize>,
}

enum Format {
    Json(JsonScanner),
    Events(EventStream),
}

impl CostReader {
    /// A reader for these JSON pointers (RFC 6901). The body is JSON unless its content type is `text/event-stream`.
    pub fn new<'a>(pointers: impl IntoIterator<Item = &'a str>, content_type: &[u8]) -> Self {
        let scanner = JsonScanner::new(pointers);
        let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
        let format = if media_type.eq_ignore_ascii_case(b"text/event-stream") {
            Format::Events(EventStream::new(scanner))
        } else {
            Format::Json(scanner)
        };
        Self { format, mark_bytes: Some(0) }
    }

    /// Reads the next chunk of the body.
    pub fn feed(&mut self, mut chunk: &[u8]) {
        while let (Some(count), Some((byte, rest))) = (self.mark_bytes, chunk.split_first()) {
            if BYTE_ORDER_MARK.get(count) == Some(byte) {
                self.mark_bytes = Some(count + 1).filter(|count| *count < BYTE_ORDER_MARK.len());
                chunk = rest;
            } else {
                self.mark_bytes = None;
                self.format.feed(&BYTE_ORDER_MARK[..count]);
            }
        }
        self.format.feed(chunk);
    }

    /// Whether all costs were read, and the event `[DONE]` has followed. `OpenAI`'s clients close the connection on it, without
    /// waiting for the end of the body.
    pub fn is_done(&self) -> bool {
        matches!(&self.format, Format::Events(events) if events.is_done())
    }

    /// The cost at each pointer, in their order. It is `None` if the body is truncated or lacks the pointer, or if
    /// [`parse_cost`] rejects the value.
    pub fn finish(self) -> Vec<Option<u64>> {
        match self.format {
            Format::Json(mut scanner) => {
                let is_complete = scanner.end();
                scanner.values().map(|value| value.cost().filter(|_| is_complete)).collect()
            }
            Format::Events(events) => events.finish(),
        }
    }
}

impl Format {
    fn feed(&mut self, chunk: &[u8]) {
        match self {
            Self::Json(scanner) => scanner.feed(chunk),
            Self::Events(events) => events.feed(chunk),
        }
    }
}
