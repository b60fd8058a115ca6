//! Splits the bytes of a client into commands: flat arrays of bulk strings, or inline commands as a person types them.
//!
//! The decoder of `redis_protocol` is made for replies. It recurses into nested arrays, starts again whenever more
//! bytes arrive, and cannot refuse a length before the data is buffered. This parser reads each byte once, and the
//! fuzzer compares the two.

use std::ops::Range;

/// `*` or `$`, an integer, and the line break.
const HEADER_BYTES_MAX: usize = 32;
/// As in Redis.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// The largest command that a client may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommandBounds {
    pub bytes_max: usize,
    /// Including the name.
    words_max: usize,
    /// What Redis calls a length beyond them.
    adjective: &'static str,
}

impl CommandBounds {
    pub const AUTHENTICATED: Self = Self { bytes_max: 1 << 20, words_max: 1 << 16, adjective: "invalid" };
    /// Enough for `HELLO` with all of its options.
    pub const UNAUTHENTICATED: Self = Self { bytes_max: 4 << 10, words_max: 10, adjective: "unauthenticated" };
}

/// Input after which the start of the next command is unknown. The texts begin as those of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ProtocolError {
    #[error("invalid multibulk length")]
    InvalidCount,
    #[error("{} multibulk length; a command may have {} words", .0.adjective, .0.words_max)]
    TooManyWords(CommandBounds),
    #[error("invalid bulk length")]
    InvalidLength,
    #[error("{} bulk length; a command may have {} bytes", .0.adjective, .0.bytes_max)]
    TooLong(CommandBounds),
    #[error("expected '$', got '{}'", .0.escape_ascii())]
    NotBulk(u8),
    #[error("too big inline request")]
    InlineTooLong,
    #[error("unbalanced quotes in request")]
    UnbalancedQuotes,
}

/// The name and the arguments of a command.
#[derive(Clone, Copy)]
pub(super) struct Words<'a> {
    bytes: &'a [u8],
    ranges: &'a [Range<usize>],
}

impl<'a> Words<'a> {
    pub fn len(self) -> usize {
        self.ranges.len()
    }

    /// Empty beyond the last word.
    pub fn get(self, index: usize) -> &'a [u8] {
        self.ranges.get(index).map_or(&[], |range| &self.bytes[range.clone()])
    }

    /// Whether the word at `index` is `name`, in any case.
    pub fn is(self, index: usize, name: &str) -> bool {
        self.get(index).eq_ignore_ascii_case(name.as_bytes())
    }

    pub fn starting_at(self, index: usize) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        (index..self.len()).map(move |index| self.get(index))
    }

    /// The length of the command on the wire.
    pub fn sent_bytes(self) -> usize {
        self.bytes.len()
    }
}

/// How much of the current command has been read. Positions count from its first byte.
#[derive(Default)]
pub(super) struct CommandParser {
    position: usize,
    /// The number of words, once it is known.
    count: Option<usize>,
    ranges: Vec<Range<usize>>,
}

