//! Request and response types of the node's HTTP API, shared by the server and its clients. The format is JSON with
//! camelCase names. A request with an unknown field is rejected, and the error names the field.

mod check_request;
mod plain_checks;

use std::collections::BTreeMap;
use std::marker::PhantomData;

pub use quorate_limits::Owner;
use quorate_limits::{Descriptor, GivenLimit, PolicyName, Request, Settled, SettledCosts};
use serde::{Deserialize, Deserializer, Serialize};

pub use self::check_request::CheckRequest;
pub use self::plain_checks::PlainChecks;
use crate::body::BoundedList;
pub use crate::body::parse_body;
pub use crate::costs::CostsBody;
use crate::duration::Duration;
pub use crate::error_body::{ErrorBody, Fault};
pub use crate::error_code::ErrorCode;
pub use crate::hex_id::{HexId, InvalidHexId};
pub use crate::spec::ENTRIES_MAX;
use crate::spec::{PolicyDocument, default_domain};

/// Maximum number of checks in one request.
pub const CHECKS_MAX: usize = 1000;
/// Maximum number of descriptors in a check.
pub const DESCRIPTORS_MAX: usize = 16;
/// Maximum number of nodes that bootstrap a cluster.
pub const INITIAL_MEMBERS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors`")]
pub struct CheckBody {
    /// Defaults to `default`.
    #[serde(default = "default_domain")]
    pub domain: String,
    /// Either all are charged or none.
    #[serde(deserialize_with = "descriptors")]
    pub descriptors: Vec<Vec<Entry>>,
    /// Defaults to 1. 0 reads the limits without charging them, and a negative number gives back what was used.
    #[serde(default = "one_hit")]
    pub hits: i64,
    /// What limits with a unit take instead of the hits.
    #[serde(default, skip_serializing_if = "CostsBody::is_empty")]
    pub costs: CostsBody,
    /// Replaces the number of hits in the limits with the same window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<GivenLimitBody>,
    /// Whether to charge fewer hits if not all of them are left. Not in a batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Identifies this request among its repetitions, of which one is charged. Not in a batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// The body of `POST /v1/report`: that of a check without `partial`, and with 0 hits by default.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors` and `costs`")]
pub struct ReportBody {
    #[serde(default = "default_domain")]
    domain: String,
    #[serde(deserialize_with = "descriptors")]
    descriptors: Vec<Vec<Entry>>,
    #[serde(default)]
    hits: i64,
    #[serde(default)]
    costs: CostsBody,
    limit: Option<GivenLimitBody>,
    id: Option<String>,
}

