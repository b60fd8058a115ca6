//! `ratelimiter token`: a new token for a client, and its line for `TOKENS_FILE`. Only the line goes to the standard
//! output, so that it can be appended to the file.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use quorate_certificates::hex;
use quorate_node_network::security::{Roles, Tokens};

use super::Failure;

#[derive(clap::Args, Clone, Debug)]
pub struct TokenArgs {
    /// The client's name, which appears in logs
    pub name: String,
    /// What it may do: `decide`, `count`, `read`, `hold`, `reset`, `adjust`, `policy`, `member`; separated by commas
    pub roles: String,
    /// The domains that it may use. The role `count` allows only one [default: all domains, or `redis` for `count`]
    pub domains: Vec<String>,
}

pub(super) fn run(args: &TokenArgs) -> Result<(), Failure> {
    let token = hex(&rand::random::<[u8; 32]>());
    let line = Tokens::line(&args.name, &args.roles, &token, &args.domains);
    let invalid = |error: &str| Failure::Invalid(vec![error.trim_start_matches("line 1: ").to_owned()]);
    // It would turn the rest of the line into a comment, and so grant every domain.
    if line.split_whitespace().any(|word| word.starts_with('#')) || line.contains(['\n', '\r']) {
        return Err(invalid("a name or domain cannot begin with #, or contain a line break"));
    }
    if args.name.is_empty() || args.name.contains(char::is_whitespace) {
        return Err(invalid("the name must be one word"));
    }
    for domain in args.domains.iter().filter(|domain| domain.parse::<Roles>().is_ok()) {
        eprintln!("note: {domain} is a domain here; roles are separated by commas, as in {},{domain}", args.roles);
    }
    Tokens::parse(&line).map_err(|error| invalid(&error.to_string()))?;
    eprintln!("The token of {}, which is not shown again:\n{token}\nThe line for TOKENS_FILE:", args.name);
    println!("{line}");
    Ok(())
}
