//! The policies in the replicated state: their owners, the revisions at which they changed, and how a change is
//! applied.

mod books;
mod kept;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use self::kept::Kept;
pub(crate) use self::kept::KeptUntil;
use crate::base::codec;
use crate::base::time::ClusterTime;
use crate::log::command::{Charge, PolicyChange};
use crate::log::outcome::{PolicyConflict, PolicyOutcome};
use crate::policy::plan::Plan;
use crate::policy::{Algorithm, Enforcement, Limit, Owner, Policy, PolicyId, PolicyKey, PolicyName};
use crate::tables::accounts::AccountBooks;
use crate::tables::algorithm;
use crate::tables::counters::{Counter, Label};
use crate::tables::edits::{Edits, Inherited};
use crate::tables::views::{self, Variants};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PolicyRow {
    pub owner: Owner,
    /// The table's revision at which this policy last changed.
    pub revision: u64,
    /// The table's revision at which the policy's domain last changed; the same in all rows of a domain.
    pub domain_revision: u64,
    pub policy: Arc<Policy>,
    /// See [`Plan::all_of`].
    plans: Arc<[Plan]>,
    /// The [views](views::distinct) of those limits that have several.
    views: Vec<Vec<Limit>>,
    /// See [`views::splits_counters`].
    pub splits_counters: bool,
    pub has_lockout: bool,
    pub key: PolicyKey,
    /// The number of its calendar limits.
    pub calendars: usize,
    /// Hits that were charged at this revision or later can be given back; see [`views::stays_traceable`].
    pub traceable_since: u64,
    pub edits: Edits,
    pub books: AccountBooks,
    /// The label and the position of each limit that has counters.
    pub labels: Vec<(Label, usize)>,
    /// A bucket whose use is above this may be in debt.
    smallest_burst: u64,
    /// The longest life of a counter of each algorithm, in nanoseconds.
    lives_ns: [u64; 6],
    bytes: u64,
    digest: u128,
    /// The same after a change that does not affect which limit counts in which counter, or its window: after one of
    /// `limit` or `burst`, for example.
    pub counting: u64,
}

impl PolicyRow {
    fn new(id: PolicyId, owner: Owner, revision: u64, policy: Arc<Policy>) -> Self {
        let mut hasher = SipHasher13::new();
        hasher.write_u32(id.0);
        hasher.write_u64(revision);
        let encoded = codec::encode(&(owner, &policy));
        hasher.write(&encoded);
        let bytes = encoded.len() as u64;
        let digest = hasher.finish128().as_u128();
        let plans = Plan::all_of(&policy);
        let all: Vec<&Limit> = plans.iter().flat_map(Plan::counted).collect();
        let mut lives_ns = [0; 6];
        for limit in &all {
            let longest = &mut lives_ns[limit.algorithm as usize];
            *longest = algorithm::life_ns(limit).max(*longest);
        }
        let counting = counting(&policy, &all);
        let buckets = all.iter().filter(|limit| limit.algorithm == Algorithm::TokenBucket);
        let smallest_burst = buckets.map(|limit| limit.burst).min().unwrap_or(0);
        let domain_revision = revision;
        let traceable_since = revision;
        let views = Vec::new();
        let mut row = Self {
            owner,
            revision,
            domain_revision,
            splits_counters: views::splits_counters(&policy),
            has_lockout: policy.has_lockout(),
            key: PolicyKey::of(&policy.name.namespace, &policy.name.name),
            calendars: policy.limits.iter().filter(|limit| limit.calendar.is_some()).count(),
            edits: Edits::default(),
            books: AccountBooks::default(),
            labels: labels(&policy.limits),
            policy,
            plans,
            views,
            traceable_since,
            smallest_burst,
            lives_ns,
            bytes,
            digest,
            counting,
        };
        let views = row.policy.limits.iter().map(|limit| views::distinct(&row.variants(&limit.name, limit.algorithm)));
        row.views = views.filter(|views| !views.is_empty()).collect();
        row
    }

