//! Makes a streamed completion report its usage: sets `stream_options.include_usage` in a request while that passes.
//!
//! The request may be too large to buffer, and `stream` may come last. So the client's `stream_options` are held back, and
//! written before the closing brace. All other bytes pass in their order.

use std::mem;

use serde_json::{Map, Value, json};

use crate::ext_proc::cost_reader::{JsonString, TextSize, unescaped};
use crate::ext_proc::editor::{Edit, Output};

const OPTIONS: &str = "stream_options";
const INCLUDE_USAGE: &str = "include_usage";
/// A longer key is none of ours, even if all of it is escaped.
const KEY_BYTES_MAX: usize = 96;
/// Larger options pass unchanged, and ours follow them.
pub(super) const OPTIONS_BYTES_MAX: usize = 1024;
/// How `stream` is turned off. Backends take much else for true, such as `1` and `"yes"`.
const FALSE: [&[u8]; 4] = [b":false", b":null", b":0", b":\"false\""];

#[derive(Default)]
pub struct UsageAsker {
    part: Part,
    /// Of the objects and arrays in the current member.
    depth: u64,
    string: Option<JsonString>,
    /// The current key, or the current member if that has the options.
    held: Vec<u8>,
    /// The start of the member `stream` after its key, without whitespace.
    stream_value: Vec<u8>,
    /// The member with the client's options, if they do not ask for the usage.
    options: Vec<u8>,
    is_stream: bool,
    /// Whether the body is not a JSON object, which a lenient backend may still accept.
    is_unreadable: bool,
    asking: Asking,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Part {
    #[default]
    Start,
    BeforeKey,
    Key,
    Value(Member),
    /// The rest passes unchanged.
    Rest,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Member {
    Stream,
    Options,
    Other,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Asking {
    #[default]
    NotYet,
    ByClient,
    ByNode,
    /// The node stops, so it could not remove the event.
    Never,
}

impl Edit for UsageAsker {
    fn feed(&mut self, mut data: &[u8], output: &mut Output) {
        while let Some(&byte) = data.first() {
            let used = match (self.part, self.string) {
                (Part::Rest, _) => return output.push(data),
                (Part::Key, Some(string)) => self.read_key(string, data, output),
                (Part::Value(_), Some(string)) => {
                    let used = self.read_string(string, data);
                    self.pass(&data[..used], output);
                    used
                }
                (Part::Value(_), None) => self.read_value(data, output),
                _ => {
                    self.read_outside_members(byte, output);
                    1
                }
            };
            data = &data[used..];
        }
    }

    fn is_holding(&self) -> bool {
        !self.held.is_empty() || !self.options.is_empty()
    }

    /// Options can be put back only between two members, so the rest of the request must pass first.
    fn wind_down(&mut self) {
        if self.asking != Asking::ByNode {
            self.asking = Asking::Never;
        }
    }

    fn end(&mut self, output: &mut Output) {
        // Options that are still held belong to a body that is not JSON.
        self.options.clear();
        output.push(&mem::take(&mut self.held));
        self.part = Part::Rest;
    }
}

impl UsageAsker {
    /// Whether the response will have usage for which the client has not asked.
    pub fn has_asked(&self) -> bool {
        self.asking == Asking::ByNode
    }

    /// Whether the request may start a stream that reports no usage, even after the change.
    pub fn has_failed(&self) -> bool {
        let has_not_asked = self.part == Part::Rest && self.is_stream && self.asking == Asking::NotYet;
        has_not_asked || (self.is_unreadable && self.asking != Asking::Never)
    }

    fn read_outside_members(&mut self, byte: u8, output: &mut Output) {
        match (self.part, byte) {
            (Part::Start, b'{') => self.part = Part::BeforeKey,
            (Part::Start, _) if super::may_precede_json(byte) => {}
            (Part::BeforeKey, b'"') => {
                (self.part, self.string) = (Part::Key, Some(JsonString::default()));
                return self.held.push(byte);
            }
            (Part::BeforeKey, _) if byte.is_ascii_whitespace() => {}
            _ => {
                self.is_unreadable = byte != b'}';
                self.end(output);
            }
        }
        output.push(&[byte]);
    }

    /// Like the other methods that read, it returns how many bytes it has used.
    fn read_string(&mut self, mut string: JsonString, data: &[u8]) -> usize {
        let end = string.read(data, &mut TextSize::default());
        self.string = end.is_none().then_some(string);
        end.map_or(data.len(), |end| end + 1)
    }

    fn read_key(&mut self, string: JsonString, data: &[u8], output: &mut Output) -> usize {
        let used = self.read_string(string, data);
        let member = if self.held.len() + used > KEY_BYTES_MAX {
            output.push(&mem::take(&mut self.held));
            output.push(&data[..used]);
            Member::Other
        } else {
            self.held.extend_from_slice(&data[..used]);
            if self.string.is_some() {
                return used;
            }
            match unescaped(&self.held[1..self.held.len() - 1]).as_deref() {
                Some(key) if is_like(key, OPTIONS) => Member::Options,
                Some(key) if is_like(key, "stream") => Member::Stream,
                _ => Member::Other,
            }
        };
        if member != Member::Options {
            output.push(&mem::take(&mut self.held));
        }
        self.part = Part::Value(member);
        used
    }

    fn read_value(&mut self, data: &[u8], output: &mut Output) -> usize {
        for (at, &byte) in data.iter().enumerate() {
            match byte {
                b',' | b'}' if self.depth == 0 => {
                    self.pass(&data[..at], output);
                    self.end_member(byte, output);
                    return at + 1;
                }
                b'"' => {
                    self.string = Some(JsonString::default());
                    self.pass(&data[..=at], output);
                    return at + 1;
                }
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
        }
        self.pass(data, output);
        data.len()
    }

    /// Takes a piece of a member after its key.
    fn pass(&mut self, piece: &[u8], output: &mut Output) {
        match self.part {
            Part::Value(Member::Options) if self.held.len() + piece.len() <= OPTIONS_BYTES_MAX => {
                return self.held.extend_from_slice(piece);
            }
            Part::Value(Member::Options) => {
                self.options.clear();
                output.push(&mem::take(&mut self.held));
                self.part = Part::Value(Member::Other);
                self.note_options(false);
            }
            Part::Value(Member::Stream) => {
                let space = KEY_BYTES_MAX - self.stream_value.len();
                self.stream_value.extend(piece.iter().filter(|byte| !byte.is_ascii_whitespace()).take(space));
            }
            _ => {}
        }
        output.push(piece);
    }

    /// `end` is the comma or the brace after it.
    fn end_member(&mut self, end: u8, output: &mut Output) {
        let mut has_passed = true;
        match self.part {
            Part::Value(Member::Stream) => self.is_stream |= !FALSE.contains(&&mem::take(&mut self.stream_value)[..]),
            Part::Value(Member::Options) => {
                // Of repeated options the last ones count.
                self.options = mem::take(&mut self.held);
                has_passed = options_of(&self.options).is_some_and(|options| {
                    let mut values = options.iter().filter(|(key, _)| is_like(key, INCLUDE_USAGE));
                    options.contains_key(INCLUDE_USAGE) && values.all(|(_, value)| value == true)
                });
                self.note_options(has_passed);
                if has_passed {
                    output.push(&mem::take(&mut self.options));
                }
            }
            _ => {}
        }
        if end == b'}' {
            return self.close(has_passed, output);
        }
        if has_passed {
            output.push(b",");
        } else {
            output.note_change();
        }
        self.part = Part::BeforeKey;
    }

    fn note_options(&mut self, ask_for_usage: bool) {
        if self.asking != Asking::Never {
            self.asking = if ask_for_usage { Asking::ByClient } else { Asking::NotYet };
        }
    }

    fn close(&mut self, needs_comma: bool, output: &mut Output) {
        let mut member = mem::take(&mut self.options);
        if self.is_stream
            && self.asking == Asking::NotYet
            && let Some(mut options) = options_of(&member)
        {
            options.retain(|key, _| !is_like(key, INCLUDE_USAGE));
            options.insert(INCLUDE_USAGE.to_owned(), true.into());
            (member, self.asking) = (format!("\"{OPTIONS}\":{}", json!(options)).into_bytes(), Asking::ByNode);
        }
        if !member.is_empty() {
            output.note_change();
            output.push(if needs_comma { &b","[..] } else { &[] });
            output.push(&member);
        }
        output.push(b"}");
        self.part = Part::Rest;
    }
}

/// Whether a backend may take the key for `name`. Those in Go ignore the case, and take the long s for an s.
pub(super) fn is_like(key: &str, name: &str) -> bool {
    key.chars().map(|it| if it == 'ſ' { 's' } else { it.to_ascii_lowercase() }).eq(name.chars())
}

/// The options in a member, which may be empty. `None` if they are invalid.
fn options_of(member: &[u8]) -> Option<Map<String, Value>> {
    let mut object: Map<String, Value> = serde_json::from_slice(&[b"{", member, b"}"].concat()).ok()?;
    match object.remove(OPTIONS) {
        Some(Value::Object(options)) => Some(options),
        None | Some(Value::Null) => Some(Map::new()),
        Some(_) => None,
    }
}
