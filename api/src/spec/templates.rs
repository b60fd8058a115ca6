//! The API server's rules for `template`, and the messages that nodes share with it.
//!
//! They are rules of whole lists. A rule of each condition would also run for the 4096 conditions of inline overrides.

use quorate_limits::TemplateError;
use serde_json::{Value, json};

pub(crate) const TEMPLATE_WITH_NOT: &str = "template cannot be combined with not, because some spellings of other paths \
    would escape the limit; negate exact or prefix instead";
pub(crate) const TEMPLATE_IN_OVERRIDE: &str = "template is not valid in an override, because some spellings of other \
    paths would escape the limit; write a separate policy with this template";
pub(crate) const TEMPLATE_WITH_ACCOUNTS: &str =
    "template cannot be combined with accounts; use exact or prefix, or a policy without accounts";
pub(crate) const TEMPLATE_KEY_COUNTED: &str = "the key of a template cannot be in countBy, because each spelling of a \
    path would get its own counter; remove it from countBy";

/// Whole segments, and then at most one `**`. What precedes the first slash has its own rule.
const SEGMENTS: &str = "^[^/]*(/([^/*{}]*|[*]|[{][-_A-Za-z0-9]+[}]))*(/[*][*]/*)?$";

/// A rule for the spec of a policy: `condition` holds for each of its conditions `m` that is a template.
pub(super) fn for_each_template(condition: &str, message: &str) -> Value {
    json!({
        "rule": format!("!has(self.match) || self.match.all(m, !has(m.template) || {condition})"),
        "message": message,
        "fieldPath": ".match",
    })
}

/// A rule for the spec of a policy: no template has this error.
pub(super) fn no_template_with(error: TemplateError) -> Value {
    let condition = match error {
        TemplateError::NotAbsolute => "m.template.startsWith('/')",
        TemplateError::TooLong => "bytes(m.template).size() <= 256",
        TemplateError::Query => "!m.template.matches('[?#]')",
        TemplateError::Percent => "!m.template.contains('%')",
        TemplateError::Colon => "!m.template.contains('/:')",
        TemplateError::Wildcard => &format!("m.template.matches('{SEGMENTS}')"),
    };
    for_each_template(condition, &format!("a template {error}"))
}

/// A rule for the conditions of an override.
pub(super) fn no_templates() -> Value {
    json!({"rule": "self.all(m, !has(m.template))", "message": TEMPLATE_IN_OVERRIDE})
}
