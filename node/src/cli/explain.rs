//! `ratelimiter explain CLIENT`, or `--route` or `--binding`: what would be decided about a request, and why.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::fmt::Write as _;

use axum::http::Method;
use quorate_api::http::{CheckBody, CostsBody, Entry};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_api::usage::{AppliedPolicy, ExplainAnswer, ExplainedLimit};
use quorate_command_line::{HashedArgs, LineFormat};
use quorate_limits::{Algorithm, PolicyName};

use super::accounts::hints::remembered_keys;
use super::admin_client::{ServerArgs, read};
use super::columns::columns;
use super::output::{escaped, print_body};
use super::status::DATA_PORT;
use super::{Failure, client_name, hashed, parse_name};

mod binding;

#[derive(clap::Args, Clone, Debug)]
pub struct ExplainArgs {
    /// The client's client_id, or the entries of its descriptor, as in client_id=alice path=/search. An id that
    /// contains = needs its key: client_id=YWJj==. With --route or --binding: values for the binding's keys; the others
    /// are empty
    #[arg(required_unless_present_any = ["route", "binding"], value_name = "CLIENT|KEY=VALUE")]
    pub client: Vec<String>,
    /// Explain a request to this HTTPRoute: its binding gives the domain, the keys and the reserved costs
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| parse_name(text, "route"))]
    #[arg(conflicts_with_all = ["binding", "domain"])]
    pub route: Option<PolicyName>,
    /// The same for a QuotaBinding by its own name
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| parse_name(text, "binding"))]
    #[arg(conflicts_with = "domain")]
    pub binding: Option<PolicyName>,
    /// The domain of the request
    #[arg(long, value_name = "DOMAIN", default_value = DEFAULT_DOMAIN)]
    pub domain: String,
    /// The hits of the request
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub hits: i64,
    /// What the request takes from limits with this unit, as in tokens=4000. Repeat it for further units
    #[arg(long, value_name = "UNIT=AMOUNT", value_delimiter = ',', value_parser = cost)]
    pub cost: Vec<(String, u64)>,
    #[command(flatten)]
    pub secrets: HashedArgs,
    /// json is the answer of the HTTP API
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: LineFormat,
    #[command(flatten)]
    pub server: ServerArgs,
}

fn cost(text: &str) -> Result<(String, u64), String> {
    let cost = text.split_once('=').and_then(|(unit, amount)| Some((unit.to_owned(), amount.parse().ok()?)));
    cost.ok_or_else(|| "give a unit and a whole number from 0, as in tokens=4000".to_owned())
}

fn costs(given: &[(String, u64)]) -> Result<CostsBody, Failure> {
    match given.iter().enumerate().find(|(at, (unit, _))| given[..*at].iter().any(|(earlier, _)| earlier == unit)) {
        Some((_, (unit, _))) => Err(Failure::Invalid(vec![format!("--cost: {unit} is given twice; give the sum")])),
        None => Ok(CostsBody(given.iter().cloned().collect())),
    }
}

pub(super) async fn run(args: &ExplainArgs) -> Result<(), Failure> {
    let server = args.server.server(DATA_PORT)?;
    let entries = hashed::entries(&args.secrets, &args.client)?;
    let costs = costs(&args.cost)?;
    let route = args.route.as_ref().map(|name| ("route", name));
    if let Some(wanted) = route.or(args.binding.as_ref().map(|name| ("binding", name))) {
        return show(&binding::ask(&server, wanted, &entries, args.hits, &costs).await?, args.output);
    }
    for Entry { key, .. } in entries.iter().filter(|entry| entry.key == "hits" || entry.key == "domain") {
        eprintln!("note: {key}=… is an entry of the descriptor here; --{key} sets the {key} of the request");
    }
    if let Some(Entry { key, .. }) = entries.iter().find(|entry| entry.key.starts_with("cost.")) {
        eprintln!("note: {key}=… is an entry of the descriptor here; --cost UNIT=AMOUNT sets a cost of the request");
    }
    let check = CheckBody { hits: args.hits, costs, ..CheckBody::new(args.domain.clone(), vec![entries.clone()]) };
    let body = serde_json::to_vec(&check).map_err(Failure::of)?;
    let answer = server.with_progress(server.ask(Method::POST, "/v1/explain", body.into())).await;
    let mut answer: ExplainAnswer = read(&server, answer?)?;
    for policy in &mut answer.policies {
        let remembered = remembered_keys(&server, policy, &entries).await;
        policy.warnings.extend(remembered);
    }
    show(&answer, args.output)
}

fn show(answer: &ExplainAnswer, format: LineFormat) -> Result<(), Failure> {
    match format {
        LineFormat::Text => print!("{}", describe(answer)),
        LineFormat::Json => print_body(&serde_json::to_vec(answer).map_err(Failure::of)?),
    }
    Ok(())
}

