//! Each test breaks one thing in an installation that is fine.

use quorate_crds::cluster::CONTAINER;
use serde_json::json;

use super::*;
use crate::check::finding::failures;

fn condition_of(type_: &str, status: &str, reason: &str) -> Value {
    json!({"type": type_, "status": status, "reason": reason, "message": format!("because of {reason}")})
}

fn metadata(name: &str) -> Value {
    json!({"namespace": "shop", "name": name, "generation": 1, "labels": {"app.kubernetes.io/instance": "edge"}})
}

fn quota_override(status: &str, reason: &str) -> Value {
    let conditions = [condition_of("Enforced", status, reason)];
    json!({"metadata": metadata("acme"), "status": {"observedGeneration": 1, "conditions": conditions}})
}

fn ancestor(accepted: (&str, &str), enforced: (&str, &str)) -> Value {
    json!({"conditions": [condition_of("Accepted", accepted.0, accepted.1), condition_of("Enforced", enforced.0, enforced.1)]})
}

fn enforced_ancestor() -> Value {
    ancestor(("True", "Accepted"), ("True", "OnEveryMember"))
}

fn refused_ancestor(reason: &str) -> Value {
    ancestor(("False", reason), ("False", reason))
}

/// It has the conditions of its first ancestor.
fn binding(name: &str, ancestors: &[Value]) -> Value {
    let status = json!({"observedGeneration": 1, "conditions": ancestors[0]["conditions"], "ancestors": ancestors});
    json!({"metadata": metadata(name), "status": status})
}

fn healthy() -> InstallationSnapshot {
    let definition = |definition: Value| {
        let mut definition = definition;
        definition["status"] = json!({"conditions": [condition_of("Established", "True", "")]});
        definition
    };
    let definitions = quorate_crds::definitions().map(|crd| definition(serde_json::to_value(crd).unwrap()));
    let pod = |number: u8| {
        json!({
            "metadata": metadata(&format!("edge-{number}")),
            "spec": {"nodeName": format!("node-{number}")},
            "status": {"containerStatuses": [{"state": {"running": {}}}]},
        })
    };
    InstallationSnapshot {
        version: json!({"serverVersion": {"minor": "34", "gitVersion": "v1.34.3"}}),
        can_install: true,
        nodes: Some((0..3).map(|_| json!({"status": {"conditions": [condition_of("Ready", "True", "")]}})).collect()),
        storage_classes: Some(vec![json!({
            "metadata": {"name": "fast", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        })]),
        definitions: Some(definitions.into()),
        operators: Some(vec![json!({"metadata": metadata("quorate-operator"), "status": {"availableReplicas": 1}})]),
        clusters: Some(vec![json!({
            "metadata": metadata("edge"),
            "spec": {"replicas": 3},
            "status": {
                "observedGeneration": 1,
                "conditions": [condition_of("Ready", "True", "Serving"), condition_of("Degraded", "False", "AsWanted")],
            },
        })]),
        policies: Some(vec![json!({
            "metadata": metadata("search"),
            "status": {
                "observedGeneration": 1,
                "conditions": [condition_of("Accepted", "True", "Valid"), condition_of("Enforced", "True", "OnEveryMember")],
            },
        })]),
        overrides: Some(vec![quota_override("True", "OnEveryMember")]),
        bindings: Some(vec![binding("api", &[enforced_ancestor()])]),
        pods: Some((0..3).map(pod).collect()),
        claims: Some(vec![json!({"metadata": metadata("data-edge-0"), "status": {"phase": "Bound"}})]),
        unreadable: Vec::new(),
    }
}

/// What is found after a change, apart from what is fine.
fn found(change: impl FnOnce(&mut InstallationSnapshot)) -> Vec<(Level, String)> {
    let mut snapshot = healthy();
    change(&mut snapshot);
    let findings = before_installation(&snapshot).into_iter().skip(1).chain(installation(&snapshot));
    let found = findings.filter(|finding| finding.level != Level::Fine);
    found.map(|finding| (finding.level, format!("{} -> {}", finding.what, finding.remedy))).collect()
}

fn first(objects: &mut Option<Vec<Value>>) -> &mut Value {
    &mut objects.as_mut().unwrap()[0]
}

#[test]
fn healthy_installation_has_no_findings() {
    assert_eq!(found(|_| {}), []);
    assert_eq!(failures(&installation(&healthy())), None);
}

#[test]
fn retained_policies_are_named() {
    let retained = json!({"retained": ["a/1", "a/2", "a/3", "a/4", "a/5", "a/6"], "retainedCount": 70});
    let advice = found(|s| first(&mut s.clusters)["status"]["policies"] = retained);
    let named =
        "shop/edge enforces retained policies that have no resource: a/1, a/2, a/3, a/4, a/5 and 65 more -> apply";
    assert!(matches!(&advice[..], [(Level::Advice, text)] if text.contains(named)), "{advice:?}");
}

#[test]
fn redis_port_outside_of_kubernetes_needs_tokens_or_a_network_policy() {
    let open = json!({"redisProtocol": true, "service": {"type": "LoadBalancer"}});
    let advice = found(|s| first(&mut s.clusters)["spec"] = open.clone());
    assert!(matches!(&advice[..], [(Level::Advice, text)] if text.contains("without tokens")), "{advice:?}");
    for (field, value) in [
        ("redisProtocol", json!(false)),
        ("service", json!({"type": "ClusterIP"})),
        ("clients", json!({"tokensSecretName": "tokens"})),
        ("network", json!({"clientsFrom": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]})),
    ] {
        let mut spec = open.clone();
        spec[field] = value;
        assert_eq!(found(|s| first(&mut s.clusters)["spec"] = spec), [], "{field}");
    }
}

