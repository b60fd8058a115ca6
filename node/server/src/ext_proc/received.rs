//! Reads Envoy's messages from a stream, in bounded memory.
//!
//! A chunk of a body can have megabytes. tonic would collect it, and keep a buffer of that size for as long as the stream
//! is open. Here its data is passed on as it arrives.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Incoming};
use prost::Message as _;
use prost::encoding::decode_varint;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::filter_settings::FilterSettings;
use super::head::RawHead;
use crate::rls::messages::envoy::service::ext_proc::v3::processing_request::Request as Part;
use crate::rls::messages::envoy::service::ext_proc::v3::{HttpBody, ProcessingRequest};

/// The maximum size of a message, except for a chunk of a body. By default Envoy accepts 60 KiB of headers.
pub(super) const MESSAGE_BYTES_MAX: usize = 256 << 10;
/// The maximum size of all messages that a node keeps in memory.
pub(super) const BUFFERED_BYTES_MAX: usize = 32 << 20;
/// Smaller messages do not count, so that large ones cannot keep them out.
pub(super) const FREE_BYTES: usize = 4 << 10;
/// How long the first message of a stream may take, and the rest of any message that takes memory.
pub(super) const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(10);
/// How long Envoy may take to close its side of a stream that has ended.
const CLOSING_TIME_MAX: Duration = Duration::from_secs(1);

/// gRPC's prefix of a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;
/// The most bytes before the data of a chunk: two keys and two lengths.
const CHUNK_START_BYTES_MAX: usize = 12;
/// The first byte of a message says what it is, because Envoy writes fields in the order of their numbers.
const RESPONSE_HEADERS_KEY: u8 = 3 << 3 | 2;
const REQUEST_BODY_KEY: u8 = 4 << 3 | 2;
const RESPONSE_BODY_KEY: u8 = 5 << 3 | 2;
const RESPONSE_TRAILERS_KEY: u8 = 7 << 3 | 2;
const DATA_KEY: u8 = 1 << 3 | 2;

pub(super) enum Received {
    /// With the memory that it takes.
    RequestHeaders(RawHead, Option<OwnedSemaphorePermit>),
    RequestChunk {
        is_last: bool,
    },
    RequestTrailers,
    /// `headers` is an encoded `HeaderMap`. It is empty if the message could not be read.
    ResponseHeaders {
        headers: Bytes,
        is_last: bool,
    },
    ResponseChunk {
        bytes: usize,
        is_last: bool,
    },
    /// Like `headers`.
    ResponseTrailers(Bytes),
    Unreadable(Unreadable),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Request,
    Response,
}

/// A part of a chunk, as it arrives.
#[derive(Clone, Copy)]
pub(super) struct Piece<'a> {
    pub side: Side,
    pub data: &'a [u8],
    /// The size of the whole chunk.
    pub chunk_bytes: usize,
}

