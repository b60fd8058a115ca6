//! Writes `openapi.json`, a page for each group of routes, and the page of errors. `make generate` runs it.
//!
//! The types of `quorate_api` describe bodies ([`schemas`]). The files in `api/reference/routes` describe everything else
//! ([`routes`]). [`openapi`] joins both into one document, from which [`pages`] are rendered.

mod error;
mod fields;
mod json;
mod openapi;
mod pages;
mod routes;
mod schemas;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::error::Error;
use crate::routes::Routes;

const ROUTE_PAGES: &str = "docs/reference/routes";

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The text of each generated file, by its path in the repository.
fn generate() -> Result<BTreeMap<String, String>, Error> {
    let routes = Routes::read(&repository().join("api/reference/routes"))?;
    let document = openapi::document(&routes, schemas::components()?)?;
    let pages = pages::of_groups(&routes.groups, &document).into_iter();
    let mut files: BTreeMap<_, _> = pages.map(|(name, page)| (format!("{ROUTE_PAGES}/{name}.md"), page)).collect();
    files.insert("docs/reference/errors.md".to_owned(), pages::of_errors(&document));
    files.insert("node/server/src/http/openapi.json".to_owned(), openapi::published(document, &routes));
    Ok(files)
}

fn write_changed_files() -> Result<(), Error> {
    for (path, text) in generate()? {
        let path = repository().join(path);
        // The node includes `openapi.json`, and would be compiled again after each write.
        if !std::fs::read_to_string(&path).is_ok_and(|old| old == text) {
            std::fs::write(&path, text).map_err(|source| Error::File { path, source })?;
        }
    }
    Ok(())
}

fn main() -> ExitCode {
    if let Err(error) = write_changed_files() {
        eprintln!("api-reference: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_files_in_the_repository_are_up_to_date() {
        let files = generate().unwrap();
        for (path, text) in &files {
            let committed = std::fs::read_to_string(repository().join(path)).unwrap_or_default();
            assert!(committed == *text, "{path} is not up to date; run `make generate`");
        }
        for page in std::fs::read_dir(repository().join(ROUTE_PAGES)).unwrap() {
            let path = format!("{ROUTE_PAGES}/{}", page.unwrap().file_name().display());
            assert!(files.contains_key(&path), "{path} has no file in api/reference/routes; delete it");
        }
    }
}
