//! What a summary says about lockouts.

use std::time::Duration;

use quorate_node_replica::admission::{LimitReport, Verdict};

use super::rough;
use crate::headers::whole_seconds;

/// Follows the name of a limit, if that blocks the client.
pub(super) fn state(limit: &LimitReport<'_>) -> Option<String> {
    limit.blocked.map(|left| format!("has blocked this client for another {}", rough(whole_seconds(left))))
}

/// An explanation starts no block, so its wait is shorter than the one that the request would get. It follows a space.
pub(super) fn about_new_block(verdict: &Verdict) -> Option<String> {
    if !verdict.starts_block() {
        return None;
    }
    let denying = verdict.limits().filter(|limit| limit.exceeded && !limit.shadow && limit.blocked.is_none());
    let blocks_ns = denying.filter_map(|report| {
        let (.., policy) = verdict.rules().find(report.policy)?;
        Some(policy.limits.iter().find(|limit| limit.name == report.name)?.block_ns)
    });
    let longest = Duration::from_nanos(blocks_ns.max().filter(|ns| *ns > 0)?);
    Some(format!(" Sending it now, without wait, would start a block of {}.", rough(whole_seconds(longest))))
}
