//! Sends usage and adjustments, notes what they have cost, and audits their responses.

use serde_json::{Value, json};

use super::Year;
use super::ledger::{Reservation, RowKey, SentReport};
use super::month::audit_report;
use super::offer::{Mistake, PLANS, Plan};
use super::script::{Amount, Naming, Share, When};
use crate::api::{self, succeeded};
use crate::calendar::{self, DAY, Date};
use crate::ledger::Org;
use crate::sentences::Sentence;

/// A status and a code.
type Refusal = (u16, &'static str);

const PERIOD_FINAL: Refusal = (409, "period_final");
const REFUND_TOO_LARGE: Refusal = (409, "refund_too_large");
const INVALID: Refusal = (400, "invalid");

fn descriptor(org: Org, plan: Option<Plan>) -> String {
    plan.map_or(format!("org={org}"), |plan| format!("org={org},plan={}", plan.name))
}

impl Year {
    /// At least 1.
    pub(super) fn resolve(&self, org: Org, amount: Amount) -> i64 {
        let (allowance, credit) = self.shown_as_left(org);
        let units = match amount {
            Amount::Units(units) => units,
            Amount::Allowance(more) => allowance + more,
            Amount::Everything(more) => allowance + credit + more,
        };
        units.max(1)
    }

    pub(super) fn time(&self, when: Option<When>) -> Option<Date> {
        when.map(|when| match when {
            When::Ago(seconds) => self.ledger.now - seconds,
            When::BeforeThisMonth(seconds) => self.ledger.month_start - seconds,
        })
    }

    fn present_plan(&self, org: Org) -> Plan {
        self.ledger.customers[org].plan_at(self.ledger.now)
    }

    /// A report or an adjustment can omit the plan only if the customer has an account to take it from.
    fn plan_for_new_account(&self, org: Org) -> Option<Plan> {
        (!self.has_account(org)).then(|| self.present_plan(org))
    }

    /// A check without a cost sets the plan of the accounts.
    pub(super) fn subscribe(&mut self, org: Org, plan: Plan) {
        let since = if self.has_account(org) { self.ledger.now } else { Date::MIN };
        if plan != self.present_plan(org) {
            self.ledger.customer(org).plans.push((since, plan));
            self.ledger.note_plan(org, self.ledger.now);
        }
        let descriptor = descriptor(org, Some(plan));
        self.note(&format!("check without a cost with [{descriptor}]"));
        let response =
            self.api.post("/v1/check", &api::request(&[&descriptor], json!({"costs": {"credits": 0}, "hits": 0})));
        self.audit_rows(None);
        self.audit_admission(self.shown_as_left(org), 1, &response);
    }

    /// A check, or with a `ttl` a reservation.
    pub(super) fn ask(&mut self, org: Org, amount: i64, ttl: Option<i64>) {
        let (descriptor, left) = (descriptor(org, Some(self.present_plan(org))), self.shown_as_left(org));
        let mut fields = json!({"costs": {"credits": amount}});
        if let Some(ttl) = ttl {
            fields["ttl"] = json!(format!("{ttl}s"));
        }
        let path = if ttl.is_some() { "/v1/holds" } else { "/v1/check" };
        self.note(&format!("{path} {fields} with [{descriptor}]"));
        let response = self.api.post(path, &api::request(&[&descriptor], fields));
        self.audit_admission(left, amount, &response);
        if response["admitted"] != true {
            self.note("  denied");
            return self.audit_unchanged(None);
        }
        let month = self.ledger.month_key(org, None);
        self.ledger.book(month).serve(if ttl.is_some() { 0 } else { amount });
        if let Some(ttl) = ttl {
            let id = response["hold"]["id"].as_str().unwrap().to_owned();
            let expires = self.ledger.now + ttl;
            self.ledger.reservations.push(Reservation { id, month, amount, expires });
        } else {
            self.ledger.customer(org).is_established = true;
        }
        self.audit_rows(None);
        let (allowance, credit) = self.shown_as_left(org);
        let is_shown =
            |limit: &Value| limit["remaining"] == if limit["name"] == month.name { allowance } else { credit };
        let limits = response["limits"].as_array().unwrap();
        self.findings.require(Sentence::OldFormulasHold, limits.len() == 2 && limits.iter().all(is_shown), || {
            format!("the rows leave {allowance} and {credit}, but the response is {response}")
        });
    }

    fn audit_admission(&mut self, (allowance, credit): (i64, i64), amount: i64, response: &Value) {
        let needed = if self.ledger.offer.overdraft { 1 } else { amount };
        let fits = self.ledger.offer.invoices_debt || needed <= allowance + credit;
        self.findings.require(Sentence::ShownIsEnforced, response["admitted"] == fits, || {
            format!("{allowance} of the month and {credit} of credit were left, and {amount} get {response}")
        });
    }

    pub(super) fn settle(&mut self, which: usize, percent: i64) {
        let Some(index) = which.checked_rem(self.ledger.reservations.len()) else { return };
        let Reservation { ref id, month: RowKey { org, end, .. }, amount, .. } = self.ledger.reservations[index];
        let used = amount * percent / 100;
        self.api.post(&format!("/v1/holds/{id}/settle"), &json!({"costs": {"credits": used}}));
        let whose = if end <= self.ledger.now { " from the last month" } else { "" };
        self.note(&format!("settle {amount} of {org}{whose} with {used}"));
        self.ledger.settle(index, used, self.ledger.now);
        self.audit_rows(None);
    }

    pub(super) fn report(&mut self, org: Org, amount: i64, time: Option<Date>, has_id: bool, naming: Naming) {
        let mut fields = json!({"costs": {"credits": amount}});
        if let Some(time) = time {
            fields["time"] = json!(calendar::format(time));
        }
        if has_id && !self.ledger.offer.lacks(Mistake::ReportId) {
            fields["id"] = json!(self.new_id());
        }
        let plan = self.plan_for_new_account(org).or(self.plan_to_report(org, time, naming));
        let descriptor = descriptor(org, plan);
        self.note(&format!("report {fields} with [{descriptor}]"));
        let body = api::request(&[&descriptor], fields);
        let Some(response) = self.post_report(&body, time.filter(|_| has_id)) else { return };

        let own = self.ledger.month_key(org, time);
        let is_late = self.ledger.is_final(own);
        if own.end != self.ledger.month_end {
            self.note(if is_late { "  its month is final" } else { "  its month has ended, and takes it" });
        }
        let is_new = response["recorded"] != false && response["repeated"] != true;
        self.findings.require(
            Sentence::LateUsageFindsItsMonth,
            is_new && (response["late"] == true) == is_late,
            || format!("the report gets {response}"),
        );
        if has_id {
            self.ledger.note_report(body, time);
        }
        let time_in_month = time.filter(|_| !is_late);
        let key = self.ledger.month_key(org, time_in_month);
        self.ledger.customer(org).is_established = true;
        self.ledger.book(key).serve(amount);
        let promised = time_in_month.and_then(|time| self.note_other_plan(key, time, plan));
        let before = self.audit_rows(time);
        if let Some(row) = self.rows.get(&key) {
            audit_report(row.plan_limit.max(promised.unwrap_or(0)), before.get(&key), row, &mut self.findings);
        }
    }

    fn plan_to_report(&self, org: Org, time: Option<Date>, naming: Naming) -> Option<Plan> {
        let customer = &self.ledger.customers[org];
        let time = time.unwrap_or(self.ledger.now);
        match naming {
            Naming::Nothing => None,
            Naming::Missed(plan) if customer.plans.iter().any(|(since, _)| time < *since) => Some(plan),
            Naming::Missed(_) | Naming::PlanOfItsTime => Some(customer.plan_at(time)),
        }
    }

    /// Returns the allowance that a report was promised by its time or by the plan that it names, apart from that of its row.
    fn note_other_plan(&mut self, key: RowKey, time: Date, named: Option<Plan>) -> Option<i64> {
        let row = self.rows.get(&key);
        let other = named.filter(|plan| row.is_none_or(|row| row.json["keys"]["plan"] != plan.name));
        // Under a deal every name gives the same allowance, and that of today's deal is not promised for an earlier time.
        let allowance_of = |plan| self.ledger.customers[key.org].allowance_of(plan, self.ledger.now);
        let own =
            row.map(|row| PLANS.into_iter().find(|plan| row.json["keys"]["plan"] == plan.name).unwrap_or(PLANS[0]));
        let by_name = if row.is_none() && key.end <= self.ledger.now {
            named.and_then(|plan| self.ledger.allowance_then(key, plan, key.end - 1))
        } else {
            other.map(allowance_of).filter(|allowance| Some(*allowance) > own.map(allowance_of))
        };
        let plan = named.or(own).unwrap_or_else(|| self.ledger.customers[key.org].plan_at(self.ledger.now));
        let by_time = self.ledger.months[&key].plan_around(time).max(self.ledger.allowance_then(key, plan, time));
        let promised = by_name.max(by_time)?;
        if row.is_some_and(|row| row.plan_limit < promised) {
            self.note(if by_name > by_time {
                "  the plan that it names covers it"
            } else {
                "  a former plan covers it"
            });
        }
        self.ledger.book(key).note_terms(promised);
        Some(promised)
    }

    /// `None` if it is refused as too old. `time` is that of a report with an id.
    fn post_report(&mut self, body: &Value, time: Option<Date>) -> Option<Value> {
        let response = self.api.driver.data("POST", "/v1/report", &body.to_string());
        if response.status != 422 {
            return Some(succeeded(&response));
        }
        self.note("  too old");
        let is_fair = time.is_some_and(|time| self.ledger.may_be_too_old(time));
        let has_code = response.json()["code"] == "report_too_old";
        self.findings.require(Sentence::RefusalIsFair, is_fair && has_code, || response.body.clone());
        self.audit_unchanged(time);
        None
    }

    /// One with a time can be sent again at any later date, and any other while its id is known.
    pub(super) fn replay_report(&mut self, which: usize) {
        let is_safe = |sent: &&SentReport| sent.time.is_some() || self.ledger.now < sent.known_until;
        let safe = self.ledger.reports.iter().rev().filter(is_safe);
        let Some(SentReport { body, time, .. }) = safe.cycle().nth(which).cloned() else { return };
        self.note(&format!("replay the report {body}"));
        let Some(response) = self.post_report(&body, time) else { return };
        self.note("  accepted again");
        self.audit_unchanged(time);
        let says_so = response["repeated"] == true && response["late"].is_null();
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("the replay gets {response}"));
    }

    pub(super) fn note_pack(&mut self, org: Org, amount: i64) {
        let name = self.ledger.offer.packs;
        *self.ledger.customer(org).packs.entry(name).or_default() += amount;
    }

    pub(super) fn sell_pack(&mut self, org: Org, amount: i64) {
        self.note_pack(org, amount);
        self.adjust(org, json!({"name": self.ledger.offer.packs, "grant": amount}), None, None);
    }

    pub(super) fn grant_to_month(&mut self, org: Org, amount: i64, time: Option<Date>) {
        let key = self.ledger.month_key(org, time);
        let refusal = self.ledger.is_final(key).then_some(PERIOD_FINAL);
        if refusal.is_none() {
            self.ledger.book(key).grant(amount);
        }
        self.adjust(org, json!({"name": key.name, "grant": amount}), time, refusal);
    }

    pub(super) fn refund(&mut self, org: Org, share: Share, time: Option<Date>) {
        let key = self.ledger.month_key(org, time);
        let spent = self.ledger.months.get(&key).map_or(0, |month| month.spent);
        let amount = match share {
            Share::Percent(percent) => (spent * percent / 100).max(1),
            Share::TooMuch => spent + 1,
        };
        let too_large = (amount > spent).then_some(REFUND_TOO_LARGE);
        let refusal = self.ledger.is_final(key).then_some(PERIOD_FINAL).or(too_large);
        if refusal.is_none() {
            self.ledger.book(key).spent -= amount;
        }
        self.adjust(org, json!({"name": key.name, "refund": amount}), time, refusal);
    }

    /// The month that has drawn the credit would not learn of it.
    pub(super) fn refund_pack(&mut self, org: Org) {
        self.adjust(org, json!({"name": self.ledger.offer.packs, "refund": 1}), None, Some(INVALID));
    }

    /// Sends an adjustment that the ledger already has, unless it must get this `refusal`.
    fn adjust(&mut self, org: Org, body: Value, time: Option<Date>, refusal: Option<Refusal>) {
        self.post_adjustment(org, body, time, refusal);
        if refusal.is_some() {
            self.audit_unchanged(time);
        } else {
            self.audit_rows(time);
        }
    }

    pub(super) fn post_adjustment(&mut self, org: Org, mut body: Value, time: Option<Date>, refusal: Option<Refusal>) {
        (body["id"], body["client"]) = (json!(self.new_id()), json!({"org": org}));
        if let Some(plan) = self.plan_for_new_account(org) {
            body["client"]["plan"] = json!(plan.name);
        }
        if let Some(time) = time {
            body["time"] = json!(calendar::format(time));
        }
        self.note(&format!("adjust {body}"));
        let response = self.api.try_adjust(&body);
        let is_right = match refusal {
            Some((status, code)) => response.status == status && response.json()["code"] == code,
            None => response.status == 200,
        };
        self.findings.require(Sentence::RefusalIsFair, is_right, || {
            format!("{} {}, but the refusal should be {refusal:?}", response.status, response.body)
        });
        if let Some((_, code)) = refusal {
            self.note(&format!("  {code}"));
        } else {
            self.ledger.last_adjustment = Some((body, self.ledger.now));
            self.ledger.customer(org).is_established = true;
        }
    }

    pub(super) fn replay_adjustment(&mut self) {
        let recent = self.ledger.last_adjustment.clone().filter(|(_, sent)| self.ledger.now - sent < 34 * DAY);
        let Some((body, _)) = recent else { return };
        self.note(&format!("replay the adjustment {body}"));
        let response = self.api.adjust(&body);
        self.audit_unchanged(None);
        let says_so = response["repeated"] == true;
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("the replay gets {response}"));
    }
}
