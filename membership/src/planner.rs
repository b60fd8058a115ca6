//! Plans the next change of the membership.
//!
//! The planner finishes a joint configuration before anything else. A new node joins as a learner and becomes a voter
//! once it has caught up. A member leaves only if it is decommissioned, or if its disk was lost and a node with its
//! name joins on an empty one. It never leaves because it is unreachable. No change is planned that could leave the
//! voters without a reachable quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::time::Duration;

use crate::observation::{Candidate, Member, Observation};
use crate::wait_reason::WaitReason;

/// Maximum number of voters in a cluster; further members stay learners.
pub const VOTERS_MAX: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    FinishJoint {
        /// Whether the members that stop voting stay as learners. Otherwise they leave the cluster.
        retain: bool,
    },
    AddLearner {
        id: u64,
        name: String,
    },
    /// Change the voters and remove members, in one change. If `drop` is empty, voters that are not in `voters` stay as
    /// learners. Otherwise `voters` contains every voter that is not dropped.
    SetVoters {
        /// The new voters. All are members, and none is dropped.
        voters: BTreeSet<u64>,
        /// The members to remove.
        drop: BTreeSet<u64>,
    },
    /// The leader is leaving, so this voter must become the leader first.
    TransferLeadership {
        to: u64,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The change to make. One at a time: plan again once it is committed.
    pub change: Option<Change>,
    /// Why other changes are not made yet. Each reason occurs once.
    pub waits: Vec<WaitReason>,
}

/// Members that are removed together, and the one that replaces them.
struct Removal<'a> {
    name: &'a str,
    drop: BTreeSet<u64>,
    successor: Option<u64>,
}

pub fn plan(seen: &Observation) -> Plan {
    let seen = Planner(seen);
    if seen.joint {
        return Plan { change: Some(Change::FinishJoint { retain: seen.is_demotion() }), waits: Vec::new() };
    }
    let mut waits = Vec::new();
    let change = if seen.has_quorum(&seen.voters(), &mut waits) { seen.next_change(&mut waits) } else { None };
    let mut distinct: Vec<WaitReason> = Vec::new();
    for wait in waits {
        if !distinct.contains(&wait) {
            distinct.push(wait);
        }
    }
    Plan { change, waits: distinct }
}

struct Planner<'a>(&'a Observation);

impl Deref for Planner<'_> {
    type Target = Observation;

    fn deref(&self) -> &Observation {
        self.0
    }
}

