//! Divides a cluster's capacity for policies, or for bindings, among namespaces. Pure.
//!
//! A namespace may use half of what the others leave free, so some capacity always remains for the next one. The
//! cluster's own namespace may use all of that for policies. Only growth is refused: what is in force stays.

use std::collections::HashMap;

use quorate_crds::{Reason, SET_BYTES_MAX};
use quorate_limits::Policy;
use quorate_limits::binding::Binding;

use super::admission::Rejection;

/// What a request has in addition to its policies.
const ENVELOPE_BYTES: usize = 1024;
const CAPACITY: PolicySize =
    PolicySize([Policy::COUNT_MAX as u64, (SET_BYTES_MAX - ENVELOPE_BYTES) as u64, Policy::TABLE_BYTES_MAX]);
const BINDING_CAPACITY: PolicySize =
    PolicySize([Binding::COUNT_MAX, (SET_BYTES_MAX - ENVELOPE_BYTES) as u64, Binding::TABLE_BYTES_MAX]);
const UNITS: [&str; 3] = ["policies", "bytes of policies as JSON", "bytes of stored policies"];
const BINDING_UNITS: [&str; 3] = ["bindings", "bytes of bindings as JSON", "bytes of stored bindings"];

/// An amount of everything that nodes limit, in [`UNITS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PolicySize([u64; 3]);

impl PolicySize {
    pub fn of_policy(json_bytes: usize, encoded_bytes: usize) -> Self {
        Self([1, json_bytes as u64, encoded_bytes as u64])
    }

    /// Whether it is larger in any unit.
    pub fn exceeds(self, other: Self) -> bool {
        self.0.iter().zip(other.0).any(|(own, other)| *own > other)
    }

    pub fn encoded_bytes(self) -> u64 {
        self.0[2]
    }

    fn replaced(self, old: Self, new: Self) -> Self {
        Self(std::array::from_fn(|unit| (self.0[unit] + new.0[unit]).saturating_sub(old.0[unit])))
    }
}

/// What the policies of a cluster use.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    total: PolicySize,
    namespaces: HashMap<String, PolicySize>,
}

impl Usage {
    /// Records that a policy of the operator has changed its size.
    pub fn replace(&mut self, namespace: &str, old: PolicySize, new: PolicySize) {
        self.total = self.total.replaced(old, new);
        let used = self.namespaces.remove(namespace).unwrap_or_default().replaced(old, new);
        if used != PolicySize::default() {
            self.namespaces.insert(namespace.to_owned(), used);
        }
    }

    /// Records a policy of another owner. It is in no request of the operator, and in no namespace's share.
    pub fn add_foreign(&mut self, size: PolicySize) {
        self.total = self.total.replaced(PolicySize::default(), PolicySize([1, 0, size.encoded_bytes()]));
    }
}

/// The usage after the changes that are planned so far.
pub struct Shares<'a> {
    before: &'a Usage,
    /// The cluster's namespace.
    home: &'a str,
    capacity: PolicySize,
    units: [&'static str; 3],
    /// Has only the namespaces that change.
    planned: Usage,
}

impl<'a> Shares<'a> {
    pub fn new(before: &'a Usage, home: &'a str) -> Self {
        let planned = Usage { total: before.total, namespaces: HashMap::new() };
        Self { before, home, capacity: CAPACITY, units: UNITS, planned }
    }

    /// Nodes enforce these shares themselves, and do not know their own namespace.
    pub fn of_bindings(before: &'a Usage) -> Self {
        Self { capacity: BINDING_CAPACITY, units: BINDING_UNITS, ..Self::new(before, "") }
    }

    /// Plans that a policy changes its size, unless it grows beyond its namespace's share.
    pub fn resize(&mut self, namespace: &str, old: PolicySize, new: PolicySize) -> Result<(), Rejection> {
        let used = self.planned.namespaces.get(namespace).or(self.before.namespaces.get(namespace));
        let used = used.copied().unwrap_or_default().replaced(old, new);
        let total = self.planned.total.replaced(old, new);
        for unit in (0..UNITS.len()).filter(|unit| new.0[*unit] > old.0[*unit]) {
            let left_by_others = self.capacity.0[unit].saturating_sub(total.0[unit].saturating_sub(used.0[unit]));
            let is_home = namespace == self.home;
            if used.0[unit] > if is_home { left_by_others } else { left_by_others / 2 } {
                return Err(self.too_many(namespace, is_home, unit));
            }
        }
        self.planned.total = total;
        self.planned.namespaces.insert(namespace.to_owned(), used);
        Ok(())
    }

    /// The message has no current figures, or every change of another policy would change it.
    fn too_many(&self, namespace: &str, is_home: bool, unit: usize) -> Rejection {
        let capacity = format!("{} {}", self.capacity.0[unit], self.units[unit]);
        let what = if is_home {
            format!("the cluster has reached its maximum of {capacity}")
        } else {
            format!(
                "namespace {namespace} has used its share of the cluster's {capacity}: half of what others leave free"
            )
        };
        Rejection::new(Reason::TooMany, format!("{what}; delete or shorten {}, or use another cluster", self.units[0]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds policies of this size until one is refused. Returns their number and the refusal.
    fn fill(shares: &mut Shares<'_>, namespace: &str, size: PolicySize) -> (usize, String) {
        let mut results = std::iter::repeat_with(|| shares.resize(namespace, PolicySize::default(), size)).enumerate();
        results.find_map(|(count, result)| Some((count, result.err()?.message))).unwrap()
    }

    #[test]
    fn namespace_gets_half_of_what_is_left_and_the_clusters_own_all() {
        let usage = Usage::default();
        let mut shares = Shares::new(&usage, "home");
        let counts = ["a", "b", "home"].map(|namespace| fill(&mut shares, namespace, PolicySize::of_policy(1, 1)).0);
        assert_eq!(counts, [8192, 4096, 4096]);
    }

    #[test]
    fn bytes_are_shared_as_json_and_as_stored() {
        let usage = Usage::default();
        for (size, count, unit) in
            [(PolicySize::of_policy(1 << 20, 1), 7, "JSON"), (PolicySize::of_policy(1, 1 << 20), 16, "stored")]
        {
            let (found, message) = fill(&mut Shares::new(&usage, "home"), "a", size);
            assert!(found == count && message.contains(unit), "{found}: {message}");
        }
    }

    #[test]
    fn namespace_above_its_share_may_change_and_shrink_but_not_grow() {
        let mut usage = Usage::default();
        let size = PolicySize::of_policy(100, 20 << 20);
        usage.replace("a", PolicySize::default(), size);
        let mut shares = Shares::new(&usage, "home");
        assert!(shares.resize("a", size, PolicySize::of_policy(100, 21 << 20)).is_err());
        assert_eq!(shares.resize("a", size, size), Ok(()));
        assert_eq!(shares.resize("a", size, PolicySize::of_policy(200, 19 << 20)), Ok(()));
    }

    #[test]
    fn policies_of_other_owners_use_the_capacity_too() {
        let mut usage = Usage::default();
        usage.add_foreign(PolicySize::of_policy(SET_BYTES_MAX, 30 << 20));
        assert_eq!(fill(&mut Shares::new(&usage, "home"), "home", PolicySize::of_policy(1, 1 << 20)).0, 2);
    }
}
