//! Starts an election without waiting for the timers when the leader's process or host is gone.
//!
//! Every voter keeps a connection to its leader open. A host closes the connections of a process that has ended, and
//! refuses new ones. A voter that is refused, and hears nothing from the leader afterwards, is a *witness*. So is one that
//! hears nothing for longer than the leader's lease. A witness asks the other voters for their evidence.
//! If a majority are witnesses, the voter with the longest log becomes a candidate.
//!
//! This election skips the pre-vote and the leader's lease, as that of a leadership transfer does. Both only prevent
//! needless elections, and here the majority of witnesses does that. No guarantee depends on them, because reads use
//! `ReadIndex`. Whenever this module does nothing, or its candidate loses, the election timers apply.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use openraft_rt::{AsyncRuntime as _, Instant as _, Select2};
use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;
use quorate_node_storage::Vote;
use tracing::info;

use super::Consensus;
use super::convert::Convert;
use super::types::Types;
use super::view::Membership;
use crate::peers::raft::{EVIDENCE_LEVEL, Evidence};
use crate::peers::{Kind, decode};

/// The bounds of the pause before the next connection to the leader, and before each request for evidence. It doubles
/// each time. Within the shortest, the leader's last appends arrive and the other voters are refused too.
const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(500));
/// After a connection that has lasted this long, the next is opened without a pause.
const STABLE_AFTER: Duration = Duration::from_secs(1);
/// A voter that takes longer to send its evidence counts as absent. It is short, because a silent voter delays each
/// round by as much. The last pause is added, so that later rounds also work over slow links.
const EVIDENCE_TIMEOUT: Duration = Duration::from_millis(40);
/// The same after a silence. The timers follow soon, so the first round must work between regions too.
const EVIDENCE_TIMEOUT_AFTER_SILENCE: Duration = Duration::from_millis(300);
/// How long a witness gives way to a better candidate that is not a witness yet. Otherwise both could become candidates
/// within milliseconds, and split the votes.
const GIVE_WAY_FOR: Duration = Duration::from_millis(30);

impl<P: Platform> Consensus<P> {
    /// Watches each leader that this node follows as a voter. Ends with consensus.
    pub(super) async fn watch_leaders(self) {
        let mut roles = self.roles.clone();
        loop {
            let followed = self.followed();
            let watch = async {
                if let Some(leader) = followed {
                    // An older node closes its connection when it receives a message that it does not know, and the
                    // requests for votes on that connection would be lost.
                    self.state.reached(EVIDENCE_LEVEL).await;
                    self.watch_leader(leader).await;
                }
                std::future::pending::<()>().await;
            };
            let mut has_stopped = false;
            let changed = async {
                while !has_stopped && self.followed() == followed {
                    has_stopped = roles.changed().await.is_err();
                }
            };
            P::Rt::select2(Box::pin(changed), Box::pin(watch)).await;
            if has_stopped {
                return;
            }
        }
    }

    /// The vote of the leader, if that is another node and this node is a voter.
    fn followed(&self) -> Option<Vote> {
        let server = self.raft.server_metrics();
        let server = server.borrow_watched();
        let vote: Vote = server.vote.convert();
        let is_voter = server.membership_config.membership().voter_ids().any(|id| id == server.id);
        (is_voter && vote.committed && vote.node != server.id).then_some(vote)
    }

    /// Returns when this node has started an election.
    async fn watch_leader(&self, leader: Vote) {
        let mut pause = Duration::ZERO;
        loop {
            let opened = P::now();
            let event =
                P::Rt::select2(Box::pin(self.link.watch(leader.node)), Box::pin(self.silence(leader.term))).await;
            let ended = P::now();
            let mut timeout = EVIDENCE_TIMEOUT;
            pause = match event {
                // A leader that has too many connections accepts this one before it closes it, which is another error.
                Select2::First(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    self.leader_contact.note_refusal(leader.term);
                    longer(pause)
                }
                Select2::First(_) if ended.saturating_duration_since(opened) >= STABLE_AFTER => Duration::ZERO,
                Select2::First(_) => longer(pause),
                Select2::Second(()) => {
                    timeout = EVIDENCE_TIMEOUT_AFTER_SILENCE;
                    PAUSE.0
                }
            };
            P::sleep(pause).await;
            // A process that has restarted accepts connections again, but it no longer leads. So only an append
            // withdraws the evidence.
            while self.is_witness(leader.term) {
                let gives_way = P::now().saturating_duration_since(ended) < GIVE_WAY_FOR;
                if self.should_stand(leader, gives_way, timeout, pause).await && self.stand(leader).await {
                    return;
                }
                pause = longer(pause);
                P::sleep(pause).await;
            }
        }
    }

    /// Waits until the leader of this term has been silent for longer than its lease.
    async fn silence(&self, term: u64) {
        loop {
            match self.leader_contact.until_silent_for(self.witness_after, term) {
                Duration::ZERO => return,
                left => P::sleep(left).await,
            }
        }
    }

    fn is_witness(&self, term: u64) -> bool {
        self.leader_contact.is_refused(term) || self.leader_contact.until_silent_for(self.witness_after, term).is_zero()
    }

    /// What this node knows of its leader; `None` if consensus has stopped.
    pub(super) async fn evidence(&self) -> Option<Evidence> {
        // Not from the metrics, which lack the appends that openraft has yet to process.
        let read = self.raft.with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
        let (vote, last) = read.await.ok()?;
        let term = vote.leader_id.term;
        Some(Evidence { term, last: last.map(Convert::convert), is_witness: self.is_witness(term) })
    }

