use std::net::SocketAddr;

use axum::http::{Request, StatusCode};
use axum::routing::{get, post};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::{http1, http2};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use super::*;

const GRACE: Duration = Duration::from_secs(30);

/// A server whose `/slow` answers once `release` is notified.
async fn started(bounds: Bounds) -> (Server, SocketAddr, Arc<Notify>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let release = Arc::new(Notify::new());
    let held = Arc::clone(&release);
    let slow = move || async move {
        held.notified().await;
        "slow"
    };
    let held = Arc::clone(&release);
    let until_released = move |body: String| async move {
        held.notified().await;
        body
    };
    let routes = Router::new()
        .route("/", get(|| async { "fast" }))
        .route("/health", get(|| async {}))
        .route("/slow", get(slow))
        .route("/post", post(|| async {}))
        .route("/hold", post(until_released))
        .route("/echo", post(|body: String| async { body }));
    (Routes::from(routes).start(Listener::Tcp(listener, None), bounds), address, release)
}

type Sender1 = http1::SendRequest<Empty<bytes::Bytes>>;
type Sender2 = http2::SendRequest<Empty<bytes::Bytes>>;

async fn client1(address: SocketAddr) -> (Sender1, JoinHandle<hyper::Result<()>>) {
    let stream = TcpStream::connect(address).await.unwrap();
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    (sender, tokio::spawn(connection))
}

async fn client2(address: SocketAddr) -> (Sender2, JoinHandle<hyper::Result<()>>) {
    let stream = TcpStream::connect(address).await.unwrap();
    let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    (sender, tokio::spawn(connection))
}

fn request(path: &str) -> Request<Empty<bytes::Bytes>> {
    Request::builder().uri(format!("http://node{path}")).body(Empty::new()).unwrap()
}

#[tokio::test]
async fn server_answers_and_keeps_connections_open() {
    let (_server, address, _) = started(Bounds::default()).await;
    let (mut sender, _connection) = client1(address).await;
    for _ in 0..3 {
        sender.ready().await.unwrap();
        let response = sender.send_request(request("/")).await.unwrap();
        assert_eq!((response.status(), response.headers().get(CONNECTION)), (StatusCode::OK, None));
        response.collect().await.unwrap();
    }
    let (mut sender, _connection) = client2(address).await;
    for _ in 0..3 {
        assert_eq!(sender.send_request(request("/")).await.unwrap().status(), StatusCode::OK);
    }
}

