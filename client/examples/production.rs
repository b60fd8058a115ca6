//! A client as a service runs it: with files that are rotated, failing open, metrics, and an orderly end.

use std::path::Path;
use std::time::Duration;

use quorate_client::{Client, ClientBuilder, Error, Observation, OnUnavailable};

pub(crate) fn secured(secrets: &Path) -> Result<Client, Error> {
    let client = Client::builder()
        .endpoint("https://quorate:20001")
        .authorities_file(secrets.join("ca.crt"))
        .token_file(secrets.join("token"))
        .build()?;
    Ok(client)
}

pub(crate) fn failing_open(builder: ClientBuilder) -> Result<Client, Error> {
    let client = builder.deadline(Duration::from_millis(500)).on_unavailable(OnUnavailable::Allow).build()?;
    Ok(client)
}

pub(crate) fn observed(builder: ClientBuilder) -> ClientBuilder {
    builder.observe(|call: &Observation| {
        println!("{} in {}: {} after {:?}", call.operation.name(), call.domain, call.outcome.name(), call.duration);
    })
}

pub(crate) async fn shut_down(client: &Client) {
    client.close();
    if !client.drain(Duration::from_secs(5)).await {
        eprintln!("some reservations may stay charged");
    }
}

/// With a directory as its argument, it uses TLS and a token. Otherwise it asks the nodes of `make run`.
#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = match std::env::args_os().nth(1) {
        Some(secrets) => secured(Path::new(&secrets))?,
        None => failing_open(observed(Client::builder().endpoint("http://localhost:20001")))?,
    };
    println!("admitted: {}", client.check("alice").await?.admitted);
    shut_down(&client).await;
    Ok(())
}
