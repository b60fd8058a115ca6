//! Customers who remember what the cluster has acknowledged, and derive from that alone their periods and events.
//!
//! A customer sends one request at a time, and repeats it by its id until it is answered. So every answer is predictable.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use quorate_harness::accounts::{ADJUST, Event, Period, account_policy, credit, grant, spending, until_answered};
use quorate_harness::client::{Client, HttpResponse};
use quorate_harness::cluster::{Cluster, Node};
use serde_json::{Value, json};

use super::dates::{FIRST_DAY_ENDS, SECOND_DAY_ENDS, daily};

const DAILY_TOKENS: u64 = 20;
const FIRST_CREDIT: u64 = 15;
const THRESHOLDS: [u64; 2] = [50, 100];
/// A token costs this much of the credit.
const PRICE: u64 = 2;

pub fn policy() -> Value {
    account_policy(&json!([daily(DAILY_TOKENS), credit(FIRST_CREDIT)]), &THRESHOLDS)
}

fn costs(tokens: u64) -> Value {
    json!({"tokens": tokens, "usd": PRICE * tokens})
}

/// What the requests of all customers have met.
#[derive(Debug, Default)]
pub struct Counts {
    pub answered: Cell<u64>,
    pub denied: Cell<u64>,
    /// Requests whose first answer was a 503, or never came.
    pub unanswered: Cell<u64>,
}

/// Connections to the data and admin ports, which move on when their node fails.
pub struct Gateway<'a> {
    data: [Client; 2],
    /// Only one, because the admin port accepts few connections.
    admin: Client,
    counts: &'a Counts,
}

impl<'a> Gateway<'a> {
    pub fn new(cluster: &Cluster, first: usize, counts: &'a Counts) -> Self {
        let data = [first, first + 1].map(|first| Client::with_targets(cluster.addresses(), first));
        Self { data, admin: Client::with_targets(cluster.nodes().iter().map(Node::admin).collect(), first), counts }
    }

    fn client(&mut self, path: &str, attempt: usize) -> &mut Client {
        if path == ADJUST { &mut self.admin } else { &mut self.data[attempt] }
    }

    /// Every seventh answer is treated as lost, and the request is repeated.
    async fn send(&mut self, path: &str, body: &Value) -> HttpResponse {
        let (response, repetitions) = until_answered(self.client(path, 0), path, body).await;
        self.counts.unanswered.update(|count| count + repetitions.min(1));
        self.counts.answered.update(|count| count + 1);
        if !self.counts.answered.get().is_multiple_of(7) {
            return response;
        }
        until_answered(self.client(path, 1), path, body).await.0.expect_status(response.status)
    }
}

/// Identifies a period of a customer: the end of a day, or `None` for the balance.
type PeriodEnd = Option<String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    Reached(u64),
    /// A request needed more than was left.
    Denied,
}

/// The customer, period, `granted` and cause of an event. No two events may have the same.
pub type EventKey = (String, PeriodEnd, i64, Cause);

pub fn event_key(Event { data, .. }: &Event) -> EventKey {
    let period = &data.period;
    // Only a denial announces 100 % while something is left.
    let is_denied = data.threshold == 100 && period.used < period.limit.saturating_add_signed(period.granted);
    let cause = if is_denied { Cause::Denied } else { Cause::Reached(data.threshold) };
    (period.client_id().to_owned(), period.end.clone(), period.granted, cause)
}

/// The customer and period, with `granted` and `used`.
pub type Total = (String, PeriodEnd, i64, u64);

pub fn total(period: &Period) -> Total {
    (period.client_id().to_owned(), period.end.clone(), period.granted, period.used)
}

pub struct Reservation {
    id: String,
    day_ends: String,
}

#[derive(Default)]
pub struct Customer {
    name: String,
    requests: u64,
    /// By the end of the day.
    tokens: BTreeMap<String, u64>,
    spent: u64,
    granted: u64,
    spent_at_grant: u64,
    pub events: BTreeSet<EventKey>,
}

