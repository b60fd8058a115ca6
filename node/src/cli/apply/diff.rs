//! How a set of policies, overrides or bindings differs from those in force.

use std::collections::BTreeMap;

use quorate_api::account_warnings::{accounts_only_in, kept_for, limit_names};
use quorate_api::http::Owner;
use quorate_api::{BindingDocument, OverrideDocument, PolicyDocument, PolicyMetadata, long_limit};
use quorate_limits::binding::BindingRefusal;
use quorate_limits::{OverrideRefusal, Policy, PolicyConflict, PolicyName};
use quorate_node_server::http::conflict_text;
use serde_json::Value;

use crate::cli::object_name;

/// A kind of object that `apply` writes.
pub(super) trait Document: PartialEq {
    /// What lines put before a name.
    const LABEL: &str;

    fn metadata(&self) -> &PolicyMetadata;
    fn spec(&self) -> Value;
    /// Why a cluster refuses to change an object of this owner.
    fn owned_by(name: PolicyName, owner: Owner) -> String;
    /// Why a cluster refuses to have so many, if that depends only on their number.
    fn too_many(count: usize) -> Option<String>;
    /// What its deletion does to the use of clients, if that is worth a note.
    fn deletion_note(&self) -> Option<String> {
        None
    }
    /// The same for its change into `after`.
    fn change_note(&self, _after: &Self) -> Option<String> {
        None
    }
}

impl Document for PolicyDocument {
    const LABEL: &str = "";

    fn metadata(&self) -> &PolicyMetadata {
        &self.metadata
    }

    fn spec(&self) -> Value {
        serde_json::to_value(&self.spec).unwrap_or_default()
    }

    fn owned_by(name: PolicyName, owner: Owner) -> String {
        conflict_text(&PolicyConflict::OwnedBy(name, owner))
    }

    fn too_many(count: usize) -> Option<String> {
        (count > Policy::COUNT_MAX as usize).then(|| conflict_text(&PolicyConflict::TooMany { max: Policy::COUNT_MAX }))
    }

    fn deletion_note(&self) -> Option<String> {
        if self.spec.accounts.is_some() {
            return Some(retired_note("", &Policy::try_from(self).ok()?, None));
        }
        match self.spec.keep_use_for.filter(|time| time.as_nanos() > 0) {
            Some(time) => Some(format!(", whose use is kept for {time}")),
            None => {
                long_limit(&self.spec).map(|(name, _)| format!(", and what its clients have used of the limit {name}"))
            }
        }
    }

    fn change_note(&self, after: &Self) -> Option<String> {
        self.spec.accounts.as_ref()?;
        let before = Policy::try_from(self).ok()?;
        let after = Policy::try_from(after).ok()?;
        let retired = accounts_only_in(&before, &after);
        if !retired.is_empty() {
            return Some(retired_note(&format!(" of {}", limit_names(&retired)), &before, Some(&after)));
        }
        let when = kept_for(&before, Some(&after)).map_or_else(|| "now".to_owned(), |time| format!("after {time}"));
        after.options.accounts.is_none().then(|| format!(", whose accounts are deleted {when}"))
    }
}

/// What becomes of accounts that lose their policy or their limit. `which` is empty for all. A warning says more.
fn retired_note(which: &str, before: &Policy, after: Option<&Policy>) -> String {
    let fate = if kept_for(before, after).is_some() { "retired" } else { "deleted now" };
    format!(", whose accounts{which} are {fate}")
}

impl Document for OverrideDocument {
    const LABEL: &str = "override ";

    fn metadata(&self) -> &PolicyMetadata {
        &self.metadata
    }

    fn spec(&self) -> Value {
        serde_json::to_value(&self.spec).unwrap_or_default()
    }

    fn owned_by(name: PolicyName, owner: Owner) -> String {
        OverrideRefusal::OwnedBy(name, owner).to_string()
    }

    /// Each namespace has a share, which also depends on memory.
    fn too_many(_: usize) -> Option<String> {
        None
    }
}

impl Document for BindingDocument {
    const LABEL: &str = "binding ";

    fn metadata(&self) -> &PolicyMetadata {
        &self.metadata
    }

    fn spec(&self) -> Value {
        serde_json::to_value(&self.spec).unwrap_or_default()
    }

