//! How commands name a counter.

use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{self, Hasher128 as _};

use crate::policy::Limit;

/// The 128-bit identity of a counter: a keyed hash of policy, limit name, algorithm, `countBy` keys and their values; or of a
/// key and its domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CounterId(pub [u8; 16]);

impl CounterId {
    /// Where the block of this counter is stored.
    pub(crate) fn of_block(self) -> Self {
        Self(sip128::SipHasher13::new_with_key(&self.0).hash(b"block").as_bytes())
    }

    /// The counter of the same client and limit for one of the limit's views; see `tables/views.rs`.
    pub(crate) fn of_view(self, view: &Limit) -> Self {
        let mut hasher = sip128::SipHasher13::new_with_key(&self.0);
        view.terms().into_iter().for_each(|word| hasher.write_u64(word));
        Self(hasher.finish128().as_bytes())
    }
}

/// Serialised as one byte string. serde would write an array byte by byte, which would be the slowest part of a batch.
impl Serialize for CounterId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for CounterId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        bytes.try_into().map(Self).map_err(|_| serde::de::Error::invalid_length(bytes.len(), &"16 bytes"))
    }
}
