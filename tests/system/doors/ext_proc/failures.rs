//! Nodes stop, restart and die while requests run.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use http_body_util::BodyExt as _;
use quorate_harness::accounts::account_policy;
use quorate_harness::client::{Client, limit, policy};
use quorate_harness::cluster::{ClusterBuilder, Signal, TIMEOUT, eventually, figure, poll_every};
use serde_json::json;
use tokio::net::TcpStream;

use super::backend::USED;
use super::scene::{Events, FAIL_OPEN, RESERVE, Scene, binding, has_decided, json_costs, monthly, request, with_files};
use crate::decision;

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_under_load_fails_no_request_and_loses_no_cost() {
    let nodes = ClusterBuilder::new(3).under_load().set("DRAIN_DELAY", "3s");
    let policy = account_policy(&monthly(100_000_000, 100_000_000_000).into(), &[]);
    let scene = Scene::of(nodes, &policy, &json_costs(), &[]).await;
    scene.model.finish("a");
    let (is_done, answered) = (AtomicBool::new(false), AtomicU64::new(0));
    let load = join_all(["/", "/events/a"].into_iter().cycle().take(8).map(async |path| {
        let mut client = scene.client("acme");
        while !is_done.load(Ordering::SeqCst) {
            let response = client.get(path).await.unwrap();
            assert_eq!(decision(&response), (200, "admit"), "{}", response.text());
            answered.fetch_add(1, Ordering::SeqCst);
        }
    }));
    let restarts = async {
        for node in scene.cluster.nodes() {
            node.stop().await;
            node.start();
            node.wait_until_ready().await;
            eventually(TIMEOUT, "Envoy uses the node again", async || has_decided(node, 20).await).await;
        }
        is_done.store(true, Ordering::SeqCst);
    };
    tokio::join!(load, restarts);
    let answered = answered.into_inner();
    figure(&format!("none of {answered} requests failed in a rolling restart"));
    assert_eq!(scene.used("acme").await, (answered, answered * USED));
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_settles_a_stream_that_ends_and_lets_a_longer_one_go_on() {
    // The slot would expire while the node stops, and refund everything.
    let slots = json!({"name": "running", "algorithm": "Concurrency", "limit": 1, "holdTimeout": "5s"});
    let mut policy = account_policy(&[monthly(100, 2000), vec![slots]].concat().into(), &[]);
    policy["spec"]["onExpiry"] = "Refund".into();
    let nodes = ClusterBuilder::new(1).set("STREAM_DRAIN_TIMEOUT", "12s");
    let scene = Scene::of(nodes, &policy, &json_costs(), &[]).await;
    let [short, long] = [scene.events("acme", "short").await.unwrap(), scene.events("globex", "long").await.unwrap()];
    let (node, signalled) = (scene.node(), Instant::now());
    node.signal(Signal::TERM);
    eventually(TIMEOUT, "the port is closed", async || {
        TcpStream::connect(node.grpc()).await.err().map(drop).ok_or_else(|| "it is open".to_owned())
    })
    .await;
    scene.model.finish("short");
    assert!(short.completes().await);
    assert!(node.wait_for_exit(TIMEOUT).await.success());
    figure(&format!("a node with an endless stream stopped after {:?}", signalled.elapsed()));
    scene.model.finish("long");
    assert!(long.completes().await);

    scene.cluster.start_nodes(..).await;
    assert_eq!([scene.used("acme").await, scene.used("globex").await], [(1, USED), (1, RESERVE)]);
    assert!(!node.log().contains("requests were still running"), "{}", node.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn response_loses_no_chunk_that_is_in_flight_when_its_node_lets_it_go() {
    let scene = Scene::start(monthly(100, 2000), &json_costs(), &[]).await;
    let mut body = scene.open(request("acme", "/large/128")).await.into_body();
    let mut bytes = body.frame().await.unwrap().unwrap().into_data().unwrap().len();
    scene.node().signal(Signal::INT);
    while let Some(frame) = body.frame().await {
        bytes += frame.unwrap().into_data().unwrap().len();
    }
    assert_eq!(bytes, (128 << 20) + 40);
    assert!(scene.cluster.node(0).wait_for_exit(TIMEOUT).await.success());
    scene.cluster.start_nodes(..).await;
    assert_eq!(scene.used("acme").await, (1, RESERVE));
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_leader_cuts_only_its_own_streams_and_none_passes_over_the_limit() {
    const OPEN_MIN: u64 = 30;
    const LIMIT: u64 = 100;
    let policy = account_policy(&monthly(LIMIT, 1_000_000).into(), &[]);
    let scene = Scene::of(ClusterBuilder::new(3).under_load(), &policy, &json_costs(), &[]).await;
    scene.wait_until_envoy_uses_all_nodes().await;
    let earlier_requests = scene.model.requests();
    let mut opened = join_all((0..OPEN_MIN).map(async |_| scene.events("acme", "a").await.unwrap())).await;
    let leader = scene.cluster.node(scene.cluster.leader().await);
    // Envoy may skip a node that it has already used, until that node's first health check takes effect.
    let on_leader = poll_every(Duration::from_millis(500), TIMEOUT, "the leader has a stream", async || {
        opened.push(scene.events("acme", "a").await.unwrap());
        let streams = leader.client().metric("quorate_ext_proc_streams").await?;
        if streams > 0 { Ok(streams) } else { Err("it has none".to_owned()) }
    })
    .await;
    let open = opened.len() as u64;
    assert!((1..open).contains(&on_leader), "{on_leader}");
    leader.kill();

    // These wait for the election, and so do the settlements of the streams.
    scene.model.finish("a");
    let responses = join_all((0..LIMIT).map(|_| scene.get("acme", "/"))).await;
    let count = |expected| responses.iter().filter(|response| decision(response) == expected).count() as u64;
    assert_eq!((count((200, "admit")), count((429, "deny"))), (LIMIT - open, open));
    assert_eq!(scene.model.requests() - earlier_requests, LIMIT);
    let completed = join_all(opened.into_iter().map(Events::completes)).await;
    assert_eq!(completed.into_iter().filter(|is_whole| !is_whole).count() as u64, on_leader);
    eventually(TIMEOUT, "the other streams are settled", async || match scene.account("acme").await[1] {
        tokens if tokens == ((LIMIT - on_leader) * USED, on_leader * RESERVE) => Ok(()),
        tokens => Err(format!("{tokens:?}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_the_policies_decide_and_not_the_gateway() {
    let [mut open, shut] = ["open", "shut"].map(|name| policy(name, name, &json!([limit("FixedWindow", 9, "1h")])));
    open["spec"]["onUnavailable"] = "Allow".into();
    // The second binding reserves.
    for mut fields in [json!({}), json_costs()] {
        fields["timeout"] = "300ms".into();
        let cluster = with_files(ClusterBuilder::new(3), &[open.clone(), shut.clone(), binding(&fields)]).await;
        cluster.start_nodes(..).await;
        cluster.nodes()[1..].iter().for_each(quorate_harness::cluster::Node::kill);
        let scene = Scene::before(cluster, &[FAIL_OPEN]).await;
        assert_eq!(decision(&scene.get("open", "/").await), (200, "allow-unavailable"));
        assert_eq!(decision(&scene.get("shut", "/").await), (429, "unavailable"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_cluster_counts_as_unreachable() {
    let cluster = ClusterBuilder::new(3).build().await;
    cluster.node(0).start();
    eventually(TIMEOUT, "the node runs", async || {
        Client::new(cluster.node(0).health()).get("/health").await.map(drop).map_err(|error| error.to_string())
    })
    .await;
    let scene = Scene::before(cluster, &[FAIL_OPEN]).await;
    assert_eq!(decision(&scene.get("acme", "/").await), (200, ""));
}
