//! Replays the access logs of real gateways. The replay must deny what the cluster behind them has denied.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, binary, eventually};
use quorate_harness::gateways::{Backend, Gateway};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;

use super::binding_authorize::put_binding;

const USER_AGENT: &str = r#"probe/1 ("é"; a\z)"#;
/// Five paths. `NAME` gives each gateway its own counters, and `LONG` stands for more bytes than an entry holds.
const TARGETS: [&str; 9] = [
    "/logged/NAME",
    "/logged/NAME?a=/b",
    "http://example.com/logged/NAME",
    "/logged/NAME/a%20b",
    "/logged/NAME/a%20b?c",
    "/logged/NAME/A%20b",
    "/logged/NAME/LONG1LONG",
    "/logged/NAME/LONG2LONG",
    "/logged/NAME/LONG2LONG",
];

fn once_per_path(conditions: &Value) -> Value {
    let mut once = policy("once", "", &json!([]));
    once["spec"] = json!({"domain": "edge", "match": conditions, "countBy": ["path"], "limits": [limit("SlidingWindow", 1, "1h")]});
    once
}

fn log_file(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.dir().join(format!("{name}.access"))
}

async fn nginx(cluster: &Cluster, backend: &Backend) -> Gateway {
    let log = format!("access_log {};", log_file(cluster, "nginx").display());
    // On a busy machine, a retry would charge twice.
    let changes = [
        ("access_log off;", log.as_str()),
        ("connect_timeout 500ms", "connect_timeout 30s"),
        ("read_timeout 3s", "read_timeout 30s"),
    ];
    Gateway::nginx(cluster, 0, "nginx-binding.conf", backend, &cluster.addresses(), &changes).await
}

/// With the fields of Envoy Gateway's default format that a replay reads, and some that it must not confuse with them.
async fn envoy(cluster: &Cluster, backend: &Backend) -> Gateway {
    let format = json!({
        "start_time": "%START_TIME%",
        "method": "%REQ(:METHOD)%",
        "x-envoy-origin-path": "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%",
        "response_code": "%RESPONSE_CODE%",
        "x-forwarded-for": "%REQ(X-FORWARDED-FOR)%",
        "user-agent": "%REQ(USER-AGENT)%",
        ":authority": "%REQ(:AUTHORITY)%",
        "upstream_host": "%UPSTREAM_HOST%",
        "downstream_local_address": "%DOWNSTREAM_LOCAL_ADDRESS%",
        "downstream_remote_address": "%DOWNSTREAM_REMOTE_ADDRESS%",
    });
    let config = json!({"@type": "type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog",
        "path": log_file(cluster, "envoy"), "log_format": {"json_format": format}});
    let log = format!("stat_prefix: public\n{:10}access_log: [{{name: file, typed_config: {config}}}]", "");
    let changes = [("stat_prefix: public", log.as_str()), ("timeout: 2.5s", "timeout: 30s")];
    Gateway::envoy(cluster, 0, "envoy-ext-authz.yaml", backend, &cluster.addresses(), &changes).await
}

async fn traefik(cluster: &Cluster, backend: &Backend, number: u8, format: &str) -> Gateway {
    let flags = [
        &format!("--accessLog.filePath={}", log_file(cluster, &format!("traefik-{format}")).display()),
        &format!("--accessLog.format={format}"),
        "--accessLog.fields.headers.names.User-Agent=keep",
        "--entryPoints.quorate.observability.accessLogs=false",
    ];
    let patient = [("500ms, responseHeaderTimeout: 3s", "30s, responseHeaderTimeout: 30s")];
    Gateway::traefik_with_flags(cluster, number, "traefik.yaml", backend, &cluster.addresses(), &patient, &flags).await
}

/// Returns the status. An HTTP library would refuse or repair some of the requests.
async fn send(cluster: &Cluster, gateway: &Gateway, first_line: &str) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((cluster.spare_address(101), 0).into()).unwrap();
    let mut stream = socket.connect(gateway.address).await.unwrap();
    let headers = format!("Host: Example.com:80\r\nUser-Agent: {USER_AGENT}\r\nConnection: close");
    stream.write_all(format!("{first_line}\r\n{headers}\r\n\r\n").as_bytes()).await.unwrap();
    let mut start = [0; "HTTP/1.1 200".len()];
    tokio::time::timeout(TIMEOUT, stream.read_exact(&mut start)).await.unwrap().unwrap();
    String::from_utf8_lossy(&start["HTTP/1.1 ".len()..]).into_owned()
}

fn replay(log: &Path, policy: &Value) -> Value {
    let file = log.with_extension("json");
    fs::write(&file, policy.to_string()).unwrap();
    let output =
        Command::new(binary()).args(["replay", "-o", "json", "-f"]).arg(file).arg("--log").arg(log).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_of_each_gateways_log_denies_what_the_cluster_denied() {
    let prefix = json!({"key": "path", "prefix": "/logged/"});
    let builder = ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", "path=uri");
    let cluster = dated_cluster(builder, &[once_per_path(&json!([prefix]))]).await;
    put_binding(&cluster, "").await;
    let backend = Backend::start(&cluster).await;
    for (name, gateway) in [
        ("nginx", nginx(&cluster, &backend).await),
        ("envoy", envoy(&cluster, &backend).await),
        ("traefik-json", traefik(&cluster, &backend, 0, "json").await),
        ("traefik-common", traefik(&cluster, &backend, 1, "common").await),
    ] {
        assert_eq!(send(&cluster, &gateway, "\x01\x02\x03").await, "400", "{name}");
        let junk_lines = usize::from(!name.starts_with("traefik"));
        let mut statuses = Vec::new();
        for target in TARGETS {
            let target = target.replace("NAME", name).replace("LONG", &"x".repeat(600));
            statuses.push(send(&cluster, &gateway, &format!("DELETE {target} HTTP/1.1")).await);
        }
        assert_eq!(statuses.join(" "), "200 429 429 200 429 200 200 200 429", "{name}");

        let log = log_file(&cluster, name);
        let text = eventually(TIMEOUT, "the gateway has logged all requests", async || {
            let text = fs::read_to_string(&log).unwrap();
            let has_all =
                text.matches("DELETE").count() == TARGETS.len() && text.lines().count() >= TARGETS.len() + junk_lines;
            if has_all && text.ends_with('\n') { Ok(text) } else { Err(text) }
        })
        .await;
        // The replay denies nothing unless it reads all of these correctly.
        let mut conditions = vec![
            prefix.clone(),
            json!({"key": "remote_address", "exact": cluster.spare_address(101)}),
            json!({"key": "method", "exact": "DELETE"}),
            json!({"key": "user_agent", "exact": USER_AGENT}),
        ];
        conditions.extend(text.starts_with('{').then(|| json!({"key": "host", "exact": "example.com"})));
        let report = replay(&log, &once_per_path(&conditions.into()));
        let found = [&report["denied"], &report["limits"][0]["clients"], &report["unreadable"]];
        assert_eq!(found, [4, 5, junk_lines], "{name}: {report}\n{text}");
    }
}
