//! Parses text to trees. Time and memory are bounded for any text, and what is beyond a bound is refused before a tree
//! is built.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_yaml::{Mapping, Value};

use crate::error::{EMPTY_BODY, FieldError, quoted};
use crate::text::decode;

/// Maximum size of a policy's body, and of a file of policies: 1 MiB.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// Maximum size of the body of a set of policies: 16 MiB.
pub const SET_BYTES_MAX: usize = 16 << 20;
pub const DOCUMENTS_MAX: usize = 10_000;
/// The YAML parser checks all open brackets again for each token, and all directives for each directive. With this many
/// in one document it takes well under a second. The largest policy has fewer.
const BRACKETS_MAX: usize = 10_000;

/// The YAML parser holds a whole document in memory, at about 100 bytes for each value. The largest policy has fewer items
/// of lists and objects, and so has a list of policies of [`TEXT_BYTES_MAX`].
const ITEMS_MAX: usize = 120_000;
/// Lists that begin in one line, as in `- - a`. The parser has the same bound, but notices it only afterwards.
const DEPTH_MAX: usize = 128;

/// Visits the documents of a file that are not empty, each with its number from 1. Like `kubectl`, this reads JSON by the
/// rules of JSON, also several objects in a row.
///
/// # Errors
/// The first error of syntax or size, with the number of its document if it has one.
pub(crate) fn documents(
    bytes: &[u8],
    must_be_json: bool,
    mut visit: impl FnMut(usize, Value),
) -> Result<(), (Option<usize>, FieldError)> {
    let text = text_of(bytes, TEXT_BYTES_MAX).map_err(|error| (None, error))?;
    let is_json = || serde_json::Deserializer::from_str(&text).into_iter::<IgnoredAny>().all(|value| value.is_ok());
    let budget = || Budget::new(text.len());
    let thousands = dotted_thousands(&text);
    let (mut json, mut yaml);
    let all: &mut dyn Iterator<Item = Result<Value, FieldError>> =
        if must_be_json || (text.trim_start().starts_with(['{', '[']) && is_json()) {
            check_json_items(&text).map_err(|error| (None, error))?;
            let mut reader = serde_json::Deserializer::from_str(&text);
            json = std::iter::from_fn(move || {
                reader.end().is_err().then(|| Tree(&budget()).deserialize(&mut reader).map_err(|e| invalid_json(&e)))
            });
            &mut json
        } else {
            check_yaml_items(&text).map_err(|error| (None, error))?;
            yaml = serde_yaml::Deserializer::from_str(&text).map(|document| {
                let budget = Budget { thousands, ..budget() };
                Tree(&budget).deserialize(document).map_err(|error| invalid_yaml(&error, &text))
            });
            &mut yaml
        };
    for (number, document) in (1..).zip(all) {
        if number > DOCUMENTS_MAX {
            let message = format!("is one of more than {DOCUMENTS_MAX} documents; split the text");
            return Err((Some(number), FieldError::new("", message)));
        }
        match document.map_err(|error| (Some(number), error))? {
            Value::Null => {}
            value => visit(number, value),
        }
    }
    Ok(())
}

/// Checks that parsing a YAML text takes bounded time and memory, also with its aliases expanded.
///
/// # Errors
/// The first error of syntax or size.
pub fn check_yaml(bytes: &[u8]) -> Result<(), FieldError> {
    documents(bytes, false, |_, _| ()).map_err(|(_, error)| error)
}

/// The tree of a YAML text with one document. Empty documents are ignored.
pub(crate) fn yaml_value(body: &[u8]) -> Result<Value, FieldError> {
    let mut found = Value::Null;
    let mut count = 0;
    documents(body, false, |_, document| (found, count) = (document, count + 1)).map_err(|(_, error)| error)?;
    if count > 1 {
        return Err(FieldError::new("", "contains more than one document; send one per request"));
    }
    Ok(found)
}

