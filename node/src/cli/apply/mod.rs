//! `ratelimiter apply -f PATH`: replaces the policies, overrides and bindings of owner `api` with those of files, or adds
//! these. A kind that the files lack stays unchanged, unless they are empty: that means no policies.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use quorate_api::account_warnings::edit_warnings;
use quorate_api::document::Page;
use quorate_api::files::likely_mistakes;
use quorate_api::http::{Owner, PolicyList, PolicyView, policy_ref};
use quorate_api::{BindingDocument, FileError, OverrideDocument, PolicyDocument, PolicyFiles, SET_BYTES_MAX};
use quorate_limits::{Policy, PolicyName};
use serde::{Deserialize, Serialize};

use self::diff::{Changes, Document};
use self::overrides::BATCH_MAX;
use super::admin_client::{ADMIN_PORT, Server, ServerArgs, is_too_old_for, read};
use super::validate::{read_files, warn, warnings};
use super::{Failure, count, first_items, first_lines, object_name, texts};

pub(super) mod bindings;
mod diff;
pub(super) mod overrides;
mod twins;

#[derive(clap::Args, Clone, Debug)]
pub struct ApplyArgs {
    /// Files or folders of QuotaPolicy, QuotaOverride and QuotaBinding YAML or JSON; - is the standard input. Can be
    /// repeated
    #[arg(short = 'f', long = "file", alias = "folder", value_name = "PATH", required = true, num_args = 1..)]
    pub paths: Vec<PathBuf>,
    /// Read subfolders too
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Delete all other policies of the admin API, and its other overrides or bindings if the files have any of that
    /// kind. Files with only overrides or bindings delete no policy. --prune=false keeps everything [default: true]
    #[arg(long, value_name = "BOOL", action = clap::ArgAction::Set)]
    #[arg(num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub prune: Option<bool>,
    /// Change nothing, and show what would change
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub(super) async fn run(args: &ApplyArgs) -> Result<(), Failure> {
    let prune = args.prune.unwrap_or(true);
    let files = read_files(&args.paths, args.recursive)
        .map_err(|error| failure!("nothing was applied\n{}", texts(&error.into_errors()).join("\n")))?;
    let of_files = warnings(&files);
    warn(&of_files);
    if prune && files.export == Some(Page::WithNext) {
        let text = "nothing was applied: the files lack the last page of a list of overrides, so the rest would be \
                    deleted; add the following pages, or use --prune=false";
        return Err(Failure::Failed(text.to_owned()));
    }
    let mut policies: Vec<_> = files.policies.iter().map(PolicyDocument::from).collect();
    let overrides: Vec<_> = files.overrides.iter().map(OverrideDocument::from).collect();
    let has_overrides = !overrides.is_empty() || files.export.is_some();
    let bindings: Vec<_> = files.bindings.iter().map(BindingDocument::from).collect();
    let has_bindings = !bindings.is_empty() || files.has_binding_export;
    let has_policies = !policies.is_empty() || !(has_overrides || has_bindings);
    let skipped = &files.skipped;
    let server = args.server.server(ADMIN_PORT)?;

    let need = if args.dry_run {
        Some("to compare them")
    } else {
        (prune && !skipped.is_empty()).then_some("to keep those of skipped files")
    };
    let policies_before = optional(in_force(&server).await, "policies", need)?;
    let fits_set = has_policies && overrides.len() <= BATCH_MAX;
    let overrides_before = if has_overrides {
        let need = need.or((prune && !fits_set).then_some("to delete those that the files lack"));
        // Only a dry run must know those of other owners, of which there may be very many.
        optional(overrides::in_force(&server, !args.dry_run).await, "overrides", need)?
    } else {
        None
    };
    // Without bindings in the files, they serve only for warnings. A node that did not list its policies is not asked again.
    let bindings_before = if has_bindings || policies_before.is_some() {
        optional(bindings::in_force(&server).await, "bindings", need.filter(|_| has_bindings))?
    } else {
        None
    };
    // They are in an export of all policies. As policies of the API, the next `apply` would delete them.
    for built_in in policies_before.iter().flatten().filter(|view| view.owner == Owner::Builtin) {
        policies.retain(|policy| *policy != built_in.policy);
    }
    let before = policies_before.iter().flatten().filter(|_| has_policies).map(|view| (&view.policy, view.owner));
    let policy_changes =
        Changes::new(before, &policies, |name| !prune || skipped.iter().any(|file| file.may_contain(name)));
    let before = overrides_before.iter().flatten().map(|view| (&view.document, view.owner));
    let override_changes =
        Changes::new(before, &overrides, |name| !prune || skipped.iter().any(|file| file.may_contain_override(name)));
    let before = bindings_before.iter().flatten().filter(|_| has_bindings).map(|view| (&view.document, view.owner));
    let binding_changes =
        Changes::new(before, &bindings, |name| !prune || skipped.iter().any(|file| file.may_contain_binding(name)));
    warn(&account_edits(&policy_changes));
    warn(&overrides::unfit_warnings(&server, &policy_changes, &override_changes).await);
    warn(&missing_policies(&files, policies_before.as_deref().unwrap_or_default(), &policy_changes));
    if !prune && let (Some(policies), Some(overrides)) = (&policies_before, &overrides_before) {
        warn(&twins::warnings(&files, policies, overrides));
    }
    let stored = bindings_before.as_deref().unwrap_or_default();
    warn(&bindings::warnings(&files, (policies_before.as_deref(), &policy_changes), (stored, &binding_changes)));
    if args.dry_run {
        let diff = [policy_changes.diff(prune), override_changes.diff(prune), binding_changes.diff(prune)];
        let conflict = policy_changes.conflict().or(override_changes.conflict()).or(binding_changes.conflict());
        let taken = bindings::taken_route(&files.bindings, stored, &binding_changes);
        return dry_run(&server, &diff.concat(), conflict.or(taken.as_deref())).await;
    }

    // Only what is in one request takes effect together.
    let set = Set {
        policies: has_policies.then(|| policy_changes.with_kept(&policies, prune)),
        prune: (!prune).then_some(false),
        overrides: has_overrides.then(|| override_changes.with_kept(&overrides, prune)),
        bindings: has_bindings.then(|| binding_changes.with_kept(&bindings, prune)),
    };
    let lines = ChangedLines {
        policies: changed_lines(policies_before.is_some(), &policy_changes, prune),
        overrides: changed_lines(overrides_before.is_some(), &override_changes, prune),
        bindings: changed_lines(bindings_before.is_some(), &binding_changes, prune),
    };
    let batches = (has_overrides && (overrides_before.is_some() || !fits_set)).then_some(&override_changes);
    let of_node = write(&server, set, batches, &lines).await?;
    if policies_before.is_none() {
        // Only the node could compare the files with the policies in force.
        let new = of_node.iter().filter(|it| !of_files.iter().any(|shown| shown.ends_with(&it.message)));
        warn(&new.map(ToString::to_string).collect::<Vec<_>>());
    }
    if args.prune.is_none() {
        note_deletions(&[deleted(&policy_changes), deleted(&override_changes), deleted(&binding_changes)].concat());
    }
    Ok(())
}

fn deleted<D: Document>(changes: &Changes<'_, D>) -> Vec<String> {
    changes.deleted().map(|name| format!("{}{name}", D::LABEL)).collect()
}

/// Users of `kubectl apply` do not expect deletions.
fn note_deletions(names: &[String]) {
    if !names.is_empty() {
        eprintln!(
            "note: apply has deleted what the files lack: {}. Use --prune=false to only add and change, or --prune to \
             delete without this note",
            first_items(names).join(", ")
        );
    }
}

/// Warnings for the changes and deletions of policies that take accounts away.
fn account_edits(changes: &Changes<'_, PolicyDocument>) -> Vec<String> {
    let of_policy = |(name, before, after): (&str, &PolicyDocument, Option<&PolicyDocument>)| {
        before.spec.accounts.as_ref()?;
        let before = Policy::try_from(before).ok()?;
        let after = after.map(Policy::try_from).transpose().ok()?;
        Some(edit_warnings(&before, after.as_ref()).iter().map(|it| format!("{name}: {it}")).collect::<Vec<_>>())
    };
    changes.edited().filter_map(of_policy).flatten().collect()
}

/// The response to a set or a deletion.
#[derive(Deserialize)]
pub(super) struct Applied {
    /// The revision of the policies.
    revision: u64,
    #[serde(default)]
    pub warnings: Vec<NodeWarning>,
}

#[derive(Deserialize)]
pub(super) struct NodeWarning {
    name: String,
    path: String,
    message: String,
}

impl fmt::Display for NodeWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.name, self.path, self.message)
    }
}

