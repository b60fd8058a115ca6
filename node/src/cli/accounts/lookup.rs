//! Reads the periods of one client, which may have several pages, and says what its accounts remember.

use std::fmt::Write as _;

use quorate_api::accounts::{PAGE_MAX, PeriodAnswer, PeriodList};

use super::completeness::Completeness;
use super::overflows::Overflows;
use super::request::{self, ApiPath};
use crate::cli::admin_client::Server;
use crate::cli::output::escaped;
use crate::cli::{Failure, client_name};

/// Every period has ended after this, if it has ended.
pub(super) const EPOCH: &str = "1970-01-01T00:00:00Z";

pub(super) struct ClientPeriods {
    /// By limit, the newest first.
    pub periods: Vec<PeriodAnswer>,
    pub completeness: Completeness,
    /// Whether there are more than were read.
    pub is_cut: bool,
}

impl ClientPeriods {
    /// Follows the pages of a list until it has about [`PAGE_MAX`] periods. Retired ones may follow an empty page.
    pub async fn read(server: &Server, path: &ApiPath) -> Result<Self, Failure> {
        let first: PeriodList = request::list(server, path).await?;
        let mut completeness = Completeness::of_page(&first);
        let mut periods = first.periods;
        let mut next = first.next;
        while let Some(after) = next.take_if(|_| periods.len() < PAGE_MAX) {
            let page: PeriodList = request::list(server, &path.clone().with("after", after)).await?;
            completeness.add_page(&page);
            periods.extend(page.periods);
            next = page.next;
        }
        sort(&mut periods);
        Ok(Self { periods, completeness, is_cut: next.is_some() })
    }

    /// The open periods of `path`, and the ended ones too.
    pub async fn read_with_ended(server: &Server, path: &ApiPath) -> Result<Self, Failure> {
        let mut all = Self::read(server, path).await?;
        let ended = Self::read(server, &path.clone().with("endedAfter", EPOCH)).await?;
        // A period that has ended between the two requests is in both answers.
        all.periods.retain(|open| !ended.periods.iter().any(|it| is_same_period(it, open)));
        all.periods.extend(ended.periods);
        all.is_cut |= ended.is_cut;
        sort(&mut all.periods);
        Ok(all)
    }

    /// Follows their table.
    pub fn more(&self) -> &'static str {
        if self.is_cut { "… and more retired periods; -o csv shows all\n" } else { "" }
    }

    /// A line for the newest period of each limit that has remembered keys or an override, or that is used up.
    pub fn plans(&self, overflows: &Overflows) -> String {
        let mut newest: Vec<_> = self.periods.iter().filter(|period| !period.retired).collect();
        newest.dedup_by(|older, newer| older.name == newer.name);
        let mut text = String::new();
        for period in &newest {
            let facts = [
                overflows.used_up(period, &newest),
                period
                    .keys
                    .as_ref()
                    .filter(|keys| !keys.is_empty())
                    .map(|keys| format!("last sent {}", client_name(keys))),
                period.overridden.as_ref().map(|name| format!("override {name}")),
            ];
            let facts: Vec<_> = facts.into_iter().flatten().collect();
            if !facts.is_empty() {
                let _ = writeln!(text, "{}", escaped(&format!("{}: {}", period.name, facts.join("; "))));
            }
        }
        if text.is_empty() { text } else { format!("\n{text}") }
    }
}

fn sort(periods: &mut [PeriodAnswer]) {
    periods.sort_by(|one, other| (&one.name, &other.start).cmp(&(&other.name, &one.start)));
}

/// A retired period may have the name and the start of another.
fn is_same_period(one: &PeriodAnswer, other: &PeriodAnswer) -> bool {
    (&one.client, &one.name, &one.unit, &one.start, one.retired)
        == (&other.client, &other.name, &other.unit, &other.start, other.retired)
}
