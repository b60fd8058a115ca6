//! Splits a stream into lines, in bounded memory.

use std::io::{self, BufRead};

use memchr::memchr2;

/// A longer line is unreadable. The line break does not count.
pub const LINE_BYTES_MAX: usize = 1 << 20;

pub struct Lines<R> {
    stream: R,
    bytes: Vec<u8>,
    is_after_carriage_return: bool,
}

pub struct Line<'a> {
    /// Trimmed. `None` if the line is too long.
    pub text: Option<&'a [u8]>,
    pub has_break: bool,
}

impl<R: BufRead> Lines<R> {
    pub fn new(stream: R) -> Self {
        Self { stream, bytes: Vec::new(), is_after_carriage_return: false }
    }

    /// A lone carriage return ends a line too. Otherwise all later requests would pass as trailing fields of the first.
    pub fn read(&mut self) -> io::Result<Option<Line<'_>>> {
        self.bytes.clear();
        if std::mem::take(&mut self.is_after_carriage_return) && self.stream.fill_buf()?.starts_with(b"\n") {
            self.stream.consume(1);
        }
        let has_break = loop {
            let buffer = self.stream.fill_buf()?;
            let end = memchr2(b'\n', b'\r', buffer);
            let length = end.unwrap_or(buffer.len());
            self.bytes.extend_from_slice(&buffer[..length.min(LINE_BYTES_MAX + 1 - self.bytes.len())]);
            self.is_after_carriage_return = buffer.get(length) == Some(&b'\r');
            self.stream.consume(length + usize::from(end.is_some()));
            if end.is_some() || length == 0 {
                break end.is_some();
            }
        };
        let text = (self.bytes.len() <= LINE_BYTES_MAX).then(|| trimmed(&self.bytes));
        Ok((has_break || !self.bytes.is_empty()).then_some(Line { text, has_break }))
    }

    /// After an error: whether it came in the middle of a line.
    pub fn has_partial_line(&self) -> bool {
        !trimmed(&self.bytes).is_empty()
    }
}

/// Concatenated files have byte order marks on any line, and logrotate's `copytruncate` can leave zeros.
fn trimmed(mut line: &[u8]) -> &[u8] {
    while let [0, rest @ ..] | [0xef, 0xbb, 0xbf, rest @ ..] = line {
        line = rest;
    }
    line.trim_ascii()
}
