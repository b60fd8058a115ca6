//! Keys outlive nodes, and a command that cannot be applied gets an error, never a number.

use std::fs;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_harness::backups::{Invocation, charge, paid_cluster, set_counters_max};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, documented_duration, eventually};
use quorate_harness::redis::{encode_line, wait_for_keys};

use super::{connect, start_cluster};

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_shared_by_all_nodes_and_survive_a_crash_and_a_restore() {
    let cluster = start_cluster(ClusterBuilder::new(3).on_ipv6()).await;
    let increments = vec!["INCR shared"; 5000];
    let pipelines = cluster.nodes().iter().map(async |node| connect(node).await.pipeline(&increments).await);
    let mut all = Vec::new();
    for replies in join_all(pipelines).await {
        let values: Vec<u64> = replies.iter().map(|reply| reply[1..].parse().expect(reply)).collect();
        assert!(values.is_sorted(), "the commands of a connection are applied in order");
        all.extend(values);
    }
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=15_000), "each increment counts once");
    let node = cluster.node(1);
    let replies = connect(node).await.pipeline(&["SET timed 7 EX 3600", "CL.THROTTLE burst 0 1 3600"]).await;
    assert_eq!(replies, ["+OK", "*5 :0 :1 :0 :-1 :3600"]);
    assert_eq!(node.client().metric(r#"quorate_resp_commands_total{command="incr",result="ok"}"#).await, Ok(5000));
    eventually(TIMEOUT, "the keys are counted", async || match node.client().metric("quorate_keys").await? {
        3 => Ok(()),
        keys => Err(keys.to_string()),
    })
    .await;
    let expect_keys = async |node: &Node| {
        wait_for_keys(node).await;
        let commands = ["MGET shared timed", "TTL timed", "CL.THROTTLE burst 0 1 3600"];
        let replies = connect(node).await.pipeline(&commands).await;
        assert_eq!(replies[0], "*2 $5 15000 $1 7");
        assert!((3400..=3600).contains(&replies[1][1..].parse::<i64>().unwrap()), "{replies:?}");
        assert!(replies[2].starts_with("*5 :1 "), "{replies:?}");
    };

    cluster.nodes().iter().for_each(Node::kill);
    cluster.start_nodes(..).await;
    expect_keys(cluster.node(2)).await;

    let file = cluster.dir().join("keys.backup").display().to_string();
    Invocation::of(&format!("backup {file} --server {}", node.admin())).text().await;
    assert_eq!(Invocation::of(&format!("inspect {file} --json")).json().await["keys"], 3);
    for node in cluster.nodes() {
        node.kill();
        fs::remove_dir_all(node.data_dir()).unwrap();
        node.set("BOOTSTRAP_EXPECT", "0");
    }
    Invocation::of(&format!("restore {file} --members 3 --data-dir {}", node.data_dir().display())).text().await;
    cluster.start_nodes(..).await;
    expect_keys(cluster.node(0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn share_is_full_new_keys_get_errors_and_policies_go_on() {
    let cluster = paid_cluster(ClusterBuilder::new(1).redis()).await;
    let node = cluster.node(0);
    set_counters_max(node, 20).await.unwrap();
    let mut client = connect(node).await;
    let replies = client.pipeline(&(0..30).map(|key| format!("INCR key-{key}")).collect::<Vec<_>>()).await;
    let (created, refused) = replies.split_at(replies.iter().take_while(|reply| *reply == ":1").count());
    assert!((1..20).contains(&created.len()), "{replies:?}");
    assert!(refused.iter().all(|reply| reply.starts_with("-OOM the keys of this domain")), "{replies:?}");
    let metric = r#"quorate_resp_commands_total{command="incr",result="unavailable"}"#;
    assert_eq!(node.client().metric(metric).await, Ok(refused.len() as u64));
    assert_eq!(client.pipeline(&["INCR key-0", "DEL key-0", "INCR key-29"]).await, [":2", ":1", ":1"]);
    assert_eq!(charge(node, "paid-new", 1).await, 99);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_leader_pending_commands_get_errors_and_the_connection_closes() {
    let cluster = start_cluster(ClusterBuilder::new(3)).await;
    let leader = cluster.leader().await;
    let survivor = cluster.node((leader + 1) % 3);
    let (mut client, mut idle) = (connect(survivor).await, connect(survivor).await);
    // The leader last, or the others could replace it in between.
    cluster.node((leader + 2) % 3).kill();
    cluster.node(leader).kill();
    // `AUTH` ends a submission.
    let commands = ["INCR a", "MULTI", "INCR a", "EXEC", "AUTH token", "INCR later"];
    let started = Instant::now();
    let replies = client.pipeline(&commands).await;
    documented_duration("the error without a leader", started.elapsed(), Duration::from_millis(3500));
    let unknown =
        "-ERR the command may or may not have been applied: no decision in time; the cluster may be without a leader";
    assert_eq!(replies[..5], [unknown, "+OK", "+QUEUED", unknown, "+OK"]);
    assert!(replies[5].starts_with("-ERR the command was not applied"), "{replies:?}");
    assert_eq!(client.reply().await, None);
    let metric = r#"quorate_unavailable_total{answer="denied",door="resp"}"#;
    assert!(survivor.client().metric(metric).await.unwrap() > 0);

    cluster.node(leader).start();
    wait_for_keys(survivor).await;
    assert_eq!(idle.call("GET later").await, "$-1");
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_node_answers_all_that_it_applies_and_then_closes() {
    let cluster = start_cluster(ClusterBuilder::new(3)).await;
    let leader = cluster.leader().await;
    let node = cluster.node((leader + 1) % 3);
    let (silent, mut idle) = (connect(node).await, connect(node).await);
    assert_eq!(idle.call("PING").await, "+PONG");
    let count = async |_| {
        let (mut client, mut answered) = (connect(node).await, 0);
        assert_eq!(client.call("PING").await, "+PONG");
        while client.send(&encode_line("INCR a")).await.is_ok()
            && let Some(reply) = client.reply().await
        {
            assert!(reply.starts_with(':'), "{reply}");
            answered += 1;
        }
        answered
    };
    let stop = async {
        eventually(TIMEOUT, "the clients count", async || match idle.call("GET a").await {
            value if value.len() > "$2 99".len() => Ok(()),
            value => Err(value),
        })
        .await;
        node.stop().await;
    };
    let (answered, ()) = tokio::join!(join_all((0..8).map(count)), stop);
    let total: u64 = answered.iter().sum();
    assert_eq!(connect(cluster.node(leader)).await.call("INCRBY a 0").await, format!(":{total}"));
    assert_eq!((silent.last_replies().await, idle.last_replies().await), (vec![], vec![]));
    assert!(!node.log().contains("requests were still running"), "{}", node.log());
}
