//! Finds the users' extension policies that apply to a route or a Gateway, by the rules of Envoy Gateway. Pure.

use std::collections::HashMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt as _};

use crate::policy::admission::Labels;
use crate::policy::cache::foreign::GatewayObjects;
use crate::policy::cache::foreign::extension_policy::{ExtensionPolicy, TargetSelector};
use crate::policy::cache::foreign::kinds::Reference;
use crate::policy::cache::foreign::object::ObjectSummary;
use crate::policy::cache::namespace_labels::NamespaceLabels;

/// A policy, and the rule or listener to which it is limited.
pub type Attachment<'a> = (&'a ObjectSummary<ExtensionPolicy>, Option<&'a str>);

pub struct UserPolicies<'a> {
    objects: &'a GatewayObjects,
    labels: &'a NamespaceLabels,
    /// By the kind, namespace and name of their target.
    by_target: HashMap<[&'a str; 3], Vec<Attachment<'a>>>,
    /// Those with selectors, by their namespace.
    selecting: HashMap<&'a str, Vec<&'a ObjectSummary<ExtensionPolicy>>>,
}

impl<'a> UserPolicies<'a> {
    pub fn of(objects: &'a GatewayObjects, labels: &'a NamespaceLabels) -> Self {
        let mut all = Self { objects, labels, by_target: HashMap::new(), selecting: HashMap::new() };
        for policy in objects.extension_policies.index.listed().filter(|policy| policy.generated.is_none()) {
            for Reference { kind, name, section_name, .. } in &policy.content.targets {
                let target = [kind.as_str(), &policy.name.namespace, name];
                all.by_target.entry(target).or_default().push((policy, section_name.as_deref()));
            }
            if !policy.content.selectors.is_empty() {
                all.selecting.entry(&policy.name.namespace).or_default().push(policy);
            }
        }
        all
    }

    /// The policies on an object with these labels, the oldest first.
    pub fn on(&self, target: &Reference, labels: &Labels) -> Vec<Attachment<'a>> {
        // The keys live longer than `target`, so they are compared through a shorter borrow.
        let by_target: &HashMap<[&str; 3], Vec<Attachment<'a>>> = &self.by_target;
        let named = by_target.get(&[target.kind.as_str(), &target.namespace, &target.name]);
        let mut found = named.cloned().unwrap_or_default();
        let namespaces = (!self.selecting.is_empty()).then(|| self.namespaces_for(target));
        for policy in namespaces.into_iter().flatten().filter_map(|namespace| self.selecting.get(namespace)).flatten() {
            let selects = |selector: &TargetSelector| {
                let is_in_scope =
                    selector.namespaces.as_ref().map_or(policy.name.namespace == target.namespace, |it| {
                        self.labels.of(&target.namespace).is_none_or(|labels| matches(it, &labels))
                    });
                selector.kind == target.kind && is_in_scope && matches(&selector.labels, labels)
            };
            if policy.content.selectors.iter().any(selects) {
                found.push((policy, None));
            }
        }
        found.sort_by_key(|(policy, section)| (policy.created, &policy.name, *section));
        found
    }

    /// The namespaces whose policies may select the target: its own, and those with a grant. So no stranger causes a conflict.
    fn namespaces_for<'b>(&'b self, target: &'b Reference) -> impl Iterator<Item = &'b str> {
        let covers = |to: &Reference| to.kind == target.kind && (to.name.is_empty() || to.name == target.name);
        let grants = self.objects.grants.index.in_namespace(&target.namespace);
        let granted = grants.filter(move |grant| grant.content.to.iter().any(covers)).flat_map(|it| &it.content.from);
        granted.chain([&target.namespace]).map(String::as_str)
    }
}

fn matches(selector: &LabelSelector, labels: &Labels) -> bool {
    Selector::try_from(selector.clone()).is_ok_and(|selector| selector.matches(labels))
}
