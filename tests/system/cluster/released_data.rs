//! What a release stored opens in this version, whole. `tests/releases/README.md` describes the fixtures.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use quorate_harness::backups::Invocation;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::files::{copy_folder, repository_path};
use quorate_harness::overrides::date;
use quorate_harness::redis::Connection;
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};

/// How far a field that counts down may be from its recorded value. Windows and ttls in the fixtures last for hours,
/// and cluster time advances only while the node runs.
const SECONDS_TOLERANCE: f64 = 1800.0;

/// `DATE` and `LATER_DATE` of `record_data.py`, in seconds since 1970: 10 and 20 June 2026, at 10:00 UTC.
const DATE: u64 = 1_781_085_600;
const LATER_DATE: u64 = DATE + 10 * 86_400;

/// The directories of all recorded releases.
pub fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(repository_path("tests/releases")).unwrap().map(|entry| entry.unwrap());
    let is_version = |entry: &fs::DirEntry| entry.file_name().as_encoded_bytes()[0].is_ascii_digit();
    let mut releases: Vec<_> = entries.filter(is_version).map(|entry| entry.path()).collect();
    releases.sort();
    assert!(releases.len() >= 5, "0.1.0 to 0.5.0 are released, but tests/releases has only {releases:?}");
    releases
}

/// The releases that have a date and write backups.
fn releases_since_0_3() -> impl Iterator<Item = PathBuf> {
    releases().into_iter().filter(|release| !release.ends_with("0.1.0") && !release.ends_with("0.2.0"))
}

/// Whether an answer has every recorded field with its value. It may have additional fields.
fn agrees(recorded: &Value, actual: &Value) -> bool {
    match (recorded, actual) {
        (Value::Object(recorded), Value::Object(actual)) => recorded.iter().all(|(name, recorded)| {
            actual.get(name).is_some_and(|actual| match (recorded.as_f64(), actual.as_f64()) {
                (Some(then), Some(now)) if name.ends_with("Seconds") => (then - now).abs() <= SECONDS_TOLERANCE,
                (Some(then), Some(now)) if name.ends_with("Ms") => (then - now).abs() <= SECONDS_TOLERANCE * 1000.0,
                // They are listed by date. Each start sets the wall clock back, so a slower run has another order.
                _ if name == "adjustments" => agrees(&sorted_by_id(recorded), &sorted_by_id(actual)),
                _ if recorded.is_array() && (name == "lost" || name == "pending") => {
                    reasons(recorded) == reasons(actual)
                }
                _ => agrees(recorded, actual),
            })
        }),
        (Value::Array(recorded), Value::Array(actual)) => {
            recorded.len() == actual.len() && recorded.iter().zip(actual).all(|(then, now)| agrees(then, now))
        }
        _ => recorded == actual,
    }
}

/// Why a statement is incomplete, without the explanations, which a release may change.
fn reasons(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().filter_map(|reason| reason.as_str().unwrap().split(':').next()).collect()
}

fn sorted_by_id(list: &Value) -> Value {
    let mut list = list.clone();
    if let Some(items) = list.as_array_mut() {
        items.sort_by_key(|item| item["id"].to_string());
    }
    list
}

/// The events that 0.4.0 listed after its writes, with the one that feature level 5 adds: in `snapshot` and in `log`, a write
/// is denied with 12 of 125 used. The stored events keep their ids, and only those of later writes move by one.
fn with_event_of_the_denial(mut recorded: Value) -> Value {
    const POSITION: usize = 6;
    let events = recorded["events"].as_array_mut().unwrap();
    let mut denial = events[POSITION].clone();
    for (field, value) in [("used", json!(12)), ("threshold", json!(100)), ("denied", json!(true))] {
        denial["data"][field] = value;
    }
    events.insert(POSITION, denial);
    for (number, event) in events.iter_mut().enumerate().skip(POSITION) {
        let (stream, _) = event["id"].as_str().unwrap().split_once('-').unwrap();
        event["id"] = format!("{stream}-{number}").into();
    }
    let next = u128::from_str_radix(recorded["next"].as_str().unwrap(), 16).unwrap();
    recorded["next"] = format!("{:032x}", next + 1).into();
    recorded
}

/// Whether a reply of the Redis protocol is the recorded one. Only the seconds of `TTL` and `CL.THROTTLE` may differ;
/// all other integers in the replies to these commands are below the tolerance.
fn reply_agrees(command: &str, recorded: &str, actual: &str) -> bool {
    let counts_down = command.starts_with("TTL ") || command.starts_with("CL.THROTTLE ");
    let seconds = |word: &str| word.strip_prefix(':')?.parse::<f64>().ok().filter(|number| *number > SECONDS_TOLERANCE);
    let word_agrees = |(then, now): (&str, &str)| match (seconds(then), seconds(now)) {
        (Some(then), Some(now)) if counts_down => (then - now).abs() <= SECONDS_TOLERANCE,
        _ => then == now,
    };
    let (recorded, actual) = (recorded.split(' '), actual.split(' '));
    recorded.clone().count() == actual.clone().count() && recorded.zip(actual).all(word_agrees)
}

