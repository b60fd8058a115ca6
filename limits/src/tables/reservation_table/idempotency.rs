//! The answers to admitted requests that may be repeated.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::log::outcome::{Attempted, LimitLabel, Repeated, ReservationOutcome};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdempotencyRecord {
    pub fingerprint: u128,
    pub attempted: Attempted,
    pub until: ClusterTime,
    /// One for each limit in `attempted`. `None` for a record from below
    /// [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Snapshots store it separately.
    #[serde(skip)]
    pub labels: Option<Arc<[LimitLabel]>>,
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
        let attempted = Attempted { reservation, ..self.attempted.clone() };
        match self.labels.clone() {
            Some(labels) => ReservationOutcome::Repeated(Box::new(Repeated { attempted, labels })),
            None => ReservationOutcome::Attempted(attempted),
        }
    }
}