#[tokio::test]
async fn draining_server_still_accepts_and_asks_each_client_to_close() {
    let (server, address, _) = started(Bounds::default()).await;
    let (mut before, kept) = client1(address).await;
    before.send_request(request("/")).await.unwrap().collect().await.unwrap();
    server.leave();
    let (new, closed) = client1(address).await;
    for (mut sender, connection) in [(before, kept), (new, closed)] {
        sender.ready().await.unwrap();
        let response = sender.send_request(request("/")).await.unwrap();
        assert_eq!(response.headers()[CONNECTION], "close");
        assert_eq!(response.collect().await.unwrap().to_bytes(), "fast");
        connection.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn draining_server_sends_goaway_and_answers_pending_requests() {
    let (server, address, release) = started(Bounds::default()).await;
    let (mut sender, connection) = client2(address).await;
    sender.send_request(request("/")).await.unwrap();
    let under_way = tokio::spawn(sender.send_request(request("/slow")));
    // The server has received the second request once it answers a third.
    sender.send_request(request("/")).await.unwrap();
    server.leave();
    // Once the client has received GOAWAY, it refuses to send requests itself.
    while sender.send_request(request("/")).await.is_ok() {}
    release.notify_one();
    let response = under_way.await.unwrap().unwrap();
    assert_eq!(response.collect().await.unwrap().to_bytes(), "slow");
    connection.await.unwrap().unwrap();

    // A connection that is opened while the node is leaving gets one response, and then GOAWAY too.
    let (mut sender, connection) = client2(address).await;
    assert_eq!(sender.send_request(request("/")).await.unwrap().status(), StatusCode::OK);
    connection.await.unwrap().unwrap();
}

#[tokio::test]
async fn idle_connection_is_closed_only_at_the_end_of_the_drain() {
    let (server, address, _) = started(Bounds::default()).await;
    let (mut sender, connection) = client1(address).await;
    sender.send_request(request("/")).await.unwrap().collect().await.unwrap();
    server.leave();
    // The server answers on another connection meanwhile, so it has seen the change.
    let (mut other, _other) = client1(address).await;
    other.send_request(request("/")).await.unwrap();
    assert!(!connection.is_finished());
    server.close(GRACE).await;
    connection.await.unwrap().unwrap();
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn idle_connection_is_closed_after_its_time() {
    let (_server, address, _) =
        started(Bounds { first_head: GRACE / 100, idle: GRACE / 50, ..Bounds::default() }).await;
    let (mut sender, connection) = client1(address).await;
    sender.send_request(request("/")).await.unwrap().collect().await.unwrap();
    connection.await.unwrap().unwrap();
}

#[tokio::test]
async fn closing_server_waits_for_pending_requests() {
    let (server, address, release) = started(Bounds::default()).await;
    let (mut sender, connection) = client1(address).await;
    let under_way = tokio::spawn(sender.send_request(request("/slow")));
    // `notify_one` wakes the route if it waits already; otherwise the permit is kept for it.
    let closing = tokio::spawn(server.close(GRACE));
    while TcpStream::connect(address).await.is_ok() {
        tokio::task::yield_now().await;
    }
    release.notify_one();
    // Either the request arrived before the server closed and is answered, or the connection was still unused and is
    // closed.
    if let Ok(response) = under_way.await.unwrap() {
        assert_eq!(response.collect().await.unwrap().to_bytes(), "slow");
    }
    closing.await.unwrap();
    let _ = connection.await.unwrap();
}

#[tokio::test]
async fn closing_server_aborts_requests_after_the_grace_period() {
    let (server, address, _release) = started(Bounds::default()).await;
    let (mut sender, _connection) = client1(address).await;
    let under_way = tokio::spawn(sender.send_request(request("/slow")));
    // The server answers on a second connection meanwhile, so it has accepted the first.
    let (mut other, _other) = client1(address).await;
    other.send_request(request("/")).await.unwrap();
    server.close(Duration::from_millis(50)).await;
    assert!(under_way.await.unwrap().is_err());
}

#[tokio::test]
async fn connection_that_sends_no_headers_is_closed() {
    let bounds = Bounds { first_head: Duration::from_millis(20), ..Bounds::default() };
    let (_server, address, _) = started(bounds).await;
    for sent in [&b""[..], b"GET / HT", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(sent).await.unwrap();
        let mut answer = Vec::new();
        // Closed or reset, but not answered.
        let ended = tokio::time::timeout(GRACE, stream.read_to_end(&mut answer)).await;
        assert!(ended.is_ok(), "after {sent:?} the connection stays open");
        assert!(!answer.starts_with(b"HTTP/1.1 200"), "{answer:?}");
    }
}

#[tokio::test]
async fn connection_above_the_limit_gets_503_and_is_closed() {
    let (_server, address, _) = started(Bounds { connections_max: 1, ..Bounds::default() }).await;
    let (mut first, first_connection) = client1(address).await;
    first.send_request(request("/")).await.unwrap().collect().await.unwrap();
    let mut answer = String::new();
    TcpStream::connect(address).await.unwrap().read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 503 "), "{head}");
    assert!(head.contains(&format!("content-length: {}\r\n", body.len())), "{head}");
    assert!(serde_json::from_str::<serde_json::Value>(body).unwrap()["error"].is_string());
    first.ready().await.unwrap();
    first.send_request(request("/")).await.unwrap().collect().await.unwrap();
    drop(first);
    first_connection.await.unwrap().unwrap();
    // The server notices the closed connection after a short delay.
    while client1(address).await.0.send_request(request("/")).await.is_ok_and(|answer| answer.status() != 200) {}
}

#[tokio::test]
async fn slow_body_is_aborted_and_the_connection_closed() {
    let bounds = Bounds { body: Duration::from_millis(50), ..Bounds::default() };
    let (_server, address, _) = started(bounds).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(b"POST /echo HTTP/1.1\r\nhost: n\r\ncontent-length: 9\r\n\r\nhalf").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("it did not arrive within 50ms"), "{answer}");
}

#[tokio::test]
async fn body_with_a_declared_length_above_the_limit_is_refused_unread() {
    let (_server, address, _) = started(Bounds { body_bytes_max: 10, ..Bounds::default() }).await;
    for (length, status) in [(10, "HTTP/1.1 200"), (11, "HTTP/1.1 413")] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = format!("POST /echo HTTP/1.1\r\nhost: n\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        if length == 10 {
            stream.write_all(&[b'x'; 10]).await.unwrap();
        }
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with(status), "{answer}");
    }
}

