//! `ratelimiter accounts --adjustments`: the adjustments of all clients of a policy.

use std::cmp::Reverse;

use quorate_api::accounts::{AdjustmentList, PAGE_MAX};

use super::request::{self, ApiPath};
use super::table;
use crate::cli::Failure;
use crate::cli::admin_client::Server;
use crate::cli::progress::Progress;

/// The latest adjustments, the newest first. A node lists them in no order, so this reads all.
pub(super) async fn as_table(server: &Server, path: ApiPath, progress: &Progress) -> Result<String, Failure> {
    let mut latest = Vec::new();
    let mut count = 0;
    let mut after = None;
    loop {
        let AdjustmentList { adjustments, next } =
            request::list(server, &path.clone().with_some("after", after)).await?;
        count += adjustments.len();
        progress.set(count as u64);
        latest.extend(adjustments);
        // Times are in UTC and of equal length, so their texts sort as they do.
        latest.sort_by_cached_key(|it| Reverse((it.time.clone(), it.id.clone())));
        latest.truncate(PAGE_MAX);
        after = next;
        if after.is_none() {
            break;
        }
    }
    if latest.is_empty() {
        return Ok("No adjustments match.\n".to_owned());
    }
    let more = format!("… only the latest {PAGE_MAX} of {count}; -o csv shows all\n");
    Ok(table::adjustments_of_clients(&latest) + if count > PAGE_MAX { &more } else { "" })
}
