//! All periods or adjustments as CSV or JSON, printed while they arrive. The output is valid only if it is complete.

use std::time::{Duration, Instant};

use quorate_api::accounts::{AdjustmentAnswer, AdjustmentList, OMITTED_HEADER, PeriodAnswer, PeriodList};
use quorate_api::http::ReceivedError;
use quorate_client::{CodedError, Download, Error};
use quorate_command_line::INCOMPLETE_CSV;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::completeness::Completeness;
use super::request::{self, ApiPath, RETRY_PAUSE, SCAN_TIMEOUT};
use crate::cli::admin_client::{CallError, Server, reason, value};
use crate::cli::output::print_json;
use crate::cli::progress::Progress;
use crate::cli::validate::warn;
use crate::cli::{Failure, check_output};

const OMITS_CREDIT: &str = "this CSV lacks the columns drawn and overdrawn, so it does not show what was spent beyond a \
                            limit with overflowTo; add --columns all";
/// How long an export waits for a cluster that has stopped answering. An election takes about a second.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// Far more than a row with the longest names.
const ROW_BYTES_MAX: usize = 4 << 20;

/// A page of a list.
pub(super) trait Page: DeserializeOwned {
    type Row: Serialize;
    /// What the rows are called, in messages and in JSON.
    const ROWS: &str;

    fn rows(&self) -> &[Self::Row];
    fn next(&self) -> Option<&str>;
}

impl Page for PeriodList {
    type Row = PeriodAnswer;
    const ROWS: &str = "periods";

    fn rows(&self) -> &[Self::Row] {
        &self.periods
    }

    fn next(&self) -> Option<&str> {
        self.next.as_deref()
    }
}

impl Page for AdjustmentList {
    type Row = AdjustmentAnswer;
    const ROWS: &str = "adjustments";

    fn rows(&self) -> &[Self::Row] {
        &self.adjustments
    }

    fn next(&self) -> Option<&str> {
        self.next.as_deref()
    }
}

fn broken_off<P: Page>(rows: u64, why: &str) -> Failure {
    failure!("the export is incomplete after {rows} {}: {why}; discard it and try again", P::ROWS)
}

/// With `has_end_mark` the reader learns from the missing mark that the output is incomplete.
pub(super) async fn csv<P: Page>(
    server: &Server,
    path: ApiPath,
    progress: &Progress,
    has_end_mark: bool,
) -> Result<Completeness, Failure> {
    let download = server.download(path.with("format", "csv").as_str(), SCAN_TIMEOUT).await;
    let download = download.map_err(|CodedError { error, code, .. }| match error {
        Error::Refused { status, reason } => request::refusal(status, &ReceivedError::new(reason, code.as_deref())),
        other => Failure::Failed(reason(&other)),
    })?;
    let completeness = Completeness::of_headers(download.headers());
    if download.headers().contains_key(OMITTED_HEADER) {
        warn(&[OMITS_CREDIT.to_owned()]);
    }
    let copied = copy::<P>(download, progress).await;
    if copied.is_err() && !has_end_mark {
        print!("{INCOMPLETE_CSV}");
    }
    copied.map(|()| completeness)
}

async fn copy<P: Page>(mut download: Download, progress: &Progress) -> Result<(), Failure> {
    let mut pending = Vec::new();
    let mut lines = 0_u64;
    loop {
        let broken_off = move |why: &str| broken_off::<P>(lines.saturating_sub(1), why);
        let piece = tokio::time::timeout(SCAN_TIMEOUT, download.piece()).await;
        let piece = piece.map_err(|_| broken_off(&format!("nothing has arrived for {SCAN_TIMEOUT:?}")))?;
        match piece.map_err(|error| broken_off(&reason(&error)))? {
            Some(_) if pending.len() > ROW_BYTES_MAX => return Err(broken_off("the response is not CSV")),
            Some(piece) => {
                // No cell contains a line break.
                lines += piece.iter().map(|byte| u64::from(*byte == b'\n')).sum::<u64>();
                pending.extend_from_slice(&piece);
            }
            None if pending.ends_with(b"\r\n") => break,
            None => return Err(broken_off("the response ends within a row")),
        }
        let printable = before_last_cell(&pending);
        print!("{}", String::from_utf8_lossy(pending.drain(..printable).as_slice()));
        check_output()?;
        progress.set(lines.saturating_sub(1));
    }
    print!("{}", String::from_utf8_lossy(&pending));
    Ok(())
}

/// Where the last cell of the last whole row begins. Until the end, the output stops there: if this process is killed,
/// its last row lacks a column.
fn before_last_cell(bytes: &[u8]) -> usize {
    let rows = &bytes[..bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0)];
    rows.iter().rposition(|byte| *byte == b',').unwrap_or(0)
}

/// Prints one object like a page of the HTTP API, with a period in each line.
pub(super) async fn periods_as_json(
    server: &Server,
    path: ApiPath,
    progress: &Progress,
) -> Result<Completeness, Failure> {
    /// The fields after the periods.
    #[derive(Serialize)]
    struct Rest<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        adjustments: Option<Vec<AdjustmentAnswer>>,
        #[serde(flatten)]
        completeness: &'a Completeness,
    }
    let mut completeness = None;
    let add_page = |page: &PeriodList| completeness.get_or_insert_with(|| Completeness::of_page(page)).add_page(page);
    let PeriodList { adjustments, .. } = print_rows(server, path, progress, add_page).await?;
    let completeness = completeness.unwrap_or_default();
    let rest = serde_json::to_string(&Rest { adjustments, completeness: &completeness }).map_err(Failure::of)?;
    let end = if rest == "{}" { "}".to_owned() } else { rest.replacen('{', ",", 1) };
    print_json(&format!("\n]{end}\n"));
    Ok(completeness)
}

/// The same with an adjustment in each line.
pub(super) async fn adjustments_as_json(server: &Server, path: ApiPath, progress: &Progress) -> Result<(), Failure> {
    print_rows(server, path, progress, |_: &AdjustmentList| {}).await?;
    print_json("\n]}\n");
    Ok(())
}

/// Prints the start of an object and the rows of all pages, and returns the last page. Any node can continue the list.
async fn print_rows<P: Page>(
    server: &Server,
    path: ApiPath,
    progress: &Progress,
    mut visit: impl FnMut(&P),
) -> Result<P, Failure> {
    let mut page = request::list::<P>(server, &path).await?;
    let mut rows = 0;
    let mut text = format!(r#"{{"{}":["#, P::ROWS);
    loop {
        visit(&page);
        for row in page.rows() {
            text += if rows == 0 { "\n" } else { ",\n" };
            text += &serde_json::to_string(row).map_err(Failure::of)?;
            rows += 1;
        }
        print_json(&std::mem::take(&mut text));
        check_output()?;
        progress.set(rows);
        let Some(next) = page.next() else { return Ok(page) };
        let next = path.clone().with("after", next);
        page = next_page(server, &next).await.map_err(|why| broken_off::<P>(rows, &why.to_string()))?;
    }
}

async fn next_page<P: Page>(server: &Server, path: &ApiPath) -> Result<P, CallError> {
    let asked = Instant::now();
    loop {
        match request::get(server, path, SCAN_TIMEOUT).await {
            Ok((status, body)) => return value(server, status, &body),
            Err(why) if asked.elapsed() >= OUTAGE_MAX => return Err(why),
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}
