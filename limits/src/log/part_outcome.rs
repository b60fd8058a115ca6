//! The result of applying a part. The outcomes of its commands stay bytes.
//!
//! Every node keeps the latest outcomes of all sessions, and only the node that sent a part reads them. Encoded, a decision takes
//! about 20 bytes instead of 160.

use std::fmt;

use bytes::Bytes;
use serde::de::{SeqAccess, Visitor};
use serde::ser::{Error as _, SerializeSeq as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::codec;
use crate::log::command::Run;
use crate::log::outcome::Outcome;
use crate::members::DecommissionOutcome;

/// Enough for a decision about one limit.
const USUAL_OUTCOME_BYTES: usize = 24;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartOutcome {
    /// Applied, now or by an earlier copy: one outcome for each command.
    Applied(EncodedOutcomes),
    /// The cluster is bootstrapped, the session is open, or the feature level is reached.
    Done,
    /// The session was never opened, or has ended; nothing was charged. For a part that opens a session: it was not
    /// opened, because a later one was, because there are already [`crate::log::sessions::SESSIONS_MAX`] nodes, or because
    /// another node has a session with this id.
    UnknownSession,
    /// The sequence number is below those whose results are kept. This copy of the part charged nothing.
    SequenceTooOld,
    /// The node runs on an older copy of its disk.
    StaleDisk {
        latest: Run,
    },
    Decommission(DecommissionOutcome),
}

/// One outcome for each command of a part. It is stored and sent as a list of [`Outcome`]s. Clones share the bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct EncodedOutcomes {
    count: usize,
    bytes: Bytes,
}

/// Collects [`EncodedOutcomes`].
#[derive(Debug, Default)]
pub(crate) struct OutcomeEncoder {
    count: usize,
    bytes: Vec<u8>,
}

impl OutcomeEncoder {
    pub fn with_capacity(outcomes: usize) -> Self {
        Self { count: 0, bytes: Vec::with_capacity(outcomes * USUAL_OUTCOME_BYTES) }
    }

    pub fn push(&mut self, outcome: &Outcome) {
        self.bytes = codec::append(std::mem::take(&mut self.bytes), outcome);
        self.count += 1;
    }

    pub fn finish(self) -> EncodedOutcomes {
        EncodedOutcomes { count: self.count, bytes: self.bytes.into_boxed_slice().into() }
    }
}

impl EncodedOutcomes {
    /// Accepts what another node has encoded, without reading it. [`iter`](Self::iter) ends early if it is not valid.
    pub(super) fn received(count: usize, bytes: Bytes) -> Self {
        Self { count, bytes }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// Decodes one outcome after the other.
    pub fn iter(&self) -> impl Iterator<Item = Outcome> {
        let mut bytes = postcard::Deserializer::from_bytes(&self.bytes);
        (0..self.count).map_while(move |_| Outcome::deserialize(&mut bytes).ok())
    }

    pub fn to_vec(&self) -> Vec<Outcome> {
        self.iter().collect()
    }
}

impl FromIterator<Outcome> for EncodedOutcomes {
    fn from_iter<I: IntoIterator<Item = Outcome>>(outcomes: I) -> Self {
        let mut encoder = OutcomeEncoder::default();
        outcomes.into_iter().for_each(|outcome| encoder.push(&outcome));
        encoder.finish()
    }
}

impl fmt::Debug for EncodedOutcomes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for EncodedOutcomes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (mut list, mut outcomes) = (serializer.serialize_seq(Some(self.count))?, self.iter());
        for _ in 0..self.count {
            list.serialize_element(&outcomes.next().ok_or_else(|| S::Error::custom("an outcome is not valid"))?)?;
        }
        list.end()
    }
}

impl<'de> Deserialize<'de> for EncodedOutcomes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(OutcomeEncoder::default())
    }
}

impl<'de> Visitor<'de> for OutcomeEncoder {
    type Value = EncodedOutcomes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of outcomes")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<EncodedOutcomes, A::Error> {
        while let Some(outcome) = list.next_element()? {
            self.push(&outcome);
        }
        Ok(self.finish())
    }
}
