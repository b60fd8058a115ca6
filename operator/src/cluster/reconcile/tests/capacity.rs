//! Volumes that grow, and the bound of counters.

use super::*;

const READ: &str = "GET node 0 /v1/settings";
const SEND: &str = "PUT node 0 /v1/settings";

impl Scene {
    async fn with_volumes() -> Self {
        let scene = Self::running().await;
        for ordinal in 0..3 {
            scene.bind(ordinal, "1Gi");
        }
        scene.reconcile().await.unwrap();
        scene.kubernetes.writes();
        scene
    }

    fn bind(&self, ordinal: u8, size: &str) {
        let status = json!({"phase": "Bound", "capacity": {"storage": size}});
        let bound = json!({"spec": {"resources": {"requests": {"storage": size}}}, "status": status});
        self.kubernetes.change(&claim(ordinal), &bound);
    }

    /// Reconciles with these fields in the spec, and returns the writes to claims and nodes.
    async fn resize(&self, fields: Value) -> Vec<String> {
        self.kubernetes.change(CLUSTER, &Value::from_iter([("spec", fields)]));
        self.reconcile().await.unwrap();
        let writes = self.kubernetes.writes().into_iter();
        writes.filter(|write| write.contains("/persistentvolumeclaims/") || write.contains(" node ")).collect()
    }

    /// As a `LimitRange` does.
    fn limit_pods_to(&self, memory: &str) {
        let container = json!({"name": crate::names::CONTAINER, "resources": {"limits": {"memory": memory}}});
        for ordinal in 0..3 {
            self.kubernetes.change(&pod(ordinal), &json!({"spec": {"containers": [container]}}));
        }
    }

    /// The nodes run version 0.3, and answer the next read of their settings with this bound.
    fn has_bound(&self, bound: u32) {
        for ordinal in 0..3 {
            let mut answer = member(ordinal);
            for member in answer["members"].as_array_mut().unwrap() {
                member["version"] = "0.3.0".into();
            }
            self.kubernetes.set_node(ordinal, Some(answer));
        }
        self.kubernetes.respond_once(READ, 200, json!({"countersMax": bound}));
    }
}

fn patch(ordinal: u8) -> String {
    format!("PATCH {}", claim(ordinal))
}

#[tokio::test]
async fn larger_size_is_requested_once_and_leaves_the_template_unchanged() {
    let scene = Scene::with_volumes().await;
    let set = scene.kubernetes.get(SET).unwrap()["spec"].clone();
    scene.bind(2, "4Gi");
    assert_eq!(scene.resize(json!({"storage": {"size": "2Gi"}})).await, [patch(0), patch(1)]);
    assert_eq!(scene.kubernetes.get(&claim(0)).unwrap()["spec"]["resources"]["requests"]["storage"], "2Gi");
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"], set);
    scene.bind(0, "2048Mi");
    assert_eq!(scene.resize(json!({})).await, [""; 0]);
    assert_eq!(scene.condition("Progressing"), "Progressing=True ExpandingVolumes");
    assert!(scene.message("Progressing").contains("volumes grow to 2Gi: data-edge-1 has 1Gi."));
    scene.bind(1, "2Gi");
    assert_eq!(scene.resize(json!({})).await, [""; 0]);
    assert_eq!(scene.condition("Progressing"), "Progressing=False Steady");
    assert_eq!(scene.status()["capacity"]["storage"], "2048Mi");
}

#[tokio::test]
async fn claim_from_the_old_template_grows_once_it_is_bound() {
    let scene = Scene::with_volumes().await;
    scene.bind(0, "2Gi");
    scene.bind(1, "2Gi");
    scene.kubernetes.change(&claim(2), &json!({"status": {"phase": "Pending"}}));
    assert_eq!(scene.resize(json!({"storage": {"size": "2Gi"}})).await, [""; 0]);
    scene.bind(2, "1Gi");
    assert_eq!(scene.resize(json!({})).await, [patch(2)]);
}

