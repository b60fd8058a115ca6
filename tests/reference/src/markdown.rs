//! Turns texts that were written for a terminal into Markdown.

use std::fs;

use crate::repository;

/// A paragraph that ends with a period.
pub fn sentence(text: &str) -> String {
    inline(text) + if text.ends_with('.') { "" } else { "." }
}

/// Paragraphs as the cell of a table.
pub fn cell(paragraphs: &[String]) -> String {
    paragraphs.iter().map(|text| sentence(text)).collect::<Vec<_>>().join(" ")
}

/// A line of a table.
pub fn row(cells: &[&str]) -> String {
    format!("| {} |\n", cells.iter().map(|cell| cell.replace('|', "\\|")).collect::<Vec<_>>().join(" | "))
}

/// Paths below `docs/` become links. Flags, variables, paths and assignments become code, like text in backticks.
pub fn inline(text: &str) -> String {
    let text = text.replace('\n', " ");
    let outside = |part: &str| part.split(' ').map(word).collect::<Vec<_>>().join(" ");
    let parts = text.split('`').enumerate().map(|(at, part)| if at % 2 == 0 { outside(part) } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("`")
}

fn word(text: &str) -> String {
    let bare = text.trim_start_matches('(').trim_end_matches(['.', ',', ';', ':', ')']);
    let is_code = bare.starts_with(['-', '/', '.']) || bare.contains(['_', '=', '/']);
    match bare.strip_prefix("docs/") {
        Some(target) => text.replacen(bare, &link(target), 1),
        None if is_code => text.replacen(bare, &format!("`{bare}`"), 1),
        None => text.to_owned(),
    }
}

/// A link from `docs/reference`, named like the heading that it leads to. The test of all links reports a missing one.
fn link(target: &str) -> String {
    let (path, wanted) = target.split_once('#').unwrap_or((target, ""));
    let page = fs::read_to_string(repository().join("docs").join(path)).unwrap_or_default();
    let mut headings =
        page.lines().filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches(['#', ' ']));
    let title = headings.find(|heading| wanted.is_empty() || anchor(heading) == wanted).unwrap_or(target);
    match target.strip_prefix("reference/") {
        Some(sibling) => format!("[{title}]({sibling})"),
        None => format!("[{title}](../{target})"),
    }
}

/// The anchor of a heading, as GitHub and mdBook form it.
pub fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_links_are_marked_outside_of_backticks() {
        assert_eq!(
            sentence("Set DATA_DIR (or --data-dir), `a b_c`, a=b; see docs/reference/resources.md#quotapolicy-spec"),
            "Set `DATA_DIR` (or `--data-dir`), `a b_c`, `a=b`; see [QuotaPolicy: spec](resources.md#quotapolicy-spec)."
        );
        assert_eq!(sentence("See docs/testing.md."), "See [Testing](../testing.md).");
    }
}
