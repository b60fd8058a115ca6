//! Errors that name a field, and the text of an error with its causes.

use std::fmt;

const SERDE_TEXT_CHARS_MAX: usize = 512;
const QUOTED_CHARS_MAX: usize = 64;
pub(crate) const EMPTY_BODY: &str = "the body is empty";

/// Quotes a user's input for a message, truncated to `QUOTED_CHARS_MAX` characters.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// What is wrong with one field, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}{}{message}", if .path.is_empty() { "" } else { ": " })]
pub struct FieldError {
    /// The path from the document's root, as in `spec.limits[1].window`; empty for the document as a whole.
    pub path: String,
    pub message: String,
}

impl FieldError {
    pub fn new(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self { path: path.into(), message: message.into() }
    }

    /// The same error, with its path in a larger document that contains this one at `prefix`.
    pub fn within(mut self, prefix: &str) -> Self {
        self.path = match self.path.as_str() {
            "" => prefix.to_owned(),
            path => format!("{prefix}.{path}"),
        };
        self
    }

    /// Converts an error of serde, with the path where it occurred.
    pub fn from_serde<E: fmt::Display>(error: &serde_path_to_error::Error<E>) -> Self {
        let path = error.path().to_string();
        // `?` stands for a step that serde did not name, so report the path above it.
        let path = path.trim_end_matches(['.', '?']);
        // Both may quote the input, which may be long.
        let path: String = path.chars().take(SERDE_TEXT_CHARS_MAX).collect();
        let message: String = in_plain_words(&error.inner().to_string()).chars().take(SERDE_TEXT_CHARS_MAX).collect();
        Self::new(path, message)
    }
}

/// Rewrites a message of serde, which names Rust types, for users who write YAML and JSON. Leaves others unchanged.
///
/// The new message does not repeat the field's name, which the path contains.
fn in_plain_words(message: &str) -> String {
    if message == "EOF while parsing a value at line 1 column 0" {
        return EMPTY_BODY.to_owned();
    }
    // Text from the user comes before this comma, and may contain the same words.
    let Some((problem, expected)) = without_place(message).rsplit_once(", expected ") else {
        return if message.starts_with("has ") { without_place(message) } else { message }.to_owned();
    };
    let names: Vec<_> = expected.split('`').skip(1).step_by(2).collect();
    if problem.starts_with("unknown field ") {
        let verb = if names.len() == 1 { "is" } else { "are" };
        format!("is not a known field; known {verb} {}", names.join(", "))
    } else if let Some(found) = problem.strip_prefix("unknown variant `") {
        format!("must be one of {}, not {}", names.join(", "), quoted(found.trim_end_matches('`')))
    } else if problem.starts_with("invalid ") {
        must_be(problem, expected)
    } else {
        message.to_owned()
    }
}

/// What the value must be, from serde's description of the problem and of the expected value.
fn must_be(problem: &str, expected: &str) -> String {
    let is_integer = matches!(expected.trim_start_matches(['i', 'u']), "8" | "16" | "32" | "64" | "128" | "size");
    // Only these could become a string by quotes.
    let scalar = ["integer", "floating point", "boolean"]
        .iter()
        .find_map(|kind| problem.strip_prefix(&format!("invalid type: {kind} `"))?.strip_suffix('`'));
    let string = problem.strip_prefix("invalid type: string \"").and_then(|rest| rest.strip_suffix('"'));
    let found = string.map(quoted).or(scalar.map(str::to_owned));
    let instead = found.map_or_default(|found| format!(", not {found}"));
    match expected {
        _ if is_integer && problem.starts_with("invalid value: integer ") => "is out of bounds".to_owned(),
        _ if is_integer => match string {
            Some(digits) if digits.parse::<i64>().is_ok_and(|number| number.to_string() == digits) => {
                format!("must be a whole number, without quotes: {digits}")
            }
            Some(_) => format!("must be a whole number{instead}; write only its digits, without a leading 0"),
            None => format!("must be a whole number{instead}"),
        },
        "a boolean" if matches!(string, Some("true" | "false")) => "must be true or false, without quotes".to_owned(),
        "a boolean" => format!("must be true or false{instead}"),
        "a sequence" => "must be a list".to_owned(),
        "a map" => "must be an object".to_owned(),
        "a string" if scalar.is_some() => {
            format!("must be a string; put it in quotes, or it is read as {}", scalar.unwrap_or_default())
        }
        // An enum, when the value is not even a string.
        "a Value::Tagged enum" => "must be a string".to_owned(),
        _ if expected.starts_with("struct ") => "must be an object".to_owned(),
        _ => format!("must be {expected}"),
    }
}

/// The message without the line and column that `serde_json` adds. The path says more.
fn without_place(message: &str) -> &str {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match message.rsplit_once(" at line ") {
        Some((text, place)) if place.split(" column ").all(is_number) => text,
        _ => message,
    }
}

/// A policy or override is invalid. Contains every error, in the order of its fields; never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
pub struct InvalidPolicy(pub Vec<FieldError>);

/// The error and all its causes, separated by `: `. The text of some errors, such as hyper's, omits the cause.
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_serde_are_rewritten() {
        for (message, plain) in [
            (r#"invalid type: string "100", expected i64"#, "must be a whole number, without quotes: 100"),
            (
                r#"invalid type: string "10k", expected i64"#,
                r#"must be a whole number, not "10k"; write only its digits, without a leading 0"#,
            ),
            (
                r#"invalid type: string "010", expected i64"#,
                r#"must be a whole number, not "010"; write only its digits, without a leading 0"#,
            ),
            ("invalid type: floating point `1.5`, expected u32 at line 1 column 9", "must be a whole number, not 1.5"),
            ("invalid value: integer `-1`, expected usize", "is out of bounds"),
            ("invalid type: map, expected a sequence", "must be a list"),
            ("invalid type: string \"a\", expected a map", "must be an object"),
            ("invalid type: null, expected struct Peer", "must be an object"),
            (r#"invalid type: string "true", expected a boolean"#, "must be true or false, without quotes"),
            (r#"invalid type: string "yes", expected a boolean"#, r#"must be true or false, not "yes""#),
            ("invalid type: integer `5`, expected a string", "must be a string; put it in quotes, or it is read as 5"),
            ("invalid type: sequence, expected a string", "must be a string"),
            ("invalid type: integer `5`, expected a Value::Tagged enum", "must be a string"),
            ("invalid type: sequence, expected an object with `a` and `b`", "must be an object with `a` and `b`"),
            ("unknown variant `x`, expected one of `A`, `B`, `C`", r#"must be one of A, B, C, not "x""#),
            ("unknown variant `x, expected `y``, expected `A` or `B`", r#"must be one of A, B, not "x, expected `y""#),
            ("unknown field `x`, expected `a` at line 1 column 7", "is not a known field; known is a"),
            ("unknown field `x`, expected `a` or `b`", "is not a known field; known are a, b"),
            ("EOF while parsing a value at line 1 column 0", "the body is empty"),
        ] {
            assert_eq!(in_plain_words(message), plain, "{message}");
        }
    }

    #[test]
    fn other_messages_are_not_rewritten() {
        for message in [
            "missing field `limits`",
            "EOF while parsing an object at line 1 column 1",
            "trailing characters at line 1 column 20",
            r#""x, expected i64" is not a duration; write it like 90s, 1h30m or 500ms"#,
        ] {
            assert_eq!(in_plain_words(message), message);
        }
    }
}
