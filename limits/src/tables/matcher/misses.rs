//! Why policies do not apply to a request. Only for people: no decision depends on it.

use std::collections::BTreeSet;

use super::Rules;
use crate::base::level::Level;
use crate::policy::conditions::value_of;
use crate::policy::path_template::PathMatch;
use crate::policy::quota_override::QuotaOverride;
use crate::policy::request::{Descriptor, Request};
use crate::policy::{Enforcement, KeyMatch, Policy, PolicyId};

/// Why a policy does not apply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Miss<'a> {
    Disabled,
    /// No entry of the descriptor has this key, by which the policy counts.
    NoKey(&'a str),
    /// This condition does not hold. Contains the value that the descriptor has for its key.
    Condition(&'a KeyMatch, Option<&'a str>),
    /// It applies only to requests that no other policy matches.
    NotNeeded,
}

impl Rules {
    /// The `QuotaOverride`s of a policy whose conditions hold for a descriptor, in no particular order. Some may repeat.
    pub fn matching_overrides(&self, policy: &Policy, descriptor: &Descriptor) -> impl Iterator<Item = QuotaOverride> {
        let row = self.table.find(&policy.name).into_iter();
        row.flat_map(|(_, row)| self.overrides.matching(row, &descriptor.entries, self.level))
    }

    /// The policies of the request's domain that do not apply to it, in the order of their ids.
    pub fn unmatched<'a>(&'a self, request: &Request) -> impl Iterator<Item = &'a Policy> {
        let charges = self.match_request(request).charges;
        let applied: BTreeSet<PolicyId> = charges.iter().map(|charge| charge.policy).collect();
        let rows = self.table.domain(&request.domain).into_iter().flat_map(|(_, rows)| rows);
        rows.filter(move |(id, _)| !applied.contains(id)).map(|(_, row)| &*row.policy)
    }
}

impl<'a> Miss<'a> {
    /// Why a policy does not apply. It must be [unmatched](Rules::unmatched).
    pub fn of(policy: &'a Policy, request: &'a Request, level: Level) -> Self {
        if policy.enforcement == Enforcement::Disabled {
            return Self::Disabled;
        }
        let misses = request.descriptors.iter().map(|descriptor| first_miss(policy, descriptor, level));
        // The descriptor that comes closest explains most.
        match misses.max_by_key(|miss| miss.as_ref().map_or(usize::MAX, |(met, _)| *met)) {
            Some(Some((_, miss))) => miss,
            Some(None) | None => Self::NotNeeded,
        }
    }
}

/// How many requirements of the policy a descriptor meets before the first that it does not.
fn first_miss<'a>(policy: &'a Policy, descriptor: &'a Descriptor, level: Level) -> Option<(usize, Miss<'a>)> {
    let conditions = policy.matches.iter().map(|condition| {
        let value = value_of(&descriptor.entries, &condition.key);
        let holds = match condition.template() {
            Some(template) => descriptor.matching(&condition.key, template) != PathMatch::Never,
            None => condition.holds_at(value, level),
        };
        (!holds).then_some(Miss::Condition(condition, value))
    });
    let keys =
        policy.count_by.iter().map(|key| value_of(&descriptor.entries, key).is_none().then_some(Miss::NoKey(key)));
    conditions.chain(keys).enumerate().find_map(|(met, miss)| Some((met, miss?)))
}
