//! The parameters of requests about accounts. An unknown one is refused, because an invoice must not ignore a misspelt filter.

use std::fmt;
use std::str::FromStr;

use quorate_api::accounts::PAGE_MAX;
use quorate_api::http::ENTRIES_MAX;
use quorate_limits::long_value::COUNTED_BYTES_MAX;
use quorate_limits::{AccountPeriod, AccountPosition, Date, PeriodSpan};

use super::csv::CsvOptions;
use crate::http::masked_ids::mask;
use crate::http::query::{BadEncoding, parameters};

/// Which periods are wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Filter {
    pub span: PeriodSpan,
    /// Keys that the client must have, with their values.
    pub client: Vec<(String, String)>,
    /// The name of the limit.
    pub name: Option<String>,
    /// What one of the client's values must contain, in lower case.
    pub search: Option<String>,
}

impl Filter {
    pub fn has_client(&self, client: &[(String, String)]) -> bool {
        self.client.iter().all(|entry| client.contains(entry))
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.name.as_deref().is_none_or(|wanted| wanted == name)
    }

    /// A period of a wanted client of a policy in this domain, as readers may see it, if the rest is wanted too.
    pub fn select(&self, domain: &str, period: AccountPeriod) -> Option<AccountPeriod> {
        // After the mask, or a search would reveal an id digit by digit.
        let period = self.has_name(&period.name).then(|| mask(domain, period))?;
        let is_found = |text: &String| period.client.iter().any(|(_, value)| value.to_lowercase().contains(text));
        self.search.as_ref().is_none_or(is_found).then_some(period)
    }
}

/// What a route lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listed {
    Periods,
    Adjustments,
}

impl Listed {
    fn parameters(self) -> &'static str {
        match self {
            Self::Periods => {
                "endedAfter, endedBy, complete, key.KEY, name, search, top, after, limit, format, columns or bom"
            }
            Self::Adjustments => "endedAfter, endedBy, key.KEY, name, after, limit, format or bom",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListQuery {
    pub filter: Filter,
    pub top: Option<usize>,
    pub after: Option<Cursor>,
    pub limit: Option<usize>,
    /// `None` for JSON.
    pub csv: Option<CsvOptions>,
    /// Whether the list is refused while waiting would change it.
    pub must_be_complete: bool,
}

impl ListQuery {
    pub fn parse(query: Option<&str>, listed: Listed) -> Result<Self, String> {
        let mut client = Vec::new();
        let mut name = None;
        let mut search = None;
        let mut ended_after = None;
        let mut ended_by = None;
        let mut top = None;
        let mut after = None;
        let mut limit = None;
        let mut complete = None;
        let mut is_csv = false;
        let mut options = CsvOptions::default();
        let of_periods = listed == Listed::Periods;
        for (key, value) in distinct(query)? {
            match key.as_str() {
                "endedAfter" => ended_after = Some(date(&key, &value)?),
                "endedBy" => ended_by = Some(date(&key, &value)?),
                "complete" if of_periods => complete = Some(flag(&key, &value)?),
                "name" => name = Some(value),
                "search" if of_periods => search = Some(value.to_lowercase()),
                "top" if of_periods => top = Some(count(&key, &value)?),
                "limit" => limit = Some(count(&key, &value)?),
                "after" => after = Some(value.parse()?),
                "format" if value == "json" || value == "csv" => is_csv = value == "csv",
                "format" => return Err("format: is neither json nor csv".to_owned()),
                "columns" if of_periods && value == "all" => options.has_all_columns = true,
                "columns" if of_periods => return Err("columns: give all, or leave it out".to_owned()),
                "bom" => options.has_bom = flag(&key, &value)?,
                _ => client.push(entry(&key, value, listed.parameters())?),
            }
        }
        if (after.is_some() || limit.is_some()) && (top.is_some() || is_csv) {
            return Err("top and format=csv have no pages; leave out after and limit".to_owned());
        }
        if !is_csv && options != CsvOptions::default() {
            return Err(format!("{}: needs format=csv", if options.has_bom { "bom" } else { "columns" }));
        }
        let span = match (ended_after.unwrap_or_default(), ended_by.unwrap_or(Date(u64::MAX))) {
            _ if ended_after.or(ended_by).is_none() => PeriodSpan::Open,
            (after, by) if after < by => PeriodSpan::Ended { after, by },
            _ => {
                return Err(
                    "endedAfter is not before endedBy, so no period can match; for March give 1 March and 1 April"
                        .to_owned(),
                );
            }
        };
        if complete.is_some() && span == PeriodSpan::Open {
            return Err("complete: open periods are never complete; add endedBy".to_owned());
        }
        let csv = is_csv.then_some(options);
        let must_be_complete = complete == Some(true);
        Ok(Self { filter: Filter { span, client, name, search }, top, after, limit, csv, must_be_complete })
    }
}

/// The client that a query names, which has no other parameters.
pub(super) fn client(query: Option<&str>) -> Result<Vec<(String, String)>, String> {
    distinct(query)?.into_iter().map(|(key, value)| entry(&key, value, "key.KEY")).collect()
}

/// The parameters, each of which may occur once.
pub(super) fn distinct(query: Option<&str>) -> Result<Vec<(String, String)>, String> {
    let all = parameters(query).map_err(|BadEncoding| "the query is not percent-encoded UTF-8")?;
    if all.len() > 2 * ENTRIES_MAX || all.iter().any(|(key, value)| key.len().max(value.len()) > COUNTED_BYTES_MAX) {
        return Err(format!(
            "the query is too long; give at most {ENTRIES_MAX} keys, and values of at most {COUNTED_BYTES_MAX} bytes"
        ));
    }
    match all.iter().enumerate().find(|(at, (key, _))| all[..*at].iter().any(|(other, _)| other == key)) {
        Some((_, (key, _))) => Err(format!("the parameter {key:?} occurs twice; give it once")),
        None => Ok(all),
    }
}

pub(super) fn entry(parameter: &str, value: String, known: &str) -> Result<(String, String), String> {
    let key =
        parameter.strip_prefix("key.").ok_or_else(|| format!("there is no parameter {parameter:?}; use {known}"))?;
    Ok((key.to_owned(), value))
}

fn date(parameter: &str, value: &str) -> Result<Date, String> {
    // In a query a plus sign stands for a space.
    let parsed = Date::parse(value).or_else(|| Date::parse(&value.replace(' ', "+")));
    parsed.ok_or_else(|| format!("{parameter}: {value:?} is no time; give RFC 3339, as in 2027-04-01T00:00:00Z"))
}

fn flag(parameter: &str, value: &str) -> Result<bool, String> {
    value.parse().map_err(|_| format!("{parameter}: give true or false"))
}

pub(super) fn count(parameter: &str, value: &str) -> Result<usize, String> {
    let count = value.parse().ok().filter(|count| (1..=PAGE_MAX).contains(count));
    count.ok_or_else(|| format!("{parameter}: {value:?} is out of bounds; give 1 to {PAGE_MAX}"))
}

/// Where a page begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    pub at: AccountPosition,
    pub stage: Stage,
}

/// Which accounts a list visits. One that names a client passes through both stages, and any other stays in the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// All accounts of the client.
    #[default]
    Own,
    /// The retired accounts that have further keys.
    Others,
}

