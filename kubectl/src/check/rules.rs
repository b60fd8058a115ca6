//! What can be wrong, found in the objects of a Kubernetes cluster. Pure.

use std::collections::{BTreeMap, BTreeSet};

use kube::CustomResourceExt as _;
use quorate_crds::{QuotaBinding, Reason, StatusWarning, WarningReason};
use serde_json::Value;

use super::backups::backups;
use super::claims::claim;
use super::finding::{Finding, Level, name};
use super::pods::pod;
use super::surroundings::{memory, meshes, missing_requests, shared_nodes};
use super::warnings::warnings;
use crate::failure::{Cause, Failure};
use crate::kubectl::{condition, has_condition, is_current, printable};

/// The first minor version whose API server evaluates all rules of the resource definitions.
const MINOR_MIN: u32 = 31;
/// The kinds that are read only in the user's namespace, if the user names one.
const NAMESPACED: [&str; 6] =
    ["ratelimitclusters", "quotapolicies", "quotaoverrides", "quotabindings", "pods", "persistentvolumeclaims"];
/// How many overrides are named for each reason: one missing policy may affect thousands.
const OVERRIDES_NAMED_MAX: usize = 5;

/// Objects of a Kubernetes cluster; `None` for kinds that were not read.
#[derive(Clone, Default)]
pub struct InstallationSnapshot {
    pub version: Value,
    /// Whether the user may create resource definitions.
    pub can_install: bool,
    pub nodes: Option<Vec<Value>>,
    pub storage_classes: Option<Vec<Value>>,
    pub definitions: Option<Vec<Value>>,
    pub operators: Option<Vec<Value>>,
    pub clusters: Option<Vec<Value>>,
    pub policies: Option<Vec<Value>>,
    pub overrides: Option<Vec<Value>>,
    pub bindings: Option<Vec<Value>>,
    pub pods: Option<Vec<Value>>,
    pub claims: Option<Vec<Value>>,
    /// The kinds that could not be read, each with the error of `kubectl`.
    pub unreadable: Vec<(&'static str, Failure)>,
}

/// Whether Quorate can be installed.
pub fn before_installation(snapshot: &InstallationSnapshot) -> Vec<Finding> {
    let mut findings = vec![version(&snapshot.version)];
    findings.push(if snapshot.can_install {
        Finding::fine("you may install resource definitions")
    } else {
        Finding::problem("you may not create CustomResourceDefinitions", "ask an administrator to install Quorate")
    });
    findings.extend(snapshot.nodes.as_deref().map(nodes));
    findings.extend(snapshot.storage_classes.as_deref().map(storage_classes));
    findings.extend(unreadable(snapshot));
    findings
}

/// Whether Quorate works as installed.
pub fn installation(snapshot: &InstallationSnapshot) -> Vec<Finding> {
    let mut findings = vec![version(&snapshot.version)];
    if let Some(installed) = &snapshot.definitions {
        for definition in quorate_crds::definitions() {
            let definition = serde_json::to_value(definition).unwrap_or_default();
            findings.push(resource_definition(&definition, installed));
        }
    }
    findings.extend(snapshot.operators.as_deref().map(operators).into_iter().flatten());
    for cluster in snapshot.clusters.iter().flatten() {
        findings.extend(self::cluster(cluster));
        findings.extend(memory(cluster));
        findings.extend(missing_requests(cluster));
        findings.extend(backups(cluster, k8s_openapi::jiff::Timestamp::now()));
    }
    let pods = snapshot.pods.as_deref().unwrap_or_default();
    findings.extend(pods.iter().filter_map(pod));
    findings.extend(shared_nodes(pods));
    findings.extend(meshes(pods));
    let clusters = snapshot.clusters.as_deref().unwrap_or_default();
    let classes = snapshot.storage_classes.as_deref();
    findings.extend(snapshot.claims.iter().flatten().filter_map(|it| claim(it, clusters, classes)));
    let policies = snapshot.policies.as_deref().unwrap_or_default();
    let problems: Vec<_> = policies.iter().filter_map(|policy| Some(not_in_force("QuotaPolicy", policy)?.1)).collect();
    if problems.is_empty() && !policies.is_empty() {
        findings.push(Finding::fine(format!("QuotaPolicies in force: {}", policies.len())));
    }
    findings.extend(problems);
    findings.extend(policies.iter().flat_map(|policy| warned("QuotaPolicy", policy)));
    findings.extend(overrides(snapshot.overrides.as_deref().unwrap_or_default()));
    findings.extend(bindings(snapshot.bindings.as_deref().unwrap_or_default()));
    findings.extend(unreadable(snapshot));
    findings
}

fn unreadable(snapshot: &InstallationSnapshot) -> impl Iterator<Item = Finding> {
    snapshot.unreadable.iter().map(|(kind, error)| {
        let remedy = match error.cause {
            Cause::UndefinedKind => "install the chart".to_owned(),
            Cause::Forbidden { is_cluster_wide: true, .. } if NAMESPACED.contains(kind) => {
                format!("name your namespace with -n, or ask for the permission to list {kind} in all namespaces")
            }
            Cause::Forbidden { .. } => {
                format!("ask for the permission to list {kind}, or let an administrator run this check")
            }
            _ => "check the connection to Kubernetes, and try again".to_owned(),
        };
        // Earlier lines are warnings and the log of retries.
        let error = error.message.lines().last().unwrap_or_default();
        Finding { level: Level::Unknown, what: format!("{kind} were not checked: {error}"), remedy }
    })
}

fn version(version: &Value) -> Finding {
    let server = &version["serverVersion"];
    let minor = server["minor"].as_str().unwrap_or_default().trim_end_matches('+').parse().unwrap_or(0);
    let version = server["gitVersion"].as_str().unwrap_or("an unknown version");
    if minor >= MINOR_MIN {
        Finding::fine(format!("Kubernetes {version}"))
    } else {
        Finding::problem(format!("Kubernetes {version} is too old"), format!("upgrade it to 1.{MINOR_MIN} or later"))
    }
}

fn nodes(nodes: &[Value]) -> Finding {
    let usable =
        nodes.iter().filter(|node| has_condition(node, "Ready", "True") && node["spec"]["unschedulable"] != true);
    match usable.count() {
        0 => Finding::problem("no node accepts pods", "see: kubectl get nodes"),
        count @ 1..3 => Finding::advice(
            format!("pods can run on only {count} of the nodes"),
            "with 3 nodes, a cluster survives the loss of one",
        ),
        count => Finding::fine(format!("pods can run on {count} nodes")),
    }
}

fn storage_classes(classes: &[Value]) -> Finding {
    let is_default = "storageclass.kubernetes.io/is-default-class";
    match classes.iter().find(|class| class["metadata"]["annotations"][is_default] == "true") {
        Some(class) => Finding::fine(format!("volumes get the StorageClass {}", name(class))),
        None if classes.is_empty() => {
            Finding::problem("there is no StorageClass, so pods get no volumes", "install a provisioner of volumes")
        }
        None => {
            Finding::advice("there is no default StorageClass", "name one in spec.storage of each RateLimitCluster")
        }
    }
}

/// Compares a resource definition with that of this program's version.
fn resource_definition(expected: &Value, installed: &[Value]) -> Finding {
    let name = expected["metadata"]["name"].as_str().unwrap_or_default();
    let update = "upgrade the chart with crds.install=true, or apply manifests/crds";
    let Some(found) = installed.iter().find(|definition| definition["metadata"]["name"] == name) else {
        // Everything else works without it.
        if name == QuotaBinding::crd_name() {
            let what = format!("the resource definition {name} is not installed, so you cannot limit routes");
            return Finding::advice(what, update);
        }
        let remedy = "install the chart, or run: kubectl apply --server-side -f manifests/install.yaml";
        return Finding::problem(format!("the resource definition {name} is not installed"), remedy);
    };
    let fields = |definition: &Value| -> Vec<String> {
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
        let fields = |part: &str| schema[part]["properties"].as_object().into_iter().flatten().map(|(name, _)| name);
        fields("spec").chain(fields("status")).cloned().collect()
    };
    let known = fields(found);
    let missing: Vec<_> = fields(expected).into_iter().filter(|field| !known.contains(field)).collect();
    if !has_condition(found, "Established", "True") {
        let remedy = format!("see: kubectl describe crd {name}");
        Finding::problem(format!("the API server does not accept the resource definition {name}"), remedy)
    } else if missing.is_empty() {
        Finding::fine(format!("the resource definition {name} is installed"))
    } else {
        let what = format!("the resource definition {name} is of an older version; it lacks {}", missing.join(", "));
        Finding::problem(what, update)
    }
}

fn operators(deployments: &[Value]) -> Vec<Finding> {
    if deployments.is_empty() {
        let remedy = "install the chart. Clusters continue to serve without an operator, but nobody repairs them";
        return vec![Finding::problem("there is no operator", remedy)];
    }
    let mut findings: Vec<_> = deployments
        .iter()
        .map(|deployment| {
            let name = name(deployment);
            if deployment["status"]["availableReplicas"].as_i64().unwrap_or(0) > 0 {
                Finding::fine(format!("the operator {name} is running"))
            } else {
                let namespace = deployment["metadata"]["namespace"].as_str().unwrap_or_default();
                let remedy = format!("see: kubectl describe pods -n {namespace} -l {}", crate::kubectl::OPERATORS);
                Finding::problem(format!("the operator {name} is not running"), remedy)
            }
        })
        .collect();
    let watches_all = |deployment: &&Value| {
        let env = deployment["spec"]["template"]["spec"]["containers"][0]["env"].as_array();
        !env.into_iter().flatten().any(|variable| variable["name"] == "WATCH_NAMESPACES")
    };
    if deployments.len() > 1 && deployments.iter().any(|deployment| watches_all(&deployment)) {
        let names: Vec<_> = deployments.iter().map(name).collect();
        findings.push(Finding::problem(
            format!("several operators manage the same namespaces: {}", names.join(", ")),
            "uninstall all but one, or give each its own watchNamespaces",
        ));
    }
    findings
}

/// The message of a condition, as what is wrong with an object.
fn message(kind: &str, object: &Value, condition: &Value) -> Finding {
    let [reason, message] = ["reason", "message"].map(|field| condition[field].as_str().unwrap_or_default());
    let known = Reason::ALL.iter().find(|known| known.as_str() == reason);
    let own_name = object["metadata"]["name"].as_str().unwrap_or_default();
    let unknown = || "docs/reference/conditions.md explains the reason".to_owned();
    let remedy = known.map_or_else(unknown, |reason| reason.remedy_for(own_name));
    // Only the operator knows the pod, and whether it can be replaced. Its message says what to do then.
    let remedy = if remedy.contains(" POD") { String::new() } else { remedy };
    // The operator's message may begin with the name and end with the remedy.
    let message = message.trim_start_matches(&format!("{own_name}: ")).trim_end_matches(&remedy);
    Finding::problem(printable(&format!("{kind} {}: {}", name(object), message.trim_end_matches(['.', ' ']))), remedy)
}

/// The operator has not looked at the object.
fn unmanaged(kind: &str, object: &Value) -> Finding {
    let what = format!("{kind} {}: no operator has processed it", name(object));
    Finding::problem(what, "check that an operator is running, and that it watches this namespace (watchNamespaces)")
}

fn cluster(cluster: &Value) -> Vec<Finding> {
    let kind = "RateLimitCluster";
    if !is_current(cluster) {
        return vec![unmanaged(kind, cluster)];
    }
    let mut findings = Vec::new();
    let has_problem = |type_, status| condition(cluster, type_).filter(|condition| condition["status"] == status);
    let not_ready = condition(cluster, "Ready").filter(|condition| condition["status"] != "True");
    match has_problem("Degraded", "True").or(not_ready) {
        Some(condition) => findings.push(message(kind, cluster, condition)),
        None => findings.push(Finding::fine(format!("{kind} {} is serving", name(cluster)))),
    }
    let in_one_zone = has_problem("Degraded", "False").filter(|it| it["reason"] == Reason::MajorityInOneZone.as_str());
    findings.extend(in_one_zone.map(|condition| Finding { level: Level::Advice, ..message(kind, cluster, condition) }));
    let no_certificate = condition(cluster, "Encrypted").filter(|it| it["reason"] == Reason::NoCertificate.as_str());
    findings.extend(no_certificate.map(|condition| message(kind, cluster, condition)));
    if let Some(clocks) = has_problem("ClocksSynchronized", "False") {
        // One wrong clock changes no decision.
        let level = if clocks["reason"] == Reason::ClockDiffers.as_str() { Level::Advice } else { Level::Problem };
        findings.push(Finding { level, ..message(kind, cluster, clocks) });
    }
    if cluster["spec"]["paused"] == true {
        let what = format!("{kind} {} is paused, so changes and repairs wait", name(cluster));
        findings.push(Finding::advice(what, "set spec.paused to false"));
    }
    if cluster["spec"]["replicas"].as_i64().is_some_and(|replicas| replicas < 3) {
        let what = format!("{kind} {} has fewer than 3 pods, so it stops deciding when one is lost", name(cluster));
        findings.push(Finding::advice(what, "set spec.replicas to 3"));
    }
    findings.extend(open_redis_port(cluster));
    findings.extend(crate::retained::policies(cluster).map(|names| {
        Finding::advice(
            format!("{kind} {} enforces retained policies that have no resource: {names}", name(cluster)),
            "apply QuotaPolicies with these namespaces and names, or prune them: \
             docs/guides/policies.md#policies-after-a-restore",
        )
    }));
    let retained = cluster["status"]["policies"]["bindings"]["retainedCount"].as_u64().filter(|count| *count > 0);
    findings.extend(retained.map(|count| {
        Finding::advice(
            format!("{kind} {} has retained bindings that have no resource: {count}", name(cluster)),
            "apply their QuotaBindings, or prune them: docs/guides/policies.md#policies-after-a-restore",
        )
    }));
    findings
}

/// Port scanners search for Redis without a password, and flush what they find.
fn open_redis_port(cluster: &Value) -> Option<Finding> {
    let spec = &cluster["spec"];
    let service = spec["service"]["type"].as_str().filter(|service| ["NodePort", "LoadBalancer"].contains(service))?;
    let is_restricted = spec["clients"]["tokensSecretName"].is_string() || spec["network"]["clientsFrom"].is_array();
    (spec["redisProtocol"] == true && !is_restricted).then(|| {
        Finding::advice(
            format!(
                "RateLimitCluster {} serves the Redis protocol on a {service} Service without tokens, so anyone who \
                 reaches it can change or delete its keys",
                name(cluster)
            ),
            "set spec.clients.tokensSecretName or spec.network.clientsFrom",
        )
    })
}

/// Why a policy or an override is not in force although it should be: the reason of its condition, and the finding.
fn not_in_force<'a>(kind: &str, object: &'a Value) -> Option<(&'a str, Finding)> {
    if !is_current(object) {
        return Some(("", unmanaged(kind, object)));
    }
    let cause = cause(&object["status"])?;
    Some((cause["reason"].as_str().unwrap_or_default(), message(kind, object, cause)))
}

