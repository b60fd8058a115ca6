//! Finds what is valid in a policy or override, but most likely never matches, or loses much use by one slip.
//! Released versions accept it, so it only warns.

use std::collections::BTreeMap;

use quorate_limits::{KeyMatch, Period};

use self::paths::{alternative_paths, counted_segment, odd_template, path_pattern};
use crate::conditions::exclude_each_other;
use crate::convert::condition;
use crate::duration::Duration;
use crate::error::{FieldError, quoted};
use crate::spec::{LimitSpec, Match, OverrideSpec, QuotaOverrideSpec, QuotaPolicySpec};

mod paths;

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
        let conditions = own.iter().map(|(_, parsed)| parsed);
        found.add(format!("spec.countBy[{i}]"), odd_key(key).or_else(|| counted_segment(key, conditions)));
    }
    found.0.extend(quota_next_to_lockout(&spec.limits));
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

/// A reset clears all limits of a policy. That does no harm to one that would soon have expired anyway.
fn quota_next_to_lockout(limits: &[LimitSpec]) -> Option<FieldError> {
    let span_ns = |limit: &LimitSpec| limit.window.map(Duration::as_nanos).or(limit.period.map(Period::nominal_ns));
    let lockout = limits.iter().filter(|it| it.block_for.is_some()).min_by_key(|it| span_ns(it))?;
    let (i, quota) =
        limits.iter().enumerate().find(|(_, it)| it.block_for.is_none() && span_ns(it) > span_ns(lockout))?;
    let message = format!(
        "the limit {} has blockFor, and resetting the policy after each successful login also clears the longer limit {}; \
         move that one to a separate policy",
        quoted(&lockout.name),
        quoted(&quota.name)
    );
    Some(FieldError::new(format!("spec.limits[{i}]"), message))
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
            let alternatives =
                inherited.iter().chain(&checked).find_map(|(_, other)| alternative_paths(&parsed, other));
            self.add(format!("{path}[{i}]"), alternatives);
            self.add(format!("{path}[{i}].key"), odd_key(&spec.key));
            let odd_text = |text: &str| path_pattern(&spec.key, text).or_else(|| odd_value(text));
            self.add(format!("{path}[{i}].exact"), spec.exact.as_deref().and_then(odd_text));
            self.add(format!("{path}[{i}].in"), spec.one_of.iter().flatten().find_map(|value| odd_text(value)));
            // "Bearer " is a sensible prefix.
            let prefix = spec.prefix.as_deref().map(|prefix| prefix.trim_end_matches(' '));
            self.add(format!("{path}[{i}].prefix"), prefix.and_then(odd_text));
            let suffix = spec.suffix.as_deref().map(|suffix| suffix.trim_start_matches(' '));
            self.add(format!("{path}[{i}].suffix"), suffix.and_then(odd_text));
            self.add(format!("{path}[{i}].template"), spec.template.as_deref().and_then(odd_template));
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
        format!("[{}{more}]", all.first().map_or_default(|text| quoted(text)))
    };
    let named = match condition {
        Match { exact: Some(value), .. } => format!("the value {}", quoted(value)),
        Match { one_of: Some(values), .. } => format!("a value in {}", first(values)),
        Match { prefix: Some(prefix), .. } => format!("the prefix {}", quoted(prefix)),
        Match { suffix: Some(suffix), .. } => format!("the suffix {}", quoted(suffix)),
        Match { cidr: Some(networks), .. } => format!("an address in {}", first(networks)),
        Match { template: Some(template), .. } => format!("a path like {}", quoted(template)),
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

fn odd_characters(text: &str) -> Option<&'static str> {
    let is_in = |quote: char| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
    let why = if text.starts_with(TYPOGRAPHIC_QUOTES) {
        "has typographic quotes, which are part of the text; use straight quotes"
    } else if is_in('"') || is_in('\'') || is_in('`') {
        "has quotes that are part of the text; remove them"
    } else if text.contains(INVISIBLE) || text.contains(char::is_control) {
        "has an invisible character, which requests must have too; type it again"
    } else if text.trim() != text {
        "begins or ends with a space, which requests must have too; remove it"
    } else {
        return None;
    };
    Some(why)
}

pub(crate) fn odd_value(text: &str) -> Option<String> {
    let why = if let Some(why) = odd_characters(text) {
        why
    } else if text.starts_with('^') || text.contains('*') {
        "is not a pattern and matches only this very text; a condition can have a prefix, a suffix, or any: true"
    } else if text.contains('/') && text.parse::<quorate_limits::Network>().is_ok() {
        "is compared as text, and matches no address; for a network write a condition with cidr"
    } else {
        return None;
    };
    Some(format!("{} {why}", quoted(text)))
}

#[cfg(test)]
mod tests;
