//! Caches the [`Plan`]s of overrides. Those of a policy that have the same limits share one.
//!
//! A plan is compiled when it is first used, so neither a write nor a change of a policy compiles any. It is reused only for
//! the very policy and the very bytes from which it was compiled, so it cannot be stale. The cache affects no decision, only
//! its speed.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use super::entry::PreparedEntry;
use crate::policy::Policy;
use crate::policy::plan::Plan;
use crate::policy::quota_override::LimitValues;
use crate::tables::policy_table::PolicyRow;

/// How many plans are cached. A plan takes about 300 bytes with one limit, and 6 KiB with the most that a policy can have.
const SLOTS: u64 = 8192;
/// A policy uses four ranges of this many slots, and a plan has one possible slot in each. So one policy cannot take more than
/// a quarter of the cache.
const RANGE_SLOTS: u16 = 512;
/// The cache is cleared after this many removals of overrides, whose plans may no longer be used.
const REMOVALS_MAX: u16 = 512;

pub(crate) enum PlanRef<'a> {
    Shared(&'a Plan),
    /// Compiled for this use, because other plans have its slots.
    Uncached(Box<Plan>),
}

impl Deref for PlanRef<'_> {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        match self {
            Self::Shared(plan) => plan,
            Self::Uncached(plan) => plan,
        }
    }
}

struct CachedPlan {
    /// Owned, so that no later version of the policy gets its address.
    policy: Arc<Policy>,
    limits: Box<[u8]>,
    /// `None` if the limits do not fit the policy.
    plan: Option<Box<Plan>>,
}

/// It is written once, so that readers on any thread borrow from it without a lock.
type Slot = OnceLock<Box<CachedPlan>>;

/// Clones share the slots until one of them is [cleared](Self::clear).
#[derive(Clone, Default)]
pub(super) struct PlanCache {
    slots: Arc<OnceLock<Box<[Slot]>>>,
    removals: u16,
}

impl PlanCache {
    /// The plan of a policy with the limits of an entry. `None` if they do not fit.
    pub fn get(&self, row: &PolicyRow, entry: &PreparedEntry) -> Option<PlanRef<'_>> {
        let slots = self.slots.get_or_init(|| (0..SLOTS).map(|_| Slot::new()).collect());
        let limits = entry.limits();
        for quarter in 0..4 {
            let position = (row.key.0 >> (16 * quarter)) % SLOTS + u64::from(entry.limits_hash % RANGE_SLOTS);
            let slot = slots.get(usize::try_from(position % SLOTS).ok()?)?;
            let cached = slot.get().map_or_else(|| fill(slot, &row.policy, limits), Box::as_ref);
            if Arc::ptr_eq(&cached.policy, &row.policy) && *cached.limits == *limits {
                return cached.plan.as_deref().map(PlanRef::Shared);
            }
        }
        compile(&row.policy, limits).map(PlanRef::Uncached)
    }

    /// Frees all slots for the plans that are in use now.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn note_removal(&mut self) {
        self.removals += 1;
        if self.removals == REMOVALS_MAX {
            self.clear();
        }
    }
}

#[cold]
fn fill<'a>(slot: &'a Slot, policy: &Arc<Policy>, limits: &[u8]) -> &'a CachedPlan {
    slot.get_or_init(|| {
        Box::new(CachedPlan { plan: compile(policy, limits), policy: Arc::clone(policy), limits: limits.into() })
    })
}

#[cold]
fn compile(policy: &Arc<Policy>, limits: &[u8]) -> Option<Box<Plan>> {
    Plan::with_values(policy, &postcard::from_bytes::<Vec<LimitValues>>(limits).ok()?).map(Box::new)
}