#[test]
fn kind_that_cannot_be_read_is_reported_and_fails_the_check() {
    let forbidden = "Error from server (Forbidden): User \"eve\" cannot list it at the cluster scope";
    for (kind, error, remedy) in [
        ("pods", forbidden, "name your namespace with -n"),
        ("nodes", forbidden, "ask for the permission to list nodes"),
        ("pods", "Unable to connect to the server: i/o timeout", "try again"),
        ("quotapolicies", "error: the server doesn't have a resource type \"quotapolicies\"", "install the chart"),
    ] {
        let unreadable = vec![(kind, Failure::of_kubectl(&format!("a warning\n{error}")))];
        let snapshot = InstallationSnapshot { unreadable, ..healthy() };
        for findings in [before_installation(&snapshot), installation(&snapshot)] {
            let last = findings.last().unwrap();
            assert_eq!(last.what, format!("{kind} were not checked: {error}"));
            assert!(last.remedy.contains(remedy), "{last}");
            assert_eq!(failures(&findings).unwrap(), "the check is incomplete; not checked: 1, problems: 0");
        }
    }
}

#[test]
fn name_and_remedy_in_the_message_of_a_condition_are_printed_once() {
    let remedy = Reason::QuorumLost.remedy_for("edge");
    assert!(remedy.contains("`kubectl quorate recover edge`"), "{remedy}");
    let mut lost = condition_of("Degraded", "True", "QuorumLost");
    lost["message"] = format!("edge: too few voters. {remedy}").into();
    let found = found(|s| first(&mut s.clusters)["status"]["conditions"][1] = lost);
    assert_eq!(found, [(Level::Problem, format!("RateLimitCluster shop/edge: too few voters -> {remedy}"))]);
}

type Change = fn(&mut InstallationSnapshot);

