//! Misuse of the APIs: connections that are idle, slow or never read, too many connections, and requests beyond every
//! bound. All other clients are served.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_harness::client::{Outcome, limit, open_connection, policy};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually, figure, pause};
use quorate_harness::load::Load;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const IDLE: usize = 10_000;
const SLOW: usize = 1_000;
/// The slow connections are of three kinds, by what is slow.
const HEAD: usize = 0;
const BODY: usize = 1;
const READER: usize = 2;
/// How long the other clients are observed while these connections are open.
const OBSERVATION_TIME: Duration = Duration::from_secs(20);
/// The maximum memory for a connection: a head that is being read and a response that is being written, 16 KiB each
/// here, and its task.
const CONNECTION_BYTES_MAX: u64 = 40 << 10;

/// This process needs as many sockets as its nodes.
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    assert!(files > (IDLE + SLOW + 1000) as u64, "this test needs more than {files} open files: raise `ulimit -Hn`");
}

async fn start(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.exclusive().start().await;
    let policy = policy("door", "door-", &json!([limit("FixedWindow", 100_000_000, "24h")]));
    cluster.node(0).admin_client().put_policy(&policy).await.unwrap();
    cluster
}

async fn open_idle_connections(target: SocketAddr, count: usize) -> Vec<TcpStream> {
    let mut opening = JoinSet::new();
    for _ in 0..100 {
        opening.spawn(async move {
            let mut streams = vec![];
            for _ in 0..count / 100 {
                streams.push(open_connection(target).await.expect("the node accepts the connection"));
            }
            streams
        });
    }
    opening.join_all().await.into_iter().flatten().collect()
}

/// Sends one byte per second until the node closes the connection. Returns the node's response.
async fn send_slowly(target: SocketAddr, head: &'static str, byte: u8) -> String {
    let mut stream = TcpStream::connect(target).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut response = vec![];
    loop {
        let mut piece = [0; 512];
        match tokio::time::timeout(Duration::from_secs(1), stream.read(&mut piece)).await {
            Ok(Ok(0) | Err(_)) => return String::from_utf8_lossy(&response).into_owned(),
            Ok(Ok(read)) => response.extend_from_slice(&piece[..read]),
            // A broken connection shows in the next read.
            Err(_) => drop(stream.write_all(&[byte]).await),
        }
    }
}

