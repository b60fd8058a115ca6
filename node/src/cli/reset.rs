//! `ratelimiter reset CLIENT --policy NAME`: deletes a client's hits and blocks in one policy.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use axum::http::StatusCode;
use quorate_api::http::{LimitRef, ResetAnswer, ResetBody, policy_ref};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_command_line::{HashedArgs, LineFormat};
use quorate_limits::PolicyName;

use super::admin_client::{ADMIN_PORT, ServerArgs, error_text, read};
use super::output::{escaped, print_body};
use super::{Failure, hashed, parse_name};

#[derive(clap::Args, Clone, Debug)]
pub struct ResetArgs {
    /// The client's client_id, or the entries of its descriptor, as in user=bob ip=192.0.2.7
    #[arg(required = true, value_name = "CLIENT|KEY=VALUE")]
    pub client: Vec<String>,
    /// The policy to reset. Without it, nothing is reset, and the error names the policies that match
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = |text: &str| parse_name(text, "policy"))]
    pub policy: Option<PolicyName>,
    /// The domain of the policy
    #[arg(long, value_name = "DOMAIN", default_value = DEFAULT_DOMAIN)]
    pub domain: String,
    #[command(flatten)]
    pub secrets: HashedArgs,
    /// json is the answer of the HTTP API
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: LineFormat,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &ResetArgs) -> Result<(), Failure> {
    let server = args.server.server(ADMIN_PORT)?;
    let descriptors = vec![hashed::entries(&args.secrets, &args.client)?];
    let request = ResetBody { domain: args.domain.clone(), descriptors, policy: args.policy.as_ref().map(policy_ref) };
    let json = serde_json::to_vec(&request).map_err(Failure::of)?;
    let (status, body) = server.with_progress(server.post("/v1/reset", json.into())).await?;
    let refusal = |hint: &str| format!("nothing was reset: {}\n{hint}", error_text(status, &body));
    let answer: ResetAnswer = match status {
        StatusCode::BAD_REQUEST => Err(Failure::Invalid(vec![refusal("check --policy, --domain and the keys")])),
        StatusCode::NOT_FOUND => Err(Failure::Failed(refusal("use the admin port of a node of version 0.6 or later"))),
        _ => read(&server, (status, body.clone())),
    }?;
    match args.output {
        LineFormat::Text => print_lines(&answer),
        LineFormat::Json => print_body(&body),
    }
    Ok(())
}

fn print_lines(answer: &ResetAnswer) {
    let name = |limit: &LimitRef| escaped(&format!("the limit {} of {}", limit.name, limit.policy));
    for limit in &answer.reset {
        println!("reset {}", name(limit));
    }
    for limit in &answer.skipped {
        println!("skipped {}: an account needs `adjust`, and slots are freed by their holders", name(limit));
    }
    if answer.reset.is_empty() && answer.skipped.is_empty() {
        println!("nothing to reset: the client is exempt from this policy");
    }
}
