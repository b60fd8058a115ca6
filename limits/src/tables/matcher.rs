//! Which policies apply to a request, and which counters they use.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hasher;
use std::ops::Range;
use std::sync::Arc;

use siphasher::sip128::{Hasher128, SipHasher13};
use smallvec::SmallVec;

use self::policy_index::PolicyIndex;
use crate::base::date::{ClusterDate, Date};
use crate::base::domain_memory::domain_of;
use crate::base::level::{LATEST, Level};
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::log::command::{Charge, CounterId, RequestKey};
use crate::log::outcome::Decision;
use crate::log::overrides::{OverrideChange, OverrideOutcome};
use crate::log::resolved::Resolved;
use crate::log::spending::Spending;
use crate::policy::condition_index::ConditionIndex;
use crate::policy::conditions::{KeyValue, Specificity, all_hold, value_of};
use crate::policy::path_template::PathMatch;
use crate::policy::quota_override::{Overridden, QuotaOverride};
use crate::policy::request::{Descriptor, Request};
use crate::policy::{Enforcement, KeyMatch, Limit, Override, Owner, Policy, PolicyId, PolicyName};
use crate::tables::binding_table::BindingTable;
use crate::tables::blocks;
use crate::tables::identity::CounterIdentity;
use crate::tables::keyspaces::Keyspace;
use crate::tables::override_table::{Moment, OverrideTable};
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::reservation_table::OwnerKey;
use crate::tables::text_hash::{absorb, domain_hash};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matched {
    /// The revision of the request's domain. When no policy applies, that of the whole table, so that such a request is
    /// matched again after any change.
    pub revision: u64,
    /// One for each policy and descriptor that match, sorted by descriptor, then by policy id. Empty when no limit
    /// applies; the request is then admitted.
    pub charges: SmallVec<Charge, 1>,
    /// For each charge the index of its descriptor, from 0.
    pub descriptors: SmallVec<usize, 2>,
    /// Whether a node may admit the request from a [lease](crate::policy::leases).
    pub is_leased: bool,
    /// Whether a calendar limit applies, so that it needs [`Rules::resolve_periods`].
    pub needs_date: bool,
}

impl Matched {
    fn push(&mut self, indexed: &IndexedPolicy, charge: Charge, number: usize, descriptor: &Descriptor) {
        self.is_leased &= indexed.is_leased && charge.given.is_none() && !descriptor.is_report;
        self.needs_date |= indexed.has_calendar && !charge.counters.is_empty();
        self.charges.push(charge);
        self.descriptors.push(number);
    }

    fn sort(&mut self) {
        if !self.descriptors.iter().zip(&self.charges).is_sorted_by_key(|(number, charge)| (number, charge.policy)) {
            let mut all: Vec<_> = self.descriptors.drain(..).zip(self.charges.drain(..)).collect();
            all.sort_by_key(|(number, charge)| (*number, charge.policy));
            (self.descriptors, self.charges) = all.into_iter().unzip();
        }
    }
}

/// The override that applies to a charge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppliedOverride<'a> {
    /// With its index in the policy.
    Inline(usize, &'a Override),
    Object(QuotaOverride),
}

impl AppliedOverride<'_> {
    pub fn matches(&self) -> &[KeyMatch] {
        match self {
            Self::Inline(_, inline) => &inline.matches,
            Self::Object(object) => &object.matches,
        }
    }

    pub fn is_exempt(&self) -> bool {
        match self {
            Self::Inline(_, inline) => inline.is_exempt(),
            Self::Object(object) => object.is_exempt(),
        }
    }
}

/// The policies, overrides and bindings at one point of the log, indexed for matching. Immutable; share it as `Arc<Rules>`.
pub struct Rules {
    settings: Settings,
    table: Arc<PolicyTable>,
    domains: Arc<BTreeMap<String, Arc<DomainIndex>>>,
    /// Whether a policy of any domain reads a key as an address.
    has_address_keys: bool,
    overrides: OverrideTable,
    bindings: BindingTable,
    date: ClusterDate,
    level: Level,
}

