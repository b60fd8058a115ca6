//! Reads the headings and links of a Markdown page.

use std::collections::{BTreeMap, BTreeSet};

/// The lines of a page outside of code blocks.
pub fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The anchors of a page's headings, as GitHub and mdBook form them.
pub fn anchors(page: &str) -> BTreeSet<String> {
    let mut count = BTreeMap::<String, usize>::new();
    let headings = prose(page).filter(|line| line.trim_start_matches('#').starts_with(' ') && line.starts_with('#'));
    headings
        .map(|heading| {
            let text = heading.trim_start_matches('#').trim().to_lowercase();
            let kept = text.chars().filter(|&c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
            let anchor: String = kept.map(|c| if c == ' ' { '-' } else { c }).collect();
            let repeated = count.entry(anchor.clone()).or_default();
            *repeated += 1;
            if *repeated == 1 { anchor } else { format!("{anchor}-{}", *repeated - 1) }
        })
        .collect()
}

/// The targets of a page's links, without those in inline code.
pub fn links(page: &str) -> Vec<String> {
    let prose = prose(page).collect::<Vec<_>>().join("\n");
    let mut found = vec![];
    for paragraph in prose.split("\n\n") {
        // Inline code may contain brackets. A single backtick replaces it, because a link's text may be code.
        let outside = paragraph.split('`').step_by(2).collect::<Vec<_>>().join("`");
        found.extend(outside.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0.to_owned())));
    }
    found
}

#[test]
fn links_and_anchors_are_found_outside_of_code() {
    let page = "# `GET /v1/x`\n[a](b.md#c) `[no](d)` [`e`](f)\n```\n# no\n[no](g)\n```\n## Two words!\n## Two words!\n";
    assert_eq!(links(page), ["b.md#c", "f"]);
    assert_eq!(anchors(page), ["get-v1x", "two-words", "two-words-1"].map(str::to_owned).into());
}