impl Side {
    fn chunk(self, bytes: usize, is_last: bool) -> Received {
        match self {
            Self::Request => Received::RequestChunk { is_last },
            Self::Response => Received::ResponseChunk { bytes, is_last },
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    TooLarge,
    NoMemory,
    Invalid,
}

pub(super) struct Messages<B = Incoming> {
    body: B,
    /// What has arrived and is not read yet.
    rest: Bytes,
    buffered: Arc<Semaphore>,
}

impl<B: Body<Data = Bytes> + Unpin> Messages<B> {
    pub fn new(body: B, buffered: Arc<Semaphore>) -> Self {
        Self { body, rest: Bytes::new(), buffered }
    }

    /// The next message; `None` if the stream has ended. `on_data` gets the data of a chunk, in pieces. If this is
    /// cancelled, no further message can be read.
    pub async fn next(&mut self, mut on_data: impl FnMut(Piece<'_>)) -> Option<Received> {
        let mut prefix = self.take(PREFIX_BYTES).await?;
        let is_compressed = prefix.get_u8() != 0;
        let length = usize::try_from(prefix.get_u32()).ok()?;
        if is_compressed {
            return self.pass(length, |_| {}).await.map(|()| Received::Unreadable(Unreadable::Invalid));
        }
        let start = self.peek(length.min(CHUNK_START_BYTES_MAX)).await?;
        let key = start.first().copied();
        if let Some(layout) = ChunkLayout::of(start, length) {
            return self.pass_chunk(&layout, on_data).await;
        }
        let read = match self.reserve(length) {
            Ok(memory) => decode(timeout(ARRIVAL_TIME_MAX, self.take(length)).await.ok()??, memory, &mut on_data),
            Err(unreadable) => self.pass(length, |_| {}).await.map(|()| Err(unreadable))?,
        };
        // A response goes on whatever it contains.
        Some(read.unwrap_or_else(|unreadable| match key {
            Some(RESPONSE_HEADERS_KEY) => Received::ResponseHeaders { headers: Bytes::new(), is_last: false },
            Some(RESPONSE_BODY_KEY) => Received::ResponseChunk { bytes: 0, is_last: false },
            Some(RESPONSE_TRAILERS_KEY) => Received::ResponseTrailers(Bytes::new()),
            _ => Received::Unreadable(unreadable),
        }))
    }

    /// Returns when the next message begins, or the stream has ended. It can be cancelled.
    pub async fn arrival(&mut self) {
        self.peek(1).await;
    }

    /// Reads until Envoy has closed its side. Frames for a stream that was dropped count as errors, and h2 closes a connection
    /// with too many of them.
    pub async fn discard(mut self) {
        self.rest = Bytes::new();
        let _ = timeout(CLOSING_TIME_MAX, async { while self.frame().await.is_some() {} }).await;
    }

    fn reserve(&self, length: usize) -> Result<Option<OwnedSemaphorePermit>, Unreadable> {
        match u32::try_from(length) {
            _ if length <= FREE_BYTES => Ok(None),
            Ok(bytes) if length <= MESSAGE_BYTES_MAX => {
                Arc::clone(&self.buffered).try_acquire_many_owned(bytes).map(Some).map_err(|_| Unreadable::NoMemory)
            }
            _ => Err(Unreadable::TooLarge),
        }
    }

    async fn pass_chunk(&mut self, layout: &ChunkLayout, mut on_data: impl FnMut(Piece<'_>)) -> Option<Received> {
        self.pass(layout.start, |_| {}).await?;
        self.pass(layout.data, |data| on_data(Piece { side: layout.side, data, chunk_bytes: layout.data })).await?;
        let is_last = HttpBody::decode(self.take(layout.flags).await?).is_ok_and(|flags| flags.end_of_stream);
        self.pass(layout.metadata, |_| {}).await?;
        Some(layout.side.chunk(layout.data, is_last))
    }

    async fn frame(&mut self) -> Option<Bytes> {
        self.body.frame().await?.ok()?.into_data().ok()
    }

    /// The next bytes, which stay unread. They are copied only if they arrive in several frames.
    async fn peek(&mut self, count: usize) -> Option<&[u8]> {
        if self.rest.is_empty() && count > 0 {
            // An empty slice would keep its frame in memory while the stream is idle.
            self.rest = Bytes::new();
            self.rest = self.frame().await?;
        }
        if self.rest.len() < count {
            let mut joined = BytesMut::with_capacity(count);
            joined.extend_from_slice(&std::mem::take(&mut self.rest));
            while joined.len() < count {
                joined.extend_from_slice(&self.frame().await?);
            }
            self.rest = joined.freeze();
        }
        self.rest.get(..count)
    }

    async fn take(&mut self, count: usize) -> Option<Bytes> {
        self.peek(count).await?;
        Some(self.rest.split_to(count))
    }

    /// Passes the next bytes to `to` as they arrive.
    async fn pass(&mut self, mut count: usize, mut to: impl FnMut(&[u8])) -> Option<()> {
        while count > 0 {
            self.peek(1).await?;
            let piece = self.rest.split_to(count.min(self.rest.len()));
            count -= piece.len();
            to(&piece);
        }
        Some(())
    }
}

/// The lengths of the consecutive parts of a message with a chunk.
struct ChunkLayout {
    side: Side,
    start: usize,
    data: usize,
    /// The other fields of `HttpBody`.
    flags: usize,
    /// The other fields of the message.
    metadata: usize,
}

impl ChunkLayout {
    /// `None` unless the message of this length begins with the data of a chunk.
    fn of(start: &[u8], length: usize) -> Option<Self> {
        let (side, mut rest) = match start.split_first()? {
            (&REQUEST_BODY_KEY, rest) => (Side::Request, rest),
            (&RESPONSE_BODY_KEY, rest) => (Side::Response, rest),
            _ => return None,
        };
        let body = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        let body_end = body.checked_add(start.len() - rest.len())?;
        rest = rest.strip_prefix(&[DATA_KEY])?;
        let data = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        let start = start.len() - rest.len();
        let flags = body_end.checked_sub(start)?.checked_sub(data).filter(|flags| *flags <= FREE_BYTES)?;
        Some(Self { side, start, data, flags, metadata: length.checked_sub(body_end)? })
    }
}

fn decode(
    message: Bytes,
    memory: Option<OwnedSemaphorePermit>,
    mut on_data: impl FnMut(Piece<'_>),
) -> Result<Received, Unreadable> {
    let ProcessingRequest { request, metadata_context, attributes, observability_mode, protocol_config } =
        ProcessingRequest::decode(message).map_err(|_| Unreadable::Invalid)?;
    let mut chunk = |side: Side, HttpBody { body, end_of_stream }: HttpBody| {
        on_data(Piece { side, data: &body, chunk_bytes: body.len() });
        side.chunk(body.len(), end_of_stream)
    };
    Ok(match request.ok_or(Unreadable::Invalid)? {
        Part::RequestHeaders(it) => {
            let settings =
                FilterSettings { is_observing: observability_mode, protocol: protocol_config.unwrap_or_default() };
            Received::RequestHeaders(RawHead::new(it.headers, metadata_context, &attributes, settings), memory)
        }
        Part::RequestBody(it) => chunk(Side::Request, it),
        Part::RequestTrailers(_) => Received::RequestTrailers,
        Part::ResponseHeaders(it) => Received::ResponseHeaders { headers: it.headers, is_last: it.end_of_stream },
        Part::ResponseBody(it) => chunk(Side::Response, it),
        Part::ResponseTrailers(it) => Received::ResponseTrailers(it.trailers),
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::StreamBody;
    use hyper::body::Frame;

    use super::*;
    use crate::ext_proc::replies::framed;
    use crate::rls::messages::envoy::service::ext_proc::v3::HttpHeaders;

    fn message(part: Part) -> Bytes {
        framed(&ProcessingRequest { request: Some(part), metadata_context: vec![7; 40].into(), ..Default::default() })
    }

    fn headers(bytes: usize) -> HttpHeaders {
        HttpHeaders { headers: vec![0; bytes].into(), end_of_stream: false }
    }

    /// What is read from `stream` if it arrives in frames of this size, and the data of its chunks.
    async fn read(stream: &[u8], frame_bytes: usize, buffered_bytes_max: usize) -> (Vec<String>, Vec<u8>) {
        let frames = stream.chunks(frame_bytes).map(|it| Ok::<_, Infallible>(Frame::data(Bytes::copy_from_slice(it))));
        let buffered = Arc::new(Semaphore::new(buffered_bytes_max));
        let mut messages = Messages::new(StreamBody::new(futures::stream::iter(frames)), buffered);
        let mut all = Vec::new();
        let mut data = Vec::new();
        while let Some(received) = messages.next(|piece| data.extend_from_slice(piece.data)).await {
            all.push(match received {
                Received::RequestHeaders(..) => "request".to_owned(),
                Received::ResponseHeaders { headers, .. } => format!("response {}", headers.len()),
                Received::ResponseChunk { bytes, is_last } => format!("chunk {bytes} {is_last}"),
                Received::Unreadable(why) => format!("{why:?}"),
                _ => "other".to_owned(),
            });
        }
        (all, data)
    }

    #[tokio::test]
    async fn chunks_of_any_size_need_no_memory_wherever_frames_end() {
        let chunks = [(1, false), (0, false), (MESSAGE_BYTES_MAX + 1, false), (200, true), (0, true)];
        let data = |bytes: usize| (0..=250).cycle().take(bytes).collect::<Vec<u8>>();
        let stream = chunks.map(|(bytes, end_of_stream)| {
            message(Part::ResponseBody(HttpBody { body: data(bytes).into(), end_of_stream }))
        });
        let expected = chunks.map(|(bytes, is_last)| format!("chunk {bytes} {is_last}")).to_vec();
        for frame_bytes in [1, 3, 7, 16 << 10, usize::MAX] {
            let (all, passed) = read(&stream.concat(), frame_bytes, 0).await;
            assert_eq!(all, expected, "frames of {frame_bytes}");
            assert!(passed == chunks.map(|(bytes, _)| data(bytes)).concat(), "frames of {frame_bytes}");
        }
    }

    #[tokio::test]
    async fn messages_beyond_the_bounds_are_skipped_and_the_next_is_read() {
        let stream = [
            message(Part::RequestHeaders(headers(MESSAGE_BYTES_MAX))),
            message(Part::RequestHeaders(headers(20_000))),
            message(Part::RequestHeaders(headers(9000))),
            message(Part::ResponseHeaders(headers(20_000))),
            message(Part::ResponseHeaders(headers(9000))),
            // Compressed, empty, and a chunk that is longer than its message.
            Bytes::from_static(&[1, 0, 0, 0, 1, 9]),
            Bytes::from_static(&[0, 0, 0, 0, 0]),
            Bytes::from_static(&[0, 0, 0, 0, 4, RESPONSE_BODY_KEY, 9, DATA_KEY, 7]),
            // It never arrives.
            Bytes::from_static(&[0, 255, 255, 255, 255, 1]),
        ];
        let expected =
            ["TooLarge", "NoMemory", "request", "response 0", "response 9000", "Invalid", "Invalid", "chunk 0 false"];
        assert_eq!(read(&stream.concat(), 1000, 10_000).await.0, expected);
    }
}
