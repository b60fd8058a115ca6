//! The header `Quorate-Nonce`, with which nodes refuse a copy of a request that arrives after they have forgotten its id.

use std::time::Duration;

use http::{HeaderMap, HeaderName, StatusCode};
use parking_lot::Mutex;
use serde::Deserialize;

use crate::answer::Answer;
use crate::clock::Deadline;

pub(crate) static NONCE_HEADER: HeaderName = HeaderName::from_static("quorate-nonce");
/// Asks for a nonce. A cluster that has nonces charges nothing with it.
pub(crate) const MISSING: u64 = 0;
/// For how long new calls take a nonce. The rest of its minute is for their retries.
const FRESH: Duration = Duration::from_secs(10);

/// Which nonce a call sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NonceUse {
    /// The call has no id.
    Nothing,
    Latest,
    /// That of an earlier call, which this one repeats. A refusal is its answer.
    Inherited(u64),
}

/// The latest nonce of a client, and until when it is fresh.
#[derive(Default)]
pub(crate) struct LatestNonce(Mutex<Option<(u64, Deadline)>>);

impl LatestNonce {
    pub fn get(&self) -> u64 {
        self.0.lock().filter(|(_, until)| !until.has_passed()).map_or(MISSING, |(nonce, _)| nonce)
    }

    /// Takes the nonce of a response's header, unless it is from a node that is behind.
    pub fn raise(&self, nonce: u64) {
        let mut latest = self.0.lock();
        if latest.is_none_or(|(known, _)| known < nonce) {
            *latest = Some((nonce, Deadline::now().after(FRESH)));
        }
    }

    /// Takes the nonce of a refusal. It is from the leader, and can be lower after a restore.
    pub fn replace(&self, nonce: u64) {
        *self.0.lock() = Some((nonce, Deadline::now().after(FRESH)));
    }
}

pub(crate) fn of_headers(headers: &HeaderMap) -> Option<u64> {
    headers.get(&NONCE_HEADER)?.to_str().ok()?.parse().ok()
}

/// The cluster's current nonce, if this answer refuses that of the request.
pub(crate) fn of_refusal(answer: &Answer) -> Option<u64> {
    #[derive(Deserialize)]
    struct Body {
        code: String,
        nonce: u64,
    }
    let body: Body = (answer.status == StatusCode::CONFLICT).then(|| answer.parse().ok())??;
    (body.code == "stale_nonce").then_some(body.nonce)
}

#[cfg(test)]
mod tests;
