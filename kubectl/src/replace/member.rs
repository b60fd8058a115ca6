//! Whether a member can be replaced, and how far its replacement is. Pure.

use serde_json::{Value, json};

use crate::failure::{Failure, failure};
use crate::kubectl::{CLAIM_PREFIX, condition, has_condition, is_current, name, why_operator_holds};

pub struct MemberSnapshot<'a> {
    pub pod: &'a str,
    pub cluster: Value,
    /// All claims of the cluster.
    pub claims: Vec<Value>,
}

impl MemberSnapshot<'_> {
    pub fn claim_name(&self) -> String {
        format!("{CLAIM_PREFIX}{}", self.pod)
    }

    fn claim_uid(&self) -> Option<&str> {
        self.claims.iter().find(|claim| name(claim) == self.claim_name())?["metadata"]["uid"].as_str()
    }

    fn members(&self) -> impl Iterator<Item = &Value> {
        self.cluster["status"]["members"].as_array().into_iter().flatten()
    }

    fn requests(&self) -> impl Iterator<Item = &Value> {
        self.cluster["spec"]["replaceMembers"].as_array().into_iter().flatten()
    }

    /// The uid of the pod's claim, or why the replacement is refused. The operator checks again before each step. Refusing
    /// here leaves no request behind that would delete a volume much later.
    pub fn claim_to_replace(&self) -> Result<&str, Failure> {
        let pod = self.pod;
        let cluster = name(&self.cluster);
        let uid = self.claim_uid().ok_or_else(|| {
            failure!("{cluster} has no pod {pod} with a claim; see its members with: kubectl quorate status {cluster}")
        })?;
        if let Some(why) = why_operator_holds(&self.cluster) {
            return Err(failure!("the operator would not replace {pod}: {why}"));
        }
        if !has_condition(&self.cluster, "QuorumHealthy", "True") {
            return Err(failure!(
                "{pod} cannot be replaced, because {cluster} reports no quorum, and its volume may have the only copy of the \
                 data; see: kubectl quorate check"
            ));
        }
        // An older operator would stop managing the pods because of the unknown field.
        if self.cluster["status"]["observed"].is_null() {
            return Err(failure!(
                "the operator of {cluster} cannot replace members; upgrade it and its CRDs to 0.6 or later"
            ));
        }
        let voters = ["current", "desired"].map(|count| self.cluster["status"]["voters"][count].as_u64().unwrap_or(0));
        let others = self.members().filter(|member| member["pod"] != pod && member["reachable"] == true).count() as u64;
        // A cluster of one grows first.
        if self.cluster["spec"]["replicas"] != 1 && voters.into_iter().any(|voters| others <= voters / 2) {
            let down = self.members().find(|member| member["pod"] != pod && member["reachable"] != true);
            let down = down.and_then(|member| member["pod"].as_str()).unwrap_or("the pod that is not a member yet");
            return Err(failure!(
                "{pod} cannot be replaced, because the other members of {cluster} have no quorum without it; first repair or \
                 replace {down}"
            ));
        }
        Ok(uid)
    }

    /// The entries of other pods in `spec.replaceMembers`, and one for the claim `uid` of this pod.
    pub fn requests_with(&self, uid: Option<&str>) -> Vec<Value> {
        let others = self.requests().filter(|request| request["pod"] != self.pod).cloned();
        others.chain(uid.map(|uid| json!({"pod": self.pod, "claimUID": uid}))).collect()
    }

    pub fn is_withdrawn(&self, uid: &str) -> bool {
        self.claim_uid() == Some(uid) && self.requests().all(|request| request["claimUID"] != uid)
    }

    /// It does not wait for the other members: they may need a replacement too.
    pub fn is_replaced(&self, uid: &str) -> bool {
        let status = &self.cluster["status"];
        let replicas = self.cluster["spec"]["replicas"].as_u64();
        let ordinal = self.pod.rsplit('-').next().and_then(|digits| digits.parse().ok());
        let has_joined = self.members().any(|member| member["pod"] == self.pod && member["reachable"] == true);
        let is_in_progress = status["operation"]["kind"] == "ReplaceMember" && status["operation"]["pod"] == self.pod;
        let has_spare = replicas == Some(1) && (status["replicas"] != 1 || status["operation"].is_object());
        self.claim_uid() != Some(uid) && !is_in_progress && (ordinal >= replicas || has_joined && !has_spare)
    }

    pub fn waits_for(&self) -> String {
        let progressing = condition(&self.cluster, "Progressing").and_then(|it| it["message"].as_str());
        match progressing.filter(|_| is_current(&self.cluster)) {
            Some(message) => {
                format!("the operator: {}", message.trim_start_matches(&format!("{}: ", name(&self.cluster))))
            }
            None => "the operator to read the spec".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster with a quorum, and whether each of its voters is reachable.
    fn snapshot(pod: &'static str, voters: &[bool]) -> MemberSnapshot<'static> {
        let member = |at: usize| json!({"pod": format!("edge-{at}"), "role": "Voter", "reachable": voters[at]});
        let claim = |at| json!({"metadata": {"name": format!("data-edge-{at}"), "uid": format!("c{at}")}});
        let members: Vec<_> = (0..voters.len()).map(member).collect();
        let conditions = json!([{"type": "QuorumHealthy", "status": "True"}]);
        let status = json!({
            "replicas": voters.len(), "voters": {"desired": (voters.len() - 1) | 1}, "members": members,
            "conditions": conditions, "observed": {},
        });
        let cluster = json!({"metadata": {"name": "edge"}, "spec": {"replicas": voters.len()}, "status": status});
        MemberSnapshot { pod, cluster, claims: (0..voters.len()).map(claim).collect() }
    }

    #[test]
    fn replacement_needs_a_claim_an_active_operator_and_a_quorum() {
        assert_eq!(snapshot("edge-1", &[true, false, true]).claim_to_replace(), Ok("c1"));
        assert_eq!(snapshot("edge-0", &[true]).claim_to_replace(), Ok("c0"));
        let with = |condition| {
            let mut snapshot = snapshot("edge-0", &[true]);
            snapshot.cluster["status"]["conditions"][0] = condition;
            snapshot
        };
        let mut older = snapshot("edge-0", &[true; 3]);
        older.cluster["status"]["observed"].take();
        for (snapshot, expected) in [
            (older, "upgrade it and its CRDs"),
            (snapshot("edge-0", &[true, false]), "first repair or replace edge-1"),
            (snapshot("edge-0", &[true, false, true]), "no quorum without it; first repair or replace edge-1"),
            (snapshot("edge-3", &[true; 3]), "has no pod edge-3"),
            (with(json!({"type": "QuorumHealthy", "status": "False"})), "the only copy"),
            (with(json!({"type": "Progressing", "reason": "Paused", "message": "it is paused"})), "it is paused"),
        ] {
            let error = snapshot.claim_to_replace().unwrap_err();
            assert!(error.message.contains(expected), "{error}");
        }
    }

    #[test]
    fn requests_for_other_pods_stay() {
        let mut snapshot = snapshot("edge-1", &[true; 3]);
        let other = json!({"pod": "edge-0", "claimUID": "c0"});
        snapshot.cluster["spec"]["replaceMembers"] = json!([{"pod": "edge-1", "claimUID": "old"}, other]);
        assert_eq!(snapshot.requests_with(Some("c1")), [other.clone(), json!({"pod": "edge-1", "claimUID": "c1"})]);
        assert_eq!(snapshot.requests_with(None), [other]);
        assert!(snapshot.is_withdrawn("c1") && !snapshot.is_withdrawn("old"));
    }

    #[test]
    fn replacement_ends_with_its_own_member_and_without_the_spare_pod() {
        let mut three = snapshot("edge-1", &[false, true, true]);
        assert!(three.is_replaced("old") && !three.is_replaced("c1"));
        three.cluster["status"]["operation"] = json!({"kind": "ReplaceMember", "pod": "edge-1"});
        assert!(!three.is_replaced("old"));
        assert!(!snapshot("edge-1", &[true, false, true]).is_replaced("old"));
        assert!(snapshot("edge-3", &[true; 3]).is_replaced("old"), "a retained claim gets no successor");
        let mut one = snapshot("edge-0", &[true]);
        assert!(one.is_replaced("old"));
        one.cluster["status"]["replicas"] = 2.into();
        assert!(!one.is_replaced("old"));
    }
}
