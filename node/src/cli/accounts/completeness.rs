//! Why a list of ended periods is not complete, according to its pages or to the headers of its CSV.

use axum::http::HeaderMap;
use quorate_api::accounts::{COMPLETE_HEADER, LOST_HEADER, PENDING_HEADER, PeriodList};
use serde::Serialize;

use crate::cli::validate::warn;

/// The fields of the same names in a [`PeriodList`], for all its pages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Completeness {
    /// `None` for open periods, and if the cluster is too old to know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
}

impl Completeness {
    pub fn of_page(page: &PeriodList) -> Self {
        Self { complete: page.complete, pending: page.pending.clone(), lost: page.lost.clone() }
    }

    /// Headers have only the reasons, without their sentences.
    pub fn of_headers(headers: &HeaderMap) -> Self {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let reasons =
            |name| text(name).into_iter().flat_map(|all| all.split(',')).map(|it| it.trim().to_owned()).collect();
        let complete = text(COMPLETE_HEADER).map(|value| value == "true");
        Self { complete, pending: reasons(PENDING_HEADER), lost: reasons(LOST_HEADER) }
    }

    /// Adds a later page. The worst page counts, and each reason appears once.
    pub fn add_page(&mut self, page: &PeriodList) {
        self.complete = match (self.complete, page.complete) {
            (Some(false), _) | (_, Some(false)) => Some(false),
            (before, now) => before.and(now),
        };
        for (known, sentences) in [(&mut self.pending, &page.pending), (&mut self.lost, &page.lost)] {
            for sentence in sentences {
                if known.iter().all(|it| reason(it) != reason(sentence)) {
                    known.push(sentence.clone());
                }
            }
        }
    }

    /// Replaces each reason by the sentence that `page` has for it. The page is newer, so it adds and removes none.
    pub fn explain(&mut self, page: &PeriodList) {
        for known in self.pending.iter_mut().chain(&mut self.lost) {
            if let Some(sentence) = page.pending.iter().chain(&page.lost).find(|it| reason(it) == reason(known)) {
                known.clone_from(sentence);
            }
        }
    }

    pub fn is_incomplete(&self) -> bool {
        self.complete == Some(false)
    }

    pub fn warn(&self) {
        let pending = self.pending.iter().map(|why| format!("the list is not complete yet: {why}"));
        let lost = self
            .lost
            .iter()
            .map(|why| format!("the list may lack periods or have wrong plans, and waiting does not help: {why}"));
        warn(&pending.chain(lost).collect::<Vec<_>>());
    }
}

/// A sentence begins with its reason and a colon.
fn reason(sentence: &str) -> &str {
    sentence.split_once(':').map_or(sentence, |(reason, _)| reason)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn page(mut fields: Value) -> PeriodList {
        (fields["periods"], fields["next"]) = (json!([]), Value::Null);
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn worst_page_counts_and_each_reason_appears_once() {
        let complete = page(json!({"complete": true}));
        let unknown = page(json!({}));
        let mut all = Completeness::of_page(&complete);
        all.add_page(&complete);
        assert_eq!(all.complete, Some(true));
        all.add_page(&unknown);
        assert_eq!(all.complete, None);
        all.add_page(&page(json!({"complete": false, "lost": ["dropped: on Monday"]})));
        all.add_page(&page(json!({"complete": false, "lost": ["dropped: on Tuesday", "deleted: a client"]})));
        all.add_page(&complete);
        assert_eq!(json!(all), json!({"complete": false, "lost": ["dropped: on Monday", "deleted: a client"]}));
    }

    #[test]
    fn reasons_of_headers_stay_if_a_later_page_lacks_them() {
        let headers = [(COMPLETE_HEADER, "false"), (PENDING_HEADER, "not_ended"), (LOST_HEADER, "dropped, restored")];
        let headers =
            headers.into_iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        let mut all = Completeness::of_headers(&headers);
        all.explain(&page(json!({"complete": false, "lost": ["restored: then", "deleted: a client"]})));
        let expected = json!({"complete": false, "pending": ["not_ended"], "lost": ["dropped", "restored: then"]});
        assert_eq!(json!(all), expected);
        assert_eq!(Completeness::of_headers(&HeaderMap::new()), Completeness::default());
    }
}