    /// Collects the evidence of the voters, and returns whether it makes this node the candidate.
    async fn should_stand(&self, leader: Vote, gives_way: bool, timeout: Duration, pause: Duration) -> bool {
        let me = self.link.me();
        let membership = self.view().membership;
        let others = &membership.voters() - &BTreeSet::from([me, leader.node]);
        let asked = others.into_iter().map(|id| async move {
            let answer = self.link.call(id, Kind::Evidence, Lane::Control, &[], timeout + pause).await.ok()?;
            Some((id, decode(&answer).ok()?))
        });
        let mut answers: FuturesUnordered<_> = asked.collect();
        let mut evidence = BTreeMap::<u64, Evidence>::new();
        let could_stand = |evidence: &BTreeMap<u64, Evidence>| {
            membership.is_majority(&evidence.keys().copied().chain([me]).collect())
        };
        while !could_stand(&evidence)
            && let Some(answer) = answers.next().await
        {
            evidence.extend(answer);
        }
        // Other voters may have been lost with the leader.
        let rest = async {
            while let Some(answer) = answers.next().await {
                evidence.extend(answer);
            }
        };
        P::timeout(EVIDENCE_TIMEOUT + pause, rest).await;
        evidence.extend(self.evidence().await.map(|own| (me, own)));
        candidate(&membership, leader.term, &evidence, gives_way) == Some(me)
    }

    /// Starts the election. openraft does nothing if this node no longer follows `leader`.
    async fn stand(&self, leader: Vote) -> bool {
        let request = TransferLeaderRequest::<Types<P>>::new(leader.convert(), self.link.me(), None);
        let has_started = matches!(self.raft.handle_transfer_leader(request).await, Ok(Ok(())));
        let id = format!("{:016x}", leader.node);
        if has_started && self.leader_contact.is_refused(leader.term) {
            self.early_elections.fetch_add(1, Ordering::Relaxed);
            info!(leader = id, "the leader refuses the connections of a majority of the voters; starting an election");
        } else if has_started {
            info!(leader = id, "a majority of the voters has not heard from the leader; starting an election");
        }
        has_started
    }

    /// The number of elections that this node has started because the leader refused connections.
    pub fn early_elections(&self) -> u64 {
        self.early_elections.load(Ordering::Relaxed)
    }
}

fn longer(pause: Duration) -> Duration {
    (2 * pause).clamp(PAUSE.0, PAUSE.1)
}

/// The voter that should replace the leader of `term`, if the witnesses are a majority and no election has begun. Every
/// witness can vote for it, because none has a longer log. With `gives_way`, it may be a voter that is not a witness.
fn candidate(membership: &Membership, term: u64, evidence: &BTreeMap<u64, Evidence>, gives_way: bool) -> Option<u64> {
    let followers = evidence.iter().filter(|(_, it)| it.term == term);
    let witnesses: BTreeSet<u64> = followers.clone().filter(|(_, it)| it.is_witness).map(|(id, _)| *id).collect();
    if !membership.is_majority(&witnesses) || evidence.values().any(|it| it.term > term) {
        return None;
    }
    followers.filter(|(_, it)| it.is_witness || gives_way).max_by_key(|(id, it)| (it.last, **id)).map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use quorate_node_storage::LogId;

    use super::*;

    const TERM: u64 = 7;

    fn witness(index: u64) -> Evidence {
        Evidence { term: TERM, last: Some(LogId { term: TERM, index }), is_witness: true }
    }

    fn follower(index: u64) -> Evidence {
        Evidence { is_witness: false, ..witness(index) }
    }

    fn chosen(configs: &[&[u64]], evidence: &[(u64, Evidence)], gives_way: bool) -> Option<u64> {
        let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        let membership = Membership { configs, ..Membership::default() };
        candidate(&membership, TERM, &evidence.iter().copied().collect(), gives_way)
    }

    #[test]
    fn longest_log_is_chosen_and_then_the_highest_id() {
        assert_eq!(chosen(&[&[1, 2, 3]], &[(2, witness(9)), (3, witness(8))], false), Some(2));
        assert_eq!(chosen(&[&[1, 2, 3]], &[(2, witness(9)), (3, witness(9))], false), Some(3));
    }

    #[test]
    fn witnesses_must_be_a_majority_of_each_set_of_voters() {
        let two = [(2, witness(9)), (3, witness(9)), (4, follower(9))];
        assert_eq!(chosen(&[&[1, 2, 4]], &two, true), None);
        assert_eq!(chosen(&[&[1, 2, 3, 4, 5]], &two, true), None);
        assert_eq!(chosen(&[&[1, 2, 3], &[1, 2, 4]], &two, true), None);
        let three = [(2, witness(9)), (3, witness(9)), (4, witness(9))];
        assert_eq!(chosen(&[&[1, 2, 3], &[1, 2, 4]], &three, true), Some(4));
    }

    #[test]
    fn evidence_of_an_earlier_term_does_not_count() {
        let stale = Evidence { term: TERM - 1, ..witness(9) };
        assert_eq!(chosen(&[&[1, 2, 3]], &[(2, witness(9)), (3, stale)], true), None);
    }

    #[test]
    fn five_voters_have_no_second_candidate() {
        let with = |fifth| [(2, witness(9)), (3, witness(9)), (4, witness(9)), (5, fifth)];
        let five: &[&[u64]] = &[&[1, 2, 3, 4, 5]];
        assert_eq!(chosen(five, &with(Evidence { term: TERM + 1, ..follower(9) }), false), None);
        assert_eq!(chosen(five, &with(follower(9)), true), Some(5));
        assert_eq!(chosen(five, &with(follower(9)), false), Some(4));
    }
}
