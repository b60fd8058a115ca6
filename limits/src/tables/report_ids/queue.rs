//! The ids of one domain in the order of their arrival, with an index by id.
//!
//! The index uses linear hashing: it grows and shrinks by one bucket at a time, so no insertion stalls the decisions. A sorted
//! tree costs several cache misses for each report, and an `imbl::HashMap` twice the memory.

use std::sync::Arc;

use imbl::Vector;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::ReportId;

/// The mean length of the buckets stays between these two.
const BUCKET_MEAN_MAX: usize = 16;
const BUCKET_MEAN_MIN: usize = BUCKET_MEAN_MAX / 2;

/// Where the index finds an id.
#[derive(Clone, Copy, Debug)]
struct Slot {
    /// The lower half of the id, which is a keyed hash.
    tag: u32,
    /// Counts the arrivals, and wraps.
    serial: u32,
}

#[expect(clippy::cast_possible_truncation, reason = "half of a hash is a hash")]
fn tag_of(id: u64) -> u32 {
    id as u32
}

/// Clones share all that neither of them changes.
#[derive(Clone, Debug, Default)]
pub(super) struct IdQueue {
    ids: Vector<ReportId>,
    first_serial: u32,
    next_serial: u32,
    /// The slots of one tag are in the order of their arrival.
    buckets: Vector<Arc<[Slot]>>,
}

impl IdQueue {
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    pub fn oldest(&self) -> Option<ReportId> {
        self.ids.front().copied()
    }

    /// The oldest first.
    pub fn iter(&self) -> impl Iterator<Item = ReportId> {
        self.ids.iter().copied()
    }

    /// The reports that have had this id, the oldest first.
    pub fn with_id(&self, id: u64) -> impl Iterator<Item = ReportId> {
        let slots = self.buckets.get(self.bucket_of(tag_of(id))).map_or(&[][..], |slots| slots);
        let tagged = slots.iter().filter(move |slot| slot.tag == tag_of(id));
        let reports = tagged.filter_map(|slot| self.ids.get(slot.serial.wrapping_sub(self.first_serial) as usize));
        reports.copied().filter(move |report| report.id == id)
    }

    pub fn push(&mut self, report: ReportId) {
        if self.ids.len() >= self.buckets.len() * BUCKET_MEAN_MAX {
            self.add_bucket();
        }
        let slot = Slot { tag: tag_of(report.id), serial: self.next_serial };
        if let Some(slots) = self.buckets.get_mut(self.bucket_of(slot.tag)) {
            *slots = slots.iter().copied().chain([slot]).collect();
        }
        self.ids.push_back(report);
        self.next_serial = self.next_serial.wrapping_add(1);
    }

    pub fn drop_oldest(&mut self) {
        let Some(report) = self.ids.pop_front() else { return };
        if let Some(slots) = self.buckets.get_mut(self.bucket_of(tag_of(report.id)))
            && let Some(at) = slots.iter().position(|slot| slot.serial == self.first_serial)
        {
            *slots = slots[..at].iter().chain(&slots[at + 1..]).copied().collect();
        }
        self.first_serial = self.first_serial.wrapping_add(1);
        if self.buckets.len() > 1 && self.ids.len() < self.buckets.len() * BUCKET_MEAN_MIN {
            self.remove_bucket();
        }
    }

    /// A tag whose bucket does not exist yet is in the one from which that will be split.
    fn bucket_of(&self, tag: u32) -> usize {
        let count = self.buckets.len();
        let at = tag as usize & (count.next_power_of_two() - 1);
        if at < count { at } else { at - count.next_power_of_two() / 2 }
    }

    fn add_bucket(&mut self) {
        let new = self.buckets.len();
        self.buckets.push_back(Arc::default());
        let Some(bit) = new.checked_ilog2().map(|power| 1 << power) else { return };
        let (moved, kept): (Vec<_>, Vec<_>) =
            self.buckets[new - bit].iter().partition(|slot| slot.tag as usize & bit != 0);
        self.buckets[new - bit] = kept.into();
        self.buckets[new] = moved.into();
    }

    /// Another bucket must remain.
    fn remove_bucket(&mut self) {
        let moved = self.buckets.pop_back().unwrap_or_default();
        let last = self.buckets.len();
        let slots = &mut self.buckets[last - (1 << last.ilog2())];
        *slots = slots.iter().chain(moved.iter()).copied().collect();
    }
}

/// The index depends on the order of the changes, and is no part of the state.
impl PartialEq for IdQueue {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Serialize for IdQueue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(Some(self.len()))?;
        self.iter().try_for_each(|report| sequence.serialize_element(&report))?;
        sequence.end()
    }
}

impl<'de> Deserialize<'de> for IdQueue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut queue = Self::default();
        for report in Vec::<ReportId>::deserialize(deserializer)? {
            queue.push(report);
        }
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::base::codec;

    /// Each id comes back after 700 reports, and two ids share each tag.
    fn report(second: u32) -> ReportId {
        let number = u64::from(second % 700);
        let tag = (number / 2).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        ReportId { id: (number % 2) << 32 | tag, second, fingerprint: 7 }
    }

    #[test]
    fn index_agrees_with_a_search_while_it_grows_and_shrinks_and_its_serials_wrap() {
        let start = u32::MAX - 1000;
        let mut queue = IdQueue { first_serial: start, next_serial: start, ..IdQueue::default() };
        let mut all = VecDeque::new();
        let compare = |queue: &IdQueue, all: &VecDeque<ReportId>, id: u64| {
            assert_eq!((queue.len(), queue.oldest()), (all.len(), all.front().copied()));
            assert!(queue.with_id(id).eq(all.iter().copied().filter(|report| report.id == id)));
        };
        for second in 0..2000 {
            queue.push(report(second));
            all.push_back(report(second));
            compare(&queue, &all, report(second / 2).id);
        }
        let copy = queue.clone();
        let bytes = codec::encode(&all);
        for second in 0..2001 {
            queue.drop_oldest();
            all.pop_front();
            compare(&queue, &all, report(3 * second).id);
        }
        assert_eq!((copy.buckets.len(), queue.buckets.len()), (2000 / BUCKET_MEAN_MAX, 1));
        assert_eq!(codec::encode(&copy), bytes, "a clone keeps its ids");
        assert_eq!(codec::decode::<IdQueue>(&bytes, "ids"), Ok(copy));
    }
}
