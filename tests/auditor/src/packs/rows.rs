//! Reads the accounts, and compares them with the ledger and with what they showed before.

use std::collections::BTreeMap;

use super::Year;
use super::ledger::RowKey;
use super::month::{Month, Payment, audit_change};
use super::offer::{MONTHLY_NAMES, PACKS_NAMES};
use crate::api::{ACCOUNTS, Row, Span, Statement, describe};
use crate::calendar::{self, Date, NEVER};
use crate::ledger::{ORGS, Org};
use crate::sentences::Sentence;

/// None is marked as retired, because that is about the limit today and not about the period.
pub type Rows = BTreeMap<RowKey, Row>;

fn key_of(row: &Row) -> RowKey {
    let org = ORGS.into_iter().find(|org| *org == row.org).unwrap();
    let name = MONTHLY_NAMES.into_iter().chain(PACKS_NAMES).find(|name| *name == row.name).unwrap();
    RowKey { org, end: row.end, name }
}

/// Describes a row that differs, among those that end by this date.
fn difference(before: &Rows, after: &Rows, by: Date) -> Option<String> {
    let key = before.keys().chain(after.keys()).find(|key| key.end <= by && before.get(key) != after.get(key))?;
    Some(format!("it was {}, and is {}", describe(before.get(key)), describe(after.get(key))))
}

impl Year {
    pub(super) fn has_account(&self, org: Org) -> bool {
        self.rows.keys().any(|key| key.org == org)
    }

    /// What the rows leave of the month, and of the credit.
    pub(super) fn shown_as_left(&self, org: Org) -> (i64, i64) {
        let left = |key, unless_listed| self.rows.get(&key).map_or(unless_listed, Row::left).max(0);
        let allowance = self.ledger.customers[org].allowance_at(self.ledger.now);
        let balance = self.ledger.balance_key(org);
        (left(self.ledger.month_key(org, None), allowance), left(balance, self.ledger.bought(balance)))
    }

    /// The same as [`Self::audit_rows`], after a request that was refused or repeated.
    pub(super) fn audit_unchanged(&mut self, time: Option<Date>) {
        let before = self.audit_rows(time);
        let change = difference(&before, &self.rows, NEVER);
        self.findings.require(Sentence::RefusalChangesNothing, change.is_none(), || change.unwrap());
    }

    /// Reads the rows that can still change, and those since the `time` of a request. Returns the rows from before.
    pub(super) fn audit_rows(&mut self, time: Option<Date>) -> Rows {
        let after = time.unwrap_or(NEVER).clamp(self.first_start, self.ledger.invoiced_until);
        let span = Span { after, by: self.ledger.month_start, name: None };
        let before = self.rows.clone();
        let mut statement = (span.after < span.by).then(|| self.api.statement(&span));
        let ended = statement.iter_mut().flat_map(|statement| statement.rows.drain(..));
        self.rows.retain(|key, _| key.end <= span.after);
        for row in ended.chain(self.api.open_rows("")) {
            self.add_row(row);
        }
        for org in ORGS {
            self.audit_existence(org);
        }
        self.audit_months(&before);
        for org in ORGS {
            self.audit_credit(org);
            self.audit_debt(org, &before);
        }
        for month in self.ledger.months.values_mut() {
            month.was_open_at_settlement = false;
        }
        let change = difference(&before, &self.rows, self.ledger.invoiced_until);
        self.findings.require(Sentence::CompleteNeverChanges, change.is_none(), || change.unwrap());
        if let Some(statement) = statement {
            self.audit_verdict(&span, &statement);
        }
        before
    }

    fn add_row(&mut self, row: Row) {
        let key = key_of(&row);
        let is_marked = row.retired != self.ledger.offer.has(key.name);
        self.findings.require(Sentence::RetiredIsMarked, is_marked, || row.json.to_string());
        let twin = self.rows.insert(key, row.without_retired());
        self.findings.require(Sentence::BilledOnce, twin.is_none(), || format!("twice: {}", describe(twin.as_ref())));
    }

    fn audit_existence(&mut self, org: Org) {
        let is_listed = self.has_account(org);
        let open = self.ledger.month_key(org, None);
        // A pack or a new plan creates the accounts of both limits.
        if self.rows.contains_key(&open) && !self.ledger.months.keys().any(|it| it.org == org && it.name == open.name) {
            self.ledger.book(open);
        }
        let mut months = self.ledger.months.keys().filter(|key| key.org == org);
        let Some(first) = months.next() else { return };
        let customer = &self.ledger.customers[org];
        if customer.is_established || customer.needs_account || self.ledger.reserved_by(org) > 0 {
            self.findings.require(Sentence::OnlyUnusedAccountsGo, is_listed, || format!("{org} has no row"));
        } else if is_listed {
            // One month can become final while another has a reservation, and a final row stays.
            let has_final_row = months.next().is_some() && self.rows.values().any(|row| row.org == org && row.is_final);
            self.findings.require(Sentence::OnlyUnusedAccountsGo, has_final_row, || describe(self.rows.get(first)));
        } else {
            self.note(&format!("  {org} has no account any more"));
            self.ledger.forget(org);
        }
    }

    fn audit_credit(&mut self, org: Org) {
        for name in PACKS_NAMES {
            let key = RowKey { org, end: NEVER, name };
            let balance = self.rows.get(&key);
            let bought = self.ledger.bought(key);
            let paid = self.ledger.paid_by(key);
            let left = balance.map_or(self.ledger.offer.starting_credit, |row| row.left() + row.reserved);
            self.findings.require(Sentence::CreditAddsUp, bought == left + paid, || {
                format!("{org} has bought {bought} {name}, its months have drawn {paid}: {}", describe(balance))
            });
        }
        let held = self.ledger.reserved_by(org);
        let shown: i64 = self.rows.values().filter(|row| row.org == org).map(|row| row.reserved).sum();
        self.findings.require(Sentence::BilledOnce, shown == held, || {
            format!("{org} has reserved {held}, but its rows show {shown}")
        });
    }

