//! `ratelimiter accounts`, `adjust` and `events`: what clients have used, corrections of that, and the thresholds that
//! they have reached.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

pub(super) mod adjust;
mod amounts;
mod completeness;
pub(super) mod events;
mod export;
pub(super) mod hints;
mod lookup;
mod overflows;
pub(super) mod request;
mod table;
mod trail;

use quorate_api::accounts::{AdjustmentList, PAGE_MAX, PeriodAnswer, PeriodList};
use quorate_api::http::Entry;
use quorate_command_line::{AccountsFlags, LOST_EXIT_CODE, LOST_MARK, ListFormat};
use quorate_limits::PolicyName;

use self::completeness::Completeness;
use self::lookup::{ClientPeriods, EPOCH};
use self::overflows::Overflows;
use self::request::ApiPath;
use super::admin_client::{Server, ServerArgs};
use super::output::print_end_mark;
use super::progress::Progress;
use super::status::DATA_PORT;
use super::{Failure, check_output, client_entries};

pub(super) const HELP: &str = "Examples:
  ratelimiter accounts llm/teams                   those nearest to their limits
  ratelimiter accounts llm/teams team=search       one client, with its history
  ratelimiter accounts llm/teams --ended -o csv    all ended periods
  ratelimiter accounts llm/teams --adjustments     the grants, refunds and corrections of all clients
  ratelimiter accounts llm/teams --complete -o csv --ended-after 2027-03-01T00:00:00Z --ended-by 2027-04-01T00:00:00Z

If a list of ended periods is not complete, the standard error says why. An export that breaks off has the exit code 1 and is not valid: JSON stays unclosed, and CSV ends with an unclosed cell \
that begins with INCOMPLETE. If the cluster requires access tokens, yours needs the role read.";

/// Rows of the table without `--top`.
const ROWS: u16 = 20;

#[derive(clap::Args, Clone, Debug)]
pub struct AccountsArgs {
    /// NAMESPACE/NAME, or the NAME of a policy in the namespace default
    #[arg(value_parser = request::policy)]
    pub policy: PolicyName,
    #[command(flatten)]
    pub flags: AccountsFlags,
    /// For `kubectl quorate`: ends a complete output with a mark.
    #[arg(long, hide = true)]
    pub end_mark: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

impl AccountsArgs {
    fn wants_ended(&self) -> bool {
        self.flags.ended || self.flags.ended_after.is_some() || self.flags.ended_by.is_some()
    }

    /// The table of these periods, or why it may be empty.
    fn table(&self, periods: &[PeriodAnswer], overflows: &Overflows) -> String {
        if !periods.is_empty() {
            return table::periods(periods, overflows);
        }
        let text = if self.wants_ended() {
            "No ended periods match. Without --ended, --ended-after and --ended-by, the open ones are shown.\n"
        } else if self.flags.client.is_empty() && self.flags.name.is_none() && self.flags.search.is_none() {
            "No periods. A client gets an account with its first charge or adjustment.\n"
        } else {
            "No periods match. A client gets an account with its first charge or adjustment.\n"
        };
        text.to_owned()
    }

    /// The list with all filters, but without `--top`.
    fn path(&self, client: &[Entry]) -> ApiPath {
        let after = self.flags.ended_after.map(|after| after.to_string());
        ApiPath::of_accounts(&self.policy, if self.flags.adjustments { "/adjustments" } else { "" })
            .with_client(client)
            .with_some("name", self.flags.name.as_ref())
            .with_some("search", self.flags.search.as_ref())
            .with_some("endedAfter", after.or_else(|| self.flags.ended.then(|| EPOCH.to_owned())))
            .with_some("endedBy", self.flags.ended_by)
            .with_some("complete", self.flags.complete.then_some(true))
    }

    /// Adds the flags that only CSV has.
    fn csv_path(&self, path: ApiPath) -> ApiPath {
        path.with_some("top", self.flags.top)
            .with_some("bom", self.flags.bom.then_some(true))
            .with_some("columns", self.flags.columns.as_ref())
    }

