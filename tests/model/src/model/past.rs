//! The policies and overrides of the last 40 days, for late reports. Dates are in seconds. The bounds on memory are not modelled.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{Date, Policy, PolicyId, PolicyName};

use super::Model;
use super::overrides::Object;

const KEPT: u64 = 40 * 86_400;

/// Each with the date at which it ended, in the order of the changes.
#[derive(Default)]
pub struct Past {
    /// Without a policy for a time in which it billed no periods.
    policies: Vec<(u64, PolicyName, Option<Policy>)>,
    objects: Vec<(u64, Object)>,
    /// For each policy, the ends of its forgotten versions, each with the earliest date that the cluster has had since.
    forgotten: BTreeMap<PolicyName, BTreeMap<u64, u64>>,
    /// The policies that bill periods now.
    billing: BTreeMap<PolicyName, Policy>,
}

impl Model {
    fn remembers(&self, date: u64) -> bool {
        date <= self.reached && self.reached <= date + KEPT
    }

    pub(super) fn forget_history(&mut self) {
        let mut past = std::mem::take(&mut self.past);
        let policies =
            past.policies.extract_if(.., |(end, ..)| !self.remembers(*end)).map(|(end, name, _)| (end, name));
        let objects = past.objects.extract_if(.., |(end, _)| !self.remembers(*end));
        for (end, name) in policies.chain(objects.map(|(end, it)| (end, it.definition.policy_name()))) {
            past.forgotten.entry(name).or_default().insert(end, end);
        }
        for earliest in past.forgotten.values_mut().flat_map(BTreeMap::values_mut) {
            *earliest = self.reached.min(*earliest);
        }
        self.past = past;
    }

    /// The date from which nothing about a policy is forgotten. An end in the future was at a wrong date.
    pub(super) fn horizon(&self, policy: PolicyId) -> u64 {
        let Some(ends) = self.past.forgotten.get(&self.policies[&policy].name) else { return 0 };
        ends.keys().last().filter(|end| **end <= self.reached).or(ends.values().max()).copied().unwrap_or(0)
    }

    /// Notes that these policies replace the present ones.
    pub(super) fn end_policies(&mut self, new: &BTreeMap<PolicyId, Policy>) {
        let bills =
            |it: &&Policy| it.options.accounts.is_some() && it.limits.iter().any(|limit| limit.calendar.is_some());
        let new: BTreeMap<_, _> = new.values().filter(bills).map(|it| (it.name.clone(), it.clone())).collect();
        let old = &self.past.billing;
        for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
            if old.get(name) != new.get(name) && self.reached > 0 {
                self.past.policies.push((self.reached, name.clone(), old.get(name).cloned()));
            }
        }
        self.past.billing = new;
    }

    /// Notes that an override expires, or is replaced or deleted.
    pub(super) fn end_object(&mut self, name: &PolicyName) {
        let Some(object) = self.objects.get(name).filter(|object| !object.is_expired) else { return };
        let end = object.definition.expires_at.map_or(u64::MAX, Date::seconds).min(self.reached);
        let since = self.start_of(object);
        let mut billed = self.past.billing.keys().chain(self.past.policies.iter().map(|(_, name, _)| name));
        if billed.any(|name| *name == object.definition.policy_name()) && since < end {
            let mut ended = object.clone();
            ended.since = since;
            self.past.objects.push((end, ended));
        }
    }

    /// A date in the future was wrong.
    fn start_of(&self, object: &Object) -> u64 {
        if object.since > self.reached { 0 } else { object.since }
    }

    pub(super) fn policy_at<'a>(&'a self, present: &'a Policy, time: u64) -> Option<&'a Policy> {
        let replaced = self.past.policies.iter().find(|(end, name, _)| time < *end && *name == present.name);
        replaced.map_or(Some(present), |(.., policy)| policy.as_ref())
    }

    pub(super) fn ended_after<'a>(&'a self, policy: &'a Policy, time: u64) -> impl Iterator<Item = &'a Object> {
        self.past.objects.iter().filter(move |(end, it)| time < *end && it.is_of(policy)).map(|(_, object)| object)
    }

    /// By name.
    pub(super) fn objects_at<'a>(&'a self, policy: &'a Policy, time: u64) -> Vec<&'a Object> {
        let is_in_force = |it: &&Object| {
            self.start_of(it) <= time && it.definition.expires_at.is_none_or(|expiry| time < expiry.seconds())
        };
        let mut all: Vec<_> =
            self.objects_of(policy).chain(self.ended_after(policy, time)).filter(is_in_force).collect();
        all.sort_by_key(|object| &object.definition.name);
        all
    }
}
