//! `ratelimiter accounts`, `adjust` and `events`: what clients have used, corrections of that, and the thresholds that
//! they have reached.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

pub(super) mod adjust;
mod cursor_file;
pub(super) mod events;
mod export;
mod hints;
mod request;
mod table;

use quorate_api::accounts::{PAGE_MAX, PeriodAnswer, PeriodList};
use quorate_api::http::Entry;
use quorate_limits::{Date, PolicyName};

use self::request::ApiPath;
use super::admin_client::{Server, ServerArgs};
use super::output::print_end_mark;
use super::progress::Progress;
use super::status::DATA_PORT;
use super::{Failure, client_entries};

pub(super) const HELP: &str = "Examples:
  ratelimiter accounts llm/teams                   those nearest to their limits
  ratelimiter accounts llm/teams team=search       one client, with its history
  ratelimiter accounts llm/teams --ended -o csv    all ended periods

An export that breaks off has the exit code 1 and is not valid: JSON stays unclosed, and CSV ends with an unclosed cell \
that begins with INCOMPLETE. With tokens, this command needs the role read.";

/// Rows of the table without `--top`.
const ROWS: u16 = 20;
/// Every period has ended after this, if it has ended.
const EPOCH: &str = "1970-01-01T00:00:00Z";

#[derive(clap::Args, Clone, Debug)]
pub struct AccountsArgs {
    /// NAMESPACE/NAME, or the NAME of a policy in the namespace default
    #[arg(value_parser = request::policy)]
    pub policy: PolicyName,
    /// Only clients with these values of the policy's countBy keys, as in team=search. A value alone is a client_id
    #[arg(value_name = "CLIENT|KEY=VALUE")]
    pub client: Vec<String>,
    /// Only the limit with this name
    #[arg(long, value_name = "LIMIT")]
    pub name: Option<String>,
    /// Only clients with a value that contains this text, in upper or lower case
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// All ended periods that are kept, instead of the open ones
    #[arg(long)]
    pub ended: bool,
    /// The periods that ended after this time, as in 2027-03-01T00:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub ended_after: Option<Date>,
    /// The periods that ended at or before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub ended_by: Option<Date>,
    /// Only so many periods, those nearest to their limits; at most 1000 [default: 20 in a table, otherwise all]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub top: Option<u16>,
    /// csv and json have all periods, in no particular order
    #[arg(short, long, value_name = "FORMAT", default_value = "table")]
    pub output: ListFormat,
    /// For `kubectl quorate`: ends a complete output with a mark.
    #[arg(long, hide = true)]
    pub end_mark: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFormat {
    Table,
    Csv,
    Json,
}

/// The output of `adjust` and `events`.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineFormat {
    Text,
    Json,
}

/// A date alone is refused: its midnight in UTC selects the wrong month of a policy west of Greenwich.
fn time(text: &str) -> Result<Date, String> {
    Date::parse(text)
        .ok_or_else(|| "give a time with its offset, as in 2027-04-01T00:00:00Z or …T00:00:00+02:00".into())
}

impl AccountsArgs {
    fn wants_ended(&self) -> bool {
        self.ended || self.ended_after.is_some() || self.ended_by.is_some()
    }

    /// The table of these periods, or why it may be empty.
    fn table(&self, periods: &[PeriodAnswer]) -> String {
        if !periods.is_empty() {
            return table::periods(periods);
        }
        let text = if self.wants_ended() {
            "No ended periods match. Without --ended, --ended-after and --ended-by, the open ones are shown.\n"
        } else if self.client.is_empty() && self.name.is_none() && self.search.is_none() {
            "No periods. A client gets an account with its first charge or adjustment.\n"
        } else {
            "No periods match. A client gets an account with its first charge or adjustment.\n"
        };
        text.to_owned()
    }

    /// The list with all filters, but without `--top`.
    fn path(&self, client: &[Entry]) -> ApiPath {
        let after = self.ended_after.map(|after| after.to_string());
        ApiPath::of_accounts(&self.policy, "")
            .with_client(client)
            .with_some("name", self.name.as_ref())
            .with_some("search", self.search.as_ref())
            .with_some("endedAfter", after.or_else(|| self.ended.then(|| EPOCH.to_owned())))
            .with_some("endedBy", self.ended_by)
    }
}

pub(super) async fn run(args: &AccountsArgs) -> Result<(), Failure> {
    if args.ended_after.zip(args.ended_by).is_some_and(|(after, by)| after >= by) {
        let error =
            "--ended-after is not before --ended-by, so no period can match; for March give 1 March and 1 April";
        return Err(Failure::Invalid(vec![error.to_owned()]));
    }
    let (path, server) = (args.path(&client_entries(&args.client)?), args.server.server(DATA_PORT)?);
    let progress = Progress::counting(format!("reading accounts from {server}"), "periods");
    if args.server.names_several() {
        // A list may take long, so a node that hangs must be found earlier. If none is ready, the list says why.
        let _ = server.find_ready().await;
    }
    if let Some(ended_by) = args.ended_by {
        hints::warn_of_future_end(&server, ended_by).await;
    }
    let printed = match args.output {
        ListFormat::Table => as_table(args, &server, path).await.map(|text| {
            drop(progress);
            print!("{text}");
        }),
        ListFormat::Csv => export::csv(&server, path.with_some("top", args.top), &progress, args.end_mark).await,
        ListFormat::Json => export::json(&server, path.with_some("top", args.top), &progress).await,
    };
    hints::naming_policies(&server, printed).await?;
    if args.end_mark {
        print_end_mark("");
    }
    Ok(())
}

async fn as_table(args: &AccountsArgs, server: &Server, path: ApiPath) -> Result<String, Failure> {
    let rows = usize::from(args.top.unwrap_or(ROWS));
    // One more shows whether the table is complete.
    let PeriodList { mut periods, adjustments, .. } =
        request::list(server, &path.clone().with("top", PAGE_MAX.min(rows + 1))).await?;
    // Only the answer about one client has adjustments.
    if adjustments.is_some() && args.top.is_none() {
        periods = request::list(server, &path).await?.periods;
        if !args.wants_ended() {
            // A period that has ended between the two requests is in both answers.
            let ended = request::list(server, &path.with("endedAfter", EPOCH)).await?.periods;
            periods.retain(|open| ended.iter().all(|it| (&it.name, &it.start) != (&open.name, &open.start)));
            periods.extend(ended);
        }
        periods.sort_by(|one, other| (&one.name, &other.start).cmp(&(&other.name, &one.start)));
        return Ok(args.table(&periods) + &table::adjustments(&adjustments.unwrap_or_default()));
    }
    let is_cut = periods.len() > rows || periods.len() == PAGE_MAX;
    periods.truncate(rows);
    let more = format!("… only the {rows} nearest to their limits; --top shows up to {PAGE_MAX}, and -o csv all\n");
    Ok(args.table(&periods) + if is_cut { &more } else { "" })
}
