//! Periods, adjustments and events as text for people.

use quorate_api::accounts::{AdjustmentAnswer, EventAnswer, FiguresAnswer, PeriodAnswer, ThresholdReached};

use super::amounts::{allowance, left};
use super::overflows::Overflows;
use crate::cli::client_name;
use crate::cli::columns::columns;
use crate::cli::output::escaped;

const PERIOD_HEAD: [&str; 11] =
    ["CLIENT", "LIMIT", "USED", "DRAWN", "RESERVED", "LEFT", "OF", "%", "UNIT", "END", "NOTE"];

pub(super) fn periods(periods: &[PeriodAnswer], overflows: &Overflows) -> String {
    let has_drawn = periods.iter().any(|period| period.drawn.is_some());
    let shown = |row: Vec<String>| {
        row.into_iter()
            .zip(PERIOD_HEAD)
            .filter(|(_, head)| has_drawn || *head != "DRAWN")
            .map(|(cell, _)| cell)
            .collect()
    };
    let rows = [PERIOD_HEAD.map(str::to_owned).to_vec()].into_iter().chain(periods.iter().map(|it| row(it, overflows)));
    columns(&rows.map(shown).collect::<Vec<_>>())
}

fn row(period: &PeriodAnswer, overflows: &Overflows) -> Vec<String> {
    let allowance = allowance(period);
    let taken = i128::from(period.used) + i128::from(period.reserved);
    let notes = [
        overflows.note(period),
        (period.overage > 0).then(|| format!("overage {}", period.overage)),
        period.overdrawn.filter(|amount| *amount > 0).map(|amount| format!("overdrawn {amount}")),
        (period.granted != 0).then(|| format!("granted {}", period.granted)),
        period.plan_limit.filter(|plan| *plan != period.limit).map(|plan| format!("plan's limit {plan}")),
        period.is_final.then(|| "final".to_owned()),
        period.retired.then(|| "retired".to_owned()),
    ];
    vec![
        client_name(&period.client),
        period.name.clone(),
        period.used.to_string(),
        period.drawn.map_or_else(|| "-".to_owned(), |drawn| drawn.to_string()),
        period.reserved.to_string(),
        left(period).to_string(),
        allowance.to_string(),
        // Rounded down, so that 100 means that nothing is left.
        if allowance > 0 { (taken * 100 / allowance).to_string() } else { "-".to_owned() },
        period.unit.clone().unwrap_or_else(|| "hits".to_owned()),
        period.end.clone().unwrap_or_else(|| "never".to_owned()),
        notes.into_iter().flatten().collect::<Vec<_>>().join("; "),
    ]
}

/// The figures of a period before an adjustment.
pub(super) fn figures(figures: &FiguresAnswer) -> String {
    let FiguresAnswer { limit, granted, used, drawn, reserved, .. } = figures;
    let reserved = if *reserved > 0 { format!(" and reserved {reserved}") } else { String::new() };
    let drawn = drawn.filter(|drawn| *drawn > 0).map_or_default(|drawn| format!(", drawn {drawn}"));
    format!("used {used}{reserved} of {}{drawn}", i128::from(*limit) + i128::from(*granted))
}

const ADJUSTMENT_HEAD: [&str; 7] = ["ADJUSTED", "LIMIT", "CHANGE", "BEFORE", "END", "BY", "ID"];

/// Follows the periods of their client.
pub(super) fn adjustments(adjustments: &[AdjustmentAnswer]) -> String {
    if adjustments.is_empty() {
        return String::new();
    }
    let mut rows = vec![ADJUSTMENT_HEAD.map(str::to_owned).to_vec()];
    rows.extend(adjustments.iter().map(adjustment_row));
    format!("\n{}", columns(&rows))
}

/// With a column for the client.
pub(super) fn adjustments_of_clients(adjustments: &[AdjustmentAnswer]) -> String {
    let mut rows = vec![["CLIENT"].into_iter().chain(ADJUSTMENT_HEAD).map(str::to_owned).collect::<Vec<_>>()];
    for adjustment in adjustments {
        let client = adjustment.client.as_ref().map_or_else(|| "(deleted)".to_owned(), client_name);
        rows.push([client].into_iter().chain(adjustment_row(adjustment)).collect());
    }
    columns(&rows)
}

fn adjustment_row(adjustment: &AdjustmentAnswer) -> Vec<String> {
    let AdjustmentAnswer { id, name, grant, used, refund, time, by, note, before, start, end, .. } = adjustment;
    let change = grant.map(|grant| format!("grant {grant}")).or(refund.map(|refund| format!("refund {refund}")));
    let change = change.or(used.map(|used| format!("used = {used}")));
    vec![
        time.clone(),
        name.clone(),
        change.unwrap_or_default(),
        before.as_ref().map_or_else(|| "-".to_owned(), figures),
        end.as_deref().unwrap_or(if start.is_some() { "never" } else { "-" }).to_owned(),
        by.clone(),
        // Only the last column is never cut, and both may be long.
        note.as_ref().map_or_else(|| id.clone(), |note| format!("{id}  note: {note}")),
    ]
}

/// One line. Events arrive one by one, so they are not aligned.
pub(super) fn event(event: &EventAnswer) -> String {
    let ThresholdReached { policy, period, threshold, denied, cut_off } = &event.data;
    let client = client_name(&period.client);
    let unit = period.unit.as_deref().unwrap_or("hits");
    let time = &event.time;
    let name = &period.name;
    let used = period.used;
    let allowance = allowance(period);
    let what = if *denied {
        "denied a request".to_owned()
    } else if allowance <= 0 {
        "is overdrawn".to_owned()
    } else {
        format!("reached {threshold} %")
    };
    let drawn = period.drawn.map_or_default(|drawn| format!(", and {drawn} drawn from credit"));
    let effect = match cut_off {
        Some(true) => "; cut off",
        Some(false) if *threshold >= 100 => "; not cut off",
        _ => "",
    };
    let figures = format!("{used} of {allowance} {unit} used{drawn}");
    escaped(&format!("{time}  {policy}  {client}  {name} {what}: {figures}{effect}")) + "\n"
}
