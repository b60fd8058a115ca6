//! Input that no client library sends gets an error or a closed connection, and takes little memory.

use std::time::Duration;

use quorate_harness::client::{Outcome, open_connection};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::redis::encode;

use super::{connect, start_cluster};

const MIB: u64 = 1 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn malformed_input_gets_an_error_after_the_earlier_replies_and_a_close() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let cases = [
        (format!("*2\r\n$3\r\nGET\r\n$1073741824\r\n{}", "x".repeat(100_000)), "invalid bulk length"),
        ("*1\r\n".repeat(25_000), "expected '$', got '*'"),
        ("*2147483647\r\n".to_owned(), "invalid multibulk length"),
        ("\u{0}\u{1b}garbage".repeat(10_000), "too big inline request"),
        ("GET \"a\r\n".to_owned(), "unbalanced quotes"),
    ];
    let refusals = async {
        for (count, (input, error)) in (1..).zip(&cases) {
            let mut client = connect(node).await;
            client.send(format!("INCR a\r\n{input}").as_bytes()).await.unwrap();
            let replies = client.last_replies().await;
            assert_eq!((replies.len(), &replies[0]), (2, &format!(":{count}")), "{replies:?}");
            assert!(replies[1].starts_with(&format!("-ERR Protocol error: {error}")), "{replies:?}");
        }
    };
    let growth = node.peak_growth_bytes(refusals).await;
    assert!(growth < 16 * MIB, "{growth} bytes");

    // These leave the start of the next command known.
    let mut client = connect(node).await;
    let keys = [65_536, 65_537].map(|bytes| encode(&[b"INCR", &vec![0xff; bytes]])).concat();
    client.send(&[&b"\xff\x1b[2J garbage\r\n"[..], &keys, b"QUIT\r\n"].concat()).await.unwrap();
    let replies = client.last_replies().await;
    assert!(replies[0].starts_with(r"-UNSUPPORTED unknown command '\xff\x1b[2J'"), "{replies:?}");
    assert_eq!(replies[1..], [":1", "-UNSUPPORTED a key has 65537 bytes; use at most 65536", "+OK"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn http_request_closes_the_connection_before_its_body_runs() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    for head in ["POST / HTTP/1.1\r\nContent-Type: text/plain", "PUT / HTTP/1.1\r\nHost: node"] {
        let mut client = connect(cluster.node(0)).await;
        client.send(format!("{head}\r\n\r\nINCR a\r\n").as_bytes()).await.unwrap();
        assert_eq!(client.last_replies().await, [""; 0]);
    }
    assert_eq!(connect(cluster.node(0)).await.call("GET a").await, "$-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_does_not_read_is_no_longer_read_and_others_go_on() {
    let cluster = start_cluster(ClusterBuilder::new(1).set("DEFAULT_LIMIT", "10/1h")).await;
    let node = cluster.node(0);
    let mut deaf = connect(node).await;
    let command = encode(&[b"ECHO", &vec![b'x'; 100_000]]);
    let flood = async {
        let mut sent = 0;
        // The only sign that the node has stopped reading is a write that does not finish.
        while tokio::time::timeout(Duration::from_secs(1), deaf.send(&command)).await.is_ok() {
            sent += command.len() as u64;
            assert!(sent < 128 * MIB, "the node still reads");
        }
    };
    let growth = node.peak_growth_bytes(flood).await;
    assert!(growth < 64 * MIB, "{growth} bytes");
    assert_eq!(node.client().increment("a").await, Outcome::Admitted);
    // Many clients write a whole pipeline before they read.
    let replies = connect(node).await.pipeline(&vec![format!("ECHO {}", "x".repeat(60_000)); 120]).await;
    assert!(replies.iter().all(|reply| reply.starts_with("$60000 x")));
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_count_against_the_limit_of_the_data_port() {
    let cluster = start_cluster(ClusterBuilder::new(1).set("CONNECTIONS_MAX", "4")).await;
    let node = cluster.node(0);
    let mut open = Vec::new();
    eventually(TIMEOUT, "all connections are in use", async || {
        let mut client = connect(node).await;
        // Earlier connections may still be closing.
        if client.send(b"PING\r\n").await.is_ok() && client.reply().await.is_some_and(|reply| reply == "+PONG") {
            open.push(client);
        }
        if open.len() == 4 { Ok(()) } else { Err(format!("{} in use", open.len())) }
    })
    .await;
    assert_eq!(connect(node).await.last_replies().await, ["-ERR max number of clients reached"]);
    assert!(open_connection(node.data()).await.is_err());
    open.pop();
    eventually(TIMEOUT, "a connection is free again", async || open_connection(node.data()).await).await;
}
