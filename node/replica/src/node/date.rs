//! Keeps the cluster's date at what the wall clocks of a majority of the voters show. See `docs/internals/time.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft_rt::AsyncRuntime as _;
use quorate_limits::feature_level::CLIENT_QUOTAS;
use quorate_limits::{ClusterDate, Date, EncodedPart, Part, StateMachine};
use quorate_node_platform::Platform;
use tracing::{info, warn};

use super::Node;
use crate::consensus::Leadership;

/// How often the leader asks for the clocks, and how often while the date is not confirmed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const UNCONFIRMED_INTERVAL: Duration = Duration::from_millis(50);
/// An answer that takes longer says too little about the clock.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(400);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);
/// By how much clocks that agree may differ, and the date from them: 1 s.
const TOLERANCE_NS: u64 = 1_000_000_000;

impl<P: Platform> Node<P> {
    /// The cluster's date. `None` while it has none, and while this node cannot know that its cluster time is current.
    pub fn date(&self) -> Option<Date> {
        let is_current = self.has_caught_up() && self.consensus.leader().is_some();
        self.rules().cluster_date().at(self.consensus.clock().now()).filter(|_| is_current)
    }

    /// This node's wall clock minus the cluster's date, in nanoseconds.
    pub fn clock_skew(&self) -> Option<i64> {
        self.skew_of(Date(P::wall_clock()))
    }

    pub(super) fn skew_of(&self, clock: Date) -> Option<i64> {
        let skew_ns = i128::from(clock.0) - i128::from(self.date()?.0);
        Some(skew_ns.try_into().unwrap_or(if skew_ns < 0 { i64::MIN } else { i64::MAX }))
    }

    /// False while the leader has found that no majority of the voters' clocks agrees.
    pub fn clocks_agree(&self) -> bool {
        let date = *self.rules().cluster_date();
        date.clocks_agree || (date.offset_ns.is_none() && !date.is_confirmed)
    }

    /// Corrects the date while this node leads. Runs for the lifetime of the node.
    pub(super) async fn keep_date(self: Arc<Self>) {
        let state = self.consensus.state();
        state.reached(CLIENT_QUOTAS).await;
        loop {
            // An offset is relative to cluster time. If that jumped forward after the measurement, the date would too.
            if let Some(leadership) = self.consensus.established_leadership().await
                // The first node of a restored cluster is a majority by itself, and its clock must not end any period.
                && state.read(StateMachine::awaited_voters).is_none()
            {
                self.correct_date(leadership).await;
            }
            let mut rules = state.rules();
            if !rules.cluster_date().is_confirmed {
                P::sleep(UNCONFIRMED_INTERVAL).await;
                continue;
            }
            let next_term = async {
                while rules.cluster_date().is_confirmed {
                    rules = state.rules_other_than(&rules).await;
                }
            };
            P::Rt::select2(Box::pin(next_term), Box::pin(P::next_round(POLL_INTERVAL))).await;
        }
    }

    async fn correct_date(&self, leadership: Leadership) {
        let Some(agreed) = self.hear_clocks().await else { return };
        let date = *self.rules().cluster_date();
        // Cluster time may have stood still under another leader, so an offset holds only within one term.
        let Some(part) = correction(&date, agreed).filter(|_| self.consensus.leadership() == Some(leadership)) else {
            return;
        };
        let Ok(encoded) = EncodedPart::new(&part) else { return };
        let Some(Ok(_)) = P::timeout(PROPOSAL_TIMEOUT, self.queue.submit(encoded)).await else { return };
        let now = self.consensus.clock().now();
        let before = date.estimate(now);
        let after = self.rules().date(now);
        if agreed == Agreement::Missing && self.lacks_second_clock(self.consensus.view().membership.members.len()) {
            warn!(
                "the date continues from the backup, because one clock does not move the date of a restored cluster; start a \
                 second node with an empty DATA_DIR and BOOTSTRAP_EXPECT=0"
            );
        } else if agreed == Agreement::Missing {
            warn!(
                "no majority of the voters' clocks agrees within a second, so the date is not corrected; synchronize them \
                 (GET /v1/cluster shows how they differ)"
            );
        } else if let Some(after) = after.filter(|after| before != Some(*after)) {
            info!(
                before = before.map(|date| date.to_string()),
                "the date is {after}, by a majority of the voters' clocks"
            );
        }
    }

    /// Whether a restored cluster with this many members has only one clock, and needs a second.
    fn lacks_second_clock(&self, members: usize) -> bool {
        members < 2 && self.consensus.state().read(StateMachine::needs_second_clock)
    }

