//! Splits server-sent events into lines, and scans the data of each event as one JSON document.

use memchr::memchr2;

use super::json_scanner::{Found, JsonScanner};

/// The space that may follow it is whitespace in JSON too.
const DATA: &[u8] = b"data:";
/// The data of the last event in the streams of `OpenAI`'s API.
const DONE: &[u8] = b"[DONE]";

pub(super) struct EventStream {
    scanner: JsonScanner,
    /// For each pointer, the cost in the last event that had it.
    costs: Vec<Option<u64>>,
    line: Line,
    /// Whether the last byte was a CR, so that an LF belongs to the same line ending.
    follows_cr: bool,
    /// Whether a field has begun since the last blank line. Comments are not fields.
    is_in_event: bool,
    /// What the data of this event still lacks of [`DONE`]; `None` if it is something else.
    until_done: Option<&'static [u8]>,
    /// Whether the last event was [`DONE`].
    follows_done: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Line {
    /// The line so far is this many bytes of [`DATA`].
    Start(usize),
    Data,
    /// A comment, or another field.
    Ignored,
}

impl EventStream {
    pub fn new(scanner: JsonScanner) -> Self {
        let costs = scanner.values().map(Found::cost).collect();
        Self {
            scanner,
            costs,
            line: Line::Start(0),
            follows_cr: false,
            is_in_event: false,
            until_done: Some(DONE),
            follows_done: false,
        }
    }

    pub fn feed(&mut self, mut chunk: &[u8]) {
        while let Some(&first) = chunk.first() {
            let used = match (first, self.line) {
                (b'\n', _) if self.follows_cr => 1,
                (b'\n' | b'\r', _) => {
                    self.end_line();
                    1
                }
                (_, Line::Start(count)) => {
                    self.is_in_event |= first != b':';
                    self.line = match &DATA[count..] {
                        [last] if *last == first => Line::Data,
                        [next, ..] if *next == first => Line::Start(count + 1),
                        _ => Line::Ignored,
                    };
                    1
                }
                (_, Line::Data | Line::Ignored) => {
                    let end = memchr2(b'\n', b'\r', chunk).unwrap_or(chunk.len());
                    if self.line == Line::Data {
                        self.scanner.feed(&chunk[..end]);
                        let mut data = chunk[..end].iter().filter(|byte| **byte != b' ');
                        self.until_done = self
                            .until_done
                            .and_then(|rest| data.try_fold(rest, |rest, byte| rest.strip_prefix(&[*byte])));
                    }
                    end
                }
            };
            self.follows_cr = first == b'\r';
            chunk = &chunk[used..];
        }
    }

    pub fn is_done(&self) -> bool {
        self.follows_done && !self.is_in_event && self.costs.iter().all(Option::is_some)
    }

    /// A last event without its blank line counts if its data is complete. Otherwise the stream is truncated, and the costs so
    /// far may be only a part of the total.
    pub fn finish(mut self) -> Vec<Option<u64>> {
        if self.is_in_event && !self.end_event() {
            self.costs.fill(None);
        }
        self.costs
    }

    fn end_line(&mut self) {
        match std::mem::replace(&mut self.line, Line::Start(0)) {
            Line::Start(0) => _ = self.end_event(),
            Line::Data => self.scanner.feed(b"\n"),
            Line::Start(_) | Line::Ignored => {}
        }
    }

    /// Returns whether the event's data was a complete document. Other events have no pointer.
    fn end_event(&mut self) -> bool {
        let is_complete = self.scanner.end();
        for (cost, value) in self.costs.iter_mut().zip(self.scanner.values()) {
            if is_complete && value != Found::Nothing {
                *cost = value.cost();
            }
        }
        self.scanner.reset();
        if self.is_in_event {
            self.follows_done = self.until_done.is_some_and(<[u8]>::is_empty);
        }
        (self.is_in_event, self.until_done) = (false, Some(DONE));
        is_complete
    }
}
