//! `GET /v1/accounts/{namespace}/{policy}`: a page of periods, those nearest to their limits, or all of them as CSV.

use std::cmp::Ordering;
use std::io;
use std::ops::ControlFlow;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use futures::stream;
use quorate_api::accounts::{PAGE_MAX, PeriodList};
use quorate_limits::{AccountPeriod, PolicyName};
use quorate_node_replica::built_in_policies::BUCKET_DOMAIN;

use super::csv::Table;
use super::query::{ListQuery, cursor};
use super::scan::Scan;
use super::{Refusal, check_keys, current};
use crate::access::Sender;
use crate::http::SharedDoors;
use crate::http::answer::{self, PathParts};
use crate::http::masked_ids::unmask;

/// A page ends early when the names of its clients have this size.
const PAGE_NAMES_BYTES: usize = 512 << 10;
/// About the size of each piece of a CSV file.
const PIECE_BYTES: usize = 64 << 10;

pub(super) async fn list(
    State(doors): SharedDoors,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let ListQuery { mut filter, top, after, limit, is_csv } = ListQuery::parse(query.as_deref())?;
    let policy = PolicyName { namespace, name };
    let mut page = current(&doors, &sender, &policy, &filter.client).await?;
    if page.policy().domain == BUCKET_DOMAIN {
        unmask(&doors, BUCKET_DOMAIN, &mut filter.client)?;
        page = current(&doors, &sender, &policy, &filter.client).await?;
    }
    check_keys(&page, &filter.client)?;
    let names = page.names();
    if let Some(name) = filter.name.as_ref().filter(|name| !names.contains(name)) {
        return Err(format!("name: no limit {name:?} has accounts; give {}", names.join(" or ")).into());
    }
    let table = Table::new(page.keys());
    let mut scan = Scan::new(doors, sender, page, filter, after.unwrap_or_default());
    let mut periods = match top {
        Some(count) => nearest(&mut scan, count).await?,
        None if is_csv => return Ok(csv(Body::from_stream(pieces(scan, table)))),
        None => next_page(&mut scan, limit.unwrap_or(PAGE_MAX)).await?,
    };
    if is_csv {
        let mut text = table.head();
        for period in &periods {
            table.push(&mut text, period);
        }
        return Ok(csv(text.into()));
    }
    if scan.of_client().is_some() && top.is_none() {
        periods.sort_by_key(|period| (names.iter().position(|name| **name == *period.name), period.start));
    }
    let list = PeriodList {
        periods: periods.iter().map(Into::into).collect(),
        next: scan.next.map(cursor),
        adjustments: scan.of_client().map(|page| page.adjustments.iter().map(Into::into).collect()),
    };
    Ok(answer::json(StatusCode::OK, &list))
}

async fn next_page(scan: &mut Scan, limit: usize) -> Result<Vec<AccountPeriod>, Refusal> {
    let (mut periods, mut bytes) = (Vec::new(), 0);
    scan.run(|period| {
        if periods.len() == limit || bytes >= PAGE_NAMES_BYTES {
            return ControlFlow::Break(());
        }
        bytes += period.client.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        periods.push(period);
        ControlFlow::Continue(())
    })
    .await?;
    Ok(periods)
}

/// The periods that have used the largest part of their limits, that one first.
async fn nearest(scan: &mut Scan, count: usize) -> Result<Vec<AccountPeriod>, Refusal> {
    let mut nearest: Vec<AccountPeriod> = Vec::new();
    scan.run(|period| {
        if nearest.len() < count || nearest.last().is_some_and(|last| by_nearness(&period, last).is_lt()) {
            nearest.truncate(count - 1);
            nearest.insert(nearest.partition_point(|other| by_nearness(other, &period).is_le()), period);
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(nearest)
}

/// The nearer period is the lesser one. One that allows nothing is at its limit, and any use takes it beyond all others.
fn by_nearness(one: &AccountPeriod, other: &AccountPeriod) -> Ordering {
    let fraction = |period: &AccountPeriod| match (period.used + period.reserved, period.allowance().max(0)) {
        (0, 0) => (1, 1),
        (used, allowance) => (u128::from(used), u128::from(allowance.unsigned_abs())),
    };
    let ((used, allowance), (other_used, other_allowance)) = (fraction(one), fraction(other));
    (other_used * allowance, other.used, &one.client).cmp(&(used * other_allowance, one.used, &other.client))
}

/// If the scan fails, the body breaks off without its last chunk, so that no client takes a part for the whole.
fn pieces(scan: Scan, table: Table) -> impl futures::Stream<Item = io::Result<String>> {
    stream::try_unfold((table.head(), scan, table), async |(mut text, mut scan, table)| {
        let filled = scan.run(|period| {
            if text.len() >= PIECE_BYTES {
                return ControlFlow::Break(());
            }
            table.push(&mut text, &period);
            ControlFlow::Continue(())
        });
        filled.await.map_err(|_| io::Error::other("the accounts can no longer be read"))?;
        Ok((!text.is_empty()).then(|| (text, (String::new(), scan, table))))
    })
}

fn csv(body: Body) -> Response<Body> {
    ([(CONTENT_TYPE, "text/csv; charset=utf-8"), (CACHE_CONTROL, "no-store")], body).into_response()
}
