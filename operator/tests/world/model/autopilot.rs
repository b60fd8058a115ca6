//! The nodes' autopilot, which changes the membership.

use std::collections::BTreeSet;

use quorate_operator::cluster::validate::voters_of;

use super::{Disk, Member, Model, Replacement};

impl Model {
    /// The nodes' autopilot: makes one change of the membership if the leader has a majority before and after it.
    pub(super) fn autopilot(&self) -> Self {
        if self.leader().is_none() {
            return self.clone();
        }
        for mut next in
            [self.departs(), self.swaps(), self.joins(), self.demotes(), self.promotes()].into_iter().flatten()
        {
            next.members.sort_unstable();
            if next.has_majority(&next.members) {
                return next;
            }
        }
        self.clone()
    }

    /// Removes a member that is leaving. Its node archives its data, and is unknown to the cluster when it restarts.
    fn departs(&self) -> Option<Self> {
        let is_swapped = |ordinal: usize| self.is_replacing(ordinal) && self.pods[ordinal].is_some_and(|pod| pod.up);
        let gone = *self.members.iter().find(|member| member.leaving && !is_swapped(member.ordinal))?;
        let mut next = self.clone();
        if let Some(disk) = &mut next.disks[gone.ordinal] {
            disk.replaces = false;
        }
        next.members.retain(|member| *member != gone);
        // Voters keep their vote, so there may be two.
        let voters = next.members.iter().filter(|member| member.voter).count();
        let able = |member: &&mut Member| !member.voter && !member.leaving && self.healthy(member);
        let count = next.members.len();
        let mut able: Vec<&mut Member> = next.members.iter_mut().filter(able).collect();
        let most = voters_of(count).min(voters_of(voters + able.len()));
        able.iter_mut().take(most.saturating_sub(voters)).for_each(|member| member.voter = true);
        if next.members.iter().all(|member| !member.voter) {
            return None;
        }
        let kept = self.disks[gone.ordinal].is_some_and(|disk| disk.generation == gone.generation);
        if kept {
            next.generations[gone.ordinal] += 1;
            let generation = next.generations[gone.ordinal];
            let marked = self.disks[gone.ordinal].is_some_and(|disk| disk.marked);
            next.disks[gone.ordinal] = Some(Disk { generation, retired: true, marked, ..Disk::default() });
        }
        Some(next)
    }

    /// A running node that is not a member, with a name that a member has (`known_name`) or a new one.
    fn stranger(&self, known_name: bool) -> Option<(usize, Disk)> {
        self.disks.iter().enumerate().find_map(|(ordinal, disk)| {
            let disk = disk.filter(|disk| !disk.joined && !disk.retired)?;
            let known = self.members.iter().any(|member| member.ordinal == ordinal);
            (known == known_name && self.pods[ordinal].is_some_and(|pod| pod.up)).then_some((ordinal, disk))
        })
    }

    /// A lost disk: replaces the old member by the new one in a single change, after the new one was a learner.
    fn swaps(&self) -> Option<Self> {
        let (ordinal, disk) = self.stranger(true)?;
        let mut next = self.clone();
        if self.replacement != Replacement::Immediate && !disk.replaces {
            next.disks[ordinal] = Some(Disk { replaces: true, ..disk });
            // With nodes before 0.3 safety needs a running operator: it must notice the empty disk during the time for
            // which the leader waits for the old member.
            let is_noticed = self.drains_left == 0 || self.budget == self.present_budget();
            return (self.replacement == Replacement::UnreadyLearner || is_noticed).then_some(next);
        }
        for member in next.members.iter_mut().filter(|member| member.ordinal == ordinal) {
            member.generation = disk.generation;
            member.leaving = false;
        }
        next.disks[ordinal] = Some(Disk { joined: true, replaces: false, invited: false, ..disk });
        Some(next)
    }

    fn joins(&self) -> Option<Self> {
        let (ordinal, disk) = self.stranger(false)?;
        let mut next = self.clone();
        next.members.push(Member { ordinal, generation: disk.generation, voter: false, leaving: false });
        next.disks[ordinal] = Some(Disk { joined: true, invited: false, ..disk });
        Some(next)
    }

    /// Demotes surplus voters to learners. The leader stays, and healthy voters are preferred.
    fn demotes(&self) -> Option<Self> {
        let leader = self.leader()?;
        let most = voters_of(self.members.len());
        let mut voters: Vec<_> = self.members.iter().filter(|member| member.voter).collect();
        if voters.len() <= most || self.members.iter().any(|member| member.leaving) {
            return None;
        }
        voters.sort_by_key(|voter| (**voter != leader, !self.healthy(voter), voter.ordinal));
        let kept: BTreeSet<u64> = voters.into_iter().take(most).map(|voter| voter.id()).collect();
        let mut next = self.clone();
        for member in &mut next.members {
            member.voter = kept.contains(&member.id());
        }
        Some(next)
    }

    /// Promotes learners up to the largest possible odd number of voters.
    fn promotes(&self) -> Option<Self> {
        let (_, voters) = self.votes(&self.members);
        let ready: Vec<u64> = self
            .members
            .iter()
            .filter(|member| !member.voter && !member.leaving && self.healthy(member))
            .map(|member| member.id())
            .collect();
        let most = voters_of(self.members.len()).min(voters_of(voters + ready.len()));
        let chosen: BTreeSet<u64> = ready.into_iter().take(most.saturating_sub(voters)).collect();
        let mut next = self.clone();
        for member in &mut next.members {
            member.voter = member.voter || chosen.contains(&member.id());
        }
        (!chosen.is_empty()).then_some(next)
    }
}