#[tokio::test]
async fn class_that_cannot_expand_is_reported_until_the_size_is_taken_back() {
    let scene = Scene::with_volumes().await;
    for ordinal in 0..3 {
        scene.kubernetes.respond_once(&patch(ordinal), 403, failure(403, "the class must support resize"));
    }
    scene.resize(json!({"storage": {"size": "2Gi"}})).await;
    assert_eq!(scene.condition("Degraded"), "Degraded=True VolumeNotExpandable");
    assert!(scene.message("Degraded").contains("claim shop/data-edge-0 to 2Gi: the class must support resize"));
    assert_eq!((scene.condition("Ready").as_str(), scene.warnings("VolumeNotExpandable")), ("Ready=True Serving", 1));
    assert_eq!(scene.resize(json!({"storage": {"size": "1Gi"}})).await, [""; 0]);
    assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
}

#[tokio::test]
async fn error_of_the_storage_driver_is_reported() {
    let scene = Scene::with_volumes().await;
    scene.resize(json!({"storage": {"size": "2Gi"}})).await;
    let error = json!({"type": "ControllerResizeError", "status": "True", "message": "the pool is full"});
    scene.kubernetes.change(&claim(1), &json!({"status": {"conditions": [error]}}));
    assert_eq!(scene.resize(json!({})).await, [""; 0]);
    assert!(scene.message("Degraded").contains("claim shop/data-edge-1 cannot grow: the pool is full"));
}

#[tokio::test]
async fn mistyped_size_whose_expansion_has_failed_is_lowered() {
    let scene = Scene::with_volumes().await;
    scene.resize(json!({"storage": {"size": "200Gi"}})).await;
    let error = json!({"type": "ControllerResizeError", "status": "True", "message": "the pool is full"});
    scene.kubernetes.change(&claim(1), &json!({"status": {"conditions": [error]}}));
    assert_eq!(scene.resize(json!({"storage": {"size": "2Gi"}})).await, [patch(1)], "the others may still grow");
    assert_eq!(scene.kubernetes.get(&claim(1)).unwrap()["spec"]["resources"]["requests"]["storage"], "2Gi");
}

/// The first pod waits for a volume. `change` is applied to its claim, and `storage` to the spec.
async fn corrected(change: &Value, storage: &Value) -> Scene {
    let scene = Scene::new_cluster().await;
    scene.reconcile().await.unwrap();
    scene.pod_starts(0, &template_name(&desired()));
    scene.kubernetes.change(&claim(0), &json!({"status": {"phase": "Pending"}}));
    scene.kubernetes.change(&claim(0), change);
    scene.resize(json!({ "storage": storage })).await;
    scene
}

#[tokio::test]
async fn size_or_class_corrected_without_volumes_replaces_set_and_claims() {
    for (field, value, path) in [
        ("size", "512Mi", "/resources/requests/storage"),
        ("size", "10Gi", "/resources/requests/storage"),
        ("storageClassName", "fast", "/storageClassName"),
    ] {
        let scene = corrected(&json!({}), &json!({ field: value })).await;
        assert_eq!(scene.condition("Progressing"), "Progressing=True ChangingStorage");
        assert_eq!(scene.resize(json!({})).await, [""; 0], "the pod may still get a volume");
        scene.kubernetes.remove(&pod(0));
        for _ in 0..3 {
            scene.reconcile().await.unwrap();
        }
        let set = scene.kubernetes.get(SET).unwrap()["spec"].take();
        assert_eq!(set["volumeClaimTemplates"][0]["spec"].pointer(path), Some(&json!(value)));
        assert_eq!((&set["replicas"], scene.kubernetes.get(&claim(0))), (&json!(3), None));
    }
}

