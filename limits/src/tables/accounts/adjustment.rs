//! An adjustment that has taken effect. It is stored among its policy's counters under a hash of its id, so it counts once and
//! takes from the policy's share. The adjustments of an account are linked, from the latest one.

use serde::{Deserialize, Serialize};

use crate::base::codec;
use crate::base::time::ClusterTime;
use crate::log::accounts::Adjustment;
use crate::log::command::CounterId;
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};

/// For how long an id counts once: 35 days.
const KEPT_NS: u64 = 35 * 24 * 3600 * 1_000_000_000;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredAdjustment {
    pub shown: Adjustment,
    pub fingerprint: u64,
    pub account: CounterId,
    /// The account's [`adjustments`](super::Account::adjustments) before this one.
    pub previous: Option<(CounterId, u64)>,
}

impl StoredAdjustment {
    /// The first word of its counter is its end.
    pub fn store(&self, now: ClusterTime) -> CounterValue {
        let layout = CounterLayout::Adjustment(codec::encode(self).into());
        CounterValue { words: CounterWords([now.after(KEPT_NS).0, 0, 0]), layout }
    }

    pub fn has_expired(CounterWords([end, ..]): CounterWords, now: ClusterTime) -> bool {
        end <= now.0
    }

    pub fn read(value: &CounterValue, now: ClusterTime) -> Option<Self> {
        let CounterLayout::Adjustment(bytes) = &value.layout else { return None };
        codec::decode(bytes, "adjustment").ok().filter(|_| !Self::has_expired(value.words, now))
    }

    /// Whether bytes from a snapshot are an adjustment.
    pub fn is_valid(extension: &[u8]) -> bool {
        codec::decode::<Self>(extension, "adjustment").is_ok()
    }
}
