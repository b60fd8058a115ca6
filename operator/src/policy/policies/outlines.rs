//! The content of a cluster's policies, as far as the status of other resources depends on it. Pure.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_api::spec::PolicyDocument;
use quorate_limits::{Policy, PolicyName, PolicyOptions};

/// The encoded size of all policies that are kept whole. A namespace may take half of what the others leave free, which is
/// enough for a cluster's maximum of usual policies. Of further policies only the limits and `countBy` are kept.
const WHOLE_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Debug, Default)]
pub struct Outlines {
    /// Each with its encoded size, if it is whole.
    policies: HashMap<PolicyName, (Arc<Policy>, Option<usize>)>,
    /// The sum of these sizes, and the sum for each namespace.
    bytes: usize,
    namespaces: HashMap<String, usize>,
}

impl Outlines {
    pub fn add(&mut self, mut policy: Policy) {
        self.remove(&policy.name);
        let used = self.namespaces.get(&policy.name.namespace).copied().unwrap_or(0);
        let share = WHOLE_BYTES_MAX.saturating_sub(self.bytes - used) / 2;
        let bytes = Some(policy.encoded_bytes()).filter(|bytes| used + bytes <= share);
        if let Some(bytes) = bytes {
            self.bytes += bytes;
            self.namespaces.insert(policy.name.namespace.clone(), used + bytes);
        } else {
            // Whether a soft override fits depends on it.
            let mut options = PolicyOptions { consistency: policy.options.consistency, ..PolicyOptions::default() };
            // Whether an edit retires accounts depends on these.
            (options.accounts, options.keep_use_ns) = (policy.options.accounts.take(), policy.options.keep_use_ns);
            policy = Policy { matches: Vec::new(), overrides: Vec::new(), options, ..policy };
        }
        self.policies.insert(policy.name.clone(), (Arc::new(policy), bytes));
    }

    /// Adds a policy as it was sent to the cluster.
    pub fn add_document(&mut self, json: &str) {
        let document = serde_json::from_str::<PolicyDocument>(json).ok();
        if let Some(policy) = document.and_then(|document| Policy::try_from(&document).ok()) {
            self.add(policy);
        }
    }

    pub fn remove(&mut self, name: &PolicyName) {
        let Some((_, Some(bytes))) = self.policies.remove(name) else { return };
        self.bytes -= bytes;
        if let Some((namespace, used)) = self.namespaces.remove_entry(&name.namespace).filter(|(_, used)| *used > bytes)
        {
            self.namespaces.insert(namespace, used - bytes);
        }
    }

    /// A policy with the limits and `countBy` of this one, and all that identifies its accounts; its other parts may be missing.
    pub fn limits_of(&self, name: &PolicyName) -> Option<&Arc<Policy>> {
        self.policies.get(name).map(|(policy, _)| policy)
    }

    pub fn whole(&self) -> impl Iterator<Item = &Policy> {
        self.policies.values().filter(|(_, bytes)| bytes.is_some()).map(|(policy, _)| &**policy)
    }

    pub fn count(&self) -> usize {
        self.policies.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::policies::{large_spec, name, policy};

    #[test]
    fn namespace_beyond_its_share_keeps_only_limits_and_others_fit() {
        let mut outlines = Outlines::default();
        let large = |name: &str| {
            let mut resource = policy(name, "edge", 1);
            resource.spec.0 = serde_json::from_value(large_spec()).unwrap();
            Policy::try_from(&resource).unwrap()
        };
        (0..10).for_each(|number| outlines.add(large(&format!("a/p{number}"))));
        outlines.add(large("b/p"));
        let last = outlines.limits_of(&name("a/p9")).unwrap();
        let other = outlines.limits_of(&name("b/p")).unwrap();
        assert_eq!((last.limits.len(), last.overrides.len(), other.overrides.len()), (16, 0, 256));
        assert_eq!(last.count_by, other.count_by, "an empty list would mean one counter for everybody");
        assert!(outlines.whole().all(|policy| policy.overrides.len() == 256));
        (0..10).for_each(|number| outlines.remove(&name(&format!("a/p{number}"))));
        outlines.remove(&name("b/p"));
        assert_eq!((outlines.bytes, outlines.namespaces.len()), (0, 0));
    }
}
