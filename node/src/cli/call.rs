//! `ratelimiter call METHOD PATH`: sends a request to a node's admin API, and prints the response. `kubectl quorate`
//! uses it in a pod, where it needs neither certificates nor tokens.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use axum::http::Method;

use super::Failure;
use super::admin_client::{ADMIN_PORT, CHANGE_TIMEOUT, ServerArgs, error_text};
use super::output::print_body;

#[derive(clap::Args, Clone, Debug)]
pub struct CallArgs {
    /// GET, POST, PUT or DELETE
    pub method: Method,
    /// The path, as in /v1/policies
    pub path: String,
    /// The body, as JSON
    #[arg(default_value = "")]
    pub body: String,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &CallArgs) -> Result<(), Failure> {
    if !args.path.starts_with('/') {
        return Err(Failure::Invalid(vec![format!("{:?} is not a path; it begins with /", args.path)]));
    }
    if args.path.starts_with("/v1/backup") && !args.path.contains("dryRun") {
        return Err(Failure::Invalid(vec!["this command prints only text; use `ratelimiter backup FILE`".to_owned()]));
    }
    let server = args.server.server(ADMIN_PORT)?;
    let (status, body) = server.call(args.method.clone(), &args.path, args.body.clone().into(), CHANGE_TIMEOUT).await?;
    if !status.is_success() {
        return Err(Failure::Failed(error_text(status, &body)));
    }
    print_body(&body);
    Ok(())
}
