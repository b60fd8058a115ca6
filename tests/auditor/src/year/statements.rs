//! Exports of ended periods.

use serde_json::Value;

use super::Year;
use crate::api::{ACCOUNTS, Row, Span, Statement};
use crate::calendar::{self, DAY};
use crate::ledger::PeriodKey;
use crate::period::Figures;
use crate::price_list::Meter;
use crate::sentences::Sentence;

const CSV_COLUMNS: [&str; 10] =
    ["name", "unit", "start", "end", "limit", "granted", "used", "reserved", "overage", "final"];

impl Year {
    pub(super) fn export(&mut self, months_ago: i64, only_monthly: bool) {
        let name = only_monthly.then(|| self.ledger.price_list.monthly().to_owned());
        let span = Span { name, ..Span::month(calendar::month_start(self.ledger.now, -months_ago)) };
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
        let is_kept = !has_days && span.after >= self.quiet_from && now < span.by + 27 * DAY;
        let mut held = self.ledger.reservations.iter().flat_map(|reservation| &reservation.held);
        let is_open = now < span.by || held.any(|held| held.period.end <= span.by);
        let is_fair = (is_open || statement.pending.is_empty()) && (!is_kept || statement.lost.is_empty());
        let has_reasons = !statement.pending.is_empty() || !statement.lost.is_empty();
        self.findings.require(Sentence::QuietMonthIsComplete, is_fair && statement.complete != has_reasons, || {
            format!("complete {}, pending {:?}, lost {:?}", statement.complete, statement.pending, statement.lost)
        });
    }

    fn audit_ended_row(&mut self, row: &Row, complete: bool) {
        let period = self.ledger.periods.get(&PeriodKey::of(row));
        let noted = period.map(|period| period.figures).unwrap_or_default();
        let is_right = Figures::of(row) == noted;
        self.findings.require(Sentence::BilledOnce, is_right, || {
            format!("{row} until {}, but the ledger has {noted:?}", row.json["end"])
        });
        if let Some(period) = period.filter(|_| is_right) {
            period.audit_row(row, &mut self.findings);
            // A restored cluster has missed the expiries between its backup and the end of the period.
            if complete || self.saved.is_none() {
                period.audit_plan(row, &mut self.findings);
            }
        }
    }

    fn audit_whole(&mut self, span: &Span, rows: &[Row]) {
        let is_final = span.by <= self.ledger.now && rows.iter().all(|row| row.is_final);
        self.findings.require(Sentence::CompleteIsWhole, is_final, || "it can still change".to_owned());

        let noted = self.ledger.periods.iter().filter(|(_, period)| !period.figures.are_zero()).map(|(key, _)| key);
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
        let without_retired = |row: &Row| {
            let mut json = row.json.clone();
            json.as_object_mut().unwrap().remove("retired");
            json
        };
        let rows: Vec<_> = statement.rows.iter().map(without_retired).collect();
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
            let cells = CSV_COLUMNS.map(|column| row.json[column].to_string().replace('"', ""));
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
