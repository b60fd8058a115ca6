//! Converts conditions and address keys.

use std::collections::BTreeSet;

use quorate_limits::{AddressKey, KeyMatch, Network, ValueMatch};

use super::checks::{Errors, TEXT_BYTES_MAX};
use super::templates::path_template;
use crate::error::quoted;
use crate::spec::{AddressSpec, Match};

const MATCHES_MAX: usize = 16;
/// Maximum number of entries of `in` and of `cidr`.
const VALUES_MAX: usize = 256;
const IPV4_PREFIX_DEFAULT: u8 = 32;
const IPV6_PREFIX_DEFAULT: u8 = 64;

pub(super) fn key_matches(path: &str, matches: &[Match], errors: &mut Errors) -> Vec<KeyMatch> {
    errors.check_count(path, matches.len(), 0, MATCHES_MAX);
    let mut parsed: Vec<KeyMatch> = Vec::with_capacity(matches.len());
    for (i, given) in matches.iter().enumerate() {
        let path = format!("{path}[{i}]");
        errors.check_text(&format!("{path}.key"), &given.key, 1, TEXT_BYTES_MAX);
        let Some(value) = value_match(&path, given, errors) else { continue };
        let key_match = KeyMatch { key: given.key.clone(), value };
        if i < MATCHES_MAX && parsed.contains(&key_match) {
            errors.add(&path, "is a duplicate; remove one of them");
        }
        parsed.push(key_match);
    }
    parsed
}

/// The condition, if it has a value.
pub(crate) fn condition(given: &Match) -> Option<KeyMatch> {
    Some(KeyMatch { key: given.key.clone(), value: value_match("", given, &mut Errors::default())? })
}

fn value_match(path: &str, given: &Match, errors: &mut Errors) -> Option<ValueMatch> {
    let Match { exact, one_of, prefix, suffix, cidr, template, any, .. } = given;
    let at = |field: &str| format!("{path}.{field}");
    let value = match (exact, one_of, prefix, suffix, cidr, template, any) {
        (Some(value), None, None, None, None, None, None) => {
            errors.check_text(&at("exact"), value, 0, TEXT_BYTES_MAX);
            ValueMatch::Exact(value.clone())
        }
        (None, Some(values), None, None, None, None, None) => ValueMatch::In(texts(&at("in"), values, errors)),
        (None, None, Some(prefix), None, None, None, None) => ValueMatch::Prefix(affix(&at("prefix"), prefix, errors)),
        (None, None, None, Some(suffix), None, None, None) => ValueMatch::Suffix(affix(&at("suffix"), suffix, errors)),
        (None, None, None, None, Some(cidr), None, None) => ValueMatch::Cidr(networks(&at("cidr"), cidr, errors)),
        (None, None, None, None, None, Some(text), None) => {
            ValueMatch::Template(path_template(&at("template"), text, errors)?)
        }
        (None, None, None, None, None, None, Some(true)) => ValueMatch::Any,
        (None, None, None, None, None, None, Some(false)) => {
            let message = "can only be true; leave the entry out to match without this key, or add not: true to match \
                           only requests that lack it";
            errors.add(&at("any"), message);
            return None;
        }
        (None, None, None, None, None, None, None) => {
            errors.add(path, "has no value; give one of exact, in, prefix, suffix, cidr, template or any: true");
            return None;
        }
        _ => {
            errors.add(
                path,
                "has more than one value; give only one of exact, in, prefix, suffix, cidr, template and any: true",
            );
            return None;
        }
    };
    Some(if given.not { ValueMatch::Not(Box::new(value)) } else { value })
}

fn affix(path: &str, text: &str, errors: &mut Errors) -> String {
    if text.is_empty() {
        errors.add(path, "is empty; write any: true for every value");
    }
    errors.check_text(path, text, 0, TEXT_BYTES_MAX);
    text.to_owned()
}

