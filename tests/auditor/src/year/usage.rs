//! Checks, reports and reservations.

use serde_json::{Value, json};

use super::Year;
use crate::api::{self, Row};
use crate::calendar::{HOUR, MINUTE};
use crate::ledger::{Held, Org, PeriodKey, Receipt, Reservation};
use crate::price_list::{Limit, Meter, Plan};
use crate::script::{Amount, Call, Usage, UserDescriptor};
use crate::sentences::Sentence;

/// What a request asks of one limit.
struct Demand {
    meter: Meter,
    period: PeriodKey,
    /// 0 if it has no cost in the limit's unit.
    cost: i64,
}

impl Year {
    pub(super) fn send_usage(&mut self, usage: &Usage) {
        let Usage { org, call, .. } = *usage;
        let monthly = self.monthly_key(org);
        let former_plan = self.ledger.plan(org);
        let before = self.ledger.period(&monthly).clone();
        let plan = if call == Call::Report { self.plan_to_name(org, usage.plan) } else { usage.plan };
        self.ledger.set_plan(org, plan.unwrap_or(if call == Call::Report { former_plan } else { Plan::Free }));

        let demands = self.demands(usage);
        let response = self.post_usage(usage, plan, &demands);
        let admitted = response["admitted"] == true;
        if admitted {
            let period = self.ledger.period(&monthly);
            if demands[0].cost > 0 && period.terms.limit > before.highest_limit() && period.left_by_plan() > 0 {
                period.expect_new_warning();
            }
            self.note_served(usage, &demands, &response);
        }

        self.shown = self.api.open_rows("");
        if !admitted && self.ledger.period(&monthly).terms == before.terms {
            self.accept_stored_plan(org, former_plan);
        }
        self.audit_shown(!admitted);
        if !self.findings.has(Sentence::BilledOnce) {
            self.audit_decision(call, &demands, &response);
        }
    }

    pub(super) fn monthly_key(&self, org: Org) -> PeriodKey {
        self.ledger.open_key(org, &self.ledger.price_list.limits[0])
    }

    /// A report or an adjustment can omit the plan only if the customer has an account to take it from.
    pub(super) fn plan_to_name(&self, org: Org, plan: Option<Plan>) -> Option<Plan> {
        plan.or((!self.ledger.may_omit_plan(org)).then(|| self.ledger.plan(org)))
    }

    /// A denial that leaves the terms unchanged need not be stored, so the account may still have the former plan.
    fn accept_stored_plan(&mut self, org: Org, former: Plan) {
        let Some(row) = self.shown_row(&self.monthly_key(org)).filter(|row| row.json["keys"].is_object()) else {
            return;
        };
        if row.json["keys"]["plan"].as_str().unwrap_or(Plan::Free.name()) == former.name() {
            self.ledger.set_plan(org, former);
        }
    }

    /// One for each limit, in their order.
    fn demands(&self, usage: &Usage) -> Vec<Demand> {
        let demand = |limit: &Limit| {
            let cost = usage.costs.iter().find(|cost| cost.meter == limit.meter);
            Demand {
                meter: limit.meter,
                period: self.ledger.open_key(usage.org, limit),
                cost: cost.map_or(0, |cost| self.resolve(cost.amount, usage.org, limit)),
            }
        };
        self.ledger.price_list.limits.iter().map(demand).collect()
    }

    fn post_usage(&mut self, usage: &Usage, plan: Option<Plan>, demands: &[Demand]) -> Value {
        let org = usage.org;
        let main = plan.map_or(format!("org={org}"), |plan| format!("org={org},plan={}", plan.name()));
        let user = format!("org={org},user=ann");
        let descriptors = match usage.user {
            UserDescriptor::Absent => vec![main.as_str()],
            UserDescriptor::First => vec![user.as_str(), main.as_str()],
            UserDescriptor::Last => vec![main.as_str(), user.as_str()],
        };
        let costs = demands.iter().filter(|demand| demand.cost > 0).map(|demand| (demand.meter.unit(), demand.cost));
        let mut body = api::request(&descriptors, json!({"costs": costs.collect::<Value>()}));
        if usage.costs.is_empty() {
            body["costs"] = json!({"tokens": 0});
            body["hits"] = json!(0);
        }
        let (path, verb) = match usage.call {
            Call::Check => ("/v1/check", "check".to_owned()),
            Call::Report => {
                body["id"] = json!(self.new_id());
                self.ledger.reports.push(Receipt { body: body.clone(), sent: self.ledger.now });
                ("/v1/report", "report".to_owned())
            }
            Call::Reserve { ttl } => {
                body["ttl"] = json!(format!("{ttl}s"));
                ("/v1/holds", format!("reserve for {} min", ttl / MINUTE))
            }
        };
        self.note(&format!("{verb} {} with [{}]", body["costs"], descriptors.join("] [")));
        let response = self.api.post(path, &body);
        if response["admitted"] != true {
            self.note(&format!("  denied by {}", response["deniedBy"]["name"]));
        }
        response
    }

