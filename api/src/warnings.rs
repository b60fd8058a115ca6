//! Finds what is valid in a policy or override, but most likely never matches, or loses much use by one slip.
//! Released versions accept it, so it only warns.

use std::collections::BTreeMap;

use quorate_limits::{KeyMatch, Period};

use crate::conditions::exclude_each_other;
use crate::convert::condition;
use crate::duration::Duration;
use crate::error::{FieldError, quoted};
use crate::spec::{Match, OverrideSpec, QuotaOverrideSpec, QuotaPolicySpec};

const TYPOGRAPHIC_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];
const INVISIBLE: [char; 6] = ['\u{a0}', '\u{200b}', '\u{200e}', '\u{200f}', '\u{2060}', '\u{feff}'];

/// The likely mistakes of a valid spec, in the order of its fields.
pub fn warnings(spec: &QuotaPolicySpec) -> Vec<FieldError> {
    let mut found = Warnings::default();
    found.add("spec.domain".to_owned(), odd_value(&spec.domain));
    let own = found.check("spec.match", &spec.matches, &[], "policy");
    let mut outranked = outranked(&spec.overrides);
    for (i, inline) in spec.overrides.iter().enumerate() {
        let path = format!("spec.overrides[{i}].match");
        found.check(&path, &inline.matches, &own, "override");
        found.add(path, outranked.remove(&i));
    }
    for (i, key) in spec.count_by.iter().enumerate() {
        found.add(format!("spec.countBy[{i}]"), odd_key(key));
    }
    found.add("spec.keepUseFor".to_owned(), unprotected_use(spec));
    found.0
}

/// The warning for each inline override whose conditions another one has with a higher priority, by position.
fn outranked(overrides: &[OverrideSpec]) -> BTreeMap<usize, String> {
    let mut twins = BTreeMap::<_, Vec<_>>::new();
    for (i, inline) in overrides.iter().enumerate() {
        let mut conditions: Vec<_> = inline.matches.iter().filter_map(condition).collect();
        conditions.sort();
        twins.entry(conditions).or_default().push((inline.priority, i));
    }
    let mut found = BTreeMap::new();
    for twins in twins.into_values() {
        let Some(&(highest, winner)) = twins.iter().max() else { continue };
        let message = format!(
            "the override never applies: spec.overrides[{winner}] has the same conditions, and a higher priority; remove \
             one of the two"
        );
        found.extend(twins.iter().filter(|(priority, _)| *priority < highest).map(|(_, i)| (*i, message.clone())));
    }
    found
}

/// The limit that counts for longest, with that time in days rounded up, if it is more than a day.
pub fn long_limit(spec: &QuotaPolicySpec) -> Option<(&str, u64)> {
    let days = |window: Option<Duration>| window.map_or(0, |it| it.as_nanos().div_ceil(Period::Day.nominal_ns()));
    let own = spec.limits.iter().map(|limit| match limit.period {
        Some(Period::Week) => (&limit.name, 7),
        Some(Period::Month) => (&limit.name, 31),
        Some(Period::Year) => (&limit.name, 366),
        Some(Period::Minute | Period::Hour | Period::Day) | None => (&limit.name, days(limit.window)),
    });
    let inline = spec.overrides.iter().flat_map(|it| &it.limits).map(|limit| (&limit.name, days(limit.window)));
    own.chain(inline).map(|(name, days)| (name.as_str(), days)).filter(|(_, days)| *days > 1).max_by_key(|it| it.1)
}

fn unprotected_use(spec: &QuotaPolicySpec) -> Option<String> {
    if spec.accounts.is_some() && spec.keep_use_for.is_some_and(|time| time.as_nanos() < Period::Day.nominal_ns()) {
        let loss = "is less than a day, so deleting the policy or renaming a limit by mistake deletes its accounts and balances";
        return Some(format!("{loss}; leave it out to keep them for 35 days"));
    }
    let (name, days) = long_limit(spec).filter(|_| spec.kept_use().is_none())?;
    Some(format!(
        "is not set, so deleting the policy even for a moment resets the limit {name} for all clients; set it to \
         {days}d, or to 0s if that is intended (needs version 0.4 on all members)"
    ))
}

/// The likely mistakes of a valid spec. An expiry in the past is none: the object stays until its owner deletes it.
pub fn override_warnings(spec: &QuotaOverrideSpec) -> Vec<FieldError> {
    let mut found = Warnings::default();
    found.check("spec.match", &spec.matches, &[], "override");
    found.0
}

#[derive(Default)]
struct Warnings(Vec<FieldError>);

/// A condition as it is written, and parsed.
type Condition<'a> = (&'a Match, KeyMatch);

impl Warnings {
    fn add(&mut self, path: String, message: Option<String>) {
        self.0.extend(message.map(|message| FieldError::new(path, message)));
    }

