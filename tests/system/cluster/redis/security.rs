//! TLS, tokens, roles and domains.

use std::fs;

use quorate_harness::certificates::{create_certificates, new_token};
use quorate_harness::client::Client;
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::redis::Connection;

use super::connect;

#[tokio::test(flavor = "multi_thread")]
async fn tokens_separate_domains_over_tls_and_changes_reach_open_connections() {
    let builder = ClusterBuilder::new(1).redis().set("SERVER_TLS_DIR", "{dir}/certs/node");
    let cluster = builder.set("TOKENS_FILE", "{dir}/tokens").build().await;
    create_certificates(&cluster.dir().join("certs"), &cluster);
    let [(shop, shop_line), (web, web_line), (gate, gate_line)] =
        [("shop", "count"), ("web", "count,reset"), ("gate", "decide")].map(|(name, roles)| new_token(name, roles));
    let write_tokens = |lines: String| fs::write(cluster.dir().join("tokens"), lines).unwrap();
    write_tokens(format!("{} shop\n{web_line}{gate_line}", shop_line.trim()));
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    let authority = fs::read_to_string(cluster.dir().join("certs/ca.crt")).unwrap();
    let log_in = async |token: &str| {
        let mut client = Connection::open_encrypted(node.redis_address(), &authority).await;
        let replies = client.pipeline(&["INCR a", "AUTH wrong", &format!("AUTH {token}")]).await;
        assert!(replies[0].starts_with("-NOAUTH") && replies[1].starts_with("-WRONGPASS") && replies[2] == "+OK");
        client
    };

    let mut plain = connect(node).await;
    plain.send(b"PING\r\n").await.unwrap();
    assert_eq!(plain.last_replies().await, [""; 0]);
    let (mut shop, mut web, mut gate) = (log_in(&shop).await, log_in(&web).await, log_in(&gate).await);
    eventually(TIMEOUT, "the cluster accepts keys", async || match shop.call("SET a 5").await {
        reply if reply == "+OK" => Ok(()),
        reply => Err(reply),
    })
    .await;
    assert_eq!(web.pipeline(&["INCR a", "FLUSHDB", "DBSIZE", "INCR a"]).await, [":1", "+OK", ":0", ":1"]);
    assert_eq!(shop.pipeline(&["FLUSHDB", "GET a"]).await, ["-NOPERM shop lacks the role reset", "$1 5"]);
    assert_eq!(gate.call("GET a").await, "-NOPERM gate lacks the role count");
    for (reason, count) in [("token", 6), ("role", 2)] {
        let metric = format!("quorate_client_refusals_total{{reason=\"{reason}\"}}");
        assert_eq!(Client::new(node.health()).metric(&metric).await, Ok(count), "{reason}");
    }

    // One token is revoked, and another moves to the domain of the first while it has a transaction open.
    assert_eq!(web.pipeline(&["MULTI", "INCR a"]).await, ["+OK", "+QUEUED"]);
    write_tokens(format!("{} shop\n{gate_line}", web_line.trim()));
    assert_eq!(shop.last_replies().await, ["-NOAUTH the token or certificate of this connection is no longer valid"]);
    let replies = web.pipeline(&["EXEC", "GET a"]).await;
    assert!(replies[0].starts_with("-EXECABORT") && replies[1] == "$1 5", "{replies:?}");
    assert_eq!(gate.call("PING").await, "+PONG");
}