    fn owned_by(name: PolicyName, owner: Owner) -> String {
        BindingRefusal::OwnedBy(name, owner).to_string()
    }

    /// Each namespace has a share.
    fn too_many(_: usize) -> Option<String> {
        None
    }

    fn deletion_note(&self) -> Option<String> {
        Some(", whose requests pass uncounted for a day unless another binding takes them".to_owned())
    }
}

/// What applying a set does to the objects of owner `api`. Names have the form `namespace/name`.
pub(super) struct Changes<'a, D> {
    /// Those that the set lacks, but that stay.
    kept: Vec<(String, &'a D)>,
    /// Deleted ones come first, because they are the most likely mistake.
    changed: Vec<Change<'a, D>>,
    conflict: Option<String>,
}

struct Change<'a, D> {
    name: String,
    before: Option<&'a D>,
    after: Option<&'a D>,
    is_built_in: bool,
}

impl<D: Document> Change<'_, D> {
    fn line(&self) -> String {
        let verb = match (self.before, self.after) {
            (_, None) => "deleted",
            (None, _) => "created",
            _ => "changed",
        };
        let note =
            if self.is_built_in { ", which is then no longer built in: a later apply can delete it" } else { "" };
        let of_use = self.before.and_then(|before| match self.after {
            Some(after) => before.change_note(after),
            None => before.deletion_note(),
        });
        let of_use = of_use.unwrap_or_default();
        format!("{verb} {}{}{note}{of_use}", D::LABEL, self.name)
    }
}

impl<'a, D: Document> Changes<'a, D> {
    /// `stays` says which objects stay although the set lacks them.
    pub fn new(in_force: impl Iterator<Item = (&'a D, Owner)>, set: &'a [D], stays: impl Fn(&str) -> bool) -> Self {
        let mut changes = Self { kept: Vec::new(), changed: Vec::new(), conflict: None };
        let mut new: BTreeMap<_, _> = set.iter().map(|object| (object_name(object.metadata()), object)).collect();
        let mut count = 0;
        for (object, owner) in in_force {
            let name = object_name(object.metadata());
            count += 1;
            match (new.remove(&name), owner) {
                (Some(_), Owner::Files | Owner::Operator | Owner::Direct) => {
                    let (namespace, name) = name.split_once('/').unwrap_or_default();
                    let name = PolicyName { namespace: namespace.to_owned(), name: name.to_owned() };
                    changes.conflict.get_or_insert_with(|| D::owned_by(name, owner));
                }
                (Some(after), Owner::Api) if after == object => {}
                (None, Owner::Api) if stays(&name) => changes.kept.push((name, object)),
                (after @ Some(_), _) | (after, Owner::Api) => {
                    let is_built_in = owner == Owner::Builtin;
                    changes.changed.push(Change { name, before: Some(object), after, is_built_in });
                }
                (None, _) => {}
            }
        }
        if changes.conflict.is_none() {
            changes.conflict = D::too_many(count - changes.deleted().count() + new.len());
        }
        changes.changed.extend(new.into_iter().map(|(name, after)| Change {
            name,
            before: None,
            after: Some(after),
            is_built_in: false,
        }));
        changes.changed.sort_by_key(|change| (change.after.is_some(), change.before.is_some()));
        changes
    }

    /// Why the cluster would refuse the set.
    pub fn conflict(&self) -> Option<&str> {
        self.conflict.as_deref()
    }

    /// The objects that are created or changed.
    pub fn written(&self) -> impl Iterator<Item = &'a D> {
        self.changed.iter().filter_map(|change| change.after)
    }

    /// The objects in force that are changed or deleted, each with its name and its new version.
    pub fn edited(&self) -> impl Iterator<Item = (&str, &'a D, Option<&'a D>)> {
        self.changed.iter().filter_map(|change| Some((change.name.as_str(), change.before?, change.after)))
    }

    pub fn deleted(&self) -> impl Iterator<Item = &str> {
        self.changed.iter().filter(|change| change.after.is_none()).map(|change| change.name.as_str())
    }

