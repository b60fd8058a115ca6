//! Measures how much a client with the most expensive requests delays the others.

use std::time::{Duration, Instant};

use hyper::Method;
use quorate_harness::client::{Client, limit};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually, pause};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::Options;
use super::paced::PacedLoad;
use super::report::{Figure, combine, percentile};
use super::rows::RequestKind;

/// Requests per second of the other clients.
const RATE: f64 = 1000.0;
/// The waiters of the last row keep their places for 5 s. That work must not count for the next row, which has no neighbour.
const SETTLE: Duration = Duration::from_secs(7);

#[derive(Clone, Copy)]
enum Neighbour {
    None,
    WideRenewals,
    OwnerRenewals,
    WideReads,
    RateWaiters,
    Expiries,
    LockWaiters,
}

const ROWS: [(Neighbour, &str); 7] = [
    (Neighbour::None, "alone"),
    (Neighbour::WideRenewals, "200 renewals a second of a reservation with 25,600 counters"),
    (Neighbour::OwnerRenewals, "500 renewals a second of an owner with 1000 reservations"),
    (Neighbour::WideReads, "checks of 25,600 counters with 0 hits and an id, one after the other"),
    (Neighbour::RateWaiters, "300 requests that wait for a rate limit"),
    (Neighbour::Expiries, "1000 reservations of one owner that expire, every other second"),
    (Neighbour::LockWaiters, "4096 requests that wait for a lock and time out"),
];

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "1000000/24h").exclusive().start().await;
    put_policies(&cluster).await;
    let mut figures = ROWS.map(|(_, name)| Figure::new(format!("p99 at 1,000/s: {name}"), "ms", vec![]));
    for run in 1..=options.runs {
        for ((neighbour, name), figure) in ROWS.into_iter().zip(&mut figures) {
            println!("run {run} of {}: {name}", options.runs);
            let (targets, span) = (cluster.addresses(), Duration::from_secs(options.seconds));
            let mut rounds = Rounds::prepare(&cluster, neighbour, run).await?;
            let load = PacedLoad { targets, kind: RequestKind::Increment, keys: 100_000, rate: RATE, span };
            let times = tokio::task::spawn_blocking(move || load.run());
            while !times.is_finished() {
                rounds.next().await?;
            }
            figure.runs.push(percentile(&times.await.map_err(|error| error.to_string())??, 0.99));
        }
        if run < options.runs {
            pause(SETTLE).await;
        }
    }
    let [alone, others @ ..] = &figures;
    let ratios = others.iter().map(|other| {
        let name = format!("{} / alone", other.name);
        combine(&figures, &name, "ratio", [&other.name, &alone.name], |other, alone| other / alone)
    });
    Ok(figures.iter().cloned().chain(ratios).collect())
}

async fn put_policies(cluster: &Cluster) {
    let policy = |name: String, key: &str, limits: Vec<Value>| {
        let spec = json!({"countBy": [key], "limits": limits});
        json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": name}, "spec": spec})
    };
    let named = |at| json!({"name": format!("l{at}"), "algorithm": "FixedWindow", "limit": 1000, "window": "24h"});
    let bucket = json!({"name": "only", "algorithm": "TokenBucket", "limit": 300, "window": "1s", "burst": 1});
    let wide = (0..100).map(|at| policy(format!("wide-{at}"), "wide", (0..16).map(named).collect()));
    let others = [
        policy("narrow".to_owned(), "narrow", vec![limit("FixedWindow", 1_000_000_000, "24h")]),
        policy("bucket".to_owned(), "bucket", vec![bucket]),
    ];
    let set = json!({"owner": "api", "policies": wide.chain(others).collect::<Vec<_>>()}).to_string();
    eventually(TIMEOUT, "the policies are in force", async || {
        let response =
            cluster.node(0).admin_client().send(Method::POST, "/v1/policies:apply", set.clone().into()).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(response.text()) }
    })
    .await;
}

/// A request for `count` clients of the policies that count by this key, with further fields.
fn request(key: &str, count: u32, mut fields: Value) -> Value {
    fields["descriptors"] = (0..count).map(|at| json!([{"key": key, "value": at.to_string()}])).collect();
    fields
}

/// What a neighbour sends again and again.
struct Rounds {
    neighbour: Neighbour,
    /// One for each request of a round.
    clients: Vec<Client>,
    /// Of its reservation, its owner or its lock.
    name: String,
    sent: u64,
}