#[tokio::test]
async fn claim_that_may_have_data_prevents_a_change_of_the_class() {
    for change in [
        json!({"status": {"phase": "Bound"}}),
        json!({"spec": {"volumeName": "kept"}}),
        json!({"spec": {"dataSource": {"kind": "VolumeSnapshot", "name": "kept"}}}),
        json!({"metadata": {"annotations": {"quorate.dev/cluster-id": "c1"}}}),
    ] {
        let scene = corrected(&change, &json!({"storageClassName": "fast"})).await;
        let set = scene.kubernetes.get(SET).unwrap()["spec"].take();
        let class = &set["volumeClaimTemplates"][0]["spec"]["storageClassName"];
        assert_eq!((&set["replicas"], class), (&json!(3), &Value::Null), "{change}");
    }
}

#[tokio::test]
async fn paused_cluster_keeps_its_volumes_and_its_bound() {
    let scene = Scene::with_volumes().await;
    scene.has_bound(4_000_000);
    let changes = json!({"paused": true, "storage": {"size": "2Gi"}, "countersMax": 1000});
    assert_eq!(scene.resize(changes).await, [""; 0]);
    assert_eq!(scene.status()["capacity"]["countersMax"], 4_000_000);
}

#[tokio::test]
async fn bound_is_sent_only_if_it_differs() {
    let scene = Scene::with_volumes().await;
    scene.has_bound(4_000_000);
    assert_eq!(scene.resize(json!({})).await, [""; 0], "an absent field keeps the bound");
    let capacity = json!({"countersMax": 4_000_000, "defaultCountersMax": 4_000_000, "memoryNeeded": "981Mi",
            "storageNeeded": "554Mi", "storage": "1Gi"});
    assert_eq!(scene.status()["capacity"], capacity);

    scene.has_bound(4_000_000);
    scene.kubernetes.respond_once(SEND, 503, json!({"error": "a member is older"}));
    assert_eq!(scene.resize(json!({"countersMax": 5_000_000})).await, [SEND]);
    assert_eq!(scene.condition("Progressing"), "Progressing=True ChangingSettings");
    assert!(scene.message("Progressing").contains("a member is older"));
    assert_eq!(scene.status()["capacity"]["countersMax"], 4_000_000);

    scene.has_bound(4_000_000);
    scene.kubernetes.respond_once(SEND, 200, json!({"countersMax": 5_000_000}));
    assert_eq!(scene.resize(json!({})).await, [SEND]);
    assert_eq!(scene.condition("Progressing"), "Progressing=False Steady");

    scene.has_bound(5_000_000);
    assert_eq!(scene.resize(json!({})).await, [""; 0]);
    scene.kubernetes.respond_once(READ, 503, json!({"error": "busy"}));
    assert_eq!(scene.resize(json!({})).await, [""; 0]);
    assert_eq!(scene.status()["capacity"]["countersMax"], 5_000_000, "the last known bound stays");
}

#[tokio::test]
async fn nodes_before_0_3_are_not_asked_for_settings() {
    let scene = Scene::with_volumes().await;
    assert_eq!(scene.resize(json!({"countersMax": 1000})).await, [""; 0]);
    assert!(!scene.kubernetes.reads().iter().any(|read| read.contains("/v1/settings")));
    assert!(scene.message("Progressing").contains("there is no leader of version 0.3"));
}

#[tokio::test]
async fn memory_or_volume_too_small_for_the_bound_is_reported() {
    let scene = Scene::with_volumes().await;
    for (bound, memory, degraded, words) in [
        (4_000_000, "981Mi", "Degraded=False AsWanted", ""),
        (4_000_000, "512Mi", "Degraded=True MemoryTooSmall", "a memory limit of 981Mi, but the pods have 512Mi"),
        (20_000_000, "4Gi", "Degraded=True VolumeTooSmall", "a volume of 2271Mi, but the pods have 1Gi"),
    ] {
        scene.has_bound(bound);
        // Paused, because another memory limit would replace the pods.
        scene.resize(json!({"paused": true, "countersMax": bound, "resources": {"limits": {"memory": memory}}})).await;
        assert_eq!(scene.condition("Degraded"), degraded);
        assert!(scene.message("Degraded").contains(words), "{}", scene.message("Degraded"));
    }
}