    /// The row as the successor of another.
    fn after(mut self, before: &Self) -> Self {
        let conditions = |row: &'_ Self| {
            row.policy.overrides.iter().map(|over| (over.matches.clone(), over.is_exempt())).collect::<Vec<_>>()
        };
        let has_same_overrides = conditions(before) == conditions(&self);
        let stays = |limit: &Limit| {
            let name = &limit.name;
            let algorithm = limit.algorithm;
            views::stays_traceable(
                &before.variants(name, algorithm),
                &self.variants(name, algorithm),
                has_same_overrides,
            )
        };
        // A view with a short window may have removed hits from a shared counter, which only the other views make up for.
        let terms = |row: &Self| {
            row.views.iter().filter(|_| row.splits_counters).flatten().map(Limit::terms).collect::<Vec<_>>()
        };
        if before.policy.limits.iter().all(stays) && (!before.has_views() || terms(before) == terms(&self)) {
            self.traceable_since = before.traceable_since;
        }
        self
    }

    /// A limit as it is counted without an override and with each; empty if the policy has no such limit.
    pub fn variants(&self, name: &str, algorithm: Algorithm) -> Variants<'_> {
        let at = self.policy.limits.iter().position(|limit| limit.name == name && limit.algorithm == algorithm);
        let lists =
            std::iter::once(None).chain((0..=u16::MAX).map(Some)).map_while(|overridden| self.limits(overridden));
        lists.filter_map(|limits| limits.get(at?)).collect()
    }

    pub fn has_views(&self) -> bool {
        self.splits_counters && !self.views.is_empty()
    }

    /// The views that share the counters of this limit; empty if there is only one.
    pub fn views(&self, limit: &Limit) -> &[Limit] {
        if self.splits_counters { self.inline_views(limit) } else { &[] }
    }

    /// The views of a limit by the policy alone, whether they share counters or not; empty if there is only one.
    pub fn inline_views(&self, limit: &Limit) -> &[Limit] {
        self.views.iter().find(|views| views[0].name == limit.name).map_or(&[], Vec::as_slice)
    }

    /// The plan with this inline override; `None` when the policy has no such override.
    pub fn plan(&self, overridden: Option<u16>) -> Option<&Plan> {
        self.plans.get(overridden.map_or(0, |index| usize::from(index) + 1))
    }

    /// The limits of that plan, as they are counted.
    pub fn limits(&self, overridden: Option<u16>) -> Option<&[Limit]> {
        self.plan(overridden).map(Plan::counted)
    }

    /// The limits without an override to which a counter with this label may belong, and with this algorithm if that is known.
    pub fn limits_with(&self, label: Label, algorithm: Option<Algorithm>) -> impl Iterator<Item = &Limit> {
        let limits = self.limits(None).unwrap_or_default();
        let labelled = self.labels.iter().filter(move |(own, _)| label.limit() == *own || label == Label::default());
        labelled
            .filter_map(|(_, at)| limits.get(*at))
            .filter(move |limit| algorithm.is_none_or(|it| it == limit.algorithm))
    }

    /// See [`algorithm::life_ns`]; for any counter of this policy, whichever of its limits and overrides it belongs to.
    pub fn life_ns(&self, algorithm: Algorithm) -> u64 {
        self.lives_ns[algorithm as usize]
    }

    pub fn may_be_in_debt(&self, counter: &Counter) -> bool {
        counter.algorithm() == Some(Algorithm::TokenBucket) && counter.words().0[1] > self.smallest_burst
    }
}

fn labels(limits: &[Limit]) -> Vec<(Label, usize)> {
    let with_counters = limits.iter().zip(0..).filter(|(limit, _)| limit.algorithm != Algorithm::Concurrency);
    with_counters.map(|(limit, at)| (Label::of(&limit.name, limit.algorithm), at)).collect()
}

/// See [`PolicyRow::counting`]. Reservations keep it in the replicated state, so all releases must compute the same.
fn counting(policy: &Policy, limits: &[&Limit]) -> u64 {
    let mut hasher = SipHasher13::new();
    let matches: Vec<_> = policy.overrides.iter().map(|over| &over.matches).collect();
    hasher.write(&codec::encode(&matches));
    for (index, _) in (0_u64..).zip(&policy.overrides).filter(|(_, over)| over.is_exempt()) {
        hasher.write_u64(index);
    }
    for limit in limits {
        hasher.write(&codec::encode(&(&limit.name, limit.algorithm, limit.window_ns)));
    }
    hasher.finish128().h1
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Domain {
    revision: u64,
    policies: BTreeSet<PolicyId>,
}

/// All policies. Cheap to share, copied when it changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PolicyTable {
    revision: u64,
    next_id: u32,
    /// The policies in force, and the [`kept`] ones.
    rows: BTreeMap<PolicyId, PolicyRow>,
    kept: Kept,
    names: BTreeMap<PolicyName, PolicyId>,
    domains: BTreeMap<String, Domain>,
    /// The encoded size of all policies in force.
    bytes: u64,
}

