//! What the seller and the operators do: deals, edits of the policy, deletions, upgrades and restores.

use quorate_driver::Backup;
use serde_json::{Value, json};

use super::Year;
use crate::api::{self, ACCOUNTS, OLD_LEVEL, POLICY, Span};
use crate::calendar::{self, DAY, HOUR, NEVER};
use crate::ledger::{Ledger, ORGS, Org, Page, PeriodKey, Renaming};
use crate::price_list::{Deal, Effect, Limit, Meter, Plan, Terms};
use crate::script::{Amount, Call, Expiry, Past, Usage};
use crate::sentences::Sentence;

/// A backup, and the ledger at that moment.
#[derive(Clone)]
pub struct SavedState {
    backup: Backup,
    ledger: Ledger,
}

impl Year {
    /// Returns the warnings.
    pub(super) fn put_policy(&mut self) -> Vec<String> {
        self.api.put_policy("plans", &self.ledger.price_list.spec())
    }

    fn put_deal(&mut self, org: Org) {
        if let Some(deal) = self.ledger.customers[org].deal {
            self.api.put_override(org, deal.spec(org, self.ledger.price_list.monthly()));
        }
    }

    fn follow_and_audit(&mut self) {
        self.ledger.follow_terms();
        self.audit_accounts(false);
    }

    /// The body of a request for this much of the monthly limit, without a plan.
    fn monthly_request(&self, org: Org, amount: i64) -> Value {
        let mut fields = json!({});
        self.ledger.price_list.put_amount(&mut fields, Meter::Monthly, amount);
        api::request(&[&format!("org={org}")], fields)
    }

    pub(super) fn count_without_accounts(&mut self, past: Past) {
        let mut spec = self.ledger.price_list.spec();
        spec["accounts"].take();
        self.api.put_policy("plans", &spec);
        for (org, amount) in ORGS.into_iter().zip([1000, 300]) {
            self.note(&format!("{org} uses {amount} while the policy has no accounts"));
            self.api.post("/v1/check", &self.monthly_request(org, amount));
            let page = self.ledger.open_page(org, Meter::Monthly);
            self.ledger.period(page).charge_unnamed(amount);
        }
        self.disturb_month();
        if past == Past::CountedLastMonthWithoutAccounts {
            self.api.wait_until(self.quiet_from + 2 * DAY + HOUR / 4);
            self.ledger.pass(self.api.date());
        }
        self.note("turn on accounts");
        self.put_policy();
        if past == Past::CountedLastMonthWithoutAccounts {
            self.export(1, false);
        }
    }

    pub(super) fn run_at_old_level(&mut self) {
        let report = |org, plan, amount| Usage::monthly(org, Call::Report, Some(plan), amount);
        let customers = || ORGS.into_iter().zip([Plan::Pro, Plan::Free]);
        self.put_policy();
        for (org, plan) in customers() {
            self.send_usage(&report(org, plan, Amount::PercentOfPlan(85)));
        }
        if self.level == OLD_LEVEL {
            return;
        }
        self.note("upgrade");
        self.api.driver.upgrade();
        // The old level keeps the id of a report for only a minute.
        self.retry_report();
        self.ledger.reports.clear();
        self.disturb_month();
        // An account from the old level learns its plan from the next request.
        for (org, plan) in customers() {
            self.send_usage(&report(org, plan, Amount::Units(1)));
        }
    }

    pub(super) fn offer(&mut self, org: Org, effect: Effect, beats_plans: bool, expiry: Expiry) {
        let expires = match expiry {
            Expiry::Never => NEVER,
            Expiry::After(seconds) => self.ledger.now + seconds,
            Expiry::MonthEnd => self.ledger.price_list.cycle.month_end(self.ledger.now),
        };
        // Only a later expiry brings an expired override back, and the date may have been set back.
        if self.ledger.customers[org].deal.is_some_and(|deal| deal.has_expired && expires <= deal.expires) {
            self.withdraw(org);
        }
        let until = if expires == NEVER { String::new() } else { format!(", until {}", calendar::format(expires)) };
        self.note(&format!("override for {org}: {effect:?}, priority {}{until}", i32::from(beats_plans)));
        self.ledger.customer(org).deal = Some(Deal { effect, beats_plans, expires, has_expired: false });
        self.has_billing_days |= matches!(effect, Effect::SetsWithCycle(..));
        self.put_deal(org);
        self.follow_and_audit();
    }

    pub(super) fn withdraw(&mut self, org: Org) {
        if self.ledger.customer(org).deal.take().is_some() {
            self.note(&format!("delete the override for {org}"));
            self.api.delete(&format!("/v1/overrides/shop/{org}"));
            self.follow_and_audit();
        }
    }

    pub(super) fn edit_free_plan(&mut self, terms: Terms) {
        self.note(&format!("edit the policy's monthly limit: {terms:?}"));
        self.ledger.price_list.free = terms;
        self.put_policy();
        self.follow_and_audit();
    }

