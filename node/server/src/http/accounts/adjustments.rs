//! `GET /v1/accounts/{namespace}/{policy}/adjustments`: who has changed which account, a page at a time or all as CSV.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use futures::{StreamExt as _, future, stream};
use quorate_api::accounts::{AdjustmentList, PAGE_MAX};
use quorate_limits::{AccountPosition, Adjustment, Level, PeriodSpan, Policy, PolicyName};

use super::csv::{self, Table};
use super::query::{Cursor, Filter, ListQuery, Listed};
use super::{PAGE_TEXT_BYTES, Refusal, selected};
use crate::access::Sender;
use crate::http::answer::{self, PathParts};
use crate::http::masked_ids::mask_adjustment;
use crate::http::{HttpState, SharedHttpState};

pub(super) async fn list(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let ListQuery { mut filter, after, limit, csv, .. } = ListQuery::parse(query.as_deref(), Listed::Adjustments)?;
    let policy = PolicyName { namespace, name };
    let keys = selected(&http_state, &sender, &policy, &mut filter).await?.keys();
    let scan = AdjustmentScan { http_state, sender, policy, filter, next: Some(after.unwrap_or_default().at) };
    Ok(match csv {
        Some(options) => csv::respond(Body::from_stream(pieces(scan, Table { keys, options }))),
        None => answer::json(StatusCode::OK, &next_page(scan, limit.unwrap_or(PAGE_MAX)).await?),
    })
}

struct AdjustmentScan {
    http_state: Arc<HttpState>,
    sender: Sender,
    policy: PolicyName,
    filter: Filter,
    /// The first position that was not visited; `None` after the last.
    next: Option<AccountPosition>,
}

impl AdjustmentScan {
    /// The next few wanted adjustments, as readers may see them. Empty only after the last.
    async fn read(&mut self) -> Result<Vec<(AccountPosition, Adjustment)>, Refusal> {
        let mut wanted = Vec::new();
        while let Some(from) = self.next.filter(|_| wanted.is_empty()) {
            // However many clients read, together they take only one turn among the requests of a thread.
            let _turn = self.http_state.scanning.lock().await;
            let page = self.http_state.node.limiter().adjustments(&self.policy, from).await?;
            let page = page.filter(|page| self.sender.check_domain(&page.policy.domain).is_ok());
            let page = page.ok_or_else(|| Refusal::NoAccounts(self.policy.clone()))?;
            let policy = page.policy;
            let level = self.http_state.node.feature_level();
            let found = page.adjustments.into_iter().filter(|(_, it)| is_wanted(&self.filter, &policy, level, it));
            wanted.extend(found.map(|(at, adjustment)| (at, mask_adjustment(&policy.domain, adjustment))));
            self.next = page.next;
            tokio::task::yield_now().await;
        }
        Ok(wanted)
    }
}

fn is_wanted(filter: &Filter, policy: &Policy, level: Level, adjustment: &Adjustment) -> bool {
    let client = adjustment.client.as_deref().unwrap_or_default();
    // An address stands for its network.
    let has_key = |(key, given): &(String, String)| {
        let mut values = client.iter().filter(|(own, _)| own == key).map(|(_, value)| value);
        values.any(|value| value == given || *value == policy.counted_value(key, given, level))
    };
    let end = adjustment.trace.as_ref().and_then(|trace| trace.end);
    let is_in_span = match filter.span {
        PeriodSpan::Open => true,
        PeriodSpan::Ended { after, by } => match end {
            Some(end) => after < end && end <= by,
            // As in a period, the first moment belongs to the span and the last does not.
            None => (after..by).contains(&adjustment.at),
        },
    };
    is_in_span && filter.has_name(&adjustment.name) && filter.client.iter().all(has_key)
}

async fn next_page(mut scan: AdjustmentScan, limit: usize) -> Result<AdjustmentList, Refusal> {
    let mut adjustments = Vec::new();
    let mut bytes = 0;
    while scan.next.is_some() {
        for (at, adjustment) in scan.read().await? {
            if adjustments.len() == limit || bytes >= PAGE_TEXT_BYTES {
                return Ok(AdjustmentList { adjustments, next: Some(Cursor { at, ..Cursor::default() }.to_string()) });
            }
            let client = adjustment.client.as_deref().unwrap_or_default();
            bytes += client.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            adjustments.push((&adjustment).into());
        }
    }
    Ok(AdjustmentList { adjustments, next: None })
}

/// If the scan fails, the body breaks off without its last chunk, so that no client takes a part for the whole.
fn pieces(scan: AdjustmentScan, table: Table) -> impl futures::Stream<Item = io::Result<String>> {
    let head = stream::once(future::ok(table.head_of_adjustments()));
    head.chain(stream::try_unfold((scan, table), async |(mut scan, table)| {
        let adjustments = scan.read().await.map_err(|_| io::Error::other("the adjustments can no longer be read"))?;
        let mut text = String::new();
        for (_, adjustment) in &adjustments {
            table.push_adjustment(&mut text, adjustment);
        }
        Ok((!text.is_empty()).then_some((text, (scan, table))))
    }))
}
