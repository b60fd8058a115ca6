//! Follows one stream, from the headers of its request to the end of its response.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::FusedFuture as _;
use quorate_node_replica::span::{Span, in_span};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

use super::admission::{Admitted, NotAdmitted};
use super::exchange::{Answer, Exchange};
use super::head::Headers;
use super::hold::Hold;
use super::received::{ARRIVAL_TIME_MAX, MESSAGE_BYTES_MAX, Messages, Received, Unreadable};
use super::replies::{self, ProcessingOptions, RequestBody, Wanted};
use super::streams::StreamPlace;
use super::{Call, ExternalProcessor, denial};
use crate::metrics::{Hint, Uncounted};

/// How long the end of a model's answer waits for the usage that follows it. Many clients leave at the finish reason, and would pay
/// an estimate.
const USAGE_WAIT: Duration = Duration::from_millis(500);
/// For how many chunks.
const DEFERRED_MAX: usize = 16;

/// The replies that wait so.
#[derive(Default)]
struct Deferred {
    replies: Vec<Bytes>,
    /// Set once, so that no response waits twice.
    until: Option<Instant>,
}

impl Deferred {
    fn has_room(&mut self) -> bool {
        self.replies.len() < DEFERRED_MAX
            && Instant::now() < *self.until.get_or_insert_with(|| Instant::now() + USAGE_WAIT)
    }
}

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
            Some(Received::ResponseHeaders { headers, is_last }) => {
                let status = Headers::decode(headers).and_then(|headers| headers.number(":status"));
                if !is_last && status.is_some_and(|status| status < 300) {
                    self.processor.metrics.log_hint(Hint::NoRequest);
                }
                self.reply(replies::response_headers(&HeaderMap::new(), false, RequestBody::Skipped, Wanted::Nothing))
                    .await;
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
            Err(NotAdmitted::Denied(response)) => _ = self.reply(denial::reply(*response).await).await,
            Err(NotAdmitted::NoState) => {}
        }
        None
    }

    /// Lets an admitted request pass, and follows its response.
    async fn pass(&mut self, Admitted { headers, reserved }: Admitted, place: Arc<StreamPlace>) {
        let processor = Arc::clone(&self.processor);
        let passage = reserved.as_ref().map_or(ProcessingOptions::default(), |(_, meter)| meter.passage);
        let hold =
            reserved.map(|(reserved, meter)| Hold::start(Arc::clone(&processor), reserved, meter, Arc::clone(&place)));
        let (Some(()), Some(headers)) = (self.reply(replies::request_headers(passage)).await, headers) else {
            return;
        };
        let mut exchange = Exchange::new(headers, hold, passage.body);
        let mut let_go = pin!(processor.streams.until_let_go().fuse());
        let mut deferred = Deferred::default();
        loop {
            if let Some(until) = deferred.until.filter(|_| !deferred.replies.is_empty())
                && Box::pin(timeout_at(until, self.messages.arrival())).await.is_err()
                && self.send_deferred(&mut deferred).await.is_none()
            {
                return;
            }
            let goes_on = if exchange.is_holding() || !deferred.replies.is_empty() {
                // Only the reply to a chunk can return held bytes.
                tokio::select! {
                    biased;
                    () = &mut let_go => exchange.wind_down(),
                    () = self.messages.arrival() => {}
                }
                self.answer_next(&mut exchange, &mut deferred).await
            } else if let_go.is_terminated() {
                None
            } else {
                tokio::select! {
                    biased;
                    () = &mut let_go => return exchange.wind_down(),
                    goes_on = self.answer_next(&mut exchange, &mut deferred) => goes_on,
                }
            };
            let Some(()) = goes_on else { return };
        }
    }

    /// `None` if the stream has ended, or the node needs no more of it.
    async fn answer_next(&mut self, exchange: &mut Exchange, deferred: &mut Deferred) -> Option<()> {
        let Some(received) = self.messages.next(|piece| exchange.feed(piece, &self.processor.edited)).await else {
            self.processor.metrics.log_hint(exchange.hint()?);
            return None;
        };
        let (reply, is_last) = match exchange.answer(received).await? {
            Answer::Reply(reply) if exchange.awaits_usage() && deferred.has_room() => {
                deferred.replies.push(reply);
                return Some(());
            }
            Answer::Reply(reply) => (reply, false),
            Answer::LastReply(reply) => (reply, true),
            Answer::Refusal(reason, why) => {
                (Box::pin(denial::reply(self.processor.refusal_of_call(reason, why))).await, true)
            }
        };
        self.send_deferred(deferred).await?;
        self.reply(reply).await.filter(|()| !is_last)
    }

    async fn send_deferred(&mut self, deferred: &mut Deferred) -> Option<()> {
        for reply in std::mem::take(&mut deferred.replies) {
            self.reply(reply).await?;
        }
        Some(())
    }

    /// `None` if Envoy has reset the stream.
    async fn reply(&mut self, reply: Bytes) -> Option<()> {
        self.replies.send(reply).await.ok()
    }
}
