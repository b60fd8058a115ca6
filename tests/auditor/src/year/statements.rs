//! Exports of ended periods.

use serde_json::Value;

use super::Year;
use crate::api::{ACCOUNTS, Row, Span, Statement};
use crate::calendar::{self, DAY, HOUR};
use crate::ledger::{Page, PeriodKey, Stage};
use crate::period::Figures;
use crate::price_list::Meter;
use crate::sentences::Sentence;

const CSV_COLUMNS: [&str; 10] =
    ["name", "unit", "start", "end", "limit", "granted", "used", "reserved", "overage", "final"];

impl Year {
    pub(super) fn export(&mut self, months_ago: i64, only_monthly: bool) {
        let name = only_monthly.then(|| self.ledger.price_list.monthly().to_owned());
        let cycle = self.ledger.price_list.cycle;
        let span = Span { name, ..Span::month(cycle, cycle.month_start(self.ledger.now, -months_ago)) };
        let statement = self.api.statement(&span);
        let verdict = if statement.complete { "complete".to_owned() } else { reasons(&statement) };
        self.note(&format!("export {}: {} rows, {verdict}", span.query(), statement.rows.len()));

        self.audit_verdict(&span, &statement);
        for row in &statement.rows {
            let is_live = self.ledger.price_list.has(&row.name);
            self.findings.require(Sentence::RetiredIsMarked, row.retired != is_live, || {
                format!("{row}, retired {}", row.retired)
            });
            self.audit_ended_row(row, statement.complete);
        }
        if statement.complete && !self.findings.has(Sentence::BilledOnce) {
            self.audit_whole(&span, &statement.rows);
            self.audit_trail(&span, &statement.rows);
            self.audit_unchanging(span, &statement);
        }
    }

    /// Otherwise a node that never says "complete" would pass.
    fn audit_verdict(&mut self, span: &Span, statement: &Statement) {
        let now = self.ledger.now;
        let has_days = span.name.is_none() && self.ledger.price_list.limit(Meter::Daily).is_some();
        // With billing days, a lost period can end on any day of the following month.
        let quiet_from = self.quiet_from + if self.has_billing_days { 32 * DAY } else { 0 };
        let is_kept = !has_days && span.after >= quiet_from && self.keeps_months_after(span);
        let mut held = self.ledger.reservations.iter().flat_map(|reservation| &reservation.made_in);
        // After a leap, a seller accepts to wait for all reservations from that time.
        let may_wait = now < self.leaped_to + DAY + HOUR && !self.ledger.reservations.is_empty();
        let is_open = may_wait || now < span.by || held.any(|&page| self.ledger.pages[page].key.end <= span.by);
        let is_fair = (is_open || statement.pending.is_empty())
            && (!is_kept || statement.lost.is_empty() || self.is_lost_by_estimated_end(span));
        let has_reasons = !statement.pending.is_empty() || !statement.lost.is_empty();
        self.findings.require(Sentence::QuietMonthIsComplete, is_fair && statement.complete != has_reasons, || {
            format!("complete {}, pending {:?}, lost {:?}", statement.complete, statement.pending, statement.lost)
        });
    }

    /// The end of a disturbed month may have been estimated before the clocks went forward, which puts it an hour into the next.
    fn is_lost_by_estimated_end(&mut self, span: &Span) -> bool {
        let month_before = span.after - self.ledger.price_list.cycle.month_start(span.after, -1);
        span.after == self.quiet_from
            && month_before % DAY == DAY - HOUR
            && self.api.statement(&Span { after: span.after + HOUR, ..span.clone() }).lost.is_empty()
    }

    /// Whether the accounts surely keep all monthly periods that have ended since `span` began.
    fn keeps_months_after(&self, span: &Span) -> bool {
        let latest = self.ledger.latest;
        let is_since = |page: &&Page| page.stage == Stage::Ended && page.key.end > span.after;
        let ended = self.ledger.pages.iter().filter(is_since).filter(|page| page.meter == Meter::Monthly);
        let kept = self.ledger.price_list.keep_periods as usize;
        let is_kept = |page: &Page| {
            let alike = ended.clone().filter(|other| other.key.org == page.key.org && other.key.name == page.key.name);
            alike.count() <= kept && (kept > 1 || latest < page.key.end + 27 * DAY)
        };
        // Nobody records that a removed account was the only one with its billing day, so its period still grows too old.
        let mut removed =
            self.ledger.pages.iter().filter(|it| it.stage == Stage::Deleted && it.meter == Meter::Monthly);
        let is_too_old = |page: &Page| kept == 1 && page.key.end > span.after && latest >= page.key.end + 31 * DAY;
        latest < span.by + 27 * DAY && ended.clone().all(is_kept) && !removed.any(is_too_old)
    }

