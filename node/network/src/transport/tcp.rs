//! The TCP client: one connection for each address and lane. The first call opens it, and the first call after it broke
//! opens it again.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::io::{AsyncWriteExt as _, split};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use super::frame::{self, FRAME_BYTES_MAX, FrameBatch, FrameReader};
use super::{Lane, Sink, Source, Transport};
use crate::name_cache::NameCache;
use crate::security::{self, Connection, TlsSource};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// After a connection failed, calls within this time fail immediately.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
const CALLS_MAX: usize = 4096;
/// The maximum number of bytes that wait to be written to one connection. One frame is always accepted.
const QUEUED_BYTES_MAX: usize = 32 << 20;
/// A batch is written when it reaches about this size. It is small, because its frames are sent even if their callers
/// have given up.
const BATCH_BYTES: usize = 64 << 10;
/// When one lane has connections to this many addresses, those that broke are removed.
const CONNECTIONS_MAX: usize = 256;

/// Calls other nodes over TCP. All connections are closed when it is dropped, so that no task outlives it.
pub struct TcpTransport {
    tls: TlsSource,
    names: Arc<NameCache>,
    /// Runs the connections, whoever calls first.
    runtime: Handle,
    /// The connections of each lane, by address.
    lanes: [Mutex<HashMap<String, Arc<LaneConnection>>>; 4],
}

impl Drop for TcpTransport {
    fn drop(&mut self) {
        for lane in &self.lanes {
            for (_, connection) in lane.lock().drain() {
                connection.close(&io::Error::new(io::ErrorKind::ConnectionAborted, "this node is shutting down"));
            }
        }
    }
}

impl TcpTransport {
    /// Its connections run on the current runtime.
    pub fn new(tls: TlsSource) -> Self {
        Self::with_cache(tls, Arc::default())
    }

    /// The same with a cache that may already know the host names of other nodes.
    pub fn with_cache(tls: TlsSource, names: Arc<NameCache>) -> Self {
        Self { tls, names, runtime: Handle::current(), lanes: Default::default() }
    }

    fn unopened(&self, address: &str) -> LaneConnection {
        LaneConnection {
            address: address.to_owned(),
            names: Arc::clone(&self.names),
            state: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// The existing connection. A new one if there is none, or if it broke and [`RECONNECT_PAUSE`] is over.
    fn connection(&self, address: &str, lane: Lane) -> Arc<LaneConnection> {
        let mut connections = self.lanes[lane as usize].lock();
        if let Some(connection) = connections.get(address)
            && !connection.may_be_replaced()
        {
            return Arc::clone(connection);
        }
        if connections.len() >= CONNECTIONS_MAX {
            // Addresses change, so a connection that broke may never be used again.
            connections.retain(|_, connection| !connection.may_be_replaced());
        }
        let connection = Arc::new(self.unopened(address));
        connections.insert(address.to_owned(), Arc::clone(&connection));
        self.runtime.spawn(Arc::clone(&connection).run(lane, self.tls.clone()));
        connection
    }
}

impl Transport for TcpTransport {
    fn call(&self, address: &str, lane: Lane, frame: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let waiting = self.connection(address, lane).submit(frame);
        async move { waiting?.answer().await }.boxed()
    }

    fn watch(&self, address: &str) -> BoxFuture<'static, io::Error> {
        // Not a lane's connection: after that broke, `RECONNECT_PAUSE` would delay the next attempt.
        let connection = self.unopened(address);
        let tls = self.tls.clone();
        async move { connection.until_ended(Lane::Control, &tls).await }.boxed()
    }
}

/// A connection, from before it is open until after it broke. Its task ends when it is closed.
struct LaneConnection {
    address: String,
    names: Arc<NameCache>,
    state: Mutex<LaneState>,
    /// Wakes the writer: there is something to write, or the connection was closed.
    wake: Notify,
}

#[derive(Default)]
struct LaneState {
    calls: u64,
    waiting: HashMap<u64, oneshot::Sender<io::Result<Bytes>>>,
    /// Frames whose sending has not begun, by call.
    queue: BTreeMap<u64, Bytes>,
    queued_bytes: usize,
    broken: Option<Broken>,
}

impl LaneState {
    /// Removes a queued frame: that of the given call, or the first.
    fn take(&mut self, call: Option<u64>) -> Option<(u64, Bytes)> {
        let (call, frame) = match call {
            Some(call) => self.queue.remove_entry(&call)?,
            None => self.queue.pop_first()?,
        };
        self.queued_bytes -= frame.len();
        Some((call, frame))
    }
}

struct Broken {
    at: Instant,
    kind: io::ErrorKind,
    why: String,
}

impl Broken {
    fn error(&self) -> io::Error {
        io::Error::new(self.kind, self.why.clone())
    }
}

/// A call that waits. Dropping it abandons the answer, and also the frame if sending has not begun.
struct PendingCall {
    connection: Arc<LaneConnection>,
    call: u64,
    answer: oneshot::Receiver<io::Result<Bytes>>,
}

impl PendingCall {
    async fn answer(mut self) -> io::Result<Bytes> {
        (&mut self.answer).await.unwrap_or_else(|_| Err(io::ErrorKind::ConnectionAborted.into()))
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        let mut state = self.connection.state.lock();
        state.waiting.remove(&self.call);
        state.take(Some(self.call));
    }
}

impl LaneConnection {
    fn may_be_replaced(&self) -> bool {
        self.state.lock().broken.as_ref().is_some_and(|broken| broken.at.elapsed() >= RECONNECT_PAUSE)
    }