/// The condition that says why something is not in force, in the status of an object or of one of its ancestors.
fn cause(status: &Value) -> Option<&Value> {
    let conditions = status["conditions"].as_array()?;
    let not_true = |type_: &str| conditions.iter().find(|it| it["type"] == type_ && it["status"] != "True");
    let is_intended = |condition: &&Value| Reason::INTENDED.iter().any(|reason| condition["reason"] == reason.as_str());
    not_true("Accepted").or(not_true("Enforced").filter(|condition| !is_intended(condition)))
}

/// The causes of an object and of its ancestors. Its own conditions name only the worst one.
fn causes(object: &Value) -> impl Iterator<Item = &Value> {
    let status = &object["status"];
    [status].into_iter().chain(status["ancestors"].as_array().into_iter().flatten()).filter_map(cause)
}

/// The operator's warnings about an accepted policy or binding, such as a limit that cannot be reached: the first of each
/// reason, unless a condition reports that reason too.
fn warned(kind: &str, object: &Value) -> Vec<Finding> {
    if !is_current(object) {
        return Vec::new();
    }
    let mut skipped: BTreeSet<_> = causes(object).filter_map(|it| it["reason"].as_str()).map(str::to_owned).collect();
    // Every `Concurrency` limit has that warning, however it is used.
    skipped.insert(WarningReason::SlotsNeedReservations.as_str().to_owned());
    let first = warnings(object).into_iter().filter(|it| skipped.insert(it.reason.clone()));
    first.map(|it| warning(kind, object, &it)).collect()
}

