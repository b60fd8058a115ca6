//! The TCP server.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use prometheus::IntCounterVec;
use quorate_node_platform::{Platform as _, Tokio};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::frame::{self, FRAME_BYTES_MAX, FrameBatch, FrameReader};
use super::refusals::{Reason, Refusals};
use super::{Service, Sink, Source};
use crate::security::{self, Connection, ConnectionLimiter, ConnectionPermit, Refused, TlsSource, Trust};

/// The maximum number of frames of one connection that are handled or wait to be answered. Others stay in the kernel's
/// buffer.
const FRAMES_MAX: usize = 256;
/// A connection that has not sent its certificate and its preface after this time is closed.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of connections being opened from addresses at which no member is known, in total and for each
/// address.
const STRANGERS_MAX: usize = 64;
const STRANGER_MAX: usize = 8;
/// The same for the address of a member: several nodes may share it, and each opens up to five connections.
const MEMBER_MAX: usize = 64;
/// The pause after the system refused a new connection, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The shortest time between two warnings about that.
const WARN_PERIOD: Duration = Duration::from_mins(1);
/// The maximum number of bytes that are still read from a refused connection.
const DRAIN_BYTES_MAX: u64 = 1 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// A batch is written when it reaches about this size.
const BATCH_BYTES: usize = 1 << 20;

/// Answers at most `connections_max` connections of `listener` at a time, until `shutdown` completes. Then every
/// connection is closed. `refused` counts connections that were not opened, by reason.
#[inline(never)]
pub fn serve(
    listener: TcpListener,
    connections_max: usize,
    service: Arc<dyn Service>,
    tls: TlsSource,
    refused: IntCounterVec,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    // Boxed, so that it is compiled here and not in the program's crate, which tests do not optimize.
    Box::pin(accept(listener, connections_max, service, tls, refused, shutdown))
}

