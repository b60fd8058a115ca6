//! A gRPC client with Envoy's rate limit messages. It shares no type with the product, so that a changed field number
//! fails a test.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::header::{CONTENT_TYPE, HeaderMap, TE};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;

/// The path of the method.
pub const SHOULD_RATE_LIMIT: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
const PROCESS: &str = "/envoy.service.ext_proc.v3.ExternalProcessor/Process";
/// Longer than any deadline of the product.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The default deadline of a decision: the longest, so that tests do not depend on the load of the host.
const DECISION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, PartialEq, Message)]
pub struct RateLimitRequest {
    #[prost(string, tag = "1")]
    pub domain: String,
    #[prost(message, repeated, tag = "2")]
    pub descriptors: Vec<Descriptor>,
    #[prost(uint32, tag = "3")]
    pub hits_addend: u32,
}

/// `RateLimitDescriptor`.
#[derive(Clone, PartialEq, Message)]
pub struct Descriptor {
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Entry>,
    #[prost(message, optional, tag = "2")]
    pub limit: Option<RateLimitOverride>,
    #[prost(message, optional, tag = "3")]
    pub hits_addend: Option<u64>,
    #[prost(bool, tag = "4")]
    pub is_negative_hits: bool,
}

/// `RateLimitDescriptor.Entry`.
#[derive(Clone, PartialEq, Message)]
pub struct Entry {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

/// `RateLimitDescriptor.RateLimitOverride`; unit 1 to 6: second, minute, hour, day, month, year.
#[derive(Clone, PartialEq, Message)]
pub struct RateLimitOverride {
    #[prost(uint32, tag = "1")]
    pub requests_per_unit: u32,
    #[prost(int32, tag = "2")]
    pub unit: i32,
}

/// The response of the rate limit service. The codes are 0 UNKNOWN, 1 OK, 2 `OVER_LIMIT`.
#[derive(Clone, PartialEq, Message)]
pub struct RateLimitResponse {
    #[prost(int32, tag = "1")]
    pub overall_code: i32,
    #[prost(message, repeated, tag = "2")]
    pub statuses: Vec<DescriptorStatus>,
    #[prost(message, repeated, tag = "3")]
    pub response_headers_to_add: Vec<Entry>,
}

/// The result for one descriptor.
#[derive(Clone, PartialEq, Message)]
pub struct DescriptorStatus {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(message, optional, tag = "2")]
    pub current_limit: Option<CurrentLimit>,
    #[prost(uint32, tag = "3")]
    pub limit_remaining: u32,
    #[prost(message, optional, tag = "4")]
    pub duration_until_reset: Option<ProtoDuration>,
}

/// `RateLimitResponse.RateLimit`.
#[derive(Clone, PartialEq, Message)]
pub struct CurrentLimit {
    #[prost(uint32, tag = "1")]
    pub requests_per_unit: u32,
    #[prost(int32, tag = "2")]
    pub unit: i32,
    #[prost(string, tag = "3")]
    pub name: String,
}

/// `google.protobuf.Duration`.
#[derive(Clone, PartialEq, Message)]
pub struct ProtoDuration {
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

pub const OK: i32 = 1;
pub const OVER_LIMIT: i32 = 2;

impl Descriptor {
    /// A descriptor of these entries.
    pub fn of(entries: &[(&str, &str)]) -> Self {
        let entry = |(key, value): &(&str, &str)| Entry { key: (*key).to_owned(), value: (*value).to_owned() };
        Self { entries: entries.iter().map(entry).collect(), ..Self::default() }
    }

    /// Sets the number of hits of this descriptor.
    pub fn hits(self, hits: u64) -> Self {
        Self { hits_addend: Some(hits), ..self }
    }
}

impl RateLimitRequest {
    /// A request in the domain `default`.
    pub fn of(descriptors: Vec<Descriptor>) -> Self {
        Self { domain: "default".to_owned(), descriptors, hits_addend: 0 }
    }

    /// One hit for a client.
    pub fn of_client(id: &str) -> Self {
        Self::of(vec![Descriptor::of(&[("client_id", id)])])
    }
}

impl RateLimitResponse {
    pub fn codes(&self) -> Vec<i32> {
        self.statuses.iter().map(|status| status.code).collect()
    }

    /// The remaining hits of each descriptor; `None` for one without a limit.
    pub fn remaining(&self) -> Vec<Option<u32>> {
        let remaining = |status: &DescriptorStatus| status.current_limit.as_ref().map(|_| status.limit_remaining);
        self.statuses.iter().map(remaining).collect()
    }

