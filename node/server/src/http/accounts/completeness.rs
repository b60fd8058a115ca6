//! Says why a list of ended periods is not complete: in sentences for people, and in headers for scripts that read CSV.

use axum::body::Body;
use axum::http::{HeaderValue, Response};
use quorate_api::accounts::{COMPLETE_HEADER, LOST_HEADER, PENDING_HEADER};
use quorate_limits::{Completeness, Lost, Pending};

struct Reason {
    /// Programs rely on it.
    name: &'static str,
    text: &'static str,
}

impl Reason {
    fn sentence(&self) -> String {
        format!("{}: {}", self.name, self.text)
    }
}

impl From<Pending> for Reason {
    fn from(pending: Pending) -> Self {
        let (name, text) = match pending {
            Pending::NotEnded => (
                "not_ended",
                "the span ends after the cluster's date, so more periods can follow; ask again after endedBy",
            ),
            Pending::NotFinal => (
                "not_final",
                "a period in the span has a reservation that can still be settled, or the cluster is still checking its accounts after an upgrade; ask again later",
            ),
        };
        Self { name, text }
    }
}

impl From<Lost> for Reason {
    fn from(lost: Lost) -> Self {
        let (name, text) = match lost {
            Lost::Dropped => (
                "dropped",
                "periods that ended in the span are no longer kept; export earlier, or raise keepPeriods for the future",
            ),
            Lost::Deleted => (
                "deleted",
                "a client with a period in the span was deleted; the log of the node that deleted it has its figures",
            ),
            Lost::Restored => (
                "restored",
                "the cluster was restored, and lacks what was used after the backup; compare with your own records",
            ),
            Lost::DateSetBack => (
                "date_set_back",
                "the cluster's date went back by more than a day, so periods in the span may have moved; compare with earlier exports",
            ),
            Lost::Unnamed => (
                "unnamed",
                "some use was counted while the policy had no accounts, and has no row; compare with your own records",
            ),
        };
        Self { name, text }
    }
}

fn reasons(causes: &[impl Into<Reason> + Copy]) -> impl Iterator<Item = Reason> {
    causes.iter().map(|cause| (*cause).into())
}

pub(super) fn pending_sentences(verdict: &Completeness) -> Vec<String> {
    reasons(&verdict.pending).map(|reason| reason.sentence()).collect()
}

pub(super) fn lost_sentences(verdict: &Completeness) -> Vec<String> {
    reasons(&verdict.lost).map(|reason| reason.sentence()).collect()
}

/// Adds the reasons of a later page of the same list.
pub(super) fn add(verdict: &mut Completeness, later: Completeness) {
    verdict.pending.extend(later.pending);
    verdict.pending.sort_unstable();
    verdict.pending.dedup();
    verdict.lost.extend(later.lost);
    verdict.lost.sort_unstable();
    verdict.lost.dedup();
}

pub(super) fn with_headers(mut response: Response<Body>, verdict: Option<&Completeness>) -> Response<Body> {
    let Some(verdict) = verdict else { return response };
    let pending: Vec<_> = reasons(&verdict.pending).map(|reason| reason.name).collect();
    let lost: Vec<_> = reasons(&verdict.lost).map(|reason| reason.name).collect();
    let complete = verdict.is_complete().to_string();
    for (name, value) in
        [(COMPLETE_HEADER, complete), (PENDING_HEADER, pending.join(",")), (LOST_HEADER, lost.join(","))]
    {
        if let Some(value) = HeaderValue::try_from(value).ok().filter(|value| !value.is_empty()) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}
