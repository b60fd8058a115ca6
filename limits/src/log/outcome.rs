//! The results of applying commands.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::date::Date;
use crate::base::small_vec;
use crate::client_names::ClientNameOutcome;
use crate::locks::LockOutcome;
use crate::log::accounts::AccountOutcome;
use crate::log::bindings::BindingOutcome;
use crate::log::command::ReservationId;
use crate::log::keys::KeyReply;
use crate::log::nonce::Nonce;
use crate::log::other_calendars::OtherCalendars;
use crate::log::overrides::OverrideOutcome;
use crate::policy::staging::StagedOutcome;
use crate::policy::{Owner, PolicyId, PolicyName};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Decided(Decision),
    /// The policies changed since the request was matched, so it must be matched again. Nothing was charged.
    Rematch,
    /// The request needs a new counter, but the policy has used up its share. Nothing was charged.
    CountersFull(PolicyId),
    Reset,
    Policies(PolicyOutcome),
    ClientName(ClientNameOutcome),
    Staged(StagedOutcome),
    Lock(LockOutcome),
    Reservation(ReservationOutcome),
    /// Nothing was decided, because nodes must return leases first. They do so now, so ask again. Contains the denial if
    /// they return nothing.
    Recalled(Decision),
    CountersMax(CountersMax),
    Overrides(OverrideOutcome),
    /// The overrides of a policy changed since the request was matched. It must be matched again, against this revision of
    /// the overrides or a later one. Nothing was charged.
    OverridesChanged {
        revision: u64,
    },
    /// The request's periods do not contain this date, or the cluster has no confirmed date. Nothing was charged.
    OtherDate(Option<Date>),
    Key(KeyReply),
    Account(AccountOutcome),
    Bindings(BindingOutcome),
    /// The request would begin periods whose bounds it lacks. It must bring them. Nothing was charged.
    OtherCalendars(Box<OtherCalendars>),
    PlanForgotten(PlanForgotten),
}

/// A late report may exceed its period's plan, and the overrides or the policy of its time are lost. Nothing was charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanForgotten {
    /// Its client's plans are known from this date on.
    pub horizon: Date,
}

/// The maximum number of counters after a command that sets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountersMax(pub u64);

/// Conversions for callers that know which outcome their command has. The error is the outcome, if it is another one.
macro_rules! try_from_outcome {
    ($($variant:ident($result:ident)),+) => {
        $(impl TryFrom<Outcome> for $result {
            type Error = Outcome;

            fn try_from(outcome: Outcome) -> Result<Self, Outcome> {
                if let Outcome::$variant(result) = outcome { Ok(result) } else { Err(outcome) }
            }
        })+
    };
}

try_from_outcome!(
    Policies(PolicyOutcome),
    ClientName(ClientNameOutcome),
    Staged(StagedOutcome),
    Lock(LockOutcome),
    Reservation(ReservationOutcome),
    CountersMax(CountersMax),
    Overrides(OverrideOutcome),
    Key(KeyReply),
    Account(AccountOutcome),
    Bindings(BindingOutcome)
);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Whether every enforced limit admits the request.
    pub admitted: bool,
    /// In the order of the charges, then of each policy's limits.
    #[serde(with = "small_vec")]
    pub limits: SmallVec<LimitState, 2>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservationOutcome {
    Attempted(Attempted),
    /// The same id was used for another request, or the reservation was settled with other hits. Nothing changed.
    OtherRequest,
    /// The owner has as many reservations as one may have.
    TooManyOfOwner {
        max: u32,
    },
    /// Reservations and kept answers have used up their memory. Nothing was charged.
    Full {
        bytes: u64,
        max: u64,
    },
    Settled(Settled),
    /// The reservation is in force for this time, from the stamp of the entry.
    Live {
        left_ns: u64,
    },
    /// Whether the reservation was in force until now.
    Released(bool),
    Ended,
    /// There is no such reservation, or it ended long ago.
    Unknown,
    /// Some members do not support reservations yet.
    NotYet,
    Leased(Leased),
    /// The answer to a request whose idempotency key was admitted before. Needs
    /// [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS).
    Repeated(Box<Repeated>),
    /// In place of `Settled`, if the reservation or its settlement has costs.
    SettledCosts(Arc<SettledCosts>),
    /// The report was charged to an account before. Nothing changed. Has the present state of the limits that it matches now.
    AlreadyReported(Decision),
    /// The report may have been charged before: its domain has forgotten an id with this time, and its own is not later.
    /// Nothing changed.
    TooOld {
        horizon: Date,
    },
    /// The key is unknown and the nonce is not valid, or the request was withdrawn. Nothing changed. Has a valid nonce.
    StaleNonce(Nonce),
    /// No copy of the request stands charged, and none will be.
    Withdrawn,
}