    fn note_served(&mut self, usage: &Usage, demands: &[Demand], response: &Value) {
        let is_strict = usage.call != Call::Report && !self.ledger.price_list.overdraft;
        let mut held = Vec::new();
        for demand in demands.iter().filter(|demand| demand.cost > 0) {
            let period = self.ledger.period(&demand.period);
            let vouched = is_strict && !period.terms.soft;
            if let Call::Reserve { .. } = usage.call {
                let entry = period.reserve(demand.cost, vouched);
                held.push(Held { meter: demand.meter, period: demand.period.clone(), entry, amount: demand.cost });
            } else {
                period.charge(demand.cost, vouched);
            }
        }
        let now = self.ledger.now;
        if let Call::Reserve { ttl } = usage.call {
            let id = response["hold"]["id"].as_str().unwrap().to_owned();
            self.ledger.reservations.push(Reservation { id, expires: now + ttl, held });
        }
        if demands[0].cost > 0 {
            self.ledger.customer(usage.org).plan_stored = Some(now);
        }
    }

    fn audit_decision(&mut self, call: Call, demands: &[Demand], response: &Value) {
        let admitted = response["admitted"] == true;
        let mut all_fit = true;
        for demand in demands {
            let row = self.shown_row(&demand.period);
            let period = &self.ledger.periods[&demand.period];
            let needed = if self.ledger.price_list.overdraft { 1 } else { demand.cost.max(1) };
            let left = row.as_ref().map_or(period.left_by_plan(), Row::left);
            all_fit &= period.terms.soft || needed <= left + if admitted { demand.cost } else { 0 };

            let Some(row) = row else { continue };
            for state in response["limits"].as_array().unwrap().iter().filter(|state| state["name"] == row.name) {
                self.findings.require(Sentence::OldFormulasHold, state["remaining"] == left.max(0), || {
                    format!("{row}, but the response has {} remaining", state["remaining"])
                });
            }
            if !admitted && !period.terms.soft {
                period.audit_denial(&row, needed, &mut self.findings);
            } else if admitted && demand.cost > 0 && !matches!(call, Call::Reserve { .. }) {
                period.audit_thresholds(&row, &mut self.findings);
            }
        }
        if call == Call::Report {
            let is_new = admitted && response["recorded"] != false && response["repeated"] != true;
            self.findings.require(Sentence::SenderLearnsOutcome, is_new, || format!("a new report gets {response}"));
        } else {
            let rows = self.shown.iter().filter(|row| row.org == demands[0].period.org);
            self.findings.require(Sentence::ShownIsEnforced, admitted == all_fit, || {
                rows.map(Row::to_string).collect::<Vec<_>>().join("; ")
            });
        }
    }

    /// Settles the reservation with this index, if there is one.
    pub(super) fn settle(&mut self, index: usize, percent: i64) {
        let Some(reservation) = self.ledger.reservations.get(index) else { return };
        let costs: Value =
            reservation.held.iter().map(|held| (held.meter.unit(), held.amount * percent / 100)).collect();
        let path = format!("/v1/holds/{}/settle", reservation.id);
        let which = if index == 0 { "oldest" } else { "newest" };
        self.note(&format!("settle the {which} reservation with {costs}"));
        self.api.post(&path, &json!({"costs": costs}));
        self.ledger.settle(index, percent);
        self.audit_accounts(false);
    }

    pub(super) fn reserve_and_cancel(&mut self, org: Org, amount: Amount) {
        let key = self.monthly_key(org);
        let before = self.shown_row(&key);
        let coverage = self.ledger.period(&key).coverage.clone();
        let index = self.ledger.reservations.len();
        let call = Call::Reserve { ttl: 10 * MINUTE };
        self.send_usage(&Usage::tokens(org, call, Some(self.ledger.plan(org)), amount));
        if self.ledger.reservations.len() > index {
            self.settle(index, 0);
            self.ledger.period(&key).coverage = coverage;
            self.audit_unchanged(&key, before.as_ref());
        }
    }

    /// Compares the row of a period with the one from before a charge and its refund.
    pub(super) fn audit_unchanged(&mut self, key: &PeriodKey, before: Option<&Row>) {
        let (Some(before), Some(after)) = (before, self.shown_row(key)) else { return };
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
        self.note(&format!("retry the report of {} from {} s ago", body["costs"], now - sent));
        let response = self.api.post("/v1/report", &body);
        self.audit_accounts(false);
        let says_so = response["repeated"] == true && response["recorded"] == true;
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("the retry gets {response}"));
    }
}
