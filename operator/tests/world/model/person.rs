//! A person who does what the messages say, word for word, and nothing else. They cannot bring a machine back.

use quorate_crds::ConditionStatus::True;
use quorate_crds::ConditionType::QuorumHealthy;

use super::kubernetes::Unschedulable;
use super::observation::{Conditions, PULL_FAILURE};
use super::properties::{Violation, require};
use super::restores::RestoreWish;
use super::spec::Image;
use super::{Class, Content, Member, Model, PODS_MAX, pod_name};

impl Model {
    /// Follows the first message that asks for something new.
    pub(super) fn follow(&self, conditions: &Conditions) -> Result<Self, Violation> {
        if let Some(repaired) = self.repair_by_hand() {
            return Ok(repaired);
        }
        for message in conditions.messages() {
            let mut model = self.after(|model| model.correct_cause(message));
            if model == *self {
                model.run_commands(message, conditions)?;
            }
            if model != *self {
                return Ok(model);
            }
        }
        Err(Violation("no message says how to end the wait"))
    }

    fn repair_by_hand(&self) -> Option<Self> {
        self.leader().filter(|_| self.setup.repairs_by_hand)?;
        let is_on_dead_machine = |ordinal: usize| self.pods[ordinal].is_some_and(|pod| self.is_known_down(pod.machine));
        let ordinal = (0..PODS_MAX).find(|ordinal| self.is_pinned(*ordinal) || is_on_dead_machine(*ordinal))?;
        Some(self.after(|model| {
            model.claim_mut(ordinal).terminating = true;
            model.pods[ordinal] = None;
            model.has_failed = true;
        }))
    }

    fn is_pinned(&self, ordinal: usize) -> bool {
        self.why_unschedulable(ordinal) == Some(Unschedulable::VolumeAffinity)
    }

    /// Follows the advice that is not a command.
    fn correct_cause(&mut self, message: &str) {
        let quotes = |why: Unschedulable| message.contains(&format!("{why:?}"));
        if message.contains(PULL_FAILURE) && self.spec.template.image == Image::Broken {
            self.spec.template.image = Image::Old;
            self.has_failed = true;
        }
        if quotes(Unschedulable::InsufficientCpu) {
            self.is_full = false;
        }
        let blames_class = quotes(Unschedulable::ProvisioningFailed) || message.contains("correct `spec.storage.");
        if blames_class && !self.spec.class.provides_volumes() {
            self.spec.class = Class::Standard;
        }
        if quotes(Unschedulable::AntiAffinity) && self.spec.replicas > self.machines_per_pool {
            self.spec.replicas = self.machines_per_pool;
        } else if quotes(Unschedulable::AntiAffinity) && !self.outages.is_empty() || message.contains("three nodes") {
            self.machines_per_pool = PODS_MAX;
        }
        let needed = self.voters().find_map(|voter| self.pool_needed_by(voter));
        if let Some(pool) = needed.filter(|_| message.contains("previous `spec.placement`")) {
            self.spec.template.pool = pool;
        }
        // Nobody should wait for an hour after deleting a claim.
        let is_wiped = |old: &Member| self.running(old.ordinal()).is_some_and(|it| it.marked && it.node != old.id);
        if message.contains("replaceLostDiskInterval") && self.members.iter().any(is_wiped) {
            self.has_recent_replacement = false;
        }
    }

    fn pool_needed_by(&self, voter: &Member) -> Option<u8> {
        let machine = self.copy_of(voter).filter(|_| self.is_pinned(voter.ordinal()))?.machine?;
        Some(machine.pool)
    }

    fn run_commands(&mut self, message: &str, conditions: &Conditions) -> Result<(), Violation> {
        if message.contains("set `spec.restore` and delete the claims") && self.spec.restore == RestoreWish::Spec {
            return self.delete_named_claims(message);
        }
        let ordinal = |name: &str| {
            let found = (0..PODS_MAX).find(|ordinal| name.trim_start_matches("data-") == pod_name(*ordinal));
            found.ok_or(Violation("a command names no object"))
        };
        let before = self.clone();
        for command in message.split('`').skip(1).step_by(2).filter_map(|text| text.strip_prefix("kubectl ")) {
            match command.split(' ').collect::<Vec<_>>()[..] {
                ["describe" | "logs", ..] | ["quorate", "backup", "edge", ..] | ["quorate", "restore"] => {}
                ["quorate", "replace", "edge", pod] => self.replace(ordinal(pod)?, conditions)?,
                ["quorate", "recover", "edge"] => {
                    if (0..PODS_MAX).any(|it| self.running(it).is_some_and(|claim| claim.content == Content::Data)) {
                        self.start_over();
                    }
                }
                ["quorate", "restore", "edge", "-f", _] => self.start_over(),
                ["scale", "ratelimitcluster", "edge", "--replicas", count] => self.set_replicas(count.parse().unwrap()),
                ["delete", "pod", pod] => self.delete_pod(ordinal(pod)?),
                ["delete", "pod", pod, "--force"] => self.pods[ordinal(pod)?] = None,
                ["delete", "pvc", claim, "--wait=false"] => self.claim_mut(ordinal(claim)?).terminating = true,
                _ => return Err(Violation("a message has a command that the model does not know")),
            }
        }
        if message.contains("or restore a backup") {
            self.start_over();
        }
        before.check_harmless(self).map_err(|_| Violation("following the message costs the last copy or the majority"))
    }

    fn replace(&mut self, ordinal: usize, conditions: &Conditions) -> Result<(), Violation> {
        let claim = self.claims[ordinal].ok_or(Violation("the message advises to replace a pod without a claim"))?;
        let voters = self.voters().count();
        let others = self.members.iter().filter(|it| it.ordinal() != ordinal && self.is_reachable(it)).count();
        let is_accepted = conditions.get(QuorumHealthy).status == True && (voters == 1 || others > voters / 2);
        self.spec.request_replacement(claim.uid);
        require(is_accepted, "the message advises a replacement that the plugin refuses")
    }

    /// A restore may lose charges, so the messages advise it only if the volumes are lost.
    fn start_over(&mut self) {
        // A pod that cannot start has to be deleted, and a terminating claim goes with it.
        let can_return =
            |voter: &Member| self.is_healthy(voter) || self.copy_of(voter).is_some_and(|it| !it.terminating);
        if !self.spec.restore.is_by_plugin() && !self.is_majority(can_return) {
            self.spec.restore = RestoreWish::Stop;
            self.faults_left = 0;
            self.drains_left = 0;
        }
    }

    fn delete_named_claims(&mut self, message: &str) -> Result<(), Violation> {
        for ordinal in (0..PODS_MAX).filter(|ordinal| message.contains(&format!("data-{}", pod_name(*ordinal)))) {
            require(self.claim_mut(ordinal).content != Content::Data, "the message advises to delete data")?;
            self.claim_mut(ordinal).terminating = true;
            self.delete_pod(ordinal);
        }
        Ok(())
    }
}
