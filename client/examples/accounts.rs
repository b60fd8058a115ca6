//! Charges costs to a customer's account, tops it up, and follows its alerts. Start nodes with `make run` first, and
//! apply the policy `plan` from `docs/guides/billing-rust.md`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_client::{Change, Check, Client, Error, Report};

pub(crate) async fn spend(client: &Client) -> Result<(), Error> {
    let request = Check::by([("team", "search")]).domain("chat").cost("tokens", 4000).cost("usd-micro", 600);
    let decision = client.check(request.clone()).await?;
    println!("{:?} tokens are left this minute", decision.remaining_in("tokens"));

    let reservation = client.reserve(request).await?;
    reservation.add_cost("tokens", 1700);
    reservation.add_cost("usd-micro", 250);
    reservation.settle().await?;

    let spent = Report::by([("team", "search")]).domain("chat").cost("tokens", 3000).cost("usd-micro", 450);
    client.report(spent.id("call-81723")).await?;
    Ok(())
}

pub(crate) async fn bill(admin: &Client, last_invoice: SystemTime, end_of_month: SystemTime) -> Result<(), Error> {
    let accounts = admin.accounts("default/plan");
    accounts.adjust("payment-81", [("team", "search")], "credit", Change::Grant(5000)).await?;

    let account = accounts.get([("team", "search")]).await?;
    for period in &account.periods {
        println!("{}: {} used, {} left", period.name, period.used, period.remaining());
    }

    let mut periods = accounts.periods().name("monthly").ended_after(last_invoice).ended_by(end_of_month).complete();
    while let Some(period) = periods.next().await? {
        println!("{:?} used {} tokens, {} beyond its plan", period.client, period.used, period.overage);
    }
    for reason in periods.lost() {
        eprintln!("periods may be missing or wrong: {reason}");
    }
    Ok(())
}

pub(crate) async fn alert(admin: &Client, last_cursor: &str, save_cursor: impl Fn(String)) -> Result<(), Error> {
    let mut events = admin.events("default").after(last_cursor);
    loop {
        match events.next().await {
            Ok(batch) => {
                for event in &batch.events {
                    println!("{:?} has used {} %", event.period.client, event.threshold);
                }
                save_cursor(batch.cursor);
            }
            Err(Error::MissedEvents { oldest }) => {
                eprintln!("some events are lost; read the accounts to catch up");
                events = events.after(oldest);
            }
            Err(error) => return Err(error),
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let admin = Client::new("http://localhost:20101")?;
    spend(&Client::new("http://localhost:20001")?).await?;
    bill(&admin, UNIX_EPOCH, SystemTime::now() - Duration::from_hours(24)).await?;
    alert(&admin, "", |cursor| println!("the cursor is {cursor}")).await
}
