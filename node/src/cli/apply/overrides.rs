//! Reads the overrides of a cluster in pages, finds those that an edit makes invalid, and writes their differences in batches.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use quorate_api::account_warnings::unfit_overrides::UnfitOverrides;
use quorate_api::http::{Owner, PolicyChanged, policy_ref};
use quorate_api::overrides::{OverrideBatch, OverrideList, OverrideState, OverrideView};
use quorate_api::{OverrideDocument, PolicyDocument, SET_BYTES_MAX};
use quorate_limits::{Policy, QuotaOverride};

use super::diff::Changes;
use crate::cli::Failure;
use crate::cli::admin_client::{CallError, Server, is_too_old_for, read, value};
use crate::cli::progress::Progress;

/// Maximum number of overrides in one request: what a node returns as one page.
pub(super) const BATCH_MAX: usize = 1000;

/// The overrides of a node that is ready: those of owner `api`, or all.
pub(in crate::cli) async fn in_force(server: &Server, only_own: bool) -> Result<Vec<OverrideView>, Failure> {
    Ok(list(server, if only_own { "&owner=api" } else { "" }).await?)
}

/// Warnings for the edits of policies that make overrides stop applying, apart from those that `changes` write or delete.
pub(super) async fn unfit_warnings(
    server: &Server,
    policies: &Changes<'_, PolicyDocument>,
    changes: &Changes<'_, OverrideDocument>,
) -> Vec<String> {
    let replaced: BTreeSet<_> = changes.edited().map(|(name, ..)| name).collect();
    let mut warnings = Vec::new();
    for (name, before, after) in policies.edited() {
        let (Ok(before), Some(Ok(after))) = (Policy::try_from(before), after.map(Policy::try_from)) else { continue };
        let Some(mut unfit) = UnfitOverrides::of_edit(&before, &after) else { continue };
        let stored = match list(server, &format!("&policy={name}")).await {
            Ok(stored) => stored,
            Err(CallError::NoOverrideRoute(_)) => break,
            Err(_) => {
                warnings.push(format!("{name}: cannot read its overrides; check that they fit its new limits"));
                continue;
            }
        };
        let in_force = stored.iter().filter(|view| view.status.state != OverrideState::Expired);
        for object in in_force.filter_map(|view| QuotaOverride::try_from(&view.document).ok()) {
            if !replaced.contains(policy_ref(&object.name).as_str()) {
                unfit.check(&object);
            }
        }
        warnings.extend(unfit.warning().map(|warning| format!("{name}: {warning}")));
    }
    warnings
}

/// `filter` is empty, or further parameters of the query.
async fn list(server: &Server, filter: &str) -> Result<Vec<OverrideView>, CallError> {
    server.find_ready().await?;
    let progress = Progress::of(format!("reading the overrides of {server}"));
    let first = format!("/v1/overrides?limit={BATCH_MAX}{filter}");
    let mut all = Vec::new();
    let mut path = first.clone();
    let mut bytes = 0;
    loop {
        let (status, body) = server.get(&path).await?;
        if status == StatusCode::NOT_FOUND {
            return Err(CallError::NoOverrideRoute(server.to_string()));
        }
        bytes += body.len() as u64;
        progress.set(bytes);
        let page: OverrideList = value(server, status, &body)?;
        all.extend(page.overrides);
        match page.next {
            Some(after) => path = format!("{first}&after={after}"),
            None => return Ok(all),
        }
    }
}

/// Sends a set that has only overrides, and so leaves the policies unchanged.
pub(super) async fn send_as_set(server: &Server, all: &[&OverrideDocument], prune: bool) -> Result<(), Failure> {
    #[derive(serde::Serialize)]
    struct Set<'a> {
        overrides: &'a [&'a OverrideDocument],
        prune: bool,
    }
    let json = serde_json::to_vec(&Set { overrides: all, prune }).map_err(Failure::of)?;
    let (status, body) = server.post("/v1/policies:apply", json.into()).await?;
    if is_too_old_for(&body, "overrides") {
        return Err(CallError::NoOverrideRoute(server.to_string()).into());
    }
    read::<PolicyChanged>(server, (status, body)).map(drop)
}

/// Deletes last, so that a client whose override was renamed always has one.
pub(super) async fn send_in_batches(server: &Server, changes: &Changes<'_, OverrideDocument>) -> Result<(), Failure> {
    let written: Vec<_> = changes.written().collect();
    let deleted: Vec<_> = changes.deleted().collect();
    let batch = |put: &[&OverrideDocument], delete: &[&str]| {
        let delete = delete.iter().map(|name| (*name).to_owned()).collect();
        let body = OverrideBatch { owner: Some(Owner::Api), cluster_id: None, put: put.to_vec(), delete };
        serde_json::to_vec(&body).map(|json| (json, put.len() + body.delete.len())).map_err(Failure::of)
    };
    let puts = chunks(&written).into_iter().map(|put| batch(put, &[]));
    let removals = deleted.chunks(BATCH_MAX).map(|delete| batch(&[], delete));
    let total = written.len() + deleted.len();
    let mut done = 0;
    let mut bytes = 0;
    let progress = Progress::of(format!("sending {total} changes of overrides"));
    for batch in puts.chain(removals) {
        let (json, count) = batch?;
        bytes += json.len() as u64;
        let answer = server.post("/v1/overrides:batch", json.into()).await.and_then(|(status, body)| match status {
            StatusCode::NOT_FOUND => Err(CallError::NoOverrideRoute(server.to_string())),
            _ => value::<PolicyChanged>(server, status, &body),
        });
        answer.map_err(|why| failure!("stopped after {done} of {total} changes of overrides: {why}"))?;
        done += count;
        progress.set(bytes);
    }
    Ok(())
}

/// Splits overrides into lists that fit into a request, in number and in bytes.
fn chunks<'a, 'd>(mut rest: &'a [&'d OverrideDocument]) -> Vec<&'a [&'d OverrideDocument]> {
    let mut chunks = Vec::new();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |document: &&&OverrideDocument| {
            bytes += serde_json::to_vec(document).map_or(0, |json| json.len());
            bytes <= SET_BYTES_MAX / 4
        };
        let (chunk, after) = rest.split_at(rest.iter().take(BATCH_MAX).take_while(fits).count().max(1));
        chunks.push(chunk);
        rest = after;
    }
    chunks
}
