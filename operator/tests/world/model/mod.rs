//! The model: pods, disks and members, and the components that change them.

mod autopilot;
mod operator;
mod restores;
mod transitions;

use std::sync::LazyLock;

use quorate_crds::Reason;
use quorate_operator::cluster::bootstrap_record::BootstrapRecord;
use quorate_operator::cluster::conditions::{self, Progress};
use quorate_operator::cluster::operation::InFlight;
use quorate_operator::cluster::plan::{Plan, plan};
use quorate_operator::cluster::state::{ClaimState, ClusterState, MemberState, Membership, NodeState, PodState};
use quorate_operator::cluster::validate::{DesiredCluster, validate, voters_of};
use quorate_operator::names::Names;
use serde_json::json;

use self::restores::RestoreWish;

const PODS_MAX: usize = 9;
const CLUSTER: &str = "c1";
/// The template whose pods never become ready.
const BAD: u8 = 9;
/// More than the number of disks that a pod can have on one path.
const GENERATIONS_MAX: u64 = 16;

/// A change of the spec by the user.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// A template that works.
    GoodTemplate,
    /// A template that does not work.
    BadTemplate,
    /// Another number of pods.
    Replicas(usize),
    /// `spec.restore` is set.
    Restore,
    /// The resource is deleted, and created again over its claims.
    Recreate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Pod {
    template: u8,
    up: bool,
}

/// A claim and its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Disk {
    generation: u8,
    /// Whether its node has joined the cluster.
    joined: bool,
    /// Whether its node was removed from the cluster. It cannot join again until it is restarted.
    retired: bool,
    /// Whether the claim is annotated with the cluster's id.
    marked: bool,
    /// Whether its node is a learner next to the member whose disk it replaces.
    replaces: bool,
    /// Whether a leader without a quorum has invited its node, as nodes before 0.4 do. It has the cluster's id, and no data.
    invited: bool,
}

/// How the node on a new disk replaces the member of the lost one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Replacement {
    /// In one change. Without drains the time as a learner does not matter, and would only add states.
    Immediate,
    /// Nodes before 0.3: as a learner first, which is ready.
    ReadyLearner,
    /// As a learner first, which is not ready.
    UnreadyLearner,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    ordinal: usize,
    generation: u8,
    voter: bool,
    leaving: bool,
}

impl Member {
    fn id(self) -> u64 {
        id(self.ordinal, self.generation)
    }
}

fn id(ordinal: usize, generation: u8) -> u64 {
    ordinal as u64 * GENERATIONS_MAX + u64::from(generation)
}

/// The desired states with 1 to 9 pods, for each of [`RestoreWish::ALL`].
static DESIRED: LazyLock<[[DesiredCluster; 4]; PODS_MAX]> = LazyLock::new(|| {
    std::array::from_fn(|index| {
        RestoreWish::ALL.map(|wish| {
            let mut cluster = json!({
                "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster",
                "metadata": {"name": "edge", "namespace": "shop", "uid": "u"},
                "spec": {"version": "0.3.0", "replicas": index + 1},
            });
            wish.add_to(&mut cluster);
            validate(&serde_json::from_value(cluster).unwrap()).unwrap()
        })
    })
});

/// The `ConfigMap` of the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Record {
    Members(Vec<u64>),
    /// Adopted or restored.
    Existing,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Model {
    pub faults_left: u8,
    /// How many more drains of Kubernetes nodes happen. They respect the disruption budget.
    drains_left: u8,
    replacement: Replacement,
    /// The number of pods for which there is a Kubernetes node.
    capacity: usize,
    changes_made: usize,
    replicas: usize,
    template: u8,
    /// The `StatefulSet`: its number of pods and their template.
    set: Option<(usize, u8)>,
    /// The minimum number of available pods in the disruption budget, while there may be drains.
    budget: Option<usize>,
    /// Whether a user scaled the `StatefulSet` by hand and the operator has not reverted that yet.
    by_hand: bool,
    pods: [Option<Pod>; PODS_MAX],
    disks: [Option<Disk>; PODS_MAX],
    /// The generation of each pod's last disk.
    generations: [u8; PODS_MAX],
    members: Vec<Member>,
    record: Option<Record>,
    restore: RestoreWish,
    /// Whether a leader without a quorum invites empty nodes.
    has_old_nodes: bool,
    is_bootstrapped: bool,
    /// Whether the status contains the cluster's id.
    is_reported: bool,
    operation: Option<InFlight>,
}

impl Model {
    /// A cluster that was just created.
    pub fn new(replicas: usize) -> Self {
        Self {
            faults_left: 0,
            drains_left: 0,
            replacement: Replacement::Immediate,
            capacity: PODS_MAX,
            changes_made: 0,
            replicas,
            template: 0,
            set: None,
            budget: None,
            by_hand: false,
            pods: [None; PODS_MAX],
            disks: [None; PODS_MAX],
            generations: [0; PODS_MAX],
            members: Vec::new(),
            record: None,
            restore: RestoreWish::None,
            has_old_nodes: false,
            is_bootstrapped: false,
            is_reported: false,
            operation: None,
        }
    }

