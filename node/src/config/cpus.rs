//! The CPUs that this process may use, and how many client threads follow from them; see
//! docs/decisions/0022-clients-have-their-own-threads.md.

use std::{fmt, thread};

use quorate_node_platform::os::os;

/// The most client threads without a CPU quota. Others may use the cores too, so their number says little.
const THREADS_WITHOUT_QUOTA_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cpus {
    /// The cgroup's CPU quota, rounded down but at least 1. It is below the number of cores.
    Quota(usize),
    /// The cores in the process's affinity mask.
    Cores(usize),
}

impl Cpus {
    pub(super) fn find() -> Self {
        // The smaller of affinity and quota (cgroup v1 or v2). It does not report which of them that is.
        let available = thread::available_parallelism().map_or(1, usize::from);
        Self::of(available, os().allowed_cores())
    }

    fn of(available: usize, allowed_cores: Option<usize>) -> Self {
        if Some(available) < allowed_cores { Self::Quota(available) } else { Self::Cores(available) }
    }
}

/// What determines the number of client threads. It is displayed as the reason for that number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThreadCount {
    Set { variable: &'static str, threads: usize },
    Derived(Cpus),
}

impl ThreadCount {
    /// At least 1.
    pub fn get(self) -> usize {
        // Consensus gets one CPU.
        let rest = |cpus: usize| cpus.saturating_sub(1).max(1);
        match self {
            Self::Set { threads, .. } => threads,
            Self::Derived(Cpus::Quota(cpus)) => rest(cpus),
            Self::Derived(Cpus::Cores(cores)) => rest(cores).min(THREADS_WITHOUT_QUOTA_MAX),
        }
    }
}

impl fmt::Display for ThreadCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set { variable, .. } => write!(f, "{variable} is set"),
            Self::Derived(Cpus::Quota(cpus)) => {
                write!(f, "the CPU quota is below {}, and consensus gets one CPU", cpus + 1)
            }
            Self::Derived(Cpus::Cores(cores)) if cores.saturating_sub(1) > THREADS_WITHOUT_QUOTA_MAX => {
                write!(f, "no CPU quota is below the {cores} cores, which may be shared; set CLIENT_THREADS for more")
            }
            Self::Derived(Cpus::Cores(cores)) => {
                write!(f, "the number of available cores is {cores}, and consensus gets one")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_cpus_than_allowed_cores_mean_a_quota() {
        assert_eq!(Cpus::of(64, Some(64)), Cpus::Cores(64));
        assert_eq!(Cpus::of(8, Some(64)), Cpus::Quota(8));
        assert_eq!(Cpus::of(8, None), Cpus::Cores(8));
    }

    #[test]
    fn threads_leave_a_cpu_to_consensus_and_are_few_without_a_quota() {
        let threads = |cpus| ThreadCount::Derived(cpus).get();
        assert_eq!([1, 2, 3, 5, 6, 64].map(Cpus::Quota).map(threads), [1, 1, 2, 4, 5, 63]);
        assert_eq!([1, 2, 3, 5, 6, 64].map(Cpus::Cores).map(threads), [1, 1, 2, 4, 4, 4]);
    }
}
