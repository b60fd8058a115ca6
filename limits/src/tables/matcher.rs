//! Which policies apply to a request, and which counters they use.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hasher;
use std::sync::Arc;

use siphasher::sip128::{Hasher128, SipHasher13};
use smallvec::SmallVec;

use crate::base::domain_memory::domain_of;
use crate::base::settings::Settings;
use crate::log::command::{Charge, CounterId, RequestKey};
use crate::policy::condition_index::{ConditionIndex, all_hold, value_of};
use crate::policy::request::{Descriptor, Request};
use crate::policy::{Enforcement, KeyMatch, Limit, Owner, Policy, PolicyId, PolicyName, ValueMatch};
use crate::tables::policy_table::PolicyTable;
use crate::tables::reservation_table::OwnerKey;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matched {
    /// The revision of the request's domain. When no policy applies, that of the whole table, so that such a request is
    /// matched again after any change.
    pub revision: u64,
    /// One for each policy and descriptor that match, sorted by descriptor, then by policy id. Empty when no limit
    /// applies; the request is then admitted.
    pub charges: SmallVec<[Charge; 1]>,
    /// For each charge the index of its descriptor, from 0.
    pub descriptors: SmallVec<[usize; 2]>,
    /// Whether a node may admit the request from a [lease](crate::policy::leases).
    pub is_leased: bool,
}

/// The policies at one revision, indexed for matching. Immutable; share it as `Arc<Rules>`.
pub struct Rules {
    settings: Settings,
    table: Arc<PolicyTable>,
    domains: BTreeMap<String, Arc<DomainIndex>>,
}

impl Rules {
    pub(crate) fn new(settings: &Settings, table: Arc<PolicyTable>) -> Self {
        let empty = Self { settings: settings.clone(), table: Arc::default(), domains: BTreeMap::new() };
        let all = table.domains().cloned().collect();
        empty.updated(table, &all)
    }

    /// The same rules with another table that differs only in the `touched` domains. The indexes of all others are
    /// shared.
    pub(crate) fn updated(&self, table: Arc<PolicyTable>, touched: &BTreeSet<String>) -> Self {
        let mut domains = self.domains.clone();
        for name in touched {
            match DomainIndex::build(&self.settings.secret, &table, name) {
                Some(index) => domains.insert(name.clone(), Arc::new(index)),
                None => domains.remove(name),
            };
        }
        Self { settings: self.settings.clone(), table, domains }
    }

    /// The policies that apply to a request, and the counters to charge.
    ///
    /// Each descriptor that a policy matches makes one charge, with the descriptor's own hits or else the request's.
    /// Disabled policies are ignored. Fallback policies apply only when no other policy matches any descriptor.
    pub fn match_request(&self, request: &Request) -> Matched {
        let Some(domain) = self.domains.get(&request.domain) else {
            return Matched { revision: self.revision(), ..Matched::default() };
        };
        let mut matched = domain.match_in(&domain.regular, request);
        if matched.charges.is_empty() {
            matched = domain.match_in(&domain.fallback, request);
        }
        if matched.charges.is_empty() {
            matched.revision = self.revision();
        }
        matched
    }

    /// The limits of a charge's counters, with the override applied, as the policy states them.
    pub fn limits(&self, charge: &Charge) -> &[Limit] {
        self.table.row(charge.policy).and_then(|row| row.stated_limits(charge.overridden)).unwrap_or_default()
    }

    /// One of the [`limits`](Self::limits).
    pub fn limit(&self, charge: &Charge, index: usize) -> Option<&Limit> {
        self.limits(charge).get(index)
    }

    /// The time of a reservation for this request that names none, in nanoseconds: the shortest `holdTimeout` of enforced
    /// policies, or else of shadow policies, or else of the domain's disabled policies. So switching a policy off refuses no request.
    pub fn hold_timeout(&self, request: &Request) -> Option<u64> {
        let charges = self.match_request(request).charges;
        let matched = [Enforcement::Enforce, Enforcement::Shadow]
            .into_iter()
            .find_map(|it| self.table.hold_timeout(&charges, it));
        matched.or_else(|| {
            let policies = self.policies().map(|(.., policy)| policy);
            let disabled = policies.filter(|it| it.enforcement == Enforcement::Disabled && it.domain == request.domain);
            let slots = disabled
                .flat_map(|policy| &policy.limits)
                .filter(|limit| limit.algorithm == crate::policy::Algorithm::Concurrency);
            slots.map(|limit| limit.window_ns).min()
        })
    }

