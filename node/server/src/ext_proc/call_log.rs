//! Writes the line of `LOG_CALLS` for a call that has ended. It never has a body, a query or a secret.

use quorate_api::http::policy_ref;
use quorate_limits::binding::{BindingKey, KeySource, Tokens};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value, json};

use super::meter::Settlement;
use super::model::Basis;
use super::reserved::Reserved;
use crate::metrics::CostOutcome;

/// A key, header or claim with one of these in its name may be a secret.
const SECRET_WORDS: [&str; 8] = ["auth", "cookie", "credential", "key", "pass", "secret", "session", "token"];
/// So may any header of this size.
const SECRET_BYTES_MIN: usize = 16;

/// `error` says why the call was not settled.
pub(super) fn write(reserved: &Reserved, settlement: &Settlement, error: Option<String>) {
    let Some(outcome) = settlement.outcomes.worst else { return };
    let call = settlement.call.as_deref();
    let basis = match (call, outcome) {
        (Some(call), _) if call.outcome() == outcome => call.basis,
        (_, CostOutcome::Read) => Basis::Reported,
        (_, CostOutcome::Refunded) => Basis::Free,
        (_, CostOutcome::Interrupted) => Basis::Interrupted,
        _ => Basis::Unreadable,
    };
    let values = reserved.request.descriptors.iter().flat_map(|descriptor| &descriptor.entries);
    let keys = reserved.binding.keys.iter().zip(values);
    let keys: Map<_, _> = keys.map(|(key, (_, value))| (key.key.clone(), shown(key, value).into())).collect();
    let cost: Map<_, _> = settlement.costs.iter().map(|(unit, amount)| (unit.to_owned(), amount.into())).collect();
    let mut fields = json!({
        "binding": policy_ref(&reserved.binding.name),
        "keys": keys,
        "request_id": settlement.request_id,
        "model": call.map(|call| &call.own.model),
        "tokens": call.map(|call| tokens(call.own.tokens)),
        "cost": cost,
        "estimated": !matches!(basis, Basis::Reported | Basis::Free),
        "reason": reason(basis),
    });
    if let Some(steps) = call.map(|call| &call.of_steps).filter(|steps| steps.tokens != Tokens::default()) {
        fields["steps"] = json!({"model": steps.model, "tokens": tokens(steps.tokens)});
    }
    let message = if error.is_some() { "a call was not settled" } else { "a call was settled" };
    if let Some(error) = error {
        fields["error"] = error.into();
    }
    quorate_logging::print_json("calls", message, fields);
}

fn tokens(Tokens { input, output, cached, cache_write }: Tokens) -> Value {
    json!({"input": input, "output": output, "cached": cached, "cache_write": cache_write})
}

fn reason(basis: Basis) -> &'static str {
    match basis {
        Basis::Reported => "reported",
        Basis::Free => "free",
        Basis::Embedding => "embedding",
        Basis::BackendFailed => "backend_failed",
        Basis::FailedAfterMedia => "failed_after_media",
        Basis::NoBody => "no_body",
        Basis::NodeStopped => "node_stopped",
        Basis::Interrupted => "interrupted",
        Basis::NoUsage => "no_usage",
        Basis::Unreadable => "unreadable",
        Basis::Upgraded => "upgraded",
    }
}

/// The value of a key, or its digest if it may be a secret. More people can read a log than the accounts.
fn shown(key: &BindingKey, value: &str) -> String {
    let names_secret = |source: &str| {
        let names = format!("{} {source}", key.key).to_ascii_lowercase();
        SECRET_WORDS.iter().any(|word| names.contains(word))
    };
    let may_be_secret = match &key.source {
        KeySource::Header(name) => names_secret(name) || value.len() >= SECRET_BYTES_MIN,
        KeySource::Claim(name) => names_secret(name),
        _ => false,
    };
    if value.is_empty() || !may_be_secret {
        return value.to_owned();
    }
    let start = digest(&SHA256, value.as_bytes()).as_ref().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    format!("sha256:{start:032x}")
}