impl CommandParser {
    /// The command at the start of `input`, or `None` until all of it has arrived. It may have no words. Returns the same
    /// command until [`CommandParser::finish`]. Quotes of an inline command are removed in `input`.
    pub fn parse<'a>(
        &'a mut self,
        input: &'a mut [u8],
        bounds: CommandBounds,
    ) -> Result<Option<Words<'a>>, ProtocolError> {
        let is_complete = match input.first() {
            _ if self.count == Some(self.ranges.len()) => true,
            None => false,
            Some(b'*') => self.array(input, bounds)?,
            Some(_) => self.inline(input, bounds)?,
        };
        if !is_complete && input.len() >= bounds.bytes_max {
            return Err(ProtocolError::TooLong(bounds));
        }
        Ok(is_complete.then(|| Words { bytes: &input[..self.position], ranges: &self.ranges }))
    }

    /// Forgets the command, and returns its length.
    pub fn finish(&mut self) -> usize {
        self.ranges.clear();
        self.count = None;
        std::mem::take(&mut self.position)
    }

    pub fn memory(&self) -> usize {
        self.ranges.capacity() * size_of::<Range<usize>>()
    }

    pub fn shrink(&mut self) {
        if self.ranges.is_empty() {
            self.ranges = Vec::new();
        }
    }

    fn array(&mut self, input: &[u8], bounds: CommandBounds) -> Result<bool, ProtocolError> {
        if self.count.is_none() {
            let Some((count, length)) = header(input, ProtocolError::InvalidCount)? else { return Ok(false) };
            // Redis skips an array with a negative length.
            let count = usize::try_from(count).unwrap_or(0);
            if count > bounds.words_max {
                return Err(ProtocolError::TooManyWords(bounds));
            }
            (self.count, self.position) = (Some(count), length);
        }
        while self.count != Some(self.ranges.len()) {
            let rest = &input[self.position..];
            match rest.first() {
                None => return Ok(false),
                Some(b'$') => {}
                Some(other) => return Err(ProtocolError::NotBulk(*other)),
            }
            let Some((length, skipped)) = header(rest, ProtocolError::InvalidLength)? else { return Ok(false) };
            let length = usize::try_from(length).map_err(|_| ProtocolError::InvalidLength)?;
            let start = self.position + skipped;
            let end = start.saturating_add(length);
            if end > bounds.bytes_max - 2 {
                return Err(ProtocolError::TooLong(bounds));
            }
            match input.get(end..end + 2) {
                None => return Ok(false),
                Some(b"\r\n") => {}
                Some(_) => return Err(ProtocolError::InvalidLength),
            }
            self.ranges.push(start..end);
            self.position = end + 2;
        }
        Ok(true)
    }

    fn inline(&mut self, input: &mut [u8], bounds: CommandBounds) -> Result<bool, ProtocolError> {
        let line_break = input[self.position..].iter().position(|byte| *byte == b'\n');
        self.position = line_break.map_or(input.len(), |index| self.position + index + 1);
        if self.position + usize::from(line_break.is_none()) > INLINE_BYTES_MAX.min(bounds.bytes_max) {
            return Err(ProtocolError::InlineTooLong);
        }
        if line_break.is_none() {
            return Ok(false);
        }
        let line = &mut input[..self.position];
        let mut next = 0;
        while let Some(spaces) = line[next..].iter().position(|byte| !byte.is_ascii_whitespace()) {
            if self.ranges.len() == bounds.words_max {
                return Err(ProtocolError::TooManyWords(bounds));
            }
            let start = next + spaces;
            let (read, length) = unquote(&mut line[start..])?;
            self.ranges.push(start..start + length);
            next = start + read;
        }
        self.count = Some(self.ranges.len());
        Ok(true)
    }
}

/// The integer after the first byte of a line, and the length of the line.
fn header(input: &[u8], invalid: ProtocolError) -> Result<Option<(i64, usize)>, ProtocolError> {
    match input.iter().take(HEADER_BYTES_MAX).position(|byte| *byte == b'\n') {
        Some(end) => {
            let number = input[1..end].strip_suffix(b"\r").and_then(integer);
            number.map(|number| Some((number, end + 1))).ok_or(invalid)
        }
        None if input.len() < HEADER_BYTES_MAX => Ok(None),
        None => Err(invalid),
    }
}

/// Removes the quotes and escapes of the word at the start of `line`, which ends with a line break. Returns how many
/// bytes the word had, and how many it has now.
fn unquote(line: &mut [u8]) -> Result<(usize, usize), ProtocolError> {
    let mut read = 0;
    let mut written = 0;
    let mut quote = None;
    let hex = |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    loop {
        let (byte, length) = match (quote, &line[read..]) {
            (_, []) => return Err(ProtocolError::UnbalancedQuotes),
            (None, [space, ..]) if space.is_ascii_whitespace() => return Ok((read, written)),
            (None, [opening @ (b'"' | b'\''), ..]) => {
                quote = Some(*opening);
                read += 1;
                continue;
            }
            (Some(b'"'), [b'\\', b'x', high, low, ..]) if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                (hex(*high).unwrap_or(0) << 4 | hex(*low).unwrap_or(0), 4)
            }
            (Some(b'"'), [b'\\', escaped, ..]) => (unescape(*escaped), 2),
            (Some(b'\''), [b'\\', b'\'', ..]) => (b'\'', 2),
            (Some(quote), [closing, after, ..]) if *closing == quote => {
                let is_end = after.is_ascii_whitespace();
                return is_end.then_some((read + 1, written)).ok_or(ProtocolError::UnbalancedQuotes);
            }
            (_, [byte, ..]) => (*byte, 1),
        };
        line[written] = byte;
        written += 1;
        read += length;
    }
}

fn unescape(letter: u8) -> u8 {
    match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'a' => 7,
        other => other,
    }
}

/// An integer in the only form that Redis accepts: without a plus sign, spaces or leading zeros.
pub(super) fn integer(word: &[u8]) -> Option<i64> {
    match word {
        b"0" => Some(0),
        [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => std::str::from_utf8(word).ok()?.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
