//! Keeps the warnings that the library logs in this process. The driver includes this file too.

use std::collections::VecDeque;
use std::fmt::{Debug, Write as _};

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

const LINES_MAX: usize = 1000;
static LINES: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

struct Recorder;

/// Begins to keep warnings, unless an earlier call has.
pub fn record() {
    let _ = tracing::subscriber::set_global_default(Recorder);
}

/// The text and the fields of the last warnings.
pub fn warnings() -> Vec<String> {
    LINES.lock().iter().cloned().collect()
}

impl Subscriber for Recorder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN && metadata.target().starts_with("quorate_client")
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = write!(line, "{field}={value:?} ");
        });
        let mut lines = LINES.lock();
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
