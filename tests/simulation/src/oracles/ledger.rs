//! Compares every step of every state machine with the other nodes and with the reference implementation.
//!
//! The ledger records each entry when the first node applies it, in the order of the log. A node that applies it later,
//! also after a restart, must find the same entry and reach the same outcomes and the same state.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::binding::BindingOutcome;
use quorate_limits::encoded::{BATCH_BYTES_MAX, BATCH_BYTES_TARGET};
use quorate_limits::feature_level::{ACCOUNTS, BINDINGS, INVOICES, SLIDING_BINS};
use quorate_limits::{
    AccountCommand, Algorithm, Batch, Charge, Command, CounterId, Decision, EncodedOutcomes, Limit, LockOutcome,
    Outcome, Overridden, Owner, Part, PartOutcome, Policy, PolicyChange, PolicyConflict, PolicyId, PolicyOutcome,
    ReservationCommand, ReservationId, Sequence, SessionId, SetId, StagedOutcome, StagingCommand, StateMachine,
};
use quorate_node_replica::probe::Step;
use quorate_node_storage::LogId;

pub use self::counts::LogCounts;
use self::holds::Reserved;
use super::accounts;
use super::date::DateCheck;
use super::leases::{self, LeaseLedger};
use super::locks::LockQueues;
use super::model::ModelCheck;
use super::names::RegisteredNames;
use super::overrides::{IMPORT_DOMAIN, OverrideVersions};
use super::reference;
use super::slots::SlotLedger;
use super::time::ClusterTimeCheck;

mod counts;
mod dates;
mod holds;

/// The largest size of an entry's data before its parts.
const ENTRY_HEAD_BYTES_MAX: usize = 32;
/// The first two bytes of a payload that carries a batch: version and kind.
const PROPOSAL: [u8; 2] = [1, 1];

/// What a counter was charged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The hits of admitted requests.
    pub admitted: u64,
    /// The number of denied requests.
    pub denied: u64,
}

struct AppliedEntry {
    at: LogId,
    payload: bytes::Bytes,
    outcomes: Vec<PartOutcome>,
    state_hash: u128,
}

/// The log as the first node to apply each entry saw it, and the state that follows from it.
#[derive(Default)]
pub struct Ledger {
    entries: Vec<AppliedEntry>,
    /// The highest stamp so far, which is cluster time.
    now: u64,
    /// The stamp of the current entry.
    stamp: u64,
    time: ClusterTimeCheck,
    dates: DateCheck,
    /// The revision at which the overrides were last compared with the model's.
    overrides_revision: u64,
    override_versions: OverrideVersions,
    first_outcomes: BTreeMap<(SessionId, Sequence), EncodedOutcomes>,
    policies: BTreeMap<PolicyId, (Owner, Policy)>,
    /// Deleted policies, and when their `keepUseFor` ends.
    kept: BTreeMap<PolicyId, (Policy, u64)>,
    /// The highest id of any policy so far.
    last_policy: u32,
    /// The staged pieces of policy sets.
    staged: BTreeMap<SetId, BTreeMap<u32, Vec<Policy>>>,
    names: RegisteredNames,
    holds: BTreeMap<ReservationId, Reserved>,
    lock_queues: LockQueues,
    slots: SlotLedger,
    /// The locks, reservations and kept answers in memory.
    in_memory: usize,
    leases: LeaseLedger,
    model: ModelCheck,
    charges: BTreeMap<CounterId, reference::Charges>,
    level: u32,
    tallies: BTreeMap<CounterId, Tally>,
    /// The policy of each counter in `charges`.
    policy_of: BTreeMap<CounterId, PolicyId>,
    members: BTreeSet<u64>,
    leaving: BTreeSet<u64>,
    counts: LogCounts,
}

/// The domain whose share of the counters a scenario fills.
pub const SHARES_DOMAIN: &str = "shares";

/// An error describes the violation.
type CheckResult = Result<(), String>;

