//! `ratelimiter apply -f PATH`: replaces the policies of owner `api` with those of a file or a folder.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_api::http::{Owner, PolicyChanged, PolicyList, PolicySet};
use quorate_api::{PolicyDocument, QuotaPolicySpec, read_policies};

use super::admin_client::{ADMIN_PORT, ServerArgs, read};
use super::{Failure, count, first_lines, policy_name, texts};

#[derive(clap::Args, Clone, Debug)]
pub struct ApplyArgs {
    /// A file of QuotaPolicy YAML, or a folder of them
    #[arg(short = 'f', long = "file", alias = "folder", value_name = "PATH")]
    pub path: PathBuf,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &ApplyArgs) -> Result<(), Failure> {
    let policies = read_policies(&args.path)
        .map_err(|error| Failure::Failed(format!("nothing was applied\n{}", texts(&error.into_errors()).join("\n"))))?;
    let set =
        PolicySet { owner: None, cluster_id: None, policies: policies.iter().map(PolicyDocument::from).collect() };
    let body = serde_json::to_vec(&set).map_err(Failure::of)?;
    let server = args.server.server(ADMIN_PORT)?;
    // Only for the differences below, so a failure here changes nothing.
    let before = server.get("/v1/policies").await.ok().and_then(|answer| read::<PolicyList>(&server, answer).ok());
    let answer = server.post("/v1/policies:apply", body.into()).await.map_err(Failure::Failed)?;
    let PolicyChanged { revision } = read(&server, answer)?;
    if let Some(before) = before {
        let before = before.policies.iter().filter(|view| view.owner == Owner::Api).map(|view| &view.policy);
        print!("{}", first_lines(&changes(&by_name(before), &by_name(&set.policies))));
    }
    println!("{} of owner api in force, revision {revision}", count(set.policies.len(), "policy", "policies"));
    Ok(())
}

/// The specs of policies by `namespace/name`.
type Specs<'a> = BTreeMap<String, &'a QuotaPolicySpec>;

fn by_name<'a>(policies: impl IntoIterator<Item = &'a PolicyDocument>) -> Specs<'a> {
    policies.into_iter().map(|policy| (policy_name(policy), &policy.spec)).collect()
}

/// One line for each policy that differs. Deleted ones come first, because they are the most likely mistake.
fn changes(before: &Specs<'_>, after: &Specs<'_>) -> Vec<String> {
    let deleted = before.keys().filter(|name| !after.contains_key(*name)).map(|name| format!("deleted {name}"));
    let created = after.keys().filter(|name| !before.contains_key(*name)).map(|name| format!("created {name}"));
    let is_changed = |name: &str, spec: &QuotaPolicySpec| before.get(name).is_some_and(|before| *before != spec);
    let changed = after.iter().filter(|(name, spec)| is_changed(name, spec)).map(|(name, _)| format!("changed {name}"));
    deleted.chain(created).chain(changed).collect()
}

#[cfg(test)]
mod tests {
    use quorate_limits::PolicyName;

    use super::*;
    use crate::built_in_policies::DefaultLimit;

    fn policy(name: &str, limit: u64) -> PolicyDocument {
        let mut policy = DefaultLimit { limit, window: std::time::Duration::from_mins(1) }.policy();
        policy.name = PolicyName { namespace: "shop".to_owned(), name: name.to_owned() };
        PolicyDocument::from(&policy)
    }

    #[test]
    fn changes_name_what_was_deleted_created_and_changed() {
        let before = [policy("kept", 1), policy("old", 1), policy("search", 1)];
        let after = [policy("kept", 1), policy("new", 1), policy("search", 2)];
        let changes = |before, after| changes(&by_name(before), &by_name(after));
        assert_eq!(changes(&before, &after), ["deleted shop/old", "created shop/new", "changed shop/search"]);
        assert_eq!(changes(&before, &before), [""; 0]);
    }
}
