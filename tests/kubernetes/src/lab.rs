//! The Kubernetes cluster that the scenarios run on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolume, Pod};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::audit_log::AuditLog;
use super::commands::{kubectl, run_shell, run_tool, scale_operator, try_kubectl, try_run_shell, wait_for_operator};
use super::namespace::TestNamespace;
use super::objects::{NAMESPACE, OPERATOR, cluster, policy};
use crate::eventually;
use quorate_harness::files::repository_path;
use quorate_harness::readme::{self, INSTALL};

/// The default deadline for something that takes seconds on an idle host with two cores.
pub const TIMEOUT: Duration = Duration::from_mins(2);
/// The nodes of the cluster that `tests/kubernetes/up` starts.
pub const NODES: [&str; 3] = ["node1", "node2", "node3"];
/// The number of free volumes on each node when a scenario begins: enough for four at the same time.
const VOLUMES: usize = 9;
/// A second storage class. Each scenario adds the volumes that it uses.
pub const FAST_CLASS: &str = "fast";

/// Upgrades the operator. Settings that follow replace all earlier ones.
pub const HELM_UPGRADE: &str =
    "helm upgrade quorate helm/quorate --namespace quorate-system --reset-values --wait --timeout 2m";

/// Scenarios that run at the same time share the operator and the volumes, so they prepare these one after the other.
static PREPARING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// A Kubernetes cluster: the one that `tests/kubernetes/up` has started, or any other.
pub struct Lab {
    /// A client of the API server.
    pub client: Client,
    /// Whether `tests/kubernetes/up` started the cluster. Only then can scenarios break nodes, create volumes and read
    /// the audit log.
    pub is_own: bool,
    /// The namespaces that the current scenario has created.
    namespaces: Mutex<Vec<String>>,
    audit_log: Arc<Mutex<AuditLog>>,
}

impl Lab {
    /// Connects to the cluster that `KUBECONFIG` selects.
    pub async fn connect() -> Self {
        let hint = "run the scenarios with tests/kubernetes/scenarios";
        // The audit log of any other cluster is not readable.
        let run = std::env::var_os("QUORATE_KUBERNETES_RUN").map(PathBuf::from);
        let is_own = run.is_some();
        let audit = run.map_or_else(|| "/dev/null".into(), |run| run.join("control/log/audit.log"));
        let client = Client::try_default().await.unwrap_or_else(|error| panic!("{error}; {hint}"));
        let lab = Self {
            client,
            is_own,
            namespaces: Mutex::default(),
            audit_log: Arc::new(Mutex::new(AuditLog::new(audit))),
        };
        // Ignores the forbidden requests of earlier runs.
        lab.ignore_forbidden_requests();
        lab
    }

    /// The same Kubernetes cluster for another scenario, with its own namespaces.
    pub fn for_scenario(&self) -> Self {
        let (client, audit_log) = (self.client.clone(), Arc::clone(&self.audit_log));
        Self { client, is_own: self.is_own, namespaces: Mutex::default(), audit_log }
    }

