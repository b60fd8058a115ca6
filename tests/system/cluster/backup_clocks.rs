//! No wrong clock, start of a process or time of a file decides which backup is restored, who holds a lock, or when a month ends.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use hyper::Method;
use quorate_harness::backups::{Invocation, charge, paid_cluster};
use quorate_harness::client::{check_body, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::files::copy_folder;
use quorate_harness::overrides::{BillingDay, date, dated_cluster};
use serde_json::{Value, json};

use crate::backups::{names, wipe};
use crate::released_data::{build_clock, clock};

const DAY: u64 = 86_400;

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// From its next start on, the node's wall clock begins at `date`, or is right.
fn set_clock(cluster: &Cluster, node: &Node, date: Option<u64>) {
    for (name, value) in clock(cluster, date.unwrap_or(0)) {
        if date.is_some() { node.set(name, value) } else { node.unset(name) }
    }
}

pub fn restore(file: &str, members: u8, node: &Node) -> Invocation {
    Invocation::of(&format!("restore {file} --members {members} --data-dir {}", node.data_dir().display()))
}

async fn lock(node: &Node, method: Method, body: Value) -> (u16, Value) {
    let response = node.client().send(method, "/v1/locks/job", body.to_string().into()).await;
    response.map(|response| (response.status, response.json())).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_was_passed_on_while_the_survivor_was_down_its_old_holder_cannot_renew() {
    let cluster = paid_cluster(ClusterBuilder::new(3)).await;
    build_clock(&cluster);
    let leader = cluster.leader().await;
    let [leader, survivor] = [0, 1].map(|next| cluster.node((leader + next) % 3));
    date(leader).await;
    let (_, first) = lock(leader, Method::POST, json!({"owner": "a", "ttl": "3s"})).await;
    // Returns when the survivor has applied the grant.
    Invocation::of(&format!("backup --dry-run --server {}", survivor.admin())).text().await;
    survivor.kill();
    let stopped_at = now();
    let (status, second) = lock(leader, Method::POST, json!({"owner": "b", "ttl": "60s", "wait": "10s"})).await;
    assert_eq!(status, 200, "{second}");
    cluster.nodes().iter().for_each(Node::kill);

    let copy = cluster.dir().join("copy");
    copy_folder(survivor.data_dir(), &copy);
    let of_copy = Invocation::of(&format!("backup - --from {}", copy.display())).bytes().await;
    survivor.start();
    eventually(TIMEOUT, "the survivor responds", async || survivor.admin_client().cluster_status().await).await;
    let stale = Invocation::of(&format!("backup - --stale --server {}", survivor.admin())).bytes().await;

    let mut renewals = Vec::new();
    for (file, date) in [(&stale, None), (&of_copy, None), (&of_copy, Some(stopped_at + 1)), (&stale, Some(DAY))] {
        wipe(&cluster);
        let variables = date.map(|date| clock(&cluster, date));
        restore("-", 1, survivor).variables(variables.as_ref().map_or(&[], |it| it)).input(file).text().await;
        survivor.start();
        survivor.wait_until_ready().await;
        let renewal = json!({"owner": "a", "token": first["token"], "ttl": "60s"});
        renewals.push(lock(survivor, Method::PUT, renewal).await.0);
    }
    assert_eq!(renewals, [409; 4], "after --stale, after --from, with a clock that is seconds or decades behind");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_backup_was_taken_with_a_clock_a_year_ahead_the_latest_state_is_kept_and_restored() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    build_clock(&cluster);
    let (node, dir) = (cluster.node(0), cluster.dir().join("series"));
    let series = format!("{}/", dir.display());
    let charge_and_back_up = async |date| {
        node.kill();
        set_clock(&cluster, node, date);
        cluster.start_nodes(..).await;
        charge(node, "paid-a", 1).await;
        let saved = Invocation::of(&format!("backup {series} --keep 2 --json --server {}", node.admin())).json().await;
        saved["file"].as_str().unwrap().rsplit('/').next().unwrap().to_owned()
    };
    let left_after_restore = async || {
        wipe(&cluster);
        restore(&series, 1, node).text().await;
        cluster.start_nodes(..).await;
        charge(node, "paid-a", 0).await
    };
    let mut saved = Vec::new();
    for date in [Some(now() + 365 * DAY), None, None, None] {
        saved.push(charge_and_back_up(date).await);
    }
    assert_eq!((left_after_restore().await, &names(&dir)[..]), (96, &saved[2..]));

    // The last backup of a cluster has the wrong clock, and the next cluster begins a shorter log.
    charge_and_back_up(Some(now() + 365 * DAY)).await;
    assert_eq!(left_after_restore().await, 95);
    charge_and_back_up(None).await;
    assert_eq!(left_after_restore().await, 94);

    // A damaged file is passed over, unless it seems to be the newest.
    let inspect = || Invocation::of(&format!("inspect {series}"));
    fs::write(dir.join("quorate-20000101T000000.000Z-c1.backup"), "QUOR").unwrap();
    inspect().text().await;
    fs::write(dir.join("quorate-29990101T000000.000Z-c1.backup"), "QUOR").unwrap();
    inspect().fails(1, "is incomplete").await;
}

async fn is_admitted(node: &Node, hits: i64) -> bool {
    eventually(TIMEOUT, "the node decides", async || {
        let response = node.client().post("/v1/check", &check_body(&[("client_id", "a")], hits)).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status == 503 { Err(response.text()) } else { Ok(response.json::<Value>()["admitted"] == true) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn first_node_of_a_restored_cluster_is_40_days_ahead_no_month_ends() {
    let monthly = policy("p", "", &json!([BillingDay::in_days(14).limit(10)]));
    let cluster = dated_cluster(ClusterBuilder::new(3), &[monthly]).await;
    build_clock(&cluster);
    let (first, second) = (cluster.node(0), cluster.node(1));
    assert!(is_admitted(first, 10).await);
    let file = Invocation::of(&format!("backup - --server {}", first.admin())).bytes().await;
    for members in [2, 1] {
        wipe(&cluster);
        restore("-", members, first).input(&file).text().await;
        set_clock(&cluster, first, Some(now() + 40 * DAY));
        first.start();
        assert!(!is_admitted(first, 1).await, "alone, with --members {members}");
        second.start();
        assert!(!is_admitted(second, 1).await, "with a second node, and --members {members}");
    }
    first.kill();
    second.kill();
    set_clock(&cluster, first, None);
    cluster.start_nodes(..2).await;
    eventually(TIMEOUT, "two right clocks set the date", async || {
        let status: Value = first.client().get("/v1/cluster").await.map_err(|error| error.to_string())?.json();
        if status["clocksAgree"] == true { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_start_a_day_after_the_restore_no_holder_can_renew() {
    let cluster = paid_cluster(ClusterBuilder::new(3)).await;
    build_clock(&cluster);
    let node = cluster.node(0);
    date(node).await;
    let (_, held) = lock(node, Method::POST, json!({"owner": "a", "ttl": "10m"})).await;
    let file = Invocation::of(&format!("backup - --server {}", node.admin())).bytes().await;
    for members in [1, 3] {
        wipe(&cluster);
        restore("-", members, node).input(&file).text().await;
        cluster.nodes().iter().for_each(|node| set_clock(&cluster, node, Some(now() + DAY)));
        cluster.start_nodes(..usize::from(members)).await;
        let renewal = json!({"owner": "a", "token": held["token"], "ttl": "10m"});
        assert_eq!(lock(node, Method::PUT, renewal).await.0, 409, "--members {members}");
    }
}
