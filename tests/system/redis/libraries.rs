//! Each client library connects and counts: with its default settings, and with a token over TLS.
//!
//! All run the same commands on a new key, with the library's own methods, and print a line for each step:
//!
//! 1. `INCR`;
//! 2. a pipeline of `INCRBY 5` and `EXPIRE`;
//! 3. a transaction of `INCR` and `EXPIRE NX`;
//! 4. `EVAL`, which must fail with a reply;
//! 5. `MGET` of the key and a missing one.

use std::process::Stdio;

use quorate_harness::cluster::{ClusterBuilder, TIMEOUT};
use quorate_harness::files::repository_path;
use redis::{Commands as _, TlsCertificates};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::{SecuredNode, start_cluster, tool};

const EXPECTED: &str = "1\n6 true\n7 false\nrefused\n7 true\n";

/// Where a client connects, and the key that it counts in.
#[derive(Clone, Debug)]
struct Target {
    url: String,
    key: &'static str,
    ca: Option<String>,
}

/// `run` returns what the client has printed, or its error.
async fn assert_counts(expected: &str, run: impl AsyncFn(Target) -> Result<String, String>) {
    let plain = start_cluster(ClusterBuilder::new(1)).await;
    let url = format!("redis://{}", plain.node(0).redis_address());
    assert_eq!(run(Target { url, key: "plain", ca: None }).await.as_deref(), Ok(expected));
    // What a library probes for when it connects must not fire the alert.
    let refused = plain.node(0).client().metric(r#"quorate_resp_unsupported_total{feature="command"}"#).await;
    assert_eq!(refused, Ok(0));
    drop(plain);

    let SecuredNode { cluster: _cluster, address, token, ca } = SecuredNode::start().await;
    let target = |user: &str, key| Target { url: format!("rediss://{user}@{address}"), key, ca: Some(ca.clone()) };
    let refused = run(target("counter:wrong", "named")).await.unwrap_or_else(|error| error);
    // redis-py and redis-rs replace the node's words with their own.
    assert!(["WRONGPASS", "Authentication"].iter().any(|word| refused.contains(word)), "{refused}");
    assert_eq!(run(target(&format!("counter:{token}"), "named")).await.as_deref(), Ok(expected));
    assert_eq!(run(target(&format!("default:{token}"), "default")).await.as_deref(), Ok(expected));
}

pub async fn output(command: &mut Command, input: &str) -> Result<String, String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().expect("run these tests with `make test-redis`");
    // A client that is refused may exit before it reads.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes()).await;
    let output = tokio::time::timeout(TIMEOUT * 2, child.wait_with_output()).await.expect("the client exits").unwrap();
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    // A warning is a failure too: users would see it at every start.
    if output.status.success() && errors.is_empty() { Ok(printed) } else { Err(printed + &errors) }
}

async fn run_program(command: &mut Command, target: Target) -> Result<String, String> {
    let printed = output(command.arg(target.url).arg(target.key).args(target.ca), "").await?;
    Ok(printed.to_lowercase())
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_py_counts() {
    assert_counts(EXPECTED, async |target| {
        let script = repository_path("tests/system/redis/clients/redis_py.py");
        run_program(Command::new("python3").env("PYTHONPATH", tool("redis-py")).arg(script), target).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn go_redis_counts() {
    assert_counts(EXPECTED, async |target| run_program(&mut Command::new(tool("bin/go-redis")), target).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ioredis_counts() {
    assert_counts(EXPECTED, async |target| {
        let script = repository_path("tests/system/redis/clients/ioredis.cjs");
        run_program(Command::new("node").env("NODE_PATH", tool("ioredis/node_modules")).arg(script), target).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_rs_counts() {
    assert_counts(EXPECTED, async |target| {
        let counting = tokio::task::spawn_blocking(|| run_redis_rs(target));
        let printed = tokio::time::timeout(TIMEOUT, counting).await.expect("the client returns").unwrap();
        printed.map_err(|error| error.to_string())
    })
    .await;
}

fn run_redis_rs(Target { url, key, ca }: Target) -> redis::RedisResult<String> {
    let client = match ca {
        Some(ca) => {
            let certificates = TlsCertificates { client_tls: None, root_cert: Some(std::fs::read(ca)?) };
            redis::Client::build_with_tls(url, certificates)?
        }
        None => redis::Client::open(url)?,
    };
    let mut connection = client.get_connection()?;
    let first: i64 = connection.incr(key, 1)?;
    let (second, is_set): (i64, bool) = redis::pipe().incr(key, 5).expire(key, 3600).query(&mut connection)?;
    let (third, is_set_again): (i64, bool) =
        redis::pipe().atomic().incr(key, 1).cmd("EXPIRE").arg((key, 3600, "NX")).query(&mut connection)?;
    let script = redis::cmd("EVAL").arg(("return 1", 0)).exec(&mut connection);
    let script = if script.is_err_and(|error| error.code().is_some()) { "refused" } else { "not refused" };
    let (value, missing): (i64, Option<i64>) = connection.mget(&[key, "missing"])?;
    Ok(format!("{first}\n{second} {is_set}\n{third} {is_set_again}\n{script}\n{value} {}\n", missing.is_none()))
}

/// It sends one command at a time, and has no pipelines.
#[tokio::test(flavor = "multi_thread")]
async fn redis_cli_counts() {
    assert_counts("1\n6\n1\n\"OK\"\n\"QUEUED\"\n\"QUEUED\"\n7,0\n\"7\",NULL\n", async |Target { url, key, ca }| {
        let mut command = Command::new("redis-cli");
        command.args(["--no-auth-warning", "--csv", "-u", &url]).args(ca.iter().flat_map(|ca| ["--cacert", ca]));
        let lines = "INCR k\nINCRBY k 5\nEXPIRE k 3600\nMULTI\nINCR k\nEXPIRE k 3600 NX\nEXEC\nMGET k missing\n";
        output(&mut command, &lines.replace('k', key)).await
    })
    .await;
}
