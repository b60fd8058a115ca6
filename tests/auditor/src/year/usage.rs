//! Checks, reports and reservations.

use serde_json::{Value, json};

use super::Year;
use crate::api::{self, Row};
use crate::calendar::{DAY, HOUR, MINUTE};
use crate::ledger::{Held, Org, PageNumber, Receipt, Reservation};
use crate::price_list::{Limit, Meter, Plan};
use crate::script::{Amount, Call, Usage, UserDescriptor};
use crate::sentences::Sentence;

/// What a request asks of one limit.
struct Demand {
    meter: Meter,
    page: PageNumber,
    /// What the request names. 0 if it has no cost in the limit's unit.
    amount: i64,
    /// How many of its descriptors are charged with that.
    times: i64,
}

impl Demand {
    /// What the request has cost, by its response.
    fn charged(&self, response: &Value) -> i64 {
        let granted = response["granted"].as_i64().unwrap_or(self.amount).min(self.amount);
        if response["admitted"] == true { granted * self.times } else { 0 }
    }
}

impl Year {
    pub(super) fn send_usage(&mut self, usage: &Usage) {
        let Usage { org, call, .. } = *usage;
        let former_plan = self.ledger.plan(org);
        let mut named = if call == Call::Report { self.plan_to_name(org, usage.plan) } else { usage.plan };
        let plan = named.unwrap_or(if call == Call::Report { former_plan } else { Plan::Free });
        let mut usage = usage.clone();
        let is_exempt = self.ledger.is_exempt(org, plan);
        if is_exempt != self.ledger.is_exempt(org, Plan::Free) {
            // Each descriptor must name the keys that decide an exemption.
            (named, usage.user) = (Some(plan), UserDescriptor::Absent);
        }
        if is_exempt {
            usage.user = UserDescriptor::Absent;
            return self.send_exempt(&usage, named);
        }
        let monthly = self.ledger.open_page(org, Meter::Monthly);
        let highest_limit = self.ledger.period(monthly).highest_limit();
        self.ledger.set_plan(org, plan);

        let demands = self.demands(&usage);
        let (body, response) = self.post_usage(&usage, named, &demands);
        let admitted = response["admitted"] == true;
        if admitted {
            let period = self.ledger.period(monthly);
            if demands[0].amount > 0 && period.terms.limit > highest_limit && period.left_by_plan() > 0 {
                period.expect_new_warning();
            }
            self.note_served(call, &demands, &response);
        }
        if call == Call::Report {
            self.ledger.reports.push(Receipt { body, sent: self.ledger.now });
        }

        self.audit_accounts(!admitted);
        if admitted && demands[0].amount > 0 {
            // An idle account is deleted a month after its last period at the earliest.
            self.ledger.customer(org).plan_known_until = Some(self.ledger.pages[monthly].key.end + 27 * DAY);
        } else if plan != former_plan && self.shown_row(monthly).is_none() {
            self.ledger.customer(org).plan_known_until = None;
        }
        if !self.findings.has(Sentence::BilledOnce) {
            self.audit_decision(&usage, &demands, &response);
        }
        // A denial creates no first account, so without one nothing has noted its plan.
        if !admitted && !self.shown.iter().any(|row| row.org == org) {
            self.ledger.set_plan(org, former_plan);
        }
    }

