//! Scheduled backups and `spec.restore`. Jobs with the nodes' image do the work, so no backup passes through the operator.
//! `jobs` builds them, `credential` their certificate, and `results` reads how they ended. `scheduled` manages the
//! `CronJob`, `cron` knows when that is due, and `backed_up` turns the status into a condition. `restored` reports
//! which backup a cluster has started from.
//!
//! Errors become part of the status of the backups or of the restore, and never delay a repair of the cluster. A cluster
//! without backups costs no request.

mod backed_up;
mod credential;
mod cron;
mod jobs;
mod restored;
mod results;
mod s3_environment;
mod scheduled;

use std::hash::Hasher as _;
use std::time::{Duration, SystemTime};

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, ResourceExt as _};
use quorate_crds::cluster_backup::{BackupStatus, RestoreStatus, TEXT_CHARS_MAX};
use quorate_crds::{RateLimitClusterStatus, Reason};
use serde::Serialize;
use siphasher::sip::SipHasher13;

use super::applied::Intent;
use super::bootstrap_record::BootstrapRecord;
use super::observe::Observation;
use super::ownership::Ownership;
use super::plan::Plan;
use super::records::Records;
use super::state::ClusterState;
use super::validate::DesiredCluster;
use super::warning_events::{Involved, latest_warning};
use crate::context::Context;
use crate::error::{Error, done_or_gone};
use crate::names::{CLUSTER_FIELD_MANAGER, CLUSTER_LABEL};
use crate::write_status::Namespaced;

pub(super) use backed_up::set_backed_up;
pub(super) use jobs::ANY_JOB;

/// The annotation with a hash of what the operator wrote. A Job cannot be changed, so one with another hash is replaced.
const HASH_ANNOTATION: &str = "quorate.dev/hash";

/// One reconciliation of a cluster's backups. Its errors are messages for the status.
#[derive(Clone, Copy)]
pub(super) struct Backups<'a> {
    pub context: &'a Context,
    pub records: &'a Records,
    pub desired: &'a DesiredCluster,
    pub observation: &'a Observation,
    pub state: &'a ClusterState,
    pub plan: &'a Plan,
    pub now: Timestamp,
}