impl Rules {
    pub(crate) fn new(
        settings: &Settings,
        table: Arc<PolicyTable>,
        (overrides, bindings): (&OverrideTable, &BindingTable),
        (date, level): (ClusterDate, Level),
    ) -> Self {
        let settings = settings.clone();
        let all = table.domains().cloned().collect();
        let empty = Self {
            settings,
            table: Arc::default(),
            domains: Arc::default(),
            has_address_keys: false,
            overrides: OverrideTable::default(),
            bindings: BindingTable::default(),
            date,
            level,
        };
        empty.updated(table, &all, (overrides, bindings), (date, level))
    }

    /// The rules for a table that differs only in the `touched` domains. The indexes of all others are shared.
    pub(crate) fn updated(
        &self,
        table: Arc<PolicyTable>,
        touched: &BTreeSet<String>,
        (overrides, bindings): (&OverrideTable, &BindingTable),
        (date, level): (ClusterDate, Level),
    ) -> Self {
        let mut domains = Arc::clone(&self.domains);
        for name in touched {
            match DomainIndex::build(&self.settings.secret, &table, name) {
                Some(index) => Arc::make_mut(&mut domains).insert(name.clone(), Arc::new(index)),
                None => Arc::make_mut(&mut domains).remove(name),
            };
        }
        let has_address_keys = if touched.is_empty() {
            self.has_address_keys
        } else {
            domains.values().any(|it| !it.address_keys.is_empty())
        };
        let overrides = overrides.clone();
        let bindings = bindings.clone();
        Self { settings: self.settings.clone(), table, domains, has_address_keys, overrides, bindings, date, level }
    }

    /// The policies that apply to a request, and the counters to charge.
    ///
    /// Each descriptor that a policy matches makes one charge, with the descriptor's own hits or else the request's.
    /// Disabled policies are ignored. Fallback policies apply only when no other policy matches any descriptor,
    /// or only by some readings of a path.
    pub fn match_request(&self, request: &Request) -> Matched {
        let mut matched = Matched::default();
        self.match_into(request, &mut matched);
        matched
    }

    /// The same, written to an empty `matched` in place.
    pub fn match_into(&self, request: &Request, matched: &mut Matched) {
        if let Some(domain) = self.domains.get(request.domain.as_str()) {
            let all = 0..request.descriptors.len();
            domain.begin(matched);
            if !domain.add(matched, &domain.regular, (request, all.clone()), self) {
                domain.add(matched, &domain.fallback, (request, all), self);
            }
            DomainIndex::finish(matched, request, self);
        }
        if matched.charges.is_empty() {
            matched.revision = self.revision();
        }
    }

    /// Gives each charge the periods of its calendar limits that contain `date`.
    pub fn resolve_periods(&self, matched: &mut Matched, date: Date) {
        matched.charges.iter_mut().for_each(|charge| self.resolve_period(charge, date));
    }

    fn resolve_period(&self, charge: &mut Charge, date: Date) {
        if let Some(row) = self.table.row(charge.policy).filter(|row| row.calendars > 0) {
            let plan = self.overrides.plan(row, charge.resolved.overridden);
            charge.resolved.periods = plan.map_or_default(|plan| plan.periods(date));
        }
    }

    /// The date at a cluster time, even if the leader has yet to confirm it. `None` before the first one.
    pub fn date(&self, now: ClusterTime) -> Option<Date> {
        self.date.estimate(now)
    }

    pub fn cluster_date(&self) -> &ClusterDate {
        &self.date
    }

    pub fn level(&self) -> Level {
        self.level
    }

    pub fn overrides(&self) -> &OverrideTable {
        &self.overrides
    }

    pub fn bindings(&self) -> &BindingTable {
        &self.bindings
    }

    /// The outcome that a change would have now. Changes nothing.
    pub fn evaluate_overrides(&self, change: &OverrideChange, now: ClusterTime) -> OverrideOutcome {
        let moment = Moment { policies: &self.table, now, date: self.date.at(now), reached: 0, level: Level(LATEST) };
        self.overrides.clone().change(change, moment)
    }

