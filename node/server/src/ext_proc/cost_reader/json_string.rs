//! Finds the end of a JSON string that arrives in chunks, and measures its text.

use memchr::memchr2;

/// Where in a string the last chunk has ended. It accepts any bytes and any escape.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonString {
    #[default]
    Plain,
    AfterBackslash,
    /// After `\u` and so many hex digits.
    CodeUnit {
        digits: u8,
        code: u32,
    },
}

/// What has arrived of a string.
#[derive(Clone, Copy, Debug, Default)]
pub struct TextSize {
    /// In UTF-8.
    pub bytes: u64,
    /// Whether an escape stands for whitespace, or for a character that is not ASCII.
    pub has_escaped_prose: bool,
}

impl JsonString {
    /// Returns where the string's closing quote is, if that is in this chunk. Adds its text to `size`.
    pub fn read(&mut self, chunk: &[u8], size: &mut TextSize) -> Option<usize> {
        let mut at = 0;
        while let Some(&byte) = chunk.get(at) {
            *self = match *self {
                Self::Plain => {
                    let special = memchr2(b'"', b'\\', &chunk[at..]);
                    size.bytes += special.unwrap_or(chunk.len() - at) as u64;
                    at += special?;
                    if chunk[at] == b'"' {
                        return Some(at);
                    }
                    Self::AfterBackslash
                }
                Self::AfterBackslash if byte == b'u' => Self::CodeUnit { digits: 0, code: 0 },
                Self::AfterBackslash => {
                    size.bytes += 1;
                    size.has_escaped_prose |= byte.is_ascii_alphabetic();
                    Self::Plain
                }
                Self::CodeUnit { digits, code } => match char::from(byte).to_digit(16).map(|digit| code * 16 + digit) {
                    Some(code) if digits < 3 => Self::CodeUnit { digits: digits + 1, code },
                    Some(code) => {
                        size.has_escaped_prose |= !(0x21..0x7f).contains(&code);
                        // Two surrogates make four bytes.
                        size.bytes += char::from_u32(code).map_or(2, char::len_utf8) as u64;
                        Self::Plain
                    }
                    None => {
                        *self = Self::Plain;
                        continue;
                    }
                },
            };
            at += 1;
        }
        None
    }
}

/// The text of a string that is written like this, without its quotes.
pub fn unescaped(written: &[u8]) -> Option<String> {
    serde_json::from_slice(&[b"\"", written, b"\""].concat()).ok()
}