impl From<ReportBody> for CheckBody {
    fn from(ReportBody { domain, descriptors, hits, costs, limit, id }: ReportBody) -> Self {
        Self { domain, descriptors, hits, costs, limit, partial: false, id }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `hits` and `window`")]
pub struct GivenLimitBody {
    pub hits: u64,
    pub window: Duration,
}

impl From<CheckBody> for Request {
    fn from(body: CheckBody) -> Self {
        let descriptors = body.descriptors.into_iter().map(|entries| Descriptor {
            entries: entries.into_iter().map(|entry| (entry.key.into(), entry.value.into())).collect(),
            hits: None,
            limit: body.limit.as_ref().map(|limit| GivenLimit { hits: limit.hits, window_ns: limit.window.as_nanos() }),
            costs: body.costs.0.clone(),
            is_report: false,
        });
        Self { domain: body.domain.into(), descriptors: descriptors.collect(), hits: body.hits }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `key` and `value`")]
pub struct Entry {
    pub key: String,
    pub value: String,
}

fn descriptors<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Vec<Entry>>, D::Error> {
    const EXPECTED: &str = r#"a list, because descriptors is a list of lists: [[{"key":"client_id","value":"alice"}]]"#;

    struct Entries(Vec<Entry>);

    impl<'de> Deserialize<'de> for Entries {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let too_long = |count| format!("has {count} entries; give 1 to {ENTRIES_MAX}");
            let list = BoundedList { max: ENTRIES_MAX, expected: EXPECTED, too_long, item: PhantomData };
            deserializer.deserialize_seq(list).map(Self)
        }
    }

    let too_long = |count| format!("has {count} entries; give 1 to {DESCRIPTORS_MAX}");
    let list = BoundedList::<Entries> { max: DESCRIPTORS_MAX, expected: EXPECTED, too_long, item: PhantomData };
    Ok(deserializer.deserialize_seq(list)?.into_iter().map(|entries| entries.0).collect())
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckAnswer {
    pub admitted: bool,
    /// Only for a partial request: how many hits were charged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub granted: Option<i64>,
    /// Only for a reservation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldAnswer>,
    /// The state of each limit that applies, after this decision.
    pub limits: Vec<LimitAnswer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_by: Option<LimitRef>,
    /// The units of the request that no matching limit has. Their costs were charged to nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_costs: Vec<String>,
    pub revision: u64,
    /// Set only when there was no decision in time and the policies admit such requests. The request may have been
    /// charged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unavailable: bool,
}

/// A reservation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HoldAnswer {
    /// Its id, in the paths under `/v1/holds`.
    pub id: String,
    /// Seconds from the moment at which the client sent the request.
    pub expires_in_seconds: f64,
}

/// The body of `POST /v1/holds`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors` and `ttl`")]
pub struct HoldBody {
    #[serde(default = "default_domain")]
    pub domain: String,
    #[serde(deserialize_with = "descriptors")]
    pub descriptors: Vec<Vec<Entry>>,
    /// How many hits to reserve. Defaults to 1.
    #[serde(default = "one_hit")]
    pub hits: i64,
    #[serde(default, skip_serializing_if = "CostsBody::is_empty")]
    pub costs: CostsBody,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<GivenLimitBody>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Required unless a limit on slots applies; then it defaults to the limit's `holdTimeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Duration>,
    /// Who can renew it together with others, and with locks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// How many slots it takes of each limit on slots. Defaults to 1.
    #[serde(default = "one_slot")]
    pub slots: u64,
    /// How long to wait if it would be denied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Duration>,
}

/// What a reservation has besides its check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HoldOptions {
    pub owner: Option<String>,
    pub ttl: Option<Duration>,
    pub slots: u64,
    pub wait: Option<Duration>,
}

impl HoldBody {
    /// The check that makes the reservation, and the rest.
    pub fn into_check(self) -> (CheckBody, HoldOptions) {
        let Self { domain, descriptors, hits, costs, limit, partial, id, ttl, owner, slots, wait } = self;
        (CheckBody { domain, descriptors, hits, costs, limit, partial, id }, HoldOptions { owner, ttl, slots, wait })
    }
}

fn one_slot() -> u64 {
    1
}

/// The body of `POST /v1/holds/{id}/settle`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `hits` or `costs`")]
pub struct SettleBody {
    /// The hits that were used. What the body does not name stays as it was reserved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hits: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub costs: Option<CostsBody>,
}

/// The body of `POST /v1/holds/{id}/renew`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `ttl`")]
pub struct RenewHoldBody {
    pub ttl: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SettledAnswer {
    pub charged: u64,
    /// Hits that are available again.
    pub refunded: u64,
    /// Hits that were charged beyond a limit.
    pub overdrawn: u64,
    /// The same for each unit of the reservation's limits.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub costs: BTreeMap<String, SettledAnswer>,
    /// As in [`CheckAnswer`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_costs: Vec<String>,
}

impl From<Settled> for SettledAnswer {
    fn from(Settled { charged, refunded, overdrawn }: Settled) -> Self {
        Self { charged, refunded, overdrawn, costs: BTreeMap::new(), unused_costs: Vec::new() }
    }
}

impl From<&SettledCosts> for SettledAnswer {
    fn from(SettledCosts { hits, costs, unused }: &SettledCosts) -> Self {
        let costs = costs.iter().map(|(unit, settled)| (unit.to_string(), Self::from(*settled))).collect();
        Self { costs, unused_costs: unused.clone(), ..Self::from(*hits) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LimitAnswer {
    /// `namespace/name`.
    pub policy: String,
    pub name: String,
    /// Hits per window. For an account it includes the grants.
    pub limit: u64,
    pub remaining: u64,
    /// Of a `CalendarWindow` or `Balance`. It includes reservations, and does not stop at the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// What its numbers count, unless that is hits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Whether it only counts, and denies nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub soft: bool,
    /// Whether the request's negative hits or own limit had no effect here, because only `adjust` corrects an account.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
    /// Seconds until all of the limit is available again, rounded up.
    pub reset_seconds: u64,
    /// The end of the window of a `CalendarWindow`, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_at: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LimitRef {
    /// `namespace/name`.
    pub policy: String,
    pub name: String,
}

/// The answer of `GET /v1/cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterAnswer {
    /// The cluster's id, hex digits; empty before the node has joined one.
    pub cluster_id: String,
    /// The node that answers. It has an id before it joins a cluster.
    pub node: HexId,
    pub leader: Option<HexId>,
    pub term: u64,
    pub revision: u64,
    /// The cluster's feature level. Absent before the node has joined one. Nodes before 0.4 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    /// The members of the committed configuration.
    pub members: Vec<MemberAnswer>,
    pub intents: Vec<IntentAnswer>,
    /// What the leader does with the membership; `null` when this node cannot know.
    pub autopilot: Option<AutopilotAnswer>,
    /// The number of leases that nodes have not returned yet. Older nodes do not report them.
    #[serde(default)]
    pub leases: usize,
    /// The certificates and keys that this node has loaded. Nodes before 0.2 do not report them.
    #[serde(default)]
    pub keys: KeysAnswer,
    /// The date by which calendar windows and expiries are decided, in RFC 3339. Absent while the cluster has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<String>,
    /// Whether the clocks of a majority of the voters agree. Nodes before 0.3 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clocks_agree: Option<bool>,
}

/// A hash for each kind of files that a node has loaded; `null` for what it does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeysAnswer {
    /// Of `PEER_TLS_DIR`.
    pub peers: Option<String>,
    /// Of `ADMIN_TLS_DIR`.
    pub admin: Option<String>,
    /// Of `GOSSIP_KEYS_FILE`.
    pub gossip: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IntentAnswer {
    pub action: IntentAction,
    pub member: HexId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentAction {
    Decommission,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AutopilotAnswer {
    /// The change of the membership in progress, as human-readable text; `null` when there is none.
    pub operation: Option<String>,
    pub waits: Vec<WaitAnswer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitAnswer {
    /// One word: `Quorum`, `Silence`, `Interval`, `Draining`, `CatchingUp`, `NameTwice` or `NobodyLeft`.
    pub reason: String,
    /// What it waits for and what can be done, as human-readable text.
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DecommissionAnswer {
    pub member: HexId,
    pub state: DecommissionState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DecommissionState {
    /// The request is stored; the leader's autopilot will remove the member.
    Leaving,
    Left,
}

/// The body of `POST /v1/cluster/bootstrap`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `members`")]
pub struct BootstrapBody {
    /// All initial members of the cluster, including the node that receives the request.
    #[serde(deserialize_with = "initial_members")]
    pub members: Vec<InitialMember>,
}

fn initial_members<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<InitialMember>, D::Error> {
    let too_long = |count| format!("has {count} entries; give 1 to {INITIAL_MEMBERS_MAX}");
    deserializer.deserialize_seq(BoundedList {
        max: INITIAL_MEMBERS_MAX,
        expected: "a list",
        too_long,
        item: PhantomData,
    })
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `id` and `name`")]
pub struct InitialMember {
    pub id: HexId,
    /// Its name; on Kubernetes the pod's name.
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapAnswer {
    /// The new cluster's id, hex digits.
    pub cluster_id: String,
}

/// The body of `POST /v1/cluster/transfer-leader`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransferBody {
    /// The voter that should lead. Defaults to one that has caught up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<HexId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TransferAnswer {
    pub leader: HexId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberAnswer {
    /// Its name; on Kubernetes the pod's name.
    pub name: String,
    pub id: HexId,
    pub role: Role,
    /// The number of log entries by which it lags behind the leader; `null` when this node cannot know.
    pub lag: Option<u64>,
    /// The revision of the policies it has applied; `null` when this node cannot know.
    pub applied_revision: Option<u64>,
    /// Its version of Quorate; `null` when this node cannot know.
    pub version: Option<String>,
    /// The highest feature level of its version. Absent when this node cannot know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported_feature_level: Option<u32>,
    /// Whether this node sees it as alive.
    pub reachable: bool,
    /// Its wall clock minus the cluster's date. Absent when this node cannot know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew_seconds: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    Voter,
    Learner,
}

/// A policy as `GET /v1/policies/{ns}/{name}` returns it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyView {
    #[serde(flatten)]
    pub policy: PolicyDocument,
    /// The revision of the policies at which it took effect.
    pub revision: u64,
    /// Its owner. Only the owner may change it; any owner may replace a built-in one.
    pub owner: Owner,
}

/// The answer of `GET /v1/policies`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyList {
    pub revision: u64,
    /// Sorted by name.
    pub policies: Vec<PolicyView>,
}

/// The body of `POST /v1/policies:apply`, as a client writes it. A node parses it with [`crate::parse_policy_set`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PolicySet<P = PolicyDocument> {
    /// Defaults to `api`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// The cluster that the set is for; a node of another cluster rejects it. Clients set it when the address may by
    /// now belong to another pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    pub policies: Vec<P>,
    /// Whether the owner's other policies are deleted. Defaults to true. Nodes before 0.3 do not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prune: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyChanged {
    /// The revision of the policy table from which the change is in effect.
    pub revision: u64,
}

/// The answer to a write of policies or overrides: [`PolicyChanged`] with the likely mistakes in them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Written {
    pub revision: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
}

/// What is valid, but probably not meant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Warning {
    /// `namespace/name` of the policy, override or binding.
    pub name: String,
    /// The field within that object.
    pub path: String,
    pub message: String,
}

/// `namespace/name`, the form of a policy's or override's name in the API.
pub fn policy_ref(name: &PolicyName) -> String {
    [&name.namespace, "/", &name.name].concat()
}

fn one_hit() -> i64 {
    1
}

#[cfg(test)]
mod tests;
