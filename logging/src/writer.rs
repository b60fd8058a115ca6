//! Writes the queued lines, and announces those that were dropped.

use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant};

use tracing::Level;

use crate::format::Format;
use crate::queue::{Dropped, Queue};

/// The time between two announcements while lines are waiting.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_secs(10);
/// The pause before a full, non-blocking output is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

pub(crate) fn run(queue: &Queue, format: Format, output: impl Write) {
    let mut writer = Writer::new(format, output);
    loop {
        writer.write_next(queue);
    }
}

pub(crate) struct Writer<W> {
    format: Format,
    output: W,
    /// Whether the output ends in the middle of a line, as after a write to a full disk.
    is_torn: bool,
    announced: Dropped,
    announced_at: Option<Instant>,
}

impl<W: Write> Writer<W> {
    pub fn new(format: Format, output: W) -> Self {
        Self { format, output, is_torn: false, announced: Dropped::default(), announced_at: None }
    }

    /// Waits for a line, and writes it.
    pub fn write_next(&mut self, queue: &Queue) {
        let line = queue.pop();
        if self.write_line(&line.text).is_err() {
            return queue.count_unwritten(&line);
        }
        let dropped = queue.dropped();
        let is_due = || queue.is_empty() || self.announced_at.is_none_or(|at| at.elapsed() >= ANNOUNCEMENT_INTERVAL);
        if dropped != self.announced && is_due() {
            self.announce(dropped);
        }
    }

    fn announce(&mut self, dropped: Dropped) {
        let audit = dropped.audit - self.announced.audit;
        let other = dropped.other - self.announced.other;
        let message = format!(
            "log lines were dropped, because standard error did not accept them: {audit} of the audit log and {other} \
             others; check the program that reads this log"
        );
        if self.write_line(self.format.line(Level::WARN, &message).as_bytes()).is_ok() {
            (self.announced, self.announced_at) = (dropped, Some(Instant::now()));
        }
    }

    fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_torn {
            self.write_all(b"\n")?;
        }
        self.write_all(line)
    }

    /// Unlike [`Write::write_all`], it also waits for an output that the parent process has made non-blocking.
    fn write_all(&mut self, mut rest: &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            match self.output.write(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    rest = rest.get(written..).unwrap_or_default();
                    self.is_torn = !rest.is_empty();
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(RETRY_PAUSE),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
