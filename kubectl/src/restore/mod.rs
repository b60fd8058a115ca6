//! `kubectl quorate restore` and `recover`, which differ only in where the backup comes from.
//!
//! Once a verified backup is on the user's machine, an annotation of the cluster records the request. From then on the
//! operator bootstraps nothing, and [`steps`] leads to a new cluster with the state of that file.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod steps;

use std::io::{IsTerminal as _, stdin};
use std::ops::ControlFlow::{self, Break, Continue};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_crds::cluster_backup::{RESTORE_ANNOTATION, RestorePhase, RestoreRequest};
use serde_json::{Value, json};

use crate::backup_file::{self, fingerprint};
use crate::failure::{Failure, failure};
use crate::kubectl::{Direction, Kubectl, has_condition, name, printable, why_operator_holds};
use crate::survivors::{self, NoPosition, PodPositions};
use steps::{ClusterSnapshot, Step, if_machine_is_dead};

/// The annotation that the operator gives a claim whose node has data of a cluster.
const CLUSTER_ID_ANNOTATION: &str = "quorate.dev/cluster-id";
/// The annotation of a kept `PersistentVolume`, with the namespace and the name of its former claim.
const KEPT_ANNOTATION: &str = "quorate.dev/kept-from";
/// Flux removes what the default field managers of `kubectl` have written.
const FIELD_MANAGER: &str = "--field-manager=quorate-restore";

#[derive(clap::Args, Clone, Debug)]
pub struct RestoreArgs {
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Do not keep the old volumes: leave them to their reclaim policy. Needs no permission for PersistentVolumes
    #[arg(long)]
    discard_volumes: bool,
    /// How long the new cluster grants no locks and slots [default: the longest ttl plus lockDelay ever granted, at least 1m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    lock_pause: Option<Duration>,
    /// How long to wait for one step
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "10m")]
    timeout: Duration,
}

pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = text.parse::<quorate_crds::Duration>().map_err(|error| error.to_string())?;
    Ok(Duration::from_nanos(duration.as_nanos()))
}

pub fn recover(kubectl: &Kubectl, cluster: &str, output: Option<&Path>, args: &RestoreArgs) -> Result<(), Failure> {
    let restore = Restore { kubectl, cluster, args };
    let snapshot = ClusterSnapshot::read(kubectl, cluster)?;
    if let Some(request) = snapshot.request() {
        return restore.resume(&snapshot, request, output);
    }
    let survey = survivors::survey(kubectl, cluster)?;
    let (pod, position) = survivors::most_recent(&survey)?;
    // The status may be out of date, so the nodes are asked too.
    let reaches_leader =
        |(pod, stale): &(String, Result<_, _>)| stale.is_ok() && survivors::position(kubectl, pod, false).is_ok();
    if survey.iter().any(reaches_leader) {
        println!("{cluster} has a quorum, so there is nothing to recover");
        return Ok(());
    }
    if has_condition(&snapshot.cluster, "QuorumHealthy", "True") {
        return Err(failure!("no pod reaches a leader, but the operator reports a quorum; see: kubectl quorate check"));
    }
    let id = position.cluster.replace(|c: char| !c.is_ascii_alphanumeric(), "");
    let file =
        output.map_or_else(|| PathBuf::from(format!("{cluster}-{id}-{}.backup", position.index)), Path::to_owned);
    let volumes = restore.volumes_to_keep(&snapshot, &survey);
    println!("{cluster} has no quorum. Its pods:\n{}\n", printable(&survivors::describe(&survey)));
    for (pod, _) in survey.iter().filter(|(_, position)| matches!(position, Err(NoPosition::Unreachable(_)))) {
        println!("Step 3 waits for pod {pod} to stop. {}\n", if_machine_is_dead(&snapshot.cluster, pod));
    }
    let source = format!("Save the state of {pod} in {}, and verify it.", file.display());
    let loss = format!(
        "Hits and locks that the cluster acknowledged, but {pod} has not received, are lost. If a missing member can\n\
         still return with its volume, wait for it instead: then nothing is lost."
    );
    restore.confirm(&snapshot, &source, &volumes, &loss)?;
    let saved = backup_file::save(kubectl, pod, true, &file)?;
    println!("saved {}: {}", file.display(), saved.summary);
    restore.begin(RestorePhase::Stop, &file, saved.fingerprint, &volumes)
}

