//! `ratelimiter explain CLIENT`: what would be decided about a request, and why.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::fmt::Write as _;

use axum::http::Method;
use quorate_api::http::{CheckBody, Entry};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_api::usage::{AppliedPolicy, ExplainAnswer, ExplainedLimit};

use super::admin_client::{ServerArgs, read};
use super::columns::columns;
use super::output::escaped;
use super::status::DATA_PORT;
use super::{Failure, client_name};

#[derive(clap::Args, Clone, Debug)]
pub struct ExplainArgs {
    /// The client's client_id, or the entries of its descriptor, as in client_id=alice path=/search. An id that
    /// contains = needs its key: client_id=YWJj==
    #[arg(required = true, value_name = "CLIENT|KEY=VALUE")]
    pub client: Vec<String>,
    /// The domain of the request
    #[arg(long, value_name = "DOMAIN", default_value = DEFAULT_DOMAIN)]
    pub domain: String,
    /// The hits of the request
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub hits: i64,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &ExplainArgs) -> Result<(), Failure> {
    let server = args.server.server(DATA_PORT)?;
    let entry = |text: &String| {
        let (key, value) = text.split_once('=').unwrap_or(("client_id", text));
        Entry { key: key.to_owned(), value: value.to_owned() }
    };
    let entries: Vec<_> = args.client.iter().map(entry).collect();
    let is_repeated = |(at, entry): &(usize, &Entry)| entries[..*at].iter().any(|earlier| earlier.key == entry.key);
    if let Some((_, entry)) = entries.iter().enumerate().find(is_repeated) {
        return Err(Failure::Invalid(vec![format!("{} is given twice; ask for one client at a time", entry.key)]));
    }
    for Entry { key, .. } in entries.iter().filter(|entry| entry.key == "hits" || entry.key == "domain") {
        eprintln!("note: {key}=… is an entry of the descriptor here; --{key} sets the {key} of the request");
    }
    let descriptors = vec![entries];
    let (domain, hits) = (args.domain.clone(), args.hits);
    let check =
        CheckBody { domain, descriptors, hits, limit: None, partial: false, id: None, costs: Default::default() };
    let body = serde_json::to_vec(&check).map_err(Failure::of)?;
    let answer = server.with_progress(server.ask(Method::POST, "/v1/explain", body.into())).await;
    print!("{}", describe(&read(&server, answer.map_err(Failure::Failed)?)?));
    Ok(())
}

fn describe(answer: &ExplainAnswer) -> String {
    let mut text = escaped(&answer.summary) + "\n";
    if !answer.policies.is_empty() {
        let mut rows = vec![["APPLIES", "COUNTS", "LIMIT", "LEFT", "OF", "NOTE"].map(str::to_owned).to_vec()];
        for policy in &answer.policies {
            let row = |cells: [String; 3], limit| {
                let start = [policy.policy.clone(), client_name(&policy.client)];
                start.into_iter().chain(cells).chain([notes(policy, limit)]).collect::<Vec<_>>()
            };
            if policy.exempt {
                rows.push(row(["-"; 3].map(str::to_owned), None));
            }
            for limit in &policy.limits {
                rows.push(row([limit.name.clone(), limit.remaining.to_string(), limit.limit.to_string()], Some(limit)));
            }
        }
        let _ = write!(text, "\n{}", columns(&rows));
    }
    for AppliedPolicy { policy, warnings, .. } in &answer.policies {
        for warning in warnings {
            let _ = writeln!(text, "\nwarning: {}: {}", escaped(policy), escaped(warning));
        }
    }
    if !answer.others.is_empty() {
        let mut rows = vec![["DOES NOT APPLY", "BECAUSE"].map(str::to_owned).to_vec()];
        rows.extend(answer.others.iter().map(|other| vec![other.policy.clone(), other.reason.clone()]));
        let _ = write!(text, "\n{}", columns(&rows));
    }
    if answer.others_omitted > 0 {
        let _ = writeln!(text, "… and {} more", answer.others_omitted);
    }
    text
}

/// The note of one limit of a policy; `None` for a policy from which the request is exempt.
fn notes(policy: &AppliedPolicy, limit: Option<&ExplainedLimit>) -> String {
    let mut notes = Vec::new();
    if let Some(limit) = limit {
        if limit.exceeded {
            notes.push(limit.retry_seconds.map_or("exceeded".to_owned(), |s| format!("exceeded, retry in {s} s")));
        }
        notes.extend(limit.reset_at.iter().map(|date| format!("resets at {date}")));
    } else {
        notes.push("exempt".to_owned());
    }
    let name = policy.quota_override.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
    notes.extend(policy.overridden_for.iter().map(|conditions| format!("override{name}: {conditions}")));
    if policy.enforcement == quorate_limits::Enforcement::Shadow {
        notes.push("denies nothing (shadow)".to_owned());
    }
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use quorate_api::usage::OtherPolicy;
    use quorate_limits::{Algorithm, Enforcement};

    use super::*;

    #[test]
    fn limits_that_apply_come_before_policies_that_do_not() {
        let limit = ExplainedLimit {
            name: "day".to_owned(),
            algorithm: Algorithm::FixedWindow,
            limit: 100,
            remaining: 0,
            exceeded: true,
            reset_seconds: 60,
            reset_at: None,
            retry_seconds: Some(60),
        };
        let policy = AppliedPolicy {
            policy: "shop/p".to_owned(),
            client: [("client_id".to_owned(), "a".to_owned())].into(),
            enforcement: Enforcement::Enforce,
            overridden_for: None,
            quota_override: None,
            exempt: false,
            limits: vec![limit],
            warnings: Vec::new(),
            override_keys: Vec::new(),
        };
        let answer = ExplainAnswer {
            admitted: false,
            summary: "Denied.".to_owned(),
            policies: vec![policy],
            others: vec![OtherPolicy { policy: "shop/q".to_owned(), reason: "it is disabled".to_owned() }],
            others_omitted: 3,
            revision: 1,
            domain: DEFAULT_DOMAIN.to_owned(),
            other_domains: Vec::new(),
        };
        let expected = "\
Denied.

APPLIES  COUNTS       LIMIT  LEFT   OF  NOTE
shop/p   client_id=a  day       0  100  exceeded, retry in 60 s

DOES NOT APPLY  BECAUSE
shop/q          it is disabled
… and 3 more
";
        assert_eq!(describe(&answer), expected);
    }
}
