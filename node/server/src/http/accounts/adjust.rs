//! `POST /v1/accounts/{namespace}/{policy}:adjust`: a grant, a correction or a refund.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::accounts::{ADJUSTMENT_ID_BYTES_MAX, AdjustAnswer, AdjustBody, NOTE_BYTES_MAX, PeriodAnswer};
use quorate_api::http::{ENTRIES_MAX, ErrorCode, parse_body, parse_time, policy_ref};
use quorate_limits::long_value::COUNTED_BYTES_MAX;
use quorate_limits::{
    AccountChange, AccountOutcome, AdjustRefusal, Booked, Date, Limit, PeriodSpan, Policy, PolicyName, TOTAL_MAX,
};
use quorate_node_replica::admission::{AdjustRequest, UnavailableReason};

use super::{Refusal, audited, current};
use crate::access::Sender;
use crate::http::answer::{self, BoundedBody, PathParts};
use crate::http::locks::text;
use crate::http::{BODY_BYTES_MAX, CHANGE_DEADLINE, HttpState, SharedHttpState};

pub(super) async fn adjust(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> Result<Response<Body>, Refusal> {
    let Some(name) = name.strip_suffix(":adjust") else {
        return Ok(answer::error(
            StatusCode::NOT_FOUND,
            ErrorCode::UnknownRoute,
            "accounts take no POST; add :adjust to the path",
        ));
    };
    let policy = PolicyName { namespace, name: name.to_owned() };
    let body: AdjustBody = parse_body(&body).map_err(|error| error.to_string())?;
    let asked = serde_json::to_string(&body).unwrap_or_default();
    let request = request(policy, body, &sender)?;
    let page = current(&http_state, &sender, &request.policy, &[]).await?;
    check_fit(page.policy(), &request)?;
    let level = http_state.node.feature_level();
    if let Some(field) = request.newer_field().filter(|_| level.0 < request.feature_level()) {
        return Err(Refusal::OlderMembers(field));
    }
    if level.traces_adjustments() {
        check_name(&http_state, &sender, page.policy(), &request).await?;
    }
    let outcome = http_state.node.limiter().adjust(&request, CHANGE_DEADLINE).await;
    let ended = match &outcome {
        Ok(AccountOutcome::Booked(booked)) if booked.is_repeated && request.time.is_none() => {
            ended_period(&http_state, &request).await
        }
        _ => None,
    };
    Ok(audited(outcome.map_err(Refusal::from).and_then(|outcome| respond(outcome, request.policy, ended)), asked))
}

/// The period that an earlier adjustment with this id has changed, if that has ended. The open one would look as if the change
/// had been lost.
async fn ended_period(http_state: &HttpState, request: &AdjustRequest) -> Option<PeriodAnswer> {
    let page = http_state.node.limiter().account(&request.policy, &request.client).await.ok()??;
    let first = page.adjustments.iter().find(|adjustment| adjustment.id == request.id)?;
    let start = first.trace.as_ref()?.start;
    let ended = page.periods(PeriodSpan::Ended { after: start, by: Date(u64::MAX) }).map(|(_, period)| period);
    // A retired limit may have the same name and start.
    let changed = ended.filter(|period| period.name == first.name && period.start == start);
    changed.min_by_key(|period| period.is_retired).as_ref().map(Into::into)
}

/// The adjustment within its bounds.
fn request(policy: PolicyName, body: AdjustBody, sender: &Sender) -> Result<AdjustRequest, String> {
    let AdjustBody { id, client, name, grant, used, refund, time, note } = body;
    text("id", &id, ADJUSTMENT_ID_BYTES_MAX)?;
    text("name", &name, COUNTED_BYTES_MAX)?;
    // So that a script can pass an empty variable.
    let note = note.filter(|note| !note.is_empty());
    if let Some(note) = &note {
        text("note", note, NOTE_BYTES_MAX)?;
    }
    if client.len() > ENTRIES_MAX || client.iter().any(|(key, value)| key.len().max(value.len()) > COUNTED_BYTES_MAX) {
        return Err(format!(
            "client: is too large; give at most {ENTRIES_MAX} keys, and values of at most {COUNTED_BYTES_MAX} bytes"
        ));
    }
    let max = Limit::LIMIT_MAX;
    let change = match (grant, used, refund) {
        (Some(grant), None, None) if grant.unsigned_abs() <= max => AccountChange::Grant(grant),
        (None, Some(used), None) if used <= TOTAL_MAX => AccountChange::Used(used),
        (None, None, Some(refund @ 1..=TOTAL_MAX)) => AccountChange::Refund(refund),
        (None, None, Some(refund)) => return Err(format!("refund: {refund} is out of bounds; give 1 to {TOTAL_MAX}")),
        (Some(grant), None, None) => return Err(format!("grant: {grant} is out of bounds; give -{max} to {max}")),
        (None, Some(used), None) => return Err(format!("used: {used} is out of bounds; give 0 to {TOTAL_MAX}")),
        _ => return Err(
            "give either grant, which adds to the limit, or used, which sets what is used, or refund, which lowers it"
                .to_owned(),
        ),
    };
    Ok(AdjustRequest {
        policy,
        client: client.into_iter().collect(),
        limit: name,
        change,
        id,
        by: sender.name().to_owned(),
        note,
        time: time.as_deref().map(parse_time).transpose()?,
    })
}

fn check_fit(policy: &Policy, request: &AdjustRequest) -> Result<(), String> {
    if let Some(key) = policy.count_by.iter().find(|key| request.client.iter().all(|(given, _)| given != *key)) {
        return Err(format!("client: lacks the key {key:?}, by which the policy counts; add it"));
    }
    let names: Vec<_> =
        policy.limits.iter().filter(|limit| limit.has_periods()).map(|limit| limit.name.as_str()).collect();
    if !names.is_empty() && !names.contains(&request.limit.as_str()) {
        let name = &request.limit;
        let names = names.join(" or ");
        return Err(format!("name: the policy has no CalendarWindow or Balance {name:?}; give {names}"));
    }
    Ok(())
}

/// Refuses to create an account whose name only looks like a client's. No request would ever use what it was granted.
async fn check_name(
    http_state: &HttpState,
    sender: &Sender,
    policy: &Policy,
    request: &AdjustRequest,
) -> Result<(), Refusal> {
    let client: Vec<_> = request.client.iter().filter(|(key, _)| policy.count_by.contains(key)).cloned().collect();
    let Some((key, value)) = client.iter().find(|(_, value)| has_unseen_characters(value)) else { return Ok(()) };
    let page = current(http_state, sender, &request.policy, &client).await?;
    if page.periods(PeriodSpan::Open).any(|(_, period)| !period.is_retired) {
        return Ok(());
    }
    Err(Refusal::Invalid(format!(
        "client: the value {value:?} of {key:?} has an invisible character or a space at one end, and no account has it; \
         remove that character"
    )))
}

fn has_unseen_characters(value: &str) -> bool {
    let is_invisible = |sign: char| {
        sign.is_control()
            || matches!(sign, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
    };
    value.trim() != value || value.contains(is_invisible)
}

fn refuse(refusal: AdjustRefusal) -> Response<Body> {
    let (code, text) = match refusal {
        AdjustRefusal::FinalPeriod => (
            ErrorCode::PeriodFinal,
            "time: its period is final; nothing was changed. Adjust the open period, or correct the invoice".to_owned(),
        ),
        AdjustRefusal::MoreThanSpent { spent } => (
            ErrorCode::RefundTooLarge,
            format!(
                "refund: the period has spent only {spent}; nothing was changed. Refund less, or give the time of the charge"
            ),
        ),
        AdjustRefusal::CreditNotReturnable => (
            ErrorCode::RefundTooLarge,
            "refund: the balance that paid is gone, or has used less than it would get back; nothing was changed. Make a \
             grant instead"
                .to_owned(),
        ),
        AdjustRefusal::UsedBeyondAllowance { allowance } => (
            ErrorCode::OutOfBounds,
            format!(
                "used: is more than the allowance of {allowance}, beyond which credit pays; nothing was changed. Report the \
                 usage instead"
            ),
        ),
        AdjustRefusal::RefundOfCredit => {
            let text = "refund: this balance pays for an overflow; nothing was changed. Refund the limit that has drawn from \
                        it, or make a grant";
            return answer::error(StatusCode::BAD_REQUEST, ErrorCode::Invalid, text);
        }
    };
    answer::error(StatusCode::CONFLICT, code, text)
}

fn respond(
    outcome: AccountOutcome,
    policy: PolicyName,
    ended_period: Option<PeriodAnswer>,
) -> Result<Response<Body>, Refusal> {
    let adjusted = |Booked { period, before, is_repeated }| {
        let period = period.as_ref().map(Into::into);
        let before = before.map(Into::into);
        answer::json(StatusCode::OK, &AdjustAnswer { period, repeated: is_repeated, before, ended_period })
    };
    Ok(match outcome {
        AccountOutcome::Booked(booked) => adjusted(*booked),
        AccountOutcome::Adjusted { period, is_repeated } => {
            adjusted(Booked { period: period.map(|period| *period), before: None, is_repeated })
        }
        AccountOutcome::OtherRequest => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::IdReused,
            "this id was used for another adjustment; nothing was changed",
        ),
        AccountOutcome::OutOfBounds => {
            let text = format!(
                "grant: would take granted, or limit + granted, beyond {TOTAL_MAX}; nothing was changed. Grant less, or count in a \
                 larger unit"
            );
            answer::error(StatusCode::CONFLICT, ErrorCode::OutOfBounds, text)
        }
        AccountOutcome::Full => {
            let text = format!(
                "{} has used up its share of counters; nothing was changed. Raise countersMax; an adjustment takes its room for \
                 at least 35 days",
                policy_ref(&policy)
            );
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::CountersFull, text)
        }
        AccountOutcome::Refused(refusal) => refuse(refusal),
        AccountOutcome::NoAccounts => return Err(Refusal::AccountsGone(policy)),
        AccountOutcome::NotYet => return Err(UnavailableReason::OlderMembers.into()),
        AccountOutcome::Forgotten(_) | AccountOutcome::Advanced | AccountOutcome::GivenBack => {
            return Err(UnavailableReason::Internal.into());
        }
    })
}