/// A first answer, with everything that is needed to render it although the policies may have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeated {
    /// With the revision of all policies, and only the limits that have a label. Its hits are 0 if no policy matched.
    pub attempted: Attempted,
    pub labels: Arc<[LimitLabel]>,
}

/// What an answer says about a limit, in addition to its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitLabel {
    pub policy: PolicyName,
    /// Smaller than a `String`, so that a label and its state stay within `Self::bytes`, which released levels have fixed.
    pub name: Box<str>,
    /// Hits per window, the burst of a bucket, or slots.
    pub capacity: u64,
    /// 0 for a limit on slots.
    pub window_ns: u64,
}

impl LimitLabel {
    /// About its memory, with the limit's state.
    pub(crate) fn bytes(&self) -> u64 {
        (144 + self.policy.namespace.len() + self.policy.name.len() + self.name.len()) as u64
    }
}

/// Quota that a node has got in advance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leased {
    /// The state of the limits when all hits are used.
    pub decision: Decision,
    /// How many hits of each limit the node may admit; 0 if it got no lease.
    pub hits: u64,
    /// For how long, from the stamp of the entry.
    pub ttl_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempted {
    /// The revision against which the request was matched; an earlier one in the answer to a repetition.
    pub revision: u64,
    pub decision: Decision,
    /// The hits that were charged to each limit; less than requested only for a partial request.
    pub hits: i64,
    /// The reservation, and its time from the stamp of the entry.
    pub reservation: Option<(ReservationId, u64)>,
    /// Whether a denied request has a place in a queue for slots.
    pub is_queued: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    pub charged: u64,
    /// Hits that are available again.
    pub refunded: u64,
    /// Hits that were charged beyond a limit.
    pub overdrawn: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettledCosts {
    pub hits: Settled,
    /// For each unit of the reservation's limits, by name.
    pub costs: Vec<(Arc<str>, Settled)>,
    /// The units that the settlement names, and that none of these limits has.
    pub unused: Vec<String>,
}

/// What counts against a `CalendarWindow` or a `Balance`. It includes reservations, and does not stop at the limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Total {
    /// For other limits, and below [`ACCOUNTS`](crate::base::level::ACCOUNTS).
    #[default]
    Unknown,
    OfWindow {
        used: u64,
    },
    OfAccount {
        used: u64,
        /// `limit + granted`, and at least 0.
        allowance: u64,
        /// Whether the request's refund, reset or own limit had no effect, because only adjustments correct an account.
        is_skipped: bool,
    },
}

