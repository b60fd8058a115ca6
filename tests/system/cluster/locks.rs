//! Locks: one holder at a time, in order, whatever fails.

use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_harness::client::Client;
use quorate_harness::cluster::{
    Cluster, ClusterBuilder, Signal, TIMEOUT, binary, documented_duration, eventually, figure, pause,
};
use quorate_harness::lock_client::{FencedServer, LockClient};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long clients fight for one lock; `LOCK_SECONDS` changes it.
fn fight() -> Duration {
    let seconds = std::env::var("LOCK_SECONDS").map_or(12, |seconds| seconds.parse().expect("a number of seconds"));
    Duration::from_secs(seconds)
}

async fn post(cluster: &Cluster, node: usize, path: &str, body: &Value) -> (u16, Value) {
    let answer = cluster.node(node).client().post(path, body).await.unwrap();
    (answer.status, answer.json())
}

async fn get(cluster: &Cluster, node: usize, path: &str) -> Value {
    cluster.node(node).client().get(path).await.unwrap().expect_status(200).json()
}

async fn cluster(nodes: u8) -> Cluster {
    start(ClusterBuilder::new(nodes)).await
}

/// All members support locks as soon as the leader has raised the feature level.
pub(crate) async fn start(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.start().await;
    eventually(TIMEOUT, "locks are supported", async || {
        let answer = post(&cluster, 0, "/v1/owners/nobody/renew", &json!({"ttl": "1s"})).await;
        if answer.0 == 200 { Ok(()) } else { Err(answer.1.to_string()) }
    })
    .await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn two_hundred_clients_want_one_lock_while_leaders_are_killed_one_has_it() {
    const CLIENTS: usize = 200;
    let cluster = start(ClusterBuilder::new(3).under_load()).await;
    let (server, until) = (Arc::new(FencedServer::default()), Instant::now() + fight());
    let mut clients = JoinSet::new();
    for first in 0..CLIENTS {
        let (server, mut client) = (Arc::clone(&server), LockClient::new(cluster.addresses(), first));
        clients.spawn(async move {
            let (mut turns, mut expired, mut longest) = (0_u32, 0_u32, Duration::ZERO);
            while Instant::now() < until {
                let began = Instant::now();
                let lock = client.acquire("one", &Value::Null).await;
                longest = longest.max(began.elapsed());
                // Without the time to work it must not begin.
                if Instant::now() + Duration::from_millis(500) < lock.until {
                    server.begin(lock.token);
                    pause(Duration::from_millis(1)).await;
                    server.end(lock.token);
                    turns += 1;
                } else {
                    expired += 1;
                }
                client.release(&lock).await;
            }
            (turns, expired, longest, client.lost_answers)
        });
    }
    let mut kills = 0;
    while Instant::now() + Duration::from_secs(3) < until {
        pause(Duration::from_secs(4)).await;
        let leader = cluster.leader().await;
        cluster.node(leader).kill();
        kills += 1;
        pause(Duration::from_secs(1)).await;
        cluster.node(leader).start();
    }
    let results = clients.join_all().await;
    let turns: u32 = results.iter().map(|(turns, ..)| turns).sum();
    let expired: u32 = results.iter().map(|(_, expired, ..)| expired).sum();
    let longest = results.iter().map(|(_, _, longest, _)| *longest).max().unwrap();
    let fewest = results.iter().map(|(turns, ..)| *turns).min().unwrap();
    let lost: u64 = results.iter().map(|(.., lost)| lost).sum();
    figure(&format!(
        "{CLIENTS} clients and one lock for {:?}, the leader killed {kills} times: {turns} turns, at least {fewest} for \
         each, longest wait {longest:.1?}, {expired} too late, {lost} requests without an answer",
        fight()
    ));
    assert!(fewest > 0, "every client was served");
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_handed_over_at_another_node_when_it_is_released_or_ends() {
    let cluster = cluster(3).await;
    let ask = |owner: &str, ttl: &str| json!({"owner": owner, "ttl": ttl, "wait": "20s"});
    let (status, first) = post(&cluster, 0, "/v1/locks/a%2Fb", &ask("a", "30s")).await;
    assert_eq!((status, &first["acquired"]), (200, &json!(true)));
    let refused = post(&cluster, 1, "/v1/locks/a%2Fb", &json!({"owner": "b", "ttl": "30s"})).await;
    assert_eq!((refused.0, &refused.1["owner"], &refused.1["waiting"]), (409, &json!("a"), &json!(0)));
    let path = format!("/v1/locks/a%2Fb?owner=a&token={}", first["token"]);
    let release = async {
        eventually(TIMEOUT, "b waits", async || match get(&cluster, 2, "/v1/locks/a%2Fb").await {
            lock if lock["waiting"] == 1 => Ok(()),
            lock => Err(lock.to_string()),
        })
        .await;
        let began = Instant::now();
        let mut client = cluster.node(2).client();
        client.send(hyper::Method::DELETE, &path, "".into()).await.unwrap().expect_status(200);
        began
    };
    let ask_b = ask("b", "1s");
    let ((status, second), began) = tokio::join!(post(&cluster, 1, "/v1/locks/a%2Fb", &ask_b), release);
    figure(&format!("a released lock is handed over within {:.1?}", began.elapsed()));
    assert_eq!(status, 200, "{second}");
    assert!(second["token"].as_u64() > first["token"].as_u64());
    // `b` vanishes, and its lock ends by itself.
    let waits = format!("/v1/locks/a%2Fb?wait=10s&token={}", second["token"]);
    let ask_c = ask("c", "1s");
    let (changed, third) = tokio::join!(get(&cluster, 2, &waits), post(&cluster, 0, "/v1/locks/a%2Fb", &ask_c));
    assert!(third.1["token"].as_u64() > second["token"].as_u64(), "{third:?}");
    assert!(changed["token"] != second["token"], "{changed}");
    assert_eq!(get(&cluster, 0, "/v1/locks?prefix=a/").await["locks"][0]["name"], "a/b");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_disconnects_or_whose_node_is_killed_blocks_nobody_for_long() {
    let cluster = cluster(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let other = (follower + 1) % 3;
    let (_, held) = post(&cluster, other, "/v1/locks/l", &json!({"owner": "a", "ttl": "1m"})).await;
    let release = format!("/v1/locks/l?owner=a&token={}", held["token"]);
    let waiting = |count: u64| {
        let cluster = &cluster;
        async move {
            eventually(TIMEOUT, "clients wait", async || match get(cluster, other, "/v1/locks/l").await {
                lock if lock["waiting"] == count => Ok(()),
                lock => Err(lock.to_string()),
            })
            .await;
        }
    };
    let ask = json!({"owner": "gone", "ttl": "1m", "wait": "1m"});
    let mut client = cluster.node(other).client();
    let gone = tokio::spawn(async move { client.post("/v1/locks/l", &ask).await.map(drop) });
    waiting(1).await;
    gone.abort();
    waiting(0).await;

    // The clients of a node that is killed just before the lock is free.
    let address = cluster.node(follower).data();
    let waits = (0..3).map(|number| {
        let ask = json!({"owner": format!("dead-{number}"), "ttl": "2500ms", "wait": "1m"});
        let mut client = Client::new(address).without_retries(TIMEOUT).with_timeout(TIMEOUT);
        tokio::spawn(async move { client.post("/v1/locks/l", &ask).await.map(drop) })
    });
    let waits: Vec<_> = waits.collect();
    waiting(3).await;
    cluster.node(follower).kill();
    cluster.node(other).client().send(hyper::Method::DELETE, &release, "".into()).await.unwrap().expect_status(200);
    let began = Instant::now();
    let ask = json!({"owner": "b", "ttl": "1m", "wait": "20s"});
    let (status, next) = post(&cluster, other, "/v1/locks/l", &ask).await;
    assert_eq!(status, 200, "{next}");
    documented_duration("three clients of a killed node block the next one", began.elapsed(), Duration::from_secs(4));
    for wait in waits {
        wait.await.unwrap().unwrap_err();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_dropped_by_gossip_the_locks_of_its_clients_are_kept() {
    let cluster = cluster(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let (_, held) = post(&cluster, follower, "/v1/locks/l", &json!({"owner": "a", "ttl": "10m"})).await;
    for (signal, alive) in [(Signal::STOP, 2), (Signal::CONT, 3)] {
        cluster.node(follower).signal(signal);
        eventually(TIMEOUT, "gossip notices it", async || {
            let peers = cluster.node(leader).client().metric("quorate_gossip_peers").await?;
            if peers == alive { Ok(()) } else { Err(format!("{peers} nodes are alive")) }
        })
        .await;
        assert_eq!(get(&cluster, leader, "/v1/locks/l").await["token"], held["token"]);
    }
    let (status, renewed) = post(&cluster, follower, "/v1/owners/a/renew", &json!({"ttl": "10m"})).await;
    assert_eq!((status, &renewed["renewed"], &renewed["lost"]), (200, &json!(1), &json!(0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_of_a_vanished_command_stays_closed_for_its_delay() {
    let cluster = cluster(1).await;
    let mut guard = Command::new(binary());
    guard.args(["lock", "--server", &cluster.node(0).data().to_string(), "--ttl", "3s", "--lock-delay", "1m", "l"]);
    let mut guard = guard.args(["--", "sleep", "60"]).kill_on_drop(true).spawn().unwrap();
    let held = eventually(TIMEOUT, "the command has the lock", async || {
        let lock = get(&cluster, 0, "/v1/locks/l").await;
        lock["token"].as_u64().ok_or(lock.to_string())
    })
    .await;
    guard.kill().await.unwrap();
    assert_eq!(get(&cluster, 0, &format!("/v1/locks/l?token={held}&wait=20s")).await["held"], false);
    let (status, refused) = post(&cluster, 0, "/v1/locks/l", &json!({"owner": "b", "ttl": "1s"})).await;
    assert!(status == 409 && refused["delayedSeconds"].as_f64().unwrap() > 0.0, "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_restarted_locks_are_kept() {
    let cluster = cluster(3).await;
    let ask = |owner: &str, wait: &str| json!({"owner": owner, "ttl": "10m", "wait": wait});
    let (_, held) = post(&cluster, 0, "/v1/locks/l", &ask("a", "0s")).await;
    cluster.nodes().iter().for_each(quorate_harness::cluster::Node::kill);
    cluster.start_nodes(..).await;
    assert_eq!(get(&cluster, 1, "/v1/locks/l").await["token"], held["token"]);
    let (status, other) = post(&cluster, 1, "/v1/locks/l", &ask("b", "1s")).await;
    assert_eq!((status, &other["owner"]), (409, &json!("a")));
    let again = post(&cluster, 2, "/v1/locks/l", &ask("a", "0s")).await;
    assert_eq!((again.0, &again.1["token"]), (200, &held["token"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_run_one_after_the_other_and_end_before_their_lock() {
    let cluster = cluster(3).await;
    let (server, dir) = (cluster.node(0).data().to_string(), cluster.dir());
    let log = dir.join("commands");
    let run = |script: String| {
        let mut command = Command::new(binary());
        command.args(["lock", "--server", &server, "--ttl", "3s", "job", "--", "bash", "-c", &script]);
        command.kill_on_drop(true).output()
    };
    let log_path = log.display();
    let work = format!("echo begin >>{log_path}; sleep 0.2; echo end $QUORATE_LOCK_TOKEN >>{log_path}; exit 7");
    let outputs = futures::future::join_all((0..5).map(|_| run(work.clone()))).await;
    assert!(outputs.iter().all(|output| output.as_ref().unwrap().status.code() == Some(7)), "{outputs:?}");
    let text = std::fs::read_to_string(&log).unwrap();
    let lines: Vec<_> = text.lines().collect();
    let mut tokens: Vec<u64> = lines
        .chunks(2)
        .map(|pair| {
            assert_eq!(pair[0], "begin", "{text}");
            pair[1].strip_prefix("end ").unwrap().parse().unwrap()
        })
        .collect();
    assert_eq!(tokens.len(), 5);
    assert!(tokens.is_sorted(), "{tokens:?}");
    tokens.dedup();
    assert_eq!(tokens.len(), 5);

    // A command is killed with the program that renews its lock.
    let sleeping = dir.join("sleeping");
    let script = format!("echo $$ >{}; exec sleep 60", sleeping.display());
    let mut guard = Command::new(binary());
    guard.args(["lock", "--server", &server, "--ttl", "3s", "job", "--", "bash", "-c", &script]);
    let mut guard = guard.spawn().unwrap();
    let command = eventually(TIMEOUT, "the command runs", async || {
        let id = std::fs::read_to_string(&sleeping).map_err(|error| error.to_string())?;
        id.trim().parse::<u32>().map_err(|error| error.to_string())
    })
    .await;
    let busy = ["lock", "--server", &server, "--wait", "0s", "job", "--", "true"];
    let busy = Command::new(binary()).args(busy).output().await.unwrap();
    assert_eq!(busy.status.code(), Some(75), "{busy:?}");
    guard.kill().await.unwrap();
    eventually(TIMEOUT, "the command is killed", async || {
        let state = std::fs::read_to_string(format!("/proc/{command}/stat")).unwrap_or_default();
        if state.is_empty() || state.contains(") Z ") { Ok(()) } else { Err(state) }
    })
    .await;

    // Without a quorum the lock cannot be renewed. The command ignores SIGTERM, so it is killed.
    std::fs::remove_file(&log).unwrap();
    let stubborn =
        format!("trap 'echo stop >>{log_path}' TERM; echo begin >>{log_path}; while true; do sleep 0.1; done");
    let ends = async {
        eventually(TIMEOUT, "the command runs", async || {
            std::fs::read_to_string(&log).map_err(|error| error.to_string())
        })
        .await;
        // It is renewed several times.
        pause(Duration::from_secs(4)).await;
        cluster.node(1).signal(Signal::KILL);
        cluster.node(2).signal(Signal::KILL);
        Instant::now()
    };
    let (output, killed) = tokio::join!(run(stubborn), ends);
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(137), "{output:?}");
    documented_duration("a command outlives the quorum by", killed.elapsed(), Duration::from_secs(4));
    assert!(std::fs::read_to_string(&log).unwrap().contains("stop"));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_reads_the_terminal_outlives_a_frozen_node_and_ends_with_its_children() {
    let cluster = cluster(3).await;
    let dir = cluster.dir();
    let servers: Vec<_> = cluster.addresses().iter().map(ToString::to_string).collect();
    let lock = format!("{} lock --server {} --ttl 6s job --", binary().display(), servers.join(","));

    // `script` runs it in a terminal.
    let mut terminal = Command::new("script");
    terminal.args([
        "--quiet",
        "--return",
        "--command",
        &format!("{lock} bash -c 'read -r a; echo got $a'"),
        "/dev/null",
    ]);
    let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    terminal.stdin.as_mut().unwrap().write_all(b"yes\n").await.unwrap();
    let output = timeout(TIMEOUT, terminal.wait_with_output()).await.unwrap().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("got yes"), "{output:?}");

    // The first node is frozen before the lock is renewed for the first time.
    let ids = dir.join("ids");
    let script = format!("sleep 60 & echo $! >{}; wait", ids.display());
    let mut guard = Command::new("bash").args(["-c", &format!("exec {lock} bash -c '{script}'")]).spawn().unwrap();
    let sleep = eventually(TIMEOUT, "the command runs", async || {
        let id = std::fs::read_to_string(&ids).map_err(|error| error.to_string())?;
        id.trim().parse::<u32>().map_err(|error| error.to_string())
    })
    .await;
    cluster.node(0).signal(Signal::STOP);
    // Longer than the lock lasts without a renewal.
    pause(Duration::from_secs(8)).await;
    assert!(guard.try_wait().unwrap().is_none(), "the command still runs");
    guard.kill().await.unwrap();
    eventually(TIMEOUT, "the command's child is killed", async || {
        let state = std::fs::read_to_string(format!("/proc/{sleep}/stat")).unwrap_or_default();
        if state.is_empty() || state.contains(") Z ") { Ok(()) } else { Err(state) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_of_owners_with_time_left_share_log_entries() {
    const OWNERS: u32 = 60;
    let cluster = &cluster(1).await;
    for owner in 0..OWNERS {
        let body = json!({"owner": owner.to_string(), "ttl": "10m"});
        assert_eq!(post(cluster, 0, &format!("/v1/locks/{owner}"), &body).await.0, 200);
    }
    let entries = async || cluster.node(0).client().metric("quorate_admission_entries_total").await.unwrap();
    let before = entries().await;
    let renewals = (0..OWNERS).map(async |owner| {
        // Far enough apart that each would have an entry of its own.
        pause(Duration::from_millis(10) * owner).await;
        let (_, answer) = post(cluster, 0, &format!("/v1/owners/{owner}/renew"), &json!({"ttl": "10m"})).await;
        assert_eq!(answer["renewed"], 1);
    });
    futures::future::join_all(renewals).await;
    let written = entries().await - before;
    figure(&format!("{OWNERS} renewals: {written} log entries"));
    assert!(written < u64::from(OWNERS) * 2 / 3);
}