impl Backups<'_> {
    /// Returns the next `status.backup` and `status.restore`, and the longest delay until the next reconciliation.
    pub async fn reconcile(
        self,
        before: &RateLimitClusterStatus,
    ) -> (Option<BackupStatus>, Option<RestoreStatus>, Duration) {
        let mut restore = self.restore_status(before.restore.as_ref()).await;
        let has_started_empty = |restore: &RestoreStatus| restore.no_backup.is_some() && self.state.bootstrap.is_some();
        let is_pending =
            |restore: Option<&RestoreStatus>| restore.is_some_and(|it| !it.completed && !has_started_empty(it));
        let is_starting_empty = before.cluster_id.is_none() && restore.as_ref().is_some_and(has_started_empty);
        let has_schedule = self.desired.spec.backup.is_some() || before.backup.is_some();
        let is_used =
            has_schedule || is_starting_empty || is_pending(restore.as_ref()) || is_pending(before.restore.as_ref());
        if !is_used || self.desired.deleting || self.state.name_conflict.is_some() {
            return (before.backup.clone(), restore, Duration::MAX);
        }
        let credential =
            self.apply_credential(self.desired.spec.backup.is_some() || is_pending(restore.as_ref())).await;
        if let Some(restore) = restore.as_mut().filter(|restore| !restore.completed && self.awaits_job()) {
            // The Job starts only after the status names the backup, because the bootstrap record is taken from there.
            if before.restore.as_ref().is_some_and(|before| !before.completed && before.from == restore.from) {
                let result = if credential.is_ok() { self.run_restore(restore).await } else { credential.clone() };
                restore.failure = result.err().map(|failure| shortened(&failure));
            }
        }
        if is_starting_empty {
            // Monitoring would report it as a failed Job. Kubernetes deletes it later if this fails.
            if let Ok(Some(job)) = self.get::<Job>(&self.desired.names.restore_job()).await {
                _ = self.delete(&job).await;
            }
        }
        if !has_schedule {
            return (None, restore, Duration::MAX);
        }
        let mut backup = before.backup.clone().unwrap_or_default();
        let mut delay = scheduled::reconcile(self, &mut backup).await;
        if let Err(problem) = credential {
            (backup.problem, delay) = (Some(shortened(&problem)), delay.min(scheduled::POLL_PROBLEM));
        }
        // The status stays until the CronJob is deleted, because only the status shows that there may be one.
        let is_removed = self.desired.spec.backup.is_none() && self.plan.pods.is_some() && backup.problem.is_none();
        ((!is_removed).then_some(backup), restore, delay)
    }

    /// Whether all pods run with empty disks, and wait for the Job.
    fn awaits_job(self) -> bool {
        matches!(self.plan.reason, Reason::Restoring | Reason::RestoreFailed) && self.desired.restore_request.is_none()
    }

    async fn restore_status(self, before: Option<&RestoreStatus>) -> Option<RestoreStatus> {
        match &self.state.bootstrap {
            Some(BootstrapRecord::Restored { cluster, from }) => Some(self.restored(cluster, from, before).await),
            Some(_) => before.filter(|before| before.no_backup.is_some()).cloned(),
            None if self.awaits_job() => {
                let from = self.desired.spec.restore.as_ref()?.from.clone()?;
                Some(RestoreStatus { from, ..RestoreStatus::default() })
            }
            None => before.filter(|before| !before.completed).cloned(),
        }
    }

    /// Renews the certificate even while the cluster is paused. If it is not needed, the Secret is emptied, because the
    /// operator may not delete Secrets.
    async fn apply_credential(self, is_needed: bool) -> Result<(), String> {
        let found = self.get::<Secret>(&self.desired.names.backup_keys()).await?;
        let secret = match &self.observation.keys.keys {
            Some(keys) if is_needed => credential::secret(self.desired, keys, found.as_ref(), SystemTime::now())?,
            _ if found.is_some() && !is_needed => credential::empty_secret(self.desired),
            _ => return Ok(()),
        };
        self.apply(secret, found.as_ref()).await.map(drop)
    }

    /// Starts the Job, or replaces it if the spec or the first disk has changed. The error says why it fails.
    async fn run_restore(self, status: &mut RestoreStatus) -> Result<(), String> {
        let node = self.state.pods.get(&0).and_then(|pod| pod.node.as_ref());
        let (Some(nodes), Some(node)) = (&self.observation.stateful_set, node) else { return Ok(()) };
        let job = with_hash(jobs::restore_job(
            self.desired,
            nodes,
            node.id,
            self.desired.may_start_empty(self.state.was_bootstrapped),
        )?);
        match self.get::<Job>(&job.name_any()).await? {
            None => {
                let created = self.api::<Job>().create(&PostParams::default(), &job).await;
                created.map(drop).map_err(self.failed::<Job>("creating", &job.name_any()))
            }
            Some(found) if hash_of(&found) != hash_of(&job) => self.delete(&found).await,
            Some(found) if results::has_found_no_backup(&found) => {
                status.no_backup = Some(true);
                Ok(())
            }
            Some(found) => self.failure(&found, &self.list::<Pod>().await?).await.map_or(Ok(()), Err),
        }
    }

    /// Why a Job has given up, or why its pod does not exist or start; `None` while it may succeed without help.
    async fn failure(self, job: &Job, pods: &[Pod]) -> Option<String> {
        match results::failure(job, pods) {
            None => self.warning(results::stuck(job, pods, self.now)?).await,
            failure => failure,
        }
    }

    async fn warning(self, results::Stuck { kind, object, since }: results::Stuck<'_>) -> Option<String> {
        let name = object.name.as_deref()?;
        let uid = object.uid.as_deref();
        let warning = latest_warning(self.context, Involved { kind, namespace: &self.desired.namespace, name, uid });
        warning.await.filter(|warning| warning.time >= Some(since)).map(|warning| warning.to_string())
    }

    fn api<K: Namespaced>(self) -> Api<K> {
        self.context.api(Some(&self.desired.namespace))
    }

    fn describe<K: Namespaced>(self, name: &str) -> String {
        format!("{} {}/{name}", K::kind(&()), self.desired.namespace)
    }

    fn failed<K: Namespaced>(self, verb: &str, name: &str) -> impl FnOnce(kube::Error) -> String + use<K> {
        let what = format!("{verb} {}", self.describe::<K>(name));
        |error| Error::api(what)(error).short_message()
    }

    /// An object of somebody else is an error.
    async fn get<K: Namespaced>(self, name: &str) -> Result<Option<K>, String> {
        match self.api::<K>().get_opt(name).await.map_err(self.failed::<K>("reading", name))? {
            Some(found) if Ownership::of(self.desired, found.meta()) != Ownership::Ours => Err(format!(
                "{} does not belong to this cluster; delete it, or run `kubectl quorate adopt {}`",
                self.describe::<K>(name),
                self.desired.names.cluster()
            )),
            found => Ok(found),
        }
    }

    async fn list<K: Namespaced>(self) -> Result<Vec<K>, String> {
        let selector = format!("{ANY_JOB},{CLUSTER_LABEL}={}", self.desired.names.cluster());
        let list = self.api::<K>().list(&ListParams::default().labels(&selector)).await;
        list.map(|list| list.items).map_err(self.failed::<K>("listing", "*"))
    }

    /// Sends nothing if neither `object` nor `found` has changed since the last apply. The version ensures that it still
    /// belongs to this cluster. Returns the object, or `None` if it has changed since it was read: Kubernetes updates the
    /// status of a `CronJob` just when its Job triggers a reconciliation.
    async fn apply<K: Namespaced + Serialize>(self, object: K, found: Option<&K>) -> Result<Option<K>, String> {
        let mut object = with_hash(object);
        let key = self.desired.key();
        let name = object.name_any();
        let intent = Intent::of(&K::kind(&()), &name, &object);
        if self.records.with(&key, |record| record.applied.is_current(&intent, found.map(K::meta))) {
            return Ok(found.cloned());
        }
        object.meta_mut().resource_version = found.and_then(|found| found.meta().resource_version.clone());
        let params = PatchParams { force: found.is_some(), ..PatchParams::apply(CLUSTER_FIELD_MANAGER) };
        let applied = self.api::<K>().patch(&name, &params, &Patch::Apply(&object)).await;
        if found.is_some() && matches!(&applied, Err(kube::Error::Api(status)) if status.code == 409) {
            return Ok(None);
        }
        let applied = applied.map_err(self.failed::<K>("applying", &name))?;
        self.records.with(&key, |record| record.applied.insert(intent, applied.meta()));
        Ok(Some(applied))
    }

    /// Also deletes the pods, which Kubernetes would keep for a Job.
    async fn delete<K: Namespaced>(self, object: &K) -> Result<(), String> {
        let preconditions = Some(Preconditions { uid: object.uid(), resource_version: None });
        let params = DeleteParams { preconditions, ..DeleteParams::background() };
        let name = object.name_any();
        let deleted = self.api::<K>().delete(&name, &params).await;
        done_or_gone(deleted, format!("deleting {}", self.describe::<K>(&name))).map_err(|error| error.short_message())
    }
}

fn with_hash<K: Namespaced + Serialize>(mut object: K) -> K {
    let hash = hash(&object);
    object.annotations_mut().insert(HASH_ANNOTATION.to_owned(), hash);
    object
}

fn hash(value: &impl Serialize) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(&serde_json::to_vec(value).unwrap_or_default());
    format!("{:016x}", hasher.finish())
}

fn hash_of(job: &Job) -> Option<&String> {
    job.annotations().get(HASH_ANNOTATION)
}

fn shortened(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(TEXT_CHARS_MAX).collect()
}