impl Stage {
    /// The end of its cursors. It is not a hex digit.
    fn suffix(self) -> &'static str {
        match self {
            Self::Own => "",
            Self::Others => "o",
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AccountPosition { account, period } = self.at;
        write!(formatter, "{:032x}{period:08x}{}", u128::from_be_bytes(account), self.stage.suffix())
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |stage: Stage| Some(Self { at: position(text.strip_suffix(stage.suffix())?)?, stage });
        STAGES.into_iter().find_map(parse).ok_or("after: is no cursor; give `next` of the page before")
    }
}

const STAGES: [Stage; 2] = [Stage::Own, Stage::Others];

fn position(digits: &str) -> Option<AccountPosition> {
    let (account, period) = digits.split_at_checked(32).filter(|(_, period)| period.len() == 8)?;
    let account = u128::from_str_radix(account, 16).ok()?.to_be_bytes();
    Some(AccountPosition { account, period: u32::from_str_radix(period, 16).ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_end_of_a_span_may_be_left_out() {
        let span = |query| ListQuery::parse(Some(query), Listed::Periods).unwrap().filter.span;
        let april = Date::parse("2027-04-01T00:00:00Z").unwrap();
        assert_eq!(span("key.team=a"), PeriodSpan::Open);
        assert_eq!(span("endedBy=2027-04-01T02:00:00+02:00"), PeriodSpan::Ended { after: Date(0), by: april });
        assert_eq!(span("endedAfter=2027-04-01T00:00:00Z"), PeriodSpan::Ended { after: april, by: Date(u64::MAX) });
    }

    #[test]
    fn cursor_gives_its_position() {
        let at = AccountPosition { account: *b"\0sixteen  bytes\xff", period: 7 };
        for cursor in STAGES.map(|stage| Cursor { at, stage }) {
            assert_eq!(
                ListQuery::parse(Some(&format!("after={cursor}")), Listed::Periods).unwrap().after,
                Some(cursor)
            );
        }
    }

    #[test]
    fn what_would_be_ignored_is_refused() {
        for (query, expected) in [
            ("team=a", "there is no parameter \"team\"; use endedAfter"),
            ("key.team=a&key.team=b", "occurs twice"),
            ("endedBy=2027-04-01", "give RFC 3339"),
            ("endedAfter=2027-04-01T00:00:00Z&endedBy=2027-04-01T00:00:00Z", "no period can match"),
            ("top=0", "give 1 to 1000"),
            ("limit=1001", "give 1 to 1000"),
            ("top=5&limit=3", "no pages"),
            ("format=csv&limit=3", "no pages"),
            ("format=xml", "neither json nor csv"),
            ("after=%C3%A9", "is no cursor"),
            ("complete=true", "add endedBy"),
            ("endedBy=2027-04-01T00:00:00Z&complete=1", "complete: give true or false"),
            ("bom=true", "bom: needs format=csv"),
            ("columns=all", "columns: needs format=csv"),
            ("format=csv&columns=keys", "columns: give all"),
        ] {
            let error = ListQuery::parse(Some(query), Listed::Periods).unwrap_err();
            assert!(error.contains(expected), "{query}: {error}");
        }
        for query in ["top=1", "search=a", "complete=true", "columns=all"] {
            let error = ListQuery::parse(Some(query), Listed::Adjustments).unwrap_err();
            assert!(error.starts_with("there is no parameter"), "{query}: {error}");
        }
    }
}
