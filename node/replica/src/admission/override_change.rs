//! Changes overrides: with one command, or for a large change in small pieces that leave room for decisions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::CLIENT_QUOTAS;
use quorate_limits::leases::LEASE_NS_MAX;
use quorate_limits::{
    Command, EncodedCommands, OverrideChange, OverrideFilter, OverrideOutcome, OverrideRefusal, Owner, QuotaOverride,
    Rules,
};
use quorate_node_platform::{Instant, Platform, long_work};

use super::known_denials::FORGOTTEN;
use super::{Limiter, REQUEST_BYTES_MAX, Unavailable, UnavailableReason};

/// A change of at most so many overrides, and [`REQUEST_BYTES_MAX`], takes effect as a whole.
const WHOLE_MAX: usize = 100;
/// A larger one is sent in pieces of at most this size. No decision is applied during a piece, which takes about a millisecond.
const PIECE_MAX: usize = 64;
const PIECE_BYTES_MAX: usize = 16 << 10;

impl<P: Platform> Limiter<P> {
    /// Changes overrides, and waits until no node decides by the earlier ones. A large change is checked as a whole first, so it
    /// ends halfway only after a failure or a concurrent write. `deadline` is for each of its pieces.
    ///
    /// # Errors
    /// When it is unknown whether the change, or how much of it, took effect. The same change again completes it.
    pub async fn change_overrides(
        &self,
        change: OverrideChange,
        deadline: Duration,
    ) -> Result<OverrideOutcome, Unavailable> {
        let rules = self.current_rules(deadline).await?;
        Ok(self.write_overrides(&rules, change, deadline).await?)
    }

    /// Writes those of an owner's overrides that differ. With `prune`, deletes its others.
    ///
    /// # Errors
    /// As [`change_overrides`](Self::change_overrides).
    pub async fn replace_overrides(
        &self,
        owner: Owner,
        wanted: Vec<QuotaOverride>,
        prune: bool,
        deadline: Duration,
    ) -> Result<OverrideOutcome, Unavailable> {
        let rules = self.current_rules(deadline).await?;
        let change = long_work(|| differences(&rules, owner, wanted, prune));
        if change.is_empty() {
            return Ok(OverrideOutcome::Applied { revision: rules.overrides().revision() });
        }
        Ok(self.write_overrides(&rules, change, deadline).await?)
    }

    /// The change that [`replace_overrides`](Self::replace_overrides) would make, or the refusal that it would get.
    ///
    /// # Errors
    /// When the overrides in force are not known within `deadline`, or a member runs an older release.
    pub async fn plan_overrides(
        &self,
        owner: Owner,
        wanted: Vec<QuotaOverride>,
        prune: bool,
        deadline: Duration,
    ) -> Result<Result<OverrideChange, OverrideRefusal>, Unavailable> {
        let rules = self.current_rules(deadline).await?;
        let change = long_work(|| differences(&rules, owner, wanted, prune));
        Ok(long_work(|| self.check_overrides(&rules, &change)).map(|()| change))
    }

    fn check_overrides(&self, rules: &Rules, change: &OverrideChange) -> Result<(), OverrideRefusal> {
        match rules.evaluate_overrides(change, self.consensus.clock().now()) {
            OverrideOutcome::Applied { .. } => Ok(()),
            OverrideOutcome::Refused(refusal) => Err(refusal),
        }
    }