pub fn restore(kubectl: &Kubectl, cluster: &str, file: &Path, args: &RestoreArgs) -> Result<(), Failure> {
    let restore = Restore { kubectl, cluster, args };
    let snapshot = ClusterSnapshot::read(kubectl, cluster)?;
    let given = fingerprint(file)?;
    // Another file may take the place of one that was lost, once the empty pods run.
    if let Some(request) = snapshot.request().filter(|it| it.fingerprint == given || it.phase == RestorePhase::Stop) {
        return restore.resume(&snapshot, request, Some(file));
    }
    let survey = survivors::survey(kubectl, cluster)?;
    let pod = snapshot.started_pods().find(|pod| responds(pod, &survey)).ok_or_else(|| {
        let namespace = snapshot.cluster["metadata"]["namespace"].as_str().unwrap_or_default();
        failure!(
            "{cluster} has no running pod that could verify the backup; see: kubectl quorate status {cluster}\n\
             If a pod's volume is lost for good, give it a new one, and run this command again once the pod runs:\n\
             kubectl delete pvc -n {namespace} data-POD --wait=false && kubectl delete pod -n {namespace} POD --force"
        )
    })?;
    let verified = backup_file::verify(kubectl, pod, file)?;
    println!("{}: {}", file.display(), verified.summary);
    if snapshot.awaits_backup() {
        return restore.begin(RestorePhase::Start, file, verified.fingerprint, &[]);
    }
    let volumes = restore.volumes_to_keep(&snapshot, &survey);
    let loss = format!("All that {cluster} has counted since the backup is lost: these hits are admitted again.");
    restore.confirm(&snapshot, &format!("Use the backup {}.", file.display()), &volumes, &loss)?;
    restore.begin(RestorePhase::Stop, file, verified.fingerprint, &volumes)
}

/// A pod on a dead machine still counts as started.
fn responds(pod: &str, survey: &PodPositions) -> bool {
    survey.iter().any(|(name, position)| name == pod && !matches!(position, Err(NoPosition::Unreachable(_))))
}

/// The claims of the survivors, and those of members that do not respond, which may be more recent.
fn may_have_data(claim: &Value, survey: &PodPositions) -> bool {
    match survey.iter().find(|(pod, _)| name(claim) == format!("data-{pod}")) {
        Some((_, Ok(_))) => true,
        Some((_, Err(NoPosition::Empty))) => false,
        _ => claim["metadata"]["annotations"][CLUSTER_ID_ANNOTATION].is_string(),
    }
}

/// A `PersistentVolume` with old data.
struct Volume {
    name: String,
    /// `NAMESPACE/NAME`
    claim: String,
}

struct Restore<'a> {
    kubectl: &'a Kubectl,
    cluster: &'a str,
    args: &'a RestoreArgs,
}