    /// `None` if no majority has answered.
    async fn hear_clocks(&self) -> Option<Agreement> {
        #[cfg(feature = "testing")]
        if crate::bugs::active(crate::bugs::Bug::LeaderTrustsItsClock) {
            return Some(Agreement::On(Date(P::wall_clock()).offset_from(self.consensus.clock().now())));
        }
        let membership = self.consensus.view().membership;
        if self.lacks_second_clock(membership.members.len()) {
            return Some(Agreement::Missing);
        }
        // Three members have one voter while one of them is replaced. Its clock alone must not end any period.
        let voters = membership.voters();
        let witnesses = membership.members.len().min(2);
        let ids = if voters.len() < witnesses { membership.members.keys().copied().collect() } else { voters };
        let mut asked: FuturesUnordered<_> = ids.into_iter().map(|id| self.offset_of(id)).collect();
        let mut offsets = BTreeMap::new();
        while let Some(heard) = asked.next().await {
            offsets.extend(heard);
            // A new leader must not wait for the node that has failed.
            if let Some(offset_ns) =
                agreed_offset(&offsets, |ids| ids.len() >= witnesses && membership.is_majority(ids))
            {
                return Some(Agreement::On(offset_ns));
            }
        }
        // Without a learner's clock, the only voter can still confirm the date that the log has.
        let logged = self.rules().cluster_date().offset_ns;
        let confirmed = agreed_offset(&offsets, |ids| membership.is_majority(ids))
            .filter(|heard| logged.is_some_and(|it| it.abs_diff(*heard) <= TOLERANCE_NS));
        membership
            .is_majority(&offsets.into_keys().collect())
            .then(|| confirmed.map_or(Agreement::Missing, Agreement::On))
    }

    /// A voter's wall clock minus cluster time. The latter is read last, so a delay never makes the date too late.
    async fn offset_of(&self, voter: u64) -> Option<(u64, i64)> {
        let asked = self.consensus.clock().now();
        let clock = self.consensus.link().clock_of(voter, ANSWER_TIMEOUT).await?;
        let answered = self.consensus.clock().now();
        // This process may have been paused, after the answer was in time.
        (answered.since(asked) <= ANSWER_TIMEOUT).then(|| (voter, clock.offset_from(answered)))
    }
}

/// What the clocks of a majority have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Agreement {
    /// This offset, in nanoseconds.
    On(i64),
    Missing,
}

/// The median of the offsets of a majority that agrees, by voter.
fn agreed_offset(offsets: &BTreeMap<u64, i64>, is_majority: impl Fn(&BTreeSet<u64>) -> bool) -> Option<i64> {
    let sorted: BTreeSet<(i64, u64)> = offsets.iter().map(|(voter, offset_ns)| (*offset_ns, *voter)).collect();
    sorted.iter().find_map(|lowest| {
        let group: Vec<_> =
            sorted.range(lowest..).take_while(|(it, _)| it.abs_diff(lowest.0) <= TOLERANCE_NS).collect();
        is_majority(&group.iter().map(|(_, voter)| *voter).collect()).then(|| group[(group.len() - 1) / 2].0)
    })
}

/// What the leader must write; `None` if the log has it already.
fn correction(date: &ClusterDate, agreed: Agreement) -> Option<Part> {
    let offset_ns = match agreed {
        Agreement::On(heard) => Some(date.offset_ns.filter(|it| it.abs_diff(heard) <= TOLERANCE_NS).unwrap_or(heard)),
        Agreement::Missing => None,
    };
    let is_logged = date.is_confirmed && offset_ns == date.offset_ns.filter(|_| date.clocks_agree);
    #[cfg(feature = "testing")]
    let is_logged = is_logged || (date.is_confirmed && crate::bugs::active(crate::bugs::Bug::DateNeverCorrected));
    (!is_logged).then_some(Part::SetDate(offset_ns))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    #[test]
    fn offset_needs_a_majority_of_all_voters_within_a_second() {
        let agreed = |voters: usize, offsets: &[i64]| {
            agreed_offset(&(0..).zip(offsets.iter().copied()).collect(), |ids| ids.len() > voters / 2)
        };
        assert_eq!(agreed(1, &[7]), Some(7));
        assert_eq!(agreed(3, &[i64::MAX, 5, 5 + SECOND]), Some(5));
        assert_eq!(agreed(3, &[i64::MIN, 5, 6 + SECOND]), None);
        assert_eq!(agreed(3, &[5]), None);
        assert_eq!(agreed(5, &[1, 2]), None);
        assert_eq!(agreed(5, &[-9 * SECOND, 3, -9 * SECOND, 1, 2]), Some(2));
    }

    #[test]
    fn leader_writes_only_what_the_log_lacks() {
        let mut date = ClusterDate::default();
        assert_eq!(correction(&date, Agreement::On(5)), Some(Part::SetDate(Some(5))));
        (date.offset_ns, date.clocks_agree) = (Some(5), true);
        assert_eq!(correction(&date, Agreement::On(5 + SECOND)), Some(Part::SetDate(Some(5))));
        date.is_confirmed = true;
        assert_eq!(correction(&date, Agreement::On(5 + SECOND)), None);
        assert_eq!(correction(&date, Agreement::On(4 - SECOND)), Some(Part::SetDate(Some(4 - SECOND))));
        assert_eq!(correction(&date, Agreement::Missing), Some(Part::SetDate(None)));
        date.clocks_agree = false;
        assert_eq!(correction(&date, Agreement::Missing), None);
        assert_eq!(correction(&date, Agreement::On(5)), Some(Part::SetDate(Some(5))));
    }
}
