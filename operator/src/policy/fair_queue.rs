//! A queue of policies in which namespaces take turns, so that one with thousands of policies delays no other. A policy
//! is in it at most once, which bounds its length.

use std::collections::BTreeSet;

use quorate_limits::PolicyName;

#[derive(Debug, Default)]
pub struct FairQueue {
    names: BTreeSet<PolicyName>,
    /// The last name that was returned.
    last: Option<PolicyName>,
}

impl FairQueue {
    pub fn push(&mut self, name: PolicyName) {
        self.names.insert(name);
    }

    pub fn pop(&mut self) -> Option<PolicyName> {
        // Sorts after all policies of the last namespace, and before the next namespace.
        let after = |last: PolicyName| PolicyName { namespace: last.namespace + "\0", name: String::new() };
        let next = self.last.take().and_then(|last| self.names.range(after(last)..).next());
        let next = next.or(self.names.first())?.clone();
        self.names.remove(&next);
        self.last = Some(next.clone());
        Some(next)
    }

    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }
}

impl Extend<PolicyName> for FairQueue {
    fn extend<T: IntoIterator<Item = PolicyName>>(&mut self, names: T) {
        self.names.extend(names);
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::http::policy_ref;

    use super::*;
    use crate::testing::policies::name;

    #[test]
    fn namespaces_take_turns_and_no_policy_is_queued_twice() {
        let mut queue = FairQueue::default();
        queue.extend(["a/1", "a/2", "a/3", "a/1", "a-b/1", "b/1", "b/2"].map(name));
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|name| policy_ref(&name)).collect();
        assert_eq!(order, ["a/1", "a-b/1", "b/1", "a/2", "b/2", "a/3"]);
    }
}
