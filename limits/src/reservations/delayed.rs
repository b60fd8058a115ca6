//! Keeps a delayed copy of a request from being charged: after its key is forgotten, or after its client has got a denial.

use super::Ledger;
use crate::log::command::{RequestKey, ReservationId};
use crate::log::nonce::Nonce;
use crate::log::outcome::ReservationOutcome;

impl Ledger<'_> {
    /// The refusal of a check or reservation with an unknown key, if that key may have been forgotten or withdrawn.
    pub(super) fn stale_attempt(&self, key: Option<RequestKey>, nonce: Option<Nonce>) -> Option<ReservationOutcome> {
        let (key, nonce) = key.zip(nonce)?;
        self.stale(nonce, self.state.withdrawals.refuses(key.id, nonce))
    }

    /// The refusal of a report with an unknown key, if that key may have been forgotten.
    pub(super) fn stale_report(&self, key: RequestKey, nonce: Option<Nonce>) -> Option<ReservationOutcome> {
        let nonce = nonce?;
        self.stale(nonce, self.state.report_ids.has_forgotten_since(key, nonce))
    }

    fn stale(&self, nonce: Nonce, is_refused: bool) -> Option<ReservationOutcome> {
        let now = self.state.now;
        (is_refused || !nonce.is_valid(now)).then(|| ReservationOutcome::StaleNonce(Nonce::at(now)))
    }

    /// See [`ReservationCommand::Withdraw`](crate::ReservationCommand::Withdraw).
    pub fn withdraw(&mut self, key: RequestKey, nonce: Nonce) -> ReservationOutcome {
        if let Some(repeated) = self.state.reservations.repeat(key, self.state.now) {
            self.withdraw_other_copies(key, nonce, &repeated);
            return repeated;
        }
        self.stale(nonce, false).unwrap_or_else(|| {
            self.state.withdrawals.insert(key.id, nonce);
            ReservationOutcome::Withdrawn
        })
    }

    /// The key of a reservation can be [forgotten early](Self::forget_early). So if a retry has got one, the other copies need a
    /// withdrawal.
    pub(super) fn withdraw_other_copies(&mut self, key: RequestKey, nonce: Nonce, outcome: &ReservationOutcome) {
        let attempted = match outcome {
            ReservationOutcome::Attempted(attempted) => attempted,
            ReservationOutcome::Repeated(first) => &first.attempted,
            _ => return,
        };
        if attempted.reservation.is_some() && nonce.is_valid(self.state.now) {
            self.state.withdrawals.insert(key.id, nonce);
        }
    }

    /// Frees the memory of a reservation that has ended without using quota. If it `was_refunded`, any copy of its request would
    /// take that quota again, and nobody would settle it. Reservations of slots alone are too frequent to withdraw them all.
    pub(super) fn forget_early(&mut self, id: ReservationId, was_refunded: bool) {
        let request = self.state.reservations.get(id).and_then(|it| Some((it.request?, Nonce::at(it.charged_at))));
        self.state.reservations.forget(id);
        let Some((request, latest_nonce)) = request else { return };
        self.state.reservations.remove_record(request);
        if was_refunded && self.state.level.has_nonces() && latest_nonce.is_valid(self.state.now) {
            self.state.withdrawals.insert(request, latest_nonce);
        }
    }
}
