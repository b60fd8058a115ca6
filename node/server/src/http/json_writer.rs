//! Writes JSON piece by piece, for the answers that are written for every decision.

use serde::Serialize;

/// Appends to a body. Each method takes the JSON that precedes its value, such as `,"limit":`.
pub(super) struct JsonWriter<'a>(pub &'a mut Vec<u8>);

impl JsonWriter<'_> {
    pub fn raw(&mut self, json: &str) {
        self.0.extend_from_slice(json.as_bytes());
    }

    pub fn number(&mut self, before: &str, number: u64) {
        self.raw(before);
        self.raw(itoa::Buffer::new().format(number));
    }

    /// Appends a part of a string, without quotes around it.
    pub fn text(&mut self, before: &str, text: &str) {
        self.raw(before);
        if text.bytes().any(|byte| matches!(byte, ..b' ' | b'"' | b'\\')) { self.escaped(text) } else { self.raw(text) }
    }

    #[cold]
    fn escaped(&mut self, text: &str) {
        let quoted = serde_json::to_string(text).unwrap_or_default();
        self.raw(quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or_default());
    }

    pub fn value<T: Serialize + ?Sized>(&mut self, before: &str, value: &T) {
        self.raw(before);
        // Writing our own types to memory cannot fail.
        let _ = serde_json::to_writer(&mut *self.0, value);
    }

    /// Appends nothing for `None`.
    pub fn optional<T: Serialize + ?Sized>(&mut self, before: &str, value: Option<&T>) {
        if let Some(value) = value {
            self.value(before, value);
        }
    }

    /// Ends a list or an object whose items each end with a comma.
    pub fn close(&mut self, end: &str) {
        self.0.pop_if(|last| *last == b',');
        self.raw(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_back_unchanged() {
        for text in ["", "plain-ü", "\"\"a\"", "back\\", "line\n\u{1}"] {
            let mut bytes = vec![];
            let mut json = JsonWriter(&mut bytes);
            json.text("\"", text);
            json.raw("\"");
            assert_eq!(serde_json::from_slice::<String>(&bytes).unwrap(), text);
        }
    }
}