    fn submit(self: Arc<Self>, frame: Bytes) -> io::Result<PendingCall> {
        if frame.len() > FRAME_BYTES_MAX {
            let why = format!("a frame of {} bytes for {} exceeds the limit of 64 MiB", frame.len(), self.address);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        let (sender, answer) = oneshot::channel();
        let mut state = self.state.lock();
        if let Some(broken) = &state.broken {
            return Err(broken.error());
        }
        let is_full = state.waiting.len() >= CALLS_MAX || state.queue.len() >= CALLS_MAX;
        let is_heavy = !state.queue.is_empty() && state.queued_bytes + frame.len() > QUEUED_BYTES_MAX;
        if is_full || is_heavy {
            let why = format!("too many calls to {} are waiting; it is too slow or unreachable", self.address);
            return Err(io::Error::new(io::ErrorKind::WouldBlock, why));
        }
        let call = state.calls;
        state.calls += 1;
        state.waiting.insert(call, sender);
        state.queued_bytes += frame.len();
        state.queue.insert(call, frame);
        drop(state);
        self.wake.notify_one();
        Ok(PendingCall { connection: self, call, answer })
    }

    /// Fails every call that waits, and every later one.
    fn close(&self, error: &io::Error) {
        let mut state = self.state.lock();
        if state.broken.is_some() {
            return;
        }
        let broken =
            Broken { at: Instant::now(), kind: error.kind(), why: format!("connection to {}: {error}", self.address) };
        for (_, waiting) in state.waiting.drain() {
            // The caller may have given up.
            let _ = waiting.send(Err(broken.error()));
        }
        state.queue.clear();
        state.queued_bytes = 0;
        state.broken = Some(broken);
        drop(state);
        self.wake.notify_one();
    }

    async fn run(self: Arc<Self>, lane: Lane, tls: TlsSource) {
        self.close(&self.until_ended(lane, &tls).await);
    }

    async fn until_ended(&self, lane: Lane, tls: &TlsSource) -> io::Error {
        let error = match self.talk(lane, tls).await {
            Err(error) => error,
            Ok(()) => io::Error::new(io::ErrorKind::ConnectionReset, "the peer closed it"),
        };
        tracing::debug!(address = self.address, ?lane, %error, "connection ended");
        error
    }

    async fn talk(&self, lane: Lane, tls: &TlsSource) -> io::Result<()> {
        let opening = async {
            let stream = TcpStream::connect(&*self.names.resolve_host(&self.address).await?).await?;
            frame::tune(&stream)?;
            security::connect(stream, tls).await
        };
        let opened = timeout(CONNECT_TIMEOUT, opening).await;
        let Connection { stream, mut trust, .. } =
            opened.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "not opened within a second"))??;
        let (source, sink) = split(stream);
        tokio::select! {
            biased;
            read = self.read(source, lane) => read,
            written = self.write(sink, lane) => written,
            () = trust.ended() => Err(io::Error::other("the certificates have changed")),
        }
    }

    /// Delivers answers to their callers until the other side closes the connection.
    async fn read(&self, source: Source, lane: Lane) -> io::Result<()> {
        let mut frames = FrameReader::new(source);
        let echoed = frame::check_preface(frames.preface().await?)?;
        if echoed != lane as u8 {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the peer answered for another lane"));
        }
        while let Some((call, answer)) = frames.next().await? {
            let waiting = self.state.lock().waiting.remove(&call);
            if let Some(waiting) = waiting {
                // The caller may have given up at this moment.
                let _ = waiting.send(Ok(answer));
            }
        }
        Ok(())
    }

    /// Writes queued frames in batches until the connection is closed.
    async fn write(&self, mut sink: Sink, lane: Lane) -> io::Result<()> {
        sink.write_all(&frame::preface(lane as u8)).await?;
        let mut batch = FrameBatch::default();
        loop {
            if !self.fill(&mut batch)? {
                sink.flush().await?;
                self.wake.notified().await;
                continue;
            }
            sink.write_all_buf(&mut batch).await?;
        }
    }

    /// Moves queued frames into the batch. Returns whether there were any.
    fn fill(&self, batch: &mut FrameBatch) -> io::Result<bool> {
        let mut state = self.state.lock();
        if let Some(broken) = &state.broken {
            return Err(broken.error());
        }
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some((call, frame)) = state.take(None)
        {
            bytes += frame.len();
            batch.push(call, frame);
        }
        batch.seal();
        Ok(batch.has_remaining())
    }
}
