//! What each follower has acknowledged to this leader. It reveals a follower whose log goes back, because its disk is
//! stale.
//!
//! openraft assumes that this cannot happen, and no longer replicates in order once it does. So the network withholds
//! such an answer from openraft: the follower counts as unreachable until it is replaced.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_node_storage::Vote;

/// For each follower, the vote under which this node led, and the last index acknowledged under it.
#[derive(Debug, Default)]
pub struct Acknowledged(Mutex<BTreeMap<u64, (Vote, u64)>>);

impl Acknowledged {
    pub fn note(&self, follower: u64, vote: Vote, index: u64) {
        let mut followers = self.0.lock();
        let entry = followers.entry(follower).or_insert((vote, index));
        *entry = if entry.0 == vote { (vote, entry.1.max(index)) } else { (vote, index) };
    }

    /// The last index that `follower` has acknowledged under `vote`. When the follower receives a frame sent from now
    /// on, it has this entry, unless its disk is stale.
    pub fn so_far(&self, follower: u64, vote: Vote) -> Option<u64> {
        self.0.lock().get(&follower).filter(|(led, _)| *led == vote).map(|(_, index)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTE: Vote = Vote { term: 3, node: 1, committed: true };

    #[test]
    fn acknowledgements_arrive_out_of_order_the_highest_counts() {
        let acknowledged = Acknowledged::default();
        assert_eq!(acknowledged.so_far(2, VOTE), None);
        acknowledged.note(2, VOTE, 9);
        acknowledged.note(2, VOTE, 8);
        assert_eq!(acknowledged.so_far(2, VOTE), Some(9));
        assert_eq!(acknowledged.so_far(7, VOTE), None);
    }

    #[test]
    fn new_leadership_begins_without_acknowledgements() {
        let acknowledged = Acknowledged::default();
        acknowledged.note(2, VOTE, 9);
        let next = Vote { term: 4, ..VOTE };
        assert_eq!(acknowledged.so_far(2, next), None);
        acknowledged.note(2, next, 1);
        assert_eq!((acknowledged.so_far(2, next), acknowledged.so_far(2, VOTE)), (Some(1), None));
    }
}