pub(crate) fn json_value(body: &[u8], bytes_max: usize) -> Result<Value, FieldError> {
    let text = json_text(body, bytes_max)?;
    check_json_items(&text)?;
    let mut reader = serde_json::Deserializer::from_str(&text);
    let value = Tree(&Budget::new(text.len())).deserialize(&mut reader);
    value.and_then(|value| reader.end().map(|()| value)).map_err(|error| invalid_json(&error))
}

pub(crate) fn json_text(body: &[u8], bytes_max: usize) -> Result<Cow<'_, str>, FieldError> {
    Some(text_of(body, bytes_max)?)
        .filter(|text| !text.trim().is_empty())
        .ok_or_else(|| FieldError::new("", EMPTY_BODY))
}

/// The number as an integer, if it is one and no digits were lost. Some languages write every number as `2.0` or `1e6`.
#[expect(clippy::cast_possible_truncation, reason = "the number is whole and small enough")]
pub(crate) fn whole_number(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < 2_f64.powi(53)).then_some(number as i64)
}

/// Whether a limit is written like `5.000`, which is five thousand in many countries. The parser reports only the number 5.
fn dotted_thousands(text: &str) -> bool {
    let values = ["limit:", "burst:"].into_iter().flat_map(|key| text.split(key).skip(1));
    values
        .filter_map(|value| value.trim_start().trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix(".000"))
        .any(|rest| !rest.starts_with('0'))
}

fn text_of(bytes: &[u8], bytes_max: usize) -> Result<Cow<'_, str>, FieldError> {
    check_size(bytes.len(), bytes_max)?;
    decode(bytes).map_err(|error| FieldError::new("", error.to_string()))
}

pub(crate) fn invalid_json(error: &serde_json::Error) -> FieldError {
    FieldError::new("", format!("is not valid JSON: {error}"))
}

fn invalid_yaml(error: &serde_yaml::Error, text: &str) -> FieldError {
    let number = error.location().map_or(0, |location| location.line());
    let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default();
    if line.trim_start_matches(' ').starts_with('\t') {
        return FieldError::new("", format!("is not valid YAML: line {number} is indented with a tab; use spaces"));
    }
    FieldError::new("", format!("is not valid YAML: {error}"))
}

fn check_size(bytes: usize, bytes_max: usize) -> Result<(), FieldError> {
    if bytes > bytes_max {
        return Err(FieldError::new("", format!("has more than {bytes_max} bytes; split it")));
    }
    Ok(())
}

fn too_many(max: usize, what: &str) -> FieldError {
    FieldError::new("", format!("contains a document with more than {max} {what}; split it"))
}

fn check_yaml_items(text: &str) -> Result<(), FieldError> {
    let mut brackets = 0;
    let mut items = 0;
    // All line breaks of YAML 1.1.
    for line in text.split(['\n', '\u{85}', '\u{2028}', '\u{2029}']) {
        // No bracket stays open across the start of a document.
        if line == "---" || line.starts_with("--- ") || line.starts_with("---\t") {
            (brackets, items) = (0, 0);
        }
        brackets += line.matches(['[', '{']).count() + usize::from(line.starts_with('%'));
        let depth = line.split_ascii_whitespace().take_while(|word| matches!(*word, "-" | "?" | ":")).count();
        items += line.matches(',').count() + depth.max(usize::from(line.contains(':')));
        if brackets > BRACKETS_MAX {
            return Err(too_many(BRACKETS_MAX, "opening brackets"));
        } else if depth > DEPTH_MAX {
            return Err(too_many(DEPTH_MAX, "levels"));
        } else if items > ITEMS_MAX {
            return Err(too_many(ITEMS_MAX, "items"));
        }
    }
    Ok(())
}

fn check_json_items(text: &str) -> Result<(), FieldError> {
    let mut bytes = text.bytes();
    let mut is_string = false;
    let mut items = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_string = !is_string,
            b'\\' => _ = bytes.next(),
            b',' | b'[' if !is_string => items += 1,
            _ => {}
        }
    }
    if items > ITEMS_MAX { Err(too_many(ITEMS_MAX, "items")) } else { Ok(()) }
}

