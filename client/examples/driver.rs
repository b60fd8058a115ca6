//! Not an example: the driver through which the cases in `tests/clients` call this library. Their README has the
//! protocol.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_client::{
    Account, Change, Check, CodedError, Decision, Error, Events, Figures, LimitState, OnUnavailable, Period, Report,
    Settlement,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

type Client = quorate_client::Client<CodedError>;
type Reservation = quorate_client::Reservation<CodedError>;
type Entries = BTreeMap<String, String>;
type Costs = BTreeMap<String, u64>;

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "camelCase")]
enum Operation {
    Client(Settings),
    Check(Request),
    Report(Request),
    Reserve(Request),
    Settle { reservation: u64, hits: Option<u64>, costs: Option<Costs> },
    Account { client: u64, policy: String, key: Entries },
    Adjust(Adjust),
    Periods(List),
    Events { client: u64, namespace: String, after: String },
    Cancel { call: u64 },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    urls: Vec<String>,
    timeout_ms: u64,
    combine: bool,
    prefer_leader: bool,
    on_unavailable: String,
    token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Request {
    client: u64,
    domain: String,
    descriptors: Vec<Entries>,
    hits: i64,
    costs: Costs,
    partial: bool,
    id: Option<String>,
    exactly_once: bool,
    limit: Option<Limit>,
    ttl_ms: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Limit {
    hits: u64,
    window_ms: u64,
}

#[derive(Deserialize)]
struct Adjust {
    client: u64,
    policy: String,
    key: Entries,
    name: String,
    id: String,
    grant: i64,
    note: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct List {
    client: u64,
    policy: String,
    ended_after: u64,
    ended_by: u64,
    complete: bool,
}

/// The `ok` of a call, and the reservation that it made.
struct Done(Value, Option<Reservation>);

/// What earlier calls have left, by their numbers.
#[derive(Default)]
struct Driver {
    clients: HashMap<u64, Client>,
    reservations: HashMap<u64, Reservation>,
    running: HashMap<u64, AbortHandle>,
    tasks: JoinSet<(u64, Result<Done, CodedError>)>,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    let mut driver = Driver::default();
    loop {
        tokio::select! {
            line = lines.recv() => {
                let Some(line) = line else { return Ok(()) };
                for call in serde_json::from_str::<Vec<Value>>(&line?)? {
                    let number = call["n"].as_u64().ok_or("a call has no number")?;
                    if let Err(error) = driver.start(number, call) {
                        driver.finish(number, Err(error));
                    }
                }
            }
            Some(joined) = driver.tasks.join_next() => {
                // A cancelled call has already ended.
                if let Ok((number, result)) = joined
                    && driver.running.remove(&number).is_some()
                {
                    driver.finish(number, result);
                }
            }
        }
    }
}

impl Driver {
    fn start(&mut self, number: u64, call: Value) -> Result<(), CodedError> {
        // What does not fit the library's types, such as a negative cost, does not compile in a user's program.
        match serde_json::from_value(call).map_err(invalid)? {
            Operation::Client(settings) => {
                self.clients.insert(number, settings.client()?);
                self.finish(number, Ok(json!({}).into()));
            }
            Operation::Check(request) => {
                let (client, check) = (self.client(request.client)?, request.check()?);
                self.spawn(number, async move { Ok(decision(&client.check(check).await?).into()) });
            }
            Operation::Report(request) => {
                let (client, report) = (self.client(request.client)?, request.report()?);
                self.spawn(number, async move { Ok(decision(&client.report(report).await?).into()) });
            }
            Operation::Reserve(request) => {
                let (client, ttl) = (self.client(request.client)?, Duration::from_millis(request.ttl_ms));
                let reserve = client.reserve(request.check()?).ttl(ttl).renewed();
                self.spawn(number, async { reserve.await.map(|it| Done(decision(it.decision()), Some(it))) });
            }
            Operation::Settle { reservation, hits, costs } => {
                let reservation = self.reservations.remove(&reservation).ok_or_else(|| invalid("no reservation"))?;
                self.spawn(number, settle(reservation, hits, costs.unwrap_or_default()));
            }
            Operation::Account { client, policy, key } => {
                let accounts = self.client(client)?.accounts(&policy);
                self.spawn(number, async move { Ok(account(&accounts.get(key).await?).into()) });
            }
            Operation::Adjust(adjust) => {
                let client = self.client(adjust.client)?;
                self.spawn(number, adjust.send(client));
            }
            Operation::Periods(list) => {
                let client = self.client(list.client)?;
                self.spawn(number, list.read(client));
            }
            Operation::Events { client, namespace, after } => {
                self.spawn(number, first_events(self.client(client)?.events(&namespace).after(after)));
            }
            Operation::Cancel { call } => self.cancel(number, call),
        }
        Ok(())
    }

    fn client(&self, number: u64) -> Result<Client, CodedError> {
        self.clients.get(&number).cloned().ok_or_else(|| invalid("no client"))
    }

    fn spawn(&mut self, number: u64, call: impl Future<Output = Result<Done, CodedError>> + Send + 'static) {
        self.running.insert(number, self.tasks.spawn(async move { (number, call.await) }));
    }

    fn cancel(&mut self, number: u64, call: u64) {
        if let Some(task) = self.running.remove(&call) {
            task.abort();
            println!("{}", json!({ "n": call, "error": { "kind": "cancelled", "message": "it was dropped" } }));
        }
        self.finish(number, Ok(json!({}).into()));
    }

    fn finish(&mut self, number: u64, result: Result<Done, CodedError>) {
        let line = match result {
            Ok(Done(ok, reservation)) => {
                self.reservations.extend(reservation.map(|reservation| (number, reservation)));
                json!({ "n": number, "ok": ok })
            }
            Err(failure) => json!({ "n": number, "error": error(&failure) }),
        };
        println!("{line}");
    }
}

impl From<Value> for Done {
    fn from(ok: Value) -> Self {
        Self(ok, None)
    }
}

impl Settings {
    fn client(self) -> Result<Client, CodedError> {
        let on_unavailable = match self.on_unavailable.as_str() {
            "allow" => OnUnavailable::Allow,
            "deny" => OnUnavailable::Deny,
            _ => OnUnavailable::Error,
        };
        let mut builder = quorate_client::Client::builder()
            .endpoints(self.urls)
            .deadline(Duration::from_millis(self.timeout_ms))
            .combine(self.combine)
            .on_unavailable(on_unavailable);
        if self.prefer_leader {
            builder = builder.prefer_leader();
        }
        if let Some(token) = self.token {
            builder = builder.token(token);
        }
        Ok(builder.build()?.with_error_codes())
    }
}

impl Request {
    fn check(self) -> Result<Check, CodedError> {
        let mut descriptors = self.descriptors.into_iter();
        let check = Check::by(descriptors.next().ok_or_else(|| invalid("no descriptor"))?);
        let check = descriptors.fold(check, Check::and_by).domain(self.domain).hits(self.hits);
        let mut check = self.costs.into_iter().fold(check, |check, (unit, cost)| check.cost(unit, cost));
        if self.partial {
            check = check.partial();
        }
        if let Some(id) = self.id {
            check = check.id(id);
        }
        if self.exactly_once {
            check = check.exactly_once();
        }
        if let Some(limit) = self.limit {
            check = check.limit(limit.hits, Duration::from_millis(limit.window_ms));
        }
        Ok(check)
    }

    fn report(self) -> Result<Report, CodedError> {
        let mut descriptors = self.descriptors.into_iter();
        let report = Report::by(descriptors.next().ok_or_else(|| invalid("no descriptor"))?);
        let report = descriptors.fold(report, Report::and_by).domain(self.domain);
        let report = report.hits(self.hits.try_into().map_err(invalid)?);
        let report = self.costs.into_iter().fold(report, |report, (unit, cost)| report.cost(unit, cost));
        Ok(self.id.into_iter().fold(report, Report::id))
    }
}

impl Adjust {
    async fn send(self, client: Client) -> Result<Done, CodedError> {
        let (accounts, change) = (client.accounts(&self.policy), Change::Grant(self.grant));
        let adjusted = match &self.note {
            Some(note) => accounts.adjust_with_note(&self.id, self.key, &self.name, change, note).await?,
            None => accounts.adjust(&self.id, self.key, &self.name, change).await?,
        };
        let (period, before) = (adjusted.period.as_ref().map(period), adjusted.before.map(figures));
        Ok(json!({ "period": period, "repeated": adjusted.is_repeated, "before": before }).into())
    }
}

impl List {
    async fn read(self, client: Client) -> Result<Done, CodedError> {
        let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let periods = client.accounts(&self.policy).periods();
        let mut periods = periods.ended_after(time(self.ended_after)).ended_by(time(self.ended_by));
        if self.complete {
            periods = periods.complete();
        }
        let mut all = Vec::new();
        while let Some(next) = periods.next().await? {
            all.push(period(&next));
        }
        let complete = periods.is_complete().map_or("unknown", |is_complete| if is_complete { "yes" } else { "no" });
        Ok(json!({ "periods": all, "complete": complete, "pending": periods.pending(), "lost": periods.lost() }).into())
    }
}

async fn settle(reservation: Reservation, hits: Option<u64>, costs: Costs) -> Result<Done, CodedError> {
    if let Some(hits) = hits {
        reservation.add(hits);
    }
    for (unit, cost) in costs {
        reservation.add_cost(&unit, cost);
    }
    let settled = reservation.settle_by_unit().await?;
    let mut ok = settlement(settled.hits);
    ok["costs"] = settled.costs.into_iter().map(|(unit, cost)| (unit, settlement(cost))).collect();
    ok["unusedCosts"] = settled.unused_costs.into();
    Ok(ok.into())
}

async fn first_events(mut events: Events<CodedError>) -> Result<Done, CodedError> {
    let mut batch = events.next().await?;
    while batch.events.is_empty() {
        batch = events.next().await?;
    }
    let events = batch.events.iter().map(|event| {
        json!({
            "id": event.id,
            "policy": event.policy,
            "threshold": event.threshold,
            "denied": event.is_denied,
            "period": period(&event.period),
        })
    });
    Ok(json!({ "events": events.collect::<Value>(), "cursor": batch.cursor }).into())
}

fn invalid(reason: impl std::fmt::Display) -> CodedError {
    Error::Invalid(reason.to_string()).into()
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn decision(decision: &Decision) -> Value {
    let headers = decision.headers.iter().map(|(name, value)| (name.as_str(), value.to_str().ok()));
    json!({
        "admitted": decision.admitted,
        "granted": decision.granted,
        "limits": decision.limits.iter().map(limit).collect::<Value>(),
        "deniedBy": decision.denied_by,
        "retryAfter": decision.retry_after.map(|time| time.as_secs()),
        "unavailable": decision.is_unavailable,
        "unusedCosts": decision.unused_costs,
        "headers": headers.collect::<Value>(),
        "remaining": decision.remaining(),
        "recorded": decision.is_recorded,
        "reason": decision.reason,
        "repeated": decision.is_repeated,
    })
}

fn limit(limit: &LimitState) -> Value {
    json!({
        "policy": limit.policy,
        "name": limit.name,
        "limit": limit.limit,
        "remaining": limit.remaining,
        "resetSeconds": limit.reset.as_secs(),
        "resetAt": limit.reset_at.map(unix_seconds),
        "used": limit.used,
        "unit": limit.unit,
        "soft": limit.is_soft,
        "skipped": limit.is_skipped,
    })
}

fn settlement(settlement: Settlement) -> Value {
    json!({ "charged": settlement.charged, "refunded": settlement.refunded, "overdrawn": settlement.overdrawn })
}

fn account(account: &Account) -> Value {
    let adjustments = account.adjustments.iter();
    let adjustments = adjustments.map(|it| json!({ "id": it.id, "note": it.note, "before": it.before.map(figures) }));
    let current = account.periods.iter().map(|it| (it.name.as_str(), account.period(&it.name).map(period)));
    json!({
        "periods": account.periods.iter().map(period).collect::<Value>(),
        "byName": current.collect::<Value>(),
        "adjustments": adjustments.collect::<Value>(),
    })
}

fn figures(figures: Figures) -> Value {
    json!({
        "limit": figures.limit,
        "planLimit": figures.plan_limit,
        "granted": figures.granted,
        "used": figures.used,
        "reserved": figures.reserved,
    })
}

fn period(period: &Period) -> Value {
    json!({
        "client": period.client,
        "name": period.name,
        "unit": period.unit,
        "start": unix_seconds(period.start),
        "end": period.end.map(unix_seconds),
        "limit": period.limit,
        "granted": period.granted,
        "used": period.used,
        "reserved": period.reserved,
        "overage": period.overage,
        "remaining": period.remaining(),
        "final": period.is_final,
        "planLimit": period.plan_limit(),
        "keys": period.keys,
        "soft": period.is_soft,
        "retired": period.is_retired,
    })
}

fn error(CodedError { error, code, .. }: &CodedError) -> Value {
    let mut fields = match error {
        Error::Invalid(_) => json!({ "kind": "invalid" }),
        Error::Refused { status, .. } => json!({ "kind": "refused", "status": status }),
        Error::Unavailable { may_have_happened, .. } => {
            json!({ "kind": "unavailable", "mayHaveHappened": may_have_happened })
        }
        Error::Denied(denial) => json!({ "kind": "denied", "decision": decision(denial) }),
        Error::MissedEvents { oldest } => json!({ "kind": "missedEvents", "oldest": oldest }),
        _ => json!({ "kind": "other" }),
    };
    fields["message"] = error.to_string().into();
    fields["code"] = json!(code);
    fields
}