    /// The limits of a charge's counters, with the override applied, as the policy states them.
    pub fn limits(&self, charge: &Charge) -> Cow<'_, [Limit]> {
        self.policy_and_limits(charge).map_or_default(|(_, limits)| limits)
    }

    /// The [`policy`](Self::policy) of a charge and its [`limits`](Self::limits), with one lookup.
    #[inline(always)]
    pub fn policy_and_limits(&self, charge: &Charge) -> Option<(&Policy, Cow<'_, [Limit]>)> {
        let row = self.table.row(charge.policy)?;
        if matches!(charge.resolved.overridden, Overridden::None) {
            return Some((&row.policy, Cow::Borrowed(&row.policy.limits)));
        }
        Some((&row.policy, self.overrides.stated_limits(row, charge.resolved.overridden).unwrap_or_default()))
    }

    /// Whether a decision that was only read would start a block. The request must then go through the log.
    pub fn starts_block(&self, charges: &[Charge], decision: &Decision) -> bool {
        !blocks::started_by(decision, charges, &self.table, &self.overrides).is_empty()
    }

    /// The counters of a client that may have a block. `values` are those of the `countBy` keys, as they are counted.
    pub(crate) fn lockout_counters(&self, id: PolicyId, values: &[String]) -> Option<Vec<CounterId>> {
        let policy = self.policy(id)?;
        let indexed = self.domains.get(&policy.domain)?.policies.iter().find(|it| it.id == id)?;
        let client = Descriptor::of(policy.count_by.iter().zip(values).map(|(key, value)| (&**key, &**value)));
        let (_, is_exempt) = indexed.resolve(&client.entries, self);
        let values: Vec<_> = values.iter().map(Cow::from).collect();
        let blocking = policy.limits.iter().zip(&indexed.identities).filter(|(limit, _)| limit.block_ns > 0);
        (!is_exempt).then(|| blocking.map(|(_, identity)| identity.with(&values)).collect())
    }

    pub fn override_of(&self, charge: &Charge) -> Option<AppliedOverride<'_>> {
        match charge.resolved.overridden {
            Overridden::None => None,
            Overridden::Inline(index) => {
                let index = usize::from(index);
                Some(AppliedOverride::Inline(index, self.policy(charge.policy)?.overrides.get(index)?))
            }
            Overridden::Object(id) => self.overrides.definition(id).map(AppliedOverride::Object),
        }
    }

    /// The time of a reservation for this request that names none, in nanoseconds: the shortest `holdTimeout` of enforced
    /// policies, or else of shadow policies, or else of policies that exempt it or are disabled. So switching a policy off
    /// refuses no request.
    pub fn hold_timeout(&self, request: &Request) -> Option<u64> {
        let charges = self.match_request(request).charges;
        let matched = [Enforcement::Enforce, Enforcement::Shadow]
            .into_iter()
            .find_map(|it| self.table.hold_timeout(&charges, it));
        matched.or_else(|| {
            let policies = self.policies().map(|(.., policy)| policy);
            let disabled = policies.filter(|it| it.enforcement == Enforcement::Disabled && it.domain == request.domain);
            let exempting = charges.iter().filter_map(|charge| self.policy(charge.policy));
            let slots = exempting
                .chain(disabled)
                .flat_map(|policy| &policy.limits)
                .filter(|limit| limit.algorithm == crate::policy::Algorithm::Concurrency);
            slots.map(|limit| limit.window_ns).min()
        })
    }

    /// The policy of a charge. It may have been deleted since; see [`Rules::policy_in_force`].
    pub fn policy(&self, id: PolicyId) -> Option<&Policy> {
        Some(&self.table.row(id)?.policy)
    }

    /// `None` for a deleted policy, even while its use is kept.
    pub fn policy_in_force(&self, id: PolicyId) -> Option<&Policy> {
        self.policy(id).filter(|_| !self.table.is_kept(id))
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
        u128::from(domain_hash(&self.settings, domain)) << 64 | u128::from(low)
    }

    pub fn keyspace(&self, domain: &str) -> Keyspace {
        Keyspace::new(&self.settings, domain, self.level())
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
    regular: PolicyIndex,
    fallback: PolicyIndex,
    /// The keys that the templates of its enforced policies read.
    path_keys: BTreeSet<String>,
    /// The keys that its policies read as addresses.
    address_keys: BTreeSet<String>,
}

struct IndexedPolicy {
    id: PolicyId,
    policy: Arc<Policy>,
    /// One for each limit.
    identities: Vec<CounterIdentity>,
    overrides: ConditionIndex,
    is_leased: bool,
    has_calendar: bool,
    /// If a limit has accounts, or had them until a while ago: the keys that the inline overrides test.
    account_keys: Option<BTreeSet<String>>,
}

