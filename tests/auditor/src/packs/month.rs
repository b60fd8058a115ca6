//! What a customer notes about one month of one limit, and what its row may then say.

use std::collections::{BTreeMap, BTreeSet};

use super::offer::Name;
use crate::api::{Row, describe};
use crate::calendar::{Date, HOUR};
use crate::sentences::{Findings, Sentence};

/// What a balance has paid.
#[derive(Clone, Copy)]
pub struct Payment {
    pub balance: Name,
    pub amount: i64,
}

#[derive(Clone, Copy)]
struct PlanChange {
    date: Date,
    allowance: i64,
}

#[derive(Clone, Default)]
pub struct Month {
    /// What was served, less refunds.
    pub spent: i64,
    pub granted: i64,
    top_ups: i64,
    chargebacks: i64,
    /// Anything was served or reserved in it.
    is_used: bool,
    /// The plan's limit and the grants, in all combinations since then.
    terms: BTreeSet<(i64, i64)>,
    /// All since its first request, the oldest first.
    plans: Vec<PlanChange>,
    /// The oldest first.
    payments: Vec<Payment>,
    /// Whether it was not final when a reservation ended since the last audit. It may be final now.
    pub was_open_at_settlement: bool,
    /// For each balance, the part of its payments for which it had no credit.
    pub overdrawn: BTreeMap<Name, i64>,
}

impl Month {
    pub fn serve(&mut self, amount: i64) {
        self.spent += amount;
        self.is_used = true;
    }

    pub fn grant(&mut self, amount: i64) {
        self.granted += amount;
        self.top_ups += amount.max(0);
        self.chargebacks -= amount.min(0);
    }

    /// The first plan counts from the start of the month.
    pub fn note_plan(&mut self, date: Date, allowance: i64) {
        let date = if self.plans.is_empty() { Date::MIN } else { date };
        self.plans.push(PlanChange { date, allowance });
    }

    /// Notes that something was served under another plan than the row shows.
    pub fn note_terms(&mut self, allowance: i64) {
        self.terms.insert((allowance, self.granted));
    }

    /// The highest plan that the customer got before this time, or within the promised hour, and lost after it.
    pub fn plan_around(&self, time: Date) -> Option<i64> {
        let was_there = |allowance| self.plans.iter().any(|it| it.allowance == allowance && it.date <= time + HOUR);
        let later = self.plans.windows(2).filter(|pair| time <= pair[1].date);
        later.map(|pair| pair[0].allowance).filter(|allowance| was_there(*allowance)).max()
    }

    pub fn paid_by(&self, balance: Name) -> i64 {
        self.payments.iter().filter(|payment| payment.balance == balance).map(|payment| payment.amount).sum()
    }

    /// A negative amount is a refund, which undoes the latest payments.
    pub fn note_payment(&mut self, payment: Payment) {
        if payment.amount > 0 {
            return self.payments.push(payment);
        }
        let mut rest = -payment.amount;
        for earlier in self.payments.iter_mut().rev() {
            let returned = rest.min(earlier.amount);
            earlier.amount -= returned;
            rest -= returned;
        }
    }

    /// `reserved` is what the open reservations of the month hold.
    pub fn audit(&mut self, reserved: i64, row: &Row, findings: &mut Findings) {
        let is_right = (row.spent(), row.granted) == (self.spent, self.granted) && row.reserved <= reserved;
        findings.require(Sentence::BilledOnce, is_right, || {
            format!("{} was spent, {} granted and {reserved} reserved: {}", self.spent, self.granted, row.json)
        });
        if !self.is_used {
            return;
        }
        self.note_terms(row.plan_limit);
        let evidence = || format!("its plans and grants were {:?}: {}", self.terms, row.json);
        if self.terms.len() == 1 && reserved == 0 {
            let beyond = (self.spent - (row.plan_limit + row.granted).max(0)).max(0);
            findings.require(Sentence::AllowanceComesFirst, row.drawn == beyond, evidence);
        }
        let (highest_plan, _) = self.terms.last().unwrap();
        findings.require(Sentence::NothingElseIsFree, row.used - row.overage <= highest_plan + self.top_ups, evidence);
        findings.require(Sentence::CreditPaysTheRest, row.overage <= self.chargebacks, evidence);
    }
}

/// Audits what one step has done to the credit that a month has drawn.
pub fn audit_change(earlier: Option<&Row>, row: &Row, findings: &mut Findings) {
    let drawn_before = earlier.map_or(0, |earlier| earlier.drawn);
    let served = row.spent() - earlier.map_or(0, Row::spent);
    let paid = row.drawn - drawn_before;
    let is_used_up = row.used >= row.plan_limit + row.granted;
    let (sentence, holds) = match served {
        0 => (Sentence::OnlyUseMovesCredit, paid == 0),
        1.. => (Sentence::AllowanceComesFirst, paid == 0 || (is_used_up && (0..=served).contains(&paid))),
        _ => (Sentence::RefundReturnsCredit, -paid == drawn_before.min(-served)),
    };
    findings.require(sentence, holds, || format!("it was {}, and is {}", describe(earlier), row.json));
}

/// Audits what a report has done that was served under a plan with this `allowance`.
pub fn audit_report(allowance: i64, earlier: Option<&Row>, row: &Row, findings: &mut Findings) {
    let evidence = || format!("its plan had {allowance}; the row was {}, and is {}", describe(earlier), row.json);
    let has_drawn = row.drawn > earlier.map_or(0, |earlier| earlier.drawn);
    findings.require(Sentence::LateUsageKeepsItsPlan, !has_drawn || row.used >= allowance + row.granted, evidence);
    let limit_before = earlier.map_or(0, |earlier| earlier.limit);
    // A row's limit also includes what a former plan has borne of a chargeback.
    let is_within = row.limit <= limit_before.max(allowance - row.granted.min(0));
    findings.require(Sentence::TrialCoversOnlyItsTime, is_within, evidence);
}