/// What is printed about the objects of each kind once they are written.
struct ChangedLines {
    policies: String,
    overrides: String,
    bindings: String,
}

/// Empty unless the objects in force are known.
fn changed_lines<D: Document>(are_known: bool, changes: &Changes<'_, D>, prune: bool) -> String {
    if are_known { first_lines(&changes.lines(prune)) } else { String::new() }
}

/// Sends a set, and reports each kind. If it is too large, `batches` take the place of its overrides. Returns the node's
/// warnings about a set with policies or bindings.
async fn write(
    server: &Server,
    mut set: Set<'_>,
    mut batches: Option<&Changes<'_, OverrideDocument>>,
    lines: &ChangedLines,
) -> Result<Vec<NodeWarning>, Failure> {
    let prune = set.prune.unwrap_or(true);
    let override_count = set.overrides.as_ref().map(Vec::len);
    if batches.is_some() && set.json()?.len() > SET_BYTES_MAX {
        set.overrides = None;
        warn(&[format!(
            "the files take more than {} MiB as JSON, so their changes take effect in several steps; to apply them \
             together, use a POLICIES directory",
            SET_BYTES_MAX >> 20
        )]);
    } else {
        batches = None;
    }
    let state = if prune { "of owner api in force" } else { "applied" };
    let mut of_node = Vec::new();
    if set.policies.is_some() || set.bindings.is_some() {
        let Applied { revision, warnings } = set.send(server).await?;
        of_node = warnings;
        if let Some(all) = &set.policies {
            println!("{}{} {state}, revision {revision}", lines.policies, count(all.len(), "policy", "policies"));
        }
        if let Some(all) = &set.bindings {
            println!("{}{} {state}, revision {revision}", lines.bindings, count(all.len(), "binding", "bindings"));
        }
    } else if let Some(all) = &set.overrides {
        overrides::send_as_set(server, all, prune).await?;
    }
    if let Some(changes) = batches {
        overrides::send_in_batches(server, changes).await?;
    }
    if let Some(number) = override_count {
        println!("{}{} {state}", lines.overrides, count(number, "override", "overrides"));
    }
    Ok(of_node)
}