/// A change, and what is found: how bad it is, a part of the text, and a part of the remedy.
const MISTAKES: [(Change, Level, &str, &str); 45] = [
    (|s| s.version["serverVersion"]["minor"] = "27+".into(), Level::Problem, "is too old", "upgrade it"),
    (|s| s.can_install = false, Level::Problem, "may not create", "administrator"),
    (|s| s.nodes.as_mut().unwrap().truncate(2), Level::Advice, "only 2 of the nodes", "3 nodes"),
    (
        |s| first(&mut s.storage_classes)["metadata"]["annotations"] = json!({}),
        Level::Advice,
        "no default",
        "spec.storage",
    ),
    (|s| s.storage_classes = Some(vec![]), Level::Problem, "no StorageClass", "provisioner"),
    (
        |s| drop(s.definitions.as_mut().unwrap().remove(1)),
        Level::Problem,
        "quotapolicies.quorate.dev is not installed",
        "install",
    ),
    (
        |s| {
            let schema = &mut first(&mut s.definitions)["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            schema["properties"]["spec"]["properties"].as_object_mut().unwrap().remove("tenants");
        },
        Level::Problem,
        "it lacks tenants",
        "crds.install=true",
    ),
    (|s| s.operators = Some(vec![]), Level::Problem, "there is no operator", "install the chart"),
    (|s| first(&mut s.operators)["status"] = json!({}), Level::Problem, "is not running", "kubectl describe pods"),
    (
        |s| {
            let another = json!({"metadata": metadata("second"), "status": {"availableReplicas": 1}});
            s.operators.as_mut().unwrap().push(another);
        },
        Level::Problem,
        "several operators",
        "watchNamespaces",
    ),
    (
        |s| first(&mut s.clusters)["status"] = json!({}),
        Level::Problem,
        "no operator has processed it",
        "watchNamespaces",
    ),
    (
        |s| first(&mut s.clusters)["status"]["conditions"][1] = condition_of("Degraded", "True", "DiskLost"),
        Level::Problem,
        "shop/edge: because of DiskLost",
        "The replacement starts",
    ),
    (
        |s| first(&mut s.clusters)["spec"]["resources"] = json!({"requests": {"cpu": 1}}),
        Level::Advice,
        "has no memory request",
        "set spec.resources.requests.memory",
    ),
    (
        |s| first(&mut s.clusters)["spec"]["resources"] = json!({"limits": {"memory": "1Gi"}}),
        Level::Advice,
        "has no cpu request",
        "set spec.resources.requests.cpu",
    ),
    (
        |s| {
            first(&mut s.pods)["status"]["conditions"] =
                json!([condition_of("Ready", "False", ""), condition_of("ContainersReady", "True", "")]);
        },
        Level::Problem,
        "on node node-0, which does not respond",
        "kubectl quorate replace -n shop edge edge-0",
    ),
    (
        |s| {
            first(&mut s.pods)["metadata"]["deletionTimestamp"] = "2020-01-01T00:00:00Z".into();
            first(&mut s.pods)["status"]["phase"] = "Running".into();
        },
        Level::Problem,
        "on node node-0, which does not respond",
        "bring the node back",
    ),
    (
        |s| first(&mut s.claims)["metadata"]["deletionTimestamp"] = "2020-01-01T00:00:00Z".into(),
        Level::Problem,
        "loses its data when pod edge-0 stops",
        "back up now",
    ),
    (
        |s| *first(&mut s.claims) = json!({"metadata": metadata("data-edge-3"), "status": {"phase": "Pending"}}),
        Level::Advice,
        "no pod needs it",
        "kubectl delete pvc -n shop data-edge-3",
    ),
    (
        |s| first(&mut s.clusters)["spec"]["storage"] = json!({"storageClassName": "fast"}),
        Level::Advice,
        "does not have the StorageClass fast",
        "kubectl quorate replace -n shop edge edge-0",
    ),
    (|s| first(&mut s.clusters)["spec"]["paused"] = true.into(), Level::Advice, "is paused", "spec.paused"),
    (|s| first(&mut s.clusters)["spec"]["replicas"] = 1.into(), Level::Advice, "fewer than 3 pods", "spec.replicas"),
    (
        |s| first(&mut s.policies)["status"]["conditions"][0] = condition_of("Accepted", "False", "ClusterNotFound"),
        Level::Problem,
        "shop/search: because of ClusterNotFound",
        "clusterRef",
    ),
    (
        |s| {
            let why = condition_of("PodScheduled", "False", "Unschedulable");
            first(&mut s.pods)["status"]["conditions"] = json!([why]);
        },
        Level::Problem,
        "shop/edge-0 has no node",
        "add nodes",
    ),
    (
        |s| {
            let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "not found"}});
            first(&mut s.pods)["status"]["containerStatuses"][0]["state"] = waiting;
        },
        Level::Problem,
        "does not get its image: not found",
        "spec.version",
    ),
    (|s| first(&mut s.pods)["spec"]["nodeName"] = "node-1".into(), Level::Advice, "run on the same node", "add nodes"),
    (
        |s| first(&mut s.claims)["status"]["phase"] = "Pending".into(),
        Level::Problem,
        "has no volume",
        "kubectl describe pvc -n shop data-edge-0",
    ),
    (
        |s| {
            first(&mut s.claims)["status"]["phase"] = "Pending".into();
            first(&mut s.claims)["spec"]["storageClassName"] = "slow".into();
        },
        Level::Problem,
        "StorageClass slow, which does not exist",
        "spec.storage.storageClassName",
    ),
    (
        |s| first(&mut s.clusters)["status"]["conditions"][0] = condition_of("Ready", "Unknown", "Unreachable"),
        Level::Problem,
        "because of Unreachable",
        "NetworkPolicies",
    ),
    (
        |s| first(&mut s.clusters)["status"]["conditions"][1] = condition_of("Encrypted", "Unknown", "NoCertificate"),
        Level::Problem,
        "because of NoCertificate",
        "use the issuer",
    ),
    (
        |s| {
            first(&mut s.clusters)["status"]["conditions"][1] =
                condition_of("ClocksSynchronized", "False", "ClockDiffers");
        },
        Level::Advice,
        "because of ClockDiffers",
        "NTP",
    ),
    (
        |s| {
            first(&mut s.clusters)["status"]["conditions"][1] =
                condition_of("ClocksSynchronized", "False", "ClocksDisagree");
        },
        Level::Problem,
        "because of ClocksDisagree",
        "NTP",
    ),
    (
        |s| {
            first(&mut s.policies)["status"]["conditions"][0]["message"] =
                "ok. Warning: never reached; override it".into();
        },
        Level::Advice,
        "QuotaPolicy shop/search: never reached",
        "override it",
    ),
    (
        |s| *first(&mut s.overrides) = quota_override("False", "Expired"),
        Level::Advice,
        "have expired: 1",
        "delete them",
    ),
    (
        |s| *first(&mut s.overrides) = quota_override("False", "LimitNotFound"),
        Level::Problem,
        "QuotaOverride shop/acme",
        "spec.limits",
    ),
    (
        |s| drop(s.definitions.as_mut().unwrap().remove(3)),
        Level::Advice,
        "quotabindings.quorate.dev is not installed",
        "apply manifests/crds",
    ),
    (
        |s| *first(&mut s.bindings) = binding("api", &[refused_ancestor("TargetNotFound")]),
        Level::Problem,
        "QuotaBinding shop/api: because of TargetNotFound",
        "spec.targetRefs",
    ),
    (
        |s| *first(&mut s.bindings) = binding("api", &[ancestor(("True", "Accepted"), ("False", "WaitingForGateway"))]),
        Level::Problem,
        "because of WaitingForGateway",
        "Envoy Gateway is running",
    ),
    (
        |s| {
            *first(&mut s.bindings) = binding("api", &[refused_ancestor("Conflicted")]);
            first(&mut s.bindings)["metadata"]["generation"] = 2.into();
        },
        Level::Problem,
        "QuotaBinding shop/api: no operator has processed it",
        "watchNamespaces",
    ),
    (
        |s| {
            first(&mut s.bindings)["status"]["conditions"][0]["message"] =
                "ok. Warning: no policy, so nothing is counted; add one".into();
        },
        Level::Problem,
        "QuotaBinding shop/api: no policy",
        "add one",
    ),
    (
        |s| first(&mut s.bindings)["status"]["conditions"][0]["message"] = "ok. Warning: no policy; add one".into(),
        Level::Advice,
        "QuotaBinding shop/api: no policy",
        "add one",
    ),
    (
        |s| first(&mut s.clusters)["status"]["policies"] = json!({"bindings": {"count": 3, "retainedCount": 2}}),
        Level::Advice,
        "retained bindings that have no resource: 2",
        "apply their QuotaBindings",
    ),
    (|s| first(&mut s.pods)["spec"]["nodeName"] = "node-2".into(), Level::Advice, "same node", "spread to Required"),
    (
        |s| {
            for pod in s.pods.iter_mut().flatten() {
                pod["metadata"]["annotations"] = json!({"linkerd.io/proxy-version": "edge-25.4.4"});
            }
        },
        Level::Advice,
        "shop/edge has pods in Linkerd, whose port 4143",
        "linkerd.io/inject: disabled",
    ),
    (
        |s| first(&mut s.pods)["metadata"]["annotations"] = json!({"ambient.istio.io/redirection": "enabled"}),
        Level::Advice,
        "ambient mode, whose port 15008",
        "istio.io/dataplane-mode: none",
    ),
    (
        |s| {
            let crashing = json!({"name": CONTAINER, "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
            first(&mut s.pods)["status"]["containerStatuses"].as_array_mut().unwrap().push(crashing);
        },
        Level::Problem,
        "fails again and again",
        "kubectl logs --previous",
    ),
];

#[test]
fn every_mistake_is_found_and_its_remedy_named() {
    for (change, level, what, remedy) in MISTAKES {
        let found = found(change);
        let [(found_level, text)] = &found[..] else { panic!("{what}: {found:?}") };
        let (text_what, text_remedy) = text.split_once(" -> ").unwrap();
        assert!(*found_level == level && text_what.contains(what) && text_remedy.contains(remedy), "{found:?}");
    }
}

#[test]
fn every_problem_of_every_binding_is_named_once_and_fails_the_check() {
    let ancestors = ["Conflicted", "Unsupported", "Conflicted"].map(refused_ancestor);
    let bindings = vec![
        binding("fine", &[enforced_ancestor()]),
        binding("web", &ancestors),
        binding("off", &[refused_ancestor("GatewayApiDisabled"), enforced_ancestor()]),
    ];
    let findings = installation(&InstallationSnapshot { bindings: Some(bindings), ..healthy() });
    let found: Vec<_> =
        findings.iter().map(|it| it.what.as_str()).filter(|it| it.starts_with("QuotaBinding")).collect();
    let expected = [
        "QuotaBindings in force: 1",
        "QuotaBinding shop/web: because of Conflicted",
        "QuotaBinding shop/web: because of Unsupported",
        "QuotaBinding shop/off: because of GatewayApiDisabled",
    ];
    assert_eq!(found, expected);
    assert_eq!(failures(&findings).unwrap(), "problems: 3");
}

#[test]
fn many_overrides_with_one_problem_are_counted_and_hide_no_other() {
    let mut overrides = vec![quota_override("False", "PolicyNotFound"); 100];
    overrides.push(quota_override("False", "TooMany"));
    let found = found(|s| s.overrides = Some(overrides));
    assert_eq!(found.len(), OVERRIDES_NAMED_MAX + 2);
    assert!(
        found[OVERRIDES_NAMED_MAX].1.contains("this problem: 95") && found.last().unwrap().1.contains("TooMany"),
        "{found:?}"
    );
}

#[test]
fn overrides_that_lose_for_some_requests_are_counted_in_an_advice() {
    let mut losing = quota_override("True", "OnEveryMember");
    for condition in losing["status"]["conditions"].as_array_mut().unwrap() {
        condition["message"] = "every live member enforces the override, but it has no effect on requests that…".into();
    }
    let found = found(|s| s.overrides = Some(vec![losing, quota_override("True", "OnEveryMember")]));
    assert!(matches!(&found[..], [(Level::Advice, text)] if text.contains("for some requests: 1")), "{found:?}");
}

#[test]
fn reason_of_a_warning_decides_whatever_its_message_says() {
    type Objects = fn(&mut InstallationSnapshot) -> &mut Option<Vec<Value>>;
    let [policies, overrides, bindings]: [Objects; 3] =
        [|s| &mut s.policies, |s| &mut s.overrides, |s| &mut s.bindings];
    for (objects, reason, message, expected) in [
        (bindings, "CountsNothing", "a; b", Some((Level::Problem, "shop/api: a -> b"))),
        (bindings, "DeniesEverything", "a", Some((Level::Problem, "a -> correct its spec"))),
        (bindings, "LikelyMistake", "so nothing is counted; b", Some((Level::Advice, "counted -> b"))),
        (bindings, "OfALaterVersion", "a; b", Some((Level::Advice, "a -> b"))),
        (policies, "LikelyMistake", "a; b", Some((Level::Advice, "shop/search: a -> b"))),
        (policies, "SlotsNeedReservations", "a; b", None),
        (overrides, "PartlyHidden", "a", Some((Level::Advice, "for some requests: 1"))),
        (overrides, "LikelyMistake", "has no effect", None),
    ] {
        let found = found(|s| {
            let status = &mut first(objects(s))["status"];
            status["warnings"] = json!([{"reason": reason, "message": message}]);
            status["conditions"][0]["message"] = "ok. Warning: it has no effect, so nothing is counted".into();
        });
        assert_eq!(found.len(), usize::from(expected.is_some()), "{reason}: {found:?}");
        if let Some((level, text)) = expected {
            assert!(found[0].0 == level && found[0].1.contains(text), "{reason}: {found:?}");
        }
    }
}

#[test]
fn status_without_the_list_is_judged_by_the_phrases_of_older_operators() {
    for (message, level) in [
        ("ok. Warning: no policy, so nothing is counted; add one", Level::Problem),
        ("ok. Warning: too much, so it denies every request without an override; reserve less", Level::Problem),
        ("ok. Warning: odd; correct it. Warning: another", Level::Advice),
    ] {
        let found = found(|s| first(&mut s.bindings)["status"]["conditions"][0]["message"] = message.into());
        assert!(found.len() == 1 && found[0].0 == level, "{message}: {found:?}");
    }
    let both = "ok. Warning: odd; correct it. Warning: no policy, so nothing is counted; add one";
    let found = found(|s| first(&mut s.bindings)["status"]["conditions"][0]["message"] = both.into());
    assert!(matches!(&found[..], [(Level::Advice, _), (Level::Problem, _)]), "{found:?}");
}

#[test]
fn warning_hides_none_of_another_reason() {
    let warnings = [("DisplacesPolicy", "a; b"), ("PlainConnections", "c; d"), ("OfALaterVersion", "e")];
    let warnings = warnings.map(|(reason, message)| json!({"reason": reason, "message": message}));
    let expected = ["a -> b", "c -> d", "e -> docs/reference/resources.md explains the warning OfALaterVersion"];
    assert_eq!(
        found(|s| first(&mut s.bindings)["status"]["warnings"] = json!(warnings)),
        expected.map(|text| (Level::Advice, format!("QuotaBinding shop/api: {text}")))
    );
}

#[test]
fn accepted_binding_that_is_not_enforced_is_one_problem_whatever_the_reason() {
    for reason in ["CountsNothing", "RouteBroken", "OfALaterVersion"] {
        let not_enforced = ancestor(("True", "Accepted"), ("False", reason));
        let mut binding = binding("api", &[not_enforced.clone(), not_enforced]);
        if reason == "CountsNothing" {
            binding["status"]["warnings"] = json!([{"reason": reason, "message": "no policy; add one"}]);
            binding["status"]["ancestors"][1]["conditions"][1]["message"] = "in other words".into();
        }
        let mut findings = bindings(&[binding]).into_iter().map(|it| (it.level, it.what));
        assert_eq!(findings.next(), Some((Level::Problem, format!("QuotaBinding shop/api: because of {reason}"))));
        assert_eq!(findings.next(), None, "{reason}");
    }
}

#[test]
fn memory_below_the_need_is_reported_once() {
    let limited = |limit: &str| json!({"requests": {"memory": "256Mi"}, "limits": {"memory": limit}});
    for (resources, degraded, expected) in [
        (json!({"requests": {"memory": "256Mi"}}), "False", Some("evicted above their request of 256Mi")),
        (json!({"requests": {"memory": 1 << 30}}), "False", None),
        (limited("512Mi"), "False", Some("killed above their limit of 512Mi -> raise spec.resources.limits.memory")),
        (limited("981Mi"), "False", None),
        (limited("512Mi"), "True", Some("because of MemoryTooSmall")),
    ] {
        let found = found(|s| {
            let cluster = first(&mut s.clusters);
            cluster["spec"]["resources"] = resources;
            cluster["spec"]["resources"]["requests"]["cpu"] = 1.into();
            cluster["status"]["capacity"] = json!({"memoryNeeded": "981Mi"});
            let reason = if degraded == "True" { "MemoryTooSmall" } else { "AsWanted" };
            cluster["status"]["conditions"][1] = condition_of("Degraded", degraded, reason);
        });
        assert_eq!(found.len(), usize::from(expected.is_some()), "{found:?}");
        assert!(expected.is_none_or(|part| found[0].1.contains(part)), "{found:?}");
    }
}