impl Planner<'_> {
    fn next_change(&self, waits: &mut Vec<WaitReason>) -> Option<Change> {
        let mut removals = self.replacements(waits);
        removals.extend(self.decommissions(waits));
        removals
            .iter()
            .find_map(|removal| self.remove(removal, waits))
            .or_else(|| self.demotion(waits))
            .or_else(|| self.promotion(waits))
            .or_else(|| self.admission(waits))
    }

    fn member(&self, id: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    fn voters(&self) -> BTreeSet<u64> {
        self.members.iter().filter(|member| member.voter).map(|member| member.id).collect()
    }

    /// Whether enough of these voters are ready to form a majority.
    fn has_quorum(&self, voters: &BTreeSet<u64>, waits: &mut Vec<WaitReason>) -> bool {
        let ready = voters.iter().filter(|id| self.member(**id).is_some_and(Member::is_ready)).count();
        let needed = voters.len() / 2 + 1;
        if ready < needed {
            waits.push(WaitReason::Quorum { ready, needed, voters: voters.len() });
        }
        ready >= needed
    }

    /// Whether an unreachable member counts as lost: it is being decommissioned, or has been silent for long enough.
    fn is_lost(&self, old: &Member, waits: &mut Vec<WaitReason>) -> bool {
        let lost_after = self.replacing.lost_after;
        let lost = old.silent.is_some_and(|silent| old.is_leaving() || silent >= lost_after);
        if !lost {
            let left = lost_after.saturating_sub(old.silent.unwrap_or_default());
            waits.push(WaitReason::Silence { id: old.id, name: old.name.clone(), left });
        }
        lost
    }

    fn may_replace(&self, name: &str, waits: &mut Vec<WaitReason>) -> bool {
        let left = self.since_replacement.map_or(Duration::ZERO, |since| self.replacing.interval.saturating_sub(since));
        if !left.is_zero() {
            waits.push(WaitReason::Interval { name: name.to_owned(), left });
        }
        left.is_zero()
    }

    /// Members with a lost disk whose successor, a learner with the same name, can take over.
    fn replacements(&self, waits: &mut Vec<WaitReason>) -> Vec<Removal<'_>> {
        let mut by_name: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
        for member in &self.members {
            by_name.entry(&member.name).or_default().push(member);
        }
        let mut ready = Vec::new();
        for (name, members) in by_name.into_iter().filter(|(_, members)| members.len() > 1) {
            let (alive, silent): (Vec<&Member>, Vec<&Member>) =
                members.iter().partition(|member| member.is_reachable());
            let [successor] = alive[..] else {
                if alive.len() > 1 && alive.iter().all(|member| !member.is_leaving()) {
                    let ids = alive.iter().map(|member| member.id).collect();
                    waits.push(WaitReason::NameTwice { name: name.to_owned(), ids });
                }
                continue;
            };
            if successor.voter || successor.is_leaving() || !silent.iter().all(|old| self.is_lost(old, waits)) {
                continue;
            }
            if !successor.caught_up {
                waits.push(WaitReason::CatchingUp { id: successor.id, name: name.to_owned() });
                continue;
            }
            // Learners take no part in decisions, and a decommissioned member is known to be lost.
            let skips_interval = silent.iter().all(|old| !old.voter) || silent.iter().any(|old| old.is_leaving());
            if skips_interval || self.may_replace(name, waits) {
                let drop = silent.iter().map(|old| old.id).collect();
                ready.push(Removal { name, drop, successor: Some(successor.id) });
            }
        }
        ready
    }

    /// Decommissioned members to remove, one by one, unreachable ones first. A reachable member must have drained.
    fn decommissions(&self, waits: &mut Vec<WaitReason>) -> impl Iterator<Item = Removal<'_>> {
        let mut leaving: Vec<&Member> = self.members.iter().filter(|member| member.is_leaving()).collect();
        leaving.retain(|member| {
            if member.is_reachable() { self.has_drained(member, waits) } else { !self.has_successor(member) }
        });
        leaving.sort_by_key(|member| (member.is_reachable(), member.id));
        leaving.into_iter().map(|member| Removal {
            name: &member.name,
            drop: BTreeSet::from([member.id]),
            successor: None,
        })
    }

    /// Whether it has been leaving for long enough that its clients have switched to other nodes.
    fn has_drained(&self, member: &Member, waits: &mut Vec<WaitReason>) -> bool {
        let left = self.drain.saturating_sub(member.leaving.unwrap_or_default());
        if !left.is_zero() {
            waits.push(WaitReason::Draining { name: member.name.clone(), left });
        }
        left.is_zero()
    }

    /// Whether a node with the same name is about to replace this member.
    fn has_successor(&self, old: &Member) -> bool {
        let is_successor = |other: &Member| {
            other.id != old.id && other.name == old.name && !other.voter && other.is_reachable() && !other.is_leaving()
        };
        self.members.iter().any(is_successor) || self.newcomers().any(|candidate| candidate.name == old.name)
    }

    /// The desired number of voters once all of these have caught up.
    fn desired_voters(&self, staying: &[&Member]) -> usize {
        let names: BTreeSet<&str> =
            staying.iter().filter(|member| !member.is_leaving()).map(|member| member.name.as_str()).collect();
        // If both voters are leaving, a learner must take the place of one, or neither could ever go.
        let kept = if self.keeps_two_voters { self.voters().len().min(2) } else { 0 };
        self.voters_among(names.len()).max(kept)
    }

    /// A cluster of three has every acknowledged entry on two disks. That must hold while one member is replaced.
    fn voters_among(&self, members: usize) -> usize {
        if self.keeps_two_voters && members == 2 { members } else { voters_of(members) }
    }

    /// Adds learners to these voters, up to the desired number. A learner can vote if it is ready
    /// and no other remaining member has its name.
    fn add_learners(&self, voters: &mut BTreeSet<u64>, staying: &[&Member]) {
        let is_alone = |member: &Member| !staying.iter().any(|o| o.id != member.id && o.name == member.name);
        let can_vote = |member: &Member| !member.is_leaving() && member.is_ready() && is_alone(member);
        let is_learner = |member: &Member| !member.voter && !voters.contains(&member.id);
        let mut able: Vec<&Member> =
            staying.iter().copied().filter(|member| is_learner(member) && can_vote(member)).collect();
        able.sort_by_key(|member| (&member.name, member.id));
        let most = self.desired_voters(staying).min(self.voters_among(voters.len() + able.len()));
        let missing = most.saturating_sub(voters.len());
        voters.extend(able.into_iter().take(missing).map(|member| member.id));
    }

    /// The change that removes these members, if it is safe.
    fn remove(&self, removal: &Removal<'_>, waits: &mut Vec<WaitReason>) -> Option<Change> {
        let drop = &removal.drop;
        let staying: Vec<&Member> = self.members.iter().filter(|member| !drop.contains(&member.id)).collect();
        let current = self.voters();
        let mut voters: BTreeSet<u64> = current.difference(drop).copied().collect();
        if voters.len() < current.len() {
            voters.extend(removal.successor);
        }
        self.add_learners(&mut voters, &staying);
        if voters.is_empty() {
            waits.push(WaitReason::NobodyLeft { name: removal.name.to_owned() });
            return None;
        }
        if self.keeps_two_voters && voters.len() == 1 && current.len() > 1 {
            waits.push(WaitReason::SecondVoter { name: removal.name.to_owned() });
            return None;
        }
        if !self.has_quorum(&voters, waits) {
            return None;
        }
        if !drop.contains(&self.leader) {
            return Some(Change::SetVoters { voters, drop: drop.clone() });
        }
        let is_ready = |id: &u64| self.member(*id).is_some_and(Member::is_ready);
        let successor = voters.intersection(&current).copied().find(is_ready);
        Some(successor.map_or_else(
            // Only a voter can lead, so the successor becomes a voter first.
            || Change::SetVoters { voters: voters.union(&current).copied().collect(), drop: BTreeSet::new() },
            |to| Change::TransferLeadership { to },
        ))
    }

    fn promotion(&self, waits: &mut Vec<WaitReason>) -> Option<Change> {
        let all: Vec<&Member> = self.members.iter().collect();
        let current = self.voters();
        let mut voters = current.clone();
        self.add_learners(&mut voters, &all);
        if voters.len() == current.len() {
            let behind =
                |member: &&Member| !member.voter && !member.is_leaving() && member.is_reachable() && !member.caught_up;
            if current.len() < self.desired_voters(&all) {
                let behind = self.members.iter().filter(behind);
                waits.extend(behind.map(|member| WaitReason::CatchingUp { id: member.id, name: member.name.clone() }));
            }
            return None;
        }
        self.has_quorum(&voters, waits).then_some(Change::SetVoters { voters, drop: BTreeSet::new() })
    }

    /// Whether a joint configuration turns any voter into a learner, because it is neither leaving nor replaced.
    fn is_demotion(&self) -> bool {
        let stays = |member: &Member| !member.is_leaving() && !self.shares_name(member);
        self.outgoing.iter().any(|id| self.member(*id).is_some_and(stays))
    }

    fn shares_name(&self, member: &Member) -> bool {
        self.members.iter().any(|other| other.id != member.id && other.name == member.name)
    }

    /// Turns voters beyond the desired number into learners. The leader remains a voter. Of the others, those that are
    /// ready come first, then the first by name. No voter is demoted while a member is leaving or a voter is being replaced.
    fn demotion(&self, waits: &mut Vec<WaitReason>) -> Option<Change> {
        let all: Vec<&Member> = self.members.iter().collect();
        let mut ranked: Vec<&Member> = all.iter().copied().filter(|member| member.voter).collect();
        let wanted = self.desired_voters(&all);
        let is_changing = all.iter().any(|member| member.is_leaving() || member.voter && self.shares_name(member));
        if ranked.len() <= wanted || is_changing {
            return None;
        }
        ranked.sort_by_key(|voter| (voter.id != self.leader, !voter.is_ready(), &voter.name, voter.id));
        let voters: BTreeSet<u64> = ranked.into_iter().take(wanted).map(|voter| voter.id).collect();
        self.has_quorum(&voters, waits).then_some(Change::SetVoters { voters, drop: BTreeSet::new() })
    }

    /// Candidates that were never members.
    fn newcomers(&self) -> impl Iterator<Item = &Candidate> {
        let known = |id| self.removed.contains(&id) || self.member(id).is_some();
        self.candidates.iter().filter(move |candidate| !known(candidate.id))
    }

    /// Admits the first possible candidate by name. A candidate with the name of a member must wait until that member
    /// counts as lost. Several candidates with one name must wait until only one of them is left.
    fn admission(&self, waits: &mut Vec<WaitReason>) -> Option<Change> {
        let mut by_name: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
        for candidate in self.newcomers() {
            by_name.entry(&candidate.name).or_default().insert(candidate.id);
        }
        let mut next = None;
        for (name, mut ids) in by_name {
            let members: Vec<&Member> = self.members.iter().filter(|member| member.name == name).collect();
            let alive = members.iter().filter(|member| member.is_reachable()).map(|member| member.id);
            ids.extend(alive);
            if ids.len() > 1 {
                waits.push(WaitReason::NameTwice { name: name.to_owned(), ids });
            } else if members.iter().all(|old| self.is_lost(old, waits)) {
                next = next.or_else(|| Some((name, *ids.first()?)));
            }
        }
        next.map(|(name, id)| Change::AddLearner { id, name: name.to_owned() })
    }
}

/// How many of this many members vote: the largest odd number of at most [`VOTERS_MAX`], because an even number of
/// voters survives no more failures.
pub fn voters_of(members: usize) -> usize {
    let most = members.min(VOTERS_MAX);
    most.saturating_sub(1) / 2 * 2 + usize::from(most > 0)
}

#[cfg(test)]
mod tests;
