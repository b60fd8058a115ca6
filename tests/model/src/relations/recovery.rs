//! Follows what clients believe that they hold, in real time, while their cluster is lost and restored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_limits::{Algorithm, DATE_ERROR_NS, Request, Total};

use super::Difference;
use super::answer::Quota;
use super::cluster::{Cluster, request_of};
use super::comparison::other_statement;
use super::step::{Line, Name, Step};
use super::story::{Asking, Span};
use crate::SECOND;
use crate::generator::{CLIENTS, PLANS};

/// The key of requests for the slots whose holders are counted.
pub const JOB: &str = "job";
pub const SLOTS: u32 = 2;

struct Grant {
    /// A lock, or the slots.
    of: Arc<str>,
    permits: u32,
    owner: Option<Arc<str>>,
    /// The end of the time that its client was last promised.
    until: u64,
    is_released: bool,
    /// When it ends in a restored cluster that does not know of the release.
    lingers_until: u64,
}

struct Clients {
    cluster: Cluster,
    /// Real time, which goes on while a backup ages.
    now: u64,
    grants: BTreeMap<Name, Grant>,
    /// The reservations that hold a slot and also charge an account.
    billed_slots: BTreeSet<Name>,
    backup: Option<(Cluster, u64)>,
}

pub fn difference(history: &[Line], level: u32) -> Option<Difference> {
    let mut clients = Clients {
        cluster: Cluster::new(level),
        now: 0,
        grants: BTreeMap::new(),
        billed_slots: BTreeSet::new(),
        backup: None,
    };
    history.iter().enumerate().find_map(|(line, Line { step, .. })| {
        let text = clients.perform(step).or_else(|| clients.excess()).or_else(|| clients.revived())?;
        Some(Difference { line, text })
    })
}

fn is_slot(quota: &Quota) -> bool {
    quota.algorithm == Algorithm::Concurrency
}

fn is_account(quota: &Quota) -> bool {
    matches!(quota.state.total, Total::OfAccount { .. })
}

impl Clients {
    fn perform(&mut self, step: &Step) -> Option<String> {
        match step {
            Step::Backup => self.backup = Some((self.cluster.copy(), self.now)),
            Step::Restore { clock_error_ns } => return self.restore(*clock_error_ns),
            // Who has released a grant does not renew it.
            Step::Renew { name, .. } if self.grants.get(name).is_some_and(|grant| grant.is_released) => {}
            _ => {
                let answer = self.cluster.perform(step);
                if let Step::Reserve { name, .. } = step
                    && answer.limits.iter().any(is_slot)
                    && answer.limits.iter().any(is_account)
                {
                    self.billed_slots.insert(*name);
                }
                self.follow(step, answer.granted_ns.filter(|left_ns| *left_ns > 0));
            }
        }
        None
    }

    fn follow(&mut self, step: &Step, granted_ns: Option<u64>) {
        let now = self.now;
        let grant = |of: &str, permits, owner| {
            let until = now + granted_ns?;
            Some(Grant { of: of.into(), permits, owner, until, is_released: false, lingers_until: 0 })
        };
        match step {
            Step::Wait(span_ns) => self.now += span_ns,
            Step::Reserve { name, request, owner, .. } if self.takes_slots(request) => {
                self.grants.extend(grant("the slots", SLOTS, owner.clone()).map(|grant| (*name, grant)));
            }
            Step::Lock { name, lock, permits, owner, .. } => {
                self.grants.extend(grant(lock, *permits, Some(Arc::clone(owner))).map(|grant| (*name, grant)));
            }
            Step::Renew { name, .. } if let Some(grant) = self.grants.get_mut(name) => {
                grant.until = now + granted_ns.unwrap_or(0);
            }
            Step::Release(name) | Step::Settle { name, .. } if let Some(grant) = self.grants.get_mut(name) => {
                grant.is_released = true;
            }
            Step::RenewOwner { owner, .. } => {
                for (name, grant) in self.grants.iter_mut().filter(|(_, grant)| grant.owner.as_ref() == Some(owner)) {
                    grant.until = now + self.cluster.left_ns(*name).unwrap_or(0);
                }
            }
            _ => {}
        }
    }

