//! Backups in storages that differ from the S3 server of `faults`: strict, overloaded, slow, or behind a proxy. A mock on
//! the node's loopback address takes their place, and that of every service that issues credentials.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures::stream;
use quorate_harness::backups::{Invocation, charge_thousands, paid_cluster};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, pause};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::Notify;

const PORT: u16 = 21700;

/// It has Object Lock and no `POST ?delete`.
#[derive(Default)]
struct Storage {
    /// How long it answers `SlowDown`, from the first request on.
    overloaded: Duration,
    /// How long the first part of an upload takes.
    first_part: Duration,
    stalls_lists: bool,
    first_request: OnceLock<Instant>,
    listed: Notify,
    objects: Mutex<BTreeMap<String, Bytes>>,
    parts: Mutex<Vec<Bytes>>,
    issued_credentials: Mutex<usize>,
}

async fn respond(State(storage): State<Arc<Storage>>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let body = to_bytes(body, 16 << 20).await.unwrap();
    let (key, query) = (head.uri.path().trim_start_matches("/backups/").to_owned(), head.uri.query().unwrap_or(""));
    let is_signed = |name| head.headers["authorization"].to_str().unwrap().contains(name);
    if key == "/credentials" {
        *storage.issued_credentials.lock().unwrap() += 1;
        return r#"{"AccessKeyId":"a","SecretAccessKey":"b","Token":"c","Expiration":"2200-01-01T00:00:00Z"}"#
            .into_response();
    }
    if storage.first_request.get_or_init(Instant::now).elapsed() < storage.overloaded {
        return (StatusCode::SERVICE_UNAVAILABLE, "<Error><Code>SlowDown</Code></Error>").into_response();
    }
    if query.contains("partNumber=1&") {
        pause(storage.first_part).await;
    }
    let (mut objects, mut parts) = (storage.objects.lock().unwrap(), storage.parts.lock().unwrap());
    let body = match head.method.as_str() {
        "PUT" if !is_signed("content-md5") || is_signed("x-amz-checksum") => {
            return StatusCode::BAD_REQUEST.into_response();
        }
        "PUT" if query.contains("partNumber") => {
            parts.push(body);
            Body::empty()
        }
        "PUT" => {
            objects.insert(key, body);
            Body::empty()
        }
        "POST" if query.starts_with("uploads") => "<R><UploadId>u</UploadId></R>".into(),
        "POST" if query.starts_with("uploadId") => {
            objects.insert(key, std::mem::take(&mut *parts).concat().into());
            "<R><ETag>e</ETag></R>".into()
        }
        "GET" if query.contains("list-type") && storage.stalls_lists => {
            storage.listed.notify_one();
            Body::from_stream(stream::pending::<Result<Bytes, Infallible>>())
        }
        "GET" if query.contains("prefix=login") => "<html><body>Sign in</body></html>".into(),
        "GET" if query.contains("list-type") => {
            let rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
            let entries: Vec<_> =
                objects.keys().map(|key| format!("<Contents><Key>{key}</Key>{rest}</Contents>")).collect();
            format!("<ListBucketResult>{}</ListBucketResult>", entries.concat()).into()
        }
        "GET" => objects[&key].clone().into(),
        "DELETE" => {
            objects.remove(&key);
            Body::empty()
        }
        _ => return StatusCode::METHOD_NOT_ALLOWED.into_response(),
    };
    ([("etag", "e"), ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT")], body).into_response()
}

struct Scene {
    cluster: Cluster,
    storage: Arc<Storage>,
    url: String,
}

impl Scene {
    async fn start(storage: Storage) -> Self {
        let (cluster, storage) = (paid_cluster(ClusterBuilder::new(1)).await, Arc::new(storage));
        let listener = TcpListener::bind((cluster.node(0).ip(), PORT)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(
            axum::serve(listener, Router::new().fallback(respond).with_state(Arc::clone(&storage))).into_future(),
        );
        Self { cluster, storage, url }
    }

    fn run(&self, arguments: &str) -> Invocation {
        let endpoints =
            ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS", "AWS_METADATA_ENDPOINT"].map(|name| (name, self.url.clone()));
        let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name, "test\n".to_owned()));
        Invocation::of(arguments).variables(&endpoints).variables(&keys)
    }

    fn backup(&self) -> Invocation {
        self.run(&format!("backup s3://backups/edge/ --keep 1 --json --server {}", self.cluster.node(0).admin()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strict_storage_that_is_overloaded_gets_backups_and_loses_old_ones() {
    let scene = Scene::start(Storage { overloaded: Duration::from_secs(2), ..Storage::default() }).await;
    scene.backup().json().await;
    let last = scene.backup().json().await;
    let files: Vec<_> = scene.storage.objects.lock().unwrap().keys().map(|key| format!("s3://backups/{key}")).collect();
    assert_eq!(files, [last["file"].as_str().unwrap()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pod_identity_is_asked_once_and_a_virtual_host_gets_no_bucket_in_the_path() {
    let scene = Scene::start(Storage::default()).await;
    let token = scene.cluster.dir().join("token");
    std::fs::write(&token, "token").unwrap();
    let variables = [
        ("AWS_ACCESS_KEY_ID", String::new()),
        ("AWS_SECRET_ACCESS_KEY", String::new()),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{}/credentials", scene.url)),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.display().to_string()),
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true".to_owned()),
    ];
    let backup = format!("backup s3://backups/file --server {}", scene.cluster.node(0).admin());
    scene.run(&backup).variables(&variables).text().await;
    assert_eq!(scene.storage.objects.lock().unwrap().keys().collect::<Vec<_>>(), ["/file"]);
    assert_eq!(*scene.storage.issued_credentials.lock().unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn page_that_is_no_list_is_not_taken_for_an_empty_directory() {
    let scene = Scene::start(Storage::default()).await;
    let restore =
        |prefix| scene.run(&format!("restore s3://backups/{prefix}/ --optional --members 1 --data-dir unused"));
    restore("empty").fails(3, "has no backup").await;
    restore("login").fails(1, "no list of a bucket").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn listing_stalls_a_signal_ends_the_command() {
    let scene = Scene::start(Storage { stalls_lists: true, ..Storage::default() }).await;
    for signal in [Signal::INT, Signal::TERM] {
        let (code, error) = scene.backup().stopped(scene.storage.listed.notified(), signal).await;
        assert!(code == Some(1) && error.contains("older ones remain: stopped by a signal"), "{code:?} {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn https_goes_through_the_proxy_unless_the_host_is_excluded() {
    let scene = Scene::start(Storage::default()).await;
    let ip = scene.cluster.node(0).ip();
    let proxy = TcpListener::bind((ip, PORT + 1)).await.unwrap();
    let (endpoint, address) = (scene.url.replace("http:", "https:"), proxy.local_addr().unwrap());
    let variables = [("AWS_ENDPOINT_URL", endpoint), ("HTTPS_PROXY", format!("http://user:p%40ss@{address}"))];
    let tunnel = async move {
        let (mut client, mut head) = (BufReader::new(proxy.accept().await.unwrap().0), String::new());
        while client.read_line(&mut head).await.unwrap() > 2 {}
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        (head, client.read_u8().await.unwrap())
    };
    let (tunnel, ()) = tokio::join!(
        tokio::time::timeout(TIMEOUT, tunnel),
        scene.backup().variables(&variables).fails(1, "(through the proxy http://127.")
    );
    let (head, first_byte) = tunnel.unwrap();
    assert!(head.starts_with(&format!("CONNECT {ip}:{PORT} ")) && head.contains("Basic dXNlcjpwQHNz"), "{head}");
    assert_eq!(first_byte, 22, "a TLS handshake follows");
    // The mock answers the handshake without TLS.
    scene.backup().variables(&variables).variables(&[("no_proxy", ip.to_string())]).fails(1, "corrupt message").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute; `.ci/run all` runs it"]
async fn nightly_part_takes_longer_than_the_node_waits_the_backup_is_complete() {
    let scene = Scene::start(Storage { first_part: Duration::from_secs(50), ..Storage::default() }).await;
    charge_thousands(scene.cluster.node(0), 600).await;
    let saved = scene.backup().json().await;
    assert!(saved["bytes"].as_u64() > Some(24 << 20), "more than a part and the buffers of the sockets: {saved}");
    assert_eq!(scene.run("inspect s3://backups/edge/ --json").json().await["checksum"], saved["checksum"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute; `.ci/run all` runs it"]
async fn nightly_listing_stalls_the_command_gives_up() {
    let scene = Scene::start(Storage { stalls_lists: true, ..Storage::default() }).await;
    let failure = scene.backup().fails(1, "nothing has arrived for 60s");
    tokio::time::timeout(Duration::from_mins(2), failure).await.unwrap();
}
