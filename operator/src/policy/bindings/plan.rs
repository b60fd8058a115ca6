//! Decides which bindings a cluster should have. Pure.
//!
//! The rules are those of policies, except that a binding has no counters: where a policy is disabled, a binding is deleted.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_api::http::policy_ref;
use quorate_crds::Reason;
use quorate_limits::binding::Binding;
use quorate_limits::{Owner, PolicyName};

use super::route_owners::RouteOwners;
use super::stored::{BindingRow, StoredBindings, size};
use crate::policy::admission::{Admission, Rejection};
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::namespace_labels::NamespaceLabels;
use crate::policy::policies::plan::check_owner;
use crate::policy::shares::{PolicySize, Shares};

/// The versions that the nodes have refused, and why.
pub type BindingRefusals = HashMap<PolicyName, (Arc<Binding>, Rejection)>;
/// The target routes that a binding does not get, each with the reason; or why the cluster does not get it at all.
pub type BindingVerdict = Result<BTreeMap<String, String>, Rejection>;

#[derive(Debug, Default)]
pub struct BindingPlan {
    pub put: Vec<Binding>,
    pub delete: BTreeSet<PolicyName>,
    pub verdicts: BTreeMap<PolicyName, BindingVerdict>,
}

pub struct BindingPlanner<'a> {
    pub admission: &'a Admission,
    pub labels: &'a NamespaceLabels,
    pub stored: &'a StoredBindings,
    pub owners: &'a RouteOwners,
    pub refusals: &'a BindingRefusals,
    /// The version of a member that does not know bindings.
    pub older_version: Option<&'a str>,
}