impl Customer {
    pub fn new(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    pub async fn check(&mut self, gateway: &mut Gateway<'_>, tokens: u64) {
        let body = self.body(tokens);
        if let Some(answer) = self.ask(gateway, "/v1/check", &body, tokens).await {
            self.charge(&day_end(&answer), tokens);
        }
    }

    pub async fn report(&mut self, gateway: &mut Gateway<'_>, tokens: u64) {
        let answer: Value = gateway.send("/v1/report", &self.body(tokens)).await.expect_status(200).json();
        // A repeat shows the present figures, so it has those of an unused day if midnight has passed since the charge.
        let is_of_yesterday =
            answer["repeated"] == true && day_end(&answer) == SECOND_DAY_ENDS && answer["limits"][0]["used"] == 0;
        if is_of_yesterday {
            self.charge(FIRST_DAY_ENDS, tokens);
            return self.assert_enforced(&answer, 0);
        }
        self.assert_enforced(&answer, tokens);
        self.charge(&day_end(&answer), tokens);
    }

    /// The customer must send nothing else until it is settled.
    pub async fn reserve(&mut self, gateway: &mut Gateway<'_>, tokens: u64) -> Option<Reservation> {
        let mut body = self.body(tokens);
        body["ttl"] = "1h".into();
        let answer = self.ask(gateway, "/v1/holds", &body, tokens).await?;
        Some(Reservation { id: answer["hold"]["id"].as_str().unwrap().to_owned(), day_ends: day_end(&answer) })
    }

    pub async fn settle(&mut self, gateway: &mut Gateway<'_>, reservation: Reservation, tokens: u64) {
        let path = format!("/v1/holds/{}/settle", reservation.id);
        gateway.send(&path, &json!({"costs": costs(tokens)})).await.expect_status(200);
        self.charge(&reservation.day_ends, tokens);
    }

    pub async fn top_up(&mut self, gateway: &mut Gateway<'_>, amount: u64) {
        let body = grant(&self.next_id(), &self.name, amount.cast_signed());
        let period: Period = gateway.send(ADJUST, &body).await.expect_status(200).json();
        (self.granted, self.spent_at_grant) = (self.granted + amount, self.spent);
        assert_eq!(total(&period), self.balance());
    }

    /// Without the periods in which nothing has happened.
    pub fn totals(&self) -> impl Iterator<Item = Total> {
        let days = self.tokens.iter().map(|(end, tokens)| (self.name.clone(), Some(end.clone()), 0, *tokens));
        days.chain([self.balance()]).filter(|(.., granted, used)| (*granted, *used) != (0, 0))
    }

    fn balance(&self) -> Total {
        (self.name.clone(), None, self.granted.cast_signed(), self.spent)
    }

    fn next_id(&mut self) -> String {
        self.requests += 1;
        format!("{}-{}", self.name, self.requests)
    }

    fn body(&mut self, tokens: u64) -> Value {
        let mut body = spending(&self.name, &costs(tokens));
        body["id"] = self.next_id().into();
        body
    }

    /// Sends a request that must be admitted exactly if the credit covers it. Returns the answer if so.
    async fn ask(&mut self, gateway: &mut Gateway<'_>, path: &str, body: &Value, tokens: u64) -> Option<Value> {
        let response = gateway.send(path, body).await;
        let is_covered = self.spent + PRICE * tokens <= FIRST_CREDIT + self.granted;
        assert_eq!(response.status, if is_covered { 200 } else { 429 }, "{body}: {}", response.text());
        gateway.counts.denied.update(|count| count + u64::from(!is_covered));
        let has_some_left = self.spent < FIRST_CREDIT + self.granted;
        if !is_covered && has_some_left && PRICE * tokens <= self.left_at_grant() {
            self.events.insert((self.name.clone(), None, self.granted.cast_signed(), Cause::Denied));
        }
        is_covered.then(|| response.json()).inspect(|answer| self.assert_enforced(answer, tokens))
    }

    /// The answer to a new charge shows the same use as the accounts must.
    fn assert_enforced(&self, answer: &Value, tokens: u64) {
        let earlier = self.tokens.get(&day_end(answer)).copied().unwrap_or(0);
        let used = [0, 1].map(|limit| answer["limits"][limit]["used"].as_u64());
        assert_eq!(used, [earlier + tokens, self.spent + PRICE * tokens].map(Some), "{}: {answer}", self.name);
    }

    fn left_at_grant(&self) -> u64 {
        (FIRST_CREDIT + self.granted).saturating_sub(self.spent_at_grant)
    }

    fn charge(&mut self, day_ends: &str, tokens: u64) {
        let of_day = self.tokens.entry(day_ends.to_owned()).or_default();
        *of_day += tokens;
        self.spent += PRICE * tokens;
        let of_day = *of_day;
        for (end, granted, used, allowed) in [
            (Some(day_ends.to_owned()), 0, of_day, DAILY_TOKENS),
            (None, self.granted.cast_signed(), self.spent - self.spent_at_grant, self.left_at_grant()),
        ] {
            let reached = THRESHOLDS.into_iter().filter(|percent| allowed > 0 && 100 * used >= percent * allowed);
            self.events
                .extend(reached.map(|percent| (self.name.clone(), end.clone(), granted, Cause::Reached(percent))));
        }
    }
}

fn day_end(answer: &Value) -> String {
    answer["limits"][0]["resetAt"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
}
