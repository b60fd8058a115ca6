//! `kubectl quorate events`. The cursor stays here, and a pod is asked for one page at a time: so another pod can
//! continue, and no process stays behind in a pod after Ctrl+C.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use std::{fs, thread};

use tempfile::NamedTempFile;

use super::flag;
use super::remote::{Pod, print};
use crate::kubectl::{Kubectl, printable};

/// The exit code if events were missed.
const MISSED: u8 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Far more than a cursor has.
const CURSOR_BYTES_MAX: u64 = 256;

#[derive(clap::Args, Clone, Debug)]
pub struct EventsArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// The namespace of the policies [default: that of the cluster]
    policy_namespace: Option<String>,
    /// Continue with new events, also after a pod has failed or was replaced
    #[arg(short, long)]
    follow: bool,
    /// Begin after this cursor, which an earlier run has printed. If later events are no longer kept, the command
    /// warns, continues with the oldest event, and ends with the exit code 3 [default: with the oldest event]
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    /// Begin after the cursor in this file if it exists, and save the cursor there after events were printed
    #[arg(long, value_name = "FILE", conflicts_with = "after")]
    cursor_file: Option<PathBuf>,
    /// json prints one CloudEvent in each line
    #[arg(short = 'o', long = "output", default_value = "text", value_parser = ["text", "json"])]
    format: String,
}

pub fn events(kubectl: &Kubectl, args: &EventsArgs) -> Result<ExitCode, String> {
    let mut cursor = args.cursor_file.as_deref().map_or_else(|| Ok(args.after.clone()), read_cursor)?;
    let mut pod = Pod::find(kubectl, &args.cluster, None)?;
    let namespace = args.policy_namespace.clone().unwrap_or_else(|| pod.namespace.clone());
    let (mut is_first, mut has_missed) = (true, false);
    loop {
        // A mistake must show at once, so the first request neither waits nor is repeated.
        let follows = args.follow && !is_first;
        let flags =
            [flag("after", cursor.as_ref()), flag("output", Some(&args.format)), follows.then(|| "--follow".into())];
        let arguments: Vec<_> = flags.into_iter().flatten().chain(["--".to_owned(), namespace.clone()]).collect();
        let mut page = Vec::new();
        let mark = match pod.run(kubectl, "events", &arguments, &mut page)? {
            Ok(mark) => mark,
            Err(failed) if follows && !failed.is_invalid => {
                eprintln!("cannot read events from {}; trying again…", pod.name);
                thread::sleep(RETRY_PAUSE);
                pod = Pod::find(kubectl, &args.cluster, Some(&pod.name)).unwrap_or(pod);
                continue;
            }
            Err(failed) if failed.is_explained || failed.is_invalid => return Ok(failed.exit_code()),
            Err(_) => return Err(format!("cannot read events from {}; try again", pod.name)),
        };
        print(&mut io::stdout(), &page)?;
        let (next, is_gap) = mark.strip_suffix(" missed").map_or((mark.as_str(), false), |next| (next, true));
        let is_last = !args.follow && !is_gap && page.is_empty();
        let is_new = is_first || cursor.as_deref() != Some(next);
        match &args.cursor_file {
            Some(file) if is_new => write_cursor(file, next)
                .map_err(|error| format!("cannot write {}: {error}; continue with --after {next}", file.display()))?,
            None if is_last || (is_new && args.follow) => eprintln!("continue with --after {}", printable(next)),
            _ => {}
        }
        has_missed |= is_gap;
        if is_last {
            return Ok(if has_missed { MISSED.into() } else { ExitCode::SUCCESS });
        }
        (cursor, is_first) = (Some(next.to_owned()), false);
    }
}

/// `None` if the file is missing or empty. Any other file than that of a cursor is refused, because it would be replaced.
fn read_cursor(path: &Path) -> Result<Option<String>, String> {
    let unreadable = |error: io::Error| format!("--cursor-file: {} cannot be read: {error}", path.display());
    let foreign = || format!("--cursor-file: {} does not contain a cursor; name a new file", path.display());
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error)),
        Ok(file) if !file.is_file() || file.len() > CURSOR_BYTES_MAX => return Err(foreign()),
        Ok(_) => {}
    }
    match fs::read_to_string(path).map_err(unreadable)?.trim() {
        "" => Ok(None),
        cursor if cursor.bytes().all(|byte| byte.is_ascii_alphanumeric()) => Ok(Some(cursor.to_owned())),
        _ => Err(foreign()),
    }
}

/// After a crash the file has either this cursor or the one before.
fn write_cursor(path: &Path, cursor: &str) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let mut file = NamedTempFile::with_prefix_in(".quorate-partial-", path.parent().unwrap_or(&path))?;
    writeln!(file, "{cursor}")?;
    file.as_file().sync_all()?;
    file.persist(&path).map(drop).map_err(|error| error.error)
}
