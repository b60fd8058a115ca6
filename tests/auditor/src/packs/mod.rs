//! Years of a seller of "so many credits a month, then packs", who also takes late usage and gives refunds.
//! It renames both limits, and its cluster is restored.

mod ledger;
mod month;
mod offer;
mod operations;
mod requests;
mod rows;
mod script;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use self::ledger::{Ledger, OwnAllowance};
pub use self::offer::Mistake;
use self::operations::Saved;
use self::rows::Rows;
pub use self::script::{Script, Step};
use crate::api::{Api, LEVEL};
use crate::calendar::{self, DAY, Date, MINUTE, NEVER};
use crate::sentences::Findings;
use crate::year::{Audit, COUNTERS_MAX};

/// No step is so near to the expiry of a reservation, which does not lie on a whole second.
const MARGIN: i64 = 5;

/// Plays a script until its first finding.
pub fn audit(script: &Script) -> Audit {
    let ledger = Ledger::new(script.offer.clone(), script.start);
    let first_start = ledger.invoiced_until;
    let mut year = Year {
        api: Api::start(LEVEL, script.start, COUNTERS_MAX),
        ledger,
        rows: Rows::new(),
        first_start,
        saved: None,
        lost_ends: BTreeSet::new(),
        restored_until: Date::MIN,
        ids: 0,
        findings: Findings::default(),
        story: Vec::new(),
    };
    let mut steps = 0;
    let played = catch_unwind(AssertUnwindSafe(|| {
        year.note(&format!("{:?}", script.offer));
        year.api.put_policy("plans", &script.offer.spec());
        while steps < script.steps.len() && year.findings.0.is_empty() {
            steps += 1;
            year.play(script.steps[steps - 1]);
        }
    }));
    year.findings.require_no_panic(played);
    Audit { findings: year.findings, story: year.story, steps }
}

struct Year {
    api: Api,
    ledger: Ledger,
    /// As last listed.
    rows: Rows,
    /// The start of the earliest month that can have a row.
    first_start: Date,
    saved: Option<Saved>,
    /// The ends of the months of which a restore has lost something.
    lost_ends: BTreeSet<Date>,
    /// The end of the month of the latest restore.
    restored_until: Date,
    /// How many idempotency keys were used.
    ids: usize,
    findings: Findings,
    story: Vec<String>,
}

impl Year {
    fn play(&mut self, step: Step) {
        // Steps lie on the very second of a boundary. That works while the requests of a year take less than a second.
        assert_eq!(self.api.date(), self.ledger.now, "the year has too many requests");
        match step {
            Step::Check(org, amount) => self.ask(org, self.resolve(org, amount), None),
            Step::Reserve { org, amount, ttl } => self.ask(org, self.resolve(org, amount), Some(ttl)),
            Step::Settle { which, percent } => self.settle(which, percent),
            Step::Report { org, amount, when, has_id, naming } => {
                self.report(org, self.resolve(org, amount), self.time(when), has_id, naming);
            }
            Step::ReplayReport(which) => self.replay_report(which),
            Step::Pack(org, amount) => self.sell_pack(org, amount),
            Step::GrantToMonth(org, amount, when) => self.grant_to_month(org, amount, self.time(when)),
            Step::Refund(org, share, when) => self.refund(org, share, self.time(when)),
            Step::RefundPack(org) => self.refund_pack(org),
            Step::ReplayAdjustment => self.replay_adjustment(),
            Step::Subscribe(org, plan) => self.subscribe(org, plan),
            Step::Deal(org, limit) => self.deal(org, limit.map(|limit| OwnAllowance { limit, expires: NEVER })),
            Step::Trial { org, limit, seconds } => {
                self.deal(org, Some(OwnAllowance { limit, expires: self.ledger.now + seconds }));
            }
            Step::RenameMonth => self.rename_month(),
            Step::RenamePacks => self.rename_packs(),
            Step::Backup => self.back_up(),
            Step::Restore => self.restore(),
            Step::EditGrace(grace) => self.edit_grace(grace),
            Step::Wait(seconds) => self.wait_until((self.ledger.now + seconds).min(self.ledger.month_end - 1)),
            Step::WaitMonths(0) => {}
            Step::WaitMonths(months) => {
                self.wait_until(self.ledger.offer.cycle.month_start(self.ledger.now, months) + 9 * DAY);
            }
            Step::WaitForMonthEnd(late) => self.wait_until(self.ledger.month_end + late),
            Step::WaitForClosing(late) => {
                self.wait_until(self.ledger.closing(self.ledger.offer.monthly, self.ledger.month_start) + late);
            }
            Step::Export => self.export(),
        }
    }

    fn note(&mut self, line: &str) {
        self.story.push(format!("{}  {line}", calendar::format(self.ledger.now)));
    }

    fn new_id(&mut self) -> String {
        self.ids += 1;
        format!("id-{}", self.ids)
    }

    /// Stops where an expired reservation becomes used. A real leader writes a log entry then, and the driver's does not.
    fn wait_until(&mut self, date: Date) {
        while date > self.ledger.now {
            let ends = self.ledger.reservations.iter().map(|held| held.expires + MINUTE + MARGIN);
            self.pass_until(ends.fold(date, Date::min));
            self.audit_rows(None);
        }
    }

    /// Waits a little longer if a reservation has just expired, and can still be settled for a minute.
    fn pass_until(&mut self, mut date: Date) {
        let unclear = self.ledger.reservations.iter().map(|held| held.expires - MARGIN..held.expires + MINUTE + MARGIN);
        while let Some(range) = unclear.clone().find(|range| range.contains(&date)) {
            date = range.end;
        }
        if date > self.ledger.now {
            self.api.wait_until(date);
            self.ledger.pass(self.ledger.now, date);
            self.note("time has passed");
        }
    }
}
