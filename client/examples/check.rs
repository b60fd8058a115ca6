//! Counts requests by different things. Start nodes with `make run` first.

use quorate_client::{Check, Client, Error};

pub(crate) async fn run(client: &Client) -> Result<(), Error> {
    let decision = client.check("alice").await?;
    if decision.admitted {
        println!("{:?} requests are left", decision.remaining());
    } else {
        println!("come back in {:?}", decision.retry_after);
    }

    let upload = Check::by([("tenant", "acme"), ("path", "/upload")]).domain("files").hits(3);
    let decision = client.check(upload).await?;
    println!("the upload is admitted: {}", decision.admitted);

    client.check(Check::client("alice").exactly_once()).await?;
    client.check(Check::client("alice").id("request-81723")).await?;
    Ok(())
}

pub(crate) async fn pay(client: &Client, check: Check) -> Result<(), Error> {
    match client.with_error_codes().check(check).await {
        Ok(decision) => println!("admitted: {}", decision.admitted),
        Err(error) if error.code.as_deref() == Some("id_reused") => println!("another request had this id"),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = Client::new("http://localhost:20001")?;
    run(&client).await?;
    pay(&client, Check::client("alice").hits(2).id("request-81723")).await
}
