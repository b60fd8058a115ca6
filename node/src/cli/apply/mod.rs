//! `ratelimiter apply -f PATH`: replaces the policies and overrides of owner `api` with those of files, or adds these.
//! Files that have only one of the two kinds leave the other unchanged.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_api::document::Page;
use quorate_api::http::{Owner, PolicyChanged, PolicyList, PolicySet, PolicyView, policy_ref};
use quorate_api::{FileError, OverrideDocument, PolicyDocument, PolicyFiles, SET_BYTES_MAX};
use quorate_limits::{Policy, PolicyName};
use serde::Serialize;

use self::diff::Changes;
use self::overrides::BATCH_MAX;
use super::admin_client::{ADMIN_PORT, Server, ServerArgs, read};
use super::validate::{read_files, warn, warnings};
use super::{Failure, count, first_lines, object_name, texts};

mod diff;
mod overrides;

#[derive(clap::Args, Clone, Debug)]
pub struct ApplyArgs {
    /// Files or folders of QuotaPolicy and QuotaOverride YAML or JSON; - is the standard input. Can be repeated
    #[arg(short = 'f', long = "file", alias = "folder", value_name = "PATH", required = true, num_args = 1..)]
    pub paths: Vec<PathBuf>,
    /// Read subfolders too
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Delete all other policies of the admin API, and its other overrides if the files have any. Files with only
    /// overrides delete no policy. --prune=false keeps everything
    #[arg(long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set)]
    #[arg(num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub prune: bool,
    /// Change nothing, and show what would change
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &ApplyArgs) -> Result<(), Failure> {
    let files = read_files(&args.paths, args.recursive)
        .map_err(|error| Failure::Failed(format!("nothing was applied\n{}", texts(&error.into_errors()).join("\n"))))?;
    warn(&warnings(&files));
    if args.prune && files.export == Some(Page::WithNext) {
        let text = "nothing was applied: the files lack the last page of a list of overrides, so the rest would be \
                    deleted; add the following pages, or use --prune=false";
        return Err(Failure::Failed(text.to_owned()));
    }
    let mut policies: Vec<_> = files.policies.iter().map(PolicyDocument::from).collect();
    let overrides: Vec<_> = files.overrides.iter().map(OverrideDocument::from).collect();
    let has_overrides = !overrides.is_empty() || files.export.is_some();
    let has_policies = !policies.is_empty() || !has_overrides;
    let (skipped, server) = (&files.skipped, args.server.server(ADMIN_PORT)?);

    let need = if args.dry_run {
        Some("to compare them")
    } else {
        (args.prune && !skipped.is_empty()).then_some("to keep those of skipped files")
    };
    let policies_before = optional(in_force(&server).await, "policies", need)?;
    let fits_set = has_policies && overrides.len() <= BATCH_MAX;
    let overrides_before = if has_overrides {
        let need = need.or((args.prune && !fits_set).then_some("to delete those that the files lack"));
        // Only a dry run must know those of other owners, of which there may be very many.
        optional(overrides::in_force(&server, !args.dry_run).await, "overrides", need)?
    } else {
        None
    };
    // They are in an export of all policies. As policies of the API, the next `apply` would delete them.
    for built_in in policies_before.iter().flatten().filter(|view| view.owner == Owner::Builtin) {
        policies.retain(|policy| *policy != built_in.policy);
    }
    let before = policies_before.iter().flatten().filter(|_| has_policies).map(|view| (&view.policy, view.owner));
    let policy_changes =
        Changes::new(before, &policies, |name| !args.prune || skipped.iter().any(|file| file.may_contain(name)));
    let before = overrides_before.iter().flatten().map(|view| (&view.document, view.owner));
    let override_changes = Changes::new(before, &overrides, |name| {
        !args.prune || skipped.iter().any(|file| file.may_contain_override(name))
    });
    warn(&missing_policies(&files, policies_before.as_deref().unwrap_or_default(), &policy_changes));
    if args.dry_run {
        return dry_run(&server, args.prune, &policy_changes, &override_changes).await;
    }

    let mut set = Set::new(policy_changes.with_kept(&policies, args.prune), args.prune);
    let all_overrides = override_changes.with_kept(&overrides, args.prune);
    let override_count = all_overrides.len();
    // Only what is in one request takes effect together.
    set.overrides = Some(all_overrides).filter(|_| has_overrides);
    if has_overrides && (overrides_before.is_some() || !fits_set) && set.json()?.len() > SET_BYTES_MAX {
        set.overrides = None;
        warn(&[format!(
            "the files take more than {} MiB as JSON, so their changes take effect in several steps; to apply them \
             together, use a POLICIES directory",
            SET_BYTES_MAX >> 20
        )]);
    }
    let state = if args.prune { "of owner api in force" } else { "applied" };
    if has_policies {
        let revision = set.send(&server).await?;
        if policies_before.is_some() {
            print!("{}", first_lines(&policy_changes.lines(args.prune)));
        }
        println!("{} {state}, revision {revision}", count(set.policies.policies.len(), "policy", "policies"));
    }
    if has_overrides {
        match &set.overrides {
            None => overrides::send_in_batches(&server, &override_changes).await?,
            Some(all) if !has_policies => overrides::send_as_set(&server, all, args.prune).await?,
            Some(_) => {}
        }
        if overrides_before.is_some() {
            print!("{}", first_lines(&override_changes.lines(args.prune)));
        }
        println!("{} {state}", count(override_count, "override", "overrides"));
    }
    Ok(())
}

