//! Conditions as text, and why a policy does not apply.

use std::slice;

use quorate_limits::{KeyMatch, Miss, ValueMatch};
use quorate_node_replica::built_in_policies::shown_value;

/// The longest list of values or networks that is written in full.
const LISTED_MAX: usize = 4;

pub(super) fn describe(domain: &str, matches: &[KeyMatch]) -> String {
    let texts: Vec<_> =
        matches.iter().map(|KeyMatch { key, value }| format!("{key} {}", test(domain, key, value, true))).collect();
    texts.join(" and ")
}

fn test(domain: &str, key: &str, value: &ValueMatch, is_positive: bool) -> String {
    let quoted = |text: &String| format!("{:?}", shown_value(domain, key, text));
    let (positive, negative, object) = match value {
        ValueMatch::Exact(text) => ("is", "is not", quoted(text)),
        ValueMatch::Prefix(text) => ("begins with", "does not begin with", quoted(text)),
        ValueMatch::Suffix(text) => ("ends with", "does not end with", quoted(text)),
        ValueMatch::In(texts) => ("is one of", "is none of", list(texts, quoted)),
        ValueMatch::Cidr(networks) => ("is in", "is not in", list(networks, ToString::to_string)),
        ValueMatch::Template(template) => {
            ("matches the template", "does not match the template", format!("{:?}", template.as_str()))
        }
        ValueMatch::Any => ("is", "is not", "present".to_owned()),
        ValueMatch::Not(inner) => return test(domain, key, inner, !is_positive),
    };
    format!("{} {object}", if is_positive { positive } else { negative })
}

fn list<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    let shown = items.iter().take(LISTED_MAX).map(text).collect::<Vec<_>>().join(", ");
    match items.len().saturating_sub(LISTED_MAX) {
        0 => shown,
        more => format!("{shown}, … ({more} more)"),
    }
}

pub(super) fn reason(domain: &str, miss: &Miss<'_>) -> String {
    match miss {
        Miss::Disabled => "it is disabled".to_owned(),
        Miss::NoKey(key) => format!("it counts by {key}, which the request does not have"),
        Miss::Condition(condition, value) => {
            let found = match value {
                None => format!("the request has no {}", condition.key),
                Some(value) => format!("here it is {:?}", shown_value(domain, &condition.key, value)),
            };
            format!("it applies only if {}, and {found}", describe(domain, slice::from_ref(condition)))
        }
        Miss::NotNeeded => "it applies only to requests without another policy".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_has_a_text_and_so_has_its_negation() {
        let texts = |texts: &str| texts.split(' ').map(str::to_owned).collect();
        let networks = ["10.0.0.0/8", "fd00::/8"].map(|network| network.parse().unwrap());
        for (value, positive, negative) in [
            (ValueMatch::Exact("a".to_owned()), r#"k is "a""#, r#"k is not "a""#),
            (ValueMatch::Prefix("a".to_owned()), r#"k begins with "a""#, r#"k does not begin with "a""#),
            (ValueMatch::Suffix("a".to_owned()), r#"k ends with "a""#, r#"k does not end with "a""#),
            (ValueMatch::Any, "k is present", "k is not present"),
            (ValueMatch::Cidr(networks.into()), "k is in 10.0.0.0/8, fd00::/8", "k is not in 10.0.0.0/8, fd00::/8"),
            (
                ValueMatch::In(texts("a b c d e f")),
                r#"k is one of "a", "b", "c", "d", … (2 more)"#,
                r#"k is none of "a", "b", "c", "d", … (2 more)"#,
            ),
        ] {
            let text = |value| describe("default", &[KeyMatch { key: "k".to_owned(), value }]);
            assert_eq!(text(value.clone()), positive);
            assert_eq!(text(ValueMatch::Not(Box::new(value))), negative);
        }
    }
}