pub(super) fn describe(answer: &ExplainAnswer) -> String {
    let mut text = escaped(&answer.summary) + "\n";
    text.extend(answer.binding.iter().map(|it| binding::describe(it, &answer.domain)));
    if !answer.policies.is_empty() {
        let limits = || answer.policies.iter().flat_map(|policy| &policy.limits);
        let has_used = limits().any(|it| it.used.is_some());
        let has_unit = limits().any(|it| it.unit.is_some());
        let is_shown = [true, true, true, has_used, true, true, has_unit, true];
        let shown = |row: [String; 8]| row.into_iter().zip(is_shown).filter(|cell| cell.1).map(|cell| cell.0).collect();
        let mut rows: Vec<Vec<_>> =
            vec![shown(["APPLIES", "COUNTS", "LIMIT", "USED", "LEFT", "OF", "UNIT", "NOTE"].map(str::to_owned))];
        for policy in &answer.policies {
            rows.extend(policy.exempt.then(|| shown(row(policy, None))));
            rows.extend(policy.limits.iter().map(|limit| shown(row(policy, Some(limit)))));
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

/// The cells of one limit of a policy; `None` for a policy from which the request is exempt.
fn row(policy: &AppliedPolicy, limit: Option<&ExplainedLimit>) -> [String; 8] {
    let number = |number: Option<u64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    [
        policy.policy.clone(),
        client_name(&policy.client),
        limit.map_or("-", |limit| &limit.name).to_owned(),
        number(limit.and_then(|limit| limit.used)),
        number(limit.map(|limit| limit.remaining)),
        number(limit.map(|limit| limit.limit)),
        limit.map_or("-", |limit| limit.unit.as_deref().unwrap_or("hits")).to_owned(),
        notes(policy, limit),
    ]
}

/// As in `blocked for 12 min`, rounded up.
pub(super) fn blocked_for(seconds: u64) -> String {
    match seconds {
        0..120 => format!("blocked for {seconds} s"),
        120..7200 => format!("blocked for {} min", seconds.div_ceil(60)),
        _ => format!("blocked for {} h", seconds.div_ceil(3600)),
    }
}

fn notes(policy: &AppliedPolicy, limit: Option<&ExplainedLimit>) -> String {
    let mut notes = Vec::new();
    if let Some(limit) = limit {
        let is_balance = limit.algorithm == Algorithm::Balance;
        let source = policy.limits.iter().find(|other| other.overflow_to.as_ref() == Some(&limit.name));
        // The next period of its source may be enough.
        let can_wait = source.is_some_and(|source| source.retry_seconds.is_some());
        notes.extend(limit.blocked_seconds.map(blocked_for));
        if limit.soft {
            let over = limit.used.and_then(|used| used.checked_sub(limit.limit)).filter(|over| *over > 0);
            notes.push(over.map_or("soft, denies nothing".to_owned(), |over| format!("soft, {over} over")));
        } else if limit.exceeded && is_balance && !can_wait {
            notes.push("exceeded, needs a grant".to_owned());
        } else if limit.exceeded {
            notes.push(limit.retry_seconds.map_or("exceeded".to_owned(), |s| format!("exceeded, retry in {s} s")));
        }
        notes.extend(limit.overflow_to.iter().map(|balance| format!("then {balance}")));
        notes.extend(source.map(|source| format!("pays after {}", source.name)));
        notes.extend(is_balance.then(|| "balance, never resets".to_owned()));
        notes.extend(limit.reset_at.iter().map(|date| format!("resets at {date}")));
    } else {
        notes.push("exempt".to_owned());
    }
    let name = policy.quota_override.as_ref().map_or_default(|name| format!(" {name}"));
    notes.extend(policy.overridden_for.iter().map(|conditions| format!("override{name}: {conditions}")));
    if policy.enforcement == quorate_limits::Enforcement::Shadow {
        notes.push("denies nothing (shadow)".to_owned());
    }
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use quorate_api::usage::OtherPolicy;
    use quorate_limits::Enforcement;

    use super::*;

    #[test]
    fn time_of_a_block_is_rounded_up() {
        assert_eq!(
            [119, 841, 86_399].map(blocked_for),
            ["blocked for 119 s", "blocked for 15 min", "blocked for 24 h"]
        );
    }

    #[test]
    fn limits_that_apply_come_before_policies_that_do_not() {
        let limit = ExplainedLimit {
            name: "day".to_owned(),
            algorithm: Algorithm::FixedWindow,
            limit: 100,
            remaining: 0,
            used: None,
            unit: None,
            soft: false,
            exceeded: true,
            reset_seconds: 60,
            reset_at: None,
            retry_seconds: Some(60),
            overflow_to: None,
            blocked_seconds: None,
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
            binding: None,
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