impl DomainIndex {
    fn build(secret: &[u8; 16], table: &PolicyTable, name: &str) -> Option<Self> {
        let (revision, rows) = table.domain(name)?;
        let enabled = rows.filter(|(_, row)| row.policy.enforcement != Enforcement::Disabled);
        let policies: Vec<_> = enabled.map(|(id, row)| IndexedPolicy::new(secret, id, row)).collect();
        let index = |fallback: bool| {
            let numbered = (0..).zip(&policies).filter(|(_, indexed)| indexed.policy.options.fallback == fallback);
            PolicyIndex::build(numbered.map(|(number, indexed)| (number, &*indexed.policy)))
        };
        let address_keys = policies.iter().flat_map(|it| keys::address_keys(&it.policy)).cloned().collect();
        let enforced = policies.iter().filter(|it| it.policy.enforcement == Enforcement::Enforce);
        let path_keys = enforced.flat_map(|it| it.policy.templates()).map(|(key, _)| key.to_owned()).collect();
        Some(Self { revision, regular: index(false), fallback: index(true), path_keys, address_keys, policies })
    }

    fn begin(&self, matched: &mut Matched) {
        (matched.revision, matched.is_leased) = (self.revision, true);
    }

    /// Adds the charges of some descriptors of a request. Returns whether they displace the fallback policies.
    fn add(
        &self,
        matched: &mut Matched,
        index: &PolicyIndex,
        (request, some): (&Request, Range<usize>),
        rules: &Rules,
    ) -> bool {
        let mut displaces = false;
        for (number, descriptor) in (some.start..).zip(request.descriptors.get(some).unwrap_or_default()) {
            // Envoy sends such a descriptor for a rule that does not apply.
            if descriptor.entries.is_empty() {
                continue;
            }
            let first = matched.charges.len();
            let mut add = |indexed: &IndexedPolicy, path: PathMatch| {
                if let Some(charge) = indexed.charge(descriptor, request.hits, rules) {
                    matched.push(indexed, charge, number, descriptor);
                    displaces |= path == PathMatch::Always;
                }
            };
            index.plain.candidates(&descriptor.entries, |candidate| {
                if let Some(indexed) = self.policies.get(candidate as usize) {
                    add(indexed, PathMatch::Always);
                }
            });
            if index.has_templates() {
                index.by_templates(&self.policies, descriptor, add);
            }
            if matched.charges.len() > first + 1 {
                matched.charges[first..].sort_unstable_by_key(|charge| charge.policy);
            }
        }
        displaces
    }

    #[inline]
    fn finish(matched: &mut Matched, request: &Request, rules: &Rules) {
        if matched.charges.len() > 1 {
            // Fallback policies may have been added after templates.
            matched.sort();
            rules.share_accounts(matched, request);
        }
        let Matched { charges, is_leased, .. } = matched;
        let hits = charges.first().map_or(0, |charge| charge.hits);
        *is_leased = *is_leased
            && hits > 0
            && charges.iter().all(|charge| charge.hits == hits)
            && charges.iter().any(|charge| !charge.counters.is_empty());
    }
}

impl IndexedPolicy {
    fn new(secret: &[u8; 16], id: PolicyId, row: &PolicyRow) -> Self {
        let policy = &row.policy;
        // Matching has no clock, so this includes books whose time is over.
        let has_books = policy.options.accounts.is_some() || row.books.kept(ClusterTime(0)).any(|book| book.is_current);
        let tested = policy.overrides.iter().flat_map(|over| &over.matches).map(|condition| condition.key.clone());
        let overrides = (0..).zip(&policy.overrides).map(|(number, over)| (number, over.matches.as_slice(), &[][..]));
        Self {
            id,
            policy: Arc::clone(policy),
            identities: policy.limits.iter().map(|limit| CounterIdentity::of_limit(secret, policy, limit)).collect(),
            overrides: ConditionIndex::build(overrides),
            is_leased: policy.is_leased(),
            has_calendar: policy.limits.iter().any(|limit| limit.calendar.is_some()),
            account_keys: has_books.then(|| tested.collect()),
        }
    }

