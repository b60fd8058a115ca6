//! `GET /v1/accounts/{namespace}/{policy}`: a page of periods, those nearest to their limits, or all of them as CSV.

use std::cmp::Ordering;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use futures::stream;
use quorate_api::accounts::{AdjustmentAnswer, PAGE_MAX, PeriodList};
use quorate_limits::{AccountPage, AccountPeriod, Completeness, Policy, PolicyName};

use super::completeness::{lost_sentences, pending_sentences, with_headers};
use super::csv::{self, Table};
use super::query::{ListQuery, Listed};
use super::scan::Scan;
use super::{PAGE_TEXT_BYTES, Refusal, selected};
use crate::access::Sender;
use crate::http::SharedHttpState;
use crate::http::answer::{self, PathParts};
use crate::http::masked_ids::mask_adjustment;

/// About the size of each piece of a CSV file.
const PIECE_BYTES: usize = 64 << 10;

pub(super) async fn list(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let ListQuery { mut filter, top, after, limit, csv, must_be_complete } =
        ListQuery::parse(query.as_deref(), Listed::Periods)?;
    let page = selected(&http_state, &sender, &PolicyName { namespace, name }, &mut filter).await?;
    let names = page.names();
    let table = csv.map(|options| Table { keys: page.keys(), options });
    let policy = Arc::clone(page.policy());
    let omits_credit = csv.is_some_and(|csv| !csv.has_all_columns) && page.may_have_drawn(filter.name.as_deref());
    let mut scan = Scan::new(http_state, sender, page, filter, after.unwrap_or_default());
    if must_be_complete {
        check_not_pending(&scan)?;
    }
    let (mut periods, table) = match (top, table) {
        (Some(count), table) => (nearest(&mut scan, count, &policy).await?, table),
        (None, None) => (next_page(&mut scan, limit.unwrap_or(PAGE_MAX)).await?, None),
        (None, Some(table)) => {
            let verdict = scan.completeness.clone();
            let body = Body::from_stream(pieces(scan, table));
            return Ok(with_headers(csv::respond_with_periods(body, omits_credit), verdict.as_ref()));
        }
    };
    if must_be_complete {
        check_not_pending(&scan)?;
    }
    let verdict = scan.completeness.as_ref();
    if let Some(table) = table {
        let mut text = table.head_of_periods();
        for period in &periods {
            table.push_period(&mut text, period);
        }
        return Ok(with_headers(csv::respond_with_periods(text.into(), omits_credit), verdict));
    }
    if scan.of_client().is_some() && top.is_none() {
        // Of several periods with one name, most libraries of 0.4.0 keep the last.
        periods.sort_by_key(|period| {
            (names.iter().position(|name| **name == *period.name), !period.is_retired, period.start)
        });
    }
    let list = PeriodList {
        periods: periods.iter().map(Into::into).collect(),
        next: scan.next.map(|cursor| cursor.to_string()),
        adjustments: scan.of_client().map(adjustments),
        complete: verdict.map(Completeness::is_complete),
        pending: verdict.map_or_default(pending_sentences),
        lost: verdict.map_or_default(lost_sentences),
    };
    Ok(with_headers(answer::json(StatusCode::OK, &list), verdict))
}

fn check_not_pending(scan: &Scan) -> Result<(), Refusal> {
    match &scan.completeness {
        None => Err(Refusal::OlderMembers("complete=true")),
        Some(verdict) if verdict.pending.is_empty() => Ok(()),
        Some(verdict) => Err(Refusal::Pending(verdict.clone())),
    }
}

fn adjustments(page: &AccountPage) -> Vec<AdjustmentAnswer> {
    page.adjustments.iter().map(|it| (&mask_adjustment(&page.policy().domain, it.clone())).into()).collect()
}

async fn next_page(scan: &mut Scan, limit: usize) -> Result<Vec<AccountPeriod>, Refusal> {
    let mut periods = Vec::new();
    let mut bytes = 0;
    scan.run(|period| {
        if periods.len() == limit || bytes >= PAGE_TEXT_BYTES {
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
async fn nearest(scan: &mut Scan, count: usize, policy: &Policy) -> Result<Vec<AccountPeriod>, Refusal> {
    let credit: Vec<_> =
        policy.limits.iter().filter_map(|limit| Some(&*policy.overflow_target(&limit.name)?.name)).collect();
    let by_nearness = |one: &AccountPeriod, other: &AccountPeriod| {
        group(one, &credit).cmp(&group(other, &credit)).then_with(|| by_nearness(one, other))
    };
    let mut nearest: Vec<AccountPeriod> = Vec::new();
    // There are no pages, so a lookup could not be bounded otherwise.
    scan.skip_others();
    while scan.next.is_some() {
        scan.run(|period| {
            if nearest.len() < count || nearest.last().is_some_and(|last| by_nearness(&period, last).is_lt()) {
                nearest.truncate(count - 1);
                nearest.insert(nearest.partition_point(|other| by_nearness(other, &period).is_le()), period);
            }
            ControlFlow::Continue(())
        })
        .await?;
    }
    Ok(nearest)
}

/// A balance of `credit` denies nothing while the limit that overflows to it has room, so it follows all other limits unless it is
/// overdrawn. One that never had credit would otherwise be the first of these. Retired periods decide nothing, so they come last.
fn group(period: &AccountPeriod, credit: &[&str]) -> u8 {
    match period.allowance() {
        _ if period.is_retired => 3,
        _ if period.overage() > 0 || !credit.contains(&&*period.name) => 0,
        0 => 2,
        _ => 1,
    }
}

/// The nearer period is the lesser one.
fn by_nearness(one: &AccountPeriod, other: &AccountPeriod) -> Ordering {
    let (used, allowance) = used_fraction(one);
    let (other_used, other_allowance) = used_fraction(other);
    let own = (other_used * allowance, other.used, &one.client);
    own.cmp(&(used * other_allowance, one.used, &other.client))
}

/// As for events, a balance counts from its latest grant. A period that allows nothing is at its limit, and any use or debt
/// takes it beyond all others.
fn used_fraction(period: &AccountPeriod) -> (u128, u128) {
    let used = period.used + period.reserved;
    let earlier = period.terms.as_ref().map_or(0, |terms| terms.used_at_grant);
    match period.allowance().saturating_sub_unsigned(earlier) {
        0 if used == 0 => (1, 1),
        ..=0 => (1, 0),
        allowance => (used.saturating_sub(earlier).into(), allowance.unsigned_abs().into()),
    }
}

/// If the scan fails, or loses periods after the headers have said that it is complete, the body breaks off without its last
/// chunk. So no client takes a part for the whole.
fn pieces(scan: Scan, table: Table) -> impl futures::Stream<Item = io::Result<String>> {
    stream::try_unfold((table.head_of_periods(), scan, table), async |(mut text, mut scan, table)| {
        let is_complete = |scan: &Scan| scan.completeness.as_ref().is_some_and(Completeness::is_complete);
        let was_complete = is_complete(&scan);
        while scan.next.is_some() {
            let filled = scan.run(|period| {
                if text.len() >= PIECE_BYTES {
                    return ControlFlow::Break(());
                }
                table.push_period(&mut text, &period);
                ControlFlow::Continue(())
            });
            filled.await.map_err(|_| io::Error::other("the accounts can no longer be read"))?;
            if !text.is_empty() {
                break;
            }
        }
        if was_complete && !is_complete(&scan) {
            return Err(io::Error::other("periods were dropped or deleted during the export"));
        }
        Ok((!text.is_empty()).then(|| (text, (String::new(), scan, table))))
    })
}
