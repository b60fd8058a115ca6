//! Finds the values at some pointers in a JSON document that arrives in chunks.
//!
//! It parses only the objects and arrays that lead to a pointer. Elsewhere it counts brackets outside of strings, and validates
//! nothing. So any depth needs no stack, and a client cannot hide a cost by making the backend echo an invalid string.

use memchr::memchr2;

use super::cost::{COST_BYTES_MAX, parse_cost};

/// The most bytes that one byte of a key takes in JSON: `\u0061`.
const ESCAPE_BYTES: usize = 6;

pub(super) struct JsonScanner {
    pointers: Vec<Pointer>,
    /// The open objects and arrays that lead to a pointer, so at most as many as the longest has segments.
    path: Vec<Container>,
    state: State,
    /// The start of the current key or scalar, as written. Of a longer one it has `token_bytes_max` bytes, which are too many
    /// for a cost or for a pointer's segment.
    token: Vec<u8>,
    token_bytes_max: usize,
    /// Whether the last byte was the backslash that begins an escape.
    is_escaped: bool,
}

/// What a document has at a pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// No value, or `null`.
    Nothing,
    Cost(u64),
    Unreadable,
}

struct Pointer {
    segments: Vec<Segment>,
    /// How many segments match the position of the value that began last.
    matched: usize,
    found: Found,
}

struct Segment {
    key: String,
    /// The position in an array, if the key is one.
    index: Option<u64>,
}

#[derive(Clone, Copy)]
enum Container {
    Object,
    Array { next_index: u64 },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Expecting(Next),
    Key,
    /// In a number or a literal.
    Scalar,
    /// In a string, inside this many skipped objects and arrays.
    Text(u64),
    /// Inside this many objects and arrays that lead to no pointer.
    Skipping(u64),
    Invalid,
}

/// What may follow after whitespace.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Value,
    ValueOrEnd,
    Key,
    KeyOrEnd,
    Colon,
    CommaOrEnd,
}

const AFTER_VALUE: State = State::Expecting(Next::CommaOrEnd);

impl Found {
    pub fn cost(self) -> Option<u64> {
        if let Self::Cost(cost) = self { Some(cost) } else { None }
    }
}

impl Pointer {
    fn new(text: &str) -> Self {
        let segment = |escaped: &str| Segment {
            key: escaped.replace("~1", "/").replace("~0", "~"),
            index: escaped.parse().ok().filter(|index: &u64| index.to_string() == escaped),
        };
        Self { segments: text.split('/').skip(1).map(segment).collect(), matched: 0, found: Found::Nothing }
    }
}

