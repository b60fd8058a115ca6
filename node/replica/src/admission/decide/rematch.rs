//! Matches requests, and learns from outcomes how to match them again.

use std::sync::Arc;

use quorate_limits::{Charge, Date, Matched, OtherCalendars, Outcome, Request, Resolved, Rules};
use quorate_node_platform::Platform;

use crate::admission::{Limiter, TimeSlice, UnavailableReason};

/// A request with more descriptors is matched in steps, between which other requests can run.
pub(super) const DESCRIPTORS_AT_ONCE: usize = 4;

/// What matching a descriptor counts in a [`TimeSlice`]. It takes long if there are many policies or long lists.
const MATCH_STEPS: usize = 4;

/// What the cluster has said about earlier matches of the same requests.
#[derive(Default)]
pub(super) struct Corrections {
    /// The date of the log, which this node has estimated wrongly.
    date: Option<Date>,
    /// A revision of the overrides from after the requests arrived. Later ones need not apply to them.
    overrides: Option<u64>,
    /// Those whose periods reports or adjustments must bring.
    calendars: Option<OtherCalendars>,
    /// Why the next match needs newer rules: the reason to report if none come.
    pub awaits: Option<UnavailableReason>,
    /// Whether a request must be matched again.
    pub is_outdated: bool,
}

impl Corrections {
    pub fn date(&self) -> Option<Date> {
        self.date
    }

    /// Adds the periods of other calendars. Lets apply accept the charge whatever overrides were written since, once it is matched
    /// against recent enough ones.
    pub fn correct(&self, charge: &mut Charge) {
        if let Some(calendars) = &self.calendars {
            calendars.resolve(charge);
        }
        let is_recent_enough = self.overrides.is_some();
        #[cfg(feature = "testing")]
        let is_recent_enough = is_recent_enough || crate::bugs::active(crate::bugs::Bug::StaleOverrideMatch);
        if is_recent_enough {
            charge.resolved.overrides_revision = Resolved::RECENT_ENOUGH;
        }
    }

    pub fn note(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Rematch => self.awaits = Some(UnavailableReason::Deadline),
            Outcome::OtherDate(None) => self.awaits = Some(UnavailableReason::NoDate),
            Outcome::OtherDate(date) => self.date = *date,
            Outcome::OverridesChanged { revision } => self.overrides = Some(*revision),
            Outcome::OtherCalendars(calendars) => self.calendars.get_or_insert_default().merge(calendars),
            _ => return,
        }
        self.is_outdated = true;
    }
}

impl<P: Platform> Limiter<P> {
    /// Matches a request by this node's own estimate of the date.
    pub(super) fn matched(&self, rules: &Rules, request: &Request) -> Matched {
        let mut matched = rules.match_request(request);
        self.resolve(rules, &mut matched, &Corrections::default());
        matched
    }

    /// Adds the periods to a match, and what the cluster has said about earlier ones.
    pub(super) fn resolve(&self, rules: &Rules, matched: &mut Matched, corrections: &Corrections) {
        if matched.needs_date
            && let Some(date) = corrections.date.or_else(|| rules.date(self.consensus.clock().now()))
        {
            rules.resolve_periods(matched, date);
        }
        matched.charges.iter_mut().for_each(|charge| corrections.correct(charge));
    }

    /// Waits for the rules of the next match. The log is ahead of this node, or was when the commands were evaluated.
    pub(super) async fn corrected_rules(&self, rules: &Arc<Rules>, corrections: &Corrections) -> Arc<Rules> {
        if corrections.awaits.is_some() {
            self.consensus.state().rules_other_than(rules).await;
        }
        self.rules_with_overrides(corrections.overrides.unwrap_or(0)).await
    }
}

/// Like [`Rules::match_into`], but yields whenever the slice is over.
pub(super) async fn match_yielding<P: Platform>(
    rules: &Rules,
    request: &Request,
    matched: &mut Matched,
    slice: &mut TimeSlice<P>,
) {
    if request.descriptors.len() <= DESCRIPTORS_AT_ONCE {
        if slice.is_due_after(request.descriptors.len() * MATCH_STEPS) {
            slice.yield_if_over().await;
        }
        return rules.match_into(request, matched);
    }
    slice.yield_if_over().await;
    for step in rules.match_in_steps(request) {
        match step {
            Some(all) => *matched = all,
            None => slice.yield_if_over().await,
        }
    }
}
