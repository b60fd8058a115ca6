//! `ratelimiter explain --route` and `--binding`.

use std::fmt::Write as _;

use quorate_api::bindings::{ExplainedBinding, ExplainedKey};
use quorate_api::http::{CostsBody, Entry, policy_ref};
use quorate_api::spec::CostSpec;
use quorate_api::usage::ExplainAnswer;
use quorate_limits::PolicyName;
use url::form_urlencoded::Serializer;

use crate::cli::Failure;
use crate::cli::admin_client::{Server, read};
use crate::cli::columns::columns;
use crate::cli::output::escaped;

/// `kind` is `route` or `binding`.
pub(super) async fn ask(
    server: &Server,
    (kind, name): (&str, &PolicyName),
    entries: &[Entry],
    hits: i64,
    CostsBody(costs): &CostsBody,
) -> Result<ExplainAnswer, Failure> {
    let name = policy_ref(name);
    let query = Serializer::new(String::new())
        .append_pair(kind, &name)
        .append_pair("hits", &hits.to_string())
        .extend_pairs(entries.iter().map(|entry| (format!("key.{}", entry.key), &entry.value)))
        .extend_pairs(costs.iter().map(|(unit, cost)| (format!("cost.{unit}"), cost.to_string())))
        .finish();
    let answer = server.with_progress(server.get(&format!("/v1/explain?{query}"))).await;
    let answer: ExplainAnswer = read(server, answer?)?;
    if answer.binding.is_some() {
        return Ok(answer);
    }
    // The node has read the parameter as an entry of a descriptor.
    let subject = if kind == "route" { "binding for the route" } else { "binding" };
    Err(failure!("there is no {subject} {name}, or {server} is older than version 0.4"))
}

/// The binding with its keys and costs, after an empty line.
pub(super) fn describe(binding: &ExplainedBinding, domain: &str) -> String {
    let routes = if binding.routes.is_empty() { "none".to_owned() } else { binding.routes.join(", ") };
    let title = format!("binding {}: domain {domain}; routes {routes}", binding.name);
    let mut rows = vec![["KEY", "FROM", "VALUE"].map(str::to_owned).to_vec()];
    rows.extend(binding.keys.iter().map(|ExplainedKey { key, from, name, value }| {
        let source = name.as_ref().map_or_else(|| format!("{from:?}"), |name| format!("{from:?} {name}"));
        vec![key.clone(), source, format!("\"{value}\"")]
    }));
    let mut text = format!("\n{}\n{}", escaped(&title), columns(&rows));
    if !binding.costs.is_empty() {
        let mut rows = vec![["COST", "RESERVE", "FROM"].map(str::to_owned).to_vec()];
        rows.extend(binding.costs.iter().map(|CostSpec { unit, reserve, from, name, weights, value, .. }| {
            let what = name.as_deref().or(weights.as_ref().map(|_| "weights"));
            let source = what.map_or_else(|| format!("{from:?}"), |what| format!("{from:?} {what}"));
            vec![unit.clone(), reserve.or(*value).unwrap_or(0).to_string(), source]
        }));
        let _ = write!(text, "\n{}", columns(&rows));
    }
    for warning in &binding.warnings {
        let _ = writeln!(text, "\nwarning: binding {}: {}", escaped(&binding.name), escaped(warning));
    }
    text
}