fn ensure(condition: bool, violation: impl FnOnce() -> String) -> CheckResult {
    if condition { Ok(()) } else { Err(violation()) }
}

impl Ledger {
    /// What a counter has been charged so far.
    pub fn tally(&self, counter: CounterId) -> Tally {
        self.tallies.get(&counter).copied().unwrap_or_default()
    }

    /// All counters that were ever part of a decision.
    pub fn tallies(&self) -> impl Iterator<Item = (CounterId, Tally)> {
        self.tallies.iter().map(|(counter, tally)| (*counter, *tally))
    }

    /// Cluster time, in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn level(&self) -> u32 {
        self.level
    }

    pub fn leases(&self) -> &LeaseLedger {
        &self.leases
    }

    pub fn dates(&self) -> &DateCheck {
        &self.dates
    }

    pub fn dates_mut(&mut self) -> &mut DateCheck {
        &mut self.dates
    }

    pub fn overrides(&self) -> &OverrideVersions {
        &self.override_versions
    }

    /// Checks what nodes have admitted by themselves, at the end of a run.
    ///
    /// # Errors
    /// They have admitted too much, or too late.
    pub fn check_leases(&self) -> CheckResult {
        self.leases.check(self.time.fastest())
    }

    pub fn counts(&self) -> LogCounts {
        self.counts
    }

    /// Whether the members are exactly these, and none of them is being decommissioned.
    pub fn has_exactly(&self, ids: &BTreeSet<u64>) -> bool {
        self.members == *ids && self.leaving.is_empty()
    }

    pub fn has_member(&self, id: u64) -> bool {
        self.members.contains(&id)
    }

    /// Updates the members after a new entry. An id that has left must never come back.
    fn members(&mut self, state: &StateMachine) -> CheckResult {
        let members: BTreeSet<u64> = state.members().present().keys().copied().collect();
        let removed: BTreeSet<u64> = self.members.difference(&members).copied().collect();
        let added: Vec<u64> = members.difference(&self.members).copied().collect();
        let is_decommissioned = removed.iter().all(|id| self.leaving.contains(id));
        self.counts.removed_members += removed.len() as u64;
        self.counts.replaced_members += u64::from(!is_decommissioned);
        ensure(is_decommissioned || removed.len() == 1, || {
            format!("{removed:?} were removed together without being decommissioned")
        })?;
        ensure(removed.iter().all(|id| state.members().is_removed(*id)), || {
            format!("not all of {removed:?} are recorded as removed")
        })?;
        ensure(!added.iter().any(|id| state.members().is_removed(*id)), || {
            format!("a member of {added:?} was removed before")
        })?;
        if !removed.is_empty() {
            self.node_is_gone();
        }
        self.members = members;
        self.leaving = state.members().leaving().keys().copied().collect();
        Ok(())
    }

    /// The number of entries that at least one node has applied.
    pub fn len(&self) -> u64 {
        self.entries.len() as u64
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Sets the rates of the hosts' clocks, in thousandths, and the true date at the start.
    pub fn set_clocks(&mut self, rates: &[u64], first_date: u64) {
        self.dates = DateCheck::new(first_date, rates);
        self.counts.drifting = u64::from(rates.iter().any(|rate| *rate != rates[0]));
        self.time = ClusterTimeCheck::with_clock_rates(rates);
    }

    /// Checks and records a step. `elapsed_ns` is the true time since the start of the run. Returns the hash of the
    /// state if the step applied a new entry.
    ///
    /// # Errors
    /// If the step violates a guarantee.
    pub fn observe(&mut self, step: &Step<'_>, state: &StateMachine, elapsed_ns: u64) -> Result<Option<u128>, String> {
        match step {
            Step::Stamped(stamp) => {
                self.time.made(stamp.0, elapsed_ns);
                Ok(None)
            }
            Step::Leased { reservation, .. } if self.model.has_lease(*reservation) => Ok(None),
            Step::Leased { reservation, hits } => {
                self.counts.leased_requests += 1;
                let rules = state.rules();
                let revisions = rules.policies().filter(|(.., policy)| policy.domain == leases::DOMAIN);
                let revision = revisions.map(|(_, _, revision, _)| revision).max().unwrap_or(0);
                self.leases.used(*reservation, *hits, revision, elapsed_ns).map(|()| None)
            }
            Step::Installed(at) => self.installed(*at, state).map(|()| None),
            Step::Applied { at, payload, outcomes } => {
                let index = usize::try_from(at.index).unwrap();
                let state_hash = state.state_hash();
                if let Some(entry) = self.entries.get(index) {
                    return compare(entry, *at, payload, outcomes, state_hash).map(|()| None);
                }
                ensure(index == self.entries.len(), || {
                    format!(
                        "entry {at} was applied, but no node has applied the entries from {} on",
                        self.entries.len()
                    )
                })?;
                let term = self.entries.last().map_or(0, |entry| entry.at.term);
                ensure(term <= at.term, || format!("entry {at} follows one of term {term}"))?;
                self.counts.terms += u64::from(term < at.term);
                if term < at.term {
                    self.model.begin_term();
                }
                let (payload, outcomes) = (payload.clone(), outcomes.to_vec());
                if payload.starts_with(&PROPOSAL) {
                    let bytes = payload.len() - PROPOSAL.len();
                    let is_large = bytes > BATCH_BYTES_TARGET + ENTRY_HEAD_BYTES_MAX;
                    self.counts.large_entries += u64::from(is_large);
                    let batch = Batch::decode(&payload[2..]).map_err(|error| error.to_string())?;
                    ensure(bytes <= BATCH_BYTES_MAX && !(is_large && batch.parts.len() > 1), || {
                        format!("entry {at} has {bytes} bytes in {} parts", batch.parts.len())
                    })?;
                    self.batch(at.term, &batch, &outcomes).map_err(|what| format!("entry {at}: {what}"))?;
                }
                self.entries.push(AppliedEntry { at: *at, payload, outcomes, state_hash });
                self.members(state).map_err(|what| format!("entry {at}: {what}"))?;
                ensure(state.now().0 == self.now, || {
                    format!("entry {at}: cluster time went to {} ns instead of {} ns", state.now().0, self.now)
                })?;
                self.check_date_and_overrides(state).map_err(|what| format!("entry {at}: {what}"))?;
                self.in_memory = state.locks() + state.reservations();
                self.lock_queues.check(state).map_err(|what| format!("entry {at}: {what}"))?;
                Ok(Some(state_hash))
            }
        }
    }

    fn installed(&mut self, at: Option<LogId>, state: &StateMachine) -> CheckResult {
        let Some(at) = at else { return Ok(()) };
        self.counts.installed += 1;
        let entry = self.entries.get(usize::try_from(at.index).unwrap());
        let entry = entry.ok_or_else(|| format!("a snapshot reflects entry {at}, which no node has applied"))?;
        ensure(entry.at == at, || format!("a snapshot reflects entry {at}, others have applied {} there", entry.at))?;
        ensure(entry.state_hash == state.state_hash(), || format!("a snapshot at entry {at} contains another state"))
    }

    fn batch(&mut self, term: u64, batch: &Batch, outcomes: &[PartOutcome]) -> CheckResult {
        self.now = self.now.max(batch.stamp.0);
        self.time.entered(term, batch.stamp.0, self.now)?;
        self.leases.stamped(batch.stamp.0, self.time.made_at(batch.stamp.0));
        self.stamp = batch.stamp.0;
        self.model.advance(self.now);
        ensure(batch.parts.len() == outcomes.len(), || {
            "the number of outcomes differs from the number of parts".to_owned()
        })?;
        batch.parts.iter().zip(outcomes).try_for_each(|(part, outcome)| self.part(part, outcome))
    }

    fn part(&mut self, part: &Part, outcome: &PartOutcome) -> CheckResult {
        match (part, outcome) {
            (Part::Bootstrap { policies, .. }, PartOutcome::Done) => {
                if self.policies.is_empty() {
                    self.put(Owner::Builtin, policies);
                }
                Ok(())
            }
            (Part::OpenNumberedSession { .. }, _) => {
                self.node_is_gone();
                Ok(())
            }
            (Part::RaiseFeatureLevel(level), PartOutcome::Done) => {
                self.counts.upgraded += u64::from(self.level < *level && self.level > 0);
                self.level = self.level.max(*level);
                Ok(())
            }
            (Part::SetDate(offset), _) => {
                self.set_date(*offset);
                Ok(())
            }
            (Part::Commands { session, sequence, commands }, PartOutcome::Applied(outcomes)) => {
                let name = (*session, *sequence);
                if let Some(first) = self.first_outcomes.get(&name) {
                    self.counts.resent += 1;
                    return ensure(first == outcomes, || {
                        format!("part {sequence} was sent again and had another outcome")
                    });
                }
                self.first_outcomes.insert(name, outcomes.clone());
                let outcomes = outcomes.to_vec();
                ensure(commands.len() == outcomes.len(), || {
                    "the number of outcomes differs from the number of commands".to_owned()
                })?;
                commands.iter().zip(&outcomes).try_for_each(|(command, outcome)| self.command(command, outcome))
            }
            _ => Ok(()),
        }
    }

    /// Assigns ids to new policies: consecutive ones after the highest id so far, in the order of their names.
    fn put(&mut self, owner: Owner, policies: &[Policy]) {
        let mut policies: Vec<&Policy> = policies.iter().collect();
        policies.sort_by(|a, b| a.name.cmp(&b.name));
        for policy in policies {
            let back = self.kept.extract_if(.., |_, (kept, until)| kept.name == policy.name && *until > self.now);
            self.policies.extend(back.map(|(id, (kept, _))| (id, (owner, kept))));
            let known = self.policies.iter().find(|(_, (_, known))| known.name == policy.name).map(|(id, _)| *id);
            let id = known.unwrap_or_else(|| {
                self.last_policy += 1;
                PolicyId(self.last_policy)
            });
            let Some((_, before)) = self.policies.insert(id, (owner, policy.clone())) else { continue };
            if before.limits != policy.limits {
                self.edit_reserved(id);
            }
            let is_edited = |it: &&Limit| it.algorithm == Algorithm::TokenBucket && !policy.limits.contains(it);
            if let Some(bucket) = before.limits.first().filter(is_edited) {
                let own = self.charges.iter_mut().filter(|(counter, _)| self.policy_of.get(counter) == Some(&id));
                own.for_each(|(_, charges)| charges.edit_bucket(bucket, self.level, self.now));
            }
        }
    }

    fn replace(&mut self, owner: Owner, policies: &[Policy]) {
        let names: BTreeSet<_> = policies.iter().map(|policy| &policy.name).collect();
        self.delete(|its, policy| its == owner && !names.contains(&policy.name));
        self.put(owner, policies);
    }

    fn delete(&mut self, is_deleted: impl Fn(Owner, &Policy) -> bool) {
        for (id, (_, policy)) in self.policies.extract_if(.., |_, (owner, policy)| is_deleted(*owner, policy)) {
            // Accounts outlive their limit, and the policy keeps its id while they do.
            let until = self.model.end_of_use(id).unwrap_or(self.now + policy.keep_use_ns());
            self.kept.insert(id, (policy, until));
        }
    }

    fn staging(&mut self, command: &StagingCommand, outcome: &Outcome) -> CheckResult {
        match (command, outcome) {
            (StagingCommand::Stage { set, piece, policies }, Outcome::Staged(StagedOutcome::Kept)) => {
                self.staged.entry(*set).or_default().insert(*piece, policies.clone());
                self.counts.staged_pieces += 1;
                Ok(())
            }
            (StagingCommand::ReplaceAll { owner, set, pieces }, Outcome::Policies(PolicyOutcome::Applied { .. })) => {
                let staged = self.staged.remove(set).unwrap_or_default();
                ensure(staged.keys().copied().eq(0..*pieces), || {
                    format!("a set took effect without all of its {pieces} pieces")
                })?;
                self.counts.policy_changes += 1;
                self.replace(*owner, &staged.into_values().flatten().collect::<Vec<_>>());
                Ok(())
            }
            // Clients commit only sets of bindings, and check the outcomes themselves.
            (StagingCommand::Commit { prune: false, .. }, Outcome::Policies(outcome)) => {
                self.counts.binding_changes += u64::from(matches!(outcome, PolicyOutcome::Applied { .. }));
                Ok(())
            }
            // A piece of bindings; or one of policies that was too large, or whose space other sets used.
            (StagingCommand::StageBindings { .. }, Outcome::Staged(_))
            | (StagingCommand::Stage { .. }, Outcome::Staged(StagedOutcome::NoRoom { .. })) => Ok(()),
            (
                StagingCommand::ReplaceAll { set, .. },
                Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete)),
            ) => {
                self.staged.remove(set);
                Ok(())
            }
            _ => Err(format!("unexpected outcome of a staging command: {outcome:?}")),
        }
    }

    fn command(&mut self, command: &Command, outcome: &Outcome) -> CheckResult {
        // A simulated old build has the current code, so it would not stop at such a command as a real one does.
        ensure(self.level >= level_of(command), || {
            format!("members at feature level {} cannot read {command:?}", self.level)
        })?;
        self.follow_dates_and_overrides(command, outcome);
        if let Some(checked) = self.model.apply(command, outcome) {
            self.counts.modelled += 1;
            self.counts.key_operations += u64::from(matches!(command, Command::Key(_)));
            return checked;
        }
        match (command, outcome) {
            // The witness checks what clients of accounts are answered. All other costs are settled in the model's domains.
            (Command::Account(_) | Command::Reservation(ReservationCommand::SettleCosts { .. }), _) => Ok(()),
            (Command::Decide { charges, .. }, _) if self.is_in(accounts::DOMAIN, charges) => Ok(()),
            (Command::Reservation(ReservationCommand::Attempt(attempt) | ReservationCommand::Report(attempt)), _)
                if self.is_in(accounts::DOMAIN, &attempt.charges) =>
            {
                Ok(())
            }
            // The witness checks by which limit these are decided.
            (Command::Decide { charges, .. }, Outcome::Decided(_) | Outcome::OverridesChanged { .. })
                if self.is_in(IMPORT_DOMAIN, charges) =>
            {
                Ok(())
            }
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) if self.is_leased(charges) => {
                self.decided_beside_leases(charges, decision)
            }
            (Command::Decide { charges, .. }, Outcome::Recalled(decision)) if self.is_leased(charges) => {
                self.counts.recalled_leases += 1;
                ensure(!decision.admitted, || "an admitted request recalls leases".to_owned())
            }
            (Command::Decide { charges, .. }, Outcome::Decided(decision)) => self.decided(charges, decision),
            (Command::Reset { charges, .. }, Outcome::Reset) if self.is_leased(charges) => {
                let at = self.time.made_at(self.stamp);
                charges.iter().flat_map(|charge| &charge.counters).for_each(|id| self.leases.reset(*id, at));
                Ok(())
            }
            (Command::Reset { charges, .. }, Outcome::Recalled(_)) if self.is_leased(charges) => Ok(()),
            (Command::Reset { charges, .. }, Outcome::Reset) => {
                for (limit, id, _) in self.matched_limits(charges)? {
                    let kept = self.kept(&limit, id);
                    self.charges.entry(id).or_default().reset(&limit, self.level, self.now, kept);
                }
                Ok(())
            }
            (Command::ChangePolicies(change), Outcome::Policies(PolicyOutcome::Applied { .. })) => {
                self.counts.policy_changes += 1;
                match change {
                    PolicyChange::Put(owner, policies) => self.put(*owner, policies),
                    PolicyChange::ReplaceAll(owner, policies) => self.replace(*owner, policies),
                    PolicyChange::Delete(_, names) => self.delete(|_, policy| names.contains(&policy.name)),
                }
                self.model.set_policies(&self.policies)
            }
            (Command::ChangeBindings(_), Outcome::Bindings(outcome)) => {
                self.counts.binding_changes += u64::from(matches!(outcome, BindingOutcome::Applied { .. }));
                Ok(())
            }
            (Command::Staging(command), outcome) => self.staging(command, outcome),
            (Command::ClientName(command), Outcome::ClientName(outcome)) => {
                self.counts.names += u64::from(self.names.apply(command, outcome)?);
                Ok(())
            }
            (Command::Reservation(command), Outcome::Reservation(outcome)) => self.reservation(command, outcome),
            (Command::Lock(command), Outcome::Lock(outcome)) => {
                self.lock_queues.apply(command, self.now);
                self.counts.locks += u64::from(matches!(outcome, LockOutcome::Acquired(_)));
                self.counts.lock_waits += u64::from(*outcome == LockOutcome::Queued);
                Ok(())
            }
            // The script checks who is refused, and its clients report to no witness.
            (Command::Decide { charges, .. }, Outcome::CountersFull(_)) if self.is_in(SHARES_DOMAIN, charges) => Ok(()),
            (_, Outcome::Rematch) => {
                self.counts.rematches += 1;
                Ok(())
            }
            _ => Err(format!("unexpected outcome of a command: {outcome:?}")),
        }
    }

    fn is_leased(&self, charges: &[Charge]) -> bool {
        self.is_in(leases::DOMAIN, charges)
    }

    fn is_in(&self, domain: &str, charges: &[Charge]) -> bool {
        let policy = charges.first().and_then(|charge| self.policies.get(&charge.policy));
        policy.is_some_and(|(_, policy)| policy.domain == domain)
    }

    /// A decision of the cluster, for counters of which nodes may hold leases.
    fn decided_beside_leases(&mut self, charges: &[Charge], decision: &Decision) -> CheckResult {
        let at = self.time.made_at(self.stamp);
        for (limit, counter, hits) in self.matched_limits(charges)?.into_iter().filter(|_| decision.admitted) {
            if self.level >= SLIDING_BINS {
                self.leases.admitted(counter, limit, hits.unsigned_abs(), at);
            } else {
                self.leases.admitted_earlier(counter, limit, hits.unsigned_abs());
            }
        }
        Ok(())
    }

    /// The current limits that a request matches, each with its counter and hits.
    fn matched_limits(&self, charges: &[Charge]) -> Result<Vec<(Limit, CounterId, i64)>, String> {
        let mut matched = Vec::new();
        for charge in charges {
            let (_, policy) =
                self.policies.get(&charge.policy).ok_or("a request matches a policy that does not exist")?;
            ensure(charge.resolved.overridden == Overridden::None, || {
                "a request matches an override that does not exist".to_owned()
            })?;
            ensure(policy.limits.len() == charge.counters.len(), || {
                "the number of counters differs from the number of limits".to_owned()
            })?;
            matched.extend(
                policy.limits.iter().zip(&charge.counters).map(|(limit, id)| (limit.clone(), *id, charge.hits)),
            );
        }
        Ok(matched)
    }

    fn decided(&mut self, charges: &[Charge], decision: &Decision) -> CheckResult {
        let matched = self.matched_limits(charges)?;
        self.policy_of.extend(charges.iter().flat_map(|charge| charge.counters.iter().map(|id| (*id, charge.policy))));
        let left = |ledger: &Self, limit: &Limit, id: &CounterId| {
            let charges = ledger.charges.get(id).cloned().unwrap_or_default();
            charges.remaining(limit, ledger.level, ledger.now)
        };
        let fits = matched.iter().all(|(limit, id, hits)| *hits <= 0 || left(self, limit, id) >= hits.unsigned_abs());
        ensure(fits == decision.admitted, || {
            let left: Vec<u64> = matched.iter().map(|(limit, id, _)| left(self, limit, id)).collect();
            let verdict = if decision.admitted { "admitted" } else { "denied" };
            format!("{verdict} although {left:?} hits were left for {charges:?} at {} ns", self.now)
        })?;
        let (is_witnessed, mut unwitnessed) = (!self.is_in(SHARES_DOMAIN, charges), Tally::default());
        for (limit, id, hits) in &matched {
            let tally = if is_witnessed { self.tallies.entry(*id).or_default() } else { &mut unwitnessed };
            if !decision.admitted {
                tally.denied += 1;
            } else if *hits < 0 {
                let kept = self.kept(limit, *id);
                self.charges.entry(*id).or_default().refund(limit, self.level, (self.now, hits.unsigned_abs()), kept);
            } else if *hits > 0 {
                tally.admitted += hits.unsigned_abs();
                self.charges.entry(*id).or_default().add(limit, self.level, (self.now, *hits));
            }
        }
        self.counts.admissions += u64::from(decision.admitted);
        self.counts.denials += u64::from(!decision.admitted);
        ensure(matched.len() == decision.limits.len(), || {
            "the number of statuses differs from the number of limits".to_owned()
        })?;
        for ((limit, id, _), status) in matched.iter().zip(&decision.limits) {
            let left = left(self, limit, id);
            ensure(left == status.remaining, || {
                format!(
                    "the decision reports {} remaining hits of {} for {id:?} instead of {left}",
                    status.remaining, limit.limit
                )
            })?;
        }
        Ok(())
    }
}

