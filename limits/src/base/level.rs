//! The rules of apply that depend on the cluster's feature level. All members apply the same log, so a rule must change
//! for all of them at the same entry: the one that raises the level. The leader writes it only when every member
//! supports the level.

/// The process that opens a session numbers it ([`crate::Part::OpenNumberedSession`]), and snapshots have version 2.
pub const NUMBERED_SESSIONS: u32 = 2;

/// Policy sets may be sent in pieces ([`crate::Command::Staging`]), and the size of all policies is bounded
/// ([`crate::Policy::TABLE_BYTES_MAX`]).
pub const STAGED_POLICIES: u32 = 2;

/// Each limit state in a decision is that after the whole request. Below this level it is that after the charges up to
/// its own.
pub const LIMIT_STATES_AFTER_REQUEST: u32 = 2;

/// Sliding windows count hits in up to 129 bins. Below this level they count in two windows, which is less exact.
pub const SLIDING_BINS: u32 = 2;

/// Locks and reservations ([`crate::Command::Lock`], [`crate::Command::Reservation`]).
pub const RESERVATIONS: u32 = 2;

/// Stored use changes only by charges, refunds and time, whichever options are combined; a renewal has a constant cost; and
/// only what is in force counts against a bound. Snapshots have version 3. What differs below this level is in the modules
/// named `legacy`.
pub const EXACT_COMBINATIONS: u32 = 3;

/// The maximum number of counters can change ([`crate::Command::SetCountersMax`]), and shares of it depend on what others
/// leave free.
pub const ELASTIC_SHARES: u32 = 3;

/// The state records what a [restore](crate::StateMachine::restore) needs, and what it has left.
pub const RESTORES: u32 = 3;

/// Overrides as objects ([`crate::Command::ChangeOverrides`]), exemptions, the date ([`crate::Part::SetDate`]) and calendar
/// windows, further conditions, and addresses that are counted by network.
pub const CLIENT_QUOTAS: u32 = 3;

/// Counters that the caller defines ([`crate::Command::Key`]).
pub const KEYSPACES: u32 = 3;

/// The highest level that this release can apply.
pub const LATEST: u32 = EXACT_COMBINATIONS;
