//! The report for a person who has to choose a limit.

use std::fmt::Write as _;

use quorate_api::Duration;
use quorate_limits::{Algorithm, Limit};

use super::report::{LimitSummary, Percentiles, Report};
use super::tally::Tally;
use super::timeline::bars;
use super::warnings::unlogged_amount;
use crate::cli::columns::columns;
use crate::cli::count;
use crate::cli::output::escaped;

/// From this limit on, a sliding window merges hits into bins, and may count 1/64 of its limit for too long.
const BINNED_FROM: u32 = 128;

pub(super) fn render(report: &Report<'_>, tally: &Tally<'_>) -> String {
    let mut paragraphs = vec![totals(report, tally)];
    for summary in &report.limits {
        let title = format!("{}, limit {}: {}", summary.policy, summary.name, terms(summary.limit));
        paragraphs.push(format!("{}\n  {}\n", escaped(&title), escaped(&effect(summary))));
        if summary.denied > 0 {
            paragraphs.push(over_time(summary, tally));
            paragraphs.push(most_denied(summary, tally));
        }
        let peak = summary.peak.filter(|_| summary.clients > 0 && summary.limit.unit.is_none());
        paragraphs.extend(peak.map(|peak| advice(summary, peak)));
    }
    paragraphs.join("\n")
}

fn totals(report: &Report<'_>, tally: &Tally<'_>) -> String {
    let share = |label: &str, part: usize, note: &str| {
        indented([label, &part.to_string(), &percent(part, report.requests), note])
    };
    let mut rows = vec![share("admitted", report.admitted, ""), share("denied", report.denied, "")];
    if report.unmatched > 0 {
        rows.push(share("unmatched", report.unmatched, "admitted, because no policy applies"));
    }
    if report.unreadable > 0 {
        rows.push(indented(["unreadable", &report.unreadable.to_string(), "", "not counted as requests"]));
    }
    let requests = count(report.requests, "request", "requests");
    format!("{requests} from {} to {}\n{}", tally.traffic.first_date(), tally.traffic.last_date(), columns(&rows))
}

/// As in `100 per 1m, burst 20`.
fn terms(limit: &Limit) -> String {
    let mut text = limit.limit.to_string();
    text.extend(unlogged_amount(limit).map(|unit| format!(" {unit}")));
    let period = match (limit.algorithm, &limit.calendar) {
        (_, Some(calendar)) => format!(" per calendar {:?}", calendar.period).to_lowercase(),
        (Algorithm::Concurrency, _) => String::new(),
        (Algorithm::Balance, _) => " in total".to_owned(),
        (Algorithm::TokenBucket, _) => format!(" per {}, burst {}", span(limit.window_ns), limit.burst),
        _ => format!(" per {}", span(limit.window_ns)),
    };
    text += &period;
    text.extend((limit.block_ns > 0).then(|| format!(", blocks for {}", span(limit.block_ns))));
    text.extend(limit.soft.then_some(", soft"));
    text
}

fn effect(summary: &LimitSummary<'_>) -> String {
    let clients = count(summary.clients, "client", "clients");
    let requests = count(summary.denied, "request", "requests");
    match summary.denied {
        0 if !summary.tally.has_matched => "Matched no request.".to_owned(),
        0 if summary.clients == 0 => "Matched only exempt requests.".to_owned(),
        0 if let Some(unit) = unlogged_amount(summary.limit) => format!("Not tested: a log has no {unit}."),
        _ if summary.tally.policy.count_by.is_empty() => format!("Denied {requests}. All clients share this limit."),
        0 => format!("Denied no request from {clients}."),
        _ => {
            let share = percent(summary.clients_denied, summary.clients);
            format!("Denied {requests} from {} of {clients} ({share}).", summary.clients_denied)
        }
    }
}

fn over_time(summary: &LimitSummary<'_>, tally: &Tally<'_>) -> String {
    let counts = &summary.denials.by_bar;
    // Reversed, to find the first of equal bars.
    let (highest, most) = counts.iter().copied().enumerate().rev().max_by_key(|(_, count)| *count).unwrap_or_default();
    let length = span(tally.timeline.bar_seconds * 1_000_000_000);
    format!(
        "  {}\n  Denials per {length}. The most were {most}, at {}.\n",
        bars(counts),
        tally.timeline.start_of(highest)
    )
}

fn most_denied(summary: &LimitSummary<'_>, tally: &Tally<'_>) -> String {
    let mut rows = vec![indented(["DENIED", "PEAK", "CLIENT"])];
    for client in summary.most_denied(tally.traffic) {
        let peak = client.peak.map_or_else(|| "-".to_owned(), |peak| peak.to_string());
        rows.push(indented([&client.denied.0.to_string(), &peak, &client.name]));
    }
    columns(&rows)
}

fn advice(summary: &LimitSummary<'_>, peak: Percentiles) -> String {
    let limit = summary.limit;
    let window = span(limit.window_ns);
    let setting = if limit.algorithm == Algorithm::TokenBucket { "limit and burst" } else { "limit" };
    let mut text = String::new();
    if summary.tally.policy.count_by.is_empty() {
        let _ = writeln!(text, "  A {setting} of {} per {window} would have spared everybody.", peak.max);
    } else {
        let _ = writeln!(text, "  A {setting} of {} per {window} would have spared 99 % of the clients.", peak.p99);
        let mut rows = vec![indented(["TO SPARE", "LIMIT", "CLIENTS ABOVE IT"])];
        for (share, peak) in [("99 %", peak.p99), ("99.9 %", peak.p999), ("100 %", peak.max)] {
            rows.push(indented([share, &peak.to_string(), &summary.clients_above(peak).to_string()]));
        }
        text += &columns(&rows);
    }
    if limit.algorithm == Algorithm::SlidingWindow && peak.max >= BINNED_FROM {
        let _ = writeln!(text, "  Add 2 % to a limit of {BINNED_FROM} or more: a sliding window may deny that early.");
    }
    text
}

/// A row of [`columns`] that begins with two spaces.
fn indented<const CELLS: usize>(cells: [&str; CELLS]) -> Vec<String> {
    std::iter::once("").chain(cells).map(str::to_owned).collect()
}

/// Only none is 0 %, and only all is 100 %.
fn percent(part: usize, whole: usize) -> String {
    let hundredths = (part * 10_000 + whole / 2) / whole.max(1);
    let hundredths = if part == 0 || part == whole { hundredths } else { hundredths.clamp(1, 9999) };
    format!("{}.{:02} %", hundredths / 100, hundredths % 100)
}

fn span(ns: u64) -> String {
    const DAY_NS: u64 = 86_400 * 1_000_000_000;
    match Duration::from_nanos(ns) {
        Some(duration) if ns <= DAY_NS || !ns.is_multiple_of(DAY_NS) => duration.to_string(),
        _ => format!("{}d", ns / DAY_NS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_hides_no_denial() {
        let shares = [0, 1, 666_666, 999_999, 1_000_000].map(|part| percent(part, 1_000_000));
        assert_eq!(shares, ["0.00 %", "0.01 %", "66.67 %", "99.99 %", "100.00 %"]);
    }
}
