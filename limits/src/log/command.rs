//! The content of the log: batches of parts, which contain commands.

use std::hash::Hasher;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use smallvec::SmallVec;

use crate::base::settings::Settings;
use crate::base::small_vec;
use crate::base::time::ClusterTime;
use crate::client_names::ClientNameCommand;
use crate::locks::LockCommand;
use crate::log::accounts::AccountCommand;
use crate::log::bindings::BindingChange;
pub use crate::log::charge::Charge;
pub use crate::log::counter_id::CounterId;
use crate::log::keys::KeyCommand;
use crate::log::nonce::{Nonce, SentNonce};
use crate::log::overrides::OverrideChange;
use crate::policy::costs::Costs;
use crate::policy::staging::StagingCommand;
use crate::policy::{Owner, Policy, PolicyName};

/// One run of a node's process. A disk counts its starts, and each start generates a random name. So a disk that was
/// copied, or restored to an earlier state, is detected: it starts under a number that was already used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The number of this start of the disk, from 1. It is on the disk before anything is sent.
    pub boot: u64,
    /// A random number, generated at the start.
    pub name: u64,
}

impl Run {
    /// Whether this run started from an older state of the disk than `latest`, a known run of the same node: it is an
    /// earlier start, or a second start with the same number.
    pub fn is_older_than(self, latest: Self) -> bool {
        self.boot < latest.boot || (self.boot == latest.boot && self.name != latest.name)
    }
}

/// Identifies a session, within which a node numbers its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(pub u64);

impl SessionId {
    /// The id of a [numbered session](Part::OpenNumberedSession). It is a hash, so two ids are as unlikely to collide
    /// as random ones.
    pub fn of(node: u64, run: Run, number: u64) -> Self {
        let mut hasher = SipHasher13::new();
        for word in [node, run.boot, run.name, number] {
            hasher.write_u64(word);
        }
        Self(hasher.finish())
    }
}

/// The number of a part within its session, counted up from 1 by the node that sends it.
pub type Sequence = u64;

/// One log entry: parts from one or more nodes, with one stamp of cluster time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The leader's cluster time when it closed the batch.
    pub stamp: ClusterTime,
    /// Applied in order. Empty in a tick, which only advances time.
    pub parts: Vec<Part>,
}