    /// Checks conditions that must hold in addition to the `inherited` ones, and returns them.
    fn check<'a>(
        &mut self,
        path: &str,
        given: &'a [Match],
        inherited: &[Condition<'_>],
        noun: &str,
    ) -> Vec<Condition<'a>> {
        let mut checked: Vec<Condition<'a>> = Vec::new();
        for (i, spec) in given.iter().enumerate() {
            let Some(parsed) = condition(spec) else { continue };
            let other = inherited.iter().chain(&checked).find(|(_, other)| exclude_each_other(&parsed, other));
            self.add(format!("{path}[{i}]"), other.map(|(other, _)| contradiction(noun, other, spec)));
            self.add(format!("{path}[{i}].key"), odd_key(&spec.key));
            self.add(format!("{path}[{i}].exact"), spec.exact.as_deref().and_then(odd_value));
            self.add(format!("{path}[{i}].in"), spec.one_of.iter().flatten().find_map(|value| odd_value(value)));
            // "Bearer " is a sensible prefix.
            let prefix = spec.prefix.as_deref().map(|prefix| prefix.trim_end_matches(' '));
            self.add(format!("{path}[{i}].prefix"), prefix.and_then(odd_value));
            let suffix = spec.suffix.as_deref().map(|suffix| suffix.trim_start_matches(' '));
            self.add(format!("{path}[{i}].suffix"), suffix.and_then(odd_value));
            checked.push((spec, parsed));
        }
        checked
    }
}

fn contradiction(noun: &str, one: &Match, other: &Match) -> String {
    let remedy = if one.not || other.not {
        "remove one of them"
    } else if one.cidr.is_some() && other.cidr.is_some() {
        "list all networks in one cidr"
    } else {
        "list the values with in, or write one policy or override for each value"
    };
    format!(
        "the {noun} never applies: all conditions must hold, and {} cannot have both {} and {}; {remedy}",
        quoted(&one.key),
        describe(one),
        describe(other)
    )
}

fn describe(condition: &Match) -> String {
    let first = |all: &[String]| {
        let more = if all.len() > 1 { ", …" } else { "" };
        format!("[{}{more}]", all.first().map(|text| quoted(text)).unwrap_or_default())
    };
    let named = match condition {
        Match { exact: Some(value), .. } => format!("the value {}", quoted(value)),
        Match { one_of: Some(values), .. } => format!("a value in {}", first(values)),
        Match { prefix: Some(prefix), .. } => format!("the prefix {}", quoted(prefix)),
        Match { suffix: Some(suffix), .. } => format!("the suffix {}", quoted(suffix)),
        Match { cidr: Some(networks), .. } => format!("an address in {}", first(networks)),
        _ => "any value".to_owned(),
    };
    if condition.not { format!("not {named}") } else { named }
}

pub(crate) fn odd_key(key: &str) -> Option<String> {
    let is_list = key.trim().contains([',', ' ']);
    odd_value(key).or_else(|| {
        is_list.then(|| {
            format!("{} is one key, which requests must have as it is; give each key its own entry", quoted(key))
        })
    })
}

