//! `ratelimiter validate PATH…`: reports errors and likely mistakes in files of policies, overrides and bindings.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::path::PathBuf;

use quorate_api::files::IN_SUBFOLDER;
use quorate_api::{PolicyDocument, PolicyFiles, ReadError, SET_BYTES_MAX, read_policies};

use super::output::escaped;
use super::progress::Progress;
use super::{Failure, count, count_objects, texts};

/// What the request of `apply` has besides its policies.
const ENVELOPE_BYTES: usize = 64;

#[derive(clap::Args, Clone, Debug)]
pub struct ValidateArgs {
    /// Files or folders of QuotaPolicy, QuotaOverride and QuotaBinding YAML or JSON; - is the standard input
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// Read subfolders too
    #[arg(short = 'R', long)]
    pub recursive: bool,
}

pub(super) fn run(args: &ValidateArgs) -> Result<(), Failure> {
    let paths: Vec<_> = args.paths.iter().map(|path| path.display().to_string()).collect();
    let paths = paths.join(", ");
    let files = read_files(&args.paths, args.recursive).map_err(|error| {
        let errors = error.into_errors();
        for error in &errors {
            eprintln!("{}", escaped(&error.to_string()));
        }
        failure!("{paths}: {}", count(errors.len(), "error", "errors"))
    })?;
    let mut warnings = warnings(&files);
    warnings.extend(texts(&files.missing_policies.values().collect::<Vec<_>>()));
    warnings.extend(texts(&files.binding_misfits));
    let json_bytes = |policy| serde_json::to_vec(&PolicyDocument::from(policy)).map_or(0, |json| json.len() + 1);
    if files.policies.iter().map(json_bytes).sum::<usize>() + ENVELOPE_BYTES > SET_BYTES_MAX {
        let text =
            format!("these policies have more than {SET_BYTES_MAX} bytes as JSON, too many for `apply`; use POLICIES");
        warnings.push(text);
    }
    warn(&warnings);
    let besides =
        if warnings.is_empty() { String::new() } else { format!(", {}", count(warnings.len(), "warning", "warnings")) };
    println!(
        "{paths}: {}, no errors{besides}",
        count_objects(files.policies.len(), files.overrides.len(), files.bindings.len())
    );
    Ok(())
}

/// Reads the files, and reports if that takes long. Must run within the runtime.
pub(super) fn read_files(paths: &[PathBuf], is_recursive: bool) -> Result<PolicyFiles, ReadError> {
    let _progress = Progress::of("reading the files".to_owned());
    read_policies(paths, is_recursive)
}

/// Reads the files for `test` or `replay`, and prints their warnings. Returns a line for each error.
pub(super) fn read_to_evaluate(paths: &[PathBuf], is_recursive: bool) -> Result<PolicyFiles, Vec<String>> {
    let lines = |error: ReadError| error.into_errors().iter().map(|it| escaped(&it.to_string())).collect::<Vec<_>>();
    let files = read_files(paths, is_recursive).map_err(lines)?;
    warn(&warnings(&files));
    warn(&texts(&files.missing_policies.values().collect::<Vec<_>>()));
    if files.policies.is_empty() {
        return Err(vec!["no policy was found; name a file or directory with a QuotaPolicy".to_owned()]);
    }
    Ok(files)
}

/// What the author of the files should know, a line each.
pub(super) fn warnings(files: &PolicyFiles) -> Vec<String> {
    let skipped = files.skipped.iter().map(|file| match file.reason {
        IN_SUBFOLDER => format!("{file}; --recursive reads subfolders"),
        _ => file.to_string(),
    });
    skipped.chain(files.warnings.iter().map(ToString::to_string)).collect()
}

pub(super) fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("warning: {}", escaped(warning));
    }
}
