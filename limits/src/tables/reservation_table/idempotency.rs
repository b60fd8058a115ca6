//! The answers to admitted requests that may be repeated.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::log::command::ReservationId;
use crate::log::outcome::{Attempted, Decision, LimitLabel, LimitState, Repeated, ReservationOutcome};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdempotencyRecord {
    pub fingerprint: u128,
    pub attempted: KeptAnswer,
    pub until: ClusterTime,
    /// One for each limit in `attempted`. `None` for a record from below
    /// [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Snapshots store it separately.
    #[serde(skip)]
    pub labels: Option<Arc<[LimitLabel]>>,
}

/// An [`Attempted`] with the same encoding, but without spare room for limits. Released levels have fixed what a record may weigh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptAnswer {
    revision: u64,
    admitted: bool,
    pub limits: Box<[LimitState]>,
    hits: i64,
    pub reservation: Option<(ReservationId, u64)>,
    is_queued: bool,
}

impl From<Attempted> for KeptAnswer {
    fn from(Attempted { revision, decision, hits, reservation, is_queued }: Attempted) -> Self {
        Self {
            revision,
            admitted: decision.admitted,
            limits: decision.limits.as_slice().into(),
            hits,
            reservation,
            is_queued,
        }
    }
}

impl IdempotencyRecord {
    /// The answer to a repetition. `left_ns` is the time that its reservation has left, if that is in force.
    pub(super) fn repeat(&self, fingerprint: u128, left_ns: Option<u64>) -> ReservationOutcome {
        if self.fingerprint != fingerprint {
            return ReservationOutcome::OtherRequest;
        }
        let reservation = self.attempted.reservation.zip(left_ns).map(|((id, _), left_ns)| (id, left_ns));
        if reservation.is_none() && self.attempted.reservation.is_some() {
            return ReservationOutcome::Ended;
        }
        let KeptAnswer { revision, admitted, ref limits, hits, is_queued, .. } = self.attempted;
        let decision = Decision { admitted, limits: limits.iter().copied().collect() };
        let attempted = Attempted { revision, decision, hits, reservation, is_queued };
        match self.labels.clone() {
            Some(labels) => ReservationOutcome::Repeated(Box::new(Repeated { attempted, labels })),
            None => ReservationOutcome::Attempted(attempted),
        }
    }
}