    pub fn policy(&self, id: PolicyId) -> Option<&Policy> {
        Some(&self.table.row(id)?.policy)
    }

    /// All policies by id, each with its owner and the revision at which it last changed.
    pub fn policies(&self) -> impl Iterator<Item = (PolicyId, Owner, u64, &Policy)> {
        self.table.rows().map(|(id, row)| (id, row.owner, row.revision, &*row.policy))
    }

    /// A policy by its name, as in [`Rules::policies`].
    pub fn find(&self, name: &PolicyName) -> Option<(PolicyId, Owner, u64, &Policy)> {
        self.table.find(name).map(|(id, row)| (id, row.owner, row.revision, &*row.policy))
    }

    /// Identifies a request by the id that its sender has chosen. Another sender or domain has other ids.
    pub fn request_key(&self, sender: &str, domain: &str, id: &str, content: &[u8]) -> RequestKey {
        let mut identity = self.keyed_hasher();
        absorb(&mut identity, sender);
        absorb(&mut identity, id);
        let mut fingerprint = self.keyed_hasher();
        fingerprint.write(content);
        let id = self.id_in(domain, identity.finish128().h1);
        RequestKey { id, fingerprint: fingerprint.finish128().as_u128() }
    }

    /// An id in a domain. Its upper half is a keyed hash of the domain.
    pub fn id_in(&self, domain: &str, low: u64) -> u128 {
        let mut hasher = self.keyed_hasher();
        absorb(&mut hasher, domain);
        u128::from(hasher.finish128().h1) << 64 | u128::from(low)
    }

    /// The key by which the reservations of an owner are found.
    pub(crate) fn owner_key(&self, domain: &str, owner: &Arc<str>) -> OwnerKey {
        (domain_of(self.id_in(domain, 0)), Arc::clone(owner))
    }

    /// Whether [`id_in`](Self::id_in) has made this id for this domain.
    pub fn is_id_in(&self, domain: &str, id: u128) -> bool {
        self.id_in(domain, 0) >> 64 == id >> 64
    }

    fn keyed_hasher(&self) -> SipHasher13 {
        SipHasher13::new_with_key(&self.settings.secret)
    }

    /// Whether the cluster has been bootstrapped. Before that, nothing can be matched or decided.
    pub fn is_bootstrapped(&self) -> bool {
        self.settings.is_bootstrapped()
    }

    /// Whether nodes may admit requests from leases.
    pub fn has_leases(&self) -> bool {
        self.domains.values().any(|domain| domain.policies.iter().any(|policy| policy.is_leased))
    }

    /// The revision of the whole table; 0 before the first policy.
    pub fn revision(&self) -> u64 {
        self.table.revision()
    }
}

impl fmt::Debug for Rules {
    /// Leaves out the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").field("table", &self.table).finish_non_exhaustive()
    }
}

/// The policies of one domain, without disabled ones.
struct DomainIndex {
    revision: u64,
    policies: Vec<IndexedPolicy>,
    regular: ConditionIndex,
    fallback: ConditionIndex,
}

struct IndexedPolicy {
    id: PolicyId,
    policy: Arc<Policy>,
    /// One for each limit, fed with everything of a counter's identity except the values.
    identities: Vec<SipHasher13>,
    overrides: ConditionIndex,
    is_leased: bool,
}

impl DomainIndex {
    fn build(secret: &[u8; 16], table: &PolicyTable, name: &str) -> Option<Self> {
        let (revision, rows) = table.domain(name)?;
        let enabled = rows.filter(|(_, row)| row.policy.enforcement != Enforcement::Disabled);
        let policies: Vec<_> = enabled.map(|(id, row)| IndexedPolicy::new(secret, id, &row.policy)).collect();
        let index = |fallback: bool| {
            let numbered = (0..).zip(&policies).filter(|(_, indexed)| indexed.policy.options.fallback == fallback);
            ConditionIndex::build(numbered.map(|(number, IndexedPolicy { policy, .. })| {
                (number, policy.matches.as_slice(), policy.count_by.as_slice())
            }))
        };
        Some(Self { revision, regular: index(false), fallback: index(true), policies })
    }