/// The content that one node adds to a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// Opens a session under a random id and ends any earlier session of the node. Refused when `run` is
    /// [older](Run::is_older_than) than the latest known run. From
    /// [`NUMBERED_SESSIONS`](crate::base::level::NUMBERED_SESSIONS) on it opens nothing, because a late copy could
    /// reopen a session that has ended and whose results are forgotten.
    OpenSession { node: u64, run: Run, session: SessionId },
    /// Commands that are applied once, however often the part is sent.
    Commands {
        session: SessionId,
        sequence: Sequence,
        /// Applied in order. Shared, because the sender keeps the part until it is answered, to send it again.
        commands: Arc<Vec<Command>>,
    },
    /// Bootstraps the cluster with its settings and first policies, which [`Owner::Builtin`] owns. Only the first one
    /// has an effect. Until then the outcome of every decision is a rematch.
    Bootstrap { settings: Settings, policies: Vec<Policy> },
    /// Raises the feature level of the whole cluster; a lower or equal one changes nothing.
    RaiseFeatureLevel(u32),
    /// Decommissions a member, which the leader's autopilot then removes. Repeating it changes nothing.
    Decommission { node: u64 },
    /// Opens the session [`SessionId::of`] these three, and ends any earlier session of the node. Refused when `run` is
    /// older than the latest known run, and when this run has already used `number` or a higher one. Needs
    /// [`NUMBERED_SESSIONS`](crate::base::level::NUMBERED_SESSIONS).
    OpenNumberedSession {
        node: u64,
        run: Run,
        /// Increased by the process for each session that it requests.
        number: u64,
    },
    /// The leader has heard the wall clocks of a majority of the voters. Contains the date minus cluster time in nanoseconds,
    /// or `None` if they disagree: the date then stays. Needs [`CLIENT_QUOTAS`](crate::base::level::CLIENT_QUOTAS).
    SetDate(Option<i64>),
    /// Like [`Self::Decommission`], for a member whose place another node will take. Needs
    /// [`EVERYDAY`](crate::base::level::EVERYDAY).
    ReplaceMember { node: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Evaluate all charges, then charge either all or none.
    Decide {
        /// The revision of the domain's policies against which the charges were matched; the whole table's if there are
        /// none.
        revision: u64,
        /// What to charge; empty when no policy applies.
        #[serde(with = "small_vec")]
        charges: SmallVec<Charge, 1>,
    },
    Reset {
        /// As in `Decide`.
        revision: u64,
        /// As in `Decide`; hits are ignored.
        #[serde(with = "small_vec")]
        charges: SmallVec<Charge, 1>,
    },
    ChangePolicies(PolicyChange),
    ClientName(ClientNameCommand),
    /// Replace an owner's policies with a set that is too large for one command. Needs
    /// [`STAGED_POLICIES`](crate::base::level::STAGED_POLICIES).
    Staging(StagingCommand),
    /// Needs [`RESERVATIONS`](crate::base::level::RESERVATIONS), like the next.
    Lock(LockCommand),
    Reservation(ReservationCommand),
    /// Changes [`Settings::counters_max`]. A lower number evicts nothing. Needs
    /// [`ELASTIC_SHARES`](crate::base::level::ELASTIC_SHARES).
    SetCountersMax(u64),
    /// Needs [`CLIENT_QUOTAS`](crate::base::level::CLIENT_QUOTAS).
    ChangeOverrides(OverrideChange),
    /// Needs [`KEYSPACES`](crate::base::level::KEYSPACES).
    Key(KeyCommand),
    /// Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).
    Account(AccountCommand),
    /// Needs [`BINDINGS`](crate::base::level::BINDINGS).
    ChangeBindings(BindingChange),
}

/// The id of a reservation: random, made by the node that received the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReservationId(pub u128);

/// Identifies a request among its repetitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestKey {
    /// A keyed hash of the sender, the domain and the id that the sender has chosen.
    pub id: u128,
    /// A hash of the request. The id must not be used for another one.
    pub fingerprint: u128,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservationCommand {
    Attempt(Box<Attempt>),
    /// Replaces the reserved hits by those that were used.
    Settle {
        reservation: ReservationId,
        hits: u64,
    },
    Renew {
        reservation: ReservationId,
        ttl_ns: u64,
    },
    /// Ends a reservation. Its charges stay.
    Release(ReservationId),
    /// The client of this reservation has gone. It no longer waits, and if it has got the reservation meanwhile, that is
    /// settled with 0 hits.
    GiveUp {
        reservation: ReservationId,
        /// The id of its [`RequestKey`], or else of the reservation.
        place: u128,
    },
    /// Changes nothing.
    Find(ReservationId),
    /// See [`leases`](crate::policy::leases).
    Lease(Box<Lease>),
    /// Ends a lease of which so many hits were used. Its node uses it no longer.
    ReturnLease {
        reservation: ReservationId,
        used: u64,
    },
    /// Like `Settle`. What it does not name stays as it was reserved. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).
    SettleCosts {
        reservation: ReservationId,
        hits: Option<u64>,
        costs: Costs,
    },
    /// A report with a key. It is not partial, and has no reservation and no owner. Needs
    /// [`INVOICES`](crate::base::level::INVOICES).
    Report(Box<Attempt>),
    /// The attempt of a request with `wait`, also its last one. Its denial starts no block. Needs
    /// [`EVERYDAY`](crate::base::level::EVERYDAY).
    WaitingAttempt(Box<Attempt>),
    /// An attempt with a key. If the key is unknown, it is decided only while the nonce is valid. Needs
    /// [`EVERYDAY`](crate::base::level::EVERYDAY).
    AttemptWithNonce(Box<Attempt>, AttemptKind, SentNonce),
    /// A retry was denied. Unless another copy of its request has been admitted, all copies with this nonce or an earlier one
    /// are refused from now on. Needs [`EVERYDAY`](crate::base::level::EVERYDAY).
    Withdraw(RequestKey, Nonce),
}

