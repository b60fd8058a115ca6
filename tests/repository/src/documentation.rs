//! Documentation is consistent with itself and with the repository: links resolve, the README's commands are tested,
//! and guides show what their recipes contain.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;
use std::path::{Component, Path, PathBuf};

use quorate_harness::files::{repository_path, repository_text};
use quorate_harness::readme::{INSTALL, PROTOCOLS, TRY_IT};

/// The section of the README that shows a `QuotaPolicy`.
const HOW_IT_WORKS: &str = "## How it works";
const COMPLAINTS: &str = "tests/COMPLAINTS.md";
const RUNBOOK_TESTS: &str = "tests/RUNBOOK.md";

/// Finds every Markdown file below a folder. Skips hidden folders, symbolic links, and folders that programs create.
fn pages(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, kind) = (entry.path(), entry.file_type().unwrap());
        let name = entry.file_name().into_string().unwrap();
        if kind.is_dir() && !name.starts_with('.') && !matches!(&*name, "target" | "data" | "dist" | "node_modules") {
            pages(&path, found);
        } else if kind.is_file() && path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
}

/// The lines of a page outside of code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The anchors of a page's headings, as GitHub and mdBook form them.
fn anchors(page: &str) -> BTreeSet<String> {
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
fn links(page: &str) -> Vec<String> {
    let prose = prose(page).collect::<Vec<_>>().join("\n");
    let mut found = vec![];
    for paragraph in prose.split("\n\n") {
        // Inline code may contain brackets. A single backtick replaces it, because a link's text may be code.
        let outside = paragraph.split('`').step_by(2).collect::<Vec<_>>().join("`");
        found.extend(outside.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0.to_owned())));
    }
    found
}

/// A path without `.` and `..`.
fn normalize(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut path, component| {
        match component {
            Component::ParentDir => drop(path.pop()),
            Component::CurDir => {}
            other => path.push(other),
        }
        path
    })
}

#[test]
fn every_relative_link_resolves_to_a_file_and_a_heading() {
    let mut all = vec![];
    pages(&repository_path(""), &mut all);
    let (docs, mut broken, mut count) = (repository_path("docs"), vec![], 0);
    for page in &all {
        let text = read_to_string(page).unwrap();
        for link in links(&text).into_iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            count += 1;
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = if path.is_empty() { page.clone() } else { normalize(&page.parent().unwrap().join(path)) };
            let error = if !target.exists() {
                "no such file"
            } else if page.starts_with(&docs) && !target.starts_with(&docs) {
                "the website has only the files in docs/"
            } else if !anchor.is_empty() && !anchors(&read_to_string(&target).unwrap()).contains(anchor) {
                "no such heading"
            } else {
                continue;
            };
            broken.push(format!("{}: {link}: {error}", page.display()));
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
    assert!(all.len() > 30 && count > 200, "{count} links in {} pages", all.len());
}

#[test]
fn every_alert_links_to_a_page_and_a_heading() {
    let alerts = repository_text("helm/quorate/files/alerts.yaml");
    let links: Vec<_> = alerts.lines().filter_map(|line| line.trim().strip_prefix("runbook_url: ")).collect();
    assert_eq!(links.len(), alerts.matches("- alert: ").count());
    for link in links {
        let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
        assert!(anchor.is_empty() || anchors(&repository_text(page)).contains(anchor), "{link} does not exist");
    }
}

#[test]
fn links_and_anchors_are_found_outside_of_code() {
    let page = "# `GET /v1/x`\n[a](b.md#c) `[no](d)` [`e`](f)\n```\n# no\n[no](g)\n```\n## Two words!\n## Two words!\n";
    assert_eq!(links(page), ["b.md#c", "f"]);
    assert_eq!(anchors(page), ["get-v1x", "two-words", "two-words-1"].map(str::to_owned).into());
}

#[test]
fn site_has_every_page_of_the_documentation() {
    let mut all = vec![];
    pages(&repository_path("docs"), &mut all);
    let mut listed: Vec<_> =
        links(&repository_text("docs/SUMMARY.md")).iter().map(|link| repository_path("docs").join(link)).collect();
    listed.push(repository_path("docs/SUMMARY.md"));
    let missing: Vec<_> = all.iter().filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "not in docs/SUMMARY.md: {missing:?}");
}

/// The tests that read the sections named here run the commands in `console` blocks. `tests/system/faults/readme.rs`
/// runs `make run`. `make test` runs this test. The next test checks the `yaml` block.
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
                let is_tested = opened == "console" && [TRY_IT, INSTALL, PROTOCOLS].contains(&section);
                let is_policy = opened == "yaml" && section == HOW_IT_WORKS;
                assert!(is_tested || is_policy || opened == "sh", "a block of {opened:?} below {section:?}");
            }
            (None, Some("sh")) => shown.push(line),
            (None, None) if line.starts_with("## ") => section = line,
            _ => {}
        }
    }
    assert_eq!(shown, ["make run", "make test"]);
}

/// The README's installation applies this sample, so the scenario that runs those commands also tests the policy.
#[test]
fn readme_shows_the_sample_policy_that_it_installs() {
    const SAMPLE: &str = "manifests/samples/kubernetes/policy.yaml";
    let (page, sample) = (repository_text("README.md"), repository_text(SAMPLE));
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let without_comments: String = sample.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
    assert_eq!(blocks.collect::<Vec<_>>(), [without_comments.as_str()]);
    assert!(page.contains(&format!("$ kubectl apply -f {SAMPLE}\n")), "the README does not apply {SAMPLE}");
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
    for (page, language, count) in [("envoy", "yaml", 5), ("nginx-and-traefik", "nginx", 1)] {
        let text = repository_text(&format!("docs/guides/{page}.md"));
        let fence = format!("```{language}\n");
        let blocks = text.split(&fence).skip(1).filter_map(|rest| rest.split("```").next());
        let shown = blocks.filter(|block| !block.contains("kind: QuotaPolicy"));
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
