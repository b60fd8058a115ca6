//! The calls that a seller's programs make for the policy `shop/plans`. An unexpected status panics.

use std::fmt;
use std::rc::Rc;

use quorate_driver::{Driver, Response};
use serde_json::{Value, json};

use crate::calendar::{self, Cycle, Date, NEVER};
use crate::price_list::Terms;

pub const ACCOUNTS: &str = "/v1/accounts/shop/plans";
pub const POLICY: &str = "/v1/policies/shop/plans";

/// The feature level of version 0.4.0, which has the faults that the auditor must find.
pub const OLD_LEVEL: u32 = 4;
pub const LEVEL: u32 = 6;

const PAGES_MAX: usize = 10;

/// A period in a list, an event or the response to an adjustment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub org: String,
    pub name: String,
    pub end: Date,
    pub limit: i64,
    pub plan_limit: i64,
    pub granted: i64,
    pub used: i64,
    pub reserved: i64,
    pub overage: i64,
    /// 0 without an overflow, like the next.
    pub drawn: i64,
    pub overdrawn: i64,
    pub is_final: bool,
    pub retired: bool,
    pub json: Rc<Value>,
}

impl Row {
    pub fn new(json: Value) -> Self {
        let number = |field: &str| json[field].as_i64().unwrap_or_else(|| panic!("{field} is missing in {json}"));
        Self {
            org: json["client"]["org"].as_str().unwrap().to_owned(),
            name: json["name"].as_str().unwrap().to_owned(),
            end: json["end"].as_str().map_or(NEVER, calendar::parse),
            limit: number("limit"),
            plan_limit: number("planLimit"),
            granted: number("granted"),
            used: number("used"),
            reserved: number("reserved"),
            overage: number("overage"),
            drawn: json["drawn"].as_i64().unwrap_or(0),
            overdrawn: json["overdrawn"].as_i64().unwrap_or(0),
            is_final: json["final"] == true,
            retired: json["retired"] == true,
            json: Rc::new(json),
        }
    }

    pub fn without_retired(mut self) -> Self {
        if std::mem::take(&mut self.retired) {
            Rc::make_mut(&mut self.json).as_object_mut().unwrap().remove("retired");
        }
        self
    }

    pub fn spent(&self) -> i64 {
        self.used + self.drawn
    }

    pub fn terms(&self) -> Terms {
        Terms { limit: self.plan_limit, soft: self.json["soft"] == true }
    }

    /// What a program written for version 0.4.0 computes. Negative in debt.
    pub fn left(&self) -> i64 {
        self.limit + self.granted - self.used - self.reserved
    }
}

impl fmt::Display for Row {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { org, name, limit, plan_limit, granted, used, reserved, overage, .. } = self;
        write!(out, "{name} of {org} shows limit {limit}, planLimit {plan_limit}, granted {granted}, used {used}, ")?;
        write!(out, "reserved {reserved}, overage {overage}")
    }
}

pub fn describe(row: Option<&Row>) -> String {
    row.map_or_else(|| "no row".to_owned(), |row| row.json.to_string())
}

pub struct Event {
    pub id: String,
    pub threshold: i64,
    pub denied: bool,
    pub row: Row,
}

/// Selects the periods that ended in `(after, by]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub after: Date,
    pub by: Date,
    /// Only those of this limit.
    pub name: Option<String>,
}

impl Span {
    /// The month that contains `date`.
    pub fn month(cycle: Cycle, date: Date) -> Self {
        Self { after: cycle.month_start(date, 0), by: cycle.month_end(date), name: None }
    }

    pub fn selects(&self, name: &str, end: Date) -> bool {
        self.after < end && end <= self.by && self.name.as_ref().is_none_or(|selected| selected == name)
    }

    pub fn query(&self) -> String {
        let name = self.name.as_ref().map_or_default(|name| format!("&name={name}"));
        format!("endedAfter={}&endedBy={}{name}", calendar::format(self.after), calendar::format(self.by))
    }
}

/// A list of ended periods.
pub struct Statement {
    pub rows: Vec<Row>,
    /// Also true without the field, because a list that says nothing looks whole.
    pub complete: bool,
    pub pending: Vec<String>,
    pub lost: Vec<String>,
}

/// The body of a check, report or reservation: `fields`, with descriptors such as `org=acme,plan=pro`.
pub fn request(descriptors: &[&str], mut fields: Value) -> Value {
    let entry = |pair: &str| {
        let (key, value) = pair.split_once('=').unwrap();
        json!({"key": key, "value": value})
    };
    let descriptors = descriptors.iter().map(|descriptor| descriptor.split(',').map(entry).collect::<Value>());
    fields["descriptors"] = descriptors.collect();
    fields["domain"] = json!("shop");
    fields
}

/// The entries of an optional list of strings.
fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().map(|text| text.as_str().unwrap().to_owned()).collect()
}

/// The messages of the warnings in the response to a write.
pub fn warnings(response: &Value) -> Vec<String> {
    let warnings = response["warnings"].as_array().into_iter().flatten();
    warnings.map(|warning| warning["message"].as_str().unwrap().to_owned()).collect()
}