/// Requests a large document many times in a row, and reads one byte per second. Returns when and why the connection
/// ended.
async fn read_slowly(target: SocketAddr) -> String {
    let started = Instant::now();
    let mut stream = TcpStream::connect(target).await.unwrap();
    for _ in 0..20 {
        stream.write_all(b"GET /openapi.json HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
    }
    for read in 0.. {
        if let Err(error) = stream.read_exact(&mut [0]).await {
            return format!("after {:.1?} and {read} bytes: {error}", started.elapsed());
        }
        pause(Duration::from_secs(1)).await;
    }
    unreachable!("the loop has no end");
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_idle_and_slow_connections_other_clients_are_served() {
    raise_open_files();
    let cluster = start(ClusterBuilder::new(3)).await;
    let leader = cluster.leader().await;
    let (node, target) = (cluster.node(leader), cluster.node(leader).data());
    let before = node.resident_bytes();
    let idle_connections = open_idle_connections(target, IDLE).await;
    let mut slow = JoinSet::new();
    for number in 0..SLOW {
        slow.spawn(async move {
            let kind = number % 3;
            let post = "POST /v1/check HTTP/1.1\r\nhost: n\r\ncontent-length: 900\r\n\r\n";
            let response = match kind {
                HEAD => send_slowly(target, "POST /v1/check HTTP/1.1\r\nhost: n\r\nx: ", b'a').await,
                BODY => send_slowly(target, post, b' ').await,
                _ => read_slowly(target).await,
            };
            (kind, response)
        });
    }
    let running = Load { connections: 32, ..Load::increments(vec![target], "door-others") }.paced().start();
    let started = Instant::now();
    let mut responses = vec![];
    while let Ok(Some(response)) =
        tokio::time::timeout(OBSERVATION_TIME.saturating_sub(started.elapsed()), slow.join_next()).await
    {
        responses.push(response.unwrap());
    }
    let during = node.resident_bytes();
    let history = running.stop().await;
    let failed = history.count(Outcome::Failed) + history.count(Outcome::Unavailable);
    assert_eq!(failed, 0, "{:?}", history.errors());
    let closed =
        |expected: usize| responses.iter().filter(move |(kind, _)| *kind == expected).map(|(_, response)| response);
    let timed_out = closed(BODY).filter(|response| response.starts_with("HTTP/1.1 408 ")).count();
    assert_eq!(timed_out, (SLOW + 1) / 3, "every slow body gets status 408");
    assert_eq!(closed(HEAD).count(), SLOW / 3 + 1, "every connection with a slow head is closed");
    let closed_readers = closed(READER).collect::<Vec<_>>();
    assert_eq!(cluster.leader().await, leader);

    // The idle connections are still open and usable.
    let mut idle_connection = idle_connections.into_iter().next().unwrap();
    idle_connection.write_all(b"GET /nothing HTTP/1.1\r\nhost: n\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    idle_connection.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("HTTP/1.1 404 "), "{response}");

    let grown = during.saturating_sub(before);
    let requests = history.records.len();
    figure(&format!(
        "{IDLE} idle and {SLOW} slow connections to the leader: {requests} other requests in {OBSERVATION_TIME:?}, \
         none failed; {} slow readers closed (the first {:?}, the last {:?}); memory grew from {} MiB to {} MiB, {} \
         KiB per connection",
        closed_readers.len(),
        closed_readers.first(),
        closed_readers.last(),
        before >> 20,
        during >> 20,
        (grown / (IDLE + SLOW) as u64) >> 10,
    ));
    assert!(grown < (IDLE + SLOW) as u64 * CONNECTION_BYTES_MAX, "{} MiB", grown >> 20);
}

/// HTTP/2 frames that send a request on a new stream and cancel it at once (RFC 9113).
fn opened_and_reset(stream: u32) -> Vec<u8> {
    const PATH: &[u8] = b"/rate/increment?client_id=door-reset";
    const CANCEL: u32 = 8;
    let frame = |kind: u8, flags: u8, payload: &[u8]| {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
    };
    // POST and http from HPACK's table, then the path as text (RFC 7541).
    let head = [&[0x83, 0x86, 0x04, u8::try_from(PATH.len()).unwrap()], PATH].concat();
    [frame(1, 0x05, &head), frame(3, 0, &CANCEL.to_be_bytes())].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn million_http2_streams_opened_and_reset_other_clients_are_served() {
    const STREAMS: u32 = 1_000_000;
    let cluster = start(ClusterBuilder::new(1)).await;
    let (node, target) = (cluster.node(0), cluster.node(0).data());
    let others = Load { connections: 8, ..Load::increments(vec![target], "door-others") }.paced().start();
    others.wait_for_admitted(1000).await;
    let before = node.resident_bytes();
    let (mut opened, mut connections) = (0, 0);
    while opened < STREAMS {
        let (mut reading, mut writing) = TcpStream::connect(target).await.unwrap().into_split();
        let responses = tokio::spawn(async move { tokio::io::copy(&mut reading, &mut tokio::io::sink()).await });
        // The preface with empty settings.
        writing.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
        connections += 1;
        for first in (0..STREAMS - opened).step_by(100) {
            let frames: Vec<u8> = (first..first + 100).flat_map(|number| opened_and_reset(2 * number + 1)).collect();
            // The node closes the connection of a client that does this too often.
            if writing.write_all(&frames).await.is_err() {
                break;
            }
            opened += 100;
        }
        responses.abort();
    }
    let grown = node.resident_bytes().saturating_sub(before);
    others.wait_for_admitted(others.admitted() + 1000).await;
    let history = others.stop().await;
    assert_eq!(history.unknown(), 0, "{:?}", history.errors());
    let slowest = history.slowest();
    figure(&format!(
        "{opened} HTTP/2 streams opened and reset over {connections} connections: {} other requests, none failed, the \
         slowest took {slowest:?}; memory grew by {} MiB",
        history.records.len(),
        grown >> 20,
    ));
    assert!(grown < 64 << 20, "{} MiB", grown >> 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn more_connections_than_open_files_consensus_and_admin_keep_working() {
    // 700 open files leave 350 for the data port.
    let few_files = ["/bin/sh", "-c", "ulimit -Sn 300; ulimit -Hn 700; exec \"$@\"", "sh"];
    let cluster = start(ClusterBuilder::new(3).launched_with(&few_files)).await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    assert!(node.log().contains("raised the limit of open files"), "{}", node.log());
    assert!(node.log().contains("CONNECTIONS_MAX"), "{}", node.log());
    let term = node.client().cluster_status().await.unwrap().term;
    let idle_connections = open_idle_connections(node.data(), 300).await;
    // The harness's own open connections count too.
    let mut streams = vec![];
    let refused = eventually(TIMEOUT, "a connection is refused", async || match open_connection(node.data()).await {
        Ok(stream) => {
            streams.push(stream);
            Err("the node accepted it".to_owned())
        }
        Err(response) => Ok(response),
    })
    .await;
    assert!(refused.is_empty() || refused == "HTTP/1.1 503", "{refused}");
    assert!((40..=50).contains(&streams.len()), "{} in addition to 300", streams.len());
    // Twice as many further connections are refused one by one.
    for _ in 0..700 {
        drop(TcpStream::connect(node.data()).await);
    }
    let changed = policy("meanwhile", "other-", &json!([limit("FixedWindow", 5, "24h")]));
    node.admin_client().put_policy(&changed).await.unwrap();
    for other in cluster.nodes().iter().filter(|other| other.name() != node.name()) {
        assert_eq!(other.client().increment("door-a").await, Outcome::Admitted);
    }
    let status = cluster.node((leader + 1) % 3).client().cluster_status().await.unwrap();
    assert_eq!(status.term, term, "client connections must not cause an election");
    drop((idle_connections, streams));
    eventually(TIMEOUT, "the node serves clients again", async || node.client().expect_admitted("door-a").await).await;
}

/// Sends these parts and reads until the node closes the connection. Returns the status, if there was a response.
async fn send_parts(target: SocketAddr, parts: &[&[u8]]) -> String {
    let mut stream = TcpStream::connect(target).await.unwrap();
    for part in parts {
        // The node may refuse the request before all of it is sent.
        if stream.write_all(part).await.is_err() {
            break;
        }
    }
    let mut response = vec![];
    tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut response))
        .await
        .expect("the node closes the connection")
        .ok();
    String::from_utf8_lossy(&response).get(9..12).unwrap_or("closed").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_headers_and_bodies_are_refused_with_a_status() {
    let cluster = start(ClusterBuilder::new(1)).await;
    let target = cluster.node(0).data();
    let post = |headers: &str| format!("POST /v1/check HTTP/1.1\r\nhost: n\r\n{headers}\r\n").into_bytes();
    let long = "y".repeat(60_000);
    let chunks = format!("10000\r\n{}\r\n", " ".repeat(0x1_0000)).repeat(61).into_bytes();
    let cases = [
        ("a long header", post(&format!("x: {long}\r\n")), vec![], "431"),
        ("many headers", post(&"x: y\r\n".repeat(80)), vec![], "431"),
        ("a long path", format!("GET /{long} HTTP/1.1\r\nhost: n\r\n\r\n").into_bytes(), vec![], "431"),
        ("a long body", post("content-length: 4000000\r\n"), vec![b' '; 1000], "413"),
        ("a huge content length", post("content-length: 999999999999\r\n"), vec![], "413"),
        ("a body without end", post("transfer-encoding: chunked\r\n"), chunks, "413"),
        ("an invalid length", post("content-length: -1\r\n"), vec![], "400"),
        ("two lengths", post("content-length: 1\r\ncontent-length: 2\r\n"), vec![], "400"),
    ];
    for (what, head, body, status) in cases {
        assert_eq!(send_parts(target, &[&head, &body]).await, status, "{what}");
    }
    assert_eq!(cluster.node(0).client().increment("door-a").await, Outcome::Admitted);
}