    /// The headers to add to the client's response.
    pub fn headers(&self) -> BTreeMap<&str, &str> {
        self.response_headers_to_add.iter().map(|header| (header.key.as_str(), header.value.as_str())).collect()
    }
}

/// A gRPC response: its status and its messages.
#[derive(Clone, Debug)]
pub struct GrpcResponse {
    /// 0 OK, 2 UNKNOWN, 3 `INVALID_ARGUMENT`, 12 UNIMPLEMENTED, 14 UNAVAILABLE, …
    pub status: u32,
    /// The error message (`grpc-message`).
    pub message: String,
    /// The messages without their frames, concatenated.
    pub body: Bytes,
}

#[derive(Clone, Debug)]
pub struct GrpcConnection {
    sender: SendRequest<Full<Bytes>>,
    /// The `grpc-timeout` of requests to the rate limit service.
    timeout: Duration,
}

impl GrpcConnection {
    pub async fn open(target: SocketAddr) -> Result<Self, String> {
        let stream = TcpStream::connect(target).await.map_err(|error| error.to_string())?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let (sender, connection) =
            handshake(TokioExecutor::new(), TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
        // This task ends with the connection. A pending request then gets the error.
        tokio::spawn(connection);
        Ok(Self { sender, timeout: DECISION_TIMEOUT })
    }

    /// Sets the `grpc-timeout` of requests to the rate limit service; the default is 3 s.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sends a message and returns the headers of the response and its body, which may still be arriving.
    pub async fn start_call(
        &mut self,
        path: &str,
        headers: &[(&str, &str)],
        message: &[u8],
    ) -> Result<(HeaderMap, Incoming), String> {
        let mut body = BytesMut::with_capacity(message.len() + 5);
        body.put_u8(0);
        body.put_u32(u32::try_from(message.len()).expect("a short message"));
        body.put_slice(message);
        let mut request =
            Request::post(format!("http://node{path}")).header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body.freeze())).expect("a request");
        self.sender.ready().await.map_err(|error| error.to_string())?;
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.sender.send_request(request)).await;
        let response = response.map_err(|_| "no response".to_owned())?.map_err(|error| error.to_string())?;
        assert_eq!(response.status(), 200, "gRPC's errors are in its own status");
        let (head, body) = response.into_parts();
        Ok((head.headers, body))
    }

    /// Calls a method with these headers, and waits for the whole response.
    pub async fn call(&mut self, path: &str, headers: &[(&str, &str)], message: &[u8]) -> Result<GrpcResponse, String> {
        let (head, body) = self.start_call(path, headers, message).await?;
        let collected =
            tokio::time::timeout(RESPONSE_TIMEOUT, body.collect()).await.map_err(|_| "no end".to_owned())?;
        let collected = collected.map_err(|error| error.to_string())?;
        let trailers = collected.trailers().cloned().unwrap_or_default();
        let text = |name| {
            head.get(name).or(trailers.get(name)).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
        };
        let status = text("grpc-status").parse().map_err(|_| "no grpc-status".to_owned())?;
        Ok(GrpcResponse { status, message: text("grpc-message"), body: without_frames(&collected.to_bytes()) })
    }

    /// Sends a request to the rate limit service. Its deadline is 3 s unless [`with_timeout`](Self::with_timeout)
    /// changes it.
    pub async fn try_should_rate_limit(&mut self, request: &RateLimitRequest) -> Result<RateLimitResponse, String> {
        let timeout = format!("{}m", self.timeout.as_millis());
        let response = self.call(SHOULD_RATE_LIMIT, &[("grpc-timeout", &timeout)], &request.encode_to_vec()).await?;
        if response.status != 0 {
            return Err(format!("status {}: {}", response.status, response.message));
        }
        RateLimitResponse::decode(response.body).map_err(|error| error.to_string())
    }

    /// Like [`try_should_rate_limit`](Self::try_should_rate_limit), but panics on an error.
    pub async fn should_rate_limit(&mut self, request: &RateLimitRequest) -> RateLimitResponse {
        self.try_should_rate_limit(request).await.unwrap()
    }

    /// Sends the header `x-client-id` to external processing. Returns the denial as lossy text, or `None` if the request may pass.
    pub async fn process_headers(&mut self, binding: &str, client: &str) -> Option<String> {
        let header = field(1, &[field(1, b"x-client-id"), field(3, client.as_bytes())].concat());
        let request_headers = field(2, &field(1, &header));
        let response = self.call(PROCESS, &[("x-quorate-binding", binding)], &request_headers).await.unwrap();
        assert!(!response.body.is_empty(), "{}", response.message);
        let denial = ProcessingResponse::decode(response.body).unwrap().immediate_response?;
        Some(String::from_utf8_lossy(&denial).into_owned())
    }
}

/// A length-delimited field of a short protobuf message.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[(number << 3) | 2, u8::try_from(content.len()).unwrap()], content].concat()
}

#[derive(Clone, PartialEq, Message)]
struct ProcessingResponse {
    #[prost(bytes = "vec", optional, tag = "7")]
    immediate_response: Option<Vec<u8>>,
}

/// Removes the frames from messages and concatenates the messages.
pub fn without_frames(mut frames: &[u8]) -> Bytes {
    let mut messages = BytesMut::new();
    while let [_, length @ ..] = frames {
        let (length, rest) = length.split_at(4);
        let length = u32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
        messages.put_slice(&rest[..length]);
        frames = &rest[length..];
    }
    messages.freeze()
}