/// Sends the recorded requests of one phase, and compares the answers. `when` is for the message of a failure. A command
/// of the Redis protocol has the empty path.
pub async fn replay(node: &Node, release: &Path, phase: &str, when: &str, has_path: fn(&str) -> bool) {
    let file = release.join("answers.jsonl");
    let lines = fs::read_to_string(&file).unwrap();
    let steps = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).zip(1..);
    let steps: Vec<_> =
        steps.filter(|(step, _)| step["phase"] == phase && has_path(step["path"].as_str().unwrap_or(""))).collect();
    assert!(!steps.is_empty(), "{} has no phase {phase}", file.display());
    for (step, line) in steps {
        if let (Some(command), Some(recorded)) = (step["command"].as_str(), step["reply"].as_str()) {
            let mut connection = Connection::open(node.redis_address()).await;
            if let Some(database) = step.get("database") {
                assert_eq!(connection.call(&format!("SELECT {database}")).await, "+OK");
            }
            let reply = connection.call(command).await;
            assert!(
                reply_agrees(command, recorded, &reply),
                "{}:{line}: {command} has another reply {when}\nrecorded: {recorded}\n     now: {reply}",
                file.display(),
            );
            continue;
        }
        let mut client = if step["port"] == "admin" { node.admin_client() } else { node.client() };
        if let Some(id) = step["headers"]["X-Api-Id"].as_str() {
            client = client.header("x-api-id", id.as_bytes());
        }
        let (method, path) = (step["method"].as_str().unwrap(), step["path"].as_str().unwrap());
        let body = step.get("body").map_or_else(Bytes::new, |body| body.to_string().into());
        let response = client.send(method.parse().unwrap(), path, body).await.unwrap();
        let answer = if response.text().is_empty() { Value::Null } else { response.json() };
        let follows_a_denial = phase == "written" && ["/v1/events/snapshot", "/v1/events/log"].contains(&path);
        let recorded = step["answer"].clone();
        let recorded =
            if follows_a_denial && release.ends_with("0.4.0") { with_event_of_the_denial(recorded) } else { recorded };
        assert!(
            step["status"] == response.status && agrees(&recorded, &answer),
            "{}:{line}: {method} {path} has another answer {when}\nrecorded: {} {recorded}\n     now: {} {}",
            file.display(),
            step["status"],
            response.status,
            response.text(),
        );
    }
}

