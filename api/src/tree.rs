//! Parses text to trees. Time and memory are bounded for any text: memory by a few times the text's size.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_yaml::{Mapping, Value};

use crate::error::{EMPTY_BODY, FieldError, quoted};

/// Maximum size of a policy's body, and of a file of policies: 1 MiB.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// Maximum size of the body of a set of policies: 16 MiB.
pub const SET_BYTES_MAX: usize = 16 << 20;
pub const DOCUMENTS_MAX: usize = 10_000;
/// The YAML parser checks all open brackets again for each token, and all directives for each directive. With this many
/// in one document it takes well under a second. The largest policy has fewer.
const BRACKETS_MAX: usize = 10_000;

/// The documents of a YAML text in order, empty ones as `Null`. The caller must stop at the first error.
///
/// # Errors
/// The text is too long, or a document has too many opening brackets or directives.
pub(crate) fn yaml_documents(text: &str) -> Result<impl Iterator<Item = Result<Value, FieldError>>, FieldError> {
    check_size(text.len(), TEXT_BYTES_MAX)?;
    check_brackets(text)?;
    Ok(serde_yaml::Deserializer::from_str(text).enumerate().map(move |(i, document)| {
        if i >= DOCUMENTS_MAX {
            return Err(FieldError::new("", format!("is one of more than {DOCUMENTS_MAX} documents; split the text")));
        }
        let budget = Budget::new(text.len());
        Tree(&budget).deserialize(document).map_err(|e| FieldError::new("", format!("is not valid YAML: {e}")))
    }))
}

/// The tree of a YAML text with one document. Empty documents are ignored.
pub(crate) fn yaml_value(body: &[u8]) -> Result<Value, FieldError> {
    check_size(body.len(), TEXT_BYTES_MAX)?;
    let text = std::str::from_utf8(body).map_err(|e| FieldError::new("", format!("is not UTF-8: {e}")))?;
    let mut found = Value::Null;
    for document in yaml_documents(text)? {
        let document = document?;
        if !document.is_null() && !found.is_null() {
            return Err(FieldError::new("", "contains more than one document; send one per request"));
        }
        if found.is_null() {
            found = document;
        }
    }
    Ok(found)
}

pub(crate) fn json_value(body: &[u8], bytes_max: usize) -> Result<Value, FieldError> {
    check_size(body.len(), bytes_max)?;
    if body.trim_ascii().is_empty() {
        return Err(FieldError::new("", EMPTY_BODY));
    }
    let invalid = |e: serde_json::Error| FieldError::new("", format!("is not valid JSON: {e}"));
    let budget = Budget::new(body.len());
    let mut reader = serde_json::Deserializer::from_slice(body);
    let value = Tree(&budget).deserialize(&mut reader).map_err(invalid)?;
    reader.end().map_err(invalid)?;
    Ok(value)
}

fn check_size(bytes: usize, bytes_max: usize) -> Result<(), FieldError> {
    if bytes > bytes_max {
        return Err(FieldError::new("", format!("has more than {bytes_max} bytes; split it")));
    }
    Ok(())
}

fn check_brackets(text: &str) -> Result<(), FieldError> {
    let mut count = 0;
    // All line breaks of YAML 1.1.
    for line in text.split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']) {
        // No bracket stays open across the start of a document.
        if line == "---" || line.starts_with("--- ") || line.starts_with("---\t") {
            count = 0;
        }
        count += line.bytes().filter(|byte| matches!(byte, b'[' | b'{')).count() + usize::from(line.starts_with('%'));
        if count > BRACKETS_MAX {
            let message = format!("contains a document with more than {BRACKETS_MAX} opening brackets; split it");
            return Err(FieldError::new("", message));
        }
    }
    Ok(())
}

/// The remaining budget for a tree. Without aliases a tree never costs more than its text, apart from a few nodes. With
/// aliases a short text could expand to an endless tree.
struct Budget(Cell<usize>);

impl Budget {
    fn new(text_bytes: usize) -> Self {
        Self(Cell::new(text_bytes.saturating_mul(4).saturating_add(4096)))
    }

    fn spend<E: Error>(&self, cost: usize) -> Result<(), E> {
        let left = self.0.get().checked_sub(cost);
        self.0.set(left.ok_or_else(|| E::custom("its aliases expand to too much data; write the values out"))?);
        Ok(())
    }
}

/// Parses a [`Value`] within a budget, and rejects duplicate keys.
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

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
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
            let Value::String(name) = &key else {
                return Err(A::Error::custom("a key is not a string; put it in quotes"));
            };
            if mapping.contains_key(&key) {
                return Err(A::Error::custom(format!("{} is a duplicate; keep one of them", quoted(name))));
            }
            let value = entries.next_value_seed(Tree(self.0))?;
            mapping.insert(key, value);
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
        let squared = format!("a: &a [{}]\nb: [{}]", "x,".repeat(100_000), "*a,".repeat(100_000));
        let long_scalar = format!("a: &a {}\nb: [{}]", "x".repeat(400_000), "*a,".repeat(100_000));
        for (text, words) in [
            (laughs, "its aliases expand to too much data"),
            (squared, "its aliases expand to too much data"),
            (long_scalar, "its aliases expand to too much data"),
            ("&a [*a, *a]".to_owned(), "recursion limit exceeded"),
            ("- ".repeat(1 << 19), "recursion limit exceeded"),
            ("? ".repeat(1 << 19), "recursion limit exceeded"),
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
            ("\ta: 1", "found character that cannot start any token"),
            ("a: 1\na: 2", r#""a" is a duplicate; keep one of them"#),
            ("{1: 2}", "a key is not a string; put it in quotes"),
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