#[track_caller]
pub fn succeeded(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()
}

fn rows(pages: &mut [Value]) -> Vec<Row> {
    pages.iter_mut().flat_map(|page| page["periods"].as_array_mut().unwrap().drain(..)).map(Row::new).collect()
}

fn sorted(mut rows: Vec<Row>) -> Vec<Row> {
    rows.sort_by(|one, other| (&one.org, &one.name, one.end).cmp(&(&other.org, &other.name, other.end)));
    rows
}

pub struct Api {
    pub driver: Driver,
    event_cursor: String,
}

impl Api {
    pub fn start(level: u32, date: Date, counters_max: u64) -> Self {
        Self { driver: Driver::start(level, date.try_into().unwrap(), counters_max), event_cursor: String::new() }
    }

    pub fn date(&self) -> Date {
        self.driver.date().try_into().unwrap()
    }

    pub fn wait_until(&mut self, date: Date) {
        let seconds = date - self.date();
        self.driver.advance(seconds.try_into().unwrap());
    }

    pub fn set_date(&mut self, date: Date) {
        self.driver.set_date(date.try_into().unwrap());
    }

    pub fn get(&mut self, path: &str) -> Response {
        self.driver.admin("GET", path, "")
    }

    pub fn delete(&mut self, path: &str) -> Value {
        succeeded(&self.driver.admin("DELETE", path, ""))
    }

    /// Returns the warnings.
    pub fn put_policy(&mut self, name: &str, spec: &Value) -> Vec<String> {
        self.put("policies", "QuotaPolicy", name, spec)
    }

    /// Returns the warnings.
    pub fn put_override(&mut self, name: &str, mut spec: Value) -> Vec<String> {
        spec["policyRef"] = json!({"name": "plans"});
        self.put("overrides", "QuotaOverride", name, &spec)
    }

    fn put(&mut self, route: &str, kind: &str, name: &str, spec: &Value) -> Vec<String> {
        let metadata = json!({"namespace": "shop", "name": name});
        let object = json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        let response = self.driver.admin("PUT", &format!("/v1/{route}/shop/{name}"), &object.to_string());
        warnings(&succeeded(&response))
    }

    /// Posts to the data port. A denial is a valid response.
    pub fn post(&mut self, path: &str, body: &Value) -> Value {
        let response = self.driver.data("POST", path, &body.to_string());
        if response.status == 429 { response.json() } else { succeeded(&response) }
    }

    pub fn try_adjust(&mut self, body: &Value) -> Response {
        self.driver.admin("POST", &format!("{ACCOUNTS}:adjust"), &body.to_string())
    }

    pub fn adjust(&mut self, body: &Value) -> Value {
        succeeded(&self.try_adjust(body))
    }

    /// All pages of a list of periods.
    fn pages(&mut self, query: &str) -> Vec<Value> {
        let mut pages = vec![succeeded(&self.get(&format!("{ACCOUNTS}?{query}")))];
        while let Some(next) = pages.last().unwrap()["next"].as_str() {
            assert!(pages.len() < PAGES_MAX, "the list does not end");
            pages.push(succeeded(&self.get(&format!("{ACCOUNTS}?{query}&after={next}"))));
        }
        pages
    }

    /// The open periods that `query` selects, sorted.
    pub fn open_rows(&mut self, query: &str) -> Vec<Row> {
        sorted(rows(&mut self.pages(query)))
    }

    /// The open periods, those nearest to their limits first.
    pub fn top_rows(&mut self) -> Vec<Row> {
        rows(&mut self.pages("top=10"))
    }

    pub fn statement(&mut self, span: &Span) -> Statement {
        let mut pages = self.pages(&span.query());
        Statement {
            rows: sorted(rows(&mut pages)),
            complete: pages.iter().all(|page| page["complete"] != false),
            pending: pages.iter().flat_map(|page| texts(&page["pending"])).collect(),
            lost: pages.iter().flat_map(|page| texts(&page["lost"])).collect(),
        }
    }

    /// The adjustments of the periods in `span`.
    pub fn trail(&mut self, span: &Span) -> Vec<Value> {
        let list = succeeded(&self.get(&format!("{ACCOUNTS}/adjustments?{}", span.query())));
        assert!(list["next"].is_null(), "the trail has a second page");
        list["adjustments"].as_array().unwrap().clone()
    }

    /// The events since the last call. After a restore, these include all events of the backup.
    pub fn new_events(&mut self) -> Vec<Event> {
        let mut response = self.get(&format!("/v1/events/shop?after={}", self.event_cursor));
        if response.status == 410 {
            response = self.get(&format!("/v1/events/shop?after={}", response.json()["next"].as_str().unwrap()));
        }
        let list = succeeded(&response);
        list["next"].as_str().unwrap().clone_into(&mut self.event_cursor);
        let event = |event: &Value| Event {
            id: event["id"].as_str().unwrap().to_owned(),
            threshold: event["data"]["threshold"].as_i64().unwrap(),
            denied: event["data"]["denied"] == true,
            row: Row::new(event["data"].clone()),
        };
        list["events"].as_array().unwrap().iter().map(event).collect()
    }
}
