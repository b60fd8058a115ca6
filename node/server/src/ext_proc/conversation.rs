//! Follows one stream, from the headers of its request to the end of its response.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use bytes::Bytes;
use quorate_node_replica::span::{Span, in_span};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::admission::{Admitted, NotAdmitted};
use super::head::Headers;
use super::hold::Hold;
use super::received::{ARRIVAL_TIME_MAX, MESSAGE_BYTES_MAX, Messages, Received, Unreadable};
use super::replies::{self, Wanted};
use super::streams::StreamPlace;
use super::{Call, ExternalProcessor, meter};
use crate::metrics::Uncounted;

/// How long the end of a response waits for its settlement. Otherwise the client's next request could overtake that, and be
/// denied for a slot or a cost that is no longer in use.
const SETTLEMENT_WAIT: Duration = Duration::from_millis(200);
const SWITCHING_PROTOCOLS: u64 = 101;

pub(super) struct Conversation {
    pub processor: Arc<ExternalProcessor>,
    pub messages: Messages,
    /// Dropping it ends the stream, and Envoy continues without this node.
    pub replies: mpsc::Sender<Bytes>,
}

impl Conversation {
    pub async fn run(mut self, call: Call, mut place: StreamPlace, span: Option<Span>) {
        // Boxed, because a stream is mostly open for its response, which needs far less memory.
        if let Some(admitted) = Box::pin(in_span(span, self.begin(call, &mut place))).await {
            self.pass(admitted, Arc::new(place)).await;
        } else {
            drop(place);
        }
        drop(self.replies);
        self.messages.discard().await;
    }

    /// Replies to the first message, unless that has a request that is admitted.
    async fn begin(&mut self, call: Call, place: &mut StreamPlace) -> Option<Admitted> {
        let refusal = |reason, why: &str| Err(self.processor.refusal(reason, why.to_owned()).into());
        let admission = match timeout(ARRIVAL_TIME_MAX, self.messages.next(|_| {})).await.ok().flatten() {
            Some(Received::RequestHeaders(head, memory)) => self.processor.admit(&call, (head, memory), place).await,
            // An earlier filter has answered the request, with a 401 for example.
            Some(Received::ResponseHeaders { .. }) => {
                self.reply(replies::response_headers(&HeaderMap::new(), Wanted::Nothing)).await;
                return None;
            }
            // Envoy has reset the stream.
            None if self.replies.is_closed() => return None,
            Some(Received::Unreadable(Unreadable::TooLarge)) => refusal(
                Uncounted::Invalid,
                &format!("the request's headers and claims have more than {MESSAGE_BYTES_MAX} bytes; send fewer"),
            ),
            Some(Received::Unreadable(Unreadable::NoMemory)) => {
                refusal(Uncounted::Overloaded, "large headers have used up this node's memory; send the request again")
            }
            _ => refusal(Uncounted::Invalid, "the gateway did not begin with readable request headers"),
        };
        match admission {
            Ok(admitted) => return Some(admitted),
            Err(NotAdmitted::Denied(response)) => _ = self.reply(replies::immediate(*response).await).await,
            Err(NotAdmitted::NoState) => {}
        }
        None
    }

    /// Lets an admitted request pass, and follows its response.
    async fn pass(&mut self, Admitted { headers, reserved }: Admitted, place: Arc<StreamPlace>) {
        let processor = Arc::clone(&self.processor);
        let reads_body = reserved.as_ref().is_some_and(|reserved| meter::reads_body(&reserved.binding));
        let hold = reserved.map(|reserved| Hold::start(Arc::clone(&processor), reserved, Arc::clone(&place)));
        let (Some(()), Some(headers)) = (self.reply(replies::request_headers(reads_body)).await, headers) else {
            return;
        };
        tokio::select! {
            biased;
            () = processor.streams.until_let_go() => {}
            _ = self.follow_response(headers, hold) => {}
        }
    }

    /// `None` if the stream has ended before the response.
    async fn follow_response(&mut self, added: HeaderMap, hold: Option<Hold>) -> Option<()> {
        let (headers, is_last) = self.response_headers().await?;
        let Some(mut hold) = hold else { return self.reply(replies::response_headers(&added, Wanted::Nothing)).await };
        let (wanted, length) = read_headers(&mut hold, headers, is_last)?;
        if wanted == Wanted::Nothing {
            hold.finish(SETTLEMENT_WAIT).await;
        }
        self.reply(replies::response_headers(&added, wanted)).await?;
        drop(added);
        if wanted == Wanted::Nothing { Some(()) } else { self.follow_body(hold, length).await }
    }

    async fn response_headers(&mut self) -> Option<(Bytes, bool)> {
        loop {
            match self.messages.next(|_| {}).await? {
                Received::ResponseHeaders { headers, is_last } => return Some((headers, is_last)),
                other => self.reply(reply_to_request(&other)?).await?,
            }
        }
    }

    /// `left` is the `Content-Length`. A client that has so many bytes does not wait for the end of the stream.
    async fn follow_body(&mut self, mut hold: Hold, mut left: Option<u64>) -> Option<()> {
        loop {
            match self.messages.next(|data| hold.meter().into_iter().for_each(|meter| meter.feed(data))).await? {
                Received::ResponseChunk { bytes, is_last } => {
                    left = left.map(|left| left.saturating_sub(bytes as u64));
                    if is_last || left == Some(0) || hold.meter().is_some_and(|meter| meter.is_done()) {
                        // No data waits for a cost.
                        hold.finish(if bytes == 0 || hold.has_slots { SETTLEMENT_WAIT } else { Duration::ZERO }).await;
                    }
                    self.reply(replies::response_chunk()).await?;
                    if is_last {
                        return Some(());
                    }
                }
                Received::ResponseTrailers => {
                    hold.finish(SETTLEMENT_WAIT).await;
                    return self.reply(replies::response_trailers()).await;
                }
                other => self.reply(reply_to_request(&other)?).await?,
            }
        }
    }

    /// `None` if Envoy has reset the stream.
    async fn reply(&mut self, reply: Bytes) -> Option<()> {
        self.replies.send(reply).await.ok()
    }
}

/// Returns what a reservation needs of the rest of its response, and the length of the body if it is declared.
fn read_headers(hold: &mut Hold, headers: Bytes, is_last: bool) -> Option<(Wanted, Option<u64>)> {
    let (headers, has_slots, meter) = (Headers::decode(headers).unwrap_or_default(), hold.has_slots, hold.meter()?);
    if headers.number(":status") == Some(SWITCHING_PROTOCOLS) {
        // The meter sees nothing of it, and so charges what was reserved.
        return Some((if has_slots { Wanted::End } else { Wanted::Nothing }, None));
    }
    meter.read_headers(&headers);
    let wanted = if !is_last && (has_slots || meter.needs_body()) { Wanted::Body } else { Wanted::Nothing };
    Some((wanted, headers.number("content-length")))
}

/// Envoy sends the rest of a request only if it is configured so, and ignores mode overrides. `None` for any other message.
fn reply_to_request(received: &Received) -> Option<Bytes> {
    match received {
        Received::RequestChunk => Some(replies::request_chunk()),
        Received::RequestTrailers => Some(replies::request_trailers()),
        _ => None,
    }
}