    /// Creates a namespace for the scenario, with the pod security level `restricted`. It is deleted after the
    /// scenario.
    pub async fn create_namespace(&self, name: &str) -> TestNamespace<'_> {
        let namespaces = Api::<Namespace>::all(self.client.clone());
        // A namespace with this name may still be terminating.
        eventually(TIMEOUT, "the namespace of an earlier run is deleted", async || {
            match namespaces.get_opt(name).await {
                Ok(Some(existing)) if existing.metadata.deletion_timestamp.is_some() => Err(name.to_owned()),
                Ok(_) => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await;
        let namespace = json!({
            "apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}},
        });
        let created =
            namespaces.patch(name, &PatchParams::apply("quorate-tests").force(), &Patch::Apply(namespace)).await;
        created.unwrap_or_else(|error| panic!("namespace {name}: {error}"));
        self.namespaces.lock().push(name.to_owned());
        TestNamespace::new(&self.client, name)
    }

    /// Ensures that the operator runs as the README installs it.
    pub async fn install_operator(&self) {
        let _preparing = PREPARING.lock().await;
        let deployments = Api::<Deployment>::namespaced(self.client.clone(), NAMESPACE);
        let deployment = deployments.get_opt(OPERATOR).await.expect("the API server responds");
        if deployment.as_ref().is_some_and(|deployment| deployment.spec.replicas == Some(0)) {
            // A failed scenario has stopped it.
            scale_operator(1);
        }
        if deployment.is_none() {
            let page = repository_path("README.md");
            for command in readme::commands(&page, INSTALL).iter().filter(|command| command.starts_with("helm ")) {
                run_shell(command);
            }
        } else if try_run_shell("helm get values quorate --namespace quorate-system --output json")
            .is_ok_and(|set| set.trim() != "null")
        {
            // A failed scenario has not reverted its settings.
            self.run_revoking_permissions(HELM_UPGRADE).await;
        }
        wait_for_operator();
    }

    /// Waits until the operator has exactly one pod, whose status reports a ready container, and returns it. A rollout
    /// counts as complete while the old pod is still terminating.
    pub async fn operator_pod(&self) -> Value {
        let pods = Api::<Pod>::namespaced(self.client.clone(), NAMESPACE);
        let selector = ListParams::default().labels(&format!("app.kubernetes.io/name={OPERATOR}"));
        eventually(TIMEOUT, "the operator has one pod, which is ready", async || {
            let found = pods.list(&selector).await.map_err(|error| error.to_string())?.items;
            let [pod] = &found[..] else { return Err(format!("{} pods", found.len())) };
            let pod = serde_json::to_value(pod).expect("JSON");
            let is_ready = pod["status"]["containerStatuses"][0]["ready"] == true;
            if is_ready && pod["metadata"]["deletionTimestamp"].is_null() { Ok(pod) } else { Err(pod.to_string()) }
        })
        .await
    }

    /// Returns when the old pod is gone. It still holds the lease and acts when the rollout is reported as complete.
    pub async fn restart_operator(&self) {
        kubectl(&format!("--namespace {NAMESPACE} rollout restart deployment {OPERATOR}"));
        wait_for_operator();
        self.operator_pod().await;
    }

    /// Provides free volumes on each node before a scenario. Does nothing on other clusters, which provision volumes
    /// themselves.
    pub async fn provide_volumes(&self) {
        if !self.is_own {
            return;
        }
        let _preparing = PREPARING.lock().await;
        run_tool("volume recycle");
        let volumes =
            Api::<PersistentVolume>::all(self.client.clone()).list(&ListParams::default()).await.expect("volumes");
        let mut free = BTreeMap::from(NODES.map(|node| (node, 0)));
        for volume in volumes {
            let is_local = volume.spec.is_some_and(|spec| spec.storage_class_name.as_deref() == Some("local"));
            if is_local
                && volume
                    .status
                    .and_then(|status| status.phase)
                    .is_none_or(|phase| matches!(phase.as_str(), "Available" | "Pending"))
            {
                let name = volume.metadata.name.unwrap_or_default();
                free.entry(free.keys().find(|node| name.starts_with(**node)).copied().unwrap_or("node1"))
                    .and_modify(|free| *free += 1);
            }
        }
        for (node, free) in free {
            for _ in free..VOLUMES {
                run_tool(&format!("volume add {node}"));
            }
        }
    }

    /// Adds a volume of [`FAST_CLASS`] for each entry.
    pub async fn add_fast_volumes(&self, nodes: &[&str]) {
        let _preparing = PREPARING.lock().await;
        for node in nodes {
            run_tool(&format!("volume add-fast {node}"));
        }
    }

    /// Deletes the scenario's namespaces, without waiting until they are gone.
    pub fn delete_namespaces(&self) {
        let namespaces = std::mem::take(&mut *self.namespaces.lock());
        for namespace in namespaces {
            let deleted = try_kubectl(&format!("delete namespace {namespace} --ignore-not-found --wait=false"), "");
            if let Err(error) = deleted {
                eprintln!("{error}");
            }
        }
    }

    /// Asserts that the API server has refused none of the operator's requests for lack of permissions.
    pub fn assert_no_forbidden_requests(&self) {
        let forbidden = self.audit_log.lock().read_new_entries();
        assert!(forbidden.is_empty(), "the operator lacks permissions for these requests: {forbidden:#?}");
    }

    /// Creates a cluster `edge` of three limiters in its own namespace, and a policy named `policy_name`, which applies
    /// to clients whose ids start with this name. Waits until the policy is enforced.
    pub async fn create_cluster(
        &self,
        namespace: &str,
        policy_name: &str,
        quota: u64,
        deadline: Duration,
    ) -> TestNamespace<'_> {
        self.create_cluster_from(namespace, &cluster("edge", 3), policy_name, quota, deadline).await
    }

    /// Like [`create_cluster`](Self::create_cluster), but with another definition of the cluster `edge`.
    pub async fn create_cluster_from(
        &self,
        namespace: &str,
        edge: &Value,
        policy_name: &str,
        quota: u64,
        deadline: Duration,
    ) -> TestNamespace<'_> {
        self.install_operator().await;
        let namespace = self.create_namespace(namespace).await;
        namespace.apply(edge).await;
        namespace.apply(&policy(policy_name, "edge", policy_name, quota, "24h")).await;
        namespace.wait_until_reconciled(deadline, "edge").await;
        namespace.wait_until_enforced(deadline, policy_name).await;
        namespace
    }