impl Rounds {
    async fn prepare(cluster: &Cluster, neighbour: Neighbour, run: u32) -> Result<Self, String> {
        let client = |at| Client::with_targets(cluster.addresses(), at).with_timeout(TIMEOUT);
        let mut rounds = Self { neighbour, clients: Vec::new(), name: format!("{run}-{}", neighbour as u8), sent: 0 };
        let (name, mut first) = (rounds.name.clone(), client(0));
        let requests = match neighbour {
            Neighbour::None => 0,
            Neighbour::WideRenewals => {
                let reserved = post(&mut first, "/v1/holds", &request("wide", 16, json!({"ttl": "1m"}))).await?;
                reserved["hold"]["id"].as_str().ok_or("the reservation is denied")?.clone_into(&mut rounds.name);
                200
            }
            Neighbour::OwnerRenewals => {
                for _ in 0..1000 {
                    post(&mut first, "/v1/holds", &request("narrow", 1, json!({"ttl": "1h", "owner": name}))).await?;
                }
                500
            }
            Neighbour::WideReads => 1,
            Neighbour::RateWaiters => 300,
            Neighbour::Expiries => 1000,
            Neighbour::LockWaiters => {
                post(&mut first, &format!("/v1/locks/{name}"), &json!({"owner": "holder", "ttl": "1h"})).await?;
                4096
            }
        };
        for at in 0..requests {
            // Connections are opened before the measurement.
            let mut client = client(at);
            client.get("/health").await.map_err(|error| error.to_string())?;
            rounds.clients.push(client);
        }
        Ok(rounds)
    }

    fn request(&mut self) -> (String, Value) {
        self.sent += 1;
        let (name, sent, ttl) = (&self.name, self.sent, json!({"ttl": format!("{}s", 3600 + self.sent)}));
        match self.neighbour {
            Neighbour::None => unreachable!("it has no clients"),
            Neighbour::WideRenewals => (format!("/v1/holds/{name}/renew"), ttl),
            Neighbour::OwnerRenewals => (format!("/v1/owners/{name}/renew"), ttl),
            Neighbour::WideReads => {
                ("/v1/check".to_owned(), request("wide", 16, json!({"hits": 0, "id": format!("{name}-{sent}")})))
            }
            Neighbour::RateWaiters => {
                ("/v1/holds".to_owned(), request("bucket", 1, json!({"ttl": "1s", "wait": "20s"})))
            }
            Neighbour::Expiries => ("/v1/holds".to_owned(), request("narrow", 1, json!({"ttl": "1s", "owner": name}))),
            Neighbour::LockWaiters => {
                (format!("/v1/locks/{name}"), json!({"owner": sent.to_string(), "ttl": "1s", "wait": "1s"}))
            }
        }
    }

    /// Sends one request with each client, spread over a second, and waits for the answers.
    async fn next(&mut self) -> Result<(), String> {
        let (began, mut sending, count) = (Instant::now(), JoinSet::new(), self.clients.len() as u32);
        for (at, mut client) in (0..).zip(std::mem::take(&mut self.clients)) {
            let (path, body) = self.request();
            // Those who wait for a rate limit come together, or nobody would have to wait.
            let is_spread = !matches!(self.neighbour, Neighbour::RateWaiters);
            sending.spawn(async move {
                pause(Duration::from_secs(is_spread.into()) * at / count).await;
                match client.post(&path, &body).await {
                    Ok(answer) if [200, 409].contains(&answer.status) => Ok(client),
                    Ok(answer) => Err(format!("{path}: {}", answer.text())),
                    Err(error) => Err(format!("{path}: {error}")),
                }
            });
        }
        self.clients = sending.join_all().await.into_iter().collect::<Result<_, _>>()?;
        let round = match self.neighbour {
            Neighbour::WideReads => Duration::ZERO,
            Neighbour::Expiries => Duration::from_millis(2100),
            _ => Duration::from_secs(1),
        };
        pause(round.saturating_sub(began.elapsed())).await;
        Ok(())
    }
}

async fn post(client: &mut Client, path: &str, body: &Value) -> Result<Value, String> {
    let answer = client.post(path, body).await.map_err(|error| format!("{path}: {error}"))?;
    if answer.status == 200 { Ok(answer.json()) } else { Err(format!("{path}: {}", answer.text())) }
}