/// The feature level that a command needs, if that is 4 or more.
fn level_of(command: &Command) -> u32 {
    match command {
        Command::ChangeBindings(_) | Command::Staging(StagingCommand::StageBindings { .. }) => BINDINGS,
        _ if needs_invoices(command) => INVOICES,
        _ if needs_accounts(command) => ACCOUNTS,
        _ => 0,
    }
}

/// Whether a command has keys for an account to remember, or is one that came with them.
fn needs_invoices(command: &Command) -> bool {
    let has_terms = |charges: &[Charge]| charges.iter().any(|charge| charge.terms().is_some());
    match command {
        Command::Account(AccountCommand::Adjust(adjust)) => adjust.charge.terms().is_some(),
        Command::Account(
            AccountCommand::AdjustWithNote(..) | AccountCommand::ForgetRetired { .. } | AccountCommand::GiveBack(_),
        )
        | Command::Reservation(ReservationCommand::Report(_)) => true,
        Command::Decide { charges, .. } | Command::Reset { charges, .. } => has_terms(charges),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => has_terms(&attempt.charges),
        _ => false,
    }
}

/// Whether a command has accounts, costs, a report or a priority.
fn needs_accounts(command: &Command) -> bool {
    let spends = |charges: &[Charge]| charges.iter().any(|charge| charge.resolved.spending.is_some());
    match command {
        Command::Account(_) | Command::Reservation(ReservationCommand::SettleCosts { .. }) => true,
        Command::Decide { charges, .. } | Command::Reset { charges, .. } => spends(charges),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => spends(&attempt.charges),
        Command::ChangePolicies(change) => change.feature_level() >= ACCOUNTS,
        Command::ChangeOverrides(change) => change.feature_level() >= ACCOUNTS,
        _ => false,
    }
}

fn compare(entry: &AppliedEntry, at: LogId, payload: &[u8], outcomes: &[PartOutcome], state_hash: u128) -> CheckResult {
    ensure(entry.at == at && entry.payload == payload, || {
        format!("entry {at} was applied where another node had applied {}, or its content differs", entry.at)
    })?;
    ensure(entry.outcomes == outcomes, || format!("entry {at} had other outcomes than on another node"))?;
    ensure(entry.state_hash == state_hash, || format!("entry {at} led to another state than on another node"))
}
