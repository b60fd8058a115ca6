//! The parts of a `RateLimitCluster` that schedule backups and restore one, and their status.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use quorate_api::Duration;

use crate::cluster_pods::Resources;
use crate::pod_schemas::{self, foreign_keys};

/// The annotation of a `RateLimitCluster` with a [`RestoreRequest`] as JSON.
pub const RESTORE_ANNOTATION: &str = "quorate.dev/restore";
/// Maximum length of the texts in the status of backups and restores, in characters.
pub const TEXT_CHARS_MAX: usize = 512;

/// Scheduled backups, to S3 or to a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = Rule::new("has(self.s3) != has(self.claimName)").message("give either s3 or claimName"))]
pub struct Backup {
    /// When to make a backup: the schedule of a `CronJob`, such as `0 * * * *`. The fields are minute (0-59), hour
    /// (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is 0). `@hourly`, `@daily`, `@weekly`, `@monthly` and
    /// `@yearly` work too.
    #[schemars(length(min = 1, max = 128), regex(pattern = r"^(@[a-z]+( [0-9hms]+)?|[^ =]+( +[^ =]+){4})$"))]
    #[x_kube(validation = valid_schedule())]
    pub schedule: String,
    /// The IANA time zone of `schedule`, such as `Europe/Berlin`. Absent: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = r"^[A-Za-z][-+/_A-Za-z0-9]*$"))]
    // The second part fails to evaluate for a zone that the API server does not know.
    #[x_kube(validation = Rule::new("self != 'Local' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0")
        .message("is not a known time zone; give an IANA name such as Europe/Berlin or UTC"))]
    pub time_zone: Option<String>,
    /// `true` pauses the schedule. A running backup continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspend: Option<bool>,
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
    /// The resources of the pods of backups and restores. Absent: requests of 10m and 64Mi, limits of 1 CPU and 512Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Labels of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::labels")]
    #[x_kube(validation = foreign_keys())]
    pub pod_labels: BTreeMap<String, String>,
    /// Annotations of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their
    /// values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::annotations")]
    #[x_kube(validation = foreign_keys())]
    pub pod_annotations: BTreeMap<String, String>,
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
    /// A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret_name: Option<String>,
    /// A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
    /// More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the
    /// region, use their own fields.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "variables")]
    pub env: BTreeMap<String, String>,
}

impl S3Bucket {
    pub fn connection(&self) -> S3Connection {
        let Self { endpoint, region, credentials_secret_name, ca_secret_name, env, .. } = self.clone();
        S3Connection { endpoint, region, credentials_secret_name, ca_secret_name, env }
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
    /// A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret_name: Option<String>,
    /// A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
    /// More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the
    /// region, use their own fields.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "variables")]
    pub env: BTreeMap<String, String>,
}

/// The backup from which a new cluster starts. It has no effect on a cluster or on claims that have data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = Rule::new("!has(self.optional) || !self.optional || (has(self.from) && self.from.endsWith('/'))")
    .message("optional needs a directory; end from with /"))]
pub struct Restore {
    /// `s3://BUCKET/KEY`, or a path in a claim. With `/` at the end: the newest backup in that directory. Absent: the
    /// cluster waits for `kubectl quorate restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), regex(pattern = r"^(s3://)?[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$"))]
    pub from: Option<String>,
    /// Whether a new cluster starts empty if the directory `from` has no backup. `from` must then end with `/`. A
    /// cluster that has lost its data never starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub optional: Option<bool>,
    /// How to reach S3. Absent: as `spec.backup.s3` says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Connection>,
    /// The claim that contains the path. Absent: `spec.backup.claimName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: Option<String>,
    /// How long the new cluster grants no locks and slots, from 0s to 24h. Clients may still hold some that they
    /// acquired after the backup. Absent: the longest `ttl` plus `lockDelay` ever granted, at least 1m.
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
    /// Why the last failed backup failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub last_failure: Option<String>,
    /// When backups are overdue, unless one succeeds before: the second scheduled time after the last success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub due_time: Option<Time>,
    /// Why no backups are started now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub problem: Option<String>,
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
    /// When the cluster was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub completion_time: Option<Time>,
    /// The backup that `spec.restore` has used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub file: Option<String>,
    /// The time of the data in `file`. What the lost cluster decided later is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub backup_time: Option<Time>,
    /// Whether an optional restore has found no backup, so that the cluster has started empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_backup: Option<bool>,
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

/// The values that a `CronJob` accepts in each field. The operator reports a range that ends before it begins.
fn valid_schedule() -> kube::core::Rule {
    let fields = [
        "0*[1-5]?[0-9]",
        "0*(1?[0-9]|2[0-3])",
        "0*([1-9]|[12][0-9]|3[01])",
        "0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)",
        "0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)",
    ];
    let fields = fields.map(|value| {
        let item = format!("([*?]|({value})(-({value}))?)(/0*[1-9][0-9]*)?");
        format!("{item}(,{item})*")
    });
    let names = "yearly|annually|monthly|weekly|daily|midnight|hourly|every ([0-9]+(h|m|s|ms))+";
    kube::core::Rule::new(format!("self.matches('^(@({names})|{})$')", fields.join(" +"))).message(
        "is not a valid schedule; give minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is \
         0), or @hourly, @daily, @weekly, @monthly or @yearly",
    )
}

fn variables(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": 16, "additionalProperties": { "type": "string", "maxLength": 2048 },
        "x-kubernetes-validations": [
            {
                "rule": "self.all(key, key.matches('^(AWS_[A-Z0-9_]{1,60}|HTTPS_PROXY|NO_PROXY)$'))",
                "message": "a name is not valid; use AWS_*, HTTPS_PROXY or NO_PROXY",
            },
            {
                "rule": "self.all(key, !key.matches('^AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|ENDPOINT_URL|REGION)$'))",
                "message": "keys, endpoint and region have their own fields; use credentialsSecretName, endpoint and region",
            },
        ]
    })
}

fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time" })
}
