//! Plays a script against a node, keeps the ledger, and audits after every step.

mod adjustments;
mod operations;
mod statements;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::Value;

use crate::api::{Api, OLD_LEVEL, Row, Span};
use crate::calendar::{self, Date, NEVER};
use crate::ledger::{Ledger, Org, PeriodKey};
use crate::period::Figures;
use crate::price_list::Limit;
use crate::script::{Amount, Past, Script, Step};
use crate::sentences::{Findings, Sentence};
use operations::SavedState;

const COUNTERS_MAX: u64 = 100_000;
/// No step starts within this many seconds before a period ends or something expires.
const MARGIN: i64 = 30;

/// When an audit stops before the end of its script.
#[derive(Clone, Copy)]
pub enum Stop {
    AtFirstFinding,
    /// Only if the ledger has become useless.
    AsLateAsPossible,
}

pub struct Audit {
    pub findings: Findings,
    pub story: Vec<String>,
    /// How many steps of the script were played.
    pub steps: usize,
}

pub fn audit(script: &Script, level: u32, stop: Stop) -> Audit {
    let upgrades = script.past == Past::RanAtOldLevel;
    let api = Api::start(if upgrades { OLD_LEVEL } else { level }, script.start, COUNTERS_MAX);
    let mut year = Year {
        ledger: Ledger::new(script.price_list.clone(), api.date()),
        api,
        level,
        shown: Vec::new(),
        saved: None,
        lost_by_restores: BTreeSet::new(),
        quiet_from: 0,
        invoices: BTreeMap::new(),
        ids: 0,
        findings: Findings::default(),
        story: Vec::new(),
    };
    let mut steps = 0;
    let played = catch_unwind(AssertUnwindSafe(|| {
        year.begin(script.past);
        while steps < script.steps.len() && !year.must_stop(stop) {
            steps += 1;
            year.play(&script.steps[steps - 1]);
        }
    }));
    if let Err(panic) = played {
        let message = panic.downcast_ref::<String>().cloned().unwrap_or_else(|| "see the panic above".to_owned());
        year.findings.require(Sentence::RequestsAreAnswered, false, || message);
    }
    Audit { findings: year.findings, story: year.story, steps }
}

struct Year {
    api: Api,
    level: u32,
    ledger: Ledger,
    /// The open periods, as last listed.
    shown: Vec<Row>,
    saved: Option<SavedState>,
    lost_by_restores: BTreeSet<PeriodKey>,
    /// Nothing was lost in the months that start at or after this date.
    quiet_from: Date,
    /// The rows of each span when its statement first called itself complete.
    invoices: BTreeMap<Span, Vec<Value>>,
    /// How many idempotency keys were used.
    ids: usize,
    findings: Findings,
    story: Vec<String>,
}

impl Year {
    fn must_stop(&self, stop: Stop) -> bool {
        match stop {
            Stop::AtFirstFinding => !self.findings.0.is_empty(),
            Stop::AsLateAsPossible => self.findings.0.iter().any(|finding| finding.sentence.ends_the_audit()),
        }
    }

    fn play(&mut self, step: &Step) {
        self.wait_until(self.api.date());
        match *step {
            Step::Use(ref usage) => self.send_usage(usage),
            Step::Settle(percent) => self.settle(0, percent),
            Step::ReserveAndCancel(org, amount) => self.reserve_and_cancel(org, amount),
            Step::Adjust(adjustment) => self.adjust(adjustment),
            Step::AdjustAndUndo(adjustment) => self.adjust_and_undo(adjustment),
            Step::RetryReport => self.retry_report(),
            Step::RetryAdjustment => self.retry_adjustment(),
            Step::Offer { org, terms, beats_plans, expiry } => self.offer(org, terms, beats_plans, expiry),
            Step::Withdraw(org) => self.withdraw(org),
            Step::EditFreePlan(terms) => self.edit_free_plan(terms),
            Step::Rename(meter) => self.rename(meter),
            Step::RenameBack => self.rename_back(),
            Step::Prune => self.prune(),
            Step::DeleteCustomer(org) => self.delete_customer(org),
            Step::Backup => self.back_up(),
            Step::Restore => self.restore(),
            Step::ReportInThePast(org) => self.report_in_the_past(org),
            Step::Wait(seconds) => self.wait_until(self.ledger.now + seconds),
            Step::WaitForMonthEnd(early) => self.wait_until(calendar::month_end(self.ledger.now) - early),
            Step::Export { months_ago, only_monthly } => self.export(months_ago, only_monthly),
        }
    }

    fn note(&mut self, line: &str) {
        self.story.push(format!("{}  {line}", calendar::format(self.api.date())));
    }

    fn new_id(&mut self) -> String {
        self.ids += 1;
        format!("id-{}", self.ids)
    }

    /// Waits until `date`, or a little longer if the ledger could not tell on which side of a boundary that is.
    fn wait_until(&mut self, date: Date) {
        let now = self.api.date();
        let mut date = date.max(now);
        while let Some(clear) = self.boundary_passed(date) {
            date = clear;
        }
        if date == now {
            self.ledger.now = now;
            return;
        }
        self.api.wait_until(date);
        self.ledger.pass(date);
        self.audit_accounts(false);
    }

