//! Tests the operator's client with real nodes.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quorate_api::http::{DecommissionState, PolicySet, TransferAnswer};
use quorate_api::{PolicyDocument, parse_policy};
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{ADMIN_PORT, Cluster, ClusterBuilder, DATA_PORT, TIMEOUT, eventually};
use quorate_limits::Owner;
use quorate_operator::limiter::{Failure, Limiters, Ports, Target};
use serde_json::{Value, json};

fn limiters() -> Limiters {
    Limiters::new(Ports { http: DATA_PORT, admin: ADMIN_PORT })
}

fn target(cluster: &Cluster, index: usize) -> Target {
    let node = cluster.node(index);
    Target { pod: node.name().to_owned(), ip: node.ip(), secured_by: None }
}

fn resource(value: &Value) -> PolicyDocument {
    PolicyDocument::from(&parse_policy(value.to_string().as_bytes(), false).expect("a valid policy"))
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_bootstraps_transfers_leadership_and_decommissions() {
    let cluster = ClusterBuilder::new(3).set("BOOTSTRAP_EXPECT", "0").build().await;
    for node in cluster.nodes() {
        node.start();
    }
    let limiters = limiters();
    let mut members = BTreeMap::new();
    for (index, node) in cluster.nodes().iter().enumerate() {
        let response = eventually(TIMEOUT, "the node responds", async || {
            limiters.cluster(&target(&cluster, index)).await.map_err(|error| error.to_string())
        });
        let response = response.await;
        assert_eq!((response.cluster_id.as_str(), response.members.len()), ("", 0));
        members.insert(response.node.0, node.name().to_owned());
    }
    let bootstrapped = limiters.bootstrap(&target(&cluster, 0), &members).await.unwrap();
    assert_eq!(
        limiters.bootstrap(&target(&cluster, 0), &members).await.unwrap(),
        bootstrapped,
        "repeating the bootstrap is not an error"
    );
    let incomplete = members.iter().skip(1).map(|(id, name)| (*id, name.clone())).collect();
    let refused = limiters.bootstrap(&target(&cluster, 0), &incomplete).await.unwrap_err();
    assert!(matches!(&refused.failure, Failure::Refused { status, .. } if status.is_client_error()), "{refused}");

    let elected = eventually(TIMEOUT, "the leader reaches all voters", async || {
        let response = limiters.cluster(&target(&cluster, 1)).await.map_err(|error| error.to_string())?;
        let all = response.members.len() == 3 && response.members.iter().all(|member| member.reachable);
        response.leader.filter(|_| all).map(|leader| (leader, response.clone())).ok_or_else(|| format!("{response:?}"))
    });
    let (leader, status) = elected.await;
    assert_eq!(status.cluster_id, bootstrapped.cluster_id);
    let index_of = |id: u64| cluster.nodes().iter().position(|node| node.name() == members[&id]).unwrap();
    let next = status.members.iter().map(|member| member.id).find(|id| *id != leader).unwrap();
    let transferred = eventually(TIMEOUT, "the leadership is transferred", async || {
        let mut admin = cluster.node(index_of(leader.0)).admin_client();
        let response = admin.post("/v1/cluster/transfer-leader", &json!({ "to": next })).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(response.json::<TransferAnswer>()) } else { Err(response.text()) }
    });
    assert_eq!(transferred.await.leader, next);
    let left = eventually(TIMEOUT, "the member leaves", async || {
        let response = limiters.decommission(&target(&cluster, index_of(next.0)), leader).await;
        match response.map_err(|error| error.to_string())?.state {
            DecommissionState::Left => Ok(()),
            DecommissionState::Leaving => Err("leaving".to_owned()),
        }
    });
    left.await;
    let last = limiters.cluster(&target(&cluster, index_of(next.0))).await.unwrap();
    assert_eq!(last.members.len(), 2, "{last:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_applies_its_policies_but_not_those_of_other_owners() {
    let cluster = ClusterBuilder::new(1).start().await;
    let (limiters, target) = (limiters(), target(&cluster, 0));
    let one = policy("one", "a-", &json!([limit("FixedWindow", 5, "1m")]));
    let set = PolicySet { prune: None, owner: Some(Owner::Operator), cluster_id: None, policies: vec![resource(&one)] };
    let changed = limiters.apply_policies(&target, &set).await.unwrap();
    assert_eq!(limiters.apply_policies(&target, &set).await.unwrap(), changed, "the same set changes nothing");
    let list = limiters.policies(&target).await.unwrap();
    // The other one was created by the bootstrap.
    assert_eq!((list.revision, list.policies.len()), (changed.revision, 2));
    let spec = serde_json::to_value(&set.policies[0].spec).unwrap();
    let listed: serde_json::Value = serde_json::from_str(list.policies[0].spec.get()).unwrap();
    assert_eq!((list.policies[0].owner, listed), (Owner::Operator, spec));
    assert_eq!(limiters.cluster(&target).await.unwrap().members[0].applied_revision, Some(changed.revision));

    cluster
        .node(0)
        .admin_client()
        .put_policy(&policy("two", "b-", &json!([limit("FixedWindow", 5, "1m")])))
        .await
        .unwrap();
    let two = policy("two", "c-", &json!([limit("FixedWindow", 5, "1m")]));
    let set = PolicySet { prune: None, owner: Some(Owner::Operator), cluster_id: None, policies: vec![resource(&two)] };
    let refused = limiters.apply_policies(&target, &set).await.unwrap_err();
    match &refused.failure {
        Failure::Refused { status: StatusCode::CONFLICT, message, .. } => {
            assert!(message.contains("default/two"), "{message}");
        }
        other => panic!("{other}"),
    }
    let text = refused.to_string();
    assert!(text.starts_with(&format!("pod node-1 at {}:{ADMIN_PORT}, POST /v1/policies:apply:", target.ip)), "{text}");
}