impl Total {
    pub fn used(self) -> Option<u64> {
        match self {
            Self::Unknown => None,
            Self::OfWindow { used } | Self::OfAccount { used, .. } => Some(used),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredLimitState", into = "StoredLimitState")]
pub struct LimitState {
    pub remaining: u64,
    /// Nanoseconds until the full limit is available again, if nothing more is charged.
    pub reset_ns: u64,
    /// Nanoseconds until this limit would admit the same request; 0 when it admits it now, `u64::MAX` when it never can
    /// (more hits than the limit).
    pub retry_ns: u64,
    /// Whether the request exceeds this limit, which may also be that of a shadow policy.
    pub exceeded: bool,
    /// The end of a calendar window in minutes since 1970, which fits into the padding; 0 for other limits.
    pub end_minute: u32,
    pub total: Total,
    /// Whether a report went to the open period of this account, because that of its time is final.
    pub is_late: bool,
    pub overflow: Option<OverflowRole>,
    /// Until the client's block ends, rounded up; 0 without one.
    pub blocked_seconds: u32,
    /// Until one more hit fits into a sliding window that has nothing left but is neither exceeded nor blocked, rounded up.
    /// Otherwise 0, as always below [`EVERYDAY`](crate::base::level::EVERYDAY).
    pub next_hit_seconds: u32,
}

/// Rounds up.
pub(crate) fn whole_seconds(ns: u64) -> u32 {
    ns.div_ceil(1_000_000_000).try_into().unwrap_or(u32::MAX)
}

/// The part that a limit has in an [`Overflow`](crate::Overflow). Both are `exceeded`, or neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OverflowRole {
    /// Its figures leave out the credit that is drawn or reserved.
    Allowance {
        /// How many places later its balance is among the states; negative if earlier.
        credit_offset: i8,
    },
    Credit {
        is_soft: bool,
    },
}

impl LimitState {
    /// For the allowance at this position among the states of a decision, the position of its balance.
    pub fn credit_position(&self, own: usize) -> Option<usize> {
        let Some(OverflowRole::Allowance { credit_offset }) = self.overflow else { return None };
        own.checked_add_signed(credit_offset.into())
    }

    pub fn is_credit(&self) -> bool {
        matches!(self.overflow, Some(OverflowRole::Credit { .. }))
    }

    /// The end of a calendar window.
    pub fn reset_at(&self) -> Option<Date> {
        (self.end_minute > 0).then(|| Date::from_seconds(u64::from(self.end_minute) * 60))
    }

    /// The state of a limit that both of two counters must admit.
    pub(crate) fn tighter(self, other: Self) -> Self {
        Self {
            remaining: self.remaining.min(other.remaining),
            reset_ns: self.reset_ns.max(other.reset_ns),
            retry_ns: self.retry_ns.max(other.retry_ns),
            exceeded: self.exceeded || other.exceeded,
            next_hit_seconds: self.next_hit_seconds.max(other.next_hit_seconds),
            ..self
        }
    }

    pub(crate) fn ending_at(self, seconds: u64) -> Self {
        Self { end_minute: seconds.div_ceil(60).try_into().unwrap_or(u32::MAX), ..self }
    }
}

#[derive(Serialize, Deserialize)]
struct StoredLimitState(u64, u64, u64, StoredVerdict);

/// The first two variants are the `bool` of releases without calendar windows.
#[derive(Serialize, Deserialize)]
enum StoredVerdict {
    Fits,
    Exceeded,
    OfCalendar(bool, u32),
    WithTotal(bool, u32, Total),
    /// Since [`INVOICES`](crate::base::level::INVOICES).
    LateOrOverflowing(bool, u32, Total, bool, Option<OverflowRole>),
    /// Since [`EVERYDAY`](crate::base::level::EVERYDAY).
    UsedUp {
        exceeded: bool,
        blocked_seconds: u32,
        next_hit_seconds: u32,
    },
}

impl From<LimitState> for StoredLimitState {
    fn from(state: LimitState) -> Self {
        let LimitState {
            remaining,
            reset_ns,
            retry_ns,
            exceeded,
            end_minute,
            total,
            is_late,
            overflow,
            blocked_seconds,
            next_hit_seconds,
        } = state;
        let verdict = match (exceeded, end_minute) {
            _ if blocked_seconds > 0 || next_hit_seconds > 0 => {
                StoredVerdict::UsedUp { exceeded, blocked_seconds, next_hit_seconds }
            }
            _ if is_late || overflow.is_some() => {
                StoredVerdict::LateOrOverflowing(exceeded, end_minute, total, is_late, overflow)
            }
            _ if total != Total::Unknown => StoredVerdict::WithTotal(exceeded, end_minute, total),
            (false, 0) => StoredVerdict::Fits,
            (true, 0) => StoredVerdict::Exceeded,
            _ => StoredVerdict::OfCalendar(exceeded, end_minute),
        };
        Self(remaining, reset_ns, retry_ns, verdict)
    }
}

impl From<StoredLimitState> for LimitState {
    fn from(StoredLimitState(remaining, reset_ns, retry_ns, verdict): StoredLimitState) -> Self {
        let (exceeded, end_minute, total) = match verdict {
            StoredVerdict::Fits => (false, 0, Total::Unknown),
            StoredVerdict::Exceeded => (true, 0, Total::Unknown),
            StoredVerdict::OfCalendar(exceeded, end_minute) => (exceeded, end_minute, Total::Unknown),
            StoredVerdict::WithTotal(exceeded, end_minute, total) => (exceeded, end_minute, total),
            StoredVerdict::LateOrOverflowing(exceeded, end_minute, total, is_late, overflow) => {
                return Self {
                    remaining,
                    reset_ns,
                    retry_ns,
                    exceeded,
                    end_minute,
                    total,
                    is_late,
                    overflow,
                    ..Self::default()
                };
            }
            StoredVerdict::UsedUp { exceeded, blocked_seconds, next_hit_seconds } => {
                return Self {
                    remaining,
                    reset_ns,
                    retry_ns,
                    exceeded,
                    blocked_seconds,
                    next_hit_seconds,
                    ..Self::default()
                };
            }
        };
        Self { remaining, reset_ns, retry_ns, exceeded, end_minute, total, ..Self::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyOutcome {
    /// In effect from this revision. Applying the same policies again changes nothing and keeps the revision.
    Applied { revision: u64 },
    /// The change was refused; nothing changed.
    Conflict(PolicyConflict),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyConflict {
    OwnedBy(PolicyName, Owner),
    /// More policies than [`crate::Policy::COUNT_MAX`].
    TooMany {
        max: u32,
    },
    /// All policies together would take more bytes, encoded, than [`crate::Policy::TABLE_BYTES_MAX`].
    TooLarge {
        bytes: u64,
        max: u64,
    },
    /// Pieces of the staged set are missing, because it was not completed in time.
    Incomplete,
}
