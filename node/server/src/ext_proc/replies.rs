//! Renders the replies to Envoy, each as a gRPC frame.

use std::convert::Infallible;
use std::task::Poll;

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, Response};
use axum::response::IntoResponse as _;
use bytes::{BufMut as _, Bytes};
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use prost::Message;
use tokio::sync::mpsc::Receiver;
use tonic::Status;

use crate::rls::messages::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use crate::rls::messages::envoy::config::core::v3::{HeaderValue, HeaderValueOption};
use crate::rls::messages::envoy::extensions::filters::http::ext_proc::v3::ProcessingMode;
use crate::rls::messages::envoy::extensions::filters::http::ext_proc::v3::processing_mode::{
    BodySendMode, HeaderSendMode,
};
use crate::rls::messages::envoy::service::ext_proc::v3::processing_response::Response as Reply;
use crate::rls::messages::envoy::service::ext_proc::v3::{
    BodyResponse, CommonResponse, HeaderMutation, HeadersResponse, ImmediateResponse, ProcessingResponse,
    TrailersResponse,
};
use crate::rls::messages::envoy::r#type::v3::HttpStatus;

/// What Envoy is to send of a response after its headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    Nothing,
    /// No data. Envoy waits for trailers, and so keeps the stream open until the response ends.
    End,
    Body,
}

/// The gRPC response with these replies. It ends with the status OK when their sender is dropped.
pub(super) fn response(first: Bytes, mut later: Option<Receiver<Bytes>>) -> Response<Body> {
    let later = stream::poll_fn(move |cx| later.as_mut().map_or(Poll::Ready(None), |later| later.poll_recv(cx)));
    let end = Frame::trailers(HeaderMap::from_iter([(Status::GRPC_STATUS, 0.into())]));
    let frames = stream::iter([first]).chain(later).map(Frame::data).chain(stream::iter([end]));
    let body = Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>)));
    ([(CONTENT_TYPE, "application/grpc")], body).into_response()
}

/// Has Envoy send this response instead of forwarding the request.
pub(super) async fn immediate(response: Response<Body>) -> Bytes {
    let (head, body) = response.into_parts();
    let immediate = ImmediateResponse {
        status: Some(HttpStatus { code: head.status.as_u16().into() }),
        headers: Some(set(&head.headers)),
        body: body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default(),
        details: "quorate".to_owned(),
    };
    reply(Reply::ImmediateResponse(immediate), None)
}

/// Lets a request pass. A compressed response has no readable cost, so for `reads_body` the request asks for none.
pub(super) fn request_headers(reads_body: bool) -> Bytes {
    let remove_headers = reads_body.then(|| "accept-encoding".to_owned()).into_iter().collect();
    let mutation = HeaderMutation { remove_headers, ..HeaderMutation::default() };
    reply(Reply::RequestHeaders(changed(mutation)), Some(Wanted::Nothing))
}

/// Repeats no mode, because the reply to the request has already turned the rest off.
pub(super) fn response_headers(added: &HeaderMap, wanted: Wanted) -> Bytes {
    reply(Reply::ResponseHeaders(changed(set(added))), Some(wanted).filter(|wanted| *wanted != Wanted::Nothing))
}

pub(super) fn request_chunk() -> Bytes {
    reply(Reply::RequestBody(BodyResponse {}), None)
}

pub(super) fn request_trailers() -> Bytes {
    reply(Reply::RequestTrailers(TrailersResponse {}), None)
}

pub(super) fn response_chunk() -> Bytes {
    reply(Reply::ResponseBody(BodyResponse {}), None)
}

pub(super) fn response_trailers() -> Bytes {
    reply(Reply::ResponseTrailers(TrailersResponse {}), None)
}

/// Envoy would process an empty mutation too.
fn changed(mutation: HeaderMutation) -> HeadersResponse {
    let is_empty = mutation.set_headers.is_empty() && mutation.remove_headers.is_empty();
    HeadersResponse { response: (!is_empty).then_some(CommonResponse { header_mutation: Some(mutation) }) }
}

fn set(headers: &HeaderMap) -> HeaderMutation {
    let set_headers = headers.iter().filter(|(name, _)| *name != CONTENT_LENGTH).map(|(name, value)| {
        let raw_value = Bytes::copy_from_slice(value.as_bytes());
        HeaderValueOption {
            header: Some(HeaderValue { key: name.as_str().to_owned(), raw_value, ..HeaderValue::default() }),
            append_action: HeaderAppendAction::OverwriteIfExistsOrAdd.into(),
        }
    });
    HeaderMutation { set_headers: set_headers.collect(), ..HeaderMutation::default() }
}

fn reply(reply: Reply, wanted: Option<Wanted>) -> Bytes {
    let mode_override = wanted.map(|wanted| ProcessingMode {
        response_header_mode: HeaderSendMode::Send.into(),
        request_body_mode: BodySendMode::None.into(),
        request_trailer_mode: HeaderSendMode::Skip.into(),
        response_body_mode: if wanted == Wanted::Body { BodySendMode::Streamed } else { BodySendMode::None }.into(),
        response_trailer_mode: if wanted == Wanted::Nothing { HeaderSendMode::Skip } else { HeaderSendMode::Send }
            .into(),
    });
    framed(&ProcessingResponse { response: Some(reply), mode_override })
}

/// A message with gRPC's prefix: not compressed, and its length.
pub(super) fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(5 + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // A `Vec` grows, so this cannot fail.
    let _ = message.encode(&mut frame);
    frame.into()
}