    fn restore(&mut self, clock_error_ns: i64) -> Option<String> {
        let (backup, taken_at) = self.backup.as_ref()?;
        // Steps take no time here, but no real cluster grants a lock, fails and is restored in no time.
        self.now += SECOND;
        let age_ns = self.now - taken_at;
        self.cluster = self.cluster.restored_from(backup, age_ns, clock_error_ns);
        for (name, grant) in &mut self.grants {
            grant.lingers_until = self.now + self.cluster.left_ns(*name).unwrap_or(0);
        }
        // A holder with time to spare survives a restore with right clocks.
        let has_time = |name: &&Name| backup.left_ns(**name).is_some_and(|left_ns| left_ns > age_ns + DATE_ERROR_NS);
        let mut kept = self.grants.keys().filter(has_time).filter(|name| self.cluster.has_same_proof(backup, **name));
        if let Some(name) = kept.find(|name| clock_error_ns == 0 && self.cluster.left_ns(**name).is_none()) {
            return Some(format!("#{name} is lost, although its time has not ended"));
        }
        // The second run: the cluster of the backup was only switched off for that time.
        let mut resumed = backup.copy();
        resumed.perform(&Step::MoveDate(age_ns.cast_signed()));
        // A restore raises the feature level, as an upgrade does.
        if resumed.machine.feature_level() != self.cluster.machine.feature_level() {
            return None;
        }
        // A restore ends a reservation whose slot may have passed to another holder. Its accounts then follow `onExpiry` at once.
        let is_ended = |name: &Name| backup.left_ns(*name).is_some() && self.cluster.left_ns(*name).is_none();
        let keeps_accounts = !self.billed_slots.iter().any(is_ended);
        if keeps_accounts && let Some(text) = other_statement(&resumed, &self.cluster) {
            return Some(text);
        }
        CLIENTS.iter().flat_map(|client| PLANS.map(|plan| request_of(client, plan, 0))).find_map(|read| {
            let [expected, answer] = [&resumed, &self.cluster].map(|cluster| {
                let mut answer = cluster.read(&read);
                // Slots pause after a restore, and the leases of the old nodes are gone. Both only change the verdict.
                answer.limits.retain(|quota| !is_slot(quota) && (keeps_accounts || !is_account(quota)));
                answer.verdict = "use".to_owned();
                answer
            });
            (expected != answer).then(|| {
                format!(
                    "then a check of {} differs\n  in the backup: {expected}\n  restored:      {answer}",
                    Asking(&read)
                )
            })
        })
    }

    fn excess(&self) -> Option<String> {
        let held = || self.grants.iter().filter(|(_, grant)| !grant.is_released && grant.until > self.now);
        held().find_map(|(_, grant)| {
            let holders: Vec<_> = held().filter(|(_, other)| other.of == grant.of).map(|(name, _)| name).collect();
            (holders.len() > grant.permits as usize)
                .then(|| format!("{holders:?} all hold {}, which has {} permits", grant.of, grant.permits))
        })
    }

    fn revived(&self) -> Option<String> {
        self.grants.iter().filter(|(_, grant)| grant.is_released).find_map(|(name, grant)| {
            let excess_ns = (self.now + self.cluster.left_ns(*name)?).saturating_sub(grant.lingers_until);
            (excess_ns > 0).then(|| format!("#{name} was released, and now lasts {} beyond its ttl", Span(excess_ns)))
        })
    }

    /// A shrunk history may lack the policy.
    fn takes_slots(&self, request: &Request) -> bool {
        request.descriptors[0].value(JOB).is_some() && !self.cluster.read(request).limits.is_empty()
    }
}
