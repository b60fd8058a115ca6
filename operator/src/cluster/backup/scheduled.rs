//! Keeps the `CronJob` as `spec.backup` describes it, and finds out what keeps it from making backups.

use std::time::Duration;

use jiff::tz::TimeZoneDatabase;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use quorate_crds::cluster_backup::BackupStatus;

use super::cron::Schedule;
use super::results::{self, Stuck};
use super::{Backups, HASH_ANNOTATION, hash_of, jobs, shortened};

/// No watch reports that the pod of a Job does not start, so an unfinished Job is polled.
const POLL: Duration = Duration::from_secs(10);
/// The same, once the problem is reported.
pub(super) const POLL_PROBLEM: Duration = Duration::from_mins(1);

/// Updates `status`, and returns after how long that must be repeated even if no object changes.
pub(super) async fn reconcile(backups: Backups<'_>, status: &mut BackupStatus) -> Duration {
    let mut delay = Duration::MAX;
    let cron_job = Box::pin(apply(backups, &mut delay)).await;
    // Results are read even if the CronJob cannot be applied: its previous version may still make backups.
    let unfinished = read_jobs(backups, cron_job.as_ref().ok().and_then(Option::as_ref), status, &mut delay).await;
    let result = match (cron_job, unfinished) {
        (Err(problem), _) | (_, Err(problem)) => Err(problem),
        (Ok(None), _) => Ok(()),
        (Ok(Some(cron_job)), Ok(has_job)) => check_starts(backups, &cron_job, has_job, status, &mut delay).await,
    };
    status.problem = result.err().map(|problem| shortened(&problem));
    if status.problem.is_some() { delay.min(POLL_PROBLEM) } else { delay }
}

/// Applies or deletes the `CronJob`, and returns it as it is afterwards.
async fn apply(backups: Backups<'_>, delay: &mut Duration) -> Result<Option<CronJob>, String> {
    let Backups { desired, observation, state, plan, .. } = backups;
    let name = desired.names.backup_job();
    let nodes = observation.stateful_set.as_ref().filter(|_| plan.pods.is_some());
    match (&desired.spec.backup, backups.get::<CronJob>(&name).await?, nodes) {
        (None, Some(found), Some(_)) => backups.delete(&found).await.map(|()| None),
        (None, ..) => Ok(None),
        // Before the bootstrap every backup would fail.
        (Some(_), None, _) if state.cluster_id().is_none() => Ok(None),
        (Some(_), None, None) => {
            let cron_job = backups.describe::<CronJob>(&name);
            Err(format!("the operator does not create {cron_job} while the cluster reports {}", plan.reason))
        }
        (Some(_), found, None) => Ok(found),
        (Some(backup), found, Some(nodes)) => {
            let applied = backups.apply(jobs::cron_job(desired, nodes, backup), found.as_ref()).await?;
            if applied.is_none() {
                *delay = POLL.min(*delay);
            }
            Ok(applied.or(found))
        }
    }
}

/// Records how the Jobs have ended, including those that a user has created from the `CronJob`. Returns whether one is
/// unfinished.
async fn read_jobs(
    backups: Backups<'_>,
    cron_job: Option<&CronJob>,
    status: &mut BackupStatus,
    delay: &mut Duration,
) -> Result<bool, String> {
    let mut jobs = backups.list::<Job>().await?;
    jobs.retain(|job| job.name_any() != backups.desired.names.restore_job());
    let pods = if jobs.iter().all(results::is_complete) { Vec::new() } else { backups.list::<Pod>().await? };
    for job in &jobs {
        let failure = backups.failure(job, &pods).await;
        results::record(status, job, &pods, failure.as_deref());
        if results::is_finished(job) {
            continue;
        }
        *delay = if failure.is_some() { POLL_PROBLEM } else { POLL }.min(*delay);
        // It would block the Jobs with the corrected spec until its deadline.
        if failure.is_some() && backups.plan.pods.is_some() && cron_job.is_some_and(|it| is_outdated(job, it)) {
            backups.delete(job).await?;
        }
    }
    Ok(!jobs.iter().all(results::is_finished))
}

fn is_outdated(job: &Job, cron_job: &CronJob) -> bool {
    let template = cron_job.spec.job_template.metadata.as_ref();
    let hash = template.and_then(|template| template.annotations.as_ref()?.get(HASH_ANNOTATION));
    results::is_owned_by(job, cron_job) && hash_of(job) != hash
}

/// Sets when the next success is due. The error says why the `CronJob` starts no Job.
async fn check_starts(
    backups: Backups<'_>,
    cron_job: &CronJob,
    has_job: bool,
    status: &mut BackupStatus,
    delay: &mut Duration,
) -> Result<(), String> {
    let name = backups.describe::<CronJob>(&cron_job.name_any());
    status.due_time = None;
    if backups.desired.spec.backup.as_ref().is_some_and(|backup| backup.suspend == Some(true)) {
        return Ok(());
    }
    if cron_job.spec.suspend == Some(true) {
        return Err(format!("{name} was suspended directly; set spec.backup.suspend to true or false"));
    }
    let schedule = schedule_of(cron_job, backups.now)?;
    let created = cron_job.metadata.creation_timestamp.as_ref();
    let succeeded = status.last_success_time.as_ref().or(created);
    let due = succeeded.and_then(|time| schedule.next(schedule.next(time.0)?));
    status.due_time = due.map(Time);
    let until = |time: Timestamp| Duration::try_from(time.duration_since(backups.now)).ok();
    *delay = due.and_then(until).map_or(*delay, |left| left.min(*delay));

    let started = cron_job.status.as_ref().and_then(|status| status.last_schedule_time.as_ref()).or(created);
    let Some(start) = started.and_then(|time| schedule.next(time.0)).filter(|_| !has_job) else { return Ok(()) };
    if let Some(left) = until(start.checked_add(results::PATIENCE).unwrap_or(start)) {
        *delay = left.min(*delay);
        return Ok(());
    }
    *delay = POLL_PROBLEM.min(*delay);
    // Kubernetes' clock may be a little behind.
    let since = start.checked_sub(SignedDuration::from_secs(5)).unwrap_or(start);
    let warning = backups.warning(Stuck { kind: "CronJob", object: &cron_job.metadata, since }).await;
    warning.map_or(Ok(()), |warning| Err(format!("{name} starts no Job: {warning}")))
}

fn schedule_of(cron_job: &CronJob, now: Timestamp) -> Result<Schedule, String> {
    let text = &cron_job.spec.schedule;
    let zone = cron_job.spec.time_zone.as_deref().unwrap_or("UTC");
    let zone = TimeZoneDatabase::bundled().get(zone).map_err(|_| {
        format!("spec.backup.timeZone: {zone:?} is not a known time zone; give an IANA name such as Europe/Berlin")
    })?;
    let schedule = Schedule::parse(text, zone)
        .ok_or_else(|| format!("spec.backup.schedule: {text:?} is not a valid schedule; give one such as 0 3 * * *"))?;
    match schedule.next(now) {
        Some(_) => Ok(schedule),
        None => Err(format!("spec.backup.schedule: {text:?} matches no date; correct its day or its month")),
    }
}
