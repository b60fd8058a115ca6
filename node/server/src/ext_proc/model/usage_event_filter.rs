//! Removes the event with the usage from a stream whose client has not asked for it. Many clients read the first choice of every
//! event, and this one has none.

use std::mem;
use std::sync::{Arc, LazyLock};

use crate::ext_proc::cost_reader::{EventStream, JsonScanner, Place, Pointers, Strings};
use crate::ext_proc::editor::{Edit, Output};

/// A larger event passes.
const EVENT_BYTES_MAX: usize = 4 << 10;

struct Places {
    pointers: Arc<Pointers>,
    usage: Place,
    /// What the client must see.
    contents: [Place; 4],
}

static PLACES: LazyLock<Places> = LazyLock::new(|| {
    let mut pointers = Pointers::default();
    let usage = pointers.add("/usage");
    let contents = ["/choices/*", "/error", "/moderation", "/prompt_filter_results"];
    let contents = contents.map(|pattern| pointers.add_pattern(pattern, Strings::Skip));
    Places { pointers: Arc::new(pointers), usage, contents }
});

pub struct UsageEventFilter {
    events: EventStream,
    scanner: JsonScanner,
    /// The start of an event that a chunk has cut before its first choice.
    held: Vec<u8>,
    /// Whether the start of the current event has passed.
    is_passing: bool,
    /// If the last event has ended with a CR: whether it was removed. An LF then belongs to it.
    after_cr: Option<bool>,
    is_winding_down: bool,
}

impl Default for UsageEventFilter {
    fn default() -> Self {
        Self {
            events: EventStream::default(),
            scanner: JsonScanner::new(Arc::clone(&PLACES.pointers)),
            held: Vec::new(),
            is_passing: false,
            after_cr: None,
            is_winding_down: false,
        }
    }
}

impl Edit for UsageEventFilter {
    fn feed(&mut self, mut data: &[u8], output: &mut Output) {
        while let Some(&first) = data.first() {
            if let (Some(was_removed), b'\n') = (self.after_cr.take(), first) {
                self.events.read(b"\n", &mut self.scanner);
                if was_removed {
                    output.note_change();
                } else {
                    output.push(b"\n");
                }
                data = &data[1..];
                continue;
            }
            let end = self.events.read(data, &mut self.scanner);
            let piece;
            (piece, data) = data.split_at(end.unwrap_or(data.len()));
            let may_remove = !self.is_passing
                && self.held.len() + piece.len() <= EVENT_BYTES_MAX
                && !PLACES.contents.iter().any(|place| self.scanner.has(*place));
            if end.is_some() {
                self.end_event(may_remove, piece, output);
            } else if may_remove && self.events.is_in_event() && !self.is_winding_down {
                self.held.extend_from_slice(piece);
            } else {
                self.end(output);
                output.push(piece);
            }
        }
    }

    fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    fn wind_down(&mut self) {
        self.is_winding_down = true;
    }

    fn end(&mut self, output: &mut Output) {
        output.push(&mem::take(&mut self.held));
        self.is_passing = true;
    }
}

impl UsageEventFilter {
    fn end_event(&mut self, may_remove: bool, last_piece: &[u8], output: &mut Output) {
        let is_removed = may_remove && self.scanner.end() && self.scanner.has(PLACES.usage);
        let start = mem::take(&mut self.held);
        if is_removed {
            output.note_change();
        } else {
            output.push(&start);
            output.push(last_piece);
        }
        self.scanner.reset();
        (self.is_passing, self.after_cr) = (false, last_piece.ends_with(b"\r").then_some(is_removed));
    }
}
