//! The next step of a restore. It follows from the objects in Kubernetes alone, so a command that was interrupted
//! continues where it stopped.

use k8s_openapi::jiff::Timestamp;
use quorate_crds::Reason;
use quorate_crds::cluster_backup::{RESTORE_ANNOTATION, RestorePhase, RestoreRequest};
use serde_json::Value;

use crate::failure::Failure;
use crate::kubectl::{Kubectl, condition, is_terminating, name, pods_of};

/// A `RateLimitCluster`, and its `StatefulSet`, pods, claims and bootstrap record.
pub struct ClusterSnapshot {
    pub cluster: Value,
    pub objects: Vec<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Wait(String),
    DeleteClaims(Vec<String>),
    DeleteRecord(String),
    /// Let the operator start the pods.
    Start,
    /// Send the backup to this pod.
    Send(String),
    /// Remove the request.
    Finish,
}

impl ClusterSnapshot {
    pub fn read(kubectl: &Kubectl, cluster: &str) -> Result<Self, Failure> {
        Ok(Self {
            cluster: kubectl.json(&["get", "ratelimitcluster", cluster])?,
            objects: kubectl.select("statefulsets,pods,persistentvolumeclaims,configmaps", &pods_of(cluster))?,
        })
    }

    pub fn request(&self) -> Option<RestoreRequest> {
        self.cluster["metadata"]["annotations"][RESTORE_ANNOTATION].as_str().map(RestoreRequest::parse)
    }