    /// The highest number of times that the operator wrote the status of any one object of this resource in a
    /// namespace.
    pub fn most_status_writes(&self, resource: &str, namespace: &str) -> usize {
        self.audit_log.lock().most_status_writes(resource, namespace)
    }

    /// The operator's requests for objects of a namespace so far, in order: `get statefulsets`.
    pub fn requests(&self, namespace: &str) -> Vec<String> {
        self.audit_log.lock().requests(namespace)
    }

    /// Runs a command that revokes permissions of the running operator, as uninstalling does. Ignores the requests that
    /// are forbidden before the operator has exited.
    pub async fn run_revoking_permissions(&self, command: &str) {
        self.assert_no_forbidden_requests();
        run_shell(command);
        let pods = Api::<Pod>::namespaced(self.client.clone(), NAMESPACE);
        let deployments = Api::<Deployment>::namespaced(self.client.clone(), NAMESPACE);
        eventually(TIMEOUT, "the old operator has exited", async || {
            let deployment = deployments.get_opt(OPERATOR).await.map_err(|error| error.to_string())?;
            let replicas = deployment.map_or(0, |deployment| deployment.spec.replicas.unwrap_or(1));
            let pods = pods.list(&ListParams::default()).await.map_err(|error| error.to_string())?.items.len();
            // The old pod may not even be terminating yet, so compare the number of pods.
            if i32::try_from(pods) == Ok(replicas) { Ok(()) } else { Err(format!("{pods} pods instead of {replicas}")) }
        })
        .await;
        self.ignore_forbidden_requests();
    }

    /// Ignores all requests that were forbidden so far. The scenario that caused them has already failed.
    pub fn ignore_forbidden_requests(&self) {
        self.audit_log.lock().read_new_entries();
    }

    /// Waits until the operator has used a permission, such as `watch pods`, at any time since the cluster was started.
    pub async fn wait_for_use_of(&self, permission: &str) {
        eventually(TIMEOUT, &format!("the operator has used its permission to {permission}"), async || {
            self.assert_no_forbidden_requests();
            if self.audit_log.lock().has_used(permission) { Ok(()) } else { Err("not in the audit log".to_owned()) }
        })
        .await;
    }

    /// The permissions that the operator has and has not used since the cluster was started.
    #[expect(clippy::await_holding_lock, reason = "this scenario runs alone, so nothing else takes it")]
    pub async fn unused_permissions(&self) -> Vec<String> {
        let mut audit_log = self.audit_log.lock();
        audit_log.read_new_entries();
        audit_log.unused(&self.client).await
    }

    /// Prints objects, events and logs, for a scenario that failed.
    pub fn print_state(&self) {
        for words in [
            "get quotaoverrides,quotabindings,ratelimitclusters,quotapolicies,pods,persistentvolumeclaims --all-namespaces --output wide".to_owned(),
            "get ratelimitclusters,quotabindings --all-namespaces --output yaml".to_owned(),
            "get events --all-namespaces --sort-by=.lastTimestamp".to_owned(),
            "logs --namespace quorate-system --selector app.kubernetes.io/name=quorate-operator --tail 60 --prefix"
                .to_owned(),
        ] {
            let output = try_kubectl(&words, "").unwrap_or_else(|error| error);
            let lines: Vec<_> = output.lines().collect();
            eprintln!("== kubectl {words}\n{}", lines[lines.len().saturating_sub(150)..].join("\n"));
        }
        let namespaces = self.namespaces.lock().clone();
        for namespace in namespaces {
            // The lists above are cut, and may show only other scenarios.
            let status =
                format!("get ratelimitclusters --namespace {namespace} --output jsonpath={{.items[*].status}}");
            eprintln!("== kubectl {status}\n{}", try_kubectl(&status, "").unwrap_or_else(|error| error));
            let words = format!(
                "logs --namespace {namespace} --selector app.kubernetes.io/component=limiter --tail 25 --prefix"
            );
            eprintln!("== kubectl {words}\n{}", try_kubectl(&words, "").unwrap_or_else(|error| error));
        }
    }
}