/// The remaining budget for a tree. Without aliases a tree never costs more than its text, apart from a few nodes. With
/// aliases a short text could expand to an endless tree.
struct Budget {
    left: Cell<usize>,
    /// Whether the text has [`dotted_thousands`].
    thousands: bool,
}

impl Budget {
    fn new(text_bytes: usize) -> Self {
        Self { left: Cell::new(text_bytes.saturating_mul(4).saturating_add(4096)), thousands: false }
    }

    fn spend<E: Error>(&self, cost: usize) -> Result<(), E> {
        let left = self.left.get().checked_sub(cost);
        self.left.set(left.ok_or_else(|| E::custom("its aliases expand to too much data; write the values out"))?);
        Ok(())
    }
}

const TOO_MANY_DIGITS: &str = "has too many digits for a number; put it in quotes if it is a name";

/// Parses a [`Value`] within a budget, resolves merge keys (`<<`), and rejects duplicate keys.
struct Tree<'a>(&'a Budget);

impl<'de> DeserializeSeed<'de> for Tree<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        // What a node costs in addition to its text.
        self.0.spend(1)?;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Tree<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value without custom tags")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    /// The YAML parser calls this for a document without content.
    fn visit_none<E: Error>(self) -> Result<Value, E> {
        self.visit_unit()
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<Value, E> {
        Err(E::custom(format!("{value} {TOO_MANY_DIGITS}")))
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Value, E> {
        Err(E::custom(format!("{value} {TOO_MANY_DIGITS}")))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        match whole_number(value) {
            Some(whole @ 1..1000) if self.0.thousands => {
                Err(E::custom(format!("{whole}.000 may mean {whole} or {whole}000; write it without a point")))
            }
            whole => Ok(whole.map_or_else(|| value.into(), Value::from)),
        }
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        self.0.spend(value.len())?;
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut sequence = Vec::new();
        while let Some(item) = items.next_element_seed(Tree(self.0))? {
            sequence.push(item);
        }
        Ok(Value::Sequence(sequence))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut mapping = Mapping::new();
        while let Some(key) = entries.next_key_seed(Tree(self.0))? {
            let name = match key {
                Value::String(name) => name,
                // As in the ports of other objects.
                Value::Number(number) => number.to_string(),
                Value::Bool(value) => value.to_string(),
                _ => return Err(A::Error::custom("a key is not a string; put it in quotes")),
            };
            if name.starts_with('\u{a0}') {
                return Err(A::Error::custom(format!(
                    "{} is indented with no-break spaces; use spaces",
                    quoted(&name)
                )));
            }
            if mapping.contains_key(&name) {
                return Err(A::Error::custom(format!("{} is a duplicate; keep one of them", quoted(&name))));
            }
            let value = entries.next_value_seed(Tree(self.0))?;
            mapping.insert(name.into(), value);
        }
        let merged = match mapping.shift_remove("<<") {
            Some(Value::Sequence(several)) => several,
            one => one.into_iter().collect(),
        };
        for defaults in merged {
            let Value::Mapping(defaults) = defaults else { return Err(A::Error::custom("<< must name an object")) };
            for (key, value) in defaults {
                mapping.entry(key).or_insert(value);
            }
        }
        Ok(Value::Mapping(mapping))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn yaml_error(text: &str) -> String {
        yaml_value(text.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn yaml_that_would_expand_without_end_is_refused() {
        let laugh = |i: usize| format!("a{i}: &a{i} [{}]\n", vec![format!("*a{}", i - 1); 9].join(","));
        let laughs = format!("a0: &a0 [x,x,x]\n{}", (1..30).map(laugh).collect::<Vec<_>>().concat());
        let squared = format!("a: &a [{}]\nb: [{}]", "x,".repeat(50_000), "*a,".repeat(50_000));
        let long_scalar = format!("a: &a {}\nb: [{}]", "x".repeat(400_000), "*a,".repeat(100_000));
        for (text, words) in [
            (laughs, "its aliases expand to too much data"),
            (squared, "its aliases expand to too much data"),
            (long_scalar, "its aliases expand to too much data"),
            ("&a [*a, *a]".to_owned(), "recursion limit exceeded"),
            ("- ".repeat(1 << 19), "more than 128 levels"),
            ("? ".repeat(1 << 19), "more than 128 levels"),
            ("- a\n".repeat(200_000), "more than 120000 items"),
            (format!("[{}]", "a,".repeat(200_000)), "more than 120000 items"),
            ("{a: ".repeat(2_000), "recursion limit exceeded"),
            ("{a: ".repeat(1 << 18), "more than 10000 opening brackets"),
            ("{a: ']', b: ".repeat(80_000), "more than 10000 opening brackets"),
            ("[a,\n---x,".repeat(80_000), "more than 10000 opening brackets"),
            ("%TAG !a! x\n".repeat(90_000), "more than 10000 opening brackets"),
            ("%TAG !a! x\u{85}".repeat(80_000), "more than 10000 opening brackets"),
            ("a".repeat(10 << 20), "has more than 1048576 bytes"),
        ] {
            let start: String = text.chars().take(20).collect();
            let error = yaml_error(&text);
            assert!(error.contains(words), "{start}: {error}");
        }
    }

    #[test]
    fn invalid_yaml_is_refused_with_the_position() {
        for (text, words) in [
            ("a: b: c", "is not valid YAML: mapping values are not allowed in this context at line 1 column 5"),
            ("a:\n\tb: 1", "is not valid YAML: line 2 is indented with a tab; use spaces"),
            ("a:\n\u{a0}\u{a0}b: 1", "is indented with no-break spaces; use spaces"),
            (
                "a: 12345678901234567890123",
                "a: 12345678901234567890123 has too many digits for a number; put it in quotes",
            ),
            ("a: 1\na: 2", r#""a" is a duplicate; keep one of them"#),
            ("{[1]: 2}", "a key is not a string; put it in quotes"),
            ("a: 1\n---\nb: 2", "contains more than one document; send one per request"),
            ("a: !mine 1", "without custom tags"),
        ] {
            assert!(yaml_error(text).contains(words), "{text}: {}", yaml_error(text));
        }
        assert!(yaml_value(b"a: \xff").unwrap_err().to_string().starts_with("is not UTF-8"));
    }

    #[test]
    fn invalid_json_is_refused_with_the_position() {
        for (text, words) in [
            ("", "the body is empty"),
            (" \n", "the body is empty"),
            ("{", "is not valid JSON: EOF while parsing an object at line 1 column 1"),
            (r#"{"a":1,}"#, "is not valid JSON: trailing comma at line 1 column 8"),
            (r#"{"a":1} x"#, "is not valid JSON: trailing characters"),
            (r#"{"a":1,"a":2}"#, r#""a" is a duplicate"#),
        ] {
            let error = json_value(text.as_bytes(), 100).unwrap_err().to_string();
            assert!(error.contains(words), "{text}: {error}");
        }
        assert!(
            json_value("[".repeat(100_000).as_bytes(), 100_000)
                .unwrap_err()
                .to_string()
                .contains("recursion limit exceeded")
        );
        assert!(json_value(&[b' '; 101], 100).unwrap_err().to_string().contains("has more than 100 bytes"));
    }

    #[test]
    fn yaml_with_aliases_anchors_and_empty_documents_is_read() {
        let value = yaml_value(b"# first\n---\na: &x [1, -1, 1.5, null, true, text]\nb: *x\n---\n# last\n").unwrap();
        assert_eq!(value["a"], value["b"]);
        assert_eq!(value["a"][5], Value::from("text"));
    }
}