fn warning(kind: &str, object: &Value, warning: &StatusWarning) -> Finding {
    let is_problem = warning.is(WarningReason::CountsNothing) || warning.is(WarningReason::DeniesEverything);
    let general = if is_problem || warning.is(WarningReason::LikelyMistake) {
        "correct its spec".to_owned()
    } else {
        format!("docs/reference/resources.md explains the warning {}", warning.reason)
    };
    let (what, remedy) = warning.message.rsplit_once("; ").unwrap_or((&warning.message, &general));
    let level = if is_problem { Level::Problem } else { Level::Advice };
    Finding { level, what: printable(&format!("{kind} {}: {what}", name(object))), remedy: printable(remedy) }
}

fn bindings(bindings: &[Value]) -> Vec<Finding> {
    let is_in_force =
        |binding: &&Value| has_condition(binding, "Enforced", "True") && binding_problems(binding).is_empty();
    let in_force = bindings.iter().filter(is_in_force).count();
    let mut findings = Vec::new();
    findings.extend((in_force > 0).then(|| Finding::fine(format!("QuotaBindings in force: {in_force}"))));
    findings.extend(bindings.iter().flat_map(binding_problems));
    findings.extend(bindings.iter().flat_map(|binding| warned("QuotaBinding", binding)));
    findings
}