#[tokio::test]
async fn nodes_from_0_5_on_need_less_memory() {
    let scene = Scene::with_volumes().await;
    for (version, needed) in [("0.4.0", "981Mi"), ("0.5.0-rc.1", "917Mi"), ("0.10.0", "917Mi")] {
        scene.has_bound(4_000_000);
        scene.resize(json!({"paused": true, "version": version})).await;
        assert_eq!(scene.status()["capacity"]["memoryNeeded"], needed, "{version}");
    }
}

#[tokio::test]
async fn default_bound_follows_the_memory_limit_of_the_pods() {
    let scene = Scene::with_volumes().await;
    scene.has_bound(4_000_000);
    scene.resize(json!({})).await;
    for (memory, before, after) in [("512Mi", 4_000_000, 1_412_000), ("8Gi", 1_412_000, 4_000_000)] {
        scene.limit_pods_to(memory);
        scene.has_bound(before);
        scene.kubernetes.respond_once(SEND, 503, json!({"error": "busy"}));
        assert_eq!(scene.resize(json!({})).await, [SEND]);
        assert!(scene.message("Progressing").contains(&format!("countersMax {after} is not in force yet")));

        scene.has_bound(before);
        scene.kubernetes.respond_once(SEND, 200, json!({"countersMax": after}));
        assert_eq!(scene.resize(json!({})).await, [SEND]);
        assert_eq!(scene.status()["capacity"]["defaultCountersMax"], after);
        assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
        assert_eq!(scene.message("Degraded").contains("512Mi allows 1412000 counters"), memory == "512Mi");
    }
}

#[tokio::test]
async fn bound_from_an_older_operator_or_from_a_user_is_kept_and_reported() {
    for (last_default, bound) in [(Value::Null, 4_000_000), (json!(4_000_000), 3_000_000)] {
        let scene = Scene::with_volumes().await;
        scene.kubernetes.change(CLUSTER, &json!({"status": {"capacity": {"defaultCountersMax": last_default}}}));
        scene.limit_pods_to("512Mi");
        for _ in 0..2 {
            scene.has_bound(bound);
            assert_eq!(scene.resize(json!({})).await, [""; 0]);
            assert_eq!(scene.condition("Degraded"), "Degraded=True MemoryTooSmall");
            assert!(scene.message("Degraded").contains("the pods have 512Mi, which is enough for 1412000"));
        }
    }
}

#[tokio::test]
async fn only_a_cluster_without_old_data_begins_with_a_default_bound() {
    let scene = Scene::started().await;
    assert_eq!(scene.status()["capacity"]["defaultCountersMax"], 4_000_000);
    scene.kubernetes.change(&claim(0), &json!({"metadata": {"annotations": {"quorate.dev/cluster-id": "c1"}}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.status()["capacity"]["defaultCountersMax"], Value::Null);
}

#[tokio::test]
async fn few_counters_fit_into_a_small_pod() {
    let scene = Scene::with_volumes().await;
    scene.has_bound(1000);
    scene.limit_pods_to("128Mi");
    scene.resize(json!({"paused": true, "version": "0.5.0", "countersMax": 1000})).await;
    assert_eq!(scene.condition("Degraded"), "Degraded=False AsWanted");
}

#[tokio::test]
async fn optional_restore_gets_a_default_bound_only_if_there_is_no_backup() {
    let from = "s3://backups/edge/";
    for (no_backup, default) in [(Value::Null, Value::Null), (json!(true), json!(4_000_000))] {
        let scene = Scene::new_cluster().await;
        let status = json!({"restore": {"from": from, "completed": false, "noBackup": no_backup}});
        scene.kubernetes.change(CLUSTER, &json!({"status": status}));
        scene.resize(json!({"version": "0.5.0", "restore": {"from": from, "optional": true}})).await;
        assert_eq!(scene.status()["capacity"]["defaultCountersMax"], default);
    }
}