/// Sorted and without duplicates, like [`networks`], so that equal conditions compare equal.
fn texts(path: &str, given: &[String], errors: &mut Errors) -> Vec<String> {
    errors.check_count(path, given.len(), 1, VALUES_MAX);
    let mut parsed = BTreeSet::new();
    for (i, text) in given.iter().take(VALUES_MAX).enumerate() {
        errors.check_text(&format!("{path}[{i}]"), text, 0, TEXT_BYTES_MAX);
        parsed.insert(text.clone());
    }
    parsed.into_iter().collect()
}

fn networks(path: &str, given: &[String], errors: &mut Errors) -> Vec<Network> {
    errors.check_count(path, given.len(), 1, VALUES_MAX);
    let mut parsed = BTreeSet::new();
    for (i, text) in given.iter().take(VALUES_MAX).enumerate() {
        match text.parse::<Network>() {
            Ok(network) => _ = parsed.insert(network),
            Err(why) => errors.add(&format!("{path}[{i}]"), format!("{} {why}", quoted(text))),
        }
    }
    parsed.into_iter().collect()
}

pub(super) fn address_keys(given: &[AddressSpec], count_by: &[String], errors: &mut Errors) -> Vec<AddressKey> {
    let counted: BTreeSet<_> = count_by.iter().collect();
    let mut seen = BTreeSet::new();
    let mut parsed = Vec::new();
    for (i, spec) in given.iter().enumerate() {
        let path = format!("spec.addresses[{i}]");
        let key = quoted(&spec.key);
        if !counted.contains(&spec.key) {
            let message = format!("{key} is not in countBy; add it there, or remove it from addresses");
            errors.add(&format!("{path}.key"), message);
        } else if !seen.insert(&spec.key) {
            errors.add(&format!("{path}.key"), format!("{key} is a duplicate; name each key once"));
        }
        let mut prefix = |field: &str, given: Option<i64>, max: u8| {
            let given = given?;
            let bits = u8::try_from(given).ok().filter(|bits| *bits <= max);
            if bits.is_none() {
                errors.add(&format!("{path}.{field}"), format!("{given} is out of bounds; give 0 to {max}"));
            }
            bits
        };
        parsed.push(AddressKey {
            key: spec.key.clone(),
            ipv4_prefix: prefix("ipv4Prefix", spec.ipv4_prefix, 32).unwrap_or(IPV4_PREFIX_DEFAULT),
            ipv6_prefix: prefix("ipv6Prefix", spec.ipv6_prefix, 128).unwrap_or(IPV6_PREFIX_DEFAULT),
        });
    }
    parsed
}

pub(super) fn match_spec(key_match: &KeyMatch) -> Match {
    fn set(spec: &mut Match, value: &ValueMatch) {
        match value {
            ValueMatch::Exact(value) => spec.exact = Some(value.clone()),
            ValueMatch::In(values) => spec.one_of = Some(values.clone()),
            ValueMatch::Prefix(prefix) => spec.prefix = Some(prefix.clone()),
            ValueMatch::Suffix(suffix) => spec.suffix = Some(suffix.clone()),
            ValueMatch::Cidr(networks) => spec.cidr = Some(networks.iter().map(ToString::to_string).collect()),
            ValueMatch::Template(template) => spec.template = Some(template.as_str().to_owned()),
            ValueMatch::Any => spec.any = Some(true),
            ValueMatch::Not(inner) => {
                spec.not = true;
                set(spec, inner);
            }
        }
    }
    let mut spec = Match { key: key_match.key.clone(), ..Match::default() };
    set(&mut spec, &key_match.value);
    spec
}

pub(super) fn address_spec(address: &AddressKey) -> AddressSpec {
    AddressSpec {
        key: address.key.clone(),
        ipv4_prefix: Some(address.ipv4_prefix.into()),
        ipv6_prefix: Some(address.ipv6_prefix.into()),
    }
}