/// The variables that make the wall clock of a process begin at `date`.
pub fn clock(cluster: &Cluster, date: u64) -> [(&'static str, String); 2] {
    [("LD_PRELOAD", cluster.dir().join("wall_clock.so").display().to_string()), ("WALL_CLOCK_START", date.to_string())]
}

/// Builds the library that [`clock`] preloads.
pub fn build_clock(cluster: &Cluster) {
    let (source, library) = (repository_path("tests/releases/wall_clock.c"), cluster.dir().join("wall_clock.so"));
    let compiled = Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([library, source]).arg("-ldl").status();
    assert!(compiled.unwrap().success());
}

/// One node that has not started yet. Its wall clock shows `date` at each start, whichever day it really is.
async fn cluster_at(date: u64) -> Cluster {
    let cluster = ClusterBuilder::new(1).redis().build().await;
    build_clock(&cluster);
    for (name, value) in clock(&cluster, date) {
        cluster.node(0).set(name, value);
    }
    cluster
}

/// Starts the node, and waits until it has applied its whole log.
async fn start(node: &Node) {
    node.start();
    node.wait_until_ready().await;
    eventually(TIMEOUT, "the node leads", async || node.client().check("nobody").await).await;
}

/// The same for data with calendar windows and expiries, whose answers need the date.
async fn start_with_date(node: &Node) {
    start(node).await;
    date(node).await;
}

async fn wait_for_the_latest_level(node: &Node) {
    eventually(TIMEOUT, "the cluster has the latest feature level", async || {
        let status: Value = node.client().get("/v1/cluster").await.map_err(|error| error.to_string())?.json();
        if status["featureLevel"] == LATEST { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

async fn log_index(node: &Node, name: &str) -> Result<u64, String> {
    Ok(node.client().stats().await?[name].parse().unwrap())
}

/// Makes the node write a snapshot that includes the entry `applied`, as it does when it is low on disk space.
async fn write_snapshot(node: &Node, applied: u64) {
    node.stop().await;
    node.set("DISK_RESERVE", "1000000GiB");
    node.start();
    eventually(TIMEOUT, "the snapshot includes the writes", async || {
        match log_index(node, "last_snapshot_index").await? {
            index if index >= applied => Ok(()),
            index => Err(format!("it ends at entry {index} of {applied}")),
        }
    })
    .await;
    node.kill();
    node.unset("DISK_RESERVE");
}

async fn open_write_and_restart(release: &Path) {
    let cluster = cluster_at(DATE).await;
    let node = cluster.node(0);
    copy_folder(&release.join("data"), node.data_dir());
    // Older data gets a date only with a higher feature level, and must give its answers before that too.
    let has_date = releases_since_0_3().any(|dated| dated == release);
    let start = async |node| if has_date { start_with_date(node).await } else { start(node).await };
    start(node).await;
    replay(node, release, "opened", "after the first start", |_| true).await;
    if release.ends_with("0.4.0") {
        // The events of its writes depend on the level.
        wait_for_the_latest_level(node).await;
        replay(node, release, "opened", "at the latest feature level", |path| path.starts_with("/v1/events")).await;
    }
    replay(node, release, "write", "after the first start", |_| true).await;

    // Locks need feature level 2, so from here on the state of 0.1.0 is converted.
    let lock = json!({"domain": "today", "owner": "a", "ttl": "24h"});
    eventually(TIMEOUT, "the feature level allows locks", async || {
        let response = node.client().post("/v1/locks/new", &lock).await.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(response.text()) }
    })
    .await;
    replay(node, release, "written", "after the writes", |_| true).await;
    let applied = log_index(node, "applied_index").await.unwrap();

    node.kill();
    start(node).await;
    replay(node, release, "written", "after a restart from the release's snapshot", |_| true).await;

    write_snapshot(node, applied).await;
    start(node).await;
    replay(node, release, "written", "after a restart from this version's snapshot", |_| true).await;
}

#[tokio::test]
async fn data_of_each_release_gives_its_answers_and_accepts_writes() {
    for release in releases() {
        open_write_and_restart(&release).await;
    }
}

#[tokio::test]
async fn data_opened_ten_days_later_loses_only_what_ended_by_then() {
    for release in releases_since_0_3() {
        let cluster = cluster_at(LATER_DATE).await;
        let node = cluster.node(0);
        copy_folder(&release.join("data"), node.data_dir());
        start_with_date(node).await;
        replay(node, &release, "later", "ten days later", |_| true).await;
    }
}

#[tokio::test]
async fn backup_of_each_release_is_restored_and_gives_its_answers() {
    for release in releases_since_0_3() {
        let cluster = cluster_at(DATE).await;
        let node = cluster.node(0);
        let restore = Invocation::of(&format!("restore - --members 1 --data-dir {}", node.data_dir().display()));
        let file = fs::read(release.join("state.backup")).unwrap();
        // A restore ends the locks and reservations whose time has passed since the backup.
        restore.variables(&clock(&cluster, DATE)).input(&file).text().await;
        start_with_date(node).await;
        replay(node, &release, "restored", "after a restore", |_| true).await;
    }
}

#[test]
fn reply_may_count_down_but_not_change_otherwise() {
    assert!(reply_agrees("TTL a", ":86400", ":86390"));
    assert!(reply_agrees("CL.THROTTLE a 9 1 86400", "*5 :0 :10 :9 :-1 :86400", "*5 :0 :10 :9 :-1 :86390"));
    for (command, recorded, actual) in [
        ("TTL a", ":86400", ":60000"),
        ("TTL a", ":-1", ":-2"),
        ("INCR a", ":86400", ":86390"),
        ("GET a", "$2 42", "$2"),
        ("CL.THROTTLE a 9 1 86400", "*5 :0 :10 :9 :-1 :86400", "*5 :0 :10 :8 :-1 :86400"),
    ] {
        assert!(!reply_agrees(command, recorded, actual), "{command}: {actual}");
    }
}

#[test]
fn answer_may_gain_fields_and_count_down_but_not_change_otherwise() {
    let recorded = json!({"limits": [{"remaining": 7, "resetSeconds": 86_400}]});
    assert!(agrees(&recorded, &json!({"limits": [{"remaining": 7, "resetSeconds": 86_390, "new": 1}]})));
    for limits in [
        json!([{"remaining": 8, "resetSeconds": 86_400}]),
        json!([{"remaining": 7, "resetSeconds": 60}]),
        json!([{"remaining": 7}]),
        json!([]),
    ] {
        assert!(!agrees(&recorded, &json!({"limits": limits})), "{limits}");
    }
}
