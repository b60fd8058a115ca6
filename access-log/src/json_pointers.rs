//! Finds the values at some JSON pointers. It skips all others, because building a tree of each line would be slow.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde::Deserializer as _;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

#[derive(Clone, Copy)]
pub struct PointerId(usize);

/// The pointers as a tree, with the place of each in the last document.
#[derive(Default)]
pub struct Pointers {
    top: Vec<Step>,
    places: Vec<Option<Range<usize>>>,
}

struct Step {
    name: String,
    id: PointerId,
    next: Vec<Step>,
}

impl Pointers {
    /// `pointer` begins with a slash.
    pub fn add(&mut self, pointer: &str) -> PointerId {
        let mut steps = &mut self.top;
        let mut id = PointerId(0);
        for name in pointer.split('/').skip(1) {
            let name = name.replace("~1", "/").replace("~0", "~");
            let at = steps.iter().position(|step| step.name == name).unwrap_or(steps.len());
            if at == steps.len() {
                steps.push(Step { name, id: PointerId(self.places.len()), next: Vec::new() });
                self.places.push(None);
            }
            id = steps[at].id;
            steps = &mut steps[at].next;
        }
        id
    }

    /// Returns whether `document` is a JSON object or list.
    pub fn locate(&mut self, document: &[u8]) -> bool {
        self.places.fill(None);
        let text = text_of_same_length(document);
        Search { steps: &self.top, document: &text, places: &mut self.places }.run(&text).is_ok()
    }

    /// The text of a string, number or boolean in the document that was located last. That of `null` is empty.
    pub fn value<'a>(&self, id: PointerId, document: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        match document.get(self.places.get(id.0)?.clone()?)? {
            [b'{' | b'[', ..] => None,
            b"null" => Some(Cow::default()),
            string @ [b'"', ..] => StringBytes.deserialize(&mut Deserializer::from_slice(string)).ok(),
            other => Some(other.into()),
        }
    }
}

/// Gateways copy bytes that are not UTF-8 into their JSON. These are masked for the search, and values come from the original.
fn text_of_same_length(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.into();
    }
    bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().map(|_| '?'))).collect()
}

/// Searches one object or list.
struct Search<'a> {
    steps: &'a [Step],
    document: &'a str,
    places: &'a mut [Option<Range<usize>>],
}

impl Search<'_> {
    fn run(self, text: &str) -> serde_json::Result<()> {
        let mut deserializer = Deserializer::from_str(text);
        deserializer.deserialize_any(self)?;
        deserializer.end()
    }

    fn record(&mut self, step: &Step, value: &RawValue) -> serde_json::Result<()> {
        let text = value.get();
        let start = text.as_ptr().addr() - self.document.as_ptr().addr();
        self.places[step.id.0] = Some(start..start + text.len());
        if step.next.is_empty() || !text.starts_with(['{', '[']) {
            return Ok(());
        }
        Search { steps: &step.next, document: self.document, places: self.places }.run(text)
    }
}

impl<'de> Visitor<'de> for Search<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key_seed(StringBytes)? {
            if let Some(step) = self.steps.iter().find(|step| step.name.as_bytes() == &*name) {
                self.record(step, map.next_value()?).map_err(serde::de::Error::custom)?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<(), A::Error> {
        let mut index = 0_usize;
        while let Some(value) = list.next_element()? {
            if let Some(step) = self.steps.iter().find(|step| step.name.parse() == Ok(index)) {
                self.record(step, value).map_err(serde::de::Error::custom)?;
            }
            index += 1;
        }
        Ok(())
    }
}

/// Reads a string that need not be UTF-8.
struct StringBytes;

impl<'de> DeserializeSeed<'de> for StringBytes {
    type Value = Cow<'de, [u8]>;

    fn deserialize<D: serde::Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_bytes(self)
    }
}

impl<'de> Visitor<'de> for StringBytes {
    type Value = Cow<'de, [u8]>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string")
    }

    fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Self::Value, E> {
        Ok(bytes.into())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Self::Value, E> {
        Ok(bytes.to_vec().into())
    }
}
