//! Reads the body of a request to a model while it streams: estimates its tokens, and sees its model and whether it runs in the background.

use super::BYTES_PER_TOKEN;
use super::providers::FILE_KEYS;
use crate::ext_proc::cost_reader::{JsonString, TextSize, unescaped};

/// Enough for each key that matters, even if all of it is escaped.
const KEY_BYTES_MAX: usize = 128;

#[derive(Default)]
pub(super) struct Prompt {
    form: Form,
    body_bytes: u64,
    text_bytes: u64,
    depth: u64,
    /// The last byte outside of strings that is not whitespace.
    previous: u8,
    /// The string that is being read, or else the last one.
    string: Text,
    /// The key that came last.
    key: Key,
    is_background: bool,
    stream: StreamOption,
    has_file: bool,
    model: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Form {
    /// Backends ignore the content type, so only the first byte shows the format.
    #[default]
    Unknown,
    Json,
    InString(JsonString),
    Other,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum StreamOption {
    #[default]
    Off,
    On,
    /// The first JSON value has ended without it. Some backends ignore what follows.
    Missing,
}

#[derive(Default)]
struct Text {
    /// As written.
    start: Vec<u8>,
    size: TextSize,
    is_left_out: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Key {
    #[default]
    Other,
    OfFile,
    Background,
    Stream,
    Model,
}

impl Prompt {
    pub fn feed(&mut self, mut chunk: &[u8]) {
        self.body_bytes += chunk.len() as u64;
        while let Some((&byte, rest)) = chunk.split_first() {
            chunk = match self.form {
                Form::Other => return,
                Form::InString(string) => self.read_string(string, chunk),
                Form::Unknown if super::may_precede_json(byte) => rest,
                Form::Unknown => {
                    self.form = if byte == b'{' { Form::Json } else { Form::Other };
                    chunk
                }
                Form::Json => {
                    self.read_structure(byte);
                    rest
                }
            };
        }
    }

    /// Returns the rest of the chunk.
    fn read_string<'a>(&mut self, mut reader: JsonString, chunk: &'a [u8]) -> &'a [u8] {
        let end = reader.read(chunk, &mut self.string.size);
        let piece = &chunk[..end.unwrap_or(chunk.len())];
        let string = &mut self.string;
        string.start.extend_from_slice(&piece[..piece.len().min(KEY_BYTES_MAX - string.start.len())]);
        // Tools and documents have text under these keys too.
        string.is_left_out =
            string.is_left_out && !string.size.has_escaped_prose && piece.is_ascii() && !piece.contains(&b' ');
        self.form = if end.is_some() { Form::Json } else { Form::InString(reader) };
        end.map_or(&[], |end| &chunk[end + 1..])
    }

    fn read_structure(&mut self, byte: u8) {
        if byte.is_ascii_whitespace() {
            return;
        }
        // Backends take much for true, such as `1` and `"yes"`.
        self.is_background |=
            self.previous == b':' && self.key == Key::Background && !matches!(byte, b'f' | b'n' | b'0');
        if self.previous == b':' && self.key == Key::Stream && self.stream != StreamOption::Missing {
            self.stream = if byte == b't' { StreamOption::On } else { StreamOption::Off };
        }
        self.has_file |= self.key == Key::OfFile && self.previous == b'"' && byte != b':' && self.string.is_left_out;
        if self.key == Key::Model && self.previous == b'"' && byte != b':' {
            self.model = unescaped(&self.string.start).unwrap_or_default();
        }
        match byte {
            // It is UTF-16.
            0 => self.form = Form::Other,
            b'"' => {
                self.text_bytes += self.string.text_bytes();
                self.string.start.clear();
                (self.string.size, self.string.is_left_out) = (TextSize::default(), self.key == Key::OfFile);
                self.form = Form::InString(JsonString::default());
            }
            b':' => self.end_key(),
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            // A prompt can be a list of tokens.
            b'0'..=b'9' if matches!(self.previous, b'[' | b',') => self.text_bytes += BYTES_PER_TOKEN,
            _ => {}
        }
        if self.depth == 0 && self.stream == StreamOption::Off {
            self.stream = StreamOption::Missing;
        }
        self.previous = byte;
    }

    fn end_key(&mut self) {
        let written = &self.string.start;
        let unescaped = written.contains(&b'\\').then(|| unescaped(written)).flatten();
        self.key = match unescaped.as_ref().map_or(&written[..], String::as_bytes) {
            b"model" if self.depth == 1 => Key::Model,
            b"background" if self.depth == 1 => Key::Background,
            b"stream" if self.depth == 1 => Key::Stream,
            key if FILE_KEYS.iter().any(|name| name.as_bytes() == key) => Key::OfFile,
            _ => Key::Other,
        };
        // The outermost keys name options. Others can be the parameters of a tool, which the model reads.
        self.string.is_left_out = self.depth == 1;
    }

    /// `None` unless the body is JSON.
    pub fn tokens(&self) -> Option<u64> {
        (self.form != Form::Other).then(|| (self.text_bytes + self.string.text_bytes()).div_ceil(BYTES_PER_TOKEN))
    }

    /// Whether the body is JSON, and its estimate has left out no file.
    pub fn is_only_text(&self) -> bool {
        self.form == Form::Json && !self.has_file
    }

    /// Empty if it names none.
    pub fn model(&self) -> &str {
        &self.model
    }

    pub fn body_bytes(&self) -> u64 {
        self.body_bytes
    }

    /// Whether it has ended without `stream: true`, or cannot be read.
    pub fn may_lack_stream(&self) -> bool {
        self.form == Form::Other || self.stream == StreamOption::Missing
    }

    /// Whether it has `background: true`, with which the response comes before the usage; or cannot be read, and so may have that.
    pub fn may_be_background(&self) -> bool {
        self.is_background || self.form == Form::Other
    }
}

impl Text {
    fn text_bytes(&self) -> u64 {
        if self.is_left_out { 0 } else { self.size.bytes }
    }
}
