//! Renders the replies to Envoy, each as a gRPC frame.

use std::convert::Infallible;
use std::task::Poll;

use axum::body::Body;
use axum::http::header::{ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::response::Parts;
use axum::http::{HeaderMap, Response};
use axum::response::IntoResponse as _;
use bytes::{BufMut as _, Bytes};
use futures::{StreamExt as _, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost::Message;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Receiver;
use tonic::{Code, Status};

use super::received::Side;
use crate::rls::messages::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use crate::rls::messages::envoy::config::core::v3::{HeaderValue, HeaderValueOption};
use crate::rls::messages::envoy::extensions::filters::http::ext_proc::v3::ProcessingMode;
use crate::rls::messages::envoy::extensions::filters::http::ext_proc::v3::processing_mode::{
    BodySendMode, HeaderSendMode,
};
use crate::rls::messages::envoy::service::ext_proc::v3::body_mutation::Mutation;
use crate::rls::messages::envoy::service::ext_proc::v3::processing_response::Response as Reply;
use crate::rls::messages::envoy::service::ext_proc::v3::{
    BodyMutation, BodyResponse, CommonResponse, GrpcStatus, HeaderMutation, HeadersResponse, ImmediateResponse,
    ProcessingResponse, TrailersResponse,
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

/// What the node does with a request that passes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProcessingOptions {
    /// A compressed response has no readable cost.
    pub asks_for_identity: bool,
    pub body: RequestBody,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RequestBody {
    #[default]
    Skipped,
    Read,
    /// A completion that is signed or compressed, so it must not change.
    Sealed,
    /// Its length may change.
    Edited,
}

/// A reply whose data counts as memory until Envoy has got it.
struct Counted {
    frame: Bytes,
    _memory: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.frame
    }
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
pub(super) fn immediate(head: &Parts, body: Bytes, grpc_status: Option<Code>) -> Bytes {
    let immediate = ImmediateResponse {
        status: Some(HttpStatus { code: head.status.as_u16().into() }),
        headers: Some(set(&head.headers)),
        body,
        grpc_status: grpc_status.map(|code| GrpcStatus { status: code as u32 }),
        details: "quorate".to_owned(),
    };
    reply(Reply::ImmediateResponse(immediate), None)
}

/// Lets a request pass.
pub(super) fn request_headers(ProcessingOptions { asks_for_identity, body }: ProcessingOptions) -> Bytes {
    let identity = asks_for_identity.then(|| (ACCEPT_ENCODING, axum::http::HeaderValue::from_static("identity")));
    let mutation = changed(&identity.into_iter().collect(), body == RequestBody::Edited);
    reply(Reply::RequestHeaders(mutation), Some((body, Wanted::Nothing)))
}

/// Each mode replaces the whole earlier one, so it repeats that for the `request`, which may still be arriving.
pub(super) fn response_headers(added: &HeaderMap, is_edited: bool, request: RequestBody, wanted: Wanted) -> Bytes {
    reply(Reply::ResponseHeaders(changed(added, is_edited)), (wanted != Wanted::Nothing).then_some((request, wanted)))
}

/// Lets a chunk pass unchanged.
pub(super) fn chunk(side: Side) -> Bytes {
    chunk_reply(side, None)
}

pub(super) fn changed_chunk(side: Side, data: Vec<u8>, memory: Option<OwnedSemaphorePermit>) -> Bytes {
    let body_mutation = Some(BodyMutation { mutation: Some(Mutation::Body(data.into())) });
    let frame = chunk_reply(side, Some(CommonResponse { header_mutation: None, body_mutation }));
    Bytes::from_owner(Counted { frame, _memory: memory })
}

fn chunk_reply(side: Side, response: Option<CommonResponse>) -> Bytes {
    let of_side = if side == Side::Request { Reply::RequestBody } else { Reply::ResponseBody };
    reply(of_side(BodyResponse { response }), None)
}

pub(super) fn trailers(side: Side) -> Bytes {
    let of_side = if side == Side::Request { Reply::RequestTrailers } else { Reply::ResponseTrailers };
    reply(of_side(TrailersResponse {}), None)
}

/// Envoy keeps the length of a body that the node has asked for, even if that changes.
fn changed(added: &HeaderMap, is_edited: bool) -> HeadersResponse {
    let remove_headers = is_edited.then(|| CONTENT_LENGTH.to_string()).into_iter().collect();
    let mutation = HeaderMutation { remove_headers, ..set(added) };
    // Envoy would process an empty mutation too.
    let is_empty = mutation.set_headers.is_empty() && mutation.remove_headers.is_empty();
    HeadersResponse {
        response: (!is_empty).then_some(CommonResponse { header_mutation: Some(mutation), body_mutation: None }),
    }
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

fn reply(reply: Reply, mode: Option<(RequestBody, Wanted)>) -> Bytes {
    let mode_override = mode.map(|(request, wanted)| ProcessingMode {
        response_header_mode: HeaderSendMode::Send.into(),
        request_body_mode: if request == RequestBody::Skipped { BodySendMode::None } else { BodySendMode::Streamed }
            .into(),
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