    /// A cluster that matches its spec.
    pub fn steady(replicas: usize) -> Self {
        let mut model = Self::new(replicas);
        for _ in 0..100 {
            model = model.round().unwrap();
        }
        assert!(model.matches_spec(), "{model:#?}");
        model
    }

    /// Limits the number of pods for which there is a Kubernetes node.
    pub fn with_capacity(self, capacity: usize) -> Self {
        Self { capacity, ..self }
    }

    /// Allows this number of drains.
    pub fn with_drains(self, drains_left: u8) -> Self {
        Self { budget: self.present_budget(), drains_left, ..self }
    }

    pub fn with_old_nodes(self) -> Self {
        Self { has_old_nodes: true, ..self }
    }

    pub fn with_replacement(self, replacement: Replacement) -> Self {
        Self { replacement, ..self }
    }

    /// The learners that are about to replace the members of their pods.
    fn successors(&self) -> impl Iterator<Item = Member> {
        self.members.iter().filter_map(|member| {
            let disk = self.disks[member.ordinal].filter(|disk| disk.replaces)?;
            Some(Member { generation: disk.generation, voter: false, leaving: false, ..*member })
        })
    }

    fn is_replacing(&self, ordinal: usize) -> bool {
        self.successors().any(|successor| successor.ordinal == ordinal)
    }

    fn healthy(&self, member: &Member) -> bool {
        self.pods[member.ordinal].is_some_and(|pod| pod.up)
            && self.disks[member.ordinal]
                .is_some_and(|disk| (disk.joined || disk.replaces) && disk.generation == member.generation)
    }

    /// The number of healthy voters, and of all voters.
    fn votes(&self, members: &[Member]) -> (usize, usize) {
        let voters = members.iter().filter(|member| member.voter);
        (voters.clone().filter(|member| self.healthy(member)).count(), voters.count())
    }

    fn has_majority(&self, members: &[Member]) -> bool {
        let (healthy, voters) = self.votes(members);
        healthy * 2 > voters
    }

    fn leader(&self) -> Option<Member> {
        self.has_majority(&self.members)
            .then(|| self.members.iter().copied().find(|member| member.voter && self.healthy(member)))
            .flatten()
    }

    /// Whether a majority of the disks is left. Without it the user has to act.
    fn is_recoverable(&self) -> bool {
        let voters: Vec<_> = self.members.iter().filter(|member| member.voter).collect();
        let kept = voters.iter().filter(|voter| {
            self.disks[voter.ordinal].is_some_and(|disk| disk.joined && disk.generation == voter.generation)
        });
        let has_disk =
            |id: &u64| self.disks.iter().enumerate().any(|(o, d)| d.is_some_and(|d| *id == self::id(o, d.generation)));
        let have_initial_members =
            self.is_bootstrapped || !matches!(&self.record, Some(Record::Members(ids)) if !ids.iter().all(has_disk));
        have_initial_members && (voters.is_empty() || kept.count() * 2 > voters.len())
    }

    /// The user replaces a broken template by a working one, and requests no more pods than there are nodes for.
    pub fn without_bad_spec(&self) -> Self {
        let mut model = self.clone();
        model.drains_left = 0;
        model.replicas = model.replicas.min(model.capacity);
        if model.template == BAD {
            model.template = 0;
        }
        model
    }

    pub fn matches_spec(&self) -> bool {
        let pods = self.pods.iter().enumerate().all(|(ordinal, pod)| {
            pod.is_some_and(|pod| pod.up && pod.template == self.template) == (ordinal < self.replicas)
                && pod.is_some() == (ordinal < self.replicas)
                // A claim that was never annotated may contain any data, so it is kept.
                && self.disks[ordinal].is_none_or(|disk| ordinal < self.replicas || !disk.marked)
        });
        let ordinals: Vec<_> = self.members.iter().map(|member| member.ordinal).collect();
        pods && ordinals == (0..self.replicas).collect::<Vec<_>>()
            && self.votes(&self.members) == (voters_of(self.replicas), voters_of(self.replicas))
            && self.operation.is_none()
            && matches!(self.restore, RestoreWish::None | RestoreWish::Spec)
            && self.plan().step.is_none()
    }