    /// The charge of a descriptor; `None` when the policy does not match it.
    fn charge(&self, descriptor: &Descriptor, hits: i64, rules: &Rules) -> Option<Charge> {
        let entries = &descriptor.entries;
        let policy = &self.policy;
        if !all_hold(&policy.matches, entries, rules.level) {
            return None;
        }
        let values = self.values(entries, rules)?;
        let (mut resolved, is_exempt) = self.resolve(entries, rules);
        let mut counters = SmallVec::new();
        for identity in if is_exempt { &[] } else { self.identities.as_slice() } {
            counters.push(identity.with(&values));
        }
        let hits = descriptor.hits.unwrap_or(hits);
        let has_accounts =
            || self.account_keys.is_some() && (policy.options.accounts.is_some() || rules.level.remembers_terms());
        if !is_exempt && (descriptor.is_report || !descriptor.costs.is_empty() || (hits > 0 && has_accounts())) {
            resolved.spending = Some(self.spending(descriptor, &values, rules));
        }
        Some(Charge { policy: self.id, resolved, hits, counters, given: descriptor.limit })
    }

    /// The values of the `countBy` keys as they are counted; `None` if one is missing.
    #[inline(always)]
    fn values<'a>(&self, entries: &'a [KeyValue], rules: &Rules) -> Option<SmallVec<Cow<'a, str>, 2>> {
        let mut values = SmallVec::new();
        for key in &self.policy.count_by {
            values.push(self.policy.counted_value(key, value_of(entries, key)?, rules.level));
        }
        Some(values)
    }

    fn spending(&self, descriptor: &Descriptor, values: &[Cow<'_, str>], rules: &Rules) -> Arc<Spending> {
        let Descriptor { entries, costs, is_report, time, .. } = descriptor;
        let limits = if costs.is_empty() { &[] } else { self.policy.limits.as_slice() };
        let costs = limits.iter().map(|limit| limit.unit.as_ref().and_then(|unit| costs.get(unit)).unwrap_or(0));
        let costs = if limits.is_empty() { SmallVec::new() } else { costs.collect() };
        let client = self.client(entries, values, rules);
        let terms = self.terms(entries, *time, rules);
        Arc::new(Spending { costs, is_report: *is_report, client, terms })
    }

    /// Finds the override that matches with the highest priority and is the most specific, and whether that is an exemption.
    /// Among equals, inline overrides come first in their order, then objects by name.
    fn resolve(&self, entries: &[KeyValue], rules: &Rules) -> (Resolved, bool) {
        let mut best: Option<(Specificity, Overridden, bool)> = None;
        self.overrides.candidates(entries, |number| {
            let Some((index, over)) = u16::try_from(number).ok().zip(self.policy.overrides.get(number as usize)) else {
                return;
            };
            let own = Overridden::Inline(index);
            if let Some(rank) = Specificity::of(&over.matches, over.priority, entries, rules.level)
                && best.is_none_or(|(other, first, _)| rank > other || (rank == other && own < first))
            {
                best = Some((rank, own, over.is_exempt()));
            }
        });
        let inline_rank = best.map(|(rank, ..)| rank);
        let (_, inline, is_exempt) = best.unwrap_or_default();
        let mut resolved = Resolved { overridden: inline, ..Resolved::default() };
        let Some(row) = (!rules.overrides.is_empty()).then(|| rules.table.row(self.id)).flatten() else {
            return (resolved, is_exempt);
        };
        resolved.overrides_revision = rules.overrides.revision_of(row);
        let best_object = |after| {
            rules.overrides.best(row, entries, after, rules.level).filter(|(rank, ..)| Some(*rank) > inline_rank)
        };
        let Some((_, id, object)) = best_object(None) else { return (resolved, is_exempt) };
        resolved.overridden = Overridden::Object(id);
        if object.expires_at.is_some() && rules.level.retries_after_expiry() {
            resolved.after_expiry = best_object(object.expires_at).map_or(inline, |(_, id, _)| Overridden::Object(id));
        }
        (resolved, object.plan.stated().is_empty())
    }
}

mod accounts;
mod in_steps;
mod keys;
mod misses;
mod policy_index;
#[cfg(test)]
mod tests;

pub use misses::Miss;