    /// Finds the flags that contradict each other by their values.
    fn check(&self) -> Result<(), Failure> {
        let error = if self.flags.ended_after.zip(self.flags.ended_by).is_some_and(|(after, by)| after >= by) {
            "--ended-after is not before --ended-by, so no period can match; for March give 1 March and 1 April"
        } else if (self.flags.bom || self.flags.columns.is_some()) && self.flags.format != ListFormat::Csv {
            "--bom and --columns apply only to CSV; add -o csv"
        } else {
            return Ok(());
        };
        Err(Failure::Invalid(vec![error.to_owned()]))
    }
}

pub(super) async fn run(args: &AccountsArgs) -> Result<(), Failure> {
    args.check()?;
    let path = args.path(&client_entries(&args.flags.client)?);
    let server = args.server.server(DATA_PORT)?;
    let rows = if args.flags.adjustments { "adjustments" } else { "periods" };
    let progress = Progress::counting(format!("reading accounts from {server}"), rows);
    if args.server.names_several() {
        // A list may take long, so a node that hangs must be found earlier. If none is ready, the list says why.
        let _ = server.find_ready().await;
    }
    let printed = if args.flags.adjustments {
        print_adjustments(args, &server, path, progress).await.map(|()| Completeness::default())
    } else {
        print_periods(args, &server, path, progress).await
    };
    let completeness = hints::naming_policies(&server, printed).await?;
    completeness.warn();
    let is_lost = args.flags.complete && completeness.is_incomplete();
    if args.end_mark {
        print_end_mark(if is_lost { LOST_MARK } else { "" });
    }
    // The exit code 3 promises that all other rows were written.
    check_output()?;
    Failure::of_exit_code(if is_lost { LOST_EXIT_CODE } else { 0 })
}

async fn print_adjustments(
    args: &AccountsArgs,
    server: &Server,
    path: ApiPath,
    progress: Progress,
) -> Result<(), Failure> {
    match args.flags.format {
        ListFormat::Table => trail::as_table(server, path, &progress).await.map(|text| {
            drop(progress);
            print!("{text}");
        }),
        ListFormat::Csv => {
            export::csv::<AdjustmentList>(server, args.csv_path(path), &progress, args.end_mark).await.map(drop)
        }
        ListFormat::Json => export::adjustments_as_json(server, path, &progress).await,
    }
}

async fn print_periods(
    args: &AccountsArgs,
    server: &Server,
    path: ApiPath,
    progress: Progress,
) -> Result<Completeness, Failure> {
    if let Some(ended_by) = args.flags.ended_by.filter(|_| !args.flags.complete) {
        hints::warn_of_future_end(server, ended_by).await;
    }
    match args.flags.format {
        ListFormat::Table => as_table(args, server, path).await.map(|(text, completeness)| {
            drop(progress);
            print!("{text}");
            completeness
        }),
        ListFormat::Csv => {
            let exported = export::csv::<PeriodList>(server, args.csv_path(path.clone()), &progress, args.end_mark);
            let mut completeness = exported.await?;
            if completeness.is_incomplete()
                && let Ok(page) = request::list(server, &path.with("limit", 1)).await
            {
                completeness.explain(&page);
            }
            Ok(completeness)
        }
        ListFormat::Json => export::periods_as_json(server, path.with_some("top", args.flags.top), &progress).await,
    }
}

async fn as_table(args: &AccountsArgs, server: &Server, path: ApiPath) -> Result<(String, Completeness), Failure> {
    let rows = usize::from(args.flags.top.unwrap_or(ROWS));
    // One more shows whether the table is complete.
    let nearest: PeriodList = request::list(server, &path.clone().with("top", PAGE_MAX.min(rows + 1))).await?;
    // Only the answer about one client has adjustments.
    if let Some(adjustments) = nearest.adjustments.as_ref().filter(|_| args.flags.top.is_none()) {
        let all = if args.wants_ended() {
            ClientPeriods::read(server, &path).await?
        } else {
            ClientPeriods::read_with_ended(server, &path).await?
        };
        let overflows = Overflows::read(server, &args.policy, &all.periods).await;
        let plans = if args.wants_ended() { String::new() } else { all.plans(&overflows) };
        return Ok((
            args.table(&all.periods, &overflows) + all.more() + &plans + &table::adjustments(adjustments),
            all.completeness,
        ));
    }
    let completeness = Completeness::of_page(&nearest);
    let mut periods = nearest.periods;
    let is_cut = periods.len() > rows || periods.len() == PAGE_MAX;
    periods.truncate(rows);
    let more = format!("… only the {rows} nearest to their limits; --top shows up to {PAGE_MAX}, and -o csv all\n");
    let overflows = Overflows::read(server, &args.policy, &periods).await;
    Ok((args.table(&periods, &overflows) + if is_cut { &more } else { "" }, completeness))
}
