//! Writes `settings.md`, `commands.md` and `metrics.md` in `docs/reference`. It fills the pages in `templates` from the
//! `--help` of the built programs and from the descriptions of the metrics.

mod help;
mod markdown;
mod pages;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The directory of the built programs.
fn programs() -> PathBuf {
    repository().join(env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into())).join("debug")
}

fn main() -> ExitCode {
    let write = |page: &pages::Page| Ok(fs::write(repository().join(&page.path), &page.text)?);
    match pages::all(&programs()).and_then(|pages| pages.iter().try_for_each(write)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("refgen: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_in_the_repository_are_up_to_date() {
        let is_outdated = |page: &pages::Page| fs::read_to_string(repository().join(&page.path)).unwrap() != page.text;
        let outdated: Vec<_> =
            pages::all(&programs()).unwrap().into_iter().filter(is_outdated).map(|it| it.path).collect();
        assert!(
            outdated.is_empty(),
            "{outdated:?}: edit the code or tests/reference/templates, and run `make generate`"
        );
    }
}
