//! `ratelimiter events`: the thresholds that accounts have reached, from a cursor on.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::time::Duration;

use axum::body::Bytes;
use axum::http::StatusCode;
use quorate_api::accounts::EventList;
use quorate_api::spec::DEFAULT_NAMESPACE;
use quorate_command_line::{Cursor, EventsFlags, LineFormat, PageEnd};

use super::request::{self, ApiPath, RETRY_PAUSE, accepted};
use super::{hints, table};
use crate::cli::admin_client::{ANSWER_TIMEOUT, Server, ServerArgs, parse};
use crate::cli::output::{escaped, print_end_mark, print_json};
use crate::cli::status::DATA_PORT;
use crate::cli::{Failure, check_output};

pub(in crate::cli) const HELP: &str = "Examples:
  ratelimiter events llm
  ratelimiter events llm --follow -o json --cursor-file llm.cursor

Events go to the standard output, and the cursor for --after to the standard error. If the cluster requires access \
tokens, yours needs the role read.";

/// How long a node waits for an event. A node that hangs is noticed only after that.
const WAIT: Duration = Duration::from_secs(10);

#[derive(clap::Args, Clone, Debug)]
pub struct EventsArgs {
    /// The namespace of the policies
    #[arg(default_value = DEFAULT_NAMESPACE, value_parser = namespace)]
    pub namespace: String,
    #[command(flatten)]
    pub flags: EventsFlags,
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
    let mut cursor = Cursor::open(&args.flags).map_err(Failure::invalid)?;
    loop {
        let path = ApiPath::of_events(&args.namespace).with_some("after", cursor.after());
        let response = match (args.flags.follow, cursor.is_at_first_page()) {
            (true, false) => follow(&server, &waiting(path)).await,
            (true, true) if args.end_mark => request::get(&server, &waiting(path), WAIT + ANSWER_TIMEOUT).await?,
            // A wrong address is an error, also with --follow.
            _ => server.with_progress(request::get(&server, &path, ANSWER_TIMEOUT)).await?,
        };
        let is_gap = response.0 == StatusCode::GONE;
        let page = if is_gap { after_gap(&server, &response.1)? } else { accepted(&server, response)? };
        print(&page, args.flags.format)?;
        // `kubectl quorate` runs this command for each page, and with --follow only after the first.
        if cursor.is_at_first_page() && page.events.is_empty() && !(args.flags.follow && args.end_mark) {
            hints::warn_of_namespace_without_accounts(&server, &args.namespace).await;
        }
        let end = PageEnd { next: &page.next, is_gap };
        if args.end_mark {
            print_end_mark(&end.to_mark());
            return Ok(());
        }
        let advanced = cursor.advance(end, page.events.is_empty(), |advice| eprintln!("{}", escaped(advice)));
        if let Some(code) = advanced.map_err(Failure::of)? {
            return Failure::of_exit_code(code);
        }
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
    let Gap { next } = parse(server, body)?;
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
