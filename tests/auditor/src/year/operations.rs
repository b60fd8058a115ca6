//! What the seller and the operators do: deals, edits of the policy, deletions, upgrades, restores and wrong clocks.

use quorate_driver::Backup;
use serde_json::json;

use super::Year;
use crate::api::{self, ACCOUNTS, OLD_LEVEL, POLICY};
use crate::calendar::{self, DAY, HOUR, NEVER};
use crate::ledger::{Ledger, ORGS, Org, Renaming};
use crate::price_list::{Deal, Limit, Meter, Plan, Terms};
use crate::script::{Amount, Call, Expiry, Usage};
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

    /// Says that the statements up to the present month may lack something.
    fn disturb_month(&mut self) {
        self.quiet_from = calendar::month_end(self.api.date());
    }

    pub(super) fn count_without_accounts(&mut self) {
        let mut spec = self.ledger.price_list.spec();
        spec["accounts"].take();
        self.api.put_policy("plans", &spec);
        for (org, tokens) in ORGS.into_iter().zip([1000, 300]) {
            self.note(&format!("{org} uses {tokens} tokens while the policy has no accounts"));
            self.api.post("/v1/check", &api::request(&[&format!("org={org}")], json!({"costs": {"tokens": tokens}})));
            let key = self.monthly_key(org);
            self.ledger.period(&key).charge_unnamed(tokens);
        }
        self.note("turn on accounts");
        self.put_policy();
        self.disturb_month();
    }

    pub(super) fn run_at_old_level(&mut self) {
        let report = |org, plan, amount| Usage::tokens(org, Call::Report, Some(plan), amount);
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
        self.ledger.reports.clear();
        self.disturb_month();
        self.audit_accounts(false);
        // An account from the old level learns its plan from the next request.
        for (org, plan) in customers() {
            self.send_usage(&report(org, plan, Amount::Units(1)));
        }
    }

    pub(super) fn offer(&mut self, org: Org, terms: Terms, beats_plans: bool, expiry: Expiry) {
        let expires = match expiry {
            Expiry::Never => NEVER,
            Expiry::After(seconds) => self.ledger.now + seconds,
            Expiry::MonthEnd => calendar::month_end(self.ledger.now),
        };
        let until = if expires == NEVER { String::new() } else { format!(", until {}", calendar::format(expires)) };
        self.note(&format!("override for {org}: {terms:?}, priority {}{until}", i32::from(beats_plans)));
        self.ledger.customer(org).deal = Some(Deal { terms, beats_plans, expires });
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
        let slot = self.ledger.price_list.limits.iter_mut().find(|slot| slot.meter == limit.meter).unwrap();
        let line = format!("rename {} to {}", slot.name, limit.name);
        let former = std::mem::replace(slot, limit);
        self.note(&line);
        let warnings = self.put_policy();
        let has_accounts = self.shown.iter().any(|row| row.name == former.name);
        let warns = warnings.iter().any(|warning| warning.contains(&former.name) && warning.contains("account"));
        self.findings.require(Sentence::EditWarns, warns || !has_accounts, || format!("the warnings: {warnings:?}"));
        if former.meter == Meter::Monthly {
            for org in ORGS {
                self.ledger.customer(org).plan_stored = None;
                self.put_deal(org);
            }
        }
        self.ledger.renaming = Some(Renaming { former, date: self.ledger.now });
        self.follow_and_audit();
    }

    pub(super) fn prune(&mut self) {
        self.note("delete the policy, report 5 tokens, and apply the policy again");
        let warnings = api::warnings(&self.api.delete(POLICY));
        let has_accounts = self.shown.iter().any(|row| self.ledger.price_list.has(&row.name));
        self.findings.require(Sentence::EditWarns, !warnings.is_empty() || !has_accounts, || "no warning".to_owned());

        let response = self.api.post("/v1/report", &api::request(&["org=acme"], json!({"costs": {"tokens": 5}})));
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
        let is_unnamed = self.ledger.periods[&self.monthly_key(org)].may_be_unnamed;
        if is_unnamed || !self.ledger.reservations.is_empty() {
            return;
        }
        self.note(&format!("delete {org}"));
        self.api.delete(&format!("{ACCOUNTS}?key.org={org}"));
        self.ledger.delete_customer(org);
        self.disturb_month();
        self.audit_accounts(false);
    }

    pub(super) fn back_up(&mut self) {
        // A restored cluster has the newest level.
        if self.level != OLD_LEVEL {
            self.note("back up");
            self.saved = Some(SavedState { backup: self.api.driver.backup(), ledger: self.ledger.clone() });
        }
    }

    pub(super) fn restore(&mut self) {
        let Some(SavedState { backup, mut ledger }) = self.saved.clone() else { return };
        self.note("restore the backup");
        self.api.driver.restore(&backup);
        self.disturb_month();
        for (key, period) in &self.ledger.periods {
            let restored = ledger.periods.get(key).map(|period| period.figures).unwrap_or_default();
            if period.figures != restored && !period.figures.are_zero() {
                self.lost_by_restores.insert(key.clone());
            }
        }
        // The reservations of a backup stay charged, and have all ended a day later.
        let pause = if ledger.reservations.is_empty() { 1 } else { DAY + HOUR };
        while !ledger.reservations.is_empty() {
            ledger.settle(0, 100);
        }
        self.ledger = ledger;
        self.ledger.pass(self.api.date());
        self.wait_until(self.api.date() + pause);
    }

    pub(super) fn report_in_the_past(&mut self, org: Org) {
        let now = self.ledger.now;
        let mut deals = self.ledger.customers.values().filter_map(|customer| customer.deal);
        // Either terms would be right for a deal that has expired by one of the two dates only.
        if self.level == OLD_LEVEL || deals.any(|deal| (now - 2 * HOUR..now + HOUR).contains(&deal.expires)) {
            return;
        }
        self.note("the date goes back by an hour");
        self.api.set_date(now - HOUR);
        self.send_usage(&Usage::tokens(org, Call::Report, None, Amount::Units(7)));
        self.api.set_date(self.api.date() + HOUR);
        self.note("the date is right again");
    }
}