/// Which command an attempt would be without its nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttemptKind {
    /// [`ReservationCommand::Attempt`]
    Immediate,
    /// [`ReservationCommand::WaitingAttempt`]
    Waiting,
    /// [`ReservationCommand::Report`]
    Report,
}

impl ReservationCommand {
    /// The command for an attempt. Only one with a key may have a nonce.
    pub fn of_attempt(attempt: Box<Attempt>, kind: AttemptKind, nonce: Option<SentNonce>) -> Self {
        match (nonce, kind) {
            (Some(nonce), _) => Self::AttemptWithNonce(attempt, kind, nonce),
            (None, AttemptKind::Immediate) => Self::Attempt(attempt),
            (None, AttemptKind::Waiting) => Self::WaitingAttempt(attempt),
            (None, AttemptKind::Report) => Self::Report(attempt),
        }
    }

    /// The request of a check, a reservation or a report.
    pub fn attempt(&self) -> Option<(&Attempt, AttemptKind)> {
        match self {
            Self::Attempt(attempt) => Some((attempt, AttemptKind::Immediate)),
            Self::WaitingAttempt(attempt) => Some((attempt, AttemptKind::Waiting)),
            Self::Report(attempt) => Some((attempt, AttemptKind::Report)),
            Self::AttemptWithNonce(attempt, kind, _) => Some((attempt, *kind)),
            _ => None,
        }
    }
}

impl From<ReservationCommand> for Command {
    fn from(command: ReservationCommand) -> Self {
        Self::Reservation(command)
    }
}

/// A node's request for quota in advance, from which it then admits requests with these charges by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub reservation: ReservationId,
    /// As in [`Command::Decide`].
    pub revision: u64,
    /// All have the same hits: the most that the node needs.
    #[serde(with = "small_vec")]
    pub charges: SmallVec<Charge, 1>,
}

/// Like [`Command::Decide`], but an admission is charged once for each key, and can keep its charges for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// As in [`Command::Decide`].
    pub revision: u64,
    #[serde(with = "small_vec")]
    pub charges: SmallVec<Charge, 1>,
    /// Whether to charge fewer hits if not all of them are left.
    pub partial: bool,
    pub key: Option<RequestKey>,
    pub reserve: Option<Reserve>,
    /// Who can renew the reservation together with others, and with locks.
    pub owner: Option<Arc<str>>,
}

/// The reservation that an attempt makes if it is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserve {
    pub reservation: ReservationId,
    /// How long it is in force, unless limits on slots allow less.
    pub ttl_ns: u64,
    /// How many slots it takes of each limit on slots, 1 to [`SLOTS_MAX`](crate::SLOTS_MAX).
    pub slots: u64,
    /// How long the client waits for slots. Meanwhile the request has a place in the queue, and its node learns when to
    /// send it again.
    pub wait_ns: u64,
}

/// A change of policies by one owner. It takes effect at one revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyChange {
    Put(Owner, Vec<Policy>),
    /// Delete these policies. One that does not exist is not an error.
    Delete(Owner, Vec<PolicyName>),
    ReplaceAll(Owner, Vec<Policy>),
}

impl PolicyChange {
    /// The lowest feature level of a cluster whose members can all read it.
    pub fn feature_level(&self) -> u32 {
        match self {
            Self::Put(_, policies) | Self::ReplaceAll(_, policies) => {
                policies.iter().map(Policy::feature_level).max().unwrap_or(0)
            }
            Self::Delete(..) => 0,
        }
    }
}