    /// When a boundary that is near `date` will have passed.
    fn boundary_passed(&self, date: Date) -> Option<Date> {
        let deals = self.ledger.customers.values().filter_map(|customer| customer.deal);
        let expiries = deals.map(|deal| deal.expires).filter(|&expiry| expiry != NEVER);
        let instants = expiries.chain([calendar::day_end(date - MARGIN)]).map(|instant| instant - MARGIN..instant + 5);
        // An expired reservation can be settled for another minute.
        let reservations =
            self.ledger.reservations.iter().map(|held| held.expires - MARGIN..held.expires + 60 + MARGIN);
        instants.chain(reservations).find(|unclear| unclear.contains(&date)).map(|unclear| unclear.end)
    }

    fn shown_row(&self, key: &PeriodKey) -> Option<Row> {
        self.shown.iter().find(|row| key.names(row)).cloned()
    }

    /// At least 1.
    fn resolve(&self, amount: Amount, org: Org, limit: &Limit) -> i64 {
        let key = self.ledger.open_key(org, limit);
        let period = &self.ledger.periods[&key];
        let units = match amount {
            Amount::Units(units) => units,
            Amount::PercentOfPlan(percent) => period.terms.limit * percent / 100,
            Amount::Left(more) => {
                let row = self.shown_row(&key).filter(|row| row.plan_limit == period.terms.limit);
                row.map_or(period.left_by_plan(), |row| row.left()) + more
            }
        };
        units.max(1)
    }

    /// Reads the open periods and the new events, and compares them with the ledger.
    fn audit_accounts(&mut self, after_denial: bool) {
        self.shown = self.api.open_rows("");
        self.audit_shown(after_denial);
    }

    fn audit_shown(&mut self, after_denial: bool) {
        self.audit_open_rows();
        if !self.findings.has(Sentence::BilledOnce) {
            self.audit_events(after_denial);
        }
    }

    fn audit_open_rows(&mut self) {
        let Self { ledger, findings, shown, .. } = self;
        for row in &*shown {
            let is_live = ledger.price_list.has(&row.name);
            findings.require(Sentence::RetiredIsMarked, row.retired != is_live, || {
                format!("{row}, retired {}", row.retired)
            });
            let period = ledger.periods.get(&PeriodKey::of(row)).filter(|_| row.end > ledger.now);
            let noted = period.map(|period| period.figures);
            let is_right = Figures::of(row) == noted.unwrap_or_default() && (noted.is_some() || !is_live);
            findings.require(Sentence::BilledOnce, is_right, || {
                format!("{row} until {}, but the ledger has {noted:?}", row.json["end"])
            });
            if let Some(period) = period.filter(|_| is_right) {
                period.audit_row(row, findings);
                period.audit_plan(row, findings);
            }
        }
        for (key, period) in ledger.periods.iter().filter(|(key, _)| key.end > ledger.now) {
            let is_live = ledger.price_list.has(&key.name);
            let is_spent = key.end == NEVER && !is_live && period.left_by_plan() == 0;
            let may_lack_row = period.figures.are_zero() || period.may_be_unnamed || is_spent;
            let sentence = if is_live { Sentence::BilledOnce } else { Sentence::RetiredMoneyStays };
            findings.require(sentence, may_lack_row || shown.iter().any(|row| key.names(row)), || {
                format!("{} of {} is not listed, but the ledger has {:?}", key.name, key.org, period.figures)
            });
        }
    }

    fn audit_events(&mut self, after_denial: bool) {
        for event in self.api.new_events() {
            if !self.ledger.event_ids.insert(event.id.clone()) {
                continue;
            }
            let denied = if event.denied { ", denied" } else { "" };
            self.note(&format!("  event: {} of {} at {} %{denied}", event.row.name, event.row.org, event.threshold));
            match self.ledger.periods.get_mut(&PeriodKey::of(&event.row)) {
                Some(period) => period.audit_event(&event, after_denial, &mut self.findings),
                None => {
                    self.findings.require(Sentence::EventIsTrue, false, || format!("no such period: {}", event.row));
                }
            }
        }
        for period in self.ledger.periods.values_mut() {
            period.mark_events_read();
        }
    }

    fn begin(&mut self, past: Past) {
        let price_list = self.ledger.price_list.clone();
        let names: Vec<_> = price_list.limits.iter().map(|limit| limit.name.as_str()).collect();
        self.note(&format!(
            "the policy has {}; free: {:?}, starting credit {}, keepPeriods {}, overdraft {}, refund on expiry {}",
            names.join(", "),
            price_list.free,
            price_list.starting_credit,
            price_list.keep_periods,
            price_list.overdraft,
            price_list.refunds_expired,
        ));
        match past {
            Past::Nothing => drop(self.put_policy()),
            Past::CountedWithoutAccounts => self.count_without_accounts(),
            Past::RanAtOldLevel => self.run_at_old_level(),
        }
    }
}
