//! The API server's rules for `blockFor`, and the messages that nodes share with it.

use serde_json::{Value, json};

use crate::duration::Duration;

pub(crate) const BLOCK_ALGORITHMS: &str =
    "blockFor is only valid for FixedWindow, SlidingWindow and TokenBucket; change the algorithm, or remove blockFor";
pub(crate) const BLOCK_WITH_UNIT: &str =
    "blockFor cannot be combined with unit; move blockFor to a limit that counts hits";
pub(crate) const BLOCK_WITH_LEASES: &str =
    "blockFor cannot be combined with consistency: Leased, because a lease would admit a blocked client; use Exact";
pub(crate) const BLOCK_WITH_OVERDRAFT: &str =
    "blockFor cannot be combined with overdraft: Allow, which admits more than the limit; use Deny";
pub(crate) const BLOCK_OF_EVERYBODY: &str = "blockFor cannot be combined with countBy: [], because one client would block \
    everybody; name a key in countBy, or remove blockFor";
pub(crate) const BLOCK_WITH_ACCOUNTS: &str =
    "blockFor cannot be combined with accounts; move that limit to a policy without accounts";
pub(crate) const BLOCK_IN_OVERRIDE: &str =
    "blockFor cannot be changed by an override; set it in the policy's limit, or write a separate policy";

/// A rule for a limit.
pub(super) fn block_covers_window() -> Value {
    let covers = Duration::at_least_rule("self.blockFor", "self.window");
    json!({
        "rule": format!("!has(self.blockFor) || !has(self.window) || ({covers})"),
        "message": "blockFor is shorter than window; raise blockFor, or shorten window",
        "fieldPath": ".blockFor",
    })
}

/// A rule for the spec of a policy: no limit has `blockFor` while `conflict` holds.
pub(super) fn no_block_with(conflict: &str, message: &str) -> Value {
    json!({
        "rule": format!("!({conflict}) || self.limits.all(l, !has(l.blockFor))"),
        "message": message,
        "fieldPath": ".limits",
    })
}
