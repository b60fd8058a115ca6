//! Checks that no more reservations take slots together than their limit allows: in the log, and from the view of those
//! who hold them. And that nobody takes slots for which an earlier request waits.

use std::collections::BTreeMap;

use quorate_limits::{Attempt, Attempted, ReservationCommand, ReservationId, ReservationOutcome};

/// The requests in the log for the only limit on slots.
#[derive(Default)]
pub struct SlotLedger {
    taken: BTreeMap<ReservationId, Slots>,
    /// In the order in which they asked. Clients wait for less time than a node may be silent.
    waiting: Vec<(ReservationId, Slots)>,
}

/// How many slots a request has or wants, and until which cluster time.
#[derive(Clone, Copy)]
struct Slots {
    count: u64,
    until: u64,
}

impl SlotLedger {
    /// Applies an attempt to take slots of `limit`.
    ///
    /// # Errors
    /// It was admitted although too few were free, or left too few for those in front of it.
    pub fn attempted(&mut self, attempt: &Attempt, attempted: &Attempted, limit: u64, now: u64) -> Result<(), String> {
        let reserve = attempt.reserve.ok_or("a request for slots makes no reservation")?;
        let place = self.waiting.iter().position(|(reservation, _)| *reservation == reserve.reservation);
        let wanted = Slots { count: reserve.slots, until: if attempted.is_queued { now + reserve.wait_ns } else { 0 } };
        match place {
            Some(place) => self.waiting[place].1 = wanted,
            None => self.waiting.push((reserve.reservation, wanted)),
        }
        let Some((reservation, left_ns)) = attempted.reservation else { return Ok(()) };
        if reserve.reservation != reservation {
            return Err(format!("the answer names another reservation, {reservation:?}"));
        }
        self.taken.insert(reservation, Slots { count: reserve.slots, until: now + left_ns });
        let live = |slots: &Slots| if now < slots.until { slots.count } else { 0 };
        let taken: u64 = self.taken.values().map(live).sum();
        if taken > limit {
            return Err(format!("reservations have {taken} of {limit} slots at {now} ns"));
        }
        let ahead: u64 =
            self.waiting.iter().take_while(|(other, _)| *other != reservation).map(|(_, it)| live(it)).sum();
        if taken + ahead > limit {
            return Err(format!("{reservation:?} passed requests for {ahead} slots; {taken} of {limit} are taken"));
        }
        Ok(())
    }

    /// A node has restarted or left. Any of the waiting requests may have been its.
    pub fn node_is_gone(&mut self) {
        self.waiting.iter_mut().for_each(|(_, wanted)| wanted.until = 0);
    }

    /// Applies another command. Returns whether it concerns one of these reservations.
    pub fn changed(&mut self, command: &ReservationCommand, outcome: &ReservationOutcome) -> bool {
        match (command, outcome) {
            (
                ReservationCommand::Release(reservation) | ReservationCommand::GiveUp { reservation, .. },
                ReservationOutcome::Released(was_live),
            ) => {
                if *was_live {
                    self.taken.remove(reservation);
                }
                self.waiting
                    .iter_mut()
                    .filter(|(other, _)| other == reservation)
                    .for_each(|(_, wanted)| wanted.until = 0);
                true
            }
            _ => false,
        }
    }
}

/// How many slots clients believe to have.
#[derive(Default)]
pub struct ObservedSlots(u64);

impl ObservedSlots {
    /// A client begins to use slots.
    ///
    /// # Errors
    /// Clients use more slots than there are.
    pub fn begin(&mut self, slots: u64, limit: u64) -> Result<(), String> {
        self.0 += slots;
        if self.0 > limit { Err(format!("clients use {} of {limit} slots", self.0)) } else { Ok(()) }
    }

    pub fn end(&mut self, slots: u64) {
        self.0 -= slots;
    }
}
