//! The upper bounds in the benchmark: servers with two workers that only answer.
//!
//! `bare_server axum|hyper|tonic BODY_BYTES` listens on a free port of 127.0.0.1 and prints its address. axum and hyper
//! answer each increment with a body of this length; tonic answers requests of Envoy's rate limit service.

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::Ipv4Addr;

use axum::Router;
use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::routing::post;
use axum::serve::ListenerExt as _;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_harness::grpc::{DescriptorStatus, OK, RateLimitRequest, RateLimitResponse};
use tokio::net::{TcpListener, TcpStream};
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

/// The host of the published figures has two cores, so a node there has two workers too.
const WORKERS: usize = 2;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [library, bytes] = &arguments[..] else { return Err("usage: bare_server axum|hyper|tonic BODY_BYTES".into()) };
    let body = body(bytes.parse()?);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build()?;
    runtime.block_on(async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        println!("{}", listener.local_addr()?);
        if library == "axum" {
            return Ok(serve_axum(listener, body).await?);
        }
        let is_grpc = library == "tonic";
        loop {
            let (stream, _) = listener.accept().await?;
            // Without this option each request takes a little longer, but the server still works.
            let _ = stream.set_nodelay(true);
            // The task ends with the connection.
            tokio::spawn(serve(stream, is_grpc, body.clone()));
        }
    })
}

async fn serve_axum(listener: TcpListener, body: Bytes) -> io::Result<()> {
    let increment = move || {
        let body = body.clone();
        async move { ([(CONTENT_TYPE, "application/json")], body) }
    };
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    axum::serve(listener, Router::new().route("/rate/increment", post(increment))).await
}

async fn serve(stream: TcpStream, is_grpc: bool, body: Bytes) -> hyper::Result<()> {
    let stream = TokioIo::new(stream);
    if is_grpc {
        let answer = service_fn(|request: Request<Incoming>| async {
            let decide =
                tower::service_fn(|_: tonic::Request<RateLimitRequest>| async { Ok(tonic::Response::new(admitted())) });
            Ok::<_, Infallible>(Grpc::new(ProstCodec::default()).unary(decide, request).await)
        });
        return hyper::server::conn::http2::Builder::new(TokioExecutor::new()).serve_connection(stream, answer).await;
    }
    let answer = service_fn(move |_: Request<Incoming>| {
        let mut response = Response::new(Full::new(body.clone()));
        response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/json"));
        async { Ok::<_, Infallible>(response) }
    });
    hyper::server::conn::http1::Builder::new().serve_connection(stream, answer).await
}

fn admitted() -> RateLimitResponse {
    let statuses = vec![DescriptorStatus { code: OK, ..DescriptorStatus::default() }];
    RateLimitResponse { overall_code: OK, statuses, ..RateLimitResponse::default() }
}

/// `{"result":true}`, padded with spaces, which JSON allows.
fn body(bytes: usize) -> Bytes {
    format!("{:<bytes$}", r#"{"result":true}"#).into()
}
