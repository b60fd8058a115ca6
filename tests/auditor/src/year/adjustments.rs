//! Top-ups, chargebacks and corrections.

use serde_json::json;

use super::Year;
use crate::calendar::DAY;
use crate::ledger::{PeriodKey, Receipt};
use crate::script::{Adjustment, Change};
use crate::sentences::Sentence;

/// What an adjustment sends.
#[derive(Clone, Copy)]
enum Field {
    Grant(i64),
    Used(i64),
}

impl Year {
    pub(super) fn adjust(&mut self, adjustment: Adjustment) {
        let (key, field) = self.prepare(adjustment);
        self.send_adjustment(adjustment, &key, field);
    }

    pub(super) fn adjust_and_undo(&mut self, adjustment: Adjustment) {
        let adjustment = Adjustment { plan: None, ..adjustment };
        let (key, field) = self.prepare(adjustment);
        let row = self.shown_row(&key);
        let before = self.ledger.period(&key).clone();
        let undoing = match field {
            Field::Grant(amount) => Field::Grant(-amount),
            Field::Used(_) => Field::Used(before.figures.used),
        };
        self.send_adjustment(adjustment, &key, field);
        self.send_adjustment(adjustment, &key, undoing);
        // The ledger forgets both, so that it also notices an effect that shows only under a later plan.
        self.ledger.period(&key).coverage = before.coverage;
        self.audit_unchanged(&key, row.as_ref());
    }

    fn prepare(&self, adjustment: Adjustment) -> (PeriodKey, Field) {
        let Adjustment { org, meter, change, .. } = adjustment;
        let limit = self.ledger.price_list.limit(meter).unwrap();
        let key = self.ledger.open_key(org, limit);
        let field = match change {
            Change::TopUp(amount) => Field::Grant(self.resolve(amount, org, limit)),
            Change::Chargeback(amount) => Field::Grant(-self.resolve(amount, org, limit)),
            Change::Correction(percent) => Field::Used(self.ledger.periods[&key].figures.used * percent / 100),
        };
        (key, field)
    }

    fn send_adjustment(&mut self, adjustment: Adjustment, key: &PeriodKey, field: Field) {
        let org = adjustment.org;
        let before = self.shown_row(key);
        let mut body = json!({"id": self.new_id(), "client": {"org": org}, "name": key.name});
        if let Some(plan) = self.plan_to_name(org, adjustment.plan) {
            body["client"]["plan"] = json!(plan.name());
            self.ledger.set_plan(org, plan);
        }
        let (name, amount) = match field {
            Field::Grant(amount) => {
                self.ledger.period(key).grant(amount);
                ("grant", amount)
            }
            Field::Used(used) => {
                self.ledger.period(key).correct(used);
                ("used", used)
            }
        };
        body[name] = json!(amount);
        self.note(&format!("adjust {} of {} with {name}: {amount}", key.name, body["client"]));
        self.api.adjust(&body);
        self.ledger.adjustments.push(Receipt { body, sent: self.ledger.now });
        self.audit_accounts(false);

        let (Field::Grant(amount), Some(after)) = (field, self.shown_row(key)) else { return };
        self.ledger.period(key).see_grant(amount, &after);
        // After a chargeback, a top-up first pays that back.
        let comparable = before.filter(|before| before.plan_limit == after.plan_limit && before.granted >= 0);
        if let Some(before) = comparable.filter(|_| amount > 0) {
            self.findings.require(Sentence::TopUpIsUsable, after.left() == before.left() + amount, || {
                format!("before, {before}; afterwards, {after}")
            });
        }
    }

    /// Sends the oldest adjustment of the last 34 days again.
    pub(super) fn retry_adjustment(&mut self) {
        let now = self.ledger.now;
        self.ledger.adjustments.retain(|receipt| now - receipt.sent < 34 * DAY);
        let is_live = |receipt: &&Receipt| self.ledger.price_list.has(receipt.body["name"].as_str().unwrap());
        let Some(Receipt { body, .. }) = self.ledger.adjustments.iter().find(is_live).cloned() else { return };
        self.note(&format!("retry the adjustment {body}"));
        let response = self.api.adjust(&body);
        self.audit_accounts(false);
        let says_so = response["repeated"] == true;
        self.findings.require(Sentence::SenderLearnsOutcome, says_so, || format!("the retry gets {response}"));
    }
}
