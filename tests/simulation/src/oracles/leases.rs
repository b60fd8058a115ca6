//! Checks policies with leases by the time at which each hit is used: no more than the limit in any span of true time,
//! and no use of a lease after its end.

use std::collections::BTreeMap;

use quorate_limits::{Algorithm, CounterId, Limit, ReservationId};

/// The domain of these policies. Its counters are checked only here.
pub const DOMAIN: &str = "leased";

/// All leases in the log, and all hits that were used, from leases and by decisions of the cluster.
#[derive(Default)]
pub struct LeaseLedger {
    leases: BTreeMap<ReservationId, Lease>,
    used: BTreeMap<CounterId, Used>,
    /// The stamp of each entry, by the last true time at which a leader made it.
    stamps: BTreeMap<u64, u64>,
}

struct Lease {
    counter: CounterId,
    limit: Limit,
    revision: u64,
    hits: u64,
    /// In cluster time.
    end: u64,
    /// The true time and the hits of each use.
    uses: Vec<(u64, u64)>,
    is_returned: bool,
}

struct Used {
    limit: Limit,
    /// Hits that were admitted before sliding windows were exact.
    earlier: u64,
    /// The true time and the hits of each use.
    uses: Vec<(u64, u64)>,
    /// The true times of resets. Nothing counts that was used before.
    resets: Vec<u64>,
}

impl LeaseLedger {
    pub fn stamped(&mut self, stamp: u64, made_at: u64) {
        let latest = self.stamps.entry(made_at).or_default();
        *latest = stamp.max(*latest);
    }

    pub fn taken(
        &mut self,
        id: ReservationId,
        (limit, counter): (Limit, CounterId),
        revision: u64,
        (hits, end): (u64, u64),
    ) {
        let (uses, is_returned) = (Vec::new(), false);
        self.leases.insert(id, Lease { counter, limit, revision, hits, end, uses, is_returned });
    }

    /// A node admits `hits` from a lease at a true time. `revision` is that of the policies it has applied.
    ///
    /// # Errors
    /// The lease does not allow it.
    pub fn used(&mut self, id: ReservationId, hits: u64, revision: u64, at: u64) -> Result<(), String> {
        let lease = self.leases.get_mut(&id).ok_or_else(|| format!("{id:?} is used, but was never taken"))?;
        lease.uses.push((at, hits));
        let used: u64 = lease.uses.iter().map(|(_, hits)| hits).sum();
        if lease.is_returned || used > lease.hits {
            let returned = if lease.is_returned { ", after it was returned" } else { "" };
            return Err(format!("{used} of {} hits of {id:?} are used{returned}", lease.hits));
        }
        if revision > lease.revision {
            return Err(format!("a lease of revision {} is used at revision {revision}", lease.revision));
        }
        let (counter, limit) = (lease.counter, lease.limit.clone());
        self.admitted(counter, limit, hits, at);
        Ok(())
    }

    /// # Errors
    /// Another number of hits was used.
    pub fn returned(&mut self, id: ReservationId, used: u64) -> Result<(), String> {
        let Some(lease) = self.leases.get_mut(&id) else {
            return Err(format!("{id:?} is returned, but was never taken"));
        };
        lease.is_returned = true;
        let really: u64 = lease.uses.iter().map(|(_, hits)| hits).sum();
        if used == really {
            Ok(())
        } else {
            Err(format!("{id:?} is returned with {used} used hits instead of {really}"))
        }
    }

    pub fn admitted(&mut self, counter: CounterId, limit: Limit, hits: u64, at: u64) {
        self.of(counter, limit).uses.push((at, hits));
    }

    /// Hits that were admitted when sliding windows were not exact yet.
    pub fn admitted_earlier(&mut self, counter: CounterId, limit: Limit, hits: u64) {
        self.of(counter, limit).earlier += hits;
    }

    fn of(&mut self, counter: CounterId, limit: Limit) -> &mut Used {
        self.used.entry(counter).or_insert_with(|| Used { limit, earlier: 0, uses: Vec::new(), resets: Vec::new() })
    }

