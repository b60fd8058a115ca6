//! Checks requests with a nonce, by "Delayed requests" in docs/reference/http.md.

use quorate_limits::{Attempt, AttemptKind, Nonce, RequestKey, ReservationOutcome};

use super::{Checked, Event, Model, ensure};
use crate::SECOND;

const MILLISECOND: u64 = SECOND / 1000;

impl Model {
    fn is_valid_nonce(&self, nonce: Nonce) -> bool {
        nonce.0 > 0 && (nonce.0..nonce.0 + 60_000).contains(&(self.now / MILLISECOND))
    }

    pub(super) fn withdraw(&mut self, key: RequestKey, nonce: Nonce, outcome: &ReservationOutcome) -> Checked {
        if let Some(first) = self.answers.get(&key.id) {
            self.check_repetition(first, key.fingerprint, outcome)?;
            self.note(Event::LateWithdrawal);
            return Ok(());
        }
        let expected = if self.is_valid_nonce(nonce) {
            self.withdrawn.entry(key.id).and_modify(|latest| *latest = nonce.max(*latest)).or_insert(nonce);
            ReservationOutcome::Withdrawn
        } else {
            ReservationOutcome::StaleNonce(Nonce(self.now / MILLISECOND))
        };
        ensure(*outcome == expected, "a withdrawal has a wrong outcome", || format!("{outcome:?}, not {expected:?}"))
    }

    pub(super) fn attempt_with_nonce(
        &mut self,
        attempt: &Attempt,
        kind: AttemptKind,
        nonce: Nonce,
        outcome: &ReservationOutcome,
    ) -> Checked {
        let (key, now) = (attempt.key.unwrap(), self.now / MILLISECOND);
        let is_withdrawn = self.withdrawn.get(&key.id).is_some_and(|latest| nonce <= *latest);
        let is_valid = self.is_valid_nonce(nonce) && !is_withdrawn;
        let is_known = |model: &Self| model.answers.contains_key(&key.id) || model.is_known(key);
        let detail = || format!("{outcome:?} for {nonce:?} at {now} ms");
        if let ReservationOutcome::StaleNonce(given) = outcome {
            self.note(if self.is_valid_nonce(nonce) {
                Event::WithdrawnCopy
            } else if self.charged_with_nonce.contains(&(key.id, nonce)) {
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
        ensure(is_valid, "a request is decided after its withdrawal, or with a stale nonce", detail)?;
        let is_charged = answer.decision.admitted && is_known(self);
        ensure(!is_charged || self.charged_with_nonce.insert((key.id, nonce)), "a late copy is charged again", detail)
    }
}