/// Tables are equal whatever they have cached.
impl PartialEq for PlanCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Debug for PlanCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PlanCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::{RANGE_SLOTS, REMOVALS_MAX};
    use crate::base::level::LATEST;
    use crate::testing::{SECOND, World, client, limit, policy, quota_override};
    use crate::{Algorithm, Command, Limit, Outcome, Overridden, OverrideId, Policy, Rules};

    fn world() -> World {
        let mut world = World::new(vec![policy("p")]);
        world.raise(LATEST);
        world
    }

    fn limits<'a>(rules: &'a Rules, id: &str) -> Cow<'a, [Limit]> {
        rules.limits(&rules.match_request(&client(id, 1)).charges[0])
    }

    fn with_limit(name: &str, seconds: u64) -> Policy {
        Policy { limits: vec![limit(name, Algorithm::FixedWindow, 10, seconds * SECOND)], ..policy("p") }
    }

    #[test]
    fn overrides_with_the_same_limits_share_a_plan_also_after_a_policy_change() {
        let mut world = world();
        world.put_overrides([("a", 5), ("b", 5), ("c", 6)].map(|(id, hits)| quota_override(id, "p", hits)).to_vec());
        for seconds in [1, 2] {
            world.put(with_limit("minute", seconds));
            let rules = world.machine.rules();
            let [a, b, c] = ["a", "b", "c"].map(|id| limits(&rules, id));
            assert!(a.as_ptr() == b.as_ptr() && matches!(c, Cow::Borrowed(_)));
            assert_eq!([a[0].limit, c[0].limit], [5, 6]);
        }
    }

    #[test]
    fn older_and_newer_rules_each_have_their_own_limits() {
        for is_newest_first in [false, true] {
            let mut world = world();
            let mut versions = Vec::new();
            world.put_overrides(vec![quota_override("a", "p", 5)]);
            versions.push((world.machine.rules(), (5, 60)));
            world.put_overrides(vec![quota_override("a", "p", 6)]);
            versions.push((world.machine.rules(), (6, 60)));
            for (name, seconds, hits) in [("minute", 30, 6), ("renamed", 20, 10), ("minute", 40, 6)] {
                world.put(with_limit(name, seconds));
                versions.push((world.machine.rules(), (hits, seconds)));
            }
            if is_newest_first {
                versions.reverse();
            }
            for (rules, expected) in versions.iter().chain(&versions) {
                let limit = &limits(rules, "a")[0];
                assert_eq!((limit.limit, limit.window_ns / SECOND), *expected);
            }
        }
    }

    #[test]
    fn overrides_beyond_the_cache_decide_by_their_own_limits() {
        let mut world = world();
        let all = 0..u64::from(5 * RANGE_SLOTS);
        world.put_overrides(all.clone().map(|hits| quota_override(&hits.to_string(), "p", hits)).collect());
        let rules = world.machine.rules();
        let mut cached = 0;
        for hits in all {
            let limits = limits(&rules, &hits.to_string());
            assert_eq!((limits[0].limit, world.remaining(&hits.to_string())), (hits, hits));
            cached += u16::from(matches!(limits, Cow::Borrowed(_)));
        }
        assert!((3 * RANGE_SLOTS..=4 * RANGE_SLOTS).contains(&cached), "{cached}");
    }

    #[test]
    fn replaced_limits_do_not_keep_their_slots() {
        let mut world = world();
        for round in 0..8 {
            let all = (0..u64::from(REMOVALS_MAX)).map(|id| (id.to_string(), 1000 * round + id));
            world.put_overrides(all.clone().map(|(id, hits)| quota_override(&id, "p", hits)).collect());
            let rules = world.machine.rules();
            let is_cached =
                |(id, hits): &(String, u64)| matches!(limits(&rules, id), Cow::Borrowed([it]) if it.limit == *hits);
            assert!(all.filter(is_cached).count() > usize::from(REMOVALS_MAX) * 9 / 10, "round {round}");
        }
    }

    #[test]
    fn override_of_another_policy_is_not_accepted_although_it_fits() {
        let mut world = world();
        world.put(Policy { count_by: vec!["user".to_owned()], ..policy("q") });
        world.put_overrides(vec![quota_override("a", "q", 99)]);
        let mut command = world.command(&client("a", 1));
        let Command::Decide { charges, .. } = &mut command else { unreachable!() };
        charges[0].resolved.overridden = Overridden::Object(OverrideId(1));
        assert_eq!(world.send(vec![command]), [Outcome::OverridesChanged { revision: 1 }]);
    }
}