/// Sends a body of this many bytes, and returns the whole response.
async fn posted(address: SocketAddr, path: &str, bytes: usize) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!("POST {path} HTTP/1.1\r\nhost: n\r\nconnection: close\r\ncontent-length: {bytes}\r\n\r\n");
    stream.write_all(format!("{head}{}", "x".repeat(bytes)).as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn bodies_beyond_the_budget_are_refused_except_small_ones() {
    let (_server, address, release) = started(Bounds { bodies_bytes_max: 1500, ..Bounds::default() }).await;
    assert!(posted(address, "/echo", 5000).await.ends_with('x'));
    let held = tokio::spawn(async move { posted(address, "/hold", 5000).await });
    // The server reads the request after a short delay.
    let refused = loop {
        let answer = posted(address, "/echo", 5000).await;
        if !answer.starts_with("HTTP/1.1 200 ") {
            break answer;
        }
    };
    assert!(refused.contains("already take the 1500 bytes that this port allows"), "{refused}");
    assert!(posted(address, "/echo", 4000).await.starts_with("HTTP/1.1 200 "), "a small body needs no budget");
    release.notify_one();
    assert!(held.await.unwrap().ends_with('x'));
    assert!(posted(address, "/echo", 5000).await.ends_with('x'));
}

/// A client over HTTP/2 that never opens a window for bodies.
async fn client_that_reads_nothing(address: SocketAddr) -> (Sender2, JoinHandle<hyper::Result<()>>) {
    let stream = TcpStream::connect(address).await.unwrap();
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(0);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.unwrap();
    (sender, tokio::spawn(connection))
}

#[tokio::test]
async fn client_that_reads_nothing_is_disconnected_and_one_that_waits_is_not() {
    let (_server, address, release) =
        started(Bounds { first_head: GRACE / 300, unread: GRACE / 300, ..Bounds::default() }).await;
    let (mut waiting, open) = client2(address).await;
    let slow = tokio::spawn(waiting.send_request(request("/slow")));
    let (mut sender, closed) = client_that_reads_nothing(address).await;
    let response = sender.send_request(request("/")).await.unwrap();
    // The server closes the connection, whether the client sees an error or an end.
    let _ = tokio::time::timeout(GRACE, closed).await.expect("the server closes it").unwrap();
    drop(response);
    assert!(!open.is_finished(), "its request is not decided yet");
    release.notify_one();
    assert_eq!(slow.await.unwrap().unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn unread_responses_use_up_the_budget_the_next_request_is_refused() {
    let (_server, address, _) = started(Bounds { responses_bytes_max: 6 << 10, ..Bounds::default() }).await;
    let (mut sender, _connection) = client_that_reads_nothing(address).await;
    let mut unread = Vec::new();
    let refused = loop {
        let response = sender.send_request(request("/")).await.unwrap();
        if response.status() != StatusCode::OK {
            break response.status();
        }
        unread.push(response);
    };
    assert_eq!((refused, unread.len()), (StatusCode::SERVICE_UNAVAILABLE, 3));
    drop((sender, unread));
    // Their memory is free again when the connection has ended.
    while !posted(address, "/echo", 1).await.starts_with("HTTP/1.1 200 ") {}
}

#[tokio::test]
async fn unread_responses_to_reads_stop_no_decision_and_no_probe() {
    let (_server, address, _) = started(Bounds { responses_bytes_max: 64 << 10, ..Bounds::default() }).await;
    let (mut sender, _connection) = client_that_reads_nothing(address).await;
    let mut unread = Vec::new();
    for _ in 0..32 {
        unread.push(sender.send_request(request("/")).await.unwrap());
    }
    assert_eq!(sender.send_request(request("/")).await.unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(posted(address, "/echo", 1).await.starts_with("HTTP/1.1 200 "));
    let (mut prober, _connection) = client1(address).await;
    assert_eq!(prober.send_request(request("/health")).await.unwrap().status(), StatusCode::OK);
}

#[tokio::test]
async fn headers_that_are_too_large_are_refused() {
    let (_server, address, _) = started(Bounds::default()).await;
    for head in [
        format!("GET / HTTP/1.1\r\nhost: n\r\nx: {}\r\n\r\n", "y".repeat(60_000)),
        format!("GET / HTTP/1.1\r\nhost: n\r\n{}\r\n", "x: y\r\n".repeat(80)),
    ] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        // The server may refuse it before all of it is sent.
        let _ = stream.write_all(head.as_bytes()).await;
        let mut answer = [0; 12];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"HTTP/1.1 431");
    }
}
