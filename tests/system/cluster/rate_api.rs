//! Regression tests for the externally visible bugs of "Distributed Ratelimiter with Raft and Serf", the project whose
//! API this one keeps. They also verify the formats of that API.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use quorate_harness::client::{Client, Outcome, limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually, pause};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn rate_api_returns_the_documented_statuses_and_fields() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "2/24h").start().await;
    let node = cluster.node(0);
    let json_of = async |method: &str, path: &str| {
        let mut client = node.client();
        let response =
            if method == "GET" { client.get(path).await } else { client.post(path, &Value::Null).await }.unwrap();
        let kind = response.header("content-type").to_owned();
        (response.status, kind.starts_with("application/json"), response.json::<Value>())
    };
    let cases = [
        ("GET", "/rate/check?client_id=a", 200, json!({"remaining_quota": 2, "result": true})),
        ("POST", "/rate/increment?client_id=a", 200, json!({"result": true})),
        ("GET", "/rate/check?client_id=a", 200, json!({"remaining_quota": 1, "result": true})),
        ("POST", "/rate/increment?client_id=a", 200, json!({"result": true})),
        ("POST", "/rate/increment?client_id=a", 200, json!({"result": false})),
        ("GET", "/rate/check?client_id=a", 200, json!({"remaining_quota": 0, "result": false})),
        ("POST", "/rate/increment?client_id=a&deny_status=429", 429, json!({"result": false})),
        ("POST", "/rate/increment?client_id=a&deny_status=403", 403, json!({"result": false})),
        ("POST", "/rate/reset?client_id=a", 200, json!({"result": true})),
        ("POST", "/rate/reset?client_id=never-seen", 200, json!({"result": true})),
        ("GET", "/rate/check?client_id=a", 200, json!({"remaining_quota": 2, "result": true})),
        ("POST", "/rate/increment", 400, json!({"error": "Missing client_id.", "result": false, "code": "invalid"})),
        ("GET", "/rate/check", 400, json!({"error": "Missing client_id.", "result": false, "code": "invalid"})),
        ("POST", "/rate/reset", 400, json!({"error": "Missing client_id.", "result": false, "code": "invalid"})),
    ];
    for (method, path, status, body) in cases {
        assert_eq!(json_of(method, path).await, (status, true, body), "{method} {path}");
    }
    let (code, _, stats) = json_of("GET", "/raft/stats").await;
    assert_eq!((code, &stats["result"]), (200, &json!(true)));
    let names = "state term last_log_index last_log_term commit_index applied_index fsm_pending last_snapshot_index \
                 last_snapshot_term latest_configuration latest_configuration_index last_contact num_peers \
                 protocol_version snapshot_version_min snapshot_version_max";
    for name in names.split_whitespace() {
        assert!(stats["stats"][name].is_string(), "{name} in {stats}");
    }
    for path in ["/", "/rate", "/rate/incremen", "/raft/join", "/v2/check"] {
        assert_eq!(node.client().get(path).await.unwrap().status, 404, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_decides_requests_like_the_leader() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").shared().await;
    let leader = cluster.leader().await;
    for (index, node) in cluster.nodes().iter().enumerate().filter(|(index, _)| *index != leader) {
        let mut client = node.client();
        assert_eq!(client.stats().await.unwrap()["state"], "Follower");
        let id = format!("at-{index}");
        assert_eq!(client.increment(&id).await, Outcome::Admitted);
        assert_eq!(client.check(&id).await.unwrap().remaining_quota, Some(99));
        assert_eq!(client.post(&format!("/rate/reset?client_id={id}"), &Value::Null).await.unwrap().status, 200);
        let policy = policy(&id, &id, &json!([limit("FixedWindow", 1, "24h")]));
        node.admin_client().put_policy(&policy).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_share_one_limit() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/24h").start().await;
    let mut admitted = 0;
    for turn in 0..30 {
        admitted += u32::from(cluster.node(turn % 3).client().increment("one").await == Outcome::Admitted);
    }
    assert_eq!(admitted, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_the_predecessors_settings_form_one_cluster() {
    // Three nodes on one address with only the settings in its README.
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/60s").build().await;
    let host = cluster.node(0).ip();
    let contacts = (50011..=50013).map(|port| SocketAddr::from((host, port)).to_string()).collect::<Vec<_>>().join(",");
    let mut clients = vec![];
    for (node, number) in cluster.nodes().iter().zip(1u16..) {
        for name in ["BIND_HOST", "ADMIN_HOST"] {
            node.set(name, host.to_string());
        }
        node.unset("ADVERTISE_HOST");
        node.unset("DATA_DIR");
        node.set("SERVER_PORT", (20000 + number).to_string());
        node.set("RAFT_PORT", (50000 + number).to_string());
        node.set("DISCOVERY_PORT", (50010 + number).to_string());
        node.set("CLUSTERS", &*contacts);
        node.start();
        clients.push(Client::new((host, 20000 + number).into()));
    }
    let mut admitted = 0;
    for turn in 0..30 {
        let client = &mut clients[turn % 3];
        let outcome = eventually(TIMEOUT, "the node decides", async || match client.increment("one").await {
            outcome @ (Outcome::Admitted | Outcome::Denied) => Ok(outcome),
            other => Err(format!("{other:?}")),
        });
        admitted += u32::from(outcome.await == Outcome::Admitted);
    }
    assert_eq!(admitted, 10);
}

/// Its framework decodes queries like forms, and so does ours.
#[tokio::test(flavor = "multi_thread")]
async fn plus_in_a_query_is_decoded_as_a_space_and_percent_2b_as_a_plus() {
    let cluster = ClusterBuilder::new(1).set("DEFAULT_LIMIT", "10/24h").start().await;
    let mut client = cluster.node(0).client();
    let mut remaining = async |id: &str| {
        let response = client.get(&format!("/rate/check?client_id={id}")).await.unwrap();
        response.json::<Value>()["remaining_quota"].as_u64().unwrap()
    };
    let mut sender = cluster.node(0).client();
    for (query, plus, space) in [("ann%2Ba@x.org", 9, 10), ("ann+a@x.org", 9, 9), ("ann%20a@x.org", 9, 8)] {
        sender.post(&format!("/rate/increment?client_id={query}"), &Value::Null).await.unwrap();
        assert_eq!((remaining("ann%2Ba%40x.org").await, remaining("ann%20a%40x.org").await), (plus, space), "{query}");
    }
    sender.post("/v1/check", &json!({"descriptors": [[{"key": "client_id", "value": "ann+a@x.org"}]]})).await.unwrap();
    assert_eq!((remaining("ann%2Ba@x.org").await, remaining("ann+a@x.org").await), (8, 8));
    let mut gateway = cluster.node(0).client().header("x-client-id", b"ann+a@x.org");
    assert_eq!(gateway.get("/v1/authorize?timeout=3s").await.unwrap().status, 200);
    assert_eq!((remaining("ann%2Ba@x.org").await, remaining("ann+a@x.org").await), (7, 8));
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_member_stays_a_voter_and_the_quorum_does_not_shrink() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").start().await;
    let [first, second, third] = cluster.nodes() else { unreachable!("the cluster has three nodes") };
    third.kill();
    for node in [first, second] {
        eventually(TIMEOUT, &format!("{} no longer has node-3 in its gossip list", node.name()), async || {
            match node.client().metric("quorate_gossip_peers").await? {
                2 => Ok(()),
                peers => Err(format!("the list has {peers} nodes")),
            }
        })
        .await;
    }
    // Longer than autopilot takes to act.
    pause(Duration::from_secs(2)).await;
    let status = first.client().cluster_status().await.unwrap();
    assert_eq!((status.members.len(), status.count("Voter")), (3, 3), "{status:?}");
    assert_eq!(first.client().increment("a").await, Outcome::Admitted, "two of three nodes have a quorum");
    second.kill();
    wait_until_unreachable(&cluster, 0, "node-2").await;
    assert_eq!(first.client().increment("a").await, Outcome::Unavailable, "one of three nodes has no quorum");
    let status = first.client().cluster_status().await.unwrap();
    assert_eq!((status.members.len(), status.count("Voter")), (3, 3), "{status:?}");
    second.start();
    second.wait_until_ready().await;
    let remaining = second.client().check("a").await.unwrap().remaining_quota.unwrap();
    assert!((98..=99).contains(&remaining), "one admitted, one unknown, {remaining} of 100 left");
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_nodes_keep_the_used_quota() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").start().await;
    for _ in 0..5 {
        assert_eq!(cluster.node(0).client().increment("spent").await, Outcome::Admitted);
    }
    for node in cluster.nodes() {
        node.stop().await;
        node.start();
        node.wait_until_ready().await;
        assert_eq!(node.client().increment("spent").await, Outcome::Denied);
    }
    for node in cluster.nodes() {
        node.kill();
    }
    for node in cluster.nodes() {
        node.start();
    }
    cluster.wait_until_ready().await;
    assert_eq!(cluster.node(1).client().increment("spent").await, Outcome::Denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_data_folder_is_created() {
    let cluster = ClusterBuilder::new(1).build().await;
    let node = cluster.node(0);
    node.unset("DATA_DIR");
    node.start();
    node.wait_until_ready().await;
    assert!(cluster.dir().join("data").join(node.name()).is_dir(), "the default is ./data/$NODE_ID");
    node.stop().await;
    // Its name for the setting, and a folder whose parents do not exist.
    let deep = cluster.dir().join("not/yet/there");
    node.set("RAFT_VOL_DIR", deep.display().to_string());
    node.start();
    node.wait_until_ready().await;
    assert!(deep.is_dir());
}

#[tokio::test(flavor = "multi_thread")]
async fn check_creates_no_counter() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "5/24h").start().await;
    assert_eq!(cluster.node(0).client().increment("known").await, Outcome::Admitted);
    let before = counters(&cluster).await;
    for turn in 0..60 {
        let mut client = cluster.node(turn % 3).client();
        let check = client.check(&format!("never-seen-{turn}")).await.unwrap();
        assert_eq!((check.remaining_quota, check.result), (Some(5), true));
        assert_eq!(client.check("known").await.unwrap().remaining_quota, Some(4));
        let peek = client.v1_check(&[("client_id", &format!("never-peeked-{turn}"))], 0).await.unwrap();
        assert!(peek.admitted);
    }
    assert_eq!(counters(&cluster).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_on_a_follower_sees_all_acknowledged_requests() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").shared().await;
    let mut clients: Vec<_> = cluster.nodes().iter().map(Node::client).collect();
    for turn in 0..60 {
        assert_eq!(clients[turn % 3].increment("read").await, Outcome::Admitted);
        let remaining = clients[(turn + 1) % 3].check("read").await.unwrap().remaining_quota;
        assert_eq!(remaining, Some(99 - turn as u64), "a check must see what was acknowledged before it");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn first_request_of_a_new_window_is_admitted_and_counted() {
    let cluster = ClusterBuilder::new(3).start().await;
    for algorithm in ["FixedWindow", "SlidingWindow", "TokenBucket"] {
        let name = algorithm.to_lowercase();
        let policy = policy(&name, &name, &json!([limit(algorithm, 4, "2s")]));
        cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
        let mut client = cluster.node(1).client();
        eventually(TIMEOUT, "the quota is used up", async || match client.increment(&name).await {
            Outcome::Denied => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        eventually(TIMEOUT, "the full quota is available again", async || match client.check(&name).await {
            Ok(check) if check.remaining_quota == Some(4) => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
        let first = client.v1_check(&[("client_id", &name)], 1).await.unwrap();
        assert!(first.admitted, "{algorithm}: {first:?}");
        assert_eq!(first.limits[0].remaining, 3, "{algorithm}: the request was not charged");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_bucket_refills_within_parts_of_a_second() {
    let cluster = ClusterBuilder::new(1).start().await;
    let bucket = json!([{"name": "only", "algorithm": "TokenBucket", "limit": 2, "window": "1s", "burst": 1}]);
    cluster.node(0).admin_client().put_policy(&policy("part", "part", &bucket)).await.unwrap();
    let mut client = cluster.node(0).client();
    for turn in 0..5 {
        assert_eq!(client.increment("part").await, Outcome::Admitted, "turn {turn}");
        // A hit needs half a second to refill.
        pause(Duration::from_millis(750)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_replica_replays_windows_by_the_time_in_the_log() {
    let cluster = ClusterBuilder::new(3).start().await;
    let limits = json!([{"name": "window", "algorithm": "FixedWindow", "limit": 3, "window": "4s"}]);
    cluster.node(0).admin_client().put_policy(&policy("window", "same", &limits)).await.unwrap();
    let local = async |node: &Node| {
        let response = node.client().get("/rate/check?client_id=same&consistency=local").await;
        Ok::<_, String>(response.map_err(|error| error.to_string())?.json::<Value>()["remaining_quota"].clone())
    };
    for _ in 0..3 {
        assert_eq!(cluster.node(1).client().increment("same").await, Outcome::Admitted);
    }
    for expected in [0, 3] {
        for node in cluster.nodes() {
            eventually(TIMEOUT, &format!("{} reports that {expected} are left", node.name()), async || {
                let remaining = local(node).await?;
                if remaining == expected { Ok(()) } else { Err(remaining.to_string()) }
            })
            .await;
        }
    }
    // If the node replayed the log by its own clock, the three hits would fill a window that starts now. By its own log
    // alone, its time would continue from the last stamp there, which may be before the end of the window. A ready node
    // has received a newer stamp.
    let node = cluster.node(2);
    node.kill();
    node.start();
    node.wait_until_ready().await;
    assert_eq!(local(node).await.unwrap(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_left_is_reachable_again_after_its_restart() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "100/24h").start().await;
    let restarted = cluster.node(2);
    restarted.stop().await;
    wait_until_unreachable(&cluster, 0, restarted.name()).await;
    restarted.start();
    restarted.wait_until_ready().await;
    for node in cluster.nodes() {
        eventually(TIMEOUT, &format!("{} can reach all members", node.name()), async || {
            let status = node.client().cluster_status().await?;
            if status.members.iter().all(|member| member.reachable) { Ok(()) } else { Err(format!("{status:?}")) }
        })
        .await;
    }
    assert_eq!(restarted.client().increment("a").await, Outcome::Admitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_lets_other_hosts_use_only_its_data_ports() {
    let cluster = ClusterBuilder::new(1).exclusive().build().await;
    let node = cluster.node(0);
    let listeners: Vec<_> = (0..6).map(|_| TcpListener::bind("0.0.0.0:0").unwrap()).collect();
    let ports: Vec<_> = listeners.iter().map(|listener| listener.local_addr().unwrap().port()).collect();
    drop(listeners);
    let settings = ["SERVER_PORT", "ADMIN_PORT", "GRPC_PORT", "RAFT_PORT", "DISCOVERY_PORT", "HEALTH_PORT"];
    for (name, port) in settings.iter().zip(&ports) {
        node.set(name, port.to_string());
    }
    for name in ["BIND_HOST", "ADMIN_HOST", "ADVERTISE_HOST", "CLUSTERS"] {
        node.unset(name);
    }
    node.start();
    let other_address = cluster.spare_address(7);
    let mut client = Client::new((other_address, ports[0]).into());
    eventually(TIMEOUT, "the node decides at any address of the host", async || client.expect_admitted("a").await)
        .await;
    for (name, port) in settings.iter().zip(&ports) {
        // Gossip uses UDP.
        if *name != "DISCOVERY_PORT" {
            let is_open = std::net::TcpStream::connect((other_address, *port)).is_ok();
            assert_eq!(is_open, !["ADMIN_PORT", "RAFT_PORT"].contains(name), "{name}");
        }
    }
}

/// The number of counters, according to each node's metrics, once all nodes have applied the same entries.
async fn counters(cluster: &Cluster) -> u64 {
    eventually(TIMEOUT, "all nodes have the same number of counters", async || {
        let mut values = vec![];
        for node in cluster.nodes() {
            values.push(node.client().metric("quorate_counters").await?);
        }
        values.dedup();
        if values.len() == 1 { Ok(values.remove(0)) } else { Err(format!("{values:?}")) }
    })
    .await
}

async fn wait_until_unreachable(cluster: &Cluster, index: usize, name: &str) {
    eventually(TIMEOUT, &format!("{name} is unreachable"), async || {
        let status = cluster.node(index).client().cluster_status().await?;
        let unreachable = status.members.iter().any(|member| member.name == name && !member.reachable);
        if unreachable { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
}
