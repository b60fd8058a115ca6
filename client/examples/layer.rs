//! An HTTP service with a limit for each API key, and for each address at its login. Start nodes with `make run` first.

use std::error::Error;
use std::net::SocketAddr;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::routing::get;
use quorate_client::{AddressKey, Check, Client, RateLimitLayer, hashed_key, header_bytes};

pub(crate) fn service(client: Client) -> Router {
    let limit = RateLimitLayer::new(client, |request| Check::client(hashed_key(header_bytes(request, "x-api-key"))));
    Router::new().route("/", get(async || "Hello")).layer(limit)
}

pub(crate) fn login(client: Client) -> Router {
    let key = AddressKey::new();
    let limit = RateLimitLayer::new(client, move |request| {
        let peer = request.extensions.get::<ConnectInfo<SocketAddr>>();
        Check::client(key.of_request(request, peer.map(|peer| peer.ip())))
    });
    Router::new().route("/login", get(async || "Welcome")).layer(limit)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::new("http://localhost:20001")?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:3000").await?;
    println!("try: curl -i -H 'X-Api-Key: alice' {}", listener.local_addr()?);
    let routes = service(client.clone()).merge(login(client));
    axum::serve(listener, routes.into_make_service_with_connect_info::<SocketAddr>()).await?;
    Ok(())
}
