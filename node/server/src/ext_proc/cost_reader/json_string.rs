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

impl JsonString {
    /// Returns where the string's closing quote is, if that is in this chunk. Adds the size of the text in UTF-8 to `text_bytes`.
    pub fn read(&mut self, chunk: &[u8], text_bytes: &mut u64) -> Option<usize> {
        let mut at = 0;
        while let Some(&byte) = chunk.get(at) {
            *self = match *self {
                Self::Plain => {
                    let special = memchr2(b'"', b'\\', &chunk[at..]);
                    *text_bytes += special.unwrap_or(chunk.len() - at) as u64;
                    at += special?;
                    if chunk[at] == b'"' {
                        return Some(at);
                    }
                    Self::AfterBackslash
                }
                Self::AfterBackslash if byte == b'u' => Self::CodeUnit { digits: 0, code: 0 },
                Self::AfterBackslash => {
                    *text_bytes += 1;
                    Self::Plain
                }
                Self::CodeUnit { digits, code } => match char::from(byte).to_digit(16).map(|digit| code * 16 + digit) {
                    Some(code) if digits < 3 => Self::CodeUnit { digits: digits + 1, code },
                    Some(code) => {
                        // Two surrogates make four bytes.
                        *text_bytes += char::from_u32(code).map_or(2, char::len_utf8) as u64;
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