    fn match_in(&self, index: &ConditionIndex, request: &Request) -> Matched {
        let (mut charges, mut descriptors) = (SmallVec::<[Charge; 1]>::new(), SmallVec::<[usize; 2]>::new());
        let mut is_leased = true;
        for (number, descriptor) in request.descriptors.iter().enumerate() {
            let first = charges.len();
            index.candidates(&descriptor.entries, |number| {
                if let Some(indexed) = self.policies.get(number as usize)
                    && let Some(charge) = indexed.charge(descriptor, request.hits)
                {
                    is_leased &= indexed.is_leased && charge.given.is_none();
                    charges.push(charge);
                }
            });
            charges[first..].sort_unstable_by_key(|charge| charge.policy);
            descriptors.resize(charges.len(), number);
        }
        let hits = charges.first().map_or(0, |charge| charge.hits);
        let is_leased = is_leased && hits > 0 && charges.iter().all(|charge| charge.hits == hits);
        Matched { revision: self.revision, charges, descriptors, is_leased }
    }
}

impl IndexedPolicy {
    fn new(secret: &[u8; 16], id: PolicyId, policy: &Arc<Policy>) -> Self {
        let overrides = (0..).zip(&policy.overrides).map(|(number, over)| (number, over.matches.as_slice(), &[][..]));
        Self {
            id,
            policy: Arc::clone(policy),
            identities: policy.limits.iter().map(|limit| identity(secret, policy, limit)).collect(),
            overrides: ConditionIndex::build(overrides),
            is_leased: policy.is_leased(),
        }
    }

    /// The charge of a descriptor; `None` when the policy does not match it.
    fn charge(&self, descriptor: &Descriptor, hits: i64) -> Option<Charge> {
        let entries = &descriptor.entries;
        if !all_hold(&self.policy.matches, entries) {
            return None;
        }
        let values: Option<SmallVec<[&str; 2]>> =
            self.policy.count_by.iter().map(|key| value_of(entries, key)).collect();
        let values = values?;
        let counters = self.identities.iter().map(|identity| {
            let mut hasher = *identity;
            for value in &values {
                absorb(&mut hasher, value);
            }
            CounterId(hasher.finish128().as_bytes())
        });
        Some(Charge {
            policy: self.id,
            overridden: self.overridden(entries),
            hits: descriptor.hits.unwrap_or(hits),
            counters: counters.collect(),
            given: descriptor.limit,
        })
    }

    /// The most specific override that matches, the first among equals.
    fn overridden(&self, entries: &[(String, String)]) -> Option<u16> {
        let overrides = &self.policy.overrides;
        let mut best: Option<(Specificity, u32)> = None;
        self.overrides.candidates(entries, |number| {
            let Some(over) = overrides.get(number as usize) else { return };
            let rank = specificity(&over.matches);
            if all_hold(&over.matches, entries)
                && best.is_none_or(|(other, first)| rank > other || (rank == other && number < first))
            {
                best = Some((rank, number));
            }
        });
        best.and_then(|(_, number)| u16::try_from(number).ok())
    }
}

/// Number of exact conditions, then bytes of prefixes, then number of conditions. Higher is more specific.
type Specificity = (usize, usize, usize);

fn specificity(conditions: &[KeyMatch]) -> Specificity {
    let mut rank = (0, 0, conditions.len());
    for condition in conditions {
        match &condition.value {
            ValueMatch::Exact(_) => rank.0 += 1,
            ValueMatch::Prefix(text) => rank.1 += text.len(),
            ValueMatch::Any => {}
        }
    }
    rank
}

/// Hashes a counter's identity except the values of the keys: policy, limit name, algorithm, keys. Each text follows
/// its length, so that two different identities never give the same input.
fn identity(secret: &[u8; 16], policy: &Policy, limit: &Limit) -> SipHasher13 {
    let mut hasher = SipHasher13::new_with_key(secret);
    absorb(&mut hasher, &policy.name.namespace);
    absorb(&mut hasher, &policy.name.name);
    absorb(&mut hasher, &limit.name);
    hasher.write_u8(limit.algorithm as u8);
    hasher.write_u64(policy.count_by.len() as u64);
    for key in &policy.count_by {
        absorb(&mut hasher, key);
    }
    hasher
}

fn absorb(hasher: &mut SipHasher13, text: &str) {
    hasher.write_u64(text.len() as u64);
    hasher.write(text.as_bytes());
}

mod misses;
#[cfg(test)]
mod tests;

pub use misses::Miss;
