//! The parts of a `RateLimitCluster` that schedule backups and restore one, and their status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use quorate_api::Duration;

/// The annotation of a `RateLimitCluster` with a [`RestoreRequest`] as JSON.
pub const RESTORE_ANNOTATION: &str = "quorate.dev/restore";
/// Maximum length of the texts in the status of backups and restores, in characters.
pub const TEXT_CHARS_MAX: usize = 512;

/// Scheduled backups, to S3 or to a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = Rule::new("has(self.s3) != has(self.claimName)").message("give either s3 or claimName"))]
pub struct Backup {
    /// When to make a backup: the schedule of a `CronJob` in UTC, such as `0 * * * *` or `@daily`.
    #[schemars(length(min = 1, max = 128), regex(pattern = r"^(@[a-z]+( [0-9hms]+)?|[^ =]+( +[^ =]+){4})$"))]
    pub schedule: String,
    /// How many backups are kept. Older ones are deleted after a successful backup.
    #[serde(default = "default_keep")]
    #[schemars(range(min = 1, max = 10_000))]
    pub keep: u32,
    /// A bucket in S3 or in a compatible storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Bucket>,
    /// An existing claim in the cluster's namespace. The backups are in a directory with the name of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct S3Bucket {
    /// The name of an existing bucket.
    #[schemars(length(min = 3, max = 63), regex(pattern = r"^[a-z0-9][a-z0-9.-]*$"))]
    pub bucket: String,
    /// The directory in the bucket. No other cluster may use it. Absent: `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), regex(pattern = r"^[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$"))]
    pub prefix: Option<String>,
    /// The URL of a storage other than Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = r"^https?://[^ $@]+$"))]
    pub endpoint: Option<String>,
    /// The region of the bucket. Absent: `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = r"^[A-Za-z0-9_-]+$"))]
    pub region: Option<String>,
    /// A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: the identity that the platform gives the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret_name: Option<String>,
    /// A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
}

impl S3Bucket {
    pub fn connection(&self) -> S3Connection {
        let Self { endpoint, region, credentials_secret_name, ca_secret_name, .. } = self.clone();
        S3Connection { endpoint, region, credentials_secret_name, ca_secret_name }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct S3Connection {
    /// The URL of a storage other than Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256), regex(pattern = r"^https?://[^ $@]+$"))]
    pub endpoint: Option<String>,
    /// The region of the bucket. Absent: `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = r"^[A-Za-z0-9_-]+$"))]
    pub region: Option<String>,
    /// A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: the identity that the platform gives the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret_name: Option<String>,
    /// A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
}

/// The backup from which a new cluster starts. It has no effect on a cluster or on claims that have data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Restore {
    /// `s3://BUCKET/KEY`, or a path in a claim. With `/` at the end: the newest backup in that directory. Absent: the
    /// cluster waits for `kubectl quorate restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), regex(pattern = r"^(s3://)?[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$"))]
    pub from: Option<String>,
    /// How to reach S3. Absent: as `spec.backup.s3` says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Connection>,
    /// The claim that contains the path. Absent: `spec.backup.claimName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: Option<String>,
    /// How long the new cluster grants no locks and slots, because holders since the backup are unknown. Absent: the
    /// longest `ttl` plus `lockDelay` ever granted, at least 1m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new(Duration::rule("self", "0s", "24h")).message("is out of bounds; give 0s to 24h"))]
    pub lock_pause: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// When the last successful backup ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub last_success_time: Option<Time>,
    /// When the last failed backup began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub last_failure_time: Option<Time>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub last_failure: Option<String>,
    /// Why the operator cannot schedule backups now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub problem: Option<String>,
}

impl BackupStatus {
    /// Whether the last backup has failed, or none can be scheduled.
    pub fn is_failing(&self) -> bool {
        self.problem.is_some() || self.last_failure_time > self.last_success_time
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// The backup, or the directory whose newest backup is used.
    #[schemars(length(max = 512))]
    pub from: String,
    /// Whether the cluster was restored.
    #[serde(default)]
    pub completed: bool,
    /// Why the restore fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub failure: Option<String>,
}

/// The progress of `kubectl quorate restore` or `recover`. While a cluster has it, the operator bootstraps nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreRequest {
    pub phase: RestorePhase,
    /// The absolute path of the backup, on the user's machine.
    pub file: String,
    /// A hash of the file as it was verified.
    pub fingerprint: String,
    /// The `PersistentVolumes` that are kept with the old data.
    pub volumes: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestorePhase {
    /// The operator stops all pods. Then the plugin deletes the claims and the bootstrap record.
    Stop,
    /// The operator starts the pods. Then the plugin sends the file to the first one.
    #[default]
    Start,
}

impl RestoreRequest {
    /// An unreadable annotation stops no pod, but still prevents a bootstrap.
    pub fn parse(annotation: &str) -> Self {
        serde_json::from_str(annotation).unwrap_or_default()
    }
}

fn default_keep() -> u32 {
    7
}

fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time" })
}
