//! Clusters with certificates, gossip keys and tokens, and strangers who try to get in.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use hyper::Method;
use quorate_certificates::LEAF_VALID;
use quorate_harness::certificates::{accept_plain, build_encrypted, create_certificates, new_token, ratelimiter};
use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, binary, documented_duration, eventually};
use quorate_harness::load::Load;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

/// The preface of the protocol between nodes: version 1, first lane.
const PREFACE: &[u8] = b"QrTp\x01\x00";

/// The value of a metric whose line begins with `name`.
async fn metric(node: &Node, name: &str) -> u64 {
    let text = Client::new(node.health()).get("/metrics").await.unwrap().text();
    let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("no {name} in {text}"));
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

async fn refused(node: &Node, reason: &str) -> u64 {
    metric(node, &format!("quorate_peer_connections_refused_total{{reason=\"{reason}\"}}")).await
}

/// A cluster whose nodes use the files in `certs/node` and `gossip.keys`.
async fn secured() -> Cluster {
    let cluster = build_encrypted(ClusterBuilder::new(3)).await;
    cluster.start_nodes(..).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_are_refused_by_a_secured_cluster_and_counted() {
    let cluster = secured().await;
    let node = cluster.node(0);
    let mut stranger = TcpStream::connect(node.raft()).await.unwrap();
    stranger.write_all(PREFACE).await.unwrap();
    let mut answer = Vec::new();
    // The connection ends, with or without an error.
    let _ = stranger.read_to_end(&mut answer).await;
    assert_eq!(answer, b"");
    assert_eq!(refused(node, "plain").await, 1);
    node.wait_for_log("the connection is not encrypted, but must be").await;

    // A packet that would be valid without keys, one that is too long, and noise.
    let udp = UdpSocket::bind((cluster.spare_address(200), 0)).await.unwrap();
    let before = metric(node, "quorate_gossip_packets_total{kind=\"unsealed\"}").await;
    for packet in [[&b"Qg\x01"[..], &[0; 60]].concat(), vec![0; 60_000], b"Qs\x01noise".repeat(20)] {
        udp.send_to(&packet, node.gossip()).await.unwrap();
    }
    eventually(TIMEOUT, "the packets are counted", async || {
        match metric(node, "quorate_gossip_packets_total{kind=\"unsealed\"}").await - before {
            3 => Ok(()),
            count => Err(format!("{count} of 3")),
        }
    })
    .await;
    assert_eq!(node.client().increment("a").await, Outcome::Admitted);
    assert_eq!(cluster.node(1).client().cluster_status().await.unwrap().members.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn five_thousand_unfinished_connections_keep_no_member_out() {
    let cluster = secured().await;
    let node = cluster.node(0);
    let load = Load::increments(cluster.addresses(), "a").paced().start();
    let mut open = Vec::new();
    for number in 0..5000_u32 {
        let socket = TcpSocket::new_v4().unwrap();
        let address = cluster.spare_address(100 + u8::try_from(number % 100).unwrap());
        socket.bind((address, 0).into()).unwrap();
        // The kernel may refuse some of them, too.
        if let Ok(Ok(stream)) = tokio::time::timeout(Duration::from_secs(1), socket.connect(node.raft())).await {
            open.push(stream);
        }
    }
    assert!(refused(node, "too_many").await > 1000);
    // A restarted member needs new connections.
    let other = cluster.node(1);
    other.stop().await;
    other.start();
    other.wait_until_ready().await;
    load.wait_for_admitted(load.admitted() + 100).await;
    drop(open);
    assert_eq!(load.stop().await.count(Outcome::Unavailable), 0);
}

/// Waits until every node has read the changed files in this folder once more.
async fn loaded(cluster: &Cluster, before: &[usize]) {
    for (node, before) in cluster.nodes().iter().zip(before) {
        eventually(TIMEOUT, "the files are loaded", async || {
            if count_loads(node) > *before { Ok(()) } else { Err(node.name().to_owned()) }
        })
        .await;
    }
}

fn count_loads(node: &Node) -> usize {
    node.log().matches("loaded the changed files").count()
}

/// Changes files that each node reads for this number of ports, and waits until all nodes use them.
async fn step(cluster: &Cluster, ports: usize, change: impl FnOnce()) {
    let before: Vec<usize> = cluster.nodes().iter().map(|node| count_loads(node) + ports - 1).collect();
    change();
    loaded(cluster, &before).await;
}

/// Writes a file in one step, as `ratelimiter certs` and the kubelet do.
fn replace(path: &Path, content: &str) {
    let new = path.with_extension("next");
    fs::write(&new, content).unwrap();
    fs::rename(new, path).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_is_introduced_and_everything_rotated_under_load_without_a_failed_request() {
    let cluster = ClusterBuilder::new(3)
        .set("PEER_TLS_DIR", "{dir}/certs/node")
        .set("SERVER_TLS_DIR", "{dir}/server")
        .set("GOSSIP_KEYS_FILE", "{dir}/gossip.keys")
        .set("LOG", "info")
        .build()
        .await;
    let [certs_dir, next, keys] = ["certs", "next", "gossip.keys"].map(|name| cluster.dir().join(name));
    create_certificates(&certs_dir, &cluster);
    create_certificates(&next, &cluster);
    let authority = |dir: &Path| fs::read_to_string(dir.join("ca.crt")).unwrap();
    let both = authority(&certs_dir) + &authority(&next);
    let node = certs_dir.join("node");
    accept_plain(&node, &cluster.dir().join("server"));
    replace(&node.join("mode"), "accept");
    replace(&keys, "plain\n");
    cluster.start_nodes(..).await;
    cluster.wait_until_ready().await;
    let load = Load::increments(cluster.addresses(), "load").paced().start();
    let secure_load = Load { connections: 16, ..Load::increments(cluster.addresses(), "secure") };
    let secure_load = secure_load.paced().start_as(|client| client.trusting(&both));
    load.wait_for_admitted(100).await;
    secure_load.wait_for_admitted(100).await;

    // Keys for gossip, then their rotation: each step lets nodes of the step before understand each other.
    let key = |letter: &str| letter.repeat(43) + "=";
    for step_keys in [
        format!("plain\n{}\n", key("A")),
        format!("{}\nplain\n", key("A")),
        format!("{}\n{}\n", key("A"), key("E")),
        format!("{}\n{}\n", key("E"), key("A")),
        format!("{}\n", key("E")),
    ] {
        step(&cluster, 1, || replace(&keys, &step_keys)).await;
    }
    for mode in ["send", "require"] {
        step(&cluster, 1, || replace(&node.join("mode"), mode)).await;
    }
    // New certificates, then a new authority: both are trusted while the certificates change.
    step(&cluster, 2, || create_certificates(&certs_dir, &cluster)).await;
    step(&cluster, 2, || replace(&node.join("ca.crt"), &both)).await;
    step(&cluster, 2, || {
        for file in ["tls.key", "tls.crt"] {
            replace(&node.join(file), &fs::read_to_string(next.join("node").join(file)).unwrap());
        }
    })
    .await;
    step(&cluster, 2, || replace(&node.join("ca.crt"), &authority(&next))).await;
    for load in [load, secure_load] {
        load.wait_for_admitted(load.admitted() + 100).await;
        let history = load.stop().await;
        assert_eq!(history.unknown(), 0, "{:?}", history.errors());
    }
    let mut stranger = TcpStream::connect(cluster.node(0).raft()).await.unwrap();
    stranger.write_all(PREFACE).await.unwrap();
    assert!(stranger.read_u8().await.is_err(), "plain connections are refused now");
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_decide_who_may_do_what_and_a_revoked_one_ends_within_seconds() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let tokens = cluster.dir().join("tokens");
    let ((shop, shop_line), (boss, boss_line)) = (new_token("shop", "decide"), new_token("boss", "read,policy"));
    fs::write(&tokens, shop_line + &boss_line).unwrap();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let ask = async |address, method: Method, path: &str, token: Option<&str>| {
        let mut client = Client::new(address);
        if let Some(token) = token {
            client = client.header("authorization", format!("Bearer {token}").as_bytes());
        }
        client.send(method, path, Bytes::new()).await.unwrap().status
    };
    let increment = "/rate/increment?client_id=a";
    for (address, method, path, token, status) in [
        (node.data(), Method::POST, increment, None, 401),
        (node.data(), Method::POST, increment, Some("wrong"), 401),
        (node.data(), Method::POST, increment, Some(&*boss), 403),
        (node.data(), Method::POST, increment, Some(&*shop), 200),
        (node.data(), Method::GET, "/v1/policies", Some(&*shop), 403),
        (node.data(), Method::GET, "/ready", None, 200),
        (node.admin(), Method::DELETE, "/v1/policies/a/b", None, 401),
        (node.admin(), Method::DELETE, "/v1/policies/a/b", Some(&*shop), 403),
        (node.admin(), Method::DELETE, "/v1/policies/a/b", Some(&*boss), 200),
        (node.admin(), Method::POST, "/v1/cluster/transfer-leader", Some(&*boss), 403),
    ] {
        assert_eq!(ask(address, method.clone(), path, token).await, status, "{method} {path}");
    }
    assert_eq!(metric(node, r#"quorate_client_refusals_total{reason="token"}"#).await, 3, "each 401");
    assert_eq!(metric(node, r#"quorate_client_refusals_total{reason="role"}"#).await, 4, "each 403");
    replace(&tokens, &boss_line);
    let revoked = Instant::now();
    eventually(TIMEOUT, "the token is revoked", async || {
        match ask(node.data(), Method::GET, "/rate/check?client_id=a", Some(&shop)).await {
            401 => Ok(()),
            status => Err(status.to_string()),
        }
    })
    .await;
    documented_duration("a revoked token still works for", revoked.elapsed(), Duration::from_secs(3));
    let log = node.wait_for_log("DELETE /v1/policies/a/b").await;
    assert!(log.contains("boss"), "{log}");
    assert!([&shop, &boss].iter().all(|token| !log.contains(token.as_str())), "no token is in the log");
    // The socket needs none.
    let socket = format!("unix:{}", node.data_dir().join("admin.sock").display());
    assert!(ratelimiter(&["status", "--server", &socket]).contains("node-"));
}

#[tokio::test(flavor = "multi_thread")]
async fn page_is_off_the_open_data_port_names_no_client() {
    let cluster = ClusterBuilder::new(1).set("UI", "false").start().await;
    let node = cluster.node(0);
    for path in ["/ui", "/ui/page.js", "/ui/page.css", "/v1/usage", "/v1/usage/quorate/default"] {
        assert_eq!(node.client().get(path).await.unwrap().status, 404, "{path}");
    }
    node.admin_client().get("/v1/usage").await.unwrap().expect_status(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_known_only_to_clients_of_its_domain() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let ((shop, shop_line), (bank, bank_line)) = (new_token("shop", "hold"), new_token("bank", "hold"));
    fs::write(cluster.dir().join("tokens"), format!("{} shop\n{} bank\n", shop_line.trim(), bank_line.trim())).unwrap();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let client = |token: &str| Client::new(node.data()).header("authorization", format!("Bearer {token}").as_bytes());
    let (mut shop, mut bank) = (client(&shop), client(&bank));
    let body = json!({"domain": "shop", "descriptors": [[{"key": "a", "value": ""}]], "ttl": "1m"});
    let reserved = eventually(TIMEOUT, "reservations are supported", async || {
        let answer = shop.post("/v1/holds", &body).await.map_err(|error| error.to_string())?;
        if answer.status == 200 { Ok(answer.json::<Value>()) } else { Err(answer.text()) }
    })
    .await;
    assert_eq!(bank.post("/v1/holds", &body).await.unwrap().status, 403);
    let path = format!("/v1/holds/{}", reserved["hold"]["id"].as_str().unwrap());
    let settle = format!("{path}/settle");
    assert_eq!(bank.get(&path).await.unwrap().status, 404);
    assert_eq!(bank.post(&settle, &json!({"hits": 9})).await.unwrap().status, 404);
    assert_eq!(shop.post(&settle, &json!({"hits": 1})).await.unwrap().status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_port_with_certificates_obeys_only_the_administrator() {
    let cluster = ClusterBuilder::new(1).set("ADMIN_TLS_DIR", "{dir}/certs/node").build().await;
    let folder = cluster.dir().join("certs");
    let expiry = || (SystemTime::now() + LEAF_VALID).duration_since(UNIX_EPOCH).unwrap().as_secs();
    let earliest = expiry();
    create_certificates(&folder, &cluster);
    let latest = expiry();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let expires = metric(node, r#"quorate_certificate_expires_seconds{port="admin"}"#).await;
    assert!((earliest..=latest).contains(&expires), "{expires} is not in {earliest}..={latest}");
    assert!(Client::new(node.admin()).get("/v1/policies").await.is_err(), "it is not plain HTTP");
    let server = format!("https://{}", node.admin());
    let file = |path: &str| folder.join(path).display().to_string();
    let (ca, cert, key) = (file("ca.crt"), file("admin/tls.crt"), file("admin/tls.key"));
    let status = ["status", "--server", &server, "--ca", &ca];
    assert!(ratelimiter(&[&status[..], &["--cert", &cert, "--key", &key]].concat()).contains("node-"));
    let output = Command::new(binary()).args(status).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && text.contains("401"), "{text}");
    let other = cluster.dir().join("other");
    create_certificates(&other, &cluster);
    let [cert, key] = ["tls.crt", "tls.key"].map(|name| other.join("admin").join(name).display().to_string());
    let output = Command::new(binary()).args(status).args(["--cert", &cert, "--key", &key]).output().unwrap();
    assert!(!output.status.success(), "a certificate of another authority");
}

#[tokio::test(flavor = "multi_thread")]
async fn text_of_a_client_is_never_a_line_of_a_log_a_metric_or_a_header() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let (token, line) = new_token("boss", "decide,read,policy");
    fs::write(cluster.dir().join("tokens"), line).unwrap();
    let node = cluster.node(0);
    node.start();
    node.wait_until_ready().await;
    let authorization = format!("Bearer {token}");
    let client = |address| {
        let client = Client::new(address).header("authorization", authorization.as_bytes());
        client.header("x-quorate-token", token.as_bytes())
    };
    let (mut data, mut admin) = (client(node.data()), client(node.admin()));

    let name = "x\"} 1\r\ninjected{a=\"b\"} 1\r\n";
    let id = data.post("/bucket", &json!({ "name": name })).await.unwrap().expect_status(201).json::<Value>();
    let mut example = client(node.data()).header("x-api-id", id["id"].as_str().unwrap().as_bytes());
    example.get("/example").await.unwrap().expect_status(200);
    let encoded = "%22x%0d%0ainjected:%20y";
    for path in [format!("/rate/increment?client_id={encoded}"), format!("/v1/authorize?domain={encoded}")] {
        let response = data.send(Method::POST, &path, Bytes::new()).await.unwrap();
        assert!(!response.headers.contains_key("injected"), "{response:?}");
    }
    admin.send(Method::DELETE, &format!("/v1/policies/a/{encoded}"), Bytes::new()).await.unwrap();
    let policy = json!({"kind": "QuotaPolicy", "metadata": {"name": "a"}, "\ninjected": 1});
    admin.send(Method::PUT, "/v1/policies/default/a", policy.to_string().into()).await.unwrap();

    let metrics = data.get("/metrics").await.unwrap().text();
    assert!(metrics.contains("injected"), "the name is a label: {metrics}");
    let log = node.wait_for_log("injected").await;
    for text in [metrics, log] {
        assert!(!text.lines().any(|line| line.starts_with("injected")), "{text}");
    }
}
