//! Links into the documentation resolve: those of its pages, of the product, and of released programs.

use std::fs::read_to_string;
use std::path::{Component, Path, PathBuf};

use quorate_harness::files::{repository_path, repository_text};

use crate::markdown::{anchors, links};

const RELEASED_LINKS: &str = "tests/repository/released_links.txt";

/// Every file below a folder. Skips hidden folders, symbolic links, and folders that programs create.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = vec![];
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, kind) = (entry.path(), entry.file_type().unwrap());
        let name = entry.file_name().into_string().unwrap();
        if kind.is_dir() && !name.starts_with('.') && !matches!(&*name, "target" | "data" | "dist" | "node_modules") {
            found.extend(files(&path));
        } else if kind.is_file() {
            found.push(path);
        }
    }
    found
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// Every Markdown file below a folder of the repository.
fn pages(folder: &str) -> Vec<PathBuf> {
    files(&repository_path(folder)).into_iter().filter(|path| is_page(path)).collect()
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
    let all = pages("");
    let (docs, mut broken, mut count) = (repository_path("docs"), vec![], 0);
    for page in &all {
        let text = read_to_string(page).unwrap();
        // The benchmark's templates become sections of docs/benchmarks.md.
        let folder =
            if page.starts_with(repository_path("tests/bench/tables")) { &docs } else { page.parent().unwrap() };
        for link in links(&text).into_iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            count += 1;
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = if path.is_empty() { page.clone() } else { normalize(&folder.join(path)) };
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
fn site_has_every_page_of_the_documentation() {
    let all = pages("docs");
    let mut listed: Vec<_> =
        links(&repository_text("docs/SUMMARY.md")).iter().map(|link| repository_path("docs").join(link)).collect();
    listed.push(repository_path("docs/SUMMARY.md"));
    let missing: Vec<_> = all.iter().filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "not in docs/SUMMARY.md: {missing:?}");
}

/// Every `docs/PAGE.md` in a text, with its anchor. URLs are left out, because they lead to other projects.
fn mentioned_pages(text: &str) -> Vec<String> {
    // A Rust message may take its page from a constant, as in `{GUIDE}#anchor`.
    let constants = text.lines().filter_map(|line| line.split_once("const ")?.1.split_once(": &str = \""));
    let text =
        constants.filter(|(_, value)| value.starts_with("docs/")).fold(text.to_owned(), |text, (name, value)| {
            text.replace(&format!("{{{name}}}"), value.trim_end_matches("\";"))
        });
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"/.#:_-".contains(c));
    words
        .filter(|word| !word.contains("://"))
        .filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches(['.', ':'])))
        .filter(|link| is_page(Path::new(link.split_once('#').map_or(*link, |(page, _)| page))))
        .map(str::to_owned)
        .collect()
}

/// Whether the page exists, and has the heading. The link is relative to the repository.
fn resolves(link: &str) -> bool {
    let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
    read_to_string(repository_path(page)).is_ok_and(|text| anchor.is_empty() || anchors(&text).contains(anchor))
}

#[test]
fn mentioned_pages_are_found_in_messages_and_constants() {
    let source = r#"const GUIDE: &str = "docs/a.md";
        "see docs/b/c-1.md. Or ({GUIDE}#d-e), ../docs/f.md#g: not docs/h, docs/$page.md or https://i.example/docs/j.md""#;
    assert_eq!(mentioned_pages(source), ["docs/a.md", "docs/b/c-1.md", "docs/a.md#d-e", "docs/f.md#g"]);
}

#[test]
fn link_resolves_only_with_its_page_and_its_heading() {
    let links = ["docs/tutorial.md", "docs/tutorial.md#tutorial", "docs/tutorial.md#none", "docs/none.md"];
    assert_eq!(links.map(resolves), [true, true, false, false]);
}

/// This covers messages, help texts and comments, the chart, the CRDs and the manifests.
#[test]
fn every_page_that_the_product_mentions_exists_with_its_heading() {
    let (tests, mut broken, mut count) = (repository_path("tests"), vec![], 0);
    for file in files(&repository_path("")).iter().filter(|file| !file.starts_with(&tests) && !is_page(file)) {
        // Images and programs are not text.
        let Ok(text) = String::from_utf8(std::fs::read(file).unwrap()) else { continue };
        // Unit tests invent pages.
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for link in mentioned_pages(product) {
            count += 1;
            if !resolves(&link) {
                broken.push(format!("{}: {link}", file.display()));
            }
        }
    }
    assert!(broken.is_empty(), "no such page or heading:\n{}", broken.join("\n"));
    assert!(count > 60, "{count} links");
}

#[test]
fn every_page_that_a_release_mentions_exists_with_its_heading() {
    let list = repository_text(RELEASED_LINKS);
    let links: Vec<_> = list.lines().filter(|line| !line.starts_with('#')).collect();
    let broken: Vec<_> = links.iter().filter(|link| !resolves(link)).collect();
    assert!(broken.is_empty(), "released programs link to these, so they must stay: {broken:?}");
    assert!(links.len() > 30, "{} links in {RELEASED_LINKS}", links.len());
}

#[test]
fn every_alert_links_to_a_page_and_a_heading() {
    let alerts = repository_text("helm/quorate/files/alerts.yaml");
    let links: Vec<_> = alerts.lines().filter_map(|line| line.trim().strip_prefix("runbook_url: ")).collect();
    assert_eq!(links.len(), alerts.matches("- alert: ").count());
    for link in links {
        assert!(link.split_once('#').is_some_and(|(_, anchor)| !anchor.is_empty()), "{link} names no heading");
        assert!(resolves(link), "{link} does not exist");
    }
}
