//! The columns CLIENT and LIMITS of an override. Pure.

use quorate_limits::{KeyMatch, LimitValues, QuotaOverride, ValueMatch};

/// Maximum length of a column in characters.
const CHARS_MAX: usize = 64;

/// `client_id=acme, path=/search*`.
pub fn client_text(definition: &QuotaOverride) -> Box<str> {
    let one = |KeyMatch { key, value }: &KeyMatch| match value {
        ValueMatch::Not(value) => format!("{key}!={}", value_text(value)),
        value => format!("{key}={}", value_text(value)),
    };
    column(definition.matches.iter().map(one))
}

fn value_text(value: &ValueMatch) -> String {
    match value {
        ValueMatch::Exact(value) => value.clone(),
        ValueMatch::Prefix(prefix) => format!("{prefix}*"),
        ValueMatch::Suffix(suffix) => format!("*{suffix}"),
        ValueMatch::Template(template) => template.as_str().to_owned(),
        ValueMatch::Any => "*".to_owned(),
        ValueMatch::In(values) => values.join("|"),
        ValueMatch::Cidr(networks) => networks.iter().map(ToString::to_string).collect::<Vec<_>>().join("|"),
        ValueMatch::Not(value) => format!("!{}", value_text(value)),
    }
}

/// `daily=1000000, second=10 burst 20`, or `exempt (priority 5)`.
pub fn values_text(definition: &QuotaOverride) -> Box<str> {
    let one = |values: &LimitValues| {
        let parts = [
            values.limit.map(|limit| limit.to_string()),
            values.burst.map(|burst| format!("burst {burst}")),
            values.time_zone.as_deref().map(ToOwned::to_owned),
            values.starts_on.map(|day| format!("from day {day}")),
            values.soft.map(|soft| if soft { "soft" } else { "hard" }.to_owned()),
        ];
        format!("{}={}", values.name, parts.into_iter().flatten().collect::<Vec<_>>().join(" "))
    };
    let values = if definition.is_exempt() { "exempt".into() } else { column(definition.limits.iter().map(one)) };
    if definition.priority == 0 { values } else { format!("{values} (priority {})", definition.priority).into() }
}

/// Terminals print a column as it is, so it has no control characters.
fn column(parts: impl Iterator<Item = String>) -> Box<str> {
    let text = parts.collect::<Vec<_>>().join(", ");
    let printable = text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c });
    let is_long = text.chars().count() > CHARS_MAX;
    printable.take(CHARS_MAX - usize::from(is_long)).chain(is_long.then_some('…')).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn columns(mut spec: Value) -> [Box<str>; 2] {
        spec["policyRef"] = json!({ "name": "p" });
        let object = json!({ "metadata": { "name": "o" }, "spec": spec });
        let resource: quorate_crds::QuotaOverride = serde_json::from_value(object).unwrap();
        let definition = QuotaOverride::try_from(&resource).unwrap();
        [client_text(&definition), values_text(&definition)]
    }

    #[test]
    fn columns_are_short_and_printable() {
        let [client, limits] = columns(json!({
            "match": [{ "key": "a", "in": ["pro", "team"] }, { "key": "b", "cidr": ["10.0.0.0/8"], "not": true }],
            "limits": [{ "name": "m", "limit": 5, "timeZone": "Asia/Tokyo", "startsOn": 15 }, { "name": "s", "burst": 2 }],
        }));
        assert_eq!((&*client, &*limits), ("a=pro|team, b!=10.0.0.0/8", "m=5 Asia/Tokyo from day 15, s=burst 2"));
        let long = format!("\u{1b}{}", "ä".repeat(100));
        let [client, limits] = columns(json!({ "match": [{ "key": "k", "prefix": long }], "exempt": true }));
        assert!(client.starts_with("k=\u{fffd}ä") && client.ends_with('…'), "{client}");
        assert_eq!((client.chars().count(), &*limits), (CHARS_MAX, "exempt"));
    }

    #[test]
    fn limits_show_soft_and_priority() {
        let values = json!([{ "name": "m", "limit": 5, "soft": true }, { "name": "c", "soft": false }]);
        let [_, limits] = columns(json!({ "match": [{ "key": "a", "any": true }], "limits": values, "priority": -3 }));
        assert_eq!(&*limits, "m=5 soft, c=hard (priority -3)");
    }
}
