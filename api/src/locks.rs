//! Request and response types of the API for locks, shared by the server and its clients. Their form is that of
//! [`crate::http`].

use quorate_limits::PERMITS_MAX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::duration::Duration;
use crate::spec::{DOMAIN_BYTES_MAX, default_domain};

/// A request for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `owner` and `ttl`")]
#[schemars(rename = "AcquireLock")]
pub struct AcquireBody {
    /// The domain of the lock. Each domain has its own locks.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// Identifies the holder. **Use a different owner for each process and thread**, because a retry by the same owner
    /// gets the same lock.
    #[schemars(length(min = 1, max = 256))]
    pub owner: String,
    /// An idempotency key. A retry with the same owner and id gets the same token. Without an `id`, an owner should not
    /// send concurrent requests for the same lock.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 64))]
    pub id: String,
    /// The lock expires after this time unless it is renewed: `1s` to `24h`.
    pub ttl: Duration,
    /// How long to wait in the queue if the lock is held, at most `1m`. By default the request does not wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Duration>,
    /// How long the lock stays unavailable if this holder disappears without releasing it, at most `1m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "0s"))]
    pub lock_delay: Option<Duration>,
    /// Makes the lock a semaphore with this many concurrent holders. If holders send different numbers, the smallest
    /// applies.
    #[serde(default = "one_permit")]
    #[schemars(range(min = 1, max = PERMITS_MAX))]
    pub permits: u32,
}

fn one_permit() -> u32 {
    1
}

/// A renewal of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `owner`, `token` and `ttl`")]
#[schemars(rename = "RenewLock")]
pub struct RenewBody {
    /// The domain of the lock. Each domain has its own locks.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// The owner that holds the lock.
    #[schemars(length(min = 1, max = 256))]
    pub owner: String,
    /// The token with which it holds the lock.
    pub token: u64,
    /// The lock lasts at least this long from now: `1s` to `24h`.
    pub ttl: Duration,
}

/// A renewal of all locks and reservations of an owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `ttl`")]
#[schemars(rename = "RenewLockOwner")]
pub struct RenewOwnerBody {
    /// The domain of the locks and reservations.
    #[serde(default = "default_domain")]
    #[schemars(length(min = 1, max = DOMAIN_BYTES_MAX))]
    pub domain: String,
    /// How long they last from now: `1s` to `24h`.
    pub ttl: Duration,
}

/// The client holds the lock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AcquiredLock")]
pub struct AcquiredAnswer {
    /// Always `true`.
    #[schemars(extend("const" = true))]
    pub acquired: bool,
    /// The fencing token. It is higher than that of every earlier holder.
    pub token: u64,
    /// Seconds until the lock expires, measured from when the client sent the request.
    pub expires_in_seconds: f64,
}

/// The lock is not free.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "HeldLock")]
pub struct HeldAnswer {
    /// Always `false`.
    #[schemars(extend("const" = false))]
    pub acquired: bool,
    /// The first holder. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Seconds until `owner` loses the lock, unless it renews it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<f64>,
    /// The number of clients in the queue.
    pub waiting: u32,
    /// What remains of the `lockDelay` of a holder that has disappeared.
    pub delayed_seconds: f64,
}

/// How long a lock or reservation lasts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "LockTime")]
pub struct RenewedAnswer {
    /// Seconds until it expires, measured from when the client sent the request.
    pub expires_in_seconds: f64,
}

/// A lock. If it is held, it has the fields of its first holder.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Lock")]
pub struct LockAnswer {
    /// The name of the lock.
    pub name: String,
    /// Whether it is held.
    pub held: bool,
    #[serde(flatten)]
    pub holder: Option<HolderAnswer>,
    /// Its domain.
    // Empty from nodes before 0.3.
    #[serde(default)]
    pub domain: String,
}

/// The holder that got a lock first, and how many others there are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HolderAnswer {
    /// Only if it is held: its holder. For a semaphore, the first holder.
    pub owner: String,
    /// The fencing token of `owner`.
    pub token: u64,
    /// Seconds until `owner` loses the lock, unless it renews it.
    pub expires_in_seconds: f64,
    /// The number of holders, including `owner`.
    pub holders: u32,
    /// The number of clients in the queue.
    pub waiting: u32,
}

/// A page of held locks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Locks")]
pub struct LocksAnswer {
    /// The locks, sorted by name.
    pub locks: Vec<LockAnswer>,
}

/// What an owner holds after a renewal, and what it has lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "RenewedLockOwner")]
pub struct RenewedOwnerAnswer {
    /// The number of locks and reservations that were renewed.
    pub renewed: u64,
    /// The number of the owner's locks that expired. It resets to 0 one minute after the most recent expiry.
    pub lost: u64,
    /// The names of the last 100 of those locks.
    #[schemars(length(max = 100))]
    pub lost_names: Vec<String>,
    /// Seconds until the owner's first lock or reservation expires, measured from when the client sent the request.
    pub expires_in_seconds: f64,
}

/// What an owner holds, and what it has lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "LockOwner")]
pub struct OwnerAnswer {
    /// The name of the owner.
    pub owner: String,
    /// The number of locks and reservations that it holds.
    pub held: u64,
    /// The names of its first 1000 locks.
    #[schemars(length(max = 1000))]
    pub names: Vec<String>,
    /// The number of the owner's locks that expired. It resets to 0 one minute after the most recent expiry.
    pub lost: u64,
    /// The names of the last 100 of those locks.
    #[schemars(length(max = 100))]
    pub lost_names: Vec<String>,
    /// Seconds until the owner's first lock or reservation expires. 0 if there are none.
    pub expires_in_seconds: f64,
}

/// The result of releasing a lock or a reservation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "Released")]
pub struct ReleasedAnswer {
    /// Whether it was active until this request. Always `true` for a lock.
    pub released: bool,
}

/// The result of releasing all that an owner holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ReleasedLockOwner")]
pub struct ReleasedOwnerAnswer {
    /// The number of locks and reservations that were released.
    pub released: u64,
}
