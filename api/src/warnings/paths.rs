//! Finds patterns for paths where only text is compared, and templates that do less than their author expects.

use quorate_limits::KeyMatch;

use super::odd_characters;
use crate::conditions::single_value;
use crate::error::quoted;

/// Placeholders of routers and parts of regular expressions that templates do not have.
const FOREIGN_SYNTAX: [&str; 6] = ["/<", "/[", "/(", "\\d", "\\w", ".+"];
/// For a key with one of these in its name, applications send the pattern of the matched route as text.
const PATTERN_KEYS: [&str; 4] = ["endpoint", "pattern", "route", "template"];

/// The warning for a value of `exact`, `in`, `prefix` or `suffix` that is written like a pattern for paths.
pub(super) fn path_pattern(key: &str, text: &str) -> Option<String> {
    if !text.trim_start_matches(['^', '*']).starts_with('/') {
        return None;
    }
    let key = key.to_ascii_lowercase();
    let has_placeholder = FOREIGN_SYNTAX.iter().chain(&["{", "/:"]).any(|part| text.contains(part));
    let is_sent_as_text = PATTERN_KEYS.iter().any(|word| key.contains(word));
    (text.contains(['*', '^']) || (has_placeholder && !is_sent_as_text)).then(|| {
        format!(
            "{} is not a pattern and matches only this very text; to match paths, give a policy a condition like \
             template: \"/users/{{id}}/**\"",
            quoted(text)
        )
    })
}

pub(super) fn odd_template(text: &str) -> Option<String> {
    let is_foreign = FOREIGN_SYNTAX.iter().any(|part| text.contains(part)) || text.ends_with('$');
    let foreign = "has a segment that looks like a pattern, but is compared as text; write {name} or * for any segment";
    let why = odd_characters(text).or(is_foreign.then_some(foreign))?;
    Some(format!("{} {why}", quoted(text)))
}

/// The warning for a key of `countBy` that one of the `conditions` has in braces.
pub(super) fn counted_segment<'a>(key: &str, conditions: impl Iterator<Item = &'a KeyMatch>) -> Option<String> {
    let template = conditions.filter_map(KeyMatch::template).find(|it| it.names().any(|name| name == key))?;
    Some(format!(
        "{} is not taken from the template {}, which captures nothing, so the policy counts only requests that send this \
         key; count by a key that they send, or write * in the template",
        quoted(key),
        quoted(template.as_str())
    ))
}

/// The warning for a template next to another one, or next to a path that it does not match.
pub(super) fn alternative_paths(one: &KeyMatch, other: &KeyMatch) -> Option<String> {
    let differs = |first: &KeyMatch, second: &KeyMatch| {
        first.template().is_some()
            && (second.template().is_some() || single_value(second).is_some_and(|path| !first.holds(Some(path))))
    };
    (one.key == other.key && (differs(one, other) || differs(other, one))).then(|| {
        let key = quoted(&one.key);
        format!(
            "all conditions must hold, so {key} must match both a template and another path; write one policy for each"
        )
    })
}