impl JsonScanner {
    pub fn new<'a>(pointers: impl IntoIterator<Item = &'a str>) -> Self {
        let pointers: Vec<_> = pointers.into_iter().map(Pointer::new).collect();
        let keys = pointers.iter().flat_map(|pointer| &pointer.segments).map(|segment| segment.key.len());
        let token_bytes_max = COST_BYTES_MAX.max(ESCAPE_BYTES * keys.max().unwrap_or(0)) + 1;
        let state = State::Expecting(Next::Value);
        Self { pointers, path: Vec::new(), state, token: Vec::new(), token_bytes_max, is_escaped: false }
    }

    pub fn feed(&mut self, mut chunk: &[u8]) {
        while !chunk.is_empty() {
            let used = match self.state {
                State::Expecting(next) => self.read_structure(next, chunk),
                State::Key => self.read_key(chunk),
                State::Scalar => self.read_scalar(chunk),
                State::Text(depth) => self.skip_text(depth, chunk),
                State::Skipping(depth) => self.skip_containers(depth, chunk),
                State::Invalid => return,
            };
            chunk = &chunk[used..];
        }
    }

    /// Ends the document, and returns whether it is complete.
    pub fn end(&mut self) -> bool {
        self.feed(b" ");
        self.state == AFTER_VALUE && self.path.is_empty()
    }

    /// The value at each pointer. Of duplicate keys the last one counts.
    pub fn values(&self) -> impl Iterator<Item = Found> {
        self.pointers.iter().map(|pointer| pointer.found)
    }

    /// Prepares for the next document.
    pub fn reset(&mut self) {
        self.path.clear();
        (self.state, self.is_escaped) = (State::Expecting(Next::Value), false);
        for pointer in &mut self.pointers {
            (pointer.matched, pointer.found) = (0, Found::Nothing);
        }
    }

    /// Like the other methods for a state, it returns how many bytes it has used.
    fn read_structure(&mut self, next: Next, chunk: &[u8]) -> usize {
        let Some(at) = chunk.iter().position(|byte| !byte.is_ascii_whitespace()) else { return chunk.len() };
        self.token.clear();
        self.state = match (next, chunk[at], self.path.last()) {
            (Next::KeyOrEnd | Next::CommaOrEnd, b'}', Some(Container::Object))
            | (Next::ValueOrEnd | Next::CommaOrEnd, b']', Some(Container::Array { .. })) => {
                self.path.pop();
                AFTER_VALUE
            }
            (Next::CommaOrEnd, b',', Some(Container::Object)) => State::Expecting(Next::Key),
            (Next::CommaOrEnd, b',', Some(Container::Array { .. })) | (Next::Colon, b':', _) => {
                State::Expecting(Next::Value)
            }
            (Next::Key | Next::KeyOrEnd, b'"', _) => State::Key,
            (Next::Value | Next::ValueOrEnd, first, _) if !ends_scalar(first) => self.begin_value(first),
            _ => State::Invalid,
        };
        at + 1
    }

    fn begin_value(&mut self, first: u8) -> State {
        if let Some(Container::Array { next_index }) = self.path.last_mut() {
            let index = std::mem::replace(next_index, *next_index + 1);
            enter(&mut self.pointers, self.path.len(), |segment| segment.index == Some(index));
        }
        let (depth, mut leads_to_pointer) = (self.path.len(), false);
        for pointer in self.pointers.iter_mut().filter(|pointer| pointer.matched == depth) {
            let is_here = pointer.segments.len() == depth;
            pointer.found = if is_here { Found::Unreadable } else { Found::Nothing };
            leads_to_pointer |= !is_here;
        }
        match first {
            b'{' if leads_to_pointer => {
                self.path.push(Container::Object);
                State::Expecting(Next::KeyOrEnd)
            }
            b'[' if leads_to_pointer => {
                self.path.push(Container::Array { next_index: 0 });
                State::Expecting(Next::ValueOrEnd)
            }
            b'{' | b'[' => State::Skipping(1),
            b'"' => State::Text(0),
            _ => {
                self.token.push(first);
                State::Scalar
            }
        }
    }

    fn read_key(&mut self, chunk: &[u8]) -> usize {
        let end = self.closing_quote(chunk);
        self.keep(&chunk[..end.unwrap_or(chunk.len())]);
        let Some(end) = end else { return chunk.len() };
        let unescaped;
        let key = if self.token.contains(&b'\\') {
            unescaped = serde_json::from_slice::<String>(&[b"\"", &self.token[..], b"\""].concat());
            unescaped.as_ref().ok().map(String::as_bytes)
        } else {
            Some(&self.token[..])
        };
        enter(&mut self.pointers, self.path.len(), |segment| key == Some(segment.key.as_bytes()));
        self.state = State::Expecting(Next::Colon);
        end + 1
    }

    fn read_scalar(&mut self, chunk: &[u8]) -> usize {
        let end = chunk.iter().position(|byte| ends_scalar(*byte));
        self.keep(&chunk[..end.unwrap_or(chunk.len())]);
        let Some(end) = end else { return chunk.len() };
        let depth = self.path.len();
        for pointer in self.pointers.iter_mut().filter(|it| it.matched == depth && it.segments.len() == depth) {
            pointer.found = match &self.token[..] {
                // `[DONE]` ends the streams of many LLM APIs, and looks like an array.
                b"null" | b"DONE" => Found::Nothing,
                text => parse_cost(text).map_or(Found::Unreadable, Found::Cost),
            };
        }
        self.state = AFTER_VALUE;
        end
    }

    fn skip_text(&mut self, depth: u64, chunk: &[u8]) -> usize {
        let Some(end) = self.closing_quote(chunk) else { return chunk.len() };
        self.state = if depth == 0 { AFTER_VALUE } else { State::Skipping(depth) };
        end + 1
    }

    fn skip_containers(&mut self, mut depth: u64, chunk: &[u8]) -> usize {
        for (at, byte) in chunk.iter().enumerate() {
            match byte {
                b'{' | b'[' => depth += 1,
                b'}' | b']' if depth > 1 => depth -= 1,
                b'}' | b']' | b'"' => {
                    self.state = if *byte == b'"' { State::Text(depth) } else { AFTER_VALUE };
                    return at + 1;
                }
                _ => {}
            }
        }
        self.state = State::Skipping(depth);
        chunk.len()
    }

    /// Where the current string ends, if it does in this chunk.
    fn closing_quote(&mut self, chunk: &[u8]) -> Option<usize> {
        let mut at = usize::from(std::mem::take(&mut self.is_escaped));
        while let Some(rest) = chunk.get(at..) {
            at += memchr2(b'"', b'\\', rest)?;
            if chunk[at] == b'"' {
                return Some(at);
            }
            at += 2;
        }
        self.is_escaped = true;
        None
    }

    fn keep(&mut self, bytes: &[u8]) {
        let space = self.token_bytes_max.saturating_sub(self.token.len());
        self.token.extend_from_slice(&bytes[..bytes.len().min(space)]);
    }
}

/// Moves the pointers to the next member of the container at `depth`, which is 1 for the outermost.
fn enter(pointers: &mut [Pointer], depth: usize, is_member: impl Fn(&Segment) -> bool) {
    let outer = depth.saturating_sub(1);
    for pointer in pointers.iter_mut().filter(|pointer| pointer.matched >= outer) {
        pointer.matched = if pointer.segments.get(outer).is_some_and(&is_member) { depth } else { outer };
    }
}

fn ends_scalar(byte: u8) -> bool {
    matches!(byte, b',' | b':' | b']' | b'}') || byte.is_ascii_whitespace()
}
