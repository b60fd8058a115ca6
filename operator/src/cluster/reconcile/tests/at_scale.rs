//! What a cluster at rest costs, and that clusters do not delay each other.

use super::*;
use crate::cluster::slots::SLOTS;

fn key(number: usize) -> ClusterKey {
    ClusterKey { namespace: format!("team-{number}"), name: "edge".to_owned() }
}

#[tokio::test]
async fn cluster_at_rest_is_not_written_and_a_change_by_others_is_reverted() {
    let scene = Scene::running().await;
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
    scene.kubernetes.change(SET, &json!({"spec": {"serviceName": "other"}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [format!("PATCH {SET}")]);
    scene.kubernetes.remove(SET);
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.get(SET).unwrap()["spec"]["serviceName"], "edge-peers");
}

#[tokio::test]
async fn two_hundred_clusters_at_rest_need_at_most_seven_requests_a_second() {
    let scene = keys::secured().await;
    for ordinal in 0..3 {
        let spec = json!({"containers": [], "nodeName": format!("m{ordinal}")});
        scene.kubernetes.put(&pod(ordinal), json!({"metadata": {"name": format!("edge-{ordinal}")}, "spec": spec}));
    }
    scene.kubernetes.reads();
    scene.reconcile().await.unwrap();
    let reads = u32::try_from(scene.kubernetes.reads().len()).unwrap();
    let rate: f64 = (0..200).map(|number| f64::from(reads) / at_rest(&key(number), None).as_secs_f64()).sum();
    println!("figure: 200 clusters at rest, computed from {reads} reads each time: {rate:.1} requests/s");
    assert!(rate <= 7.0, "{rate}");
}

#[tokio::test]
async fn clusters_that_hang_delay_no_other() {
    let scene = Scene::running().await;
    let mut hanging = tokio::task::JoinSet::new();
    for key in (0..2 * SLOTS).map(key) {
        scene.reconciler.records.with(&key, |record| record.took = Duration::from_secs(2));
        scene.kubernetes.respond_once(&format!("GET {}", CLUSTER.replace(NAMESPACE, &key.namespace)), 0, Value::Null);
        let mut cluster = spec(&json!({}));
        cluster["metadata"]["namespace"] = key.namespace.into();
        hanging.spawn(reconcile(Arc::new(serde_json::from_value(cluster).unwrap()), Arc::clone(&scene.reconciler)));
    }
    let begun = std::cell::Cell::new(0);
    let have_all_slots = |kubernetes: &FakeKubernetes| {
        begun.set(begun.get() + kubernetes.reads().iter().filter(|path| path.contains("team-")).count());
        (begun.get() >= SLOTS).then_some(())
    };
    scene.kubernetes.until("the slow clusters to take their slots", have_all_slots).await;
    scene.reconciler.records.with(&desired().key(), |record| record.took = Duration::ZERO);
    scene.reconcile().await.unwrap();
    assert!(hanging.try_join_next().is_none(), "it has not waited for their deadline");
    have_all_slots(&scene.kubernetes);
    assert_eq!(begun.get(), SLOTS);
}

#[tokio::test]
async fn files_that_the_leader_has_loaded_are_detected_by_polling() {
    let scene = Scene::running().await;
    let Reconciler { context, records, .. } = &*scene.reconciler;
    let (_, leader) = records.leaders().remove(0);
    assert!(!leader.has_changed(&context.limiters).await);
    let mut answer = member(0);
    answer["keys"] = json!({"peers": "1f", "admin": "1f", "gossip": "2f"});
    scene.kubernetes.set_node(0, Some(answer));
    assert!(leader.has_changed(&context.limiters).await);
}
