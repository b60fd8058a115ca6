//! `ratelimiter events`: the thresholds that accounts have reached, from a cursor on.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::path::PathBuf;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::StatusCode;
use quorate_api::accounts::EventList;
use quorate_api::spec::DEFAULT_NAMESPACE;

use super::request::{self, ApiPath, RETRY_PAUSE, accepted};
use super::{LineFormat, cursor_file, hints, table};
use crate::cli::admin_client::{ANSWER_TIMEOUT, Server, ServerArgs, parse};
use crate::cli::output::{escaped, print_end_mark, print_json};
use crate::cli::status::DATA_PORT;
use crate::cli::{Failure, check_output};

pub(in crate::cli) const HELP: &str = "Examples:
  ratelimiter events llm
  ratelimiter events llm --follow -o json --cursor-file llm.cursor

Events go to the standard output, and the cursor for --after to the standard error. If events after a cursor are no \
longer kept, the command warns, continues with the oldest event, and ends with the exit code 3. With tokens, it needs \
the role read.";

/// How long a node waits for an event. A node that hangs is noticed only after that.
const WAIT: Duration = Duration::from_secs(10);
/// The exit code if events were missed.
const MISSED: u8 = 3;

#[derive(clap::Args, Clone, Debug)]
pub struct EventsArgs {
    /// The namespace of the policies
    #[arg(default_value = DEFAULT_NAMESPACE, value_parser = namespace)]
    pub namespace: String,
    /// Continue with new events, also after a failure of a node or a change of the leader
    #[arg(short, long)]
    pub follow: bool,
    /// Begin after this cursor, which an earlier run has printed [default: with the oldest event]
    #[arg(long, value_name = "CURSOR")]
    pub after: Option<String>,
    /// Begin after the cursor in this file if it exists, and save the cursor there after events were printed
    #[arg(long, value_name = "FILE", conflicts_with = "after")]
    pub cursor_file: Option<PathBuf>,
    /// json prints one CloudEvent in each line
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: LineFormat,
    /// For `kubectl quorate`: prints one page, and a mark with the cursor, followed by ` missed` if events were missed.
    #[arg(long, hide = true)]
    pub end_mark: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

fn namespace(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains('/') {
        return Err("give only a namespace; its events are those of all its policies".to_owned());
    }
    Ok(text.to_owned())
}

pub(in crate::cli) async fn run(args: &EventsArgs) -> Result<(), Failure> {
    let server = args.server.server(DATA_PORT)?;
    let mut cursor = match &args.cursor_file {
        Some(file) => cursor_file::read(file)?,
        None => args.after.clone(),
    };
    let (mut is_first, mut has_missed) = (true, false);
    loop {
        let path = ApiPath::of_events(&args.namespace).with_some("after", cursor.as_ref());
        let response = match (args.follow, is_first) {
            (true, false) => follow(&server, &waiting(path)).await,
            (true, true) if args.end_mark => {
                request::get(&server, &waiting(path), WAIT + ANSWER_TIMEOUT).await.map_err(Failure::Failed)?
            }
            // A wrong address is an error, also with --follow.
            _ => server.with_progress(request::get(&server, &path, ANSWER_TIMEOUT)).await.map_err(Failure::Failed)?,
        };
        let is_gap = response.0 == StatusCode::GONE;
        let page = if is_gap { after_gap(&server, &response.1)? } else { accepted(&server, response)? };
        print(&page, args.output)?;
        // `kubectl quorate` runs this command for each page, and with --follow only after the first.
        if is_first && page.events.is_empty() && !(args.follow && args.end_mark) {
            hints::warn_of_namespace_without_accounts(&server, &args.namespace).await;
        }
        if args.end_mark {
            print_end_mark(&format!("{}{}", page.next, if is_gap { " missed" } else { "" }));
            return Ok(());
        }
        let is_last = !args.follow && !is_gap && page.events.is_empty();
        let is_new = is_first || cursor.as_ref() != Some(&page.next);
        match &args.cursor_file {
            Some(file) if is_new => cursor_file::write(file, &page.next)?,
            None if is_last || (is_new && args.follow) => {
                eprintln!("continue with --after {}", escaped(&page.next));
            }
            _ => {}
        }
        has_missed |= is_gap;
        if is_last {
            return Failure::of_exit_code(if has_missed { MISSED } else { 0 });
        }
        (cursor, is_first) = (Some(page.next), false);
    }
}

fn waiting(path: ApiPath) -> ApiPath {
    path.with("wait", format!("{}s", WAIT.as_secs()))
}

/// Asks until a node answers. All nodes have the same events and cursors.
async fn follow(server: &Server, path: &ApiPath) -> (StatusCode, Bytes) {
    let mut is_reported = false;
    loop {
        match request::get(server, path, WAIT + ANSWER_TIMEOUT).await {
            Ok(response) if is_reported => {
                eprintln!("{server} answers again");
                return response;
            }
            Ok(response) => return response,
            Err(_) if is_reported => {}
            Err(why) => {
                eprintln!("cannot read events: {why}; trying again…");
                is_reported = true;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Reports that events were missed. The page leads to the oldest one that is kept.
fn after_gap(server: &Server, body: &[u8]) -> Result<EventList, Failure> {
    /// The part of `MissedEvents` that all releases send.
    #[derive(serde::Deserialize)]
    struct Gap {
        next: String,
    }
    let Gap { next } = parse(server, body).map_err(Failure::Failed)?;
    eprintln!(
        "warning: events may have been missed: the cursor is too old, from before a restore, or from another namespace. \
         Continuing with the oldest event that is kept; `accounts` shows what clients have used"
    );
    Ok(EventList { events: Vec::new(), next })
}

/// Fails unless all events were written, because the cursor must not pass any other.
fn print(page: &EventList, format: LineFormat) -> Result<(), Failure> {
    for event in &page.events {
        match format {
            LineFormat::Text => print!("{}", table::event(event)),
            LineFormat::Json => print_json(&(serde_json::to_string(event).map_err(Failure::of)? + "\n")),
        }
    }
    check_output()
}
