//! Top-ups, chargebacks and corrections.

use serde_json::json;

use super::Year;
use crate::calendar::DAY;
use crate::ledger::{PageNumber, Receipt};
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
        let (page, field) = self.prepare(adjustment);
        self.send_adjustment(adjustment, page, field);
    }

    pub(super) fn adjust_and_undo(&mut self, adjustment: Adjustment) {
        let adjustment = Adjustment { plan: None, ..adjustment };
        let (page, field) = self.prepare(adjustment);
        let row = self.shown_row(page);
        let before = self.ledger.period(page).clone();
        let undoing = match field {
            Field::Grant(amount) => Field::Grant(-amount),
            Field::Used(_) => Field::Used(before.figures.used),
        };
        self.send_adjustment(adjustment, page, field);
        self.send_adjustment(adjustment, page, undoing);
        // The ledger forgets both, so that it also notices an effect that shows only under a later plan.
        self.ledger.period(page).coverage = before.coverage;
        self.audit_unchanged(page, row.as_ref());
    }

    fn prepare(&self, adjustment: Adjustment) -> (PageNumber, Field) {
        let page = self.ledger.open_page(adjustment.org, adjustment.meter);
        let field = match adjustment.change {
            Change::TopUp(amount) => Field::Grant(self.resolve(amount, page)),
            Change::Chargeback(amount) => Field::Grant(-self.resolve(amount, page)),
            Change::Correction(percent) => Field::Used(self.ledger.pages[page].period.figures.used * percent / 100),
        };
        (page, field)
    }

    fn send_adjustment(&mut self, adjustment: Adjustment, page: PageNumber, field: Field) {
        let org = adjustment.org;
        let before = self.shown_row(page);
        let mut body = json!({"id": self.new_id(), "client": {"org": org}, "name": self.ledger.pages[page].key.name});
        let plan = self.plan_to_name(org, adjustment.plan);
        if let Some(plan) = plan {
            body["client"]["plan"] = json!(plan.name());
            self.ledger.set_plan(org, plan);
        }
        self.ledger.expect_estimate_if_exempt(org);
        let (name, amount) = match field {
            Field::Grant(amount) => ("grant", amount),
            Field::Used(used) => ("used", used),
        };
        body[name] = json!(amount);
        self.note(&format!("adjust {} of {} with {name}: {amount}", body["name"], body["client"]));
        self.api.adjust(&body);
        self.ledger.adjustments.push(Receipt { body, sent: self.ledger.now });
        // Only the adjustment decides with which plan the period of an exempt customer begins.
        self.shown = self.api.open_rows("");
        self.adopt_plans_of_exempt();
        match field {
            Field::Grant(amount) => self.ledger.period(page).grant(amount),
            Field::Used(used) => self.ledger.period(page).correct(used),
        }
        self.audit_shown(false);

        let (Field::Grant(amount), Some(after)) = (field, self.shown_row(page)) else { return };
        self.ledger.period(page).see_grant(amount, &after);
        if let Some(before) = before.filter(|before| amount > 0 && before.plan_limit == after.plan_limit) {
            // A top-up first pays back what a former plan has absorbed of a chargeback.
            let absorbed = (-before.granted).min(before.limit - before.plan_limit).max(0);
            let is_usable = (amount - absorbed..=amount).contains(&(after.left() - before.left()));
            self.findings
                .require(Sentence::TopUpIsUsable, is_usable, || format!("before, {before}; afterwards, {after}"));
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