    /// Rules that contain every change that was acknowledged before, of a cluster that has overrides.
    pub(super) async fn current_rules(&self, deadline: Duration) -> Result<Arc<Rules>, UnavailableReason> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(CLIENT_QUOTAS).await {
            return Err(UnavailableReason::OlderMembers);
        }
        self.confirmed_rules(P::now() + deadline).await
    }

    /// Rules that contain every change that was acknowledged before.
    pub(super) async fn confirmed_rules(&self, until: Instant<P>) -> Result<Arc<Rules>, UnavailableReason> {
        let read = self.courier.read(&EncodedCommands::default(), until).await;
        let (_, index) = read.map_err(|_| UnavailableReason::Deadline)?;
        let applied = P::timeout(until.saturating_duration_since(P::now()), self.consensus.applied(index)).await;
        applied.map(|()| self.consensus.state().rules()).ok_or(UnavailableReason::Deadline)
    }

    pub(super) async fn write_overrides(
        &self,
        rules: &Rules,
        change: OverrideChange,
        deadline: Duration,
    ) -> Result<OverrideOutcome, UnavailableReason> {
        if !self.reaches(change.feature_level()).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let is_leased = long_work(|| concerns_leases(rules, &change));
        #[cfg(feature = "testing")]
        let is_leased = is_leased && !crate::bugs::active(crate::bugs::Bug::OverrideAnsweredEarly);
        let pieces = match long_work(|| self.pieces(rules, change)) {
            Ok(pieces) => pieces,
            Err(refused) => return Ok(OverrideOutcome::Refused(refused)),
        };
        let mut revision = rules.overrides().revision();
        for (written, piece) in pieces.into_iter().enumerate() {
            let command = Command::ChangeOverrides(piece);
            let outcome = self.one(&self.commits, "to change overrides", command, P::now() + deadline).await;
            // Some reasons say that nothing was changed.
            let is_true = |reason: UnavailableReason| written == 0 || reason.may_have_taken_effect();
            match outcome.map_err(|reason| if is_true(reason) { reason } else { UnavailableReason::Interrupted })? {
                OverrideOutcome::Applied { revision: applied } => revision = applied,
                refused @ OverrideOutcome::Refused(_) => return Ok(refused),
            }
        }
        self.older_overrides_end(revision, is_leased, deadline).await;
        Ok(OverrideOutcome::Applied { revision })
    }

    /// Waits until no node decides by overrides from before this revision.
    pub(super) async fn older_overrides_end(&self, revision: u64, is_leased: bool, deadline: Duration) {
        let forgotten = P::now() + if is_leased { Duration::from_nanos(LEASE_NS_MAX) } else { FORGOTTEN };
        P::timeout(deadline, self.rules_with_overrides(revision)).await;
        let left = forgotten.saturating_duration_since(P::now());
        // A change that keeps an override's id does not end this node's own leases either.
        if is_leased {
            P::sleep(left).await;
        } else {
            self.others_forget(left).await;
        }
    }

    /// The commands for a change. The error is the refusal that it would get as a whole.
    fn pieces(&self, rules: &Rules, change: OverrideChange) -> Result<Vec<OverrideChange>, OverrideRefusal> {
        let bytes = || change.put.iter().map(QuotaOverride::encoded_bytes).sum::<usize>();
        if change.put.len() + change.delete.len() <= WHOLE_MAX && bytes() <= REQUEST_BYTES_MAX {
            return Ok(vec![change]);
        }
        self.check_overrides(rules, &change).map(|()| split(change))
    }

    /// Waits until this node has applied a revision of the overrides.
    pub(super) async fn rules_with_overrides(&self, revision: u64) -> Arc<Rules> {
        let state = self.consensus.state();
        let mut rules = state.rules();
        while rules.overrides().revision() < revision {
            rules = state.rules_other_than(&rules).await;
        }
        rules
    }
}

fn differences(rules: &Rules, owner: Owner, mut wanted: Vec<QuotaOverride>, prune: bool) -> OverrideChange {
    let table = rules.overrides();
    let names = wanted.iter().map(|it| &it.name).collect::<BTreeSet<_>>();
    let own = prune.then(|| table.list(&OverrideFilter { owner: Some(owner), ..OverrideFilter::default() }));
    let delete = own.into_iter().flatten().map(|it| it.definition.name).filter(|it| !names.contains(it)).collect();
    wanted.retain(|it| table.find(&it.name).is_none_or(|stored| stored.owner != owner || stored.definition != *it));
    OverrideChange { owner, put: wanted, delete }
}

/// Whether nodes may hold leases by the overrides before a change.
pub(super) fn concerns_leases(rules: &Rules, change: &OverrideChange) -> bool {
    let is_leased = |it: &QuotaOverride| rules.find(&it.policy_name()).is_some_and(|(.., policy)| policy.is_leased());
    let names = change.delete.iter().chain(change.put.iter().map(|it| &it.name));
    rules.has_leases()
        && (change.put.iter().any(is_leased)
            || names.filter_map(|name| rules.overrides().find(name)).any(|stored| is_leased(&stored.definition)))
}

/// Deletions come first, as in a single command, because they make room.
fn split(OverrideChange { owner, put, delete }: OverrideChange) -> Vec<OverrideChange> {
    let piece = |put, delete| OverrideChange { owner, put, delete };
    let mut pieces: Vec<_> = delete.chunks(PIECE_MAX).map(|names| piece(Vec::new(), names.to_vec())).collect();
    let mut bytes = PIECE_BYTES_MAX;
    for definition in put {
        let size = definition.encoded_bytes();
        if let Some(last) =
            pieces.last_mut().filter(|last| bytes + size <= PIECE_BYTES_MAX && last.put.len() < PIECE_MAX)
        {
            last.put.push(definition);
        } else {
            bytes = 0;
            pieces.push(piece(vec![definition], Vec::new()));
        }
        bytes += size;
    }
    pieces
}
