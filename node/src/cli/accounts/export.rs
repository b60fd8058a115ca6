//! All periods as CSV or JSON, printed while they arrive. The output is valid only if it is complete.

use std::time::{Duration, Instant};

use quorate_api::accounts::PeriodList;
use quorate_api::http::ReceivedError;
use quorate_client::{CodedError, Download, Error};

use super::request::{self, ApiPath, RETRY_PAUSE, SCAN_TIMEOUT};
use crate::cli::admin_client::{Server, reason, value};
use crate::cli::output::print_json;
use crate::cli::progress::Progress;
use crate::cli::{Failure, check_output};

/// Ends a CSV file that has broken off. People see it, and its open quote makes a strict parser fail.
const INCOMPLETE: &str = "\r\n\"INCOMPLETE: this export broke off\r\n";
/// How long an export waits for a cluster that has stopped answering. An election takes about a second.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// Far more than a row with the longest names.
const ROW_BYTES_MAX: usize = 4 << 20;

fn broken_off(periods: u64, why: &str) -> Failure {
    Failure::Failed(format!("the export is incomplete after {periods} periods: {why}; discard it and try again"))
}

/// With `has_end_mark` the reader learns from the missing mark that the output is incomplete.
pub(super) async fn csv(
    server: &Server,
    path: ApiPath,
    progress: &Progress,
    has_end_mark: bool,
) -> Result<(), Failure> {
    let download = server.download(path.with("format", "csv").as_str(), SCAN_TIMEOUT).await;
    let download = download.map_err(|CodedError { error, code, .. }| match error {
        Error::Refused { status, reason } => request::refusal(status, &ReceivedError::new(reason, code.as_deref())),
        other => Failure::Failed(reason(&other)),
    })?;
    let copied = copy(download, progress).await;
    if copied.is_err() && !has_end_mark {
        print!("{INCOMPLETE}");
    }
    copied
}

async fn copy(mut download: Download, progress: &Progress) -> Result<(), Failure> {
    let (mut pending, mut lines) = (Vec::new(), 0_u64);
    loop {
        let broken_off = move |why: &str| broken_off(lines.saturating_sub(1), why);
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

/// Prints one object like a page of the HTTP API, with a period in each line. Any node can continue the list.
pub(super) async fn json(server: &Server, path: ApiPath, progress: &Progress) -> Result<(), Failure> {
    let (mut page, mut periods) = (request::list(server, &path).await?, 0);
    let mut text = r#"{"periods":["#.to_owned();
    loop {
        for period in &page.periods {
            text += if periods == 0 { "\n" } else { ",\n" };
            text += &serde_json::to_string(period).map_err(Failure::of)?;
            periods += 1;
        }
        print_json(&std::mem::take(&mut text));
        check_output()?;
        progress.set(periods);
        let Some(next) = &page.next else { break };
        let next = path.clone().with("after", next);
        page = next_page(server, &next).await.map_err(|why| broken_off(periods, &why))?;
    }
    let adjustments = page.adjustments.as_ref().map(serde_json::to_string).transpose().map_err(Failure::of)?;
    let adjustments = adjustments.map(|list| format!(r#","adjustments":{list}"#)).unwrap_or_default();
    print_json(&format!("\n]{adjustments}}}\n"));
    Ok(())
}

async fn next_page(server: &Server, path: &ApiPath) -> Result<PeriodList, String> {
    let asked = Instant::now();
    loop {
        match request::get(server, path, SCAN_TIMEOUT).await {
            Ok((status, body)) => return value(server, status, &body),
            Err(why) if asked.elapsed() >= OUTAGE_MAX => return Err(why),
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}