/// `None` if the objects in force could not be read and there is no `need` for them: a token may have the role `policy`
/// alone.
fn optional<T>(read: Result<T, Failure>, kind: &str, need: Option<&str>) -> Result<Option<T>, Failure> {
    match (read, need) {
        (Err(Failure::Failed(why)), Some(need)) => {
            Err(Failure::Failed(format!("nothing was applied: cannot read the {kind} in force {need}: {why}")))
        }
        (read, _) => Ok(read.ok()),
    }
}

/// The policies of a node that is ready. Any other node may know none, or old ones.
async fn in_force(server: &Server) -> Result<Vec<PolicyView>, Failure> {
    server.find_ready().await.map_err(Failure::Failed)?;
    let list: PolicyList = read(server, server.get("/v1/policies").await.map_err(Failure::Failed)?)?;
    Ok(list.policies)
}

/// Warnings for overrides whose policy is in none of the files: the cluster will not have it either, or they do not fit it.
fn missing_policies(files: &PolicyFiles, before: &[PolicyView], changes: &Changes<'_, PolicyDocument>) -> Vec<String> {
    let mut staying: BTreeMap<_, _> = before.iter().map(|view| (object_name(&view.policy.metadata), view)).collect();
    for name in changes.deleted() {
        staying.remove(name);
    }
    let warning = |(name, missing): (&PolicyName, &FileError)| {
        let Some(view) = staying.get(&policy_ref(name)) else { return Some(missing.to_string()) };
        let policy = Policy::try_from(&view.policy).ok()?;
        let mut own = files.overrides.iter().filter(|it| it.policy == name.name && it.name.namespace == name.namespace);
        let (object, misfit) = own.find_map(|it| Some((it, it.limits_in(&policy).err()?)))?;
        Some(format!("override {} has no effect on {}: {misfit}", policy_ref(&object.name), policy_ref(name)))
    };
    files.missing_policies.iter().filter_map(warning).collect()
}

async fn dry_run(
    server: &Server,
    prune: bool,
    policies: &Changes<'_, PolicyDocument>,
    overrides: &Changes<'_, OverrideDocument>,
) -> Result<(), Failure> {
    // That port lists the policies too, so a dry run would succeed where the real one fails.
    if server.get("/openapi.json").await.is_ok_and(|(status, _)| status.is_success()) {
        return Err(Failure::Failed(format!("{server} is a data port; use the admin port, by default 100 higher")));
    }
    print!("{}{}", policies.diff(prune), overrides.diff(prune));
    if let Some(conflict) = policies.conflict().or(overrides.conflict()) {
        return Err(Failure::Failed(format!("the cluster would refuse this: {conflict}")));
    }
    println!("dry run: nothing was applied");
    Ok(())
}

/// The body of `POST /v1/policies:apply`. Older nodes know neither `prune` nor `overrides`, so defaults are left out.
#[derive(Serialize)]
struct Set<'a> {
    #[serde(flatten)]
    policies: PolicySet<&'a PolicyDocument>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overrides: Option<Vec<&'a OverrideDocument>>,
}

impl<'a> Set<'a> {
    fn new(policies: Vec<&'a PolicyDocument>, prune: bool) -> Self {
        let policies = PolicySet { owner: None, cluster_id: None, policies, prune: (!prune).then_some(false) };
        Self { policies, overrides: None }
    }

    fn json(&self) -> Result<Vec<u8>, Failure> {
        serde_json::to_vec(self).map_err(Failure::of)
    }

    /// Returns the revision of the policies.
    async fn send(&self, server: &Server) -> Result<u64, Failure> {
        let answer = server.post("/v1/policies:apply", self.json()?.into()).await;
        let changed = read::<PolicyChanged>(server, answer.map_err(Failure::Failed)?);
        changed.map(|changed| changed.revision).map_err(|failure| {
            let lacks = |field| matches!(&failure, Failure::Failed(why) if why.contains(&format!("{field}: is not a known field")));
            match [("prune", "--prune=false"), ("overrides", "a QuotaOverride")].into_iter().find(|(field, _)| lacks(*field)) {
                Some((_, what)) => Failure::Failed(format!(
                    "nothing was applied: {what} needs a node of version 0.3, and {server} is older"
                )),
                None => failure,
            }
        })
    }
}
