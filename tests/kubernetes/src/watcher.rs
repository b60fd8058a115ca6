//! Watches a cluster while a scenario changes it: the number of voters, the leaders, and the order in which pods are
//! replaced.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, pin_mut};
use kube::Api;
use kube::api::DynamicObject;
use kube::runtime::watcher::watch_object;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::task::JoinSet;

use super::namespace::TestNamespace;
use crate::eventually;
use quorate_harness::client::Client;
use quorate_harness::cluster::pause;

/// The interval between two reads of the members.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a status may take to arrive from the API server.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// What a [`Watcher`] has observed.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The lowest number of committed voters.
    pub voters_min: Option<usize>,
    /// Each operation in the status, with the pod that was the leader in the first status that contained it.
    pub operations: Vec<(String, String)>,
    /// Each leader, with its term.
    pub leaders: Vec<(String, i64)>,
    /// Each reason that any condition had.
    pub reasons: BTreeSet<String>,
    pub polls: usize,
    /// The resource version of the object that was observed last.
    version: Option<String>,
}

/// Watches a cluster until it is stopped.
#[derive(Debug)]
pub struct Watcher {
    objects: Api<DynamicObject>,
    cluster: String,
    observed: Arc<Mutex<Observations>>,
    /// The tasks end when this is dropped.
    _tasks: JoinSet<()>,
}

impl Watcher {
    /// Starts to watch a cluster. Reads its members through its Service, and every status that the operator writes.
    pub async fn start(namespace: &TestNamespace<'_>, cluster: &str) -> Self {
        let (observed, mut tasks) = (Arc::new(Mutex::new(Observations::default())), JoinSet::new());
        let objects = namespace.resources("RateLimitCluster");
        tasks.spawn(poll_members(namespace.service(cluster).await, Arc::clone(&observed)));
        tasks.spawn(watch_status(objects.clone(), cluster.to_owned(), Arc::clone(&observed)));
        Self { objects, cluster: cluster.to_owned(), observed, _tasks: tasks }
    }

    fn observed(&self) -> Observations {
        self.observed.lock().clone()
    }

    /// Waits until the latest status has arrived, and returns all observations.
    pub async fn stop(self) -> Observations {
        eventually(STATUS_TIMEOUT, "the last status has arrived", async || {
            let last = self.objects.get(&self.cluster).await.map_err(|error| error.to_string())?;
            let observed = self.observed().version;
            if observed == last.metadata.resource_version { Ok(()) } else { Err(format!("{observed:?}")) }
        })
        .await;
        let observed = self.observed();
        assert!(observed.polls > 0, "no poll of the members succeeded");
        observed
    }
}

async fn poll_members(service: SocketAddr, observed: Arc<Mutex<Observations>>) {
    loop {
        if let Some(voters) = voters(service).await {
            let mut observed = observed.lock();
            observed.polls += 1;
            observed.voters_min = Some(observed.voters_min.map_or(voters, |min| min.min(voters)));
        }
        pause(POLL_INTERVAL).await;
    }
}

/// The number of voters that any node reports; `None` if none responds this time.
async fn voters(service: SocketAddr) -> Option<usize> {
    let response = Client::new(service).get("/v1/cluster").await.ok()?;
    let members: Value = serde_json::from_slice(&response.body).ok()?;
    Some(members["members"].as_array()?.iter().filter(|member| member["role"] == "Voter").count())
}

/// Uses a watch, because an operation may be over before the next poll.
async fn watch_status(objects: Api<DynamicObject>, cluster: String, observed: Arc<Mutex<Observations>>) {
    let changes = watch_object(objects, &cluster);
    pin_mut!(changes);
    while let Some(change) = changes.next().await {
        // After an error the watch restarts by itself.
        let Ok(Some(object)) = change else { continue };
        observed.lock().record(&object);
    }
}

impl Observations {
    fn record(&mut self, object: &DynamicObject) {
        self.version.clone_from(&object.metadata.resource_version);
        let status = &object.data["status"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        self.reasons.extend(status["conditions"].as_array().into_iter().flatten().map(|it| text(&it["reason"])));
        let leader = text(&status["leader"]);
        if let Some(term) = status["term"].as_i64().filter(|_| !leader.is_empty()) {
            let leads = (leader.clone(), term);
            if self.leaders.last() != Some(&leads) {
                self.leaders.push(leads);
            }
        }
        let operation = &status["operation"];
        let operation = format!("{} {}", text(&operation["kind"]), text(&operation["pod"])).trim().to_owned();
        if !operation.is_empty() && self.operations.last().is_none_or(|(last, _)| *last != operation) {
            self.operations.push((operation, leader));
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::api::ApiResource;
    use serde_json::json;

    use super::*;

    #[test]
    fn operation_is_recorded_with_the_leader_of_its_first_status() {
        let mut observed = Observations::default();
        for (pod, leader, term) in [("edge-2", "edge-0", 1), ("edge-0", "edge-0", 1), ("edge-0", "edge-1", 2)] {
            let resource = ApiResource::erase::<k8s_openapi::api::core::v1::Pod>(&());
            let operation = json!({"kind": "ReplacePod", "pod": pod});
            let status = json!({"status": {"leader": leader, "term": term, "operation": operation}});
            observed.record(&DynamicObject::new("edge", &resource).data(status));
        }
        let text = ToOwned::to_owned;
        let expected = [("ReplacePod edge-2", "edge-0"), ("ReplacePod edge-0", "edge-0")];
        assert_eq!(observed.operations, expected.map(|(what, leader)| (text(what), text(leader))));
        assert_eq!(observed.leaders, [(text("edge-0"), 1), (text("edge-1"), 2)]);
    }
}
