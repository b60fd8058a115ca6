//! Checks `Concurrency` limits, and the order of those who wait for slots.

use std::collections::BTreeMap;

use quorate_limits::{Algorithm, Attempted, Charge, CounterId, LimitState, ReservationId};

use super::decisions::Line;
use super::{Checked, Model, ensure};
use crate::SECOND;

/// The reservation that a request makes if it is admitted.
#[derive(Clone, Copy)]
pub struct SlotRequest {
    pub id: ReservationId,
    /// The same in all repetitions of the request.
    pub place: u128,
    pub slots: u64,
}

pub struct Waiter {
    request: SlotRequest,
    counter: CounterId,
    slots: u64,
    limit: u64,
    until: u64,
    /// Since when there are slots for all who wait, and this one was not called.
    uncalled_since: Option<u64>,
}

impl Model {
    /// The slots that others than `place` wait for.
    fn awaited(&self, counter: CounterId, place: Option<u128>) -> u64 {
        let others = self.waiting(counter).filter(|waiter| Some(waiter.request.place) != place);
        others.map(|waiter| (waiter.request.place, waiter.slots)).collect::<BTreeMap<_, _>>().values().sum()
    }

    fn waiting(&self, counter: CounterId) -> impl Iterator<Item = &Waiter> {
        self.waiters.iter().filter(move |waiter| waiter.counter == counter && self.now < waiter.until)
    }

    /// Checks a limit of which the request takes its slots for the `times`th time.
    pub(super) fn check_slots(
        &self,
        line: &Line,
        request: Option<SlotRequest>,
        times: u64,
        state: &LimitState,
    ) -> Checked {
        let (counter, limit, place) = (line.key.1, line.view.capacity, request.map(|request| request.place));
        let wanted = request.map_or(u64::from(line.amount > 0 && !line.is_unchecked), |request| request.slots * times);
        let (least, most) = self.slots_in_use(counter);
        let has_place = self.waiters.iter().any(|waiter| Some(waiter.request.place) == place);
        let ahead = if has_place || self.now >= self.heard_until { 0 } else { self.awaited(counter, None) };
        let most = most + self.waiting(counter).map(|waiter| waiter.slots).sum::<u64>();
        let detail = || format!("{state:?} for {wanted} of {limit}, with {least} in use and {ahead} awaited");
        let fits = |used: u64| wanted == 0 || used + wanted <= limit;
        ensure(state.exceeded || fits(least + ahead), "Concurrency admits too much", detail)?;
        let is_paused = request.is_some() && self.is_paused();
        ensure(state.exceeded || !is_paused, "a slot is granted during the pause", detail)?;
        ensure(!state.exceeded || !fits(most) || is_paused, "Concurrency admits too little", detail)?;
        ensure(
            !state.exceeded || (state.retry_ns == u64::MAX) != fits(0),
            "Concurrency reports a wrong retry",
            detail,
        )?;
        ensure(state.remaining <= limit.saturating_sub(least), "Concurrency has too much left", detail)?;
        let is_read = request.is_none() && state.remaining < limit.saturating_sub(most);
        ensure(!is_read, "Concurrency has too little left", detail)
    }

    /// Follows a request into the queue, or out of it.
    pub(super) fn note_wait(
        &mut self,
        charges: &[Charge],
        request: SlotRequest,
        wait: u64,
        answer: &Attempted,
    ) -> Checked {
        let lines = self.lines(charges);
        let states = || lines.iter().zip(&answer.decision.limits);
        let mut denying = states().filter(|(line, state)| line.is_enforced && state.exceeded);
        let can_wait = denying
            .clone()
            .all(|(line, state)| line.view.terms.algorithm == Algorithm::Concurrency && state.retry_ns < u64::MAX);
        let awaited = denying.next().filter(|_| can_wait && wait > 0).map(|(line, _)| line);
        ensure(awaited.is_some() == answer.is_queued, "a wrong request waits for slots", || format!("{answer:?}"))?;
        // Repetitions leave together if one of them is admitted, waits for another limit, or can no longer wait.
        let is_known = self.waiters.iter().any(|waiter| waiter.request.id == request.id);
        let leave = |waiter: &Waiter| match awaited {
            Some(line) => waiter.counter != line.key.1,
            None => answer.decision.admitted || (is_known && !can_wait),
        };
        self.waiters.retain(|waiter| waiter.request.place != request.place || !leave(waiter));
        self.give_up(request.id);
        if let Some(line) = awaited {
            let slots = request.slots * lines.iter().filter(|other| other.key == line.key).count() as u64;
            let (counter, limit, until) = (line.key.1, line.view.capacity, self.now + wait);
            self.waiters.push(Waiter { request, counter, slots, limit, until, uncalled_since: None });
        }
        Ok(())
    }

    pub(super) fn give_up(&mut self, id: ReservationId) {
        let waiters = self.waiters.iter_mut().filter(|waiter| waiter.request.id == id);
        waiters.for_each(|waiter| waiter.until = waiter.until.min(self.now));
    }

    /// Those who wait are passed over while their node is silent.
    pub(super) fn forget_uncalled(&mut self) {
        self.waiters
            .iter_mut()
            .filter(|_| self.now >= self.heard_until)
            .for_each(|waiter| waiter.uncalled_since = None);
    }

    /// Checks that those who wait are called when there are slots for all of them. A call is repeated every 500 ms.
    pub(super) fn called(&mut self, called: &[ReservationId]) -> Checked {
        let now = self.now;
        self.waiters.retain(|waiter| now < waiter.until + 60 * SECOND);
        for at in 0..self.waiters.len() {
            let Waiter { request, counter, until, uncalled_since, .. } = self.waiters[at];
            let wanted = self.slots_in_use(counter).1 + self.waiting(counter).map(|waiter| waiter.slots).sum::<u64>();
            let all_fit = !self.is_paused() && self.waiting(counter).all(|waiter| wanted <= waiter.limit);
            let is_uncalled = all_fit && now < until.min(self.heard_until) && !called.contains(&request.id);
            let since = is_uncalled.then(|| uncalled_since.unwrap_or(now));
            self.waiters[at].uncalled_since = since;
            ensure(since.is_none_or(|since| now - since <= SECOND / 2), "a waiter is not called", || {
                format!("{:?} since {since:?}", request.id)
            })?;
        }
        Ok(())
    }
}
