//! When this node last heard from a leader, and whether that leader has refused a connection since.
//!
//! openraft reports the leader of the last vote until there is an election, and there is none without a majority. So a
//! follower that survives alone would report a dead leader forever.

use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform};
use quorate_node_storage::Vote;

#[derive(Debug, Default)]
pub struct LeaderContact<P: Platform> {
    heard: Mutex<Option<(Vote, Instant<P>)>>,
    /// The term of a leader that has refused a connection, until the next append of that term or a later one.
    refused_in: Mutex<Option<u64>>,
}

impl<P: Platform> LeaderContact<P> {
    /// Records an append from the leader with this vote. Ignores a leader that was replaced since.
    pub fn note(&self, vote: Vote) {
        self.refused_in.lock().take_if(|term| *term <= vote.term);
        let mut heard = self.heard.lock();
        if heard.is_none_or(|(known, _)| known.term <= vote.term) {
            *heard = Some((vote, P::now()));
        }
    }

    /// Records that the leader of this term has refused a connection.
    pub fn note_refusal(&self, term: u64) {
        *self.refused_in.lock() = Some(term);
    }

    /// Whether the leader of this term has refused a connection, and sent no append since.
    pub fn is_refused(&self, term: u64) -> bool {
        *self.refused_in.lock() == Some(term)
    }

    /// The time since the last append from the leader of that term, if there was one.
    fn silence(&self, leader: u64, term: u64) -> Option<Duration> {
        let (vote, at) = (*self.heard.lock())?;
        ((vote.node, vote.term) == (leader, term)).then(|| P::now().saturating_duration_since(at))
    }

    /// How much is left of `span` since the last append of this term. All of it if there was none.
    pub fn until_silent_for(&self, span: Duration, term: u64) -> Duration {
        let heard = self.heard.lock().filter(|(vote, _)| vote.term == term);
        heard.map_or(span, |(_, at)| (at + span).saturating_duration_since(P::now()))
    }

    /// Whether an append arrived from the leader of that term within the last `span`.
    pub fn within(&self, span: Duration, leader: u64, term: u64) -> bool {
        self.silence(leader, term).is_some_and(|silence| silence <= span)
    }
}

#[cfg(test)]
mod tests {
    use quorate_node_platform::testing::{Virtual, in_virtual_time};

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(900);

    fn vote(term: u64, node: u64) -> Vote {
        Vote { term, node, committed: true }
    }

    #[test]
    fn leader_falls_silent_contact_expires_after_the_timeout() {
        in_virtual_time(async {
            let contact = LeaderContact::<Virtual>::default();
            assert!(!contact.within(TIMEOUT, 2, 3), "the vote on the disk is no contact");
            contact.note(vote(3, 2));
            Virtual::sleep(TIMEOUT).await;
            assert!(contact.within(TIMEOUT, 2, 3));
            Virtual::sleep(Duration::from_millis(1)).await;
            assert!(!contact.within(TIMEOUT, 2, 3));
        });
    }

    #[test]
    fn refusal_counts_in_its_term_until_that_leader_is_heard() {
        in_virtual_time(async {
            let contact = LeaderContact::<Virtual>::default();
            contact.note_refusal(4);
            contact.note(vote(3, 2));
            assert!(contact.is_refused(4) && !contact.is_refused(5));
            contact.note(vote(4, 1));
            assert!(!contact.is_refused(4));
        });
    }

    #[test]
    fn message_of_a_former_leader_does_not_replace_its_successor() {
        in_virtual_time(async {
            let contact = LeaderContact::<Virtual>::default();
            contact.note(vote(4, 1));
            contact.note(vote(3, 2));
            assert!(contact.within(TIMEOUT, 1, 4) && !contact.within(TIMEOUT, 2, 3) && !contact.within(TIMEOUT, 2, 4));
        });
    }
}
