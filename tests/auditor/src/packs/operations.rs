//! What the seller and the operators do: deals, edits of the policy, backups and restores.

use quorate_driver::{Backup, SETTLING};
use serde_json::json;

use super::Year;
use super::ledger::{Ledger, OwnAllowance};
use super::month::Month;
use super::offer::{MONTHLY_NAMES, Name, PACKS_NAMES};
use super::rows::Rows;
use crate::calendar::{self, NEVER};
use crate::ledger::{ORGS, Org};
use crate::price_list::{Deal, Effect, Terms};
use crate::sentences::Sentence;

/// A backup, with the ledger and the rows at that moment.
#[derive(Clone)]
pub struct Saved {
    backup: Backup,
    ledger: Ledger,
    rows: Rows,
}

fn other_name(names: [Name; 2], name: Name) -> Name {
    names[usize::from(names[0] == name)]
}

impl Year {
    pub(super) fn deal(&mut self, org: Org, deal: Option<OwnAllowance>) {
        let expiry = deal.map(|deal| deal.expires).filter(|expiry| *expiry != NEVER);
        let until = expiry.map_or_default(|expiry| format!(" until {}", calendar::format(expiry)));
        self.note(&format!("the deal of {org} is {:?}{until}", deal.map(|deal| deal.limit)));
        self.replace_deal(org, deal);
        self.audit_rows(None);
    }

    /// Returns the former one, unless that has expired.
    fn replace_deal(&mut self, org: Org, deal: Option<OwnAllowance>) -> Option<OwnAllowance> {
        let former = std::mem::replace(&mut self.ledger.customer(org).deal, deal);
        let now = self.ledger.now;
        self.ledger.customer(org).deals.push((now, deal));
        if let Some(OwnAllowance { limit, expires }) = deal {
            let effect = Effect::Sets(Terms { limit, soft: false });
            let deal = Deal { effect, beats_plans: true, expires, has_expired: false };
            self.api.put_override(org, deal.spec(org, self.ledger.offer.monthly));
        } else if former.is_some() {
            self.api.delete(&format!("/v1/overrides/shop/{org}"));
        }
        self.ledger.note_plan(org, self.ledger.now);
        former.filter(|former| self.ledger.now < former.expires)
    }

    /// Returns the warnings.
    fn put_offer(&mut self) -> Vec<String> {
        self.ledger.follow_offer();
        self.api.put_policy("plans", &self.ledger.offer.spec())
    }

    pub(super) fn edit_grace(&mut self, grace: i64) {
        self.note(&format!("the grace is {grace} s"));
        self.ledger.offer.grace = grace;
        self.put_offer();
        // A longer grace must not reopen the last month.
        self.audit_rows(Some(self.ledger.month_start - 1));
    }

    pub(super) fn rename_month(&mut self) {
        // A deal names the limit.
        let deals = ORGS.map(|org| self.replace_deal(org, None));
        let former = self.ledger.offer.monthly;
        self.ledger.offer.monthly = other_name(MONTHLY_NAMES, former);
        self.retire(former);
        for (org, deal) in ORGS.into_iter().zip(deals) {
            self.replace_deal(org, deal);
        }
        self.audit_rows(Some(self.ledger.month_start - 1));
    }

    pub(super) fn rename_packs(&mut self) {
        let former = self.ledger.offer.packs;
        self.ledger.offer.packs = other_name(PACKS_NAMES, former);
        self.retire(former);
        // A settlement creates no account, so the seller does. `rows::credit` has the figures of one who does not.
        for org in ORGS {
            if self.ledger.reserved_by(org) > 0 {
                self.note_pack(org, 500);
                self.post_adjustment(org, json!({"name": self.ledger.offer.packs, "grant": 500}), None, None);
            }
        }
        self.audit_rows(None);
    }

    fn retire(&mut self, former: Name) {
        self.note(&format!("rename {former}: {} overflows to {}", self.ledger.offer.monthly, self.ledger.offer.packs));
        let warnings = self.put_offer();
        // An adjustment must name a present limit, also in a repeat.
        self.ledger.last_adjustment.take_if(|(body, _)| body["name"] == former);
        let has_accounts = self.rows.keys().any(|key| key.name == former);
        let warns = warnings.iter().any(|warning| warning.contains(former) && warning.contains("account"));
        self.findings.require(Sentence::EditWarns, warns || !has_accounts, || format!("the warnings: {warnings:?}"));
    }

    pub(super) fn back_up(&mut self) {
        self.note("back up");
        let backup = self.api.driver.backup();
        self.saved = Some(Saved { backup, ledger: self.ledger.clone(), rows: self.rows.clone() });
    }

    pub(super) fn restore(&mut self) {
        let Some(Saved { backup, mut ledger, rows }) = self.saved.clone() else { return };
        self.note("restore the backup");
        if rows.iter().any(|(key, row)| row.drawn > 0 && !ledger.offer.has(key.name)) {
            self.note("  it has a retired month that drew credit");
        }
        self.api.driver.restore(&backup);
        let figures = |month: &Month| (month.spent, month.granted);
        for (key, month) in &self.ledger.months {
            if figures(month) != ledger.months.get(key).map_or_default(figures) {
                self.lost_ends.insert(key.end);
            }
        }
        let now = self.api.date();
        let running_from = now - SETTLING.as_secs().cast_signed();
        for held in &mut ledger.reservations {
            held.expires += running_from - ledger.now;
        }
        ledger.pass(running_from, now);
        self.restored_until = ledger.month_end;
        self.ledger = ledger;
        self.rows = rows;
        self.pass_until(now);
        self.audit_rows(Some(self.first_start));
    }
}