/// `None` if the objects in force could not be read and there is no `need` for them: a token may have the role `policy`
/// alone.
fn optional<T>(read: Result<T, Failure>, kind: &str, need: Option<&str>) -> Result<Option<T>, Failure> {
    match (read, need) {
        (Err(Failure::Failed(why)), Some(need)) => {
            Err(failure!("nothing was applied: cannot read the {kind} in force {need}: {why}"))
        }
        (read, _) => Ok(read.ok()),
    }
}

/// The policies of a node that is ready. Any other node may know none, or old ones.
pub(super) async fn in_force(server: &Server) -> Result<Vec<PolicyView>, Failure> {
    server.find_ready().await?;
    let list: PolicyList = read(server, server.get("/v1/policies").await?)?;
    Ok(list.policies)
}

/// Warnings for overrides whose policy is in none of the files: the cluster will not have it either, or they do not fit it
/// or its accounts.
fn missing_policies(files: &PolicyFiles, before: &[PolicyView], changes: &Changes<'_, PolicyDocument>) -> Vec<String> {
    let mut staying: BTreeMap<_, _> = before.iter().map(|view| (object_name(&view.policy.metadata), view)).collect();
    for name in changes.deleted() {
        staying.remove(name);
    }
    let warning = |(name, missing): (&PolicyName, &FileError)| {
        let Some(view) = staying.get(&policy_ref(name)) else { return vec![missing.to_string()] };
        let Ok(policy) = Policy::try_from(&view.policy) else { return Vec::new() };
        let own = files.overrides.iter().filter(|it| it.policy == name.name && it.name.namespace == name.namespace);
        let own: Vec<_> = own.collect();
        let unfit = own.iter().find_map(|object| {
            let misfit = object.limits_in(&policy).err()?;
            Some(format!("override {} has no effect on {}: {misfit}", policy_ref(&object.name), policy_ref(name)))
        });
        let mistakes = likely_mistakes(&policy, &own).into_iter();
        let mistakes = mistakes.map(|(object, mistake)| format!("override {}: {mistake}", policy_ref(&object.name)));
        unfit.into_iter().chain(mistakes).collect()
    };
    files.missing_policies.iter().flat_map(warning).collect()
}

async fn dry_run(server: &Server, diff: &str, conflict: Option<&str>) -> Result<(), Failure> {
    // That port lists the policies too, so a dry run would succeed where the real one fails.
    if server.get("/openapi.json").await.is_ok_and(|(status, _)| status.is_success()) {
        return Err(failure!("{server} is a data port; use the admin port, by default 100 higher"));
    }
    print!("{diff}");
    if let Some(conflict) = conflict {
        return Err(failure!("the cluster would refuse this: {conflict}"));
    }
    println!("dry run: nothing was applied");
    Ok(())
}

/// The body of `POST /v1/policies:apply`. Older nodes know only `policies`, so defaults are left out.
#[derive(Serialize)]
struct Set<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    policies: Option<Vec<&'a PolicyDocument>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prune: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overrides: Option<Vec<&'a OverrideDocument>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bindings: Option<Vec<&'a BindingDocument>>,
}

impl Set<'_> {
    fn json(&self) -> Result<Vec<u8>, Failure> {
        serde_json::to_vec(self).map_err(Failure::of)
    }

    async fn send(&self, server: &Server) -> Result<Applied, Failure> {
        let (status, body) = server.post("/v1/policies:apply", self.json()?.into()).await?;
        let newer = [
            ("prune", "--prune=false", "0.3"),
            ("overrides", "a QuotaOverride", "0.3"),
            ("bindings", "a QuotaBinding", "0.4"),
        ];
        if let Some((_, what, version)) = newer.into_iter().find(|(field, ..)| is_too_old_for(&body, field)) {
            return Err(failure!(
                "nothing was applied: {what} needs a node of version {version}, and {server} is older"
            ));
        }
        read(server, (status, body))
    }
}
