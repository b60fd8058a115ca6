//! Checks what `blockFor` requires of its limit and of its policy.

use quorate_limits::{Consistency, Limit, Overdraft};

use super::checks::Errors;
use super::limits::has_window;
use crate::spec::QuotaPolicySpec;
use crate::spec::lockouts::{
    BLOCK_ALGORITHMS, BLOCK_OF_EVERYBODY, BLOCK_WITH_ACCOUNTS, BLOCK_WITH_LEASES, BLOCK_WITH_OVERDRAFT, BLOCK_WITH_UNIT,
};

pub(super) fn check_lockouts(spec: &QuotaPolicySpec, errors: &mut Errors) {
    for (i, limit) in spec.limits.iter().enumerate() {
        let Some(block) = limit.block_for else { continue };
        let path = format!("spec.limits[{i}].blockFor");
        if block.as_nanos() > Limit::WINDOW_NS_MAX {
            errors.add(&path, format!("{block} is too long; give at most 8784h (366 days)"));
        } else if let Some(window) = limit.window.filter(|window| block < *window) {
            // The hits would outlast the block, so the client's next request would start another one.
            errors.add(&path, format!("{block} is shorter than window; give at least {window}, or shorten window"));
        }
        for (is_conflict, message) in [
            (!has_window(limit.algorithm), BLOCK_ALGORITHMS),
            (limit.unit.is_some(), BLOCK_WITH_UNIT),
            (spec.consistency == Consistency::Leased, BLOCK_WITH_LEASES),
            (spec.overdraft == Overdraft::Allow, BLOCK_WITH_OVERDRAFT),
            (spec.count_by.is_empty(), BLOCK_OF_EVERYBODY),
            (spec.accounts.is_some(), BLOCK_WITH_ACCOUNTS),
        ] {
            if is_conflict {
                errors.add(&path, message);
            }
        }
    }
}