    /// What to send as the set. With `prune` it must repeat the objects that stay.
    pub fn with_kept(&self, set: &'a [D], prune: bool) -> Vec<&'a D> {
        set.iter().chain(self.kept.iter().filter(|_| prune).map(|(_, object)| *object)).collect()
    }

    /// One line for each object that differs, and with `names_kept` for each that stays.
    pub fn lines(&self, names_kept: bool) -> Vec<String> {
        self.changed.iter().map(Change::line).chain(self.kept_lines(names_kept)).collect()
    }

    /// The [`lines`](Self::lines), each followed by the fields that differ.
    pub fn diff(&self, names_kept: bool) -> String {
        let mut lines = Vec::new();
        for change in &self.changed {
            lines.push(change.line());
            let [before, after] = [change.before, change.after].map(|object| object.map_or_default(fields));
            let mut paths: Vec<_> =
                before.keys().chain(after.keys().filter(|path| !before.contains_key(*path))).collect();
            paths.sort();
            for path in paths.into_iter().filter(|path| before.get(*path) != after.get(*path)) {
                let sides = [('-', before.get(path)), ('+', after.get(path))].into_iter();
                lines.extend(sides.filter_map(|(sign, value)| Some(format!("  {sign} {path}: {}", value?))));
            }
        }
        lines.into_iter().chain(self.kept_lines(names_kept)).map(|line| line + "\n").collect()
    }

    fn kept_lines(&self, is_wanted: bool) -> impl Iterator<Item = String> {
        self.kept
            .iter()
            .filter(move |_| is_wanted)
            .map(|(name, _)| format!("kept {}{name}, whose file was not read", D::LABEL))
    }
}

/// The values of a spec by their paths.
fn fields<D: Document>(object: &D) -> BTreeMap<String, Value> {
    let mut found = BTreeMap::new();
    let mut open = vec![("spec".to_owned(), object.spec())];
    while let Some((path, value)) = open.pop() {
        match value {
            // An empty one is a value: `accounts: {}` turns accounts on.
            Value::Object(fields) if !fields.is_empty() => {
                open.extend(fields.into_iter().map(|(key, value)| (format!("{path}.{key}"), value)));
            }
            Value::Array(items) => {
                open.extend(items.into_iter().enumerate().map(|(i, item)| (format!("{path}[{i}]"), item)));
            }
            value => drop(found.insert(path, value)),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use quorate_node_replica::built_in_policies::DefaultLimit;

    use super::*;

    fn policy(name: &str, limit: u64) -> PolicyDocument {
        let mut policy = DefaultLimit { limit, window: std::time::Duration::from_mins(1) }.policy();
        policy.name = PolicyName { namespace: "shop".to_owned(), name: name.to_owned() };
        PolicyDocument::from(&policy)
    }

    fn of(owner: Owner, name: &str) -> (PolicyDocument, Owner) {
        (policy(name, 1), owner)
    }

    fn pairs(in_force: &[(PolicyDocument, Owner)]) -> impl Iterator<Item = (&PolicyDocument, Owner)> {
        in_force.iter().map(|(policy, owner)| (policy, *owner))
    }

    #[test]
    fn changes_name_what_was_deleted_created_and_changed() {
        let before =
            [of(Owner::Api, "same"), of(Owner::Api, "search"), of(Owner::Api, "old"), of(Owner::Files, "file")];
        let after = [policy("same", 1), policy("new", 1), policy("search", 2)];
        let pruned = Changes::new(pairs(&before), &after, |_| false);
        assert_eq!(pruned.lines(true), ["deleted shop/old", "created shop/new", "changed shop/search"]);
        assert!(
            pruned
                .diff(true)
                .ends_with("changed shop/search\n  - spec.limits[0].limit: 1\n  + spec.limits[0].limit: 2\n")
        );
        assert_eq!(pruned.conflict(), None);
        let kept = Changes::new(pairs(&before), &after[..1], |_| true);
        assert_eq!((kept.lines(false).len(), kept.kept.len()), (0, 2));
    }

    #[test]
    fn policy_of_another_owner_is_a_conflict_unless_it_is_built_in() {
        let set = [policy("a", 2)];
        let conflict = |owner| Changes::new(pairs(&[of(owner, "a")]), &set, |_| false).conflict().map(str::to_owned);
        assert!(conflict(Owner::Operator).unwrap().starts_with("policy shop/a belongs to the operator"));
        assert_eq!(conflict(Owner::Builtin), None);
    }
}