/// Why a binding is not in force.
pub fn binding_problems(binding: &Value) -> Vec<Finding> {
    let kind = "QuotaBinding";
    if !is_current(binding) {
        return vec![unmanaged(kind, binding)];
    }
    let mut problems = Vec::new();
    let mut reasons = BTreeSet::new();
    for cause in causes(binding) {
        let problem = message(kind, binding, cause);
        let reason = cause["reason"].as_str().unwrap_or_default();
        // That nothing counts is one problem of the whole binding, however each ancestor words it.
        let is_repeated = !reasons.insert(reason) && reason == WarningReason::CountsNothing.as_str();
        if !is_repeated && !problems.contains(&problem) {
            problems.push(problem);
        }
    }
    problems
}

fn overrides(overrides: &[Value]) -> Vec<Finding> {
    let mut by_reason: BTreeMap<&str, Vec<Finding>> = BTreeMap::new();
    for (reason, finding) in overrides.iter().filter_map(|object| not_in_force("QuotaOverride", object)) {
        by_reason.entry(reason).or_default().push(finding);
    }
    let count = |reason: Reason| {
        let enforced =
            overrides.iter().filter(|object| is_current(object)).filter_map(|object| condition(object, "Enforced"));
        enforced.filter(|condition| condition["reason"] == reason.as_str()).count()
    };
    let in_force = count(Reason::OnEveryMember);
    let expired = count(Reason::Expired);
    let see = "see: kubectl get quotaoverrides --all-namespaces";
    let mut findings = Vec::new();
    findings.extend((in_force > 0).then(|| Finding::fine(format!("QuotaOverrides in force: {in_force}"))));
    let is_partly_hidden = |object: &&Value| warnings(object).iter().any(|it| it.is(WarningReason::PartlyHidden));
    let partly_hidden = overrides.iter().filter(is_partly_hidden).count();
    findings.extend((partly_hidden > 0).then(|| {
        let what = format!("QuotaOverrides that lose against another override for some requests: {partly_hidden}");
        Finding::advice(what, format!("check that this is intended, or raise their spec.priority; {see} --output wide"))
    }));
    let delete = format!("delete them, because they use the cluster's capacity; {see}");
    findings
        .extend((expired > 0).then(|| Finding::advice(format!("QuotaOverrides that have expired: {expired}"), delete)));
    for problems in by_reason.into_values() {
        let more = problems.len().saturating_sub(OVERRIDES_NAMED_MAX);
        findings.extend(problems.into_iter().take(OVERRIDES_NAMED_MAX));
        findings.extend(
            (more > 0).then(|| Finding::problem(format!("further QuotaOverrides with this problem: {more}"), see)),
        );
    }
    findings
}

#[cfg(test)]
mod tests;
