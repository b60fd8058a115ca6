//! `ratelimiter adjust`: grants or refunds an amount to a client, sets what it has used, or deletes its account.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use axum::body::Bytes;
use axum::http::Method;
use quorate_api::accounts::{AdjustAnswer, AdjustBody, DeletedAnswer};
use quorate_api::http::{Entry, ErrorCode, ReceivedError, policy_ref};
use quorate_certificates::hex;
use quorate_command_line::{AdjustFlags, LineFormat};
use quorate_limits::PolicyName;

use super::lookup::ClientPeriods;
use super::overflows::Overflows;
use super::request::{self, ApiPath, accepted, answered};
use super::{hints, table};
use crate::cli::admin_client::{ADMIN_PORT, CHANGE_TIMEOUT, Server, ServerArgs};
use crate::cli::output::{escaped, print_body, print_end_mark};
use crate::cli::{Failure, client_entries, client_name, count};

pub(in crate::cli) const HELP: &str = "Examples:
  ratelimiter adjust llm/teams team=search --name credit --grant 5000 --id payment-81
  ratelimiter adjust llm/teams team=search --name monthly --used 0 --note \"ticket 4711\"
  ratelimiter adjust llm/teams team=search --name monthly --refund 1200 --id job-17 --time 2027-03-31T23:59:00Z
  ratelimiter adjust llm/teams team=search --delete

If an adjustment fails without an answer, repeat it with the same --id: it counts once. If the cluster requires \
access tokens, yours needs the role adjust.";

#[derive(clap::Args, Clone, Debug)]
pub struct AdjustArgs {
    /// NAMESPACE/NAME, or the NAME of a policy in the namespace default
    #[arg(value_parser = request::policy)]
    pub policy: PolicyName,
    #[command(flatten)]
    pub flags: AdjustFlags,
    /// For `kubectl quorate`: ends a complete output with a mark.
    #[arg(long, hide = true)]
    pub end_mark: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

/// A refusal begins with the field that it is about, which the user knows as a flag.
fn naming_flag(failure: Failure) -> Failure {
    let named = |text: String| {
        if ["refund: ", "time: "].iter().any(|field| text.starts_with(field)) { format!("--{text}") } else { text }
    };
    match failure {
        Failure::Refused(text, code) if text.starts_with("used: ") => Failure::Refused(format!("--{text}"), code),
        Failure::Refused(text, code) => Failure::Refused(named(text), code),
        Failure::Invalid(lines) => Failure::Invalid(lines.into_iter().map(named).collect()),
        other => other,
    }
}

pub(in crate::cli) async fn run(args: &AdjustArgs) -> Result<(), Failure> {
    let client = client_entries(&args.flags.client)?;
    let server = args.server.server(ADMIN_PORT)?;
    let answer = match &args.flags.name {
        Some(name) => adjust(args, &server, &client, name).await,
        None => delete(args, &server, client).await,
    };
    let (json, text) = hints::naming_policies(&server, answer).await?;
    match args.flags.format {
        LineFormat::Text => print!("{text}"),
        LineFormat::Json => print_body(&json),
    }
    if args.end_mark {
        print_end_mark("");
    }
    Ok(())
}

/// Returns the answer as JSON and as text.
async fn adjust(args: &AdjustArgs, server: &Server, given: &[Entry], name: &str) -> Result<(Bytes, String), Failure> {
    let id = args.flags.id.clone().unwrap_or_else(|| {
        // Before the request, so that it is known however this command ends.
        let id = hex(&rand::random::<[u8; 12]>());
        eprintln!("to repeat this adjustment safely, add --id {id}");
        id
    });
    let shown_id = escaped(&id);
    let client = given.iter().cloned().map(|Entry { key, value }| (key, value)).collect();
    let AdjustFlags { grant, used, refund, time, note, .. } = args.flags.clone();
    let body = AdjustBody { id, client, name: name.to_owned(), grant, used, refund, time, note };
    let path = ApiPath::of_accounts(&args.policy, ":adjust");
    let body = serde_json::to_vec(&body).map_err(Failure::of)?;
    let (status, json) = match server.with_progress(server.post(path.as_str(), body.into())).await {
        // That server error is a refusal, which no repetition overcomes.
        Ok((status, json)) if ReceivedError::parse(&json).and_then(|it| it.code()) == Some(ErrorCode::OlderMembers) => {
            (status, json)
        }
        response => answered(response)
            .map_err(|why| failure!("{why}; the adjustment may have taken effect. Repeat it with --id {shown_id}"))?,
    };
    let AdjustAnswer { period, repeated, before, ended_period } =
        accepted(server, (status, json.clone())).map_err(naming_flag)?;
    if let Some(period) = period.as_ref().filter(|_| !repeated) {
        hints::warn_of_typing_errors(server, &args.policy, given, period, before.as_ref()).await;
    }
    let done = if repeated {
        format!("nothing was changed: the adjustment {shown_id} has counted before\n")
    } else {
        format!("adjusted, with the id {shown_id}\n")
    };
    let periods: Vec<_> = period.into_iter().chain(ended_period).collect();
    let overflows = Overflows::read(server, &args.policy, &periods).await;
    let now = if periods.is_empty() {
        "the account was deleted since\n".to_owned()
    } else {
        table::periods(&periods, &overflows)
    };
    let returned =
        refund.min(before.as_ref().and_then(|before| before.drawn)).filter(|amount| *amount > 0 && !repeated);
    let returned = returned.map(|amount| format!("returned to the balance: {amount}\n"));
    let before = before.map(|before| format!("before the adjustment: {}\n", table::figures(&before)));
    Ok((json, done + &now + &before.unwrap_or_default() + &returned.unwrap_or_default()))
}

/// Returns the answer as JSON and as text.
async fn delete(args: &AdjustArgs, server: &Server, client: Vec<Entry>) -> Result<(Bytes, String), Failure> {
    let path = ApiPath::of_accounts(&args.policy, "").with_client(&client);
    // A token may delete accounts without the permission to read them.
    let periods = ClientPeriods::read_with_ended(server, &path).await.ok();
    let response = server.with_progress(server.call(Method::DELETE, path.as_str(), Bytes::new(), CHANGE_TIMEOUT)).await;
    let (status, json) = answered(response)
        .map_err(|why| failure!("{why}; the account may have been deleted. Check with `ratelimiter accounts`"))?;
    let DeletedAnswer { deleted, retired } = accepted(server, (status, json.clone()))?;
    let client = client_name(&client.into_iter().map(|Entry { key, value }| (key, value)).collect());
    let policy = policy_ref(&args.policy);
    let text = match retired.map(|number| usize::try_from(number).unwrap_or(usize::MAX)) {
        _ if !deleted => format!("nothing was deleted: {client} has no account in {policy}"),
        None => format!("deleted the account of {client} in {policy}"),
        Some(number) => {
            let retired = count(number, "retired account", "retired accounts");
            format!("deleted the accounts of {client} in {policy}, including {retired} with more keys")
        }
    };
    let periods = periods.filter(|all| deleted && !all.periods.is_empty());
    let figures = periods
        .map(|all| table::periods(&all.periods, &Overflows::none()) + if all.is_cut { "… and more\n" } else { "" });
    Ok((json, escaped(&text) + "\n" + &figures.unwrap_or_default()))
}
