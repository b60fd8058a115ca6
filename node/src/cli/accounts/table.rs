//! Periods, adjustments and events as text for people.

use quorate_api::accounts::{AdjustmentAnswer, EventAnswer, PeriodAnswer, ThresholdReached};

use crate::cli::client_name;
use crate::cli::columns::columns;
use crate::cli::output::escaped;

/// `limit + granted`, which is negative if more was taken back than granted.
fn allowance(period: &PeriodAnswer) -> i128 {
    i128::from(period.limit) + i128::from(period.granted)
}

pub(super) fn periods(periods: &[PeriodAnswer]) -> String {
    let head = ["CLIENT", "LIMIT", "USED", "RESERVED", "LEFT", "OF", "%", "UNIT", "END", "NOTE"].map(str::to_owned);
    columns(&[head.to_vec()].into_iter().chain(periods.iter().map(row)).collect::<Vec<_>>())
}

fn row(period: &PeriodAnswer) -> Vec<String> {
    let (allowance, taken) = (allowance(period), i128::from(period.used) + i128::from(period.reserved));
    let notes = [
        (period.overage > 0).then(|| format!("overage {}", period.overage)),
        (period.granted != 0).then(|| format!("granted {}", period.granted)),
        period.is_final.then(|| "final".to_owned()),
    ];
    vec![
        client_name(&period.client),
        period.name.clone(),
        period.used.to_string(),
        period.reserved.to_string(),
        (allowance - taken).max(0).to_string(),
        allowance.to_string(),
        // Rounded down, so that 100 means that nothing is left.
        if allowance > 0 { (taken * 100 / allowance).to_string() } else { "-".to_owned() },
        period.unit.clone().unwrap_or_else(|| "hits".to_owned()),
        period.end.clone().unwrap_or_else(|| "never".to_owned()),
        notes.into_iter().flatten().collect::<Vec<_>>().join("; "),
    ]
}

/// Follows the periods of their client.
pub(super) fn adjustments(adjustments: &[AdjustmentAnswer]) -> String {
    if adjustments.is_empty() {
        return String::new();
    }
    let mut rows = vec![["ADJUSTED", "LIMIT", "CHANGE", "BY", "ID"].map(str::to_owned).to_vec()];
    for AdjustmentAnswer { id, name, grant, used, time, by } in adjustments {
        let change = grant.map(|grant| format!("grant {grant}")).or(used.map(|used| format!("used = {used}")));
        rows.push(vec![time.clone(), name.clone(), change.unwrap_or_default(), by.clone(), id.clone()]);
    }
    format!("\n{}", columns(&rows))
}

/// One line. Events arrive one by one, so they are not aligned.
pub(super) fn event(event: &EventAnswer) -> String {
    let ThresholdReached { policy, period, threshold } = &event.data;
    let (client, unit) = (client_name(&period.client), period.unit.as_deref().unwrap_or("hits"));
    let (time, name, used, allowance) = (&event.time, &period.name, period.used, allowance(period));
    escaped(&format!("{time}  {policy}  {client}  {name} reached {threshold} %: {used} of {allowance} {unit} used"))
        + "\n"
}