async fn accept(
    listener: TcpListener,
    connections_max: usize,
    service: Arc<dyn Service>,
    tls: TlsSource,
    refused: IntCounterVec,
    shutdown: impl Future<Output = ()> + Send,
) {
    let refusals = Refusals::new(refused);
    // Connections that send nothing must leave room for members, also with few file descriptors.
    let quarter = connections_max.div_ceil(4);
    let strangers = ConnectionLimiter::new(STRANGERS_MAX.min(quarter), STRANGER_MAX);
    let members = ConnectionLimiter::new(usize::MAX, MEMBER_MAX.min(quarter));
    let mut warned = None;
    let mut connections = JoinSet::new();
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = tokio::select! {
            biased;
            () = &mut shutdown => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                let ip = from.ip().to_canonical();
                let has_room = connections.len() < connections_max;
                let places = if service.knows(ip) { &members } else { &strangers };
                match places.take(ip).filter(|_| has_room) {
                    Some(handshake) => {
                        let answering = answer(stream, Arc::clone(&service), tls.clone(), handshake);
                        let refusals = refusals.clone();
                        connections.spawn(async move {
                            if let Err((reason, error)) = answering.await {
                                refusals.count(reason, from, &error);
                            }
                        });
                    }
                    None => refusals.count(Reason::TooMany, from, "too many are open or being opened"),
                }
            }
            Err(error) => {
                if Tokio::is_due(&mut warned, WARN_PERIOD) {
                    tracing::warn!("cannot accept a connection of another node: {error}");
                }
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Answers the frames of one connection. Fails only if it was not opened.
async fn answer(
    stream: TcpStream,
    service: Arc<dyn Service>,
    tls: TlsSource,
    handshake: ConnectionPermit,
) -> Result<(), (Reason, String)> {
    let opened = timeout(HANDSHAKE_TIMEOUT, open(stream, &tls)).await;
    drop(handshake);
    let (frames, sink, mut trust) = opened.map_err(|_| (Reason::Incomplete, "not opened in time".to_owned()))??;
    let (answers, queue) = mpsc::channel(FRAMES_MAX);
    let ended = tokio::select! {
        biased;
        written = write(sink, queue) => written,
        read = read(frames, service, answers) => read,
        () = trust.ended() => Err(io::Error::other("the certificates have changed")),
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "connection ended");
    }
    Ok(())
}

/// Checks who connects, and exchanges prefaces.
async fn open(stream: TcpStream, tls: &TlsSource) -> Result<(FrameReader<Source>, Sink, Trust), (Reason, String)> {
    let broken = |error: io::Error| (Reason::Incomplete, error.to_string());
    frame::tune(&stream).map_err(broken)?;
    let Connection { stream, trust, .. } = security::accept(stream, tls).await.map_err(|refused| {
        let reason = match refused {
            Refused::Plain => Reason::Plain,
            Refused::Certificate(_) => Reason::Certificate,
            Refused::Broken(_) => Reason::Incomplete,
        };
        (reason, refused.to_string())
    })?;
    let (source, mut sink) = split(stream);
    let mut frames = FrameReader::new(source);
    let checked = frame::check_preface(frames.preface().await.map_err(broken)?);
    // Our preface is sent in any case, so that the other side knows our version.
    sink.write_all(&frame::preface(*checked.as_ref().unwrap_or(&u8::MAX))).await.map_err(broken)?;
    sink.flush().await.map_err(broken)?;
    if let Err(error) = checked {
        refuse(frames.source, sink).await;
        return Err((Reason::Protocol, error.to_string()));
    }
    Ok((frames, sink, trust))
}

/// An answer to be sent. `None` closes the connection. The permit is released when the answer is written.
type QueuedAnswer = (u64, Option<Bytes>, OwnedSemaphorePermit);

/// Closes a connection so that the other side can read our preface: the kernel would reset it if bytes were left
/// unread.
async fn refuse(source: Source, mut sink: Sink) {
    let drain = async {
        sink.shutdown().await?;
        tokio::io::copy(&mut source.take(DRAIN_BYTES_MAX), &mut tokio::io::sink()).await
    };
    // The connection ends whether this worked or not.
    let _ = timeout(DRAIN_TIMEOUT, drain).await;
}

async fn read(
    mut frames: FrameReader<Source>,
    service: Arc<dyn Service>,
    answers: mpsc::Sender<QueuedAnswer>,
) -> io::Result<()> {
    let permits = Arc::new(Semaphore::new(FRAMES_MAX));
    while let Some((call, frame)) = frames.next().await? {
        let permit = Arc::clone(&permits).acquire_owned().await.map_err(io::Error::other)?;
        let service = Arc::clone(&service);
        let answers = answers.clone();
        let mut answering = Box::pin(async move {
            let answer = service.handle(frame).await;
            // The connection may be closed.
            let _ = answers.send((call, answer, permit)).await;
        });
        // Begun here, so that appends reach consensus in order: the task that was spawned last runs first.
        if (&mut answering).now_or_never().is_none() {
            tokio::spawn(answering);
        }
    }
    Ok(())
}

async fn write(mut sink: Sink, mut queue: mpsc::Receiver<QueuedAnswer>) -> io::Result<()> {
    let mut batch = FrameBatch::default();
    let mut permits = Vec::new();
    while let Some(first) = queue.recv().await {
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some((call, answer, permit)) = next {
            let answer = answer.ok_or_else(|| io::Error::other("received an unknown frame"))?;
            if answer.len() > FRAME_BYTES_MAX {
                return Err(io::Error::other(format!(
                    "an answer of {} bytes exceeds the limit of 64 MiB",
                    answer.len()
                )));
            }
            bytes += answer.len();
            batch.push(call, answer);
            permits.push(permit);
            next = if bytes < BATCH_BYTES { queue.try_recv().ok() } else { None };
        }
        batch.seal();
        sink.write_all_buf(&mut batch).await?;
        sink.flush().await?;
        permits.clear();
    }
    Ok(())
}
