//! Commands that change accounts, and how accounts are shown. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::date::Date;
use crate::base::{codec, small_vec};
use crate::log::charge::Charge;
use crate::policy::PolicyName;
use crate::policy::quota_override::digest;

/// Totals saturate here, where every JSON parser still reads them exactly.
pub const TOTAL_MAX: u64 = 9_000_000_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountCommand {
    Adjust(Box<Adjust>),
    /// Forgets the client that has these `countBy` keys and values.
    Forget {
        policy: PolicyName,
        client: Vec<(String, String)>,
    },
    /// Changes nothing. Its entry advances the time of the state, and so ends periods.
    Advance,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjust {
    /// As in [`Command::Decide`](crate::Command::Decide).
    pub revision: u64,
    /// From [`Rules::match_account`](crate::Rules::match_account).
    #[serde(with = "small_vec::single")]
    pub charge: Charge,
    /// The name of a `CalendarWindow` or `Balance` limit.
    pub limit: String,
    pub change: AccountChange,
    /// Chosen by the sender. It counts once in its policy.
    pub id: String,
    /// A hash of the request. The id must not be used for another one.
    pub fingerprint: u64,
    /// The name of the sender.
    pub by: String,
}

impl Adjust {
    /// The fingerprint of a request. It is stored, so all releases must compute the same.
    pub fn fingerprint(client: &[(String, String)], limit: &str, change: AccountChange) -> u64 {
        digest(&codec::encode(&(client, limit, change)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountChange {
    /// Adds to what the open period allows.
    Grant(i64),
    /// Sets what the open period has used.
    Used(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountOutcome {
    /// The open period afterwards. It is `None` only for a repetition whose client has gone since.
    Adjusted {
        period: Option<Box<AccountPeriod>>,
        is_repeated: bool,
    },
    /// The id was used for another adjustment. Nothing changed.
    OtherRequest,
    /// The policy has used up its share of the counters. Nothing changed.
    Full,
    /// Whether the client had an account.
    Forgotten(bool),
    Advanced,
    /// The policy or the limit has no accounts.
    NoAccounts,
    /// Some members do not support accounts yet.
    NotYet,
}

/// What one client has used of one limit in one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountPeriod {
    /// The `countBy` keys with their values.
    pub client: Arc<[(String, String)]>,
    /// The name of the limit.
    pub name: Arc<str>,
    pub unit: Option<Arc<str>>,
    /// For a `Balance`, when it was created.
    pub start: Date,
    /// `None` for a `Balance`.
    pub end: Option<Date>,
    pub limit: u64,
    pub granted: i64,
    /// What is settled.
    pub used: u64,
    /// What reservations have that can still be settled.
    pub reserved: u64,
    /// Whether it has ended, and nothing of it can be settled.
    pub is_final: bool,
}

impl AccountPeriod {
    /// `limit + granted`.
    pub fn allowance(&self) -> i64 {
        self.granted.saturating_add_unsigned(self.limit)
    }

    /// What is used beyond `limit + granted`.
    pub fn overage(&self) -> u64 {
        self.used.cast_signed().saturating_sub(self.allowance()).max(0).unsigned_abs().min(TOTAL_MAX)
    }
}

/// An [`Adjust`] that has taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjustment {
    pub id: String,
    /// The name of the limit.
    pub name: Arc<str>,
    pub change: AccountChange,
    pub at: Date,
    pub by: String,
}

/// A period has reached a threshold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Where it was written. No other event has the same, not even after a restore.
    pub id: EventCursor,
    pub at: Date,
    /// The name of the policy, without its namespace.
    pub policy: String,
    pub domain: String,
    /// A percentage.
    pub threshold: u16,
    pub period: AccountPeriod,
}

/// A position in the events of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventCursor {
    /// Differs for each cluster and namespace, and after each restore.
    pub stream: u64,
    /// The number of the next event.
    pub number: u64,
}
