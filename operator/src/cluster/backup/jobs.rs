//! Builds the `CronJob` of the backups and the Job of a restore. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::{
    CronJob, CronJobSpec, Job, JobSpec, JobTemplateSpec, PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement,
    PodFailurePolicyRule,
};
use k8s_openapi::api::core::v1::{
    Affinity, Container, KeyToPath, PersistentVolumeClaimVolumeSource, PodSpec, PodTemplateSpec, ResourceRequirements,
    SecretVolumeSource, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_certificates::NODE_HOST;
use quorate_crds::cluster_backup::{Backup, S3Connection};
use quorate_crds::quantity;
use quorate_limits::calendar::time_zone_name;

use super::s3_environment::s3_environment;
use super::{HASH_ANNOTATION, hash};
use crate::cluster::build::owned;
use crate::cluster::validate::DesiredCluster;
use crate::inherited::inherit;
use crate::names::CONTAINER;
use crate::ports::ADMIN_PORT;
use crate::version::numbers;

/// Selects the Jobs of all clusters, and their pods.
pub const ANY_JOB: &str = "app.kubernetes.io/name=quorate,app.kubernetes.io/component=backup";
pub(super) const JOB_CONTAINER: &str = "backup";
/// Where a Job mounts the claim with the backups.
pub(super) const CLAIM_PATH: &str = "/backups/";
/// The annotation of a restore with the id of the empty node that receives the backup.
const NODE_ANNOTATION: &str = "quorate.dev/node-id";
/// A Job that hangs must end, because it blocks the next ones.
const DEADLINE_SECONDS: i64 = 3600;
/// How long a finished restore is kept. A failed one is started again afterwards.
pub(super) const RESTORE_KEPT_SECONDS: i32 = 3600;
/// Kubernetes retries after 10, 20 and 40 s, which outlasts an election and a cached DNS answer.
const RETRIES: i32 = 3;
/// Only the group of the pod may read keys.
const FILE_MODE: i32 = 0o440;

enum Storage<'a> {
    S3(S3Connection),
    /// Mounted at `/backups`. Kubernetes creates `directory` if it is missing.
    Claim {
        name: &'a str,
        directory: Option<String>,
    },
}

pub(super) fn metadata(desired: &DesiredCluster, name: String) -> ObjectMeta {
    let mut metadata = owned(desired, name);
    metadata.labels.get_or_insert_default().extend(desired.names.job_labels());
    metadata
}

pub(super) fn cron_job(desired: &DesiredCluster, nodes: &StatefulSet, backup: &Backup) -> CronJob {
    let (file, storage) = if let Some(s3) = &backup.s3 {
        let prefix = s3.prefix.clone().unwrap_or_else(|| desired.key().to_string());
        (format!("s3://{}/{}/", s3.bucket, prefix.trim_end_matches('/')), Storage::S3(s3.connection()))
    } else {
        let name = backup.claim_name.as_deref().unwrap_or_default();
        (CLAIM_PATH.to_owned(), Storage::Claim { name, directory: Some(desired.names.cluster()) })
    };
    let arguments = vec!["backup".to_owned(), file, format!("--keep={}", backup.keep)];
    let spec = job_spec(desired, nodes, arguments, &desired.names.peers(), storage);
    // Jobs inherit it, so it shows which were created from an earlier spec.
    let annotations = Some([(HASH_ANNOTATION.to_owned(), hash(&spec))].into());
    let of_jobs = ObjectMeta { labels: Some(desired.names.job_labels()), annotations, ..ObjectMeta::default() };
    // Kubernetes knows a zone only in its exact spelling.
    let time_zone = backup.time_zone.as_ref().map(|zone| time_zone_name(zone).unwrap_or_else(|| zone.clone()));
    CronJob {
        metadata: metadata(desired, desired.names.backup_job()),
        spec: CronJobSpec {
            schedule: backup.schedule.clone(),
            time_zone: Some(time_zone.unwrap_or_else(|| "Etc/UTC".to_owned())),
            suspend: backup.suspend,
            concurrency_policy: Some("Forbid".to_owned()),
            successful_jobs_history_limit: Some(1),
            failed_jobs_history_limit: Some(1),
            job_template: JobTemplateSpec {
                metadata: Some(inherit(&desired.spec.inherited_metadata, of_jobs)),
                spec: Some(spec),
            },
            ..CronJobSpec::default()
        },
        status: None,
    }
}

