//! Compares the periods of a list with each other, and with those of all earlier lists from any node.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{AccountPeriod, Date};

use super::Moment;

#[derive(Default)]
struct SeenAccount {
    /// The start and the end of each period that was ever listed. A `Balance` never ends.
    spans: BTreeSet<(Date, Date)>,
    /// Each final period, with the moment at which it was first read.
    finals: Vec<(AccountPeriod, Moment)>,
}

/// By client and limit.
#[derive(Default)]
pub(super) struct ObservedPeriods(BTreeMap<(String, usize), SeenAccount>);

fn span(period: &AccountPeriod) -> (Date, Date) {
    (period.start, period.end.unwrap_or(Date(u64::MAX)))
}

impl ObservedPeriods {
    pub fn final_count(&self) -> u64 {
        self.0.values().map(|account| account.finals.len() as u64).sum()
    }

    /// Checks all periods of one account, from a reading between these moments.
    pub fn listed(
        &mut self,
        (client, limit): (&str, usize),
        periods: &[&AccountPeriod],
        (began, ended): (Moment, Moment),
    ) -> Result<(), String> {
        let seen = self.0.entry((client.to_owned(), limit)).or_default();
        let spans: BTreeSet<_> = periods.iter().map(|period| span(period)).collect();
        if spans.len() < periods.len() {
            return Err(format!("a period is listed twice: {periods:?}"));
        }
        seen.spans.extend(spans);
        if let Some(pair) = seen.spans.iter().zip(seen.spans.iter().skip(1)).find(|(first, next)| next.0 < first.1) {
            return Err(format!("two periods overlap: {pair:?}"));
        }
        for (first, read_at) in &seen.finals {
            let now = periods.iter().copied().find(|period| period.end == first.end);
            // A reading that began earlier may show the period before it became final.
            if now != Some(first) && (*read_at <= began || now.is_some_and(|period| period.is_final)) {
                return Err(format!("a final period has changed from {first:?} to {now:?}"));
            }
        }
        for period in periods.iter().copied().filter(|period| period.is_final) {
            if period.reserved > 0 || period.end.is_none() {
                return Err(format!("a period is final although it can change: {period:?}"));
            }
            if seen.finals.iter().all(|(first, _)| first != period) {
                seen.finals.push((period.clone(), ended));
            }
        }
        Ok(())
    }
}
