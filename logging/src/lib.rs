//! The log of a node or the operator: tracing events and panics on standard error, as text or as JSON.
//!
//! Standard error may be a pipe that nobody reads, or whose reader has exited. So the thread that logs only puts its line
//! into a bounded `queue`, and the `writer` thread alone can be kept waiting. Lines that do not fit or cannot be written
//! are dropped, counted, and announced when the log flows again.

mod format;
mod queue;
mod writer;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal as _, Write};
use std::panic::PanicHookInfo;
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

pub use format::Format;
pub use queue::Dropped;
use queue::{Priority, Queue};

/// The target of the lines that record who changed what.
const AUDIT_TARGET: &str = "audit";
/// How long the last lines may delay the exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: Queue = Queue::new();

/// Why the log could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The system has no thread left.
    #[error("cannot start the thread that writes the log: {0}; raise the limit of processes")]
    NoThread(&'static io::Error),
    /// This process has a log already.
    #[error("the log was started before")]
    Started,
}

/// Sends this process's log events and panics to standard error from now on. Call [`flush`] before the process ends.
///
/// # Errors
/// See [`StartError`].
pub fn start(filter: EnvFilter, format: Format) -> Result<(), StartError> {
    start_writer(format).map_err(StartError::NoThread)?;
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(Enqueue(Priority::Ordinary));
    match format {
        Format::Text => builder.with_ansi(io::stderr().is_terminal()).try_init(),
        Format::Json => builder.json().flatten_event(true).try_init(),
    }
    .map_err(|_| StartError::Started)?;
    // The default hook writes to standard error itself, and would wait for it.
    std::panic::set_hook(Box::new(move |panic| {
        QUEUE.push(Priority::Error, format.line(Level::ERROR, &describe(panic)).as_bytes());
    }));
    Ok(())
}

/// The lines that this process has dropped since its start.
pub fn dropped() -> Dropped {
    QUEUE.dropped()
}

/// Queues a line of JSON with the members of the object `fields`, whatever the log's format and filter are. The fields of
/// tracing cannot be nested.
pub fn print_json(target: &str, message: &str, fields: serde_json::Value) {
    QUEUE.push(Priority::Ordinary, format::json_line(Level::INFO, target, message, fields).as_bytes());
}

/// Queues the text that says why the process exits, as it is. It needs no [`start`], and is accepted by a full queue.
pub fn print_fatal(text: &str) {
    if start_writer(Format::Text).is_ok() {
        QUEUE.push(Priority::Fatal, text.as_bytes());
    } else {
        // If this fails too, there is no place to say so.
        let _ = io::stderr().write_all(text.as_bytes());
    }
}

/// Waits until all queued lines are written, but for two seconds at most.
pub fn flush() {
    QUEUE.wait_until_idle(FLUSH_TIMEOUT);
}

/// Calls [`flush`] when it is dropped, and so also when a panic ends the main thread.
#[must_use]
pub struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush();
    }
}

/// Starts the writer, unless it runs already. It ends with the process.
fn start_writer(format: Format) -> Result<(), &'static io::Error> {
    static STARTED: OnceLock<io::Result<()>> = OnceLock::new();
    let write = move || writer::run(&QUEUE, format, io::stderr());
    STARTED.get_or_init(|| thread::Builder::new().name("log".to_owned()).spawn(write).map(drop)).as_ref().copied()
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let thread = thread::current();
    let name = thread.name().unwrap_or("without a name");
    let place = panic.location().map_or_default(ToString::to_string);
    // With escapes, because it may contain a client's text.
    let text = format!("thread {name} panicked at {place}: {:?}", panic.payload_as_str().unwrap_or_default());
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured { format!("{text}\n{backtrace}") } else { text }
}

/// Queues what is written to it. tracing writes each line with a single call.
struct Enqueue(Priority);

impl MakeWriter<'_> for Enqueue {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self(self.0)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        match (event.target(), *event.level()) {
            (AUDIT_TARGET, _) => Self(Priority::Audit),
            (_, Level::ERROR) => Self(Priority::Error),
            _ => self.make_writer(),
        }
    }
}

impl Write for Enqueue {
    /// Never fails: tracing would report that with `eprintln!`, which waits and panics.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        QUEUE.push(self.0, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
