//! Pages are consistent with the repository: the README's commands are tested, the lists of tests name tests that exist,
//! and guides show what their recipes contain.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::Path;

use quorate_harness::files::{repository_path, repository_text};
use quorate_harness::readme::{INSTALL, TRY_IT};

use crate::markdown::prose;

const COMPLAINTS: &str = "tests/COMPLAINTS.md";
const RUNBOOK_TESTS: &str = "tests/RUNBOOK.md";

/// The tests that read the sections named here run the commands in `console` blocks. `tests/system/first_run`
/// runs `make run`. The gate runs `make test`. The next test checks the `yaml` block. The middleware is from a tested recipe.
#[test]
fn readme_is_short_and_shows_only_commands_that_tests_run() {
    let page = repository_text("README.md");
    assert!(page.lines().count() <= 180, "{} lines", page.lines().count());
    let (mut section, mut language, mut shown) = ("", None, vec![]);
    for line in page.lines() {
        match (line.strip_prefix("```"), language) {
            (Some(_), Some(_)) => language = None,
            (Some(opened), None) => {
                language = Some(opened);
                let is_tested = opened == "console" && [TRY_IT, INSTALL].contains(&section);
                let is_policy = opened == "yaml" && section == TRY_IT;
                assert!(
                    is_tested || is_policy || ["sh", "python"].contains(&opened),
                    "a block of {opened:?} below {section:?}"
                );
            }
            (None, Some("sh")) => shown.push(line),
            (None, Some("python")) => assert!(repository_text("docs/recipes/api-key.md").contains(line), "{line}"),
            (None, None) if line.starts_with("## ") => section = line,
            _ => {}
        }
    }
    assert_eq!(shown, ["make run", "make test"]);
}

/// Each page applies its sample, so the tests that run its commands also test the policy that it shows.
#[test]
fn pages_show_the_sample_policies_that_they_apply() {
    for (path, sample) in
        [("README.md", "manifests/samples/per-client.yaml"), ("docs/billing.md", "manifests/samples/monthly.yaml")]
    {
        let page = repository_text(path);
        let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let without_comments: String =
            repository_text(sample).split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
        assert_eq!(blocks.collect::<Vec<_>>(), [without_comments.as_str()]);
        let command = format!("$ ./ratelimiter apply --prune=false -f {sample}\n");
        assert!(page.contains(&command), "{path} does not apply {sample}");
    }
}

/// Collects the names of all tests below a folder, and of the scenarios for Kubernetes.
fn tests(folder: &Path, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if entry.is_dir() {
            tests(&entry, found);
        } else if entry.extension().is_some_and(|extension| extension == "rs") {
            let text = read_to_string(&entry).unwrap();
            let mut is_test = false;
            for line in text.lines().map(str::trim_start) {
                is_test |= ["#[test]", "#[tokio::test", "pub async fn "].iter().any(|begin| line.starts_with(begin));
                let name = line.split_once("fn ").and_then(|(_, rest)| rest.split(['(', '<']).next());
                found.extend(name.filter(|_| is_test).map(str::to_owned));
                is_test &= name.is_none();
            }
        }
    }
}

/// The names of tests in the last cell of a table's row.
fn named_tests(row: &str) -> impl Iterator<Item = &str> {
    let cell = row.rsplit('|').nth(1).unwrap_or_default();
    let is_name = |word: &&str| {
        word.matches('_').count() > 2 && word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    };
    cell.split('`').skip(1).step_by(2).filter(is_name)
}

/// The rows of a page's table, apart from its head.
fn rows(page: &str) -> Vec<&str> {
    let rows = page.lines().filter(|line| line.starts_with('|') && !line.starts_with("|---"));
    rows.filter(|line| !line.ends_with("| test |")).collect()
}

#[test]
fn complaints_and_runbook_entries_have_a_test_or_a_reason_for_none() {
    let mut existing = BTreeSet::new();
    for folder in ["limits/src", "api/src", "crds/src", "node", "operator/src", "tests"] {
        tests(&repository_path(folder), &mut existing);
    }
    for (path, rows_min) in [(COMPLAINTS, 40), (RUNBOOK_TESTS, 10)] {
        let page = repository_text(path);
        let rows = rows(&page);
        assert!(rows.len() > rows_min, "{path}: {} rows", rows.len());
        for row in rows {
            let shown = row.trim_matches('|').rsplit('|').next().unwrap().trim();
            assert!(named_tests(row).next().is_some() || shown.starts_with("none: "), "{path}: {row}");
            let missing: Vec<_> = named_tests(row).filter(|test| !existing.contains(*test)).collect();
            assert!(missing.is_empty(), "{path} names tests that do not exist: {missing:?}");
        }
    }
}

#[test]
fn every_runbook_entry_is_in_the_list_of_tests() {
    let runbook = repository_text("docs/guides/runbook.md");
    let entries: Vec<_> = prose(&runbook).filter_map(|line| line.strip_prefix("## ")).collect();
    let page = repository_text(RUNBOOK_TESTS);
    let listed: Vec<_> = rows(&page).iter().map(|row| row.split('|').nth(1).unwrap().trim()).collect();
    assert_eq!(listed, entries);
}

#[test]
fn guides_show_parts_of_their_recipes() {
    let unindented = |text: &str| text.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    let recipes: Vec<_> = std::fs::read_dir(repository_path("docs/guides/recipes"))
        .unwrap()
        .map(|entry| unindented(&read_to_string(entry.unwrap().path()).unwrap()))
        .collect();
    for (page, language, count) in [("envoy", "yaml", 6), ("nginx-and-traefik", "nginx", 1)] {
        let text = repository_text(&format!("docs/guides/{page}.md"));
        let fence = format!("```{language}\n");
        let blocks = text.split(&fence).skip(1).filter_map(|rest| rest.split("```").next());
        // tests/system/doors/fail_open.rs applies the block with the threshold to the recipes.
        let shown = blocks.filter(|block| !block.contains("kind: QuotaPolicy") && !block.contains("panic_threshold"));
        let shown: Vec<_> = shown.map(unindented).collect();
        assert_eq!(shown.len(), count, "{page}: blocks of {language}");
        for block in shown {
            assert!(
                recipes.iter().any(|recipe| recipe.contains(&block)),
                "docs/guides/{page}.md: no recipe contains this block:\n{block}"
            );
        }
    }
}