pub(crate) fn odd_value(text: &str) -> Option<String> {
    let is_in = |quote: char| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
    let why = if text.starts_with(TYPOGRAPHIC_QUOTES) {
        "has typographic quotes, which are part of the text; use straight quotes"
    } else if is_in('"') || is_in('\'') || is_in('`') {
        "has quotes that are part of the text; remove them"
    } else if text.contains(INVISIBLE) || text.contains(char::is_control) {
        "has an invisible character, which requests must have too; type it again"
    } else if text.trim() != text {
        "begins or ends with a space, which requests must have too; remove it"
    } else if text.starts_with(['*', '^']) || text.ends_with('*') {
        "is not a pattern and matches only this very text; a condition can have a prefix, a suffix, or any: true"
    } else if text.contains('/') && text.parse::<quorate_limits::Network>().is_ok() {
        "is compared as text, and matches no address; for a network write a condition with cidr"
    } else {
        return None;
    };
    Some(format!("{} {why}", quoted(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(fields: &str) -> Vec<String> {
        let spec = format!("{{limits: [{{name: a, algorithm: FixedWindow, limit: 1, window: 1s}}], {fields}}}");
        warnings(&serde_yaml::from_str(&spec).unwrap()).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn what_never_matches_is_named_with_the_cause() {
        for (fields, expected) in [
            (
                "match: [{key: k, exact: a}, {key: k, exact: b}]",
                "spec.match[1]: the policy never applies: all conditions must hold, and \"k\" cannot have both the value \
                 \"a\" and the value \"b\"; list the values with in, or write one policy or override for each value",
            ),
            ("match: [{key: k, prefix: b}, {key: k, exact: ab}]", "spec.match[1]: the policy never applies"),
            ("match: [{key: k, prefix: ab}, {key: k, prefix: ac}]", "spec.match[1]: the policy never applies"),
            (
                "overrides: [{match: [{key: k, exact: a}, {key: k, exact: b}], limits: []}]",
                "spec.overrides[0].match[1]: the override never applies",
            ),
            (
                "match: [{key: k, prefix: pro-}], overrides: [{match: [{key: k, exact: acme}], limits: []}]",
                "spec.overrides[0].match[0]: the override never applies",
            ),
            (
                "overrides: [{match: [{key: k, exact: a}, {key: l, any: true}], exempt: true}, \
                 {match: [{key: l, any: true}, {key: k, exact: a}], exempt: true, priority: 1}]",
                "spec.overrides[0].match: the override never applies: spec.overrides[1] has the same conditions, and a higher",
            ),
            ("match: [{key: k, in: [a, b]}, {key: k, in: [c, d]}]", "spec.match[1]: the policy never applies"),
            ("match: [{key: k, suffix: .com}, {key: k, suffix: .org}]", "spec.match[1]: the policy never applies"),
            (
                "match: [{key: k, cidr: [10.0.0.0/8], not: true}, {key: k, cidr: [10.1.0.0/16, 10.2.0.0/16]}]",
                "spec.match[1]: the policy never applies: all conditions must hold, and \"k\" cannot have both not an \
                 address in [\"10.0.0.0/8\"] and an address in [\"10.1.0.0/16\", …]; remove one of them",
            ),
            ("match: [{key: k, suffix: '*.example.com'}]", "spec.match[0].suffix: \"*.example.com\" is not a pattern"),
            ("match: [{key: k, in: [a, ' b']}]", "spec.match[0].in: \" b\" begins or ends with a space"),
            ("match: [{key: k, exact: “acme”}]", "spec.match[0].exact: \"“acme”\" has typographic quotes"),
            ("match: [{key: k, exact: \"'acme'\"}]", "spec.match[0].exact: \"'acme'\" has quotes"),
            ("match: [{key: k, prefix: /api/*}]", "spec.match[0].prefix: \"/api/*\" is not a pattern"),
            ("match: [{key: k, exact: \"acme\\n\"}]", "spec.match[0].exact: \"acme\\n\" has an invisible character"),
            ("domain: 'shop '", "spec.domain: \"shop \" begins or ends with a space"),
            ("countBy: ['tenant, user']", "spec.countBy[0]: \"tenant, user\" is one key"),
        ] {
            let found = found(fields);
            assert!(found.len() == 1 && found[0].starts_with(expected), "{fields}: {found:?}");
        }
    }

    #[test]
    fn limit_longer_than_a_day_asks_for_keep_use_for() {
        let inline = "overrides: [{match: [{key: k, exact: a}], limits: [{name: a, window: 2d}]}]";
        for (limit, more, advice) in [
            ("algorithm: CalendarWindow, period: Month", "", Some("31d")),
            ("algorithm: CalendarWindow, period: Week", "", Some("7d")),
            ("algorithm: CalendarWindow, period: Year", "", Some("366d")),
            ("algorithm: SlidingWindow, window: 24h1ms", "", Some("2d")),
            ("algorithm: FixedWindow, window: 1h", inline, Some("2d")),
            ("algorithm: CalendarWindow, period: Day", "", None),
            ("algorithm: TokenBucket, window: 24h", "", None),
            ("algorithm: Concurrency, holdTimeout: 24h", "", None),
            ("algorithm: CalendarWindow, period: Month", "keepUseFor: 1h", None),
            ("algorithm: CalendarWindow, period: Month", "keepUseFor: 0s", None),
            ("algorithm: CalendarWindow, period: Month", "accounts: {}", None),
        ] {
            let spec = serde_yaml::from_str(&format!("{{limits: [{{name: a, limit: 1, {limit}}}], {more}}}")).unwrap();
            let found: Vec<_> = warnings(&spec).iter().map(ToString::to_string).collect();
            let expected = advice.map(|days| {
                format!(
                    "spec.keepUseFor: is not set, so deleting the policy even for a moment resets the limit a for all \
                     clients; set it to {days}, or to 0s if that is intended (needs version 0.4 on all members)"
                )
            });
            assert_eq!(found, Vec::from_iter(expected), "{limit} {more}");
        }
    }

    #[test]
    fn accounts_that_a_slip_would_delete_cause_a_warning() {
        let spec = "{limits: [{name: a, limit: 1, algorithm: Balance}], accounts: {}, keepUseFor: 0s}";
        let found = warnings(&serde_yaml::from_str(spec).unwrap());
        assert!(found[0].to_string().starts_with("spec.keepUseFor: is less than a day"), "{found:?}");
    }

    #[test]
    fn conditions_that_can_hold_together_cause_no_warning() {
        for fields in [
            "match: [{key: k, exact: a}, {key: l, exact: b}, {key: k, any: true}]",
            "match: [{key: k, cidr: [10.0.0.0/8]}, {key: k, cidr: [10.1.0.0/16], not: true}]",
            "match: [{key: k, in: [a, b]}, {key: k, exact: a, not: true}, {key: k, exact: c, not: true}]",
            "match: [{key: k, prefix: a}, {key: k, prefix: ab}], overrides: [{match: [{key: k, exact: abc}], limits: []}]",
            "match: [{key: k, exact: 'Acme, Inc.'}, {key: l, prefix: 'Bearer '}, {key: m, exact: ''}, {key: n, exact: O’Neil}]",
        ] {
            assert_eq!(found(fields), [""; 0], "{fields}");
        }
    }
}