    fn audit_ended_row(&mut self, row: &Row, complete: bool) {
        let page = self.ledger.find(row).map(|page| &self.ledger.pages[page]);
        let noted = page.map_or_default(|page| page.period.figures);
        let is_right = Figures::of(row) == noted;
        self.findings.require(Sentence::BilledOnce, is_right, || {
            format!("{row} until {}, but the ledger has {noted:?}", row.json["end"])
        });
        if let Some(Page { period, .. }) = page.filter(|_| is_right) {
            period.audit_row(row, &mut self.findings);
            // After a step back of the date, the ledger has two unused periods with one end.
            if complete || period.is_used {
                period.audit_plan(row, true, &mut self.findings);
            }
        }
    }

    fn audit_whole(&mut self, span: &Span, rows: &[Row]) {
        let is_final = span.by <= self.ledger.latest && rows.iter().all(|row| row.is_final);
        self.findings.require(Sentence::CompleteIsWhole, is_final, || "it can still change".to_owned());

        let noted = self.ledger.billed().map(|page| &page.key);
        let unlisted = noted.filter(|key| !rows.iter().any(|row| key.names(row)));
        let mut missing = unlisted.chain(&self.ledger.deleted).chain(&self.lost_by_restores);
        if let Some(PeriodKey { org, name, end }) = missing.find(|key| span.selects(&key.name, key.end)) {
            self.findings.require(Sentence::CompleteIsWhole, false, || {
                format!("it lacks all or a part of {name} of {org} until {}", calendar::format(*end))
            });
        }
    }

    fn audit_trail(&mut self, span: &Span, rows: &[Row]) {
        if rows.iter().all(|row| row.granted == 0) {
            return;
        }
        let trail = self.api.trail(span);
        for row in rows {
            let is_of_row = |entry: &&Value| ["client", "name", "end"].iter().all(|&key| entry[key] == row.json[key]);
            let traced: i64 = trail.iter().filter(is_of_row).filter_map(|entry| entry["grant"].as_i64()).sum();
            self.findings.require(Sentence::GrantsAreTraced, traced == row.granted, || {
                format!("{row}, but its adjustments add up to {traced}")
            });
        }
    }

    fn audit_unchanging(&mut self, span: Span, statement: &Statement) {
        // `retired` is about the limit today, not about the period.
        let rows: Vec<_> = statement.rows.iter().map(|row| Value::clone(&row.clone().without_retired().json)).collect();
        if let Some(invoiced) = self.invoices.get(&span) {
            self.findings.require(Sentence::CompleteNeverChanges, *invoiced == rows, || {
                format!("it was {}, and is {}", Value::from(invoiced.clone()), Value::from(rows))
            });
        } else {
            if !rows.is_empty() {
                self.audit_csv(&span, &statement.rows);
            }
            self.invoices.insert(span, rows);
        }
    }

    /// Reads the CSV of a complete statement by the positions of its columns, as an import for 0.4.0 may.
    fn audit_csv(&mut self, span: &Span, rows: &[Row]) {
        let csv = self.api.get(&format!("{ACCOUNTS}?{}&format=csv", span.query()));
        let line = |row: &Row| {
            let cells = CSV_COLUMNS.map(|column| row.json[column].to_string().replace('"', "").replace("null", ""));
            format!("{},{}", row.org, cells.join(","))
        };
        let mut expected: Vec<_> = rows.iter().map(line).collect();
        expected.sort();
        expected.insert(0, format!("client.org,{}", CSV_COLUMNS.join(",")));
        let mut lines: Vec<_> = csv.body.lines().collect();
        lines[1..].sort_unstable();
        let is_complete = csv.headers.get("quorate-complete").is_none_or(|complete| complete == "true");
        self.findings.require(Sentence::CsvAgrees, lines == expected && is_complete, || {
            format!("{:?} and {lines:?}, instead of {expected:?}", csv.headers)
        });
    }
}

/// Such as `not_final, dropped`.
fn reasons(statement: &Statement) -> String {
    let sentences = statement.pending.iter().chain(&statement.lost);
    sentences.filter_map(|sentence| sentence.split(':').next()).collect::<Vec<_>>().join(", ")
}
