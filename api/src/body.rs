//! Parses the JSON body of a request, as programs in any language write it.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, Error, IgnoredAny};
use serde::de::{MapAccess, SeqAccess, Visitor};

use crate::error::FieldError;
use crate::text;
use crate::tree::whole_number;

/// By how much a body may grow when it is rewritten.
const GROWTH_BYTES_MAX: usize = 64 << 10;

/// Parses a JSON body. A field that is `null` is absent, and `2.0` is 2. The error names the invalid field, in plain words.
///
/// # Errors
/// The body is not valid JSON, or a field is missing, unknown or invalid.
pub fn parse_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, FieldError> {
    // Nearly all bodies need none of the steps below, which allocate for each field.
    // Checking all of the text at once is faster than checking each of its strings.
    if let Ok(Ok(value)) = str::from_utf8(body).map(serde_json::from_str) {
        return Ok(value);
    }
    let text = text::decode(body).map_err(|error| FieldError::new("", format!("the body {error}")))?;
    let rewritten = rewrite(&text);
    let mut reader = serde_json::Deserializer::from_slice(rewritten.as_deref().unwrap_or(text.as_bytes()));
    let value = serde_path_to_error::deserialize(&mut reader).map_err(|e| FieldError::from_serde(&e))?;
    reader.end().map_err(|e| FieldError::new("", e.to_string()))?;
    Ok(value)
}

/// The same JSON without fields that are `null`, and with whole numbers as integers. `None` if it has neither, or is
/// invalid. A tree would take many times the memory.
fn rewrite(json: &str) -> Option<Vec<u8>> {
    let mut copy = RewrittenJson { json: Vec::with_capacity(json.len() + GROWTH_BYTES_MAX), differs: false };
    let mut reader = serde_json::Deserializer::from_str(json);
    copy.deserialize(&mut reader).and_then(|()| reader.end()).ok()?;
    copy.differs.then_some(copy.json)
}

struct RewrittenJson {
    json: Vec<u8>,
    differs: bool,
}

impl RewrittenJson {
    fn write<E: Error>(&mut self, value: impl serde::Serialize) -> Result<(), E> {
        serde_json::to_writer(&mut self.json, &value).map_err(E::custom)
    }

    fn close(&mut self, bracket: u8) {
        self.json.pop_if(|last| *last == b',');
        self.json.push(bracket);
    }
}

impl<'de> DeserializeSeed<'de> for &mut RewrittenJson {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut RewrittenJson {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.write(())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        self.write(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.write(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.write(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        let Some(whole) = whole_number(value) else { return self.write(value) };
        self.differs = true;
        // `1e15` grows. No valid body has so many such numbers.
        if self.json.capacity() - self.json.len() < GROWTH_BYTES_MAX / 2 {
            return Err(E::custom("too many large numbers"));
        }
        self.write(whole)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<(), E> {
        self.write(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.json.push(b'[');
        while items.next_element_seed(&mut *self)?.is_some() {
            self.json.push(b',');
        }
        self.close(b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        // JavaScript writes a number that it could not compute as `null`. Such a cost must be refused, not left out.
        let keeps_null = self.json.ends_with(br#""costs":"#);
        self.json.push(b'{');
        let mut start = self.json.len();
        while fields.next_key_seed(&mut *self)?.is_some() {
            self.json.push(b':');
            fields.next_value_seed(&mut *self)?;
            if self.json.ends_with(b":null") && !keeps_null {
                self.json.truncate(start);
                self.differs = true;
            } else {
                self.json.push(b',');
            }
            start = self.json.len();
        }
        self.close(b'}');
        Ok(())
    }
}

/// Parses a list, and keeps at most `max` items in memory.
pub(crate) struct BoundedList<T> {
    pub max: usize,
    /// Completes "must be …".
    pub expected: &'static str,
    /// The message for a longer list, from its length.
    pub too_long: fn(usize) -> String,
    pub item: PhantomData<T>,
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for BoundedList<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
        // Most lists have one item, and thousands of them wait in memory for their decisions.
        let mut list = Vec::with_capacity(1);
        while list.len() < self.max {
            let Some(item) = items.next_element()? else { return Ok(list) };
            list.push(item);
        }
        let mut length = list.len();
        while items.next_element::<IgnoredAny>()?.is_some() {
            length += 1;
        }
        if length > self.max { Err(A::Error::custom((self.too_long)(length))) } else { Ok(list) }
    }
}
