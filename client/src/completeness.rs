//! Whether a list of ended periods is whole. Each page has its own verdict, and the worst one holds for the list.

use serde::Deserialize;

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Completeness {
    /// `None` if a page did not say.
    pub complete: Option<bool>,
    #[serde(default)]
    pub pending: Vec<String>,
    #[serde(default)]
    pub lost: Vec<String>,
}

impl Completeness {
    pub fn of_no_pages() -> Self {
        Self { complete: Some(true), pending: Vec::new(), lost: Vec::new() }
    }

    pub fn add(&mut self, page: Self) {
        if self.complete == Some(true) || page.complete == Some(false) {
            self.complete = page.complete;
        }
        add_new_reasons(&mut self.pending, page.pending);
        add_new_reasons(&mut self.lost, page.lost);
    }
}

/// The words after a reason may differ between pages.
fn add_new_reasons(known: &mut Vec<String>, sentences: Vec<String>) {
    for sentence in sentences {
        if !known.iter().any(|other| other.split(':').next() == sentence.split(':').next()) {
            known.push(sentence);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of(pages: &[&Value]) -> Completeness {
        let mut all = Completeness::of_no_pages();
        for page in pages {
            all.add(Completeness::deserialize(*page).unwrap());
        }
        all
    }

    #[test]
    fn worst_page_decides_in_any_order() {
        let whole = &json!({"complete": true});
        let silent = &json!({});
        let partial = &json!({"complete": false});
        for (better, worse, expected) in [
            (whole, whole, Some(true)),
            (whole, silent, None),
            (whole, partial, Some(false)),
            (silent, partial, Some(false)),
        ] {
            assert_eq!(
                [of(&[better, worse]).complete, of(&[worse, better]).complete],
                [expected; 2],
                "{better} {worse}"
            );
        }
    }

    #[test]
    fn each_reason_is_kept_once() {
        let first = json!({"complete": false, "pending": ["not_ended: at 1"], "lost": ["dropped: a"]});
        let second = json!({"complete": false, "pending": ["not_ended: at 2"], "lost": ["dropped: a", "deleted: b"]});
        let all = of(&[&first, &second]);
        assert_eq!(all.pending, ["not_ended: at 1"]);
        assert_eq!(all.lost, ["dropped: a", "deleted: b"]);
    }
}
