//! Compares plain decisions with the reference implementation of the counters.

use quorate_limits::feature_level::SLIDING_BINS;
use quorate_limits::{Charge, CounterId, Decision, Limit, Overridden};

use super::{CheckResult, Ledger, SHARES_DOMAIN, Tally, ensure};
use crate::oracles::leases;

impl Ledger {
    pub(super) fn is_leased(&self, charges: &[Charge]) -> bool {
        self.is_in(leases::DOMAIN, charges)
    }

    pub(super) fn is_in(&self, domain: &str, charges: &[Charge]) -> bool {
        let policy = charges.first().and_then(|charge| self.policies.get(&charge.policy));
        policy.is_some_and(|(_, policy)| policy.domain == domain)
    }

    /// A decision of the cluster, for counters of which nodes may hold leases.
    pub(super) fn decided_beside_leases(&mut self, charges: &[Charge], decision: &Decision) -> CheckResult {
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
    pub(super) fn matched_limits(&self, charges: &[Charge]) -> Result<Vec<(Limit, CounterId, i64)>, String> {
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

    pub(super) fn decided(&mut self, charges: &[Charge], decision: &Decision) -> CheckResult {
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
