//! The bytes between two nodes: both send a preface when a connection opens, and then frames.
//!
//! A frame is the length of its payload (u32), the number of its call (u64), both big-endian, and the payload. An
//! answer has the number of the call that it answers.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_node_platform::os::os;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::TcpStream;

/// The size of the largest payload, in bytes.
pub const FRAME_BYTES_MAX: usize = 64 << 20;

/// A frame's length and call number.
const HEADER_BYTES: usize = 12;
/// Magic, version, lane.
pub(super) const PREFACE_BYTES: usize = 6;
const MAGIC: [u8; 4] = *b"QrTp";
pub(super) const VERSION: u8 = 1;
/// A payload up to this size is copied next to its header. A larger one is passed to the kernel without a copy.
const COPY_BYTES_MAX: usize = 16 << 10;
/// The read buffer grows by at least this much.
const READ_BYTES: usize = 64 << 10;
/// The buffer grows when less than this is free. Frames may still refer to what was read, so the rest of a buffer is
/// used up first.
const FREE_BYTES_MIN: usize = 8 << 10;
/// A connection breaks when sent data is not acknowledged for this long.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// The kernel accepts only about this much data that it cannot send yet. The rest stays in our queue, where a frame is
/// dropped once nobody waits for its answer.
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// An idle connection is probed this often.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(5);

/// What both sides send first. The server echoes the lane.
pub(super) fn preface(lane: u8) -> [u8; PREFACE_BYTES] {
    let [a, b, c, d] = MAGIC;
    [a, b, c, d, VERSION, lane]
}

/// Checks the other side's preface and returns its lane.
pub(super) fn check_preface(preface: [u8; PREFACE_BYTES]) -> io::Result<u8> {
    let [a, b, c, d, version, lane] = preface;
    if [a, b, c, d] != MAGIC {
        return Err(invalid("the peer is not a Quorate node: it does not speak the nodes' protocol".into()));
    }
    if version != VERSION {
        return Err(invalid(format!(
            "the peer speaks transport version {version}, but this node speaks {VERSION}; run compatible releases"
        )));
    }
    Ok(lane)
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Sets the options of every connection. Small frames are sent immediately. The kernel detects a peer that has
/// vanished, because it knows whether data arrives, so there are no pings of our own.
pub(super) fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_PERIOD).with_interval(Duration::from_secs(1)))?;
    os().bound_sending(stream, SILENCE_MAX, UNSENT_BYTES_MAX)
}

/// Frames to be sent, as one buffer that the kernel accepts in as few calls as possible.
#[derive(Default)]
pub(super) struct FrameBatch {
    ready: VecDeque<Bytes>,
    /// Headers and small payloads, one after the other.
    tail: BytesMut,
}

impl FrameBatch {
    /// Adds a frame. The payload must not be larger than [`FRAME_BYTES_MAX`].
    pub(super) fn push(&mut self, call: u64, payload: Bytes) {
        debug_assert!(payload.len() <= FRAME_BYTES_MAX, "the caller has checked the size");
        self.tail.put_u32(u32::try_from(payload.len()).unwrap_or(u32::MAX));
        self.tail.put_u64(call);
        if payload.len() <= COPY_BYTES_MAX {
            self.tail.extend_from_slice(&payload);
        } else {
            self.seal();
            self.ready.push_back(payload);
        }
    }

    /// Makes the pushed frames readable.
    pub(super) fn seal(&mut self) {
        if !self.tail.is_empty() {
            self.ready.push_back(self.tail.split().freeze());
        }
    }
}

impl Buf for FrameBatch {
    fn remaining(&self) -> usize {
        self.ready.iter().map(Bytes::len).sum()
    }

    fn chunk(&self) -> &[u8] {
        self.ready.front().map_or(&[], |bytes| bytes)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        for (slice, bytes) in slices.iter_mut().zip(&self.ready) {
            *slice = IoSlice::new(bytes);
        }
        slices.len().min(self.ready.len())
    }

    fn advance(&mut self, mut count: usize) {
        while let Some(front) = self.ready.front_mut() {
            if count < front.len() {
                front.advance(count);
                return;
            }
            count -= front.len();
            self.ready.pop_front();
        }
    }
}

pub(super) struct FrameReader<R> {
    pub(super) source: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(super) fn new(source: R) -> Self {
        Self { source, buffer: BytesMut::new() }
    }

    pub(super) async fn preface(&mut self) -> io::Result<[u8; PREFACE_BYTES]> {
        let mut preface = [0; PREFACE_BYTES];
        self.source.read_exact(&mut preface).await?;
        Ok(preface)
    }

    /// Reads the next frame; `None` if the other side closed the connection between two frames. Safe to cancel.
    pub(super) async fn next(&mut self) -> io::Result<Option<(u64, Bytes)>> {
        loop {
            let mut wanted = HEADER_BYTES;
            if let Some(mut header) = self.buffer.get(..HEADER_BYTES) {
                let length = header.get_u32() as usize;
                if length > FRAME_BYTES_MAX {
                    return Err(invalid(format!("the peer sent a frame of {length} bytes; the limit is 64 MiB")));
                }
                wanted += length;
                if self.buffer.len() >= wanted {
                    self.buffer.advance(4);
                    let call = self.buffer.get_u64();
                    return Ok(Some((call, self.buffer.split_to(length).freeze())));
                }
            }
            // The buffer at most doubles, so that a false length alone causes no large allocation.
            let missing = wanted - self.buffer.len();
            if self.buffer.capacity() - self.buffer.len() < FREE_BYTES_MIN {
                self.buffer.reserve(missing.min(self.buffer.len()).max(READ_BYTES));
            }
            if self.source.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
            }
        }
    }
}

/// Reads the bytes of a connection as its server does, up to their end or the first invalid frame.
#[cfg(feature = "testing")]
pub fn parse_stream(bytes: &[u8]) {
    let mut reader = FrameReader::new(bytes);
    futures::executor::block_on(async {
        let Ok(preface) = reader.preface().await else { return };
        if check_preface(preface).is_ok() {
            while let Ok(Some(_)) = reader.next().await {}
        }
    });
}
