//! Sends many spellings of one path through real gateways to real routers. Its template must count each that reaches the handler.

use std::net::SocketAddr;
use std::process::Command;

use futures::future::join_all;
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, figure};
use quorate_harness::files::{repository_path, repository_text};
use quorate_harness::gateways::{Backend, Gateway, program_path};
use quorate_harness::overrides::dated_cluster;
use quorate_harness::server::Server;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::binding_authorize::put_binding;

/// Only the handlers in `routers` return this status.
const HANDLED: u16 = 202;
const SEPARATORS: &str = r"// %2F \ %5c /./ /x/../ ;a/";
/// The pieces of the path, each with its other spellings. `LONG` stands for more bytes than an entry holds.
const PIECES: [(&str, &str); 7] = [
    ("/", r"// /./ /../ /x/../ /x//../ /x/%2e%2e/ /a%2Fb/../ /%2F /\ //a@localhost/ http://localhost/"),
    ("users", "USERS %75sers %2575sers"),
    ("/", SEPARATORS),
    ("1", r#". .. %2e%2E ..; ; a%2Fb %2F ..%2F \ a\b %5C a#b # %23 %3F %20 %0A %00 %ff % é " * a&uri=x LONG"#),
    ("/", SEPARATORS),
    ("export", "Export %65xport"),
    ("", "/ // /. /x/.. ? ?a=/b ?LONG # #/x #?a ;a %0A %0D %20 %2F \\ \u{a0} .json"),
];

/// All that differ in one piece, and some that differ in two. With `NIGHTLY`, all of the latter.
fn spellings() -> Vec<String> {
    let changes = (0..PIECES.len()).flat_map(|at| PIECES[at].1.split(' ').map(move |text| (at, text)));
    let spell = |changes: [(usize, &'static str); 2]| {
        let mut pieces = PIECES.map(|(usual, _)| usual);
        for (at, text) in changes {
            pieces[at] = text;
        }
        pieces.concat().replace("LONG", &"x".repeat(3000))
    };
    let pairs = changes.clone().flat_map(|one| changes.clone().map(move |other| [one, other]));
    let step = if std::env::var_os("NIGHTLY").is_some_and(|value| value == "1") { 1 } else { 61 };
    let pairs = pairs.filter(|[one, other]| one.0 < other.0).step_by(step);
    changes.clone().map(|one| [one, one]).chain(pairs).map(spell).collect()
}

/// Without an HTTP library, which would refuse or repair many spellings. `None` if the gateway just closes the connection.
async fn status(gateway: &Gateway, client: &str, path: &str) -> Option<u16> {
    let mut stream = BufReader::new(TcpStream::connect(gateway.address).await.unwrap());
    let head = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nX-Client-Id: {client}\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut line = String::new();
    tokio::time::timeout(TIMEOUT, stream.read_line(&mut line)).await.unwrap().ok()?;
    line.split(' ').nth(1)?.parse().ok()
}

/// The spellings that reach the handler, but that the template does not deny to a client without quota.
async fn misses(name: String, gateway: &Gateway, spellings: &[String]) -> Vec<String> {
    assert_eq!(status(gateway, "limited", "/users/1/other").await, Some(404), "{name}");
    let mut handled = 0;
    let mut misses = Vec::new();
    for path in spellings {
        if status(gateway, "free", path).await == Some(HANDLED) {
            handled += 1;
            let status = status(gateway, "limited", path).await;
            misses.extend((status != Some(429)).then(|| format!("{name}: {status:?} for {path:.60}")));
        }
    }
    assert!(handled >= 10, "{name}: only {handled} spellings reach the handler");
    figure(&format!(
        "{name}: {handled} of {} spellings reach the handler, {} uncounted",
        spellings.len(),
        misses.len()
    ));
    misses
}

async fn gateways(cluster: &Cluster, router: SocketAddr) -> [(&'static str, Gateway); 5] {
    // The router has the address of this backend, and another port.
    let backend = Backend::start(cluster).await;
    let port = format!("port_value: {}", router.port());
    let envoy_to_router = ("port_value: 8000", port.as_str());
    let addresses = [backend.address, router].map(|address| address.to_string());
    let to_router = [(addresses[0].as_str(), addresses[1].as_str())];
    let guide = repository_text("docs/guides/envoy.md");
    let action = guide.lines().find(|line| line.contains("descriptor_key: path")).unwrap().trim();
    let actions = format!("- actions:\n{:20}{action}", "");
    let with_path = [envoy_to_router, ("- actions:", &actions)];
    let with_binding = [envoy_to_router, ("value: default/api", "value: default/web")];
    let grpc = [cluster.node(0).grpc()];
    let data = cluster.addresses();
    [
        ("RLS", Gateway::envoy(cluster, 0, "envoy-rate-limit-service.yaml", &backend, &grpc, &with_path).await),
        ("ext_authz", Gateway::envoy(cluster, 1, "envoy-ext-authz.yaml", &backend, &data, &[envoy_to_router]).await),
        ("ext_proc", Gateway::envoy(cluster, 2, "envoy-token-budget.yaml", &backend, &grpc, &with_binding).await),
        ("nginx", Gateway::nginx(cluster, 0, "nginx-binding.conf", &backend, &data, &to_router).await),
        ("Traefik", Gateway::traefik(cluster, 0, &backend, &data, &to_router).await),
    ]
}

fn routers() -> [(&'static str, Command); 3] {
    let folder = repository_path("tests/system/doors/routers");
    let mut express = Command::new("node");
    express.arg(folder.join("express_app.cjs")).env("NODE_PATH", repository_path("client/typescript/node_modules"));
    let mut starlette = Command::new("python3");
    starlette.arg(folder.join("starlette_app.py")).env("PYTHONPATH", program_path("STARLETTE_DIR"));
    [("Express", express), ("Starlette", starlette), ("Go", Command::new(program_path("GO_MUX_BIN")))]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_spelling_that_reaches_a_handler_is_counted_by_its_template() {
    let mut exports = policy("exports", "limited", &json!([limit("FixedWindow", 0, "1h")]));
    exports["spec"]["domain"] = json!("edge");
    exports["spec"]["match"].as_array_mut().unwrap().push(json!({"key": "path", "template": "/users/{id}/export"}));
    let builder = ClusterBuilder::new(1).set("AUTHORIZE_DESCRIPTORS", "client_id=header:X-Client-Id,path=uri");
    let cluster = dated_cluster(builder, &[exports]).await;
    put_binding(&cluster, "").await;
    let address = SocketAddr::from((cluster.spare_address(100), 8001));
    let gateways = gateways(&cluster, address).await;
    let spellings = spellings();
    let mut all = Vec::new();
    // The routers take turns at one address, so that each gateway starts only once.
    for (router, mut command) in routers() {
        command.args([address.ip().to_string(), address.port().to_string()]);
        let _server = Server::start(command, address, cluster.dir().join(format!("{router}.log"))).await;
        let each = gateways.iter().map(|(name, gateway)| misses(format!("{name} to {router}"), gateway, &spellings));
        all.extend(join_all(each).await.concat());
        for (name, gateway) in &gateways {
            let too_long = status(gateway, "free", &format!("/users/{}/export", "x".repeat(8192))).await;
            assert_eq!(too_long, Some(if *name == "nginx" { 414 } else { 429 }), "{name}");
        }
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
    for (name, gateway) in &gateways {
        let denied = gateway.client("limited").get("/users/1/export").await.unwrap();
        assert_eq!((denied.status, denied.header("x-should-retry")), (429, "false"), "{name}");
    }
}