    pub(super) fn rename(&mut self, meter: Meter) {
        self.ledger.names += 1;
        self.give_name(Limit { meter, name: format!("{}-{}", meter.name(), self.ledger.names) });
    }

    /// Undoes the latest renaming, if the old accounts are surely still kept.
    pub(super) fn rename_back(&mut self) {
        let now = self.ledger.now;
        if let Some(renaming) = self.ledger.renaming.take().filter(|renaming| now - renaming.date < 30 * DAY) {
            self.give_name(renaming.former);
        }
    }

    fn give_name(&mut self, limit: Limit) {
        // The ledger cannot follow a retired period that outlasts `keepUseFor`, as a wrong date can make it do.
        let is_long = |page: &Page| page.key.end != NEVER && page.key.end > self.ledger.now + 34 * DAY;
        if self.date_error.is_some() || self.ledger.open_pages().any(is_long) {
            return;
        }
        let slot = self.ledger.price_list.limits.iter_mut().find(|slot| slot.meter == limit.meter).unwrap();
        let line = format!("rename {} to {}", slot.name, limit.name);
        let former = std::mem::replace(slot, limit);
        self.note(&line);
        let warnings = self.put_policy();
        let has_accounts = self.shown.iter().any(|row| row.name == former.name);
        let warns = warnings.iter().any(|warning| warning.contains(&former.name) && warning.contains("account"));
        self.findings.require(Sentence::EditWarns, warns || !has_accounts, || format!("the warnings: {warnings:?}"));
        if former.meter == Meter::Monthly {
            self.ledger.know_plans_until(self.ledger.now + 30 * DAY);
            for org in ORGS {
                self.put_deal(org);
            }
        }
        self.ledger.renaming = Some(Renaming { former, date: self.ledger.now });
        self.follow_and_audit();
    }

    pub(super) fn prune(&mut self) {
        self.note("delete the policy, report 5, and apply the policy again");
        let warnings = api::warnings(&self.api.delete(POLICY));
        let has_accounts = self.shown.iter().any(|row| self.ledger.price_list.has(&row.name));
        self.findings.require(Sentence::EditWarns, !warnings.is_empty() || !has_accounts, || "no warning".to_owned());

        let response = self.api.post("/v1/report", &self.monthly_request(ORGS[0], 5));
        self.findings.require(Sentence::SenderLearnsOutcome, response["recorded"] == false, || {
            format!("the report gets {response}")
        });
        if has_accounts {
            for row in self.api.open_rows("") {
                self.findings.require(Sentence::RetiredIsMarked, row.retired, || format!("{row}, and is not retired"));
            }
        }
        self.put_policy();
        self.audit_accounts(false);
    }

    pub(super) fn delete_customer(&mut self, org: Org) {
        let is_unnamed = self.ledger.open_pages().any(|page| page.key.org == org && page.period.is_unnamed);
        if is_unnamed || !self.ledger.reservations.is_empty() {
            return;
        }
        self.note(&format!("delete {org}"));
        self.api.delete(&format!("{ACCOUNTS}?key.org={org}"));
        self.disturb_month();
        self.ledger.delete_customer(org);
        self.audit_accounts(false);
    }

    pub(super) fn back_up(&mut self) {
        // A restored cluster has the newest level.
        if self.level != OLD_LEVEL && self.date_error.is_none() {
            self.note("back up");
            self.saved = Some(SavedState { backup: self.api.driver.backup(), ledger: self.ledger.clone() });
        }
    }

    pub(super) fn restore(&mut self) {
        let Some(SavedState { backup, mut ledger }) = self.saved.clone().filter(|_| self.date_error.is_none()) else {
            return;
        };
        self.note("restore the backup");
        self.api.driver.restore(&backup);
        self.was_restored = true;
        // For the new cluster, the date jumps from the backup to the present.
        let ended = self.api.statement(&Span { after: ledger.now, by: self.api.date(), name: None }).rows;
        ledger.follow_returns(&[self.api.open_rows(""), ended].concat());
        self.disturb_month();
        let month_end = ledger.price_list.cycle.month_end(self.api.date());
        for Page { key, period, .. } in self.ledger.billed() {
            let restored = ledger.billed().find(|restored| restored.key == *key);
            if restored.is_none_or(|restored| restored.period.figures != period.figures) {
                // The restored cluster may not know the billing day of a period that its backup lacks.
                let end = if restored.is_some() { key.end } else { key.end.min(month_end) };
                self.lost_by_restores.insert(PeriodKey { end, ..key.clone() });
            }
        }
        // The reservations of a backup have all expired a day later.
        let pause = if ledger.reservations.is_empty() { 1 } else { DAY + HOUR };
        while !ledger.reservations.is_empty() {
            ledger.settle(0, if ledger.price_list.refunds_expired { 0 } else { 100 });
        }
        ledger.pass(self.api.date());
        self.ledger = ledger;
        self.disturb_month();
        self.wait_until(self.api.date() + pause);
    }
}