/// `node` is the id of the first pod's node. The error says what the spec lacks.
pub(super) fn restore_job(
    desired: &DesiredCluster,
    nodes: &StatefulSet,
    node: u64,
    is_optional: bool,
) -> Result<Job, String> {
    let restore = desired.spec.restore.as_ref().and_then(|restore| Some((restore, restore.from.as_ref()?)));
    let (restore, from) = restore.ok_or("spec.restore.from is missing")?;
    let backup = desired.spec.backup.as_ref();
    let (file, storage) = if from.starts_with("s3://") {
        let connection = restore.s3.clone().or_else(|| Some(backup?.s3.as_ref()?.connection()));
        (from.clone(), Storage::S3(connection.unwrap_or_default()))
    } else {
        let name = restore.claim_name.as_deref().or_else(|| backup?.claim_name.as_deref());
        let name = name.ok_or("spec.restore.from is a path, but no claim is named; set spec.restore.claimName")?;
        (format!("{CLAIM_PATH}{from}"), Storage::Claim { name, directory: None })
    };
    let mut arguments = vec!["restore".to_owned(), file, format!("--members={}", desired.replicas)];
    arguments.extend(restore.lock_pause.map(|pause| format!("--lock-pause={pause}")));
    arguments.extend(is_optional.then(|| "--optional".to_owned()));
    arguments.extend(writes_report(desired).then(|| "--report=/dev/termination-log".to_owned()));
    // Always the same pod: two nodes that restore would become two clusters.
    let host = format!("{}.{}", desired.names.pod(0), desired.names.peers());
    let pod_failure_policy = is_optional.then(end_without_backup);
    let spec = JobSpec { pod_failure_policy, ..job_spec(desired, nodes, arguments, &host, storage) };
    let mut metadata = metadata(desired, desired.names.restore_job());
    metadata.annotations.get_or_insert_default().insert(NODE_ANNOTATION.to_owned(), format!("{node:016x}"));
    Ok(Job {
        metadata,
        spec: Some(JobSpec { ttl_seconds_after_finished: Some(RESTORE_KEPT_SECONDS), ..spec }),
        status: None,
    })
}

/// Whether the nodes' image has `restore --report`.
pub(super) fn writes_report(desired: &DesiredCluster) -> bool {
    numbers(&desired.spec.version) >= vec![0, 6]
}

/// Ends the Job without a retry if `restore --optional` finds no backup. No other rule gives the Job that reason.
fn end_without_backup() -> PodFailurePolicy {
    let on_exit_codes = Some(PodFailurePolicyOnExitCodesRequirement {
        container_name: Some(JOB_CONTAINER.to_owned()),
        operator: "In".to_owned(),
        values: vec![3],
    });
    let rule = PodFailurePolicyRule { action: "FailJob".to_owned(), on_exit_codes, on_pod_conditions: None };
    PodFailurePolicy { rules: vec![rule] }
}

