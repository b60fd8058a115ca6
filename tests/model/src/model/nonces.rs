//! Checks requests with a nonce, by "Delayed requests" in docs/reference/http.md.

use quorate_limits::{Attempt, AttemptKind, Nonce, ReservationOutcome};

use super::{Checked, Event, Model, ensure};
use crate::SECOND;

const MILLISECOND: u64 = SECOND / 1000;

impl Model {
    pub(super) fn attempt_with_nonce(
        &mut self,
        attempt: &Attempt,
        kind: AttemptKind,
        nonce: Nonce,
        outcome: &ReservationOutcome,
    ) -> Checked {
        let (key, now) = (attempt.key.unwrap(), self.now / MILLISECOND);
        let is_valid = nonce.0 > 0 && (nonce.0..nonce.0 + 60_000).contains(&now);
        let is_known = |model: &Self| model.answers.contains_key(&key.id) || model.is_known(key);
        let detail = || format!("{outcome:?} for {nonce:?} at {now} ms");
        if let ReservationOutcome::StaleNonce(given) = outcome {
            self.note(if self.charged_with_nonce.contains(&(key.id, nonce)) {
                Event::LateCopy
            } else {
                Event::StaleFirstCopy
            });
            ensure(!is_known(self), "a repetition is refused for its nonce", detail)?;
            return ensure(!is_valid && given.0 == now, "a valid nonce is refused, or replaced wrongly", detail);
        }
        self.is_waiting |= kind == AttemptKind::Waiting;
        if kind == AttemptKind::Report { self.report(attempt, outcome) } else { self.attempt(attempt, outcome) }?;
        let ReservationOutcome::Attempted(answer) = outcome else { return Ok(()) };
        ensure(is_valid, "a request with a stale nonce is decided", detail)?;
        let is_charged = answer.decision.admitted && is_known(self);
        ensure(!is_charged || self.charged_with_nonce.insert((key.id, nonce)), "a late copy is charged again", detail)
    }
}