    fn audit_debt(&mut self, org: Org, before: &Rows) {
        let Self { ledger, findings, rows, .. } = self;
        let is_final = |key: RowKey| rows.get(&key).is_none_or(|row| row.is_final);
        for name in PACKS_NAMES {
            let key = RowKey { org, end: NEVER, name };
            let figures = |rows: &Rows| rows.get(&key).map(|row| (row.used, row.granted));
            if let Some(balance) = rows.get(&key).filter(|_| figures(rows) != figures(before)) {
                ledger.divide_debt(key, balance.overage, is_final);
            }
        }
        let own = || rows.iter().filter(|(key, _)| key.org == org);
        let owed = |key| ledger.months.get(key).map_or(0, |month| month.overdrawn.values().sum());
        let debt: i64 = own().filter(|(key, _)| key.end == NEVER).map(|(_, row)| row.overage).sum();
        let to_invoice: i64 = own().filter(|(_, row)| !row.is_final).map(|(_, row)| row.overdrawn).sum();
        let is_right = to_invoice <= debt && own().all(|(key, row)| row.overdrawn == owed(key));
        findings.require(Sentence::DebtIsInvoicedOnce, is_right, || {
            own().map(|(key, row)| format!("{} is owed: {}", owed(key), row.json)).collect::<Vec<_>>().join(", ")
        });
    }

    fn audit_months(&mut self, before: &Rows) {
        let Self { ledger, findings, rows, .. } = self;
        for (&key, row) in rows.iter().filter(|(key, _)| key.end != NEVER) {
            let earlier = before.get(&key);
            let evidence = || format!("it was {}, and is {}", describe(earlier), row.json);
            let stays = earlier.is_none_or(|earlier| !earlier.is_final || earlier == row);
            findings.require(Sentence::FinalNeverChanges, stays, evidence);
            findings.require(Sentence::GraceIsKept, row.is_final == ledger.is_final(key), evidence);
            if key == ledger.month_key(key.org, None) {
                let plan_limit = ledger.customers[key.org].allowance_at(ledger.now);
                findings.require(Sentence::PlanIsShown, row.plan_limit == plan_limit, evidence);
            }
            audit_change(earlier, row, findings);
            let reserved = ledger.reserved(key);
            let amount = row.drawn - earlier.map_or(0, |earlier| earlier.drawn);
            let mut idle = Month::default();
            let month = ledger.months.get_mut(&key).unwrap_or(&mut idle);
            month.note_payment(Payment { balance: ledger.promises[key.name].balance, amount });
            month.audit(reserved, row, findings);
        }
        for (key, month) in &ledger.months {
            findings.require(Sentence::BilledOnce, rows.contains_key(key), || {
                let end = calendar::format(key.end);
                format!("{} has spent {} of {} until {end}, and has no row", key.org, month.spent, key.name)
            });
        }
    }

    fn audit_verdict(&mut self, span: &Span, statement: &Statement) {
        let Self { ledger, findings, .. } = self;
        let is_held = ledger.reservations.iter().any(|held| held.month.end <= span.by);
        let is_final = !is_held && ledger.promises.keys().all(|name| ledger.closing(name, span.by) <= ledger.now);
        let evidence = || format!("{}: {:?}, lost {:?}", span.query(), statement.pending, statement.lost);
        let is_ready = statement.pending.is_empty();
        findings.require(Sentence::CompleteIsWhole, is_final || !(is_ready || statement.complete), evidence);
        let has_loss = self.lost_ends.range(span.after + 1..=span.by).next().is_some();
        let names_loss = !statement.complete && !statement.lost.is_empty();
        findings.require(Sentence::RestoreIsAdmitted, names_loss || !has_loss, evidence);
        let may_wait = !is_final || ledger.now < ledger.former_grace_until;
        let has_cause = |reason: &String| reason.starts_with("restored") && span.after < self.restored_until;
        let is_fair = statement.lost.iter().all(has_cause) && (is_ready || may_wait);
        let is_consistent = statement.complete == (is_ready && statement.lost.is_empty());
        findings.require(Sentence::QuietMonthIsComplete, is_fair && is_consistent, evidence);
        if is_ready {
            ledger.invoiced_until = span.by;
        }
    }

    pub(super) fn export(&mut self) {
        self.note("export all months");
        self.audit_rows(Some(self.first_start));
        let span = Span { after: self.first_start, by: self.ledger.month_start, name: None };
        let csv = self.api.get(&format!("{ACCOUNTS}?{}&format=csv&columns=all", span.query())).body;
        for (from_the_end, column) in ["overdrawn", "drawn"].into_iter().enumerate() {
            let mut cells = csv.lines().map(|line| line.rsplit(',').nth(from_the_end).unwrap());
            let has_column = cells.next() == Some(column);
            let exported: i64 = cells.map(|cell| cell.parse().unwrap_or(0)).sum();
            let ended = self.rows.values().filter(|row| row.end <= span.by);
            let listed: i64 = ended.filter_map(|row| row.json[column].as_i64()).sum();
            self.findings.require(Sentence::CsvAgrees, has_column && exported == listed, || {
                format!("the JSON has {column} {listed}, and the CSV is {csv}")
            });
        }
    }
}