impl BindingPlanner<'_> {
    /// Plans the resources that name this cluster. `departed` are stored bindings without one that have to be deleted.
    pub fn plan(&self, bindings: &[Arc<BindingSummary>], departed: BTreeSet<PolicyName>) -> BindingPlan {
        let mut plan = BindingPlan { delete: departed, ..BindingPlan::default() };
        let mut valid = Vec::new();
        for summary in bindings {
            match self.check(summary) {
                Ok(binding) => valid.push((&**summary, binding)),
                Err(rejection) => self.reject(&mut plan, &summary.name, rejection),
            }
        }
        // The oldest binding may grow first.
        valid.sort_by_key(|(summary, _)| (summary.created, &summary.name));
        // A binding that does not fit keeps its stored routes, which the others must then leave to it.
        loop {
            let too_many = self.plan_valid(&valid, &mut plan);
            if too_many.is_empty() {
                return plan;
            }
            valid.retain(|(summary, _)| !too_many.contains_key(&summary.name));
            for (name, rejection) in too_many {
                self.reject(&mut plan, &name, rejection);
            }
        }
    }

    /// Why the cluster no longer admits a stored binding.
    pub fn exclusion(&self, name: &PolicyName, row: &BindingRow) -> Option<Rejection> {
        self.admit(name, Some(&row.domain)).err().filter(|it| it.reason == Reason::NamespaceNotAllowed)
    }

    fn admit(&self, name: &PolicyName, domain: Option<&str>) -> Result<(), Rejection> {
        self.admission.check(&name.namespace, self.labels.of(&name.namespace).as_deref(), domain)
    }

    /// The checks that concern no other resource.
    fn check<'b>(&self, summary: &'b BindingSummary) -> Result<&'b Binding, Rejection> {
        let name = &summary.name;
        self.admit(name, summary.domain.as_deref())?;
        let binding = summary.content.as_ref().map_err(Clone::clone)?;
        if let Some(version) = self.older_version {
            let message = format!(
                "a member of the cluster runs version {version}, and bindings need 0.4; raise the cluster's spec.version"
            );
            return Err(Rejection::new(Reason::Unsupported, message));
        }
        check_owner(["binding", "bindings"], name, self.stored.rows.get(name).map(|row| row.listed.owner))?;
        match self.refusals.get(name) {
            Some((refused, rejection)) if refused == binding => Err(rejection.clone()),
            _ => Ok(binding),
        }
    }

    /// Leaves the cluster's version in force, as long as both versions are admitted.
    fn reject(&self, plan: &mut BindingPlan, name: &PolicyName, rejection: Rejection) {
        let stored = self.stored.own(name);
        let rejection = stored.and_then(|row| self.exclusion(name, row)).unwrap_or(rejection);
        if stored.is_some() && rejection.reason == Reason::NamespaceNotAllowed {
            plan.delete.insert(name.clone());
        }
        plan.verdicts.insert(name.clone(), Err(rejection));
    }

    /// Replaces `plan.put`. Returns the bindings that do not fit.
    fn plan_valid(
        &self,
        valid: &[(&BindingSummary, &Binding)],
        plan: &mut BindingPlan,
    ) -> BTreeMap<PolicyName, Rejection> {
        let mut kept = self.kept_routes(valid, &plan.delete);
        let stored_size = |name: &PolicyName| self.stored.own(name).map_or_default(|row| row.size);
        let mut shares = Shares::of_bindings(&self.stored.usage);
        for name in &plan.delete {
            // Shrinking is never refused.
            let _ = shares.resize(&name.namespace, stored_size(name), PolicySize::default());
        }
        plan.put = self.take_routes_from_leftovers(valid, &plan.verdicts, &mut kept);
        let mut too_many = BTreeMap::new();
        for &(summary, binding) in valid {
            let name = &summary.name;
            let conflict = |route: &String| {
                let why = self.owners.conflict(summary, route).or_else(|| kept.get(&summary.route(route)).cloned());
                Some((route.clone(), why?))
            };
            let conflicts: BTreeMap<_, _> = binding.routes.iter().filter_map(conflict).collect();
            let mut wanted = binding.clone();
            wanted.routes.retain(|route| !conflicts.contains_key(route));
            plan.verdicts.insert(name.clone(), Ok(conflicts));
            if self.stored.own(name).and_then(|row| row.binding.as_ref()) != Some(&wanted) {
                match shares.resize(&name.namespace, stored_size(name), size(&wanted)) {
                    Ok(()) => plan.put.push(wanted),
                    Err(rejection) => drop(too_many.insert(name.clone(), rejection)),
                }
            }
        }
        too_many
    }

    /// A stored binding whose resource is missing, or names another cluster, may stay for good. So it gives way to the resource
    /// that owns its route. Returns such bindings without these routes. `named` has all others that do not change.
    fn take_routes_from_leftovers(
        &self,
        valid: &[(&BindingSummary, &Binding)],
        named: &BTreeMap<PolicyName, BindingVerdict>,
        kept: &mut HashMap<PolicyName, String>,
    ) -> Vec<Binding> {
        let mut wanted = BTreeSet::new();
        for (summary, binding) in valid {
            let own = binding.routes.iter().filter(|route| self.owners.conflict(summary, route).is_none());
            wanted.extend(own.map(|route| summary.route(route)));
        }
        let changing: BTreeSet<_> = valid.iter().map(|(summary, _)| &summary.name).collect();
        let leftovers = self.stored.all_own().filter(|(name, _)| !named.contains_key(name) && !changing.contains(name));
        let without_wanted = |before: &Binding| {
            let mut binding = before.clone();
            binding.routes.retain(|route| {
                let route = PolicyName { namespace: before.name.namespace.clone(), name: route.clone() };
                !(wanted.contains(&route) && kept.remove(&route).is_some())
            });
            Some(binding).filter(|binding| binding.routes.len() < before.routes.len())
        };
        leftovers.filter_map(|(_, row)| row.binding.as_ref()).filter_map(without_wanted).collect()
    }

    /// The routes of the stored bindings that the plan does not change, each with a message for other bindings.
    fn kept_routes(
        &self,
        valid: &[(&BindingSummary, &Binding)],
        deleted: &BTreeSet<PolicyName>,
    ) -> HashMap<PolicyName, String> {
        let changing: BTreeSet<_> = valid.iter().map(|(summary, _)| &summary.name).chain(deleted).collect();
        let mut kept = HashMap::new();
        for (name, row) in self.stored.rows.iter().filter(|(name, _)| !changing.contains(name)) {
            let remedy = match row.listed.owner {
                Owner::Operator => "correct its QuotaBinding, or delete that",
                Owner::Files => "remove the route from it in the nodes' policy files",
                Owner::Api | Owner::Builtin | Owner::Direct => "remove the route from it through the admin API",
            };
            for route in &row.routes {
                let why =
                    format!("in the cluster, HTTPRoute {route} belongs to binding {}; {remedy}", policy_ref(name));
                kept.insert(PolicyName { namespace: name.namespace.clone(), name: route.clone() }, why);
            }
        }
        kept
    }
}

#[cfg(test)]
mod tests;