    fn state(&self) -> ClusterState {
        let names = Names::new("edge");
        let node = |ordinal: usize, pod: &Pod| {
            let disk = self.disks[ordinal].filter(|_| pod.up)?;
            Some(NodeState {
                id: id(ordinal, disk.generation),
                cluster: (disk.joined || disk.retired || disk.replaces || disk.invited).then(|| CLUSTER.to_owned()),
                has_data: disk.joined || disk.retired || disk.replaces,
                retired: disk.retired,
            })
        };
        let pods = self.pods.iter().enumerate().filter_map(|(ordinal, pod)| {
            let pod = pod.as_ref()?;
            let node = node(ordinal, pod);
            let ready = node.as_ref().is_some_and(|node| node.has_data && !node.retired)
                && !(self.replacement == Replacement::UnreadyLearner && self.is_replacing(ordinal));
            let uid = "u".to_owned();
            Some((ordinal, PodState { uid, template: pod.template.to_string(), ready, terminating: false, node }))
        });
        let claims = self.disks.iter().enumerate().filter_map(|(ordinal, disk)| {
            let cluster = disk.as_ref()?.marked.then(|| CLUSTER.to_owned());
            Some((
                ordinal,
                ClaimState {
                    uid: "u".to_owned(),
                    cluster,
                    is_blank: false,
                    is_protected_from_argo_cd: true,
                    is_deleted_with_cluster: false,
                    terminating: false,
                },
            ))
        });
        // A removed node still reports the members that it has last seen.
        let is_retired = |(pod, disk): (&Option<Pod>, &Option<Disk>)| {
            pod.is_some_and(|pod| pod.up) && disk.is_some_and(|disk| disk.retired)
        };
        let someone_knows =
            self.members.iter().any(|member| self.healthy(member)) || self.pods.iter().zip(&self.disks).any(is_retired);
        let members = || self.members.iter().copied().chain(self.successors());
        let known =
            |voter| members().filter(|m| m.voter == voter && someone_knows).map(|m| (m.id(), m.ordinal)).collect();
        ClusterState {
            replicas: self.set.map(|(replicas, _)| replicas),
            pods: pods.collect(),
            claims: claims.collect(),
            bootstrap: self.record.as_ref().map(|record| match record {
                Record::Members(ids) => BootstrapRecord::Members(
                    ids.iter().map(|id| (*id, names.pod(usize::try_from(id / GENERATIONS_MAX).unwrap()))).collect(),
                ),
                Record::Existing => BootstrapRecord::Adopted(CLUSTER.to_owned()),
            }),
            membership: self.leader().map(|leader| Membership {
                leader: leader.id(),
                term: 1,
                members: members().map(|member| self.member_state(&names, &member)).collect(),
            }),
            voters: known(true),
            learners: known(false),
            was_bootstrapped: self.is_reported,
            operation: self.operation,
            ..ClusterState::default()
        }
    }

    fn member_state(&self, names: &Names, member: &Member) -> MemberState {
        let healthy = self.healthy(member);
        MemberState {
            id: member.id(),
            name: names.pod(member.ordinal),
            voter: member.voter,
            reachable: healthy,
            caught_up: healthy,
            version: None,
        }
    }

    fn desired(&self) -> &'static DesiredCluster {
        &DESIRED[self.replicas - 1][self.restore as usize]
    }

    pub fn plan(&self) -> Plan {
        plan(self.desired(), &self.template.to_string(), &self.state())
    }

    fn reports(&self, reason: Reason) -> bool {
        let findings = conditions::evaluate(self.desired(), &self.state(), &self.plan(), Progress::Lasting);
        findings.iter().any(|finding| finding.reason == reason)
    }

    /// Checks the conditions: each of the six occurs once, with a reason that it may have.
    pub fn check_conditions(&self) -> Result<(), String> {
        use Progress::{Begun, Lasting, Stalled};
        let (desired, mut state, plan) = (self.desired(), self.state(), self.plan());
        for (progress, api_error) in [(Begun, None), (Stalled, None), (Lasting, Some("no".to_owned()))] {
            state.api_error = api_error;
            let findings = conditions::evaluate(desired, &state, &plan, progress);
            let mut types: Vec<_> = findings.iter().map(|finding| finding.condition).collect();
            types.dedup();
            let wrong = findings.iter().find(|f| !f.reason.conditions().contains(&(f.condition, f.status)));
            if types.len() != 6 || wrong.is_some() {
                return Err(format!("invalid conditions: {findings:#?}\nof {state:#?}\n{plan:#?}"));
            }
        }
        Ok(())
    }

    /// Checks that an existing majority was kept. A single voter has none to keep, which is the case if only one pod is
    /// desired or more were requested only just now.
    fn check_majority(&self, after: &Self, what: &str) -> Result<(), String> {
        let pods = self.set.map_or(self.replicas, |(pods, _)| pods.min(self.replicas));
        let alone = self.votes(&self.members).1 == 1 && voters_of(pods) == 1;
        if self.has_majority(&self.members) && !after.has_majority(&after.members) && !alone {
            return Err(format!("{what}, and the cluster lost its majority\n{self:#?}"));
        }
        Ok(())
    }
}