impl Restore<'_> {
    fn volumes_to_keep(&self, snapshot: &ClusterSnapshot, survey: &PodPositions) -> Vec<Volume> {
        let volumes = snapshot.claims().filter(|claim| may_have_data(claim, survey)).filter_map(|claim| {
            let path = format!("{}/{}", claim["metadata"]["namespace"].as_str()?, name(claim));
            Some(Volume { name: claim["spec"]["volumeName"].as_str()?.to_owned(), claim: path })
        });
        volumes.filter(|_| !self.args.discard_volumes).collect()
    }

    /// Shows the plan, checks that it can be completed, and asks.
    fn confirm(&self, snapshot: &ClusterSnapshot, source: &str, volumes: &[Volume], loss: &str) -> Result<(), Failure> {
        let cluster = self.cluster;
        let volumes: Vec<_> = volumes.iter().map(|it| format!("{} ({})", it.name, it.claim)).collect();
        let kept = if volumes.is_empty() {
            "Keep no volume.".to_owned()
        } else {
            format!("Keep these volumes until you delete them: {}.", volumes.join(", "))
        };
        let claims = snapshot.claims().map(name).collect::<Vec<_>>().join(", ");
        println!(
            "1. {source}\n2. {kept}\n3. Stop all pods of {cluster}, and wait until they are gone.\n\
             4. Delete the claims {claims}.\n5. Start a new cluster of {} pods from the file, behind the same Service.\n\n\
             {loss}\nLocks and slots pause after the start, because their holders are unknown.\n",
            snapshot.cluster["spec"]["replicas"]
        );
        if let Some(why) = why_operator_holds(&snapshot.cluster) {
            return Err(failure!("the operator would not stop the pods: {why}"));
        }
        for kind in ["persistentvolumeclaims", "configmaps"] {
            let allowed = self.kubectl.text(&["auth", "can-i", "delete", kind]);
            allowed.map_err(|_| failure!("you need the permission to delete {kind} in the namespace of {cluster}"))?;
        }
        if self.args.yes {
            return Ok(());
        }
        if !stdin().is_terminal() {
            return Err(failure!("nothing was changed; confirm the plan with --yes"));
        }
        eprint!("Type the name of the cluster to continue: ");
        let mut answer = String::new();
        stdin().read_line(&mut answer).map_err(|error| failure!("cannot read the answer: {error}"))?;
        if answer.trim() == cluster { Ok(()) } else { Err(failure!("nothing was changed")) }
    }

    fn begin(&self, phase: RestorePhase, file: &Path, fingerprint: String, volumes: &[Volume]) -> Result<(), Failure> {
        for Volume { name, claim } in volumes {
            let metadata = json!({"annotations": {KEPT_ANNOTATION: claim}});
            let patch = json!({"metadata": metadata, "spec": {"persistentVolumeReclaimPolicy": "Retain"}}).to_string();
            self.kubectl.text(&["patch", "persistentvolume", name, "--type=merge", "--patch", &patch]).map_err(|error| {
                failure!("cannot keep volume {name}: {error}\nNothing was deleted. With --discard-volumes only the file is kept.")
            })?;
        }
        let file = std::path::absolute(file).map_err(|error| failure!("{}: {error}", file.display()))?;
        let volumes = volumes.iter().map(|volume| volume.name.clone()).collect();
        let request = RestoreRequest { phase, file: file.display().to_string(), fingerprint, volumes };
        self.annotate(Some(&request))?;
        self.complete(request, &file)
    }

    /// The user has confirmed the plan before. `file` replaces the recorded path.
    fn resume(&self, snapshot: &ClusterSnapshot, request: RestoreRequest, file: Option<&Path>) -> Result<(), Failure> {
        let file = file.map_or_else(|| PathBuf::from(&request.file), Path::to_owned);
        let is_needed = snapshot.next_step(request.phase, false) != Step::Finish;
        if is_needed && fingerprint(&file).ok().as_ref() != Some(&request.fingerprint) {
            return Err(failure!(
                "a restore of {} is in progress, but {} is missing or is another file. Continue with the original: \
                 kubectl quorate restore {} -f FILE",
                request.file,
                file.display(),
                self.cluster
            ));
        }
        println!("continuing the restore of {}", printable(&request.file));
        self.complete(request, &file)
    }

    fn complete(&self, mut request: RestoreRequest, file: &Path) -> Result<(), Failure> {
        let kubectl = self.kubectl;
        let cluster = self.cluster;
        let mut is_sent = false;
        loop {
            let (step, snapshot) = self.wait_until(|snapshot| match snapshot.next_step(request.phase, is_sent) {
                Step::Wait(what) => Continue(what),
                step => Break(step),
            })?;
            // For example, the command runs twice. These claims may be those of the new cluster.
            if snapshot.request().as_ref() != Some(&request) {
                return Err(failure!("somebody else has continued or cancelled the restore of {cluster}"));
            }
            match step {
                Step::Wait(_) => {}
                Step::DeleteClaims(claims) => {
                    println!("all old nodes are gone; deleting the claims {}", claims.join(", "));
                    let delete = ["delete", "persistentvolumeclaims", "--wait=false", "--ignore-not-found"];
                    kubectl.text(&delete.into_iter().chain(claims.iter().map(String::as_str)).collect::<Vec<_>>())?;
                }
                Step::DeleteRecord(record) => drop(kubectl.text(&["delete", "configmap", &record])?),
                Step::Start => {
                    request.phase = RestorePhase::Start;
                    self.annotate(Some(&request))?;
                }
                Step::Send(pod) => {
                    self.send(&pod, file, &snapshot)?;
                    is_sent = true;
                }
                Step::Finish => break,
            }
        }
        self.annotate(None)?;
        if !request.volumes.is_empty() {
            println!(
                "these PersistentVolumes keep the old data until you delete them: {}",
                printable(&request.volumes.join(", "))
            );
        }
        self.wait_until(|snapshot| {
            let is_ready = has_condition(&snapshot.cluster, "Ready", "True");
            if is_ready { Break(()) } else { Continue("the restored cluster to become ready".to_owned()) }
        })?;
        println!("{cluster} is restored and decides again");
        Ok(())
    }

    fn send(&self, pod: &str, file: &Path, snapshot: &ClusterSnapshot) -> Result<(), Failure> {
        println!("sending the backup to {pod}");
        let members = format!("--members={}", snapshot.cluster["spec"]["replicas"]);
        let pause = self.args.lock_pause.map(|pause| format!("--lock-pause={}ms", pause.as_millis()));
        let arguments: Vec<_> = ["restore", "-", &members].into_iter().chain(pause.as_deref()).collect();
        let sent = self.kubectl.copy(pod, &arguments, Direction::Upload, &backup_file::open(file)?);
        sent.map(drop).map_err(|error| failure!("{pod} was not restored: {error}\nRun the command again to continue."))
    }

    fn annotate(&self, request: Option<&RestoreRequest>) -> Result<(), Failure> {
        let text = request.map(|request| json!(request).to_string());
        let patch = json!({"metadata": {"annotations": {RESTORE_ANNOTATION: text}}}).to_string();
        let arguments = ["patch", "ratelimitcluster", self.cluster, "--type=merge", FIELD_MANAGER, "--patch", &patch];
        self.kubectl.text(&arguments).map(drop)
    }

    /// `probe` continues with what it waits for.
    fn wait_until<T>(
        &self,
        probe: impl Fn(&ClusterSnapshot) -> ControlFlow<T, String>,
    ) -> Result<(T, ClusterSnapshot), Failure> {
        let started = Instant::now();
        loop {
            let snapshot = ClusterSnapshot::read(self.kubectl, self.cluster)?;
            match probe(&snapshot) {
                Break(found) => return Ok((found, snapshot)),
                Continue(what) if started.elapsed() < self.args.timeout => self.kubectl.pause(&what),
                Continue(what) => {
                    return Err(failure!(
                        "timed out waiting for {what}. The operator reports: {}\nThe restore is not cancelled. Fix the \
                         cause, and run the command again; see docs/guides/backup.md.",
                        snapshot.progressing("message")
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survivors::Position;

    #[test]
    fn pod_on_a_dead_machine_is_not_asked_to_verify() {
        let survey = vec![
            ("edge-0".to_owned(), Err(NoPosition::Unreachable(String::new()))),
            ("edge-1".to_owned(), Err(NoPosition::Empty)),
        ];
        assert_eq!(["edge-0", "edge-1"].map(|pod| responds(pod, &survey)), [false, true]);
    }

    #[test]
    fn volume_is_kept_unless_it_is_known_to_be_empty() {
        let survey = vec![
            ("edge-0".to_owned(), Ok(Position { cluster: "c1".to_owned(), term: 1, index: 1 })),
            ("edge-1".to_owned(), Err(NoPosition::Empty)),
            ("edge-2".to_owned(), Err(NoPosition::Unreachable(String::new()))),
        ];
        let kept = |annotations: Value| {
            let claim =
                |ordinal| json!({"metadata": {"name": format!("data-edge-{ordinal}"), "annotations": annotations}});
            [0, 1, 2, 3].map(|ordinal| may_have_data(&claim(ordinal), &survey))
        };
        assert_eq!(kept(json!({CLUSTER_ID_ANNOTATION: "c1"})), [true, false, true, true]);
        assert_eq!(kept(json!({})), [true, false, false, false]);
    }
}
