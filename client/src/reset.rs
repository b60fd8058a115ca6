//! Resets the counters that one policy has for a client.

use http::Method;
use serde::Deserialize;
use serde_json::json;

use crate::calls::Caller;
use crate::decision_body::LimitName;
use crate::{Call, Check, CodedError};

/// What [`Client::reset`](crate::Client::reset) has done. Limits are named `namespace/policy/limit`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reset {
    /// The limits whose hits and blocks were deleted.
    pub reset: Vec<String>,
    /// The limits that a reset leaves unchanged: accounts and slots.
    pub skipped: Vec<String>,
}

#[derive(Deserialize)]
struct ResetBody {
    reset: Vec<LimitName>,
    #[serde(default)]
    skipped: Vec<LimitName>,
}

pub(crate) async fn reset(caller: &Caller, check: &Check, policy: &str) -> Result<Reset, CodedError> {
    let policy = if policy.contains('/') { policy.to_owned() } else { format!("default/{policy}") };
    let body = json!({ "domain": check.domain_name(), "descriptors": check.descriptors(), "policy": policy });
    let call = Call::new(Method::POST, "/v1/reset").json(&body)?.repeatable(true);
    let ResetBody { reset, skipped } = caller.call(&call).await?.parse_ok()?;
    let names = |limits: &[LimitName]| limits.iter().map(LimitName::full).collect();
    Ok(Reset { reset: names(&reset), skipped: names(&skipped) })
}
