//! The transport over loopback sockets.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use bytes::{Buf, Bytes};
use futures::future::{BoxFuture, FutureExt as _, join_all};
use prometheus::{IntCounterVec, Opts};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::frame::{FrameBatch, FrameReader, PREFACE_BYTES, VERSION, preface};
use super::*;

/// Returns each frame. A frame `none` closes the connection, and a frame `never` gets no response.
struct Echo;

impl Service for Echo {
    fn handle(self: Arc<Self>, frame: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        async move {
            match &frame[..] {
                b"none" => None,
                b"never" => std::future::pending().await,
                _ => Some(frame),
            }
        }
        .boxed()
    }
}

fn refusals() -> IntCounterVec {
    IntCounterVec::new(Opts::new("refused", "-"), &["reason"]).unwrap()
}

struct Server {
    address: String,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Server {
    async fn start_at(address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(serve(
            listener,
            1024,
            Arc::new(Echo),
            None,
            refusals(),
            Box::pin(async { drop(stopped.await) }),
        ));
        Self { address, stop, task }
    }

    async fn start() -> Self {
        Self::start_at(SocketAddr::from(([127, 0, 0, 1], 0))).await
    }

    async fn stop(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap();
    }
}

/// A peer that the test implements: it accepts one connection.
async fn accept_one() -> (String, impl Future<Output = TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (address, async move { listener.accept().await.unwrap().0 })
}

const LANES: [Lane; 4] = [Lane::Log, Lane::Control, Lane::Snapshot, Lane::Forward];

/// Answers each frame with the number of those before it.
#[derive(Default)]
struct Numbering(AtomicU8);

impl Service for Numbering {
    fn handle(self: Arc<Self>, _: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        async move { Some(vec![self.0.fetch_add(1, Ordering::Relaxed)].into()) }.boxed()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn frames_of_a_connection_are_begun_in_order() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(serve(
        listener,
        1024,
        Arc::new(Numbering::default()),
        None,
        refusals(),
        Box::pin(std::future::pending()),
    ));
    let transport = TcpTransport::new(None);
    let answers = join_all((0..8).map(|_| transport.call(&address, Lane::Log, Bytes::new()))).await;
    let numbers: Vec<_> = answers.into_iter().map(|answer| answer.unwrap()[0]).collect();
    assert_eq!(numbers, [0, 1, 2, 3, 4, 5, 6, 7]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_each_get_their_own_response() {
    let server = Server::start().await;
    let transport = TcpTransport::new(None);
    let calls = (0..2000_u32).map(|n| {
        let lane = LANES[n as usize % LANES.len()];
        let frame = Bytes::from(n.to_be_bytes().repeat(1 + n as usize % 5000));
        let call = transport.call(&server.address, lane, frame.clone());
        async move { assert_eq!(call.await.unwrap(), frame) }
    });
    join_all(calls).await;
}

#[tokio::test]
async fn frames_up_to_the_limit_pass_larger_ones_are_refused_before_sending() {
    let server = Server::start().await;
    let transport = TcpTransport::new(None);
    let big = Bytes::from(vec![7; FRAME_BYTES_MAX]);
    for frame in [Bytes::new(), big, Bytes::from_static(b"small")] {
        assert_eq!(transport.call(&server.address, Lane::Snapshot, frame.clone()).await.unwrap(), frame);
    }
    let error = transport.call(&server.address, Lane::Snapshot, vec![0; FRAME_BYTES_MAX + 1].into()).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
}

#[tokio::test]
async fn watched_peer_closes_connections_only_a_closed_port_is_a_refusal() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let transport = TcpTransport::new(None);
    // As a server does that has too many connections.
    let (closed, ()) = tokio::join!(transport.watch(&address), async { drop(listener.accept().await.unwrap()) });
    assert_ne!(closed.kind(), io::ErrorKind::ConnectionRefused, "{closed}");
    drop(listener);
    assert_eq!(transport.watch(&address).await.kind(), io::ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn server_stops_and_restarts_pending_calls_fail_and_new_ones_succeed() {
    let server = Server::start().await;
    let transport = TcpTransport::new(None);
    let echo = || transport.call(&server.address, Lane::Log, Bytes::from_static(b"echo"));
    let pending: Vec<_> =
        (0..100).map(|_| transport.call(&server.address, Lane::Log, Bytes::from_static(b"never"))).collect();
    echo().await.unwrap();
    let address = server.address.clone();
    server.stop().await;
    for call in pending {
        let error = call.await.unwrap_err();
        assert!(error.to_string().contains(&address), "{error}");
    }
    transport.call(&address, Lane::Log, Bytes::new()).await.unwrap_err();

    let server = Server::start_at(address.parse().unwrap()).await;
    while transport.call(&server.address, Lane::Log, Bytes::new()).await.is_err() {
        // Calls fail immediately until the pause after the failure is over.
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn call_to_a_closed_port_fails_immediately_and_names_the_address() {
    let (address, listener) = accept_one().await;
    drop(listener);
    let transport = TcpTransport::new(None);
    for _ in 0..3 {
        let error = transport.call(&address, Lane::Log, Bytes::new()).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(error.to_string().contains(&address), "{error}");
    }
}

#[tokio::test]
async fn rejected_frame_closes_only_the_connection_of_its_lane() {
    let server = Server::start().await;
    let transport = TcpTransport::new(None);
    let other_lane = transport.call(&server.address, Lane::Control, Bytes::from_static(b"never"));
    transport.call(&server.address, Lane::Log, Bytes::from_static(b"none")).await.unwrap_err();
    transport.call(&server.address, Lane::Control, Bytes::from_static(b"echo")).await.unwrap();
    assert!(other_lane.now_or_never().is_none(), "the call is still pending");
}

#[tokio::test]
async fn garbage_closes_the_connection_and_the_server_keeps_running() {
    let server = Server::start().await;
    let hello = preface(0);
    let too_long = [&hello[..], &u32::MAX.to_be_bytes(), &[0; 8]].concat();
    let cut_off = [&hello[..], &100_u32.to_be_bytes(), &[0; 20]].concat();
    for garbage in [b"GET / HTTP/1.1\r\n\r\n".to_vec(), too_long, cut_off, vec![0], vec![0; 100_000]] {
        let mut stream = TcpStream::connect(&server.address).await.unwrap();
        // The server may reset the connection before all is written.
        let _ = stream.write_all(&garbage).await;
        let _ = stream.shutdown().await;
        let mut response = Vec::new();
        // The connection ends, with or without an error.
        let _ = stream.read_to_end(&mut response).await;
        assert!(response.len() <= PREFACE_BYTES, "{response:?}");
    }
    TcpTransport::new(None).call(&server.address, Lane::Log, Bytes::new()).await.unwrap();
}

#[tokio::test]
async fn oversized_response_is_refused() {
    let (address, accepted) = accept_one().await;
    let transport = TcpTransport::new(None);
    let call = transport.call(&address, Lane::Log, Bytes::new());
    let mut stream = accepted.await;
    stream.write_all(&[&preface(0)[..], &u32::MAX.to_be_bytes(), &[0; 8]].concat()).await.unwrap();
    let error = call.await.unwrap_err();
    assert!(error.to_string().contains("the limit is 64 MiB"), "{error}");
}

#[tokio::test]
async fn peer_of_another_version_is_refused_by_client_and_server() {
    let (address, accepted) = accept_one().await;
    let transport = TcpTransport::new(None);
    let call = transport.call(&address, Lane::Log, Bytes::new());
    let mut newer = preface(0);
    newer[4] = VERSION + 1;
    let mut stream = accepted.await;
    stream.write_all(&newer).await.unwrap();
    let error = call.await.unwrap_err();
    assert!(error.to_string().contains("speaks transport version 2, but this node speaks 1"), "{error}");

    let server = Server::start().await;
    let mut stream = TcpStream::connect(&server.address).await.unwrap();
    stream.write_all(&[&newer[..], &[0; 1000]].concat()).await.unwrap();
    let mut response = [0; PREFACE_BYTES];
    stream.read_exact(&mut response).await.unwrap();
    assert_eq!(response[4], VERSION);
    assert_eq!(stream.read(&mut response).await.unwrap(), 0);
}

#[tokio::test]
async fn calls_to_a_silent_peer_are_limited_and_abandoned_ones_free_a_place() {
    let (address, accepted) = accept_one().await;
    let transport = TcpTransport::new(None);
    let call = |frame: Bytes| transport.call(&address, Lane::Log, frame);
    drop((0..10).map(|_| call(Bytes::new())).collect::<Vec<_>>());
    let _stream = accepted.await;
    let mut pending = Vec::new();
    let error = loop {
        let mut call = call(Bytes::from_static(b"?"));
        match (&mut call).now_or_never() {
            None => pending.push(call),
            Some(response) => break response.unwrap_err(),
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    assert_eq!(pending.len(), 4096);
    pending.pop();
    assert!(call(Bytes::new()).now_or_never().is_none(), "one more call is accepted");

    let (silent_address, _not_accepted) = accept_one().await;
    let large = Bytes::from(vec![0; FRAME_BYTES_MAX]);
    let mut calls: Vec<_> = (0..2).map(|_| transport.call(&silent_address, Lane::Log, large.clone())).collect();
    let last = calls.pop().unwrap().now_or_never().unwrap();
    assert_eq!(last.unwrap_err().kind(), io::ErrorKind::WouldBlock);
}

#[tokio::test]
async fn dropping_the_transport_closes_all_connections() {
    let (address, accepted) = accept_one().await;
    let transport = TcpTransport::new(None);
    let call = transport.call(&address, Lane::Log, Bytes::new());
    let mut stream = accepted.await;
    drop(transport);
    call.await.unwrap_err();
    let mut sent = Vec::new();
    stream.read_to_end(&mut sent).await.unwrap();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn connections_use_nodelay_keepalive_and_a_user_timeout() {
    let (address, accepted) = accept_one().await;
    let (stream, _accepted) = tokio::join!(TcpStream::connect(address), accepted);
    let stream = stream.unwrap();
    super::frame::tune(&stream).unwrap();
    let socket = socket2::SockRef::from(&stream);
    assert!(stream.nodelay().unwrap() && socket.keepalive().unwrap());
    assert_eq!(socket.tcp_user_timeout().unwrap(), Some(std::time::Duration::from_secs(2)));
}

#[tokio::test]
async fn frames_are_read_byte_by_byte_and_a_truncated_one_is_an_error() {
    let mut batch = FrameBatch::default();
    batch.push(1, Bytes::from_static(b"one"));
    batch.push(u64::MAX, Bytes::new());
    batch.push(3, Bytes::from(vec![3; 100_000]));
    batch.seal();
    let bytes = batch.copy_to_bytes(batch.remaining());
    let (mut sink, source) = tokio::io::duplex(1);
    let cut_off = bytes.slice(..bytes.len() - 1);
    tokio::spawn(async move { sink.write_all(&[&bytes[..], &cut_off[..]].concat()).await.unwrap() });
    let mut frames = FrameReader::new(source);
    for is_complete in [true, false] {
        assert_eq!(frames.next().await.unwrap(), Some((1, Bytes::from_static(b"one"))));
        assert_eq!(frames.next().await.unwrap(), Some((u64::MAX, Bytes::new())));
        if is_complete {
            assert_eq!(frames.next().await.unwrap(), Some((3, Bytes::from(vec![3; 100_000]))));
        }
    }
    assert_eq!(frames.next().await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
}

#[test]
fn batch_is_read_in_pieces_of_any_size() {
    let make = || {
        let mut batch = FrameBatch::default();
        for (call, size) in [(1_u8, 10), (2, 0), (3, 20_000), (4, 5), (5, 30_000)] {
            batch.push(call.into(), Bytes::from(vec![call; size]));
        }
        batch.seal();
        batch
    };
    let complete = make().copy_to_bytes(make().remaining());
    assert_eq!(complete.len(), 5 * 12 + 50_015);
    for step in [1, 7, 12_345] {
        let mut batch = make();
        let mut received = Vec::new();
        while batch.has_remaining() {
            let mut slices = [io::IoSlice::new(&[]); 2];
            let filled = batch.chunks_vectored(&mut slices);
            assert!(filled > 0);
            let all: Vec<u8> = slices[..filled].iter().flat_map(|slice| slice.to_vec()).take(step).collect();
            batch.advance(all.len());
            received.extend(all);
        }
        assert_eq!(received, complete);
    }
}

#[tokio::test]
async fn frames_of_abandoned_calls_are_not_sent_unless_already_begun() {
    let (address, accepted) = accept_one().await;
    let transport = TcpTransport::new(None);
    let call = |first: u8, bytes: usize| transport.call(&address, Lane::Forward, Bytes::from(vec![first; bytes]));
    // Larger than the sockets' buffers while nothing is read.
    let started = call(1, 16 << 20);
    let mut stream = accepted.await;
    let mut hello = [0; PREFACE_BYTES];
    stream.read_exact(&mut hello).await.unwrap();
    stream.write_all(&preface(Lane::Forward as u8)).await.unwrap();
    stream.readable().await.unwrap();

    let large = FRAME_BYTES_MAX / 4;
    let expired = tokio::time::timeout(std::time::Duration::ZERO, call(2, large)).await;
    expired.unwrap_err();
    let dropped: Vec<_> = (0..1000).map(|_| call(3, 1000)).collect();
    drop(dropped);
    let kept = [call(4, large), call(5, large)];
    drop(started);
    let mut frames = FrameReader::new(stream);
    for first in [1, 4, 5] {
        let (_, frame) = frames.next().await.unwrap().unwrap();
        assert_eq!(frame[0], first, "only frames that were started or whose calls still wait");
    }
    drop(kept);
}
