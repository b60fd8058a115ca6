//! Plays a script against a node, keeps the ledger, and audits after every step.

mod adjustments;
mod dates;
mod operations;
mod statements;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::Value;

use crate::api::{Api, OLD_LEVEL, Row, Span};
use crate::calendar::{self, Date, NEVER};
use crate::ledger::{Ledger, ORGS, Page, PageNumber, PeriodKey};
use crate::period::Figures;
use crate::price_list::{Meter, PriceList};
use crate::script::{Amount, Past, Script, Step};
use crate::sentences::{Findings, Sentence};
use operations::SavedState;

pub const COUNTERS_MAX: u64 = 100_000;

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
        quiet_from: script.price_list.cycle.month_start(script.start, 0),
        date_error: None,
        leaped_to: 0,
        has_billing_days: false,
        invoices: BTreeMap::new(),
        was_restored: false,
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
    year.findings.require_no_panic(played);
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
    was_restored: bool,
    /// Nothing was lost in the months that start at or after this date.
    quiet_from: Date,
    /// By how many seconds the cluster's date is wrong.
    date_error: Option<i64>,
    /// The date after the latest leap.
    leaped_to: Date,
    /// A deal has had a calendar of its own.
    has_billing_days: bool,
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
            Step::Offer { org, effect, beats_plans, expiry } => self.offer(org, effect, beats_plans, expiry),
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
            Step::CatchUp(seconds) => self.catch_up(seconds),
            Step::FalsifyDate(seconds) => self.falsify_date(seconds),
            Step::CorrectDate => self.correct_date(),
            Step::WaitForMonthEnd(early) => self.wait_for_month_end(early),
            Step::WaitForBillingDay(org, early) => self.wait_for_billing_day(org, early),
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

    /// Says that the statements up to the present periods may lack something.
    fn disturb_month(&mut self) {
        let last_seconds = self.ledger.open_pages().filter(|page| page.key.end != NEVER).map(|page| page.key.end - 1);
        let last = last_seconds.fold(self.ledger.latest, i64::max);
        self.quiet_from = self.quiet_from.max(self.ledger.price_list.cycle.month_end(last));
    }

    fn shown_row(&self, page: PageNumber) -> Option<Row> {
        let key = &self.ledger.pages[page].key;
        self.shown.iter().find(|row| key.is_of(&row.org, &row.name)).cloned()
    }

    /// At least 1.
    fn resolve(&self, amount: Amount, page: PageNumber) -> i64 {
        let period = &self.ledger.pages[page].period;
        let units = match amount {
            Amount::Units(units) => units,
            Amount::PercentOfPlan(percent) => period.terms.limit * percent / 100,
            Amount::Left(more) => {
                let row = self.shown_row(page).filter(|row| row.plan_limit == period.terms.limit);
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
        for row in &self.shown {
            if let Some(page) = self.ledger.find_open(&row.org, &row.name) {
                self.ledger.see_end(page, row, &mut self.findings);
            }
        }
        self.adopt_plans_of_exempt();
        self.audit_open_rows();
        if !self.findings.has(Sentence::BilledOnce) {
            self.audit_events(after_denial);
        }
        self.ledger.forget_unused(&self.shown);
    }

    /// An exempt customer has no plan in force. A period that it has used keeps its last one; any other may show any.
    fn adopt_plans_of_exempt(&mut self) {
        for org in ORGS {
            let page = self.ledger.open_page(org, Meter::Monthly);
            let period = &self.ledger.pages[page].period;
            if (!period.is_used || period.is_unnamed) && self.ledger.is_exempt(org, self.ledger.plan(org)) {
                let terms = self.shown_row(page).map_or(self.ledger.price_list.free, |row| row.terms());
                self.ledger.period(page).set_terms(terms);
            }
        }
    }

    fn audit_open_rows(&mut self) {
        let Self { ledger, findings, shown, .. } = self;
        for row in &*shown {
            let is_live = ledger.price_list.has(&row.name);
            findings.require(Sentence::RetiredIsMarked, row.retired != is_live, || {
                format!("{row}, retired {}", row.retired)
            });
            let period = ledger.find_open(&row.org, &row.name).map(|page| ledger.period(page));
            let noted = period.as_ref().map(|period| period.figures);
            let is_right = Figures::of(row) == noted.unwrap_or_default() && (noted.is_some() || !is_live);
            findings.require(Sentence::BilledOnce, is_right, || {
                format!("{row} until {}, but the ledger has {noted:?}", row.json["end"])
            });
            if let Some(period) = period.filter(|_| is_right) {
                period.is_unnamed = false;
                period.audit_row(row, findings);
                period.audit_plan(row, false, findings);
            }
        }
        for Page { key, period, .. } in ledger.open_pages() {
            let is_live = ledger.price_list.has(&key.name);
            let is_spent = key.end == NEVER && !is_live && period.left_by_plan() == 0;
            let may_lack_row = period.figures.are_zero() || period.is_unnamed || is_spent;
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
            let row = &event.row;
            let page = self.ledger.find_announced(row);
            // A limit that has left the price list denies nobody. Events have no field `retired`.
            let is_live = self.ledger.price_list.has(&row.name);
            let is_open = is_live && page.is_some() && page == self.ledger.find_open(&row.org, &row.name);
            let is_used_up = is_open && row.reserved == 0 && row.left() <= 0 && !row.terms().soft;
            self.findings.require(Sentence::EventIsTrue, !is_used_up || row.json["cutOff"] != false, || {
                format!("the customer is cut off, but the event is {}", row.json)
            });
            match page {
                Some(page) => self.ledger.period(page).audit_event(&event, after_denial, &mut self.findings),
                None => {
                    self.findings.require(Sentence::EventIsTrue, false, || format!("no such period: {}", event.row));
                }
            }
        }
        for page in &mut self.ledger.pages {
            page.period.mark_events_read();
        }
    }

    fn begin(&mut self, past: Past) {
        let PriceList { ref limits, free, cycle, counts_hits, starting_credit, .. } = self.ledger.price_list;
        let PriceList { keep_periods, overdraft, refunds_expired, .. } = self.ledger.price_list;
        let names = limits.iter().map(|limit| limit.name.as_str()).collect::<Vec<_>>().join(", ");
        self.note(&format!(
            "the policy has {names} in {}, hits {counts_hits}; free: {free:?}, starting credit {starting_credit}, \
             keepPeriods {keep_periods}, overdraft {overdraft}, refund on expiry {refunds_expired}",
            cycle.zone
        ));
        match past {
            Past::Nothing => drop(self.put_policy()),
            Past::CountedWithoutAccounts | Past::CountedLastMonthWithoutAccounts => self.count_without_accounts(past),
            Past::RanAtOldLevel => self.run_at_old_level(),
        }
    }
}