    fn send_exempt(&mut self, usage: &Usage, plan: Option<Plan>) {
        let (_, response) = self.post_usage(usage, plan, &self.demands(usage));
        let is_free = response["admitted"] == true && response["limits"].as_array().is_none_or(Vec::is_empty);
        self.findings.require(Sentence::ExemptIsFree, is_free, || format!("the request gets {response}"));
        let is_named =
            response["reason"] == "exempt" || (plan.is_none() && response["reason"] == "exempt_without_keys");
        let says_so = usage.call != Call::Report || (response["recorded"] == false && is_named);
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("an exempt report gets {response}"));
        self.audit_accounts(false);
    }

    /// A report or an adjustment can omit the plan only if the customer has an account to take it from.
    pub(super) fn plan_to_name(&self, org: Org, plan: Option<Plan>) -> Option<Plan> {
        let customer = &self.ledger.customers[org];
        plan.or(customer.plan_known_until.is_none().then_some(customer.plan))
    }

    /// One for each limit, in their order.
    fn demands(&self, usage: &Usage) -> Vec<Demand> {
        let has_two_hits = self.ledger.price_list.counts_hits && usage.user != UserDescriptor::Absent;
        let demand = |&Limit { meter, .. }: &Limit| {
            let page = self.ledger.open_page(usage.org, meter);
            let cost = usage.costs.iter().find(|cost| cost.meter == meter);
            let amount = cost.map_or(0, |cost| self.resolve(cost.amount, page));
            Demand { meter, page, amount, times: if has_two_hits && meter == Meter::Monthly { 2 } else { 1 } }
        };
        self.ledger.price_list.limits.iter().map(demand).collect()
    }

    /// Returns the body and the response.
    fn post_usage(&mut self, usage: &Usage, plan: Option<Plan>, demands: &[Demand]) -> (Value, Value) {
        let org = usage.org;
        let main = plan.map_or(format!("org={org}"), |plan| format!("org={org},plan={}", plan.name()));
        let user = if demands[0].times > 1 { format!("{main},user=ann") } else { format!("org={org},user=ann") };
        let descriptors = match usage.user {
            UserDescriptor::Absent => vec![main.as_str()],
            UserDescriptor::First => vec![user.as_str(), main.as_str()],
            UserDescriptor::Last => vec![main.as_str(), user.as_str()],
        };
        let mut fields = if usage.costs.is_empty() { json!({"costs": {"tokens": 0}, "hits": 0}) } else { json!({}) };
        for demand in demands.iter().filter(|demand| demand.amount > 0) {
            self.ledger.price_list.put_amount(&mut fields, demand.meter, demand.amount);
        }
        if usage.partial {
            fields["partial"] = json!(true);
        }
        let (path, verb) = match usage.call {
            Call::Check => ("/v1/check", "check"),
            Call::Report => {
                fields["id"] = json!(self.new_id());
                ("/v1/report", "report")
            }
            Call::Reserve { ttl } => {
                fields["ttl"] = json!(format!("{ttl}s"));
                ("/v1/holds", "reserve")
            }
        };
        self.note(&format!("{verb} {fields} with [{}]", descriptors.join("] [")));
        let body = api::request(&descriptors, fields);
        let response = self.api.post(path, &body);
        if response["admitted"] != true {
            self.note(&format!("  denied by {}", response["deniedBy"]["name"]));
        } else if usage.partial {
            self.note(&format!("  granted {}", response["granted"]));
        }
        (body, response)
    }

    fn note_served(&mut self, call: Call, demands: &[Demand], response: &Value) {
        let is_strict = call != Call::Report && (!self.ledger.price_list.overdraft || response["granted"].is_i64());
        let mut held = Vec::new();
        for demand in demands.iter().filter(|demand| demand.amount > 0) {
            let (period, amount) = (self.ledger.period(demand.page), demand.charged(response));
            let vouched = is_strict && !period.terms.soft;
            if let Call::Reserve { .. } = call {
                held.push(Held { page: demand.page, entry: period.reserve(amount, vouched), amount });
            } else {
                period.charge(amount, vouched);
            }
        }
        if let Call::Reserve { ttl } = call {
            let id = response["hold"]["id"].as_str().unwrap().to_owned();
            let made_in = demands.iter().map(|demand| demand.page).collect();
            self.ledger.reservations.push(Reservation { id, expires: self.ledger.now + ttl, held, made_in });
        }
    }

    fn audit_decision(&mut self, usage: &Usage, demands: &[Demand], response: &Value) {
        let Usage { org, call, partial, .. } = *usage;
        let admitted = response["admitted"] == true;
        let mut all_fit = true;
        for demand in demands {
            let row = self.shown_row(demand.page);
            let period = &self.ledger.pages[demand.page].period;
            let takes_any = partial || self.ledger.price_list.overdraft;
            let needed = demand.times * if takes_any { 1 } else { demand.amount.max(1) };
            let left = row.as_ref().map_or(period.left_by_plan(), Row::left);
            let left_before = left + demand.charged(response);
            all_fit &= period.terms.soft || needed <= left_before;
            if partial && admitted && demand.amount > 0 {
                let fitting = if period.terms.soft { demand.amount } else { left_before / demand.times };
                self.findings.require(
                    Sentence::ShownIsEnforced,
                    response["granted"] == fitting.min(demand.amount),
                    || format!("{} is granted, although {left_before} was left", response["granted"]),
                );
            }

            let Some(row) = row else { continue };
            for state in response["limits"].as_array().unwrap().iter().filter(|state| state["name"] == row.name) {
                self.findings.require(Sentence::OldFormulasHold, state["remaining"] == left.max(0), || {
                    format!("{row}, but the response has {} remaining", state["remaining"])
                });
            }
            if !admitted && !period.terms.soft {
                period.audit_denial(&row, needed, &mut self.findings);
            } else if admitted && demand.amount > 0 && !matches!(call, Call::Reserve { .. }) {
                period.audit_thresholds(&row, &mut self.findings);
            }
        }
        if call == Call::Report {
            let is_new = admitted && response["recorded"] != false && response["repeated"] != true;
            self.findings.require(Sentence::SenderLearnsOutcome, is_new, || format!("a new report gets {response}"));
        } else {
            let rows = self.shown.iter().filter(|row| row.org == org);
            self.findings.require(Sentence::ShownIsEnforced, admitted == all_fit, || {
                rows.map(Row::to_string).collect::<Vec<_>>().join("; ")
            });
        }
    }

    /// Settles the reservation with this index, if there is one.
    pub(super) fn settle(&mut self, index: usize, percent: i64) {
        let Some(reservation) = self.ledger.reservations.get(index) else { return };
        let mut body = json!({});
        for held in &reservation.held {
            self.ledger.price_list.put_amount(
                &mut body,
                self.ledger.pages[held.page].meter,
                held.amount * percent / 100,
            );
        }
        let path = format!("/v1/holds/{}/settle", reservation.id);
        let which = if index == 0 { "oldest" } else { "newest" };
        self.note(&format!("settle the {which} reservation with {body}"));
        self.api.post(&path, &body);
        self.ledger.settle(index, percent);
        self.audit_accounts(false);
    }

    pub(super) fn reserve_and_cancel(&mut self, org: Org, amount: Amount) {
        let page = self.ledger.open_page(org, Meter::Monthly);
        let before = self.shown_row(page);
        let coverage = self.ledger.period(page).coverage.clone();
        let index = self.ledger.reservations.len();
        let call = Call::Reserve { ttl: 10 * MINUTE };
        self.send_usage(&Usage::monthly(org, call, Some(self.ledger.plan(org)), amount));
        if self.ledger.reservations.len() > index {
            self.settle(index, 0);
            self.ledger.period(page).coverage = coverage;
            self.audit_unchanged(page, before.as_ref());
        }
    }

    /// Compares the row of a period with the one from before a charge and its refund.
    pub(super) fn audit_unchanged(&mut self, page: PageNumber, before: Option<&Row>) {
        let (Some(before), Some(after)) = (before, self.shown_row(page)) else { return };
        let is_unchanged = before.left() == after.left() && before.overage == after.overage;
        // If the plan was shown wrongly before, the charge has only corrected that.
        self.findings.require(
            Sentence::RefundUndoesCharge,
            is_unchanged || before.plan_limit != after.plan_limit,
            || format!("before, {before}; afterwards, {after}"),
        );
    }

    /// Sends the oldest report of the last 23 hours again.
    pub(super) fn retry_report(&mut self) {
        let now = self.ledger.now;
        self.ledger.reports.retain(|receipt| now - receipt.sent < 23 * HOUR);
        let Some(Receipt { body, sent }) = self.ledger.reports.first().cloned() else { return };
        self.note(&format!("retry the report {} from {} s ago", body["id"], now - sent));
        let response = self.api.post("/v1/report", &body);
        self.audit_accounts(false);
        let says_so = response["repeated"] == true && response["recorded"] == true;
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("the retry gets {response}"));
    }
}
