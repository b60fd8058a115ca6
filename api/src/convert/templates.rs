//! Converts path templates, and checks where they may be used.

use quorate_limits::PathTemplate;

use super::COUNT_BY_MAX;
use super::checks::Errors;
use crate::error::quoted;
use crate::spec::templates::{TEMPLATE_IN_OVERRIDE, TEMPLATE_KEY_COUNTED, TEMPLATE_WITH_ACCOUNTS, TEMPLATE_WITH_NOT};
use crate::spec::{Match, QuotaPolicySpec};

pub(super) fn path_template(path: &str, text: &str, errors: &mut Errors) -> Option<PathTemplate> {
    PathTemplate::parse(text).map_err(|why| errors.add(path, format!("{} {why}", quoted(text)))).ok()
}

pub(super) fn check_templates(spec: &QuotaPolicySpec, errors: &mut Errors) {
    for (i, condition) in spec.matches.iter().enumerate().filter(|(_, it)| it.template.is_some()) {
        let is_counted = spec.count_by.iter().take(COUNT_BY_MAX).any(|key| *key == condition.key);
        for (is_conflict, message) in [
            (condition.not, TEMPLATE_WITH_NOT),
            (is_counted, TEMPLATE_KEY_COUNTED),
            (spec.accounts.is_some(), TEMPLATE_WITH_ACCOUNTS),
        ] {
            if is_conflict {
                errors.add(&format!("spec.match[{i}].template"), message);
            }
        }
    }
}

/// For the conditions of an override.
pub(super) fn refuse_templates(path: &str, conditions: &[Match], errors: &mut Errors) {
    for (i, _) in conditions.iter().enumerate().filter(|(_, it)| it.template.is_some()) {
        errors.add(&format!("{path}[{i}].template"), TEMPLATE_IN_OVERRIDE);
    }
}
