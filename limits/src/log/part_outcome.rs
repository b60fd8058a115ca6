//! The result of applying a part. The outcomes of its commands stay bytes.
//!
//! Every node keeps the latest outcomes of all sessions, and only the node that sent a part reads them. Encoded, a decision takes
//! about 20 bytes instead of 160.

use std::fmt;

use bytes::Bytes;
use serde::de::{SeqAccess, Visitor};
use serde::ser::{Error as _, SerializeSeq as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use crate::base::codec::{self, TakeResult, append_number, take, take_kind, take_number};
use crate::log::command::Run;
use crate::log::outcome::{Decision, Outcome, Total};
use crate::members::DecommissionOutcome;

/// Enough for a decision about one limit.
const USUAL_OUTCOME_BYTES: usize = 24;
/// The number of [`Outcome::Decided`] among its variants. It is encoded as one byte.
const KIND_DECIDED: u8 = 0;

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
        codec::append_to(&mut self.bytes, outcome);
        self.count += 1;
    }

    /// Like [`push`](Self::push) for an [`Outcome::Decided`], without the steps of serde for the usual limit.
    pub fn push_decision(&mut self, Decision { admitted, limits }: &Decision) {
        let bytes = &mut self.bytes;
        bytes.extend_from_slice(&[KIND_DECIDED, u8::from(*admitted)]);
        append_number(bytes, limits.len() as u64);
        for state in limits {
            if state.end_minute | state.blocked_seconds | state.next_hit_seconds != 0 || state.total != Total::Unknown {
                codec::append_to(bytes, state);
                continue;
            }
            append_number(bytes, state.remaining);
            append_number(bytes, state.reset_ns);
            append_number(bytes, state.retry_ns);
            bytes.push(state.exceeded.into());
        }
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
    #[expect(clippy::iter_without_into_iter, reason = "no caller needs it")]
    pub fn iter(&self) -> OutcomeDecoder<'_> {
        OutcomeDecoder { left: self.count, bytes: &self.bytes }
    }

    pub fn to_vec(&self) -> Vec<Outcome> {
        self.iter().collect()
    }
}

/// Reads [`EncodedOutcomes`], up to the first that is not valid.
pub struct OutcomeDecoder<'a> {
    left: usize,
    bytes: &'a [u8],
}

impl OutcomeDecoder<'_> {
    /// Appends the next `count` outcomes to a list, or as many as there are. Decisions are written where they stay.
    pub fn take_into(&mut self, count: usize, list: &mut SmallVec<Outcome, 1>) {
        let before = list.len();
        let count = count.min(self.left);
        list.reserve_exact(count);
        list.resize_with(before + count, || Outcome::Decided(Decision::default()));
        self.left -= count;
        if let Some(valid) = list[before..].iter_mut().position(|outcome| self.read(outcome).is_err()) {
            list.truncate(before + valid);
            self.left = 0;
        }
    }

    /// `outcome` is a decision without limits.
    fn read(&mut self, outcome: &mut Outcome) -> TakeResult<()> {
        let bytes = &mut self.bytes;
        if let Outcome::Decided(Decision { admitted, limits }) = outcome
            && take_kind(bytes, KIND_DECIDED)
        {
            *admitted = take(bytes)?;
            for _ in 0..take_number::<usize>(bytes)? {
                limits.push(take(bytes)?);
            }
        } else {
            *outcome = take(bytes)?;
        }
        Ok(())
    }
}

impl Iterator for OutcomeDecoder<'_> {
    type Item = Outcome;

    fn next(&mut self) -> Option<Outcome> {
        let mut one = SmallVec::new();
        self.take_into(1, &mut one);
        one.pop()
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
        let mut list = serializer.serialize_seq(Some(self.count))?;
        let mut outcomes = self.iter();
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
