//! The upper bound of the benchmark: an HTTP server with two workers that only answers.
//!
//! `bare_server BODY_BYTES` listens on a free port of 127.0.0.1 and prints its address. It answers each increment with a
//! body of this length.

use std::error::Error;
use std::net::Ipv4Addr;

use axum::Router;
use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::routing::post;
use axum::serve::ListenerExt as _;
use tokio::net::TcpListener;

// The host of the published figures has two cores.
#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let bytes: usize = std::env::args().nth(1).ok_or("usage: bare_server BODY_BYTES")?.parse()?;
    // Padded with spaces, which JSON allows.
    let body = Bytes::from(format!("{:<bytes$}", r#"{"result":true}"#));
    let increment = move || {
        let body = body.clone();
        async move { ([(CONTENT_TYPE, "application/json")], body) }
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    println!("{}", listener.local_addr()?);
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    Ok(axum::serve(listener, Router::new().route("/rate/increment", post(increment))).await?)
}
