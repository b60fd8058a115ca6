//! The codes of errors. A released code keeps its name and meaning. The comments of the variants are the text of the
//! reference and of `openapi.json`.

use std::fmt;

use schemars::JsonSchema;
use serde::de::IntoDeserializer as _;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

/// The cause of an error, for programs. A code never changes, but the text next to it may. Later releases may add
/// codes. If the code is missing or unknown, rely on the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The body, a parameter or a header is not valid. Nothing was changed. Correct the request; the text, and `faults`
    /// if present, name the field.
    Invalid,
    /// The request is too large. Nothing was changed. Send less at a time.
    TooLarge,
    /// The node did not receive the whole request: the body was too slow or broke off, or an earlier piece of a restore
    /// or a policy set is missing. Nothing was changed. Send it again from the start.
    Incomplete,
    /// The request has no known token, no valid certificate or, in the bucket API, no id. Nothing was changed. Send valid
    /// credentials, over a new connection if the certificate has changed.
    Unauthenticated,
    /// The client lacks the role or the domain, or a web page sent the change. Nothing was changed. Do not retry with
    /// the same credentials.
    Forbidden,

    /// This port has no route with this method and path. Nothing was changed. Check the port, the method and the path.
    UnknownRoute,
    /// There is no policy with this name.
    UnknownPolicy,
    /// There is no override with this name.
    UnknownOverride,
    /// There is no binding with this name or for this route. Nodes refuse a gateway's requests for it. Apply the binding.
    UnknownBinding,
    /// The binding was deleted. Its requests pass without a limit for a day, and are refused after that. Apply it again,
    /// or remove Quorate from the gateway's route.
    DeletedBinding,
    /// The cluster has no member with this id. Nothing was changed. `GET /v1/cluster` lists the members.
    UnknownMember,
    /// No bucket has this id. Nothing was charged. Register the client with `POST /bucket`.
    UnknownBucket,
    /// There is no reservation with this id, or it ended more than a minute ago. Nothing was changed. Do not retry.
    UnknownReservation,
    /// The policy does not exist, has no `accounts`, or is in a domain that the client may not use. Nothing was changed.
    /// Check its name, or add `accounts` to it.
    NoAccounts,
    /// Events after the cursor may be missing. Read the accounts to catch up, and continue with the cursor in `next`.
    MissedEvents,
    /// The list was requested with `complete=true`, but its span has not ended, or a period in it is not final. Try again
    /// later.
    Pending,

    /// The bucket API denied the request, and charged nothing. Wait for the time in `Retry-After`. Other routes report a
    /// denial as a decision, not as an error.
    RateLimited,
    /// A bucket with this name exists. Nothing was changed. Choose another name, or read its id with `GET /v1/buckets`.
    NameTaken,
    /// The idempotency key was used for a different request. Nothing was changed. Use a new key for each new request.
    IdReused,
    /// The grant would take `granted`, or `limit + granted`, beyond 9 × 10^15: grant less, or count in a larger unit. Or
    /// `used` would rise beyond an allowance that overflows: report that usage instead. Nothing was changed.
    OutOfBounds,
    /// The refund is more than the period has spent, or than the balance that paid can take back. Nothing was changed.
    /// Refund less, give the `time` of the charge, or make a grant.
    RefundTooLarge,
    /// The period that contains the adjustment's `time` is final. Nothing was changed. Adjust the open period, or correct
    /// the invoice.
    PeriodFinal,
    /// The cluster has forgotten ids as old as this report's `time`, so it may have counted already. Nothing was charged.
    /// Do not send it again. If you know that it has not counted, send it without `time`.
    ReportTooOld,
    /// The reservation has ended, or was made before a restore. Nothing was changed. Make a new one, with a new id.
    ReservationEnded,
    /// The reservation was settled with other hits or costs. Nothing was changed, and the first settlement stays.
    AlreadySettled,
    /// This owner does not hold the lock with this token. Nothing was changed. Stop the work that the lock protects,
    /// and acquire it again.
    NotHolder,
    /// The lock has its maximum number of waiters. This request does not wait. Try again later.
    TooManyWaiters,
    /// The policy, override or binding belongs to another owner, such as the operator. Nothing was changed. Change it
    /// where its owner reads it.
    OtherOwner,
    /// Another binding already targets the route. Nothing was changed. Remove the route from one of the two.
    RouteTaken,
    /// The request names another cluster than this node's, or the nodes at `CLUSTERS` belong to another. Nothing was
    /// changed. Check the addresses.
    OtherCluster,
    /// The policies of the set are in force, but some of its overrides may not be. The text says why. Correct that if
    /// necessary, and send the set again.
    PartlyApplied,

    /// There would be too many policies or buckets, too many similar overrides of one policy, or too many locks or
    /// reservations of one owner. Nothing was changed. Delete or release some first.
    TooMany,
    /// The namespace has used up its share of overrides or bindings. Nothing was changed. Delete some first.
    NamespaceFull,
    /// The policy has used up its share of counters, and the request needs a new one. Nothing was changed. Raise
    /// `countersMax`, or wait until counters expire.
    CountersFull,
    /// The locks, or the reservations and stored answers, have used up their memory. Nothing was changed. Release or
    /// settle some, or try again later.
    MemoryFull,
    /// The leader, or the node that receives a restore, is low on disk space. Nothing was changed. Free disk space.
    DiskFull,

    /// This node has not joined a cluster yet. Nothing was changed. Try another node.
    NotJoined,
    /// This node was removed from its cluster. Nothing was changed. Use another node.
    Removed,
    /// This node is starting, catching up, draining or leaving, or waits for other members. Nothing was changed. Try
    /// another node, or try again later.
    NotReady,
    /// This node has too many requests or unread responses, or is already sending a backup. Nothing was changed. Try
    /// another node, or try again after a pause.
    Overloaded,
    /// The cluster has no date yet, which calendar limits and expiring overrides need. Nothing was changed. Try again; if
    /// it lasts, synchronize the clocks of a majority of the voters.
    NoDate,
    /// The request needs a feature that a member's release lacks, or a member has just joined. Nothing was changed. Send
    /// it again after all members are upgraded.
    OlderMembers,
    /// The cluster did not decide in time, for example because it has no leader. The request may have taken effect, or
    /// may still. Retry it if it is idempotent or has an idempotency key.
    DeadlineExceeded,
    /// The request was interrupted before its result was known. It may have taken effect, and a large change may have in
    /// part. Retry it if it is idempotent or has an idempotency key.
    OutcomeUnknown,
    /// The node failed because of a bug or a disk error. The request may have taken effect. Read the node's log.
    Internal,

    /// Only the leader can transfer the leadership, and this node is not the leader. `GET /v1/cluster` names the leader.
    NotLeader,
    /// No other voter can take over the leadership, or none did in time. The transfer may still happen. Read
    /// `GET /v1/cluster` before you try again.
    TransferFailed,
    /// This is the last member that is not leaving. Nothing was changed. Add another member first.
    LastMember,
    /// This node already belongs to a cluster, or is restoring one, so it accepts no bootstrap and no restore. Nothing was
    /// changed. Use a node with an empty `DATA_DIR`.
    AlreadyInCluster,
    /// The bootstrap did not finish, for example because a member cannot be reached. It may have begun. Correct what the
    /// text names, and send the same members again.
    BootstrapFailed,
    /// This node has no state to back up: it has not joined a cluster, or has not received its data yet. Ask another node.
    NoState,
    /// No leader has confirmed that this node is up to date, so it sends no backup. Try again, or accept what the node
    /// has with `stale=true`.
    Unconfirmed,
    /// The cluster has forgotten the plans at this report's `time`, and cannot tell how much of it was included. Nothing was
    /// charged. Do not send it again. If the client owes anything for it, add that to its invoice or take it from its credit.
    PlanForgotten,
    /// The request's `Quorate-Nonce` is 0, too old, or that of a withdrawn request, and its id is unknown. Nothing was changed.
    /// Send it again with the error's `nonce`, unless an earlier copy may have been charged.
    StaleNonce,
    /// The cluster denied a retry or a waiting check, and then did not confirm that it stays uncharged. It may have been
    /// charged, or may still be. Do not fail open. Retry it if it has an idempotency key.
    DenialUnconfirmed,
}

impl ErrorCode {
    /// The code with this name on the wire, unless only a later release has it.
    pub fn from_name(name: &str) -> Option<Self> {
        let name: StrDeserializer<'_, Error> = name.into_deserializer();
        Self::deserialize(name).ok()
    }
}

/// Its name on the wire.
impl fmt::Display for ErrorCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}
