//! What the ledger counts, to show that its checks had something to check.

/// How often each event occurred in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogCounts {
    /// 1 if the hosts' clocks run at different rates.
    pub drifting: u64,
    /// Terms in which an entry was committed.
    pub terms: u64,
    /// Snapshots that replaced the state of a running or starting node.
    pub installed: u64,
    /// Parts that were sent again and got the stored result.
    pub resent: u64,
    pub admissions: u64,
    pub denials: u64,
    /// Policy changes that took effect.
    pub policy_changes: u64,
    /// Requests that had to be matched again because the policies had changed.
    pub rematches: u64,
    /// Members that replaced a member with the same name and a lost disk.
    pub replaced_members: u64,
    /// Members that left.
    pub removed_members: u64,
    /// Registered names of buckets.
    pub names: u64,
    /// Locks that were acquired immediately, and requests that waited for one.
    pub locks: u64,
    pub lock_waits: u64,
    pub slots: u64,
    pub slot_waits: u64,
    pub reservations: u64,
    /// Quota that nodes got in advance, requests that they admitted from it, and requests for which they had to return it.
    pub leases: u64,
    pub leased_requests: u64,
    pub recalled_leases: u64,
    /// Requests that were admitted before, and not charged again.
    pub repeated_requests: u64,
    /// Commands that the reference model has checked.
    pub modelled: u64,
    pub blocks: u64,
    pub waiting_checks: u64,
    pub key_operations: u64,
    /// Offsets of the date, and entries that say that the clocks disagree.
    pub dates: u64,
    pub disagreements: u64,
    /// Requests whose period did not contain the date of their entry.
    pub other_dates: u64,
    pub calendar_leases: u64,
    /// Changes of overrides that took effect, and those of them that belong to an import.
    pub override_changes: u64,
    pub imports: u64,
    /// The most that were expired at the same time.
    pub expired_overrides: u64,
    pub override_leases: u64,
    /// Requests that had to be matched again because overrides had changed.
    pub override_rematches: u64,
    /// Changes and sets of bindings that took effect.
    pub binding_changes: u64,
    /// Staged pieces of policy sets that are too large for one command.
    pub staged_pieces: u64,
    /// Entries so large that only a single command can be the reason.
    pub large_entries: u64,
    /// 1 if the cluster was bootstrapped at an older feature level and upgraded to a newer one.
    pub upgraded: u64,
}
