//! Reservations that wait for slots, in the order in which they asked.
//!
//! A queue only contains places. When there are slots for those in front, their nodes are called, and send the requests
//! again. Until then nobody behind them can take these slots. A request that finds another limit exceeded meanwhile
//! leaves the queue, so that it blocks nobody.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

use crate::base::codec;
use crate::base::domain_memory::{DomainMemory, domain_of};
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::log::command::{CounterId, ReservationId};

/// Maximum number of places in one queue.
const PLACES_MAX: usize = 4096;
/// Maximum number of places in all queues. Those of one domain may be half of them.
const ALL_PLACES_MAX: u64 = 65_536;
/// How long a place is kept after its request has ended, so that the client can ask again.
const PLACE_KEPT_NS: u64 = 5_000_000_000;
/// How soon those in front are called again, because their node may have failed.
const CALLED_AGAIN_NS: u64 = 500_000_000;
/// About how many waiters are looked at while one entry is applied. The next entry continues.
const VISITED_MAX: usize = 16_384;

/// All queues. Clones share those that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SlotQueues {
    queues: OrdMap<CounterId, Queue>,
    /// The queue of each place.
    places: OrdMap<u128, CounterId>,
    /// When to look at which queue.
    due: OrdSet<(ClusterTime, CounterId)>,
    /// The number of places of each domain.
    by_domain: DomainMemory<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Queue {
    waiters: VecDeque<SlotWaiter>,
    due: ClusterTime,
    /// The slots that the clients of each node want. Newcomers need not look at every waiter.
    #[serde(skip)]
    wanted: BTreeMap<u64, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlotWaiter {
    /// The same in all repetitions of a request with an id. Those that wait stand next to each other, because each of
    /// them may be the one that reaches the client.
    pub place: u128,
    pub reservation: ReservationId,
    pub slots: u64,
    /// The limit that applies to it.
    pub limit: u64,
    /// The node that answers the request.
    pub node: u64,
    /// When the request ends.
    pub until: ClusterTime,
    /// Whether the request still waits. Otherwise only its place is kept.
    pub is_asking: bool,
}

impl SlotWaiter {
    /// When it stops asking, or loses its place.
    fn changes_at(&self) -> ClusterTime {
        if self.is_asking { self.until } else { ClusterTime(self.until.0.saturating_add(PLACE_KEPT_NS)) }
    }

    fn stop(&mut self, now: ClusterTime) {
        (self.until, self.is_asking) = (self.until.min(now), false);
    }
}

impl Queue {
    fn recount(&mut self) {
        self.wanted.clear();
        let mut last = None;
        // Of several repetitions the latest counts, because the node of an earlier one may have failed.
        for waiter in self.waiters.iter().rev().filter(|waiter| waiter.is_asking) {
            if last.replace(waiter.place) != Some(waiter.place) {
                *self.wanted.entry(waiter.node).or_default() += waiter.slots;
            }
        }
    }
}

impl SlotQueues {
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    #[cfg(test)]
    pub fn places(&self) -> usize {
        self.places.len()
    }

    /// The slots that are wanted in front of a place, or of a new one at the end. Clients whose nodes are silent do not
    /// count.
    pub fn ahead(&self, counter: CounterId, place: Option<u128>, is_heard: impl Fn(u64) -> bool) -> u64 {
        let Some(queue) = self.queues.get(&counter) else { return 0 };
        if place.and_then(|place| self.places.get(&place)) != Some(&counter) {
            return queue.wanted.iter().filter(|(node, _)| is_heard(**node)).map(|(_, slots)| slots).sum();
        }
        let ahead = queue.waiters.iter().take_while(|waiter| Some(waiter.place) != place);
        ahead.filter(|waiter| waiter.is_asking && is_heard(waiter.node)).map(|waiter| waiter.slots).sum()
    }

    /// Gives a request a place in a queue. One that has it already keeps it, and loses any in other queues. Returns
    /// whether there was room.
    pub fn join(&mut self, counter: CounterId, waiter: SlotWaiter, now: ClusterTime, level: Level) -> bool {
        if self.places.get(&waiter.place).is_some_and(|other| *other != counter) {
            self.leave(waiter.place, now);
        }
        let domain = domain_of(waiter.place);
        if level.kept_places_give_way() && !self.places.contains_key(&waiter.place) {
            self.drop_kept_places(counter, domain, now);
        }
        let is_full = self.by_domain.full(&domain, ALL_PLACES_MAX).is_some();
        let queue = self.queues.entry(counter).or_default();
        let due =
            if queue.waiters.is_empty() || level.checks_queue_on_join() { now } else { queue.due.min(waiter.until) };
        let has_place = |known: &SlotWaiter| known.place == waiter.place;
        let is_over =
            |known: &SlotWaiter| has_place(known) && (known.reservation == waiter.reservation || !known.is_asking);
        if let Some(at) = queue.waiters.iter().position(is_over) {
            queue.waiters[at] = waiter;
        } else if is_full || queue.waiters.len() >= PLACES_MAX {
            self.remove_unused(counter);
            return false;
        } else {
            self.by_domain.resize(domain, 0, 1);
            self.places.insert(waiter.place, counter);
            let at = queue.waiters.iter().rposition(has_place).map_or(queue.waiters.len(), |last| last + 1);
            queue.waiters.insert(at, waiter);
        }
        queue.recount();
        self.look_at(counter, due);
        true
    }

    /// Places that are only kept count against no bound: they give way when the queue is full or the domain's share is half so.
    fn drop_kept_places(&mut self, counter: CounterId, domain: u64, now: ClusterTime) {
        let is_crowded = self.queues.get(&counter).is_some_and(|queue| queue.waiters.len() >= PLACES_MAX);
        if is_crowded || self.by_domain.full(&domain, ALL_PLACES_MAX / 2).is_some() {
            self.retain(counter, |waiter| waiter.is_asking && now < waiter.until);
        }
    }

    /// Ends the wait of one request, but not that of a repetition. Its place is kept for a moment if it `may_return`.
    pub fn give_up(&mut self, reservation: ReservationId, place: u128, may_return: bool, now: ClusterTime) {
        let Some(counter) = self.places.get(&place).copied() else { return };
        let waiters = self.queues.get(&counter).into_iter().flat_map(|queue| &queue.waiters);
        if !waiters.clone().any(|waiter| waiter.reservation == reservation) {
            return;
        }
        if may_return {
            self.stop(counter, |waiter| waiter.reservation == reservation, now);
        } else {
            self.leave(place, now);
        }
    }

    /// Ends the waits of all clients of a node, because it has restarted.
    pub fn end_waits(&mut self, node: u64, now: ClusterTime) {
        for counter in self.queues.keys().copied().collect::<Vec<_>>() {
            self.stop(counter, |waiter| waiter.node == node, now);
        }
    }

    /// Notes that slots have become free.
    pub fn freed(&mut self, counter: CounterId, now: ClusterTime) {
        self.look_at(counter, now);
    }

    /// When to call somebody although nothing has happened.
    pub fn next_due(&self) -> Option<ClusterTime> {
        self.due.get_min().map(|(due, _)| *due)
    }

    /// Returns the requests that can have their slots now. `usage` returns the slots of a counter that are in use, and
    /// when the next of them become free.
    pub fn call(
        &mut self,
        now: ClusterTime,
        usage: impl Fn(CounterId) -> (u64, Option<ClusterTime>),
        is_heard: impl Fn(u64) -> bool,
    ) -> Vec<ReservationId> {
        let mut called = Vec::new();
        if self.next_due().is_none_or(|due| due > now) {
            return called;
        }
        let mut visited = 0;
        while visited < VISITED_MAX
            && let Some((_, counter)) = self.due.get_min().copied().filter(|(due, _)| *due <= now)
        {
            self.remove_ended(counter, now);
            visited += 1;
            let Some(queue) = self.queues.get(&counter) else { continue };
            visited += queue.waiters.len();
            let (in_use, next_free) = usage(counter);
            let mut wanted = in_use;
            let mut is_any_silent = false;
            let before = called.len();
            let mut last = None;
            for waiter in queue.waiters.iter().filter(|waiter| waiter.is_asking) {
                if !is_heard(waiter.node) {
                    is_any_silent = true;
                    continue;
                }
                if last.replace(waiter.place) != Some(waiter.place) {
                    wanted += waiter.slots;
                }
                if wanted > waiter.limit {
                    break;
                }
                called.push(waiter.reservation);
            }
            let changes = queue.waiters.iter().map(SlotWaiter::changes_at).min();
            // Those who are silent now may be heard later, and those who are called may become silent.
            let again = is_any_silent || called.len() > before || next_free.is_none();
            let again = again.then(|| ClusterTime(now.0 + CALLED_AGAIN_NS));
            let due = [changes, next_free, again].into_iter().flatten().min().unwrap_or(now);
            self.look_at(counter, due.max(ClusterTime(now.0 + 1)));
        }
        called
    }

    pub fn hash(&self, hasher: &mut SipHasher13) {
        use std::hash::Hasher as _;
        hasher.write(&codec::encode(&self.to_stored()));
    }

    pub fn to_stored(&self) -> StoredSlotQueues {
        StoredSlotQueues(self.queues.iter().map(|(counter, queue)| (*counter, queue.clone())).collect())
    }

    /// The error says what is inconsistent.
    pub fn from_stored(stored: StoredSlotQueues) -> Result<Self, &'static str> {
        let mut tables = Self::default();
        for (counter, mut queue) in stored.0 {
            if tables.queues.get_max().is_some_and(|(last, _)| *last >= counter) {
                return Err("queues for slots out of order");
            }
            for waiter in &queue.waiters {
                tables.by_domain.resize(domain_of(waiter.place), 0, 1);
                if tables.places.insert(waiter.place, counter).is_some_and(|other| other != counter) {
                    return Err("a request waits in two places");
                }
            }
            queue.recount();
            tables.due.insert((queue.due, counter));
            tables.queues.insert(counter, queue);
        }
        Ok(tables)
    }

    /// Sets when to look at a queue.
    fn look_at(&mut self, counter: CounterId, due: ClusterTime) {
        let Some(queue) = self.queues.get_mut(&counter) else { return };
        self.due.remove(&(queue.due, counter));
        queue.due = due;
        self.due.insert((due, counter));
        self.remove_unused(counter);
    }

    fn remove_unused(&mut self, counter: CounterId) {
        if let Some(queue) = self.queues.get(&counter).filter(|queue| queue.waiters.is_empty()) {
            self.due.remove(&(queue.due, counter));
            self.queues.remove(&counter);
        }
    }

    /// Removes waiters and their places.
    fn retain(&mut self, counter: CounterId, keeps: impl Fn(&SlotWaiter) -> bool) {
        let Some(queue) = self.queues.get_mut(&counter) else { return };
        let removed: Vec<u128> = queue.waiters.iter().filter(|it| !keeps(it)).map(|waiter| waiter.place).collect();
        queue.waiters.retain(keeps);
        // Repetitions may still wait.
        let waiting: BTreeSet<u128> =
            queue.waiters.iter().filter(|_| !removed.is_empty()).map(|waiter| waiter.place).collect();
        for place in removed {
            self.by_domain.resize(domain_of(place), 1, 0);
            if !waiting.contains(&place) {
                self.places.remove(&place);
            }
        }
        queue.recount();
    }

    /// Removes a request and its repetitions.
    pub fn leave(&mut self, place: u128, now: ClusterTime) {
        let Some(counter) = self.places.get(&place).copied() else { return };
        self.retain(counter, |waiter| waiter.place != place);
        self.look_at(counter, now);
    }

    /// Ends the waits of these, and keeps their places for a moment.
    fn stop(&mut self, counter: CounterId, ends: impl Fn(&SlotWaiter) -> bool, now: ClusterTime) {
        let Some(queue) = self.queues.get_mut(&counter) else { return };
        queue.waiters.iter_mut().filter(|waiter| ends(waiter)).for_each(|waiter| waiter.stop(now));
        queue.recount();
        self.look_at(counter, now);
    }

    fn remove_ended(&mut self, counter: CounterId, now: ClusterTime) {
        let is_over = |waiter: &SlotWaiter| waiter.changes_at() <= now;
        if self.queues.get(&counter).is_some_and(|queue| queue.waiters.iter().any(is_over)) {
            self.stop(counter, |waiter| waiter.is_asking && is_over(waiter), now);
            self.retain(counter, |waiter| !is_over(waiter));
        }
        // The queue stays due until somebody has looked at it.
        self.remove_unused(counter);
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredSlotQueues(Vec<(CounterId, Queue)>);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::level::EXACT_COMBINATIONS;

    const COUNTER: CounterId = CounterId([1; 16]);

    /// Queues with a request for one slot at each of these nodes, which waits until the time 10.
    fn queues(nodes: impl Iterator<Item = u64>) -> SlotQueues {
        let mut queues = SlotQueues::default();
        (0..).zip(nodes).for_each(|(place, node)| assert!(join(&mut queues, place, node, 0)));
        queues
    }

    fn join(queues: &mut SlotQueues, place: u128, node: u64, now: u64) -> bool {
        let reservation = ReservationId(place);
        let until = ClusterTime(now + 10);
        let waiter = SlotWaiter { place, reservation, slots: 1, limit: 1, node, until, is_asking: true };
        queues.join(COUNTER, waiter, ClusterTime(now), Level(EXACT_COMBINATIONS))
    }

    #[test]
    fn neither_a_kept_place_nor_a_client_of_a_silent_node_is_ahead() {
        let mut queues = queues([1, 2, 1, 1].into_iter());
        queues.give_up(ReservationId(0), 0, true, ClusterTime(0));
        assert_eq!(queues.ahead(COUNTER, Some(3), |node| node == 1), 1);
    }

    #[test]
    fn ended_wait_keeps_its_place_unless_the_queue_is_full() {
        let mut short = queues(std::iter::repeat_n(1, 3));
        assert!(join(&mut short, 9999, 1, 10));
        assert_eq!(short.places(), 4);
        let mut full = queues(std::iter::repeat_n(1, PLACES_MAX));
        assert!(!join(&mut full, 9999, 1, 9) && join(&mut full, 9999, 1, 10));
    }
}