    fn all(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    pub fn claims(&self) -> impl Iterator<Item = &Value> {
        self.all("PersistentVolumeClaim")
    }

    fn record(&self) -> Option<&Value> {
        let record = format!("{}-founding", name(&self.cluster));
        self.all("ConfigMap").find(|map| name(map) == record)
    }

    /// The pods whose node responds.
    pub fn started_pods(&self) -> impl Iterator<Item = &str> {
        let is_started = |pod: &&Value| {
            let containers = pod["status"]["containerStatuses"].as_array();
            !is_terminating(pod) && containers.is_some_and(|all| all.iter().all(|it| it["started"] == true))
        };
        self.all("Pod").filter(is_started).map(name)
    }

    pub fn progressing(&self, field: &str) -> &str {
        condition(&self.cluster, "Progressing").and_then(|condition| condition[field].as_str()).unwrap_or_default()
    }

    /// Whether all pods have empty disks and wait for a backup, so that a restore deletes nothing.
    pub fn awaits_backup(&self) -> bool {
        let is_waiting =
            [Reason::Restoring, Reason::RestoreFailed].map(Reason::as_str).contains(&self.progressing("reason"));
        is_waiting && self.record().is_none() && self.request().is_none_or(|it| it.phase == RestorePhase::Start)
    }

    /// `is_sent` is only known to the current process. Sending the same file again has no effect.
    pub fn next_step(&self, phase: RestorePhase, is_sent: bool) -> Step {
        let first = format!("{}-0", name(&self.cluster));
        match phase {
            RestorePhase::Stop => self.clear(),
            // The operator creates the record when the new cluster exists.
            RestorePhase::Start if self.record().is_some() => Step::Finish,
            RestorePhase::Start if is_sent => Step::Wait("the operator to record the new cluster".to_owned()),
            RestorePhase::Start if self.started_pods().any(|pod| pod == first) => Step::Send(first),
            RestorePhase::Start => Step::Wait(format!("pod {first} to start")),
        }
    }

    /// Deletes nothing until the operator has confirmed that it will not bootstrap, and all old nodes are gone.
    fn clear(&self) -> Step {
        let is_scaled_down = self.all("StatefulSet").all(|set| set["spec"]["replicas"] == 0);
        if self.progressing("reason") != Reason::Restoring.as_str() || !is_scaled_down {
            return Step::Wait("the operator (0.3 or later) to stop the pods".to_owned());
        }
        if let Some(pod) = self.all("Pod").find(|pod| is_overdue(pod)).map(name) {
            return Step::Wait(format!("pod {pod} to stop. {}", if_machine_is_dead(&self.cluster, pod)));
        }
        if let Some(pod) = self.all("Pod").next() {
            return Step::Wait(format!("pod {} to stop", name(pod)));
        }
        let claims: Vec<_> = self.claims().filter(|it| !is_terminating(it)).map(|it| name(it).to_owned()).collect();
        if !claims.is_empty() {
            return Step::DeleteClaims(claims);
        }
        if let Some(claim) = self.claims().next() {
            return Step::Wait(format!("claim {} to be deleted", name(claim)));
        }
        self.record().map_or(Step::Start, |record| Step::DeleteRecord(name(record).to_owned()))
    }
}

/// Kubernetes keeps a pod until its machine confirms that it has stopped.
pub fn if_machine_is_dead(cluster: &Value, pod: &str) -> String {
    let namespace = cluster["metadata"]["namespace"].as_str().unwrap_or_default();
    format!(
        "If its machine is dead, make sure that it is off, and run `kubectl delete pod -n {namespace} {pod} --force`"
    )
}

/// Whether the grace period of a deleted pod has ended.
fn is_overdue(pod: &Value) -> bool {
    let deadline = pod["metadata"]["deletionTimestamp"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    deadline.is_some_and(|deadline| deadline < Timestamp::now())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use serde_json::json;

    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    enum Claim {
        Old,
        Terminating,
        New,
    }

    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    enum Node {
        Old,
        Starting,
        Empty,
        Restored,
    }

    /// One pod with its claim, the operator, and what the plugin's process remembers.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    #[allow(clippy::struct_excessive_bools, reason = "independent facts")]
    struct World {
        is_stopping: bool,
        is_confirmed: bool,
        replicas: u8,
        pod: Option<Node>,
        claim: Option<Claim>,
        has_record: bool,
        is_sent: bool,
    }

    const BEGUN: World = World {
        is_stopping: true,
        is_confirmed: false,
        replicas: 1,
        pod: Some(Node::Old),
        claim: Some(Claim::Old),
        has_record: true,
        is_sent: false,
    };

    impl World {
        fn snapshot(self) -> ClusterSnapshot {
            let object = |kind: &str, name: &str| json!({"kind": kind, "metadata": {"name": name}});
            let mut objects = vec![json!({"kind": "StatefulSet", "spec": {"replicas": self.replicas}})];
            objects.extend(self.pod.map(|node| {
                let mut pod = object("Pod", "edge-0");
                pod["status"]["containerStatuses"] = json!([{"started": node != Node::Starting}]);
                pod
            }));
            objects.extend(self.claim.map(|state| {
                let mut claim = object("PersistentVolumeClaim", "data-edge-0");
                claim["metadata"]["deletionTimestamp"] = (state == Claim::Terminating).then_some("now").into();
                claim
            }));
            objects.extend(self.has_record.then(|| object("ConfigMap", "edge-founding")));
            let reason = if self.is_confirmed { "Restoring" } else { "NoLeader" };
            let status = json!({"conditions": [{"type": "Progressing", "reason": reason}]});
            ClusterSnapshot { cluster: json!({"metadata": {"name": "edge"}, "status": status}), objects }
        }

        fn step(self) -> Step {
            let phase = if self.is_stopping { RestorePhase::Stop } else { RestorePhase::Start };
            self.snapshot().next_step(phase, self.is_sent)
        }

        /// What the operator and Kubernetes may do next.
        fn others(self) -> Vec<Self> {
            let replicas = u8::from(!self.is_stopping);
            let new_pod = Self { pod: Some(Node::Starting), claim: self.claim.or(Some(Claim::New)), ..self };
            let changes = [
                (true, Self { is_confirmed: true, ..self }),
                (self.is_confirmed, Self { replicas, ..self }),
                (self.replicas == 0, Self { pod: None, ..self }),
                (self.replicas == 1 && self.pod.is_none(), new_pod),
                (self.pod == Some(Node::Starting), Self { pod: Some(Node::Empty), ..self }),
                (self.claim == Some(Claim::Terminating), Self { claim: None, ..self }),
                (self.pod == Some(Node::Restored), Self { has_record: true, ..self }),
            ];
            changes.into_iter().filter(|(may, next)| *may && *next != self).map(|(_, next)| next).collect()
        }

        /// Checks that the plugin's step is safe. `None` if it waits or is done.
        fn plugin(self) -> Option<Self> {
            let is_stopped = self.is_confirmed && self.replicas == 0 && self.pod.is_none();
            let (is_safe, next) = match self.step() {
                Step::Wait(_) => (true, None),
                Step::DeleteClaims(_) => (
                    is_stopped && self.claim == Some(Claim::Old),
                    Some(Self { claim: Some(Claim::Terminating), ..self }),
                ),
                Step::DeleteRecord(_) => (is_stopped && self.claim.is_none(), Some(Self { has_record: false, ..self })),
                Step::Start => {
                    (is_stopped && self.claim.is_none() && !self.has_record, Some(Self { is_stopping: false, ..self }))
                }
                Step::Send(_) => (
                    matches!(self.pod, Some(Node::Empty | Node::Restored)) && self.claim == Some(Claim::New),
                    Some(Self { pod: Some(Node::Restored), is_sent: true, ..self }),
                ),
                Step::Finish => (self.pod == Some(Node::Restored) && self.has_record, None),
            };
            assert!(is_safe, "{:?} in {self:?}", self.step());
            next
        }
    }

    #[test]
    fn restore_interrupted_anywhere_takes_only_safe_steps_and_finishes() {
        let mut seen = HashSet::new();
        let mut open = vec![BEGUN];
        let mut ends = 0;
        while let Some(world) = open.pop() {
            if !seen.insert(world) {
                continue;
            }
            let next: Vec<_> = world.others().into_iter().chain(world.plugin()).collect();
            if next.is_empty() {
                assert_eq!(world.step(), Step::Finish, "stuck in {world:?}");
                ends += 1;
            }
            let interrupted = World { is_sent: false, ..world };
            open.extend(next.into_iter().chain([interrupted]));
        }
        assert!(ends > 0 && seen.len() > 10, "{seen:?}");
    }

    #[test]
    fn nothing_is_deleted_if_the_pods_were_stopped_but_not_by_the_operator() {
        assert!(matches!(World { replicas: 0, pod: None, ..BEGUN }.step(), Step::Wait(_)));
    }

    #[test]
    fn pod_that_outlives_its_grace_period_gets_the_advice_to_force() {
        let mut snapshot = World { is_confirmed: true, replicas: 0, ..BEGUN }.snapshot();
        snapshot.cluster["metadata"]["namespace"] = "shop".into();
        for (deadline, is_advised) in [("2001-01-01T00:00:00Z", true), ("9001-01-01T00:00:00Z", false)] {
            snapshot.objects[1]["metadata"]["deletionTimestamp"] = deadline.into();
            let step = snapshot.next_step(RestorePhase::Stop, false);
            let advice = "`kubectl delete pod -n shop edge-0 --force`";
            assert!(matches!(&step, Step::Wait(what) if what.contains(advice) == is_advised), "{step:?}");
        }
    }

    #[test]
    fn only_a_cluster_without_data_awaits_a_backup() {
        let waiting = World { is_confirmed: true, has_record: false, ..BEGUN };
        assert!(waiting.snapshot().awaits_backup());
        assert!(!World { has_record: true, ..waiting }.snapshot().awaits_backup());
        assert!(!World { is_confirmed: false, ..waiting }.snapshot().awaits_backup());
        let mut stopping = waiting.snapshot();
        stopping.cluster["metadata"]["annotations"][RESTORE_ANNOTATION] = r#"{"phase":"Stop"}"#.into();
        assert!(!stopping.awaits_backup());
    }
}