impl PolicyTable {
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// For a change of bindings, which share the revision. It changes that of no policy and no domain.
    pub fn raise_revision(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// Also that of a deleted policy whose use is [`kept`].
    pub fn row(&self, id: PolicyId) -> Option<&PolicyRow> {
        self.rows.get(&id)
    }

    /// The policies in force.
    pub fn rows(&self) -> impl Iterator<Item = (PolicyId, &PolicyRow)> {
        self.rows.iter().filter(|(id, _)| !self.is_kept(**id)).map(|(id, row)| (*id, row))
    }

    /// The shortest `holdTimeout` among the policies of these charges that have this enforcement, in nanoseconds.
    pub fn hold_timeout(&self, charges: &[Charge], enforcement: Enforcement) -> Option<u64> {
        let rows = charges.iter().filter_map(|charge| Some((charge, self.row(charge.policy)?)));
        let enforced =
            rows.filter(|(charge, row)| row.policy.enforcement == enforcement && !charge.counters.is_empty());
        let limits = enforced.filter_map(|(charge, row)| row.limits(charge.resolved.overridden.inline())).flatten();
        limits.filter(|limit| limit.algorithm == Algorithm::Concurrency).map(|limit| limit.window_ns).min()
    }

    pub fn find(&self, name: &PolicyName) -> Option<(PolicyId, &PolicyRow)> {
        let id = *self.names.get(name)?;
        Some((id, self.rows.get(&id)?))
    }

    pub fn domains(&self) -> impl Iterator<Item = &String> {
        self.domains.keys()
    }

    /// The revision of a domain and its policies, by id.
    pub fn domain(&self, name: &str) -> Option<(u64, impl Iterator<Item = (PolicyId, &PolicyRow)>)> {
        let domain = self.domains.get(name)?;
        Some((domain.revision, domain.policies.iter().filter_map(|id| Some((*id, self.rows.get(id)?)))))
    }

    /// Applies a change as a whole or refuses it as a whole. It must not grow the table above `bytes_max`. Adds the
    /// domains that it changes to `touched`.
    pub fn change(&mut self, change: &PolicyChange, bytes_max: u64, touched: &mut BTreeSet<String>) -> PolicyOutcome {
        let plan = match self.plan(change, bytes_max) {
            Ok(plan) => plan,
            Err(conflict) => return PolicyOutcome::Conflict(conflict),
        };
        if !plan.puts.is_empty() || !plan.deletes.is_empty() {
            self.revision += 1;
            let mut domains = BTreeSet::new();
            for id in plan.deletes {
                self.remove(id, &mut domains);
            }
            for (id, row) in plan.puts {
                self.put(id, row, &mut domains);
            }
            self.revise(&domains);
            self.index_kept();
            touched.append(&mut domains);
        }
        PolicyOutcome::Applied { revision: self.revision }
    }

    /// Plans a change: the rows of the policies that differ from the current ones, and the ids to remove.
    fn plan(&self, change: &PolicyChange, bytes_max: u64) -> Result<PlannedChange, PolicyConflict> {
        let (owner, puts, names): (Owner, &[Policy], &[PolicyName]) = match change {
            PolicyChange::Put(owner, policies) | PolicyChange::ReplaceAll(owner, policies) => (*owner, policies, &[]),
            PolicyChange::Delete(owner, names) => (*owner, &[], names),
        };
        // If a change has two policies with the same name, the later one wins.
        let puts: BTreeMap<&PolicyName, &Policy> = puts.iter().map(|policy| (&policy.name, policy)).collect();
        for name in puts.keys().copied().chain(names) {
            if let Some((_, row)) = self.find(name)
                && row.owner != owner
                && row.owner != Owner::Builtin
            {
                return Err(PolicyConflict::OwnedBy(name.clone(), row.owner));
            }
        }
        let mut deletes: BTreeSet<PolicyId> = names.iter().filter_map(|name| self.names.get(name).copied()).collect();
        if matches!(change, PolicyChange::ReplaceAll(..)) {
            let left_out = self.rows().filter(|(_, row)| row.owner == owner && !puts.contains_key(&row.policy.name));
            deletes.extend(left_out.map(|(id, _)| id));
        }
        let new = puts.keys().filter(|name| !self.names.contains_key(**name)).count();
        let ids_left = usize::try_from(u32::MAX - self.next_id).unwrap_or(usize::MAX);
        if self.names.len() - deletes.len() + new > Policy::COUNT_MAX as usize || new > ids_left {
            return Err(PolicyConflict::TooMany { max: Policy::COUNT_MAX });
        }
        let differs = |policy: &Policy| {
            self.find(&policy.name).is_none_or(|(_, row)| row.owner != owner || *row.policy != *policy)
        };
        let mut last_id = self.next_id;
        let row = |policy: &Policy| {
            let known = self.names.get(&policy.name).or_else(|| self.kept.names.get(&policy.name));
            let id = known.copied().unwrap_or_else(|| {
                last_id += 1;
                PolicyId(last_id)
            });
            let row = PolicyRow::new(id, owner, self.revision + 1, Arc::new(policy.clone()));
            (id, if let Some(before) = self.rows.get(&id) { row.after(before) } else { row })
        };
        let plan =
            PlannedChange { puts: puts.into_values().filter(|policy| differs(policy)).map(row).collect(), deletes };
        let bytes = self.bytes_after(&plan);
        // A table that is already too large may still shrink.
        if bytes > bytes_max && bytes > self.bytes {
            return Err(PolicyConflict::TooLarge { bytes, max: bytes_max });
        }
        Ok(plan)
    }

    fn bytes_after(&self, plan: &PlannedChange) -> u64 {
        let replaced = plan.deletes.iter().chain(plan.puts.iter().map(|(id, _)| id));
        let replaced = replaced.filter(|id| !self.is_kept(**id));
        let removed: u64 = replaced.filter_map(|id| self.rows.get(id)).map(|row| row.bytes).sum();
        let added: u64 = plan.puts.iter().map(|(_, row)| row.bytes).sum();
        (self.bytes + added).saturating_sub(removed)
    }

    fn remove(&mut self, id: PolicyId, touched: &mut BTreeSet<String>) {
        if let Some(row) = self.rows.remove(&id) {
            self.bytes -= row.bytes;
            self.names.remove(&row.policy.name);
            self.leave_domain(id, &row.policy.domain, touched);
        }
    }

    fn put(&mut self, id: PolicyId, row: PolicyRow, touched: &mut BTreeSet<String>) {
        let policy = Arc::clone(&row.policy);
        self.next_id = self.next_id.max(id.0);
        self.bytes += row.bytes;
        let comes_back = self.kept.until.remove(&id).is_some();
        if let Some(before) = self.rows.insert(id, row).filter(|_| !comes_back) {
            self.bytes -= before.bytes;
            self.leave_domain(id, &before.policy.domain, touched);
        }
        self.enter_domain(id, &policy);
        touched.insert(policy.domain.clone());
    }

    fn enter_domain(&mut self, id: PolicyId, policy: &Policy) {
        self.names.insert(policy.name.clone(), id);
        self.domains.entry(policy.domain.clone()).or_default().policies.insert(id);
    }

    fn leave_domain(&mut self, id: PolicyId, domain: &str, touched: &mut BTreeSet<String>) {
        touched.insert(domain.to_owned());
        if let Some(entry) = self.domains.get_mut(domain) {
            entry.policies.remove(&id);
        }
    }

    /// Sets the revision of the domains to the table's, and removes domains without policies.
    fn revise(&mut self, domains: &BTreeSet<String>) {
        for name in domains {
            let Some(domain) = self.domains.get_mut(name) else { continue };
            domain.revision = self.revision;
            for id in &domain.policies {
                if let Some(row) = self.rows.get_mut(id) {
                    row.domain_revision = self.revision;
                }
            }
            if domain.policies.is_empty() {
                self.domains.remove(name);
            }
        }
    }

    /// Feeds the whole table to a state hash. Linear in the number of policies, not in their size.
    pub fn hash(&self, hasher: &mut SipHasher13) {
        hasher.write_u64(self.revision);
        hasher.write_u32(self.next_id);
        for (id, row) in &self.rows {
            hasher.write_u32(id.0);
            hasher.write(&row.digest.to_le_bytes());
            hasher.write_u64(row.domain_revision);
        }
        for (id, until) in &self.kept.until {
            hasher.write_u32(id.0);
            hasher.write_u64(until.0);
        }
    }

    /// Records how the last change has edited the limits that the table had `before`.
    pub fn record_edits(&mut self, before: &Self, now: ClusterTime) {
        for (id, row) in self.rows.iter_mut().filter(|(_, row)| row.revision > before.revision) {
            let Some(before) = before.rows.get(id) else { continue };
            let mut edits = before.edits.clone();
            let limits = (before.limits(None).unwrap_or_default(), row.limits(None).unwrap_or_default());
            row.traceable_since = edits.record(limits, row.revision, now).unwrap_or(before.traceable_since);
            row.edits = edits;
        }
    }

    /// Notes when counters get variants. `life_ns` is the longest life of a policy's counters, if its terms vary.
    pub fn inherit_counters(&mut self, at: ClusterTime, life_ns: impl Fn(&PolicyRow) -> Option<u64>) {
        for row in self.rows.values_mut() {
            row.edits.inherited = life_ns(row).map(|life_ns| Inherited { at, life_ns });
        }
    }

    /// [`PolicyRow::edits`] of each row. Snapshots have them from version 4 on.
    pub fn edits(&self) -> Vec<Edits> {
        self.rows.values().map(|row| row.edits.clone()).collect()
    }

    pub fn set_edits(&mut self, edits: Vec<Edits>) {
        self.rows.values_mut().zip(edits).for_each(|(row, edits)| row.edits = edits);
    }

    /// [`PolicyRow::traceable_since`] of each row. Snapshots have it from version 3 on.
    pub fn traceable_since(&self) -> Vec<u64> {
        self.rows.values().map(|row| row.traceable_since).collect()
    }

    /// Sets it for each row. Without a value, only what was charged since the policy's last change is traceable.
    pub fn set_traceable_since(&mut self, revisions: &[u64]) {
        for (at, row) in self.rows.values_mut().enumerate() {
            row.traceable_since = revisions.get(at).copied().unwrap_or(row.revision);
        }
    }

    pub fn to_stored(&self) -> StoredTable {
        let rows = self.rows.iter().map(|(id, row)| StoredPolicy {
            id: *id,
            owner: row.owner,
            revision: row.revision,
            domain_revision: row.domain_revision,
            policy: Arc::clone(&row.policy),
        });
        StoredTable { revision: self.revision, next_id: self.next_id, rows: rows.collect() }
    }

    /// Restores the table from a snapshot. The error says what is inconsistent.
    pub fn from_stored(stored: StoredTable, kept: KeptUntil) -> Result<Self, &'static str> {
        let mut table = Self { revision: stored.revision, next_id: stored.next_id, ..Self::default() };
        if stored.rows.len().saturating_sub(kept.len()).max(kept.len()) > Policy::COUNT_MAX as usize {
            return Err("too many policies");
        }
        for StoredPolicy { id, owner, revision, domain_revision, policy } in stored.rows {
            if id.0 > stored.next_id || table.rows.last_key_value().is_some_and(|(last, _)| *last >= id) {
                return Err("policies out of order");
            }
            if kept.contains_key(&id) {
                table.rows.insert(id, PolicyRow { domain_revision, ..PolicyRow::new(id, owner, revision, policy) });
                continue;
            }
            if table.names.contains_key(&policy.name) {
                return Err("two policies with the same name");
            }
            table.enter_domain(id, &policy);
            if let Some(domain) = table.domains.get_mut(&policy.domain) {
                if domain.policies.len() > 1 && domain.revision != domain_revision {
                    return Err("two revisions for the same domain");
                }
                domain.revision = domain_revision;
            }
            let row = PolicyRow { domain_revision, ..PolicyRow::new(id, owner, revision, policy) };
            table.bytes += row.bytes;
            table.rows.insert(id, row);
        }
        table.kept.until = kept;
        table.index_kept();
        let Kept { until, names, .. } = &table.kept;
        if names.len() != until.len() || names.keys().any(|name| table.names.contains_key(name)) {
            return Err("kept use that has no deleted policy of its own");
        }
        Ok(table)
    }
}

struct PlannedChange {
    puts: Vec<(PolicyId, PolicyRow)>,
    deletes: BTreeSet<PolicyId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredTable {
    revision: u64,
    next_id: u32,
    rows: Vec<StoredPolicy>,
}

#[derive(Serialize, Deserialize)]
struct StoredPolicy {
    id: PolicyId,
    owner: Owner,
    revision: u64,
    domain_revision: u64,
    policy: Arc<Policy>,
}

#[cfg(test)]
mod tests;