/// The pod has the image, the user and the restrictions of the nodes, and may run where they may.
fn job_spec(
    desired: &DesiredCluster,
    nodes: &StatefulSet,
    mut arguments: Vec<String>,
    host: &str,
    storage: Storage<'_>,
) -> JobSpec {
    arguments.extend([
        format!("--server=https://{host}.{}.svc:{ADMIN_PORT}", desired.namespace),
        format!("--server-name={NODE_HOST}"),
        "--ca=/keys/ca.crt".to_owned(),
        "--cert=/keys/tls.crt".to_owned(),
        "--key=/keys/tls.key".to_owned(),
    ]);
    let mut volumes = vec![secret_volume("keys", desired.names.backup_keys(), None)];
    let mut environment = None;
    match storage {
        Storage::S3(connection) => {
            environment = Some(s3_environment(&connection));
            volumes.extend(connection.ca_secret_name.map(|name| secret_volume("s3-ca", name, Some("ca.crt"))));
        }
        Storage::Claim { name, directory } => volumes.push(claim_volume(name, directory)),
    }
    let (volumes, mounts) = volumes.into_iter().unzip();
    let pod = nodes.spec.template.spec.clone().unwrap_or_default();
    let node = pod.containers.into_iter().find(|container| container.name == CONTAINER).unwrap_or_default();
    let node_affinity = pod.affinity.and_then(|affinity| affinity.node_affinity);
    let container = Container {
        name: JOB_CONTAINER.to_owned(),
        image: node.image,
        image_pull_policy: node.image_pull_policy,
        args: Some(arguments),
        env: environment,
        resources: Some(resources(desired.spec.backup.as_ref())),
        security_context: node.security_context,
        // So the operator learns why it failed, without the permission to read logs.
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        volume_mounts: Some(mounts),
        ..Container::default()
    };
    JobSpec {
        active_deadline_seconds: Some(DEADLINE_SECONDS),
        backoff_limit: Some(RETRIES),
        template: PodTemplateSpec {
            metadata: Some(inherit(&desired.spec.inherited_metadata, pod_metadata(desired))),
            spec: Some(PodSpec {
                // Their affinity to pods is left out: it separates the voters, and could exclude every machine.
                affinity: node_affinity.map(|it| Affinity { node_affinity: Some(it), ..Affinity::default() }),
                automount_service_account_token: Some(false),
                enable_service_links: Some(false),
                containers: vec![container],
                image_pull_secrets: pod.image_pull_secrets,
                node_selector: pod.node_selector,
                priority_class_name: pod.priority_class_name,
                restart_policy: Some("Never".to_owned()),
                security_context: pod.security_context,
                service_account_name: pod.service_account_name,
                tolerations: pod.tolerations,
                volumes: Some(volumes),
                ..PodSpec::default()
            }),
        },
        ..JobSpec::default()
    }
}

fn pod_metadata(desired: &DesiredCluster) -> ObjectMeta {
    let template = &desired.spec.pod_template;
    let mut labels = template.labels.clone();
    let mut annotations = template.annotations.clone();
    if let Some(backup) = &desired.spec.backup {
        labels.extend(backup.pod_labels.clone());
        annotations.extend(backup.pod_annotations.clone());
    }
    labels.extend(desired.names.job_labels());
    let annotations = Some(annotations).filter(|annotations| !annotations.is_empty());
    ObjectMeta { labels: Some(labels), annotations, ..ObjectMeta::default() }
}

fn resources(backup: Option<&Backup>) -> ResourceRequirements {
    let given = |quantities: &BTreeMap<String, quantity::Quantity>| {
        (!quantities.is_empty()).then(|| quantities.iter().map(|(name, it)| (name.clone(), it.into())).collect())
    };
    let default = |cpu: &str, memory: &str| {
        Some([("cpu", cpu), ("memory", memory)].map(|(name, it)| (name.to_owned(), Quantity(it.to_owned()))).into())
    };
    let (requests, limits) = match backup.and_then(|backup| backup.resources.as_ref()) {
        Some(resources) => (given(&resources.requests), given(&resources.limits)),
        // A backup is streamed, so these do not depend on its size. Resource quotas may demand limits.
        None => (default("10m", "64Mi"), default("1", "512Mi")),
    };
    ResourceRequirements { requests, limits, claims: None }
}

/// Mounts a Secret, or only one `file` of it, at `/NAME`.
fn secret_volume(name: &str, secret: String, file: Option<&str>) -> (Volume, VolumeMount) {
    let source = SecretVolumeSource {
        secret_name: Some(secret),
        default_mode: Some(FILE_MODE),
        items: file.map(|file| vec![KeyToPath { key: file.to_owned(), path: file.to_owned(), ..KeyToPath::default() }]),
        ..SecretVolumeSource::default()
    };
    (Volume { name: name.to_owned(), secret: Some(source), ..Volume::default() }, mount(name))
}

fn claim_volume(claim: &str, directory: Option<String>) -> (Volume, VolumeMount) {
    let source = PersistentVolumeClaimVolumeSource { claim_name: claim.to_owned(), read_only: None };
    let volume = Volume { name: "backups".to_owned(), persistent_volume_claim: Some(source), ..Volume::default() };
    (volume, VolumeMount { sub_path: directory, ..mount("backups") })
}

fn mount(name: &str) -> VolumeMount {
    VolumeMount { name: name.to_owned(), mount_path: format!("/{name}"), ..VolumeMount::default() }
}
