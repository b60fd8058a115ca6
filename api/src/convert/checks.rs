//! Collects the errors of a conversion, and checks names, texts and counts.

use quorate_limits::{Costs, PolicyName};

use crate::error::{FieldError, InvalidPolicy, quoted};
use crate::spec::{DEFAULT_NAMESPACE, PolicyMetadata};

/// The size of the longest key or value.
pub(super) const TEXT_BYTES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 253;
const LIMIT_NAME_BYTES_MAX: usize = 63;

/// The errors found so far. After an error, parsing continues with a placeholder value, which is never returned.
#[derive(Default)]
pub(super) struct Errors(Vec<FieldError>);

impl Errors {
    pub fn finish(self) -> Result<(), InvalidPolicy> {
        if self.0.is_empty() { Ok(()) } else { Err(InvalidPolicy(self.0)) }
    }

    pub fn add(&mut self, path: &str, message: impl Into<String>) {
        self.0.push(FieldError::new(path, message));
    }

    pub fn check_text(&mut self, path: &str, text: &str, bytes_min: usize, bytes_max: usize) {
        if text.len() < bytes_min {
            self.add(path, format!("is empty; give 1 to {bytes_max} bytes"));
        } else if text.len() > bytes_max {
            self.add(path, format!("{} has {} bytes; give at most {bytes_max}", quoted(text), text.len()));
        }
    }

    pub fn check_count(&mut self, path: &str, count: usize, min: usize, max: usize) {
        if !(min..=max).contains(&count) {
            let from = if min == 0 { "at most".to_owned() } else { format!("{min} to") };
            self.add(path, format!("has {count} entries; give {from} {max}"));
        }
    }
}

/// `noun` is what messages call the object.
pub(super) fn object_name(metadata: &PolicyMetadata, noun: &str, errors: &mut Errors) -> PolicyName {
    let namespace = metadata.namespace.clone().unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned());
    check_dns_subdomain("metadata.namespace", &namespace, errors);
    let name = metadata.name.clone().unwrap_or_default();
    if metadata.name.is_none() {
        errors.add("metadata.name", format!("is missing; name the {noun}"));
    } else {
        check_dns_subdomain("metadata.name", &name, errors);
    }
    PolicyName { namespace, name }
}

fn is_dns_label(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    !text.is_empty() && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

pub(super) fn check_dns_subdomain(path: &str, text: &str, errors: &mut Errors) {
    if text.len() > NAME_BYTES_MAX || !text.split('.').all(is_dns_label) {
        let message = format!(
            "{} is not a DNS name; use at most {NAME_BYTES_MAX} lower case letters, digits, '-' and '.', with a letter \
             or digit at both ends of each part",
            quoted(text)
        );
        errors.add(path, message);
    }
}

pub(super) fn metadata(name: &PolicyName) -> PolicyMetadata {
    PolicyMetadata { name: Some(name.name.clone()), namespace: Some(name.namespace.clone()) }
}

/// Returns whether it is valid.
pub(super) fn check_unit(path: &str, unit: &str, errors: &mut Errors) -> bool {
    let max = Costs::UNIT_BYTES_MAX;
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_valid = (1..=max).contains(&unit.len()) && unit.bytes().all(is_allowed);
    if !is_valid {
        errors.add(
            path,
            format!("{} is not a valid unit; use 1 to {max} letters, digits, '.', '_' and '-'", quoted(unit)),
        );
    }
    is_valid
}

pub(super) fn check_limit_name(path: &str, name: &str, errors: &mut Errors) {
    if !is_dns_label(name) || name.len() > LIMIT_NAME_BYTES_MAX {
        let message = format!(
            "{} is not a limit's name; use at most {LIMIT_NAME_BYTES_MAX} lower case letters, digits and '-', with a \
             letter or digit at both ends",
            quoted(name)
        );
        errors.add(path, message);
    }
}

/// The name in lower case, as HTTP/2 has it. Its length is checked already.
pub(super) fn header_name(path: &str, name: &str, remedy: &str, errors: &mut Errors) -> String {
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-!#$%&'*+.^_`|~".contains(&byte)) {
        errors.add(path, format!("{} is not a valid header name; {remedy}", quoted(name)));
    }
    name.to_ascii_lowercase()
}
