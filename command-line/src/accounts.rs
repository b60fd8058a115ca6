//! The flags of `accounts` and `adjust`.

use std::str::FromStr;

use quorate_limits::Date;

use crate::{LineFormat, ListFormat, flag, name_of};

/// Ends a CSV file that has broken off. People see it, and its open quote makes a strict parser fail.
pub const INCOMPLETE_CSV: &str = "\r\n\"INCOMPLETE: this export broke off\r\n";
/// The exit code of `--complete` if periods were lost.
pub const LOST_EXIT_CODE: u8 = 3;
/// The end mark of an export with lost periods, which the plugin reads.
pub const LOST_MARK: &str = "lost";

/// What follows the policy in `accounts`.
#[derive(clap::Args, Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct AccountsFlags {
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
    #[arg(long, value_name = "TIME", value_parser = date)]
    pub ended_after: Option<Date>,
    /// The periods that ended at or before this time
    #[arg(long, value_name = "TIME", value_parser = date)]
    pub ended_by: Option<Date>,
    /// Only so many periods, those nearest to their limits; at most 1000 [default: 20 in a table, otherwise all]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub top: Option<u16>,
    /// For an invoice: print nothing and exit with 1 while these periods can still change. If a period may be missing or
    /// have the wrong plan, print the list and exit with 3
    #[arg(long, requires = "ended_by")]
    pub complete: bool,
    /// The adjustments instead of the periods. --ended-after and --ended-by select them by the end of their period,
    /// and those of a balance by their time
    #[arg(long, conflicts_with_all = ["search", "ended", "top", "complete", "columns"])]
    pub adjustments: bool,
    /// Begin CSV with a byte order mark, which Excel needs to read it as UTF-8
    #[arg(long)]
    pub bom: bool,
    /// Add the columns planLimit, soft, retired, override, keys, drawn and overdrawn to CSV
    #[arg(long, value_name = "WHICH", value_parser = ["all"])]
    pub columns: Option<String>,
    /// csv and json have all periods, in no particular order. If they break off, the command fails
    #[arg(short = 'o', long = "output", default_value = "table")]
    pub format: ListFormat,
}

/// What follows the policy in `adjust`.
#[derive(clap::Args, Clone, Debug)]
#[command(group = clap::ArgGroup::new("change").required(true).args(["grant", "used", "refund", "delete"]))]
pub struct AdjustFlags {
    /// The client's value for each countBy key of the policy, as in team=search. A value alone is a client_id. Add
    /// the keys that select its override, as in plan=pro, if its account is new or its plan has changed
    #[arg(required = true, value_name = "CLIENT|KEY=VALUE")]
    pub client: Vec<String>,
    /// The name of a CalendarWindow or Balance limit
    #[arg(long, value_name = "LIMIT", required_unless_present = "delete")]
    pub name: Option<String>,
    /// Add this to the limit; a negative amount takes away. On a CalendarWindow it ends with the period
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, value_parser = amount::<i64>)]
    pub grant: Option<i64>,
    /// Set what the client has used in the period
    #[arg(long, value_name = "AMOUNT", value_parser = amount::<u64>)]
    pub used: Option<u64>,
    /// Lower what the client has spent in the period by this. Credit that the period has drawn returns to its balance first
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true, value_parser = refund)]
    pub refund: Option<u64>,
    /// Change the period that contains this time, as in 2027-03-31T23:59:00Z. That period must not be final. A Balance
    /// ignores it [default: now]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub time: Option<String>,
    /// Delete the client's account, with its balances and ended periods, and all retired accounts that have these keys.
    /// This cannot be undone
    #[arg(long, conflicts_with_all = ["name", "time", "id", "note"])]
    pub delete: bool,
    /// Identifies the adjustment, such as the id of a payment. For at least 35 days, a repetition with this id changes
    /// nothing [default: a random id, which is printed first]
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Why the adjustment is made, in at most 256 bytes. It is shown with the adjustment
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
    /// json is the answer of the HTTP API
    #[arg(short = 'o', long = "output", default_value = "text")]
    pub format: LineFormat,
}

impl AccountsFlags {
    /// These flags as the arguments of a program, without the client.
    pub fn to_arguments(&self) -> Vec<String> {
        let flags = [
            flag("name", self.name.as_ref()),
            flag("search", self.search.as_ref()),
            self.ended.then(|| "--ended".to_owned()),
            flag("ended-after", self.ended_after),
            flag("ended-by", self.ended_by),
            flag("top", self.top),
            self.complete.then(|| "--complete".to_owned()),
            self.adjustments.then(|| "--adjustments".to_owned()),
            self.bom.then(|| "--bom".to_owned()),
            flag("columns", self.columns.as_ref()),
            flag("output", name_of(&self.format)),
        ];
        flags.into_iter().flatten().collect()
    }
}

impl AdjustFlags {
    /// These flags as the arguments of a program, without the client.
    pub fn to_arguments(&self) -> Vec<String> {
        let flags = [
            flag("name", self.name.as_ref()),
            flag("grant", self.grant),
            flag("used", self.used),
            flag("refund", self.refund),
            flag("time", self.time.as_ref()),
            self.delete.then(|| "--delete".to_owned()),
            flag("id", self.id.as_ref()),
            flag("note", self.note.as_ref()),
            flag("output", name_of(&self.format)),
        ];
        flags.into_iter().flatten().collect()
    }
}

fn amount<T: FromStr>(text: &str) -> Result<T, &'static str> {
    text.parse().or(Err("give a whole number in the limit's unit; fractions need a smaller unit, such as cents"))
}

fn refund(text: &str) -> Result<u64, &'static str> {
    let amount = u64::try_from(amount::<i64>(text)?).ok();
    amount.filter(|amount| *amount > 0).ok_or("give the amount to return, which is at least 1")
}

/// The node gets the text, because a `Date` is rounded up and could lie in the next period.
fn time(text: &str) -> Result<String, &'static str> {
    date(text).map(|_| text.to_owned())
}

/// A date alone is refused: its midnight in UTC selects the wrong month of a policy west of Greenwich.
fn date(text: &str) -> Result<Date, &'static str> {
    Date::parse(text).ok_or("give a time with its offset, as in 2027-04-01T00:00:00Z or …T00:00:00+02:00")
}