    pub fn reset(&mut self, counter: CounterId, at: u64) {
        if let Some(used) = self.used.get_mut(&counter) {
            used.resets.push(at);
        }
    }

    /// All hits of a counter that were used.
    pub fn total(&self, counter: CounterId) -> u64 {
        self.used.get(&counter).map_or(0, |used| used.earlier + used.uses.iter().map(|(_, hits)| hits).sum::<u64>())
    }

    /// Checks everything that depends on the order of uses and entries. `fastest` is the rate of the fastest clock, in
    /// thousandths.
    ///
    /// # Errors
    /// More than a limit was used, or a lease after its end.
    pub fn check(&self, fastest: u64) -> Result<(), String> {
        // The cluster time after each stamp.
        let mut now = 0;
        let times: BTreeMap<u64, u64> = self
            .stamps
            .iter()
            .map(|(made, stamp)| {
                now = now.max(*stamp);
                (*made, now)
            })
            .collect();
        for (id, lease) in &self.leases {
            for (at, _) in &lease.uses {
                let now = times.range(..at).next_back().map_or(0, |(_, now)| *now);
                if now >= lease.end {
                    let late = now - lease.end;
                    return Err(format!("{id:?} for a {:?} is used at {at} ns, {late} ns late", lease.limit.algorithm));
                }
            }
        }
        self.used.values().try_for_each(|used| used.check(fastest))
    }
}

impl Used {
    fn check(&self, fastest: u64) -> Result<(), String> {
        let mut uses = self.uses.clone();
        uses.sort_unstable();
        let Limit { algorithm, limit, window_ns, burst, .. } = self.limit;
        // The longest cluster time that may pass between two true times.
        let span = |from: u64, to: u64| u128::from(to - from) * u128::from(fastest) / 1000;
        for (first, (from, _)) in uses.iter().enumerate() {
            let mut sum = 0;
            for (to, hits) in &uses[first..] {
                if self.resets.iter().any(|reset| (from..=to).contains(&reset)) {
                    break;
                }
                let span = span(*from, *to);
                sum += hits;
                let allowed = match algorithm {
                    Algorithm::SlidingWindow if span >= u128::from(window_ns) => break,
                    Algorithm::TokenBucket => {
                        let refilled = (span * u128::from(limit)).div_ceil(u128::from(window_ns));
                        burst + u64::try_from(refilled).unwrap()
                    }
                    // Its windows end by cluster time. The oracle for leases knows when.
                    Algorithm::FixedWindow if window_ns < 60_000_000_000 => break,
                    Algorithm::FixedWindow if self.resets.is_empty() => limit.saturating_sub(self.earlier),
                    _ => limit,
                };
                if sum > allowed {
                    return Err(format!("a {algorithm:?} of {limit} hits admitted {sum} in {span} ns, up to {to} ns"));
                }
            }
        }
        Ok(())
    }
}

/// What clients know from their responses.
#[derive(Default)]
pub struct ObservedLeases {
    /// The highest revision of an acknowledged change of these policies.
    pub revision: u64,
    admitted: BTreeMap<CounterId, u64>,
}

impl ObservedLeases {
    /// A client got a response to a request that it sent when `baseline` was the highest known revision.
    ///
    /// # Errors
    /// It was decided by older policies, or its hits are not known to be used.
    pub fn decided(
        &mut self,
        ledger: &LeaseLedger,
        counter: CounterId,
        admitted: u64,
        (revision, baseline): (u64, u64),
    ) -> Result<(), String> {
        if revision < baseline {
            return Err(format!("decided by revision {revision} after the change to {baseline} was acknowledged"));
        }
        let observed = self.admitted.entry(counter).or_default();
        *observed += admitted;
        let known = ledger.total(counter);
        if *observed > known {
            Err(format!("clients know of {observed} admitted hits, but only {known} were used"))
        } else {
            Ok(())
        }
    }
}
