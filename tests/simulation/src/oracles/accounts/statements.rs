//! Checks that a list which calls itself complete has the same rows on every node, and at every later time.

use quorate_limits::{AccountPeriod, Date};

use super::client_of;

/// The complete statement with the latest end. All begin with the first period.
#[derive(Default)]
pub(super) struct ObservedStatements {
    by: Date,
    rows: Vec<AccountPeriod>,
}

fn ended_by(rows: &[AccountPeriod], by: Date) -> Vec<AccountPeriod> {
    let mut rows: Vec<_> = rows.iter().filter(|row| row.end.is_some_and(|end| end <= by)).cloned().collect();
    rows.sort_by(|a, b| (a.end, client_of(a), &a.name).cmp(&(b.end, client_of(b), &b.name)));
    rows
}

impl ObservedStatements {
    /// `periods` are those of all clients. Returns how many of them the statement has.
    pub fn complete(&mut self, by: Date, periods: &[AccountPeriod]) -> Result<usize, String> {
        let rows = ended_by(periods, by);
        if let Some(row) = rows.iter().find(|row| !row.is_final) {
            return Err(format!("a complete statement has a period that is not final: {row:?}"));
        }
        let (count, both) = (rows.len(), by.min(self.by));
        let (first, now) = (ended_by(&self.rows, both), ended_by(&rows, both));
        if first != now {
            return Err(format!("a complete statement has changed from {first:?} to {now:?}"));
        }
        if by > self.by {
            *self = Self { by, rows };
        }
        Ok(count)
    }
}
