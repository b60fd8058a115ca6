//! The lines that wait for the writer, in the order in which they were logged.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// What a line takes in addition to its text, about: its place in the queue, and the allocator's rounding.
const LINE_OVERHEAD_BYTES: usize = 64;

/// Decides how full the queue may be for a line to enter it. The rest is thereby reserved for higher priorities.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Ordinary,
    /// Errors and panics.
    Error,
    Audit,
    /// Why the process exits. That is said only once, so it needs no bound.
    Fatal,
}

impl Priority {
    pub fn queued_bytes_max(self) -> usize {
        match self {
            Self::Ordinary => 1 << 20,
            Self::Error => 2 << 20,
            Self::Audit => 8 << 20,
            Self::Fatal => usize::MAX,
        }
    }
}

/// Numbers of lines that did not fit into the queue, or could not be written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dropped {
    /// Lines of the audit log.
    pub audit: u64,
    /// All other lines.
    pub other: u64,
}

impl Dropped {
    /// Each number with its value of the label `kind` in metrics.
    pub fn by_kind(self) -> [(&'static str, u64); 2] {
        [("audit", self.audit), ("other", self.other)]
    }

    fn count(&mut self, priority: Priority) {
        *if priority == Priority::Audit { &mut self.audit } else { &mut self.other } += 1;
    }
}

pub(crate) struct Line {
    pub priority: Priority,
    pub text: Box<[u8]>,
}

/// Its lock is never held during a write.
pub(crate) struct Queue {
    state: Mutex<State>,
    has_lines: Condvar,
    is_idle: Condvar,
}

struct State {
    lines: VecDeque<Line>,
    /// The sum of the lengths of `lines`, and of their overhead.
    bytes: usize,
    /// From the first line that is queued until the writer asks for a line and finds none.
    is_busy: bool,
    /// Once it is set, what other threads still log is ignored, so that the reason for the exit is easy to find.
    has_fatal_line: bool,
    dropped: Dropped,
}

impl Queue {
    pub const fn new() -> Self {
        let state = State {
            lines: VecDeque::new(),
            bytes: 0,
            is_busy: false,
            has_fatal_line: false,
            dropped: Dropped { audit: 0, other: 0 },
        };
        Self { state: Mutex::new(state), has_lines: Condvar::new(), is_idle: Condvar::new() }
    }

    /// Queues a line, or counts it as dropped.
    pub fn push(&self, priority: Priority, text: &[u8]) {
        let mut state = self.state.lock();
        if state.has_fatal_line && matches!(priority, Priority::Ordinary | Priority::Error) {
            return;
        }
        let bytes = state.bytes + text.len() + LINE_OVERHEAD_BYTES;
        if bytes > priority.queued_bytes_max() {
            return state.dropped.count(priority);
        }
        state.lines.push_back(Line { priority, text: text.into() });
        state.bytes = bytes;
        state.is_busy = true;
        state.has_fatal_line |= priority == Priority::Fatal;
        drop(state);
        self.has_lines.notify_one();
    }

    /// Waits for the next line. The caller has finished with the previous one.
    pub fn pop(&self) -> Line {
        let mut state = self.state.lock();
        loop {
            if let Some(line) = state.lines.pop_front() {
                state.bytes -= line.text.len() + LINE_OVERHEAD_BYTES;
                return line;
            }
            state.is_busy = false;
            self.is_idle.notify_all();
            self.has_lines.wait(&mut state);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.state.lock().lines.is_empty()
    }

    /// Counts a line that has left the queue, but could not be written.
    pub fn count_unwritten(&self, line: &Line) {
        self.state.lock().dropped.count(line.priority);
    }

    pub fn dropped(&self) -> Dropped {
        self.state.lock().dropped
    }

    /// Waits until the writer has finished with all lines, or for `timeout`.
    pub fn wait_until_idle(&self, timeout: Duration) {
        self.is_idle.wait_while_for(&mut self.state.lock(), |state| state.is_busy, timeout);
    }
}
