//! Which pods have the state of a cluster, and whose is the most recent.

use std::fmt;

use serde_json::Value;

use crate::failure::{Cause, Failure, failure};
use crate::kubectl::Kubectl;

/// The last entry in the log of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub cluster: String,
    pub term: u64,
    pub index: u64,
}

/// Why a pod has no position, with the error of its node or of `kubectl`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoPosition {
    /// Its node says that it has no state.
    Empty,
    /// Its node could not be asked, so its volume may have the most recent data.
    Unreachable(String),
    Failed(String),
}

impl NoPosition {
    fn of(error: &Failure) -> Self {
        let line = error.message.lines().find(|line| !line.starts_with("waiting for")).unwrap_or_default().to_owned();
        match error.cause {
            Cause::UnknownCommand => {
                let remedy = "raise spec.version, and delete the pod if it is not replaced";
                Self::Failed(format!("it runs a version before 0.3; {remedy}"))
            }
            Cause::NoState => Self::Empty,
            Cause::ProgramFailed | Cause::UnknownFlag(_) | Cause::Forbidden { .. } => Self::Failed(line),
            _ => Self::Unreachable(line),
        }
    }
}

impl fmt::Display for NoPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("no data"),
            Self::Unreachable(why) => write!(f, "unreachable, its volume may have data: {why}"),
            Self::Failed(why) => f.write_str(why),
        }
    }
}

pub type PodPositions = Vec<(String, Result<Position, NoPosition>)>;

/// Without `is_stale` it fails unless the node reaches a leader.
pub fn position(kubectl: &Kubectl, pod: &str, is_stale: bool) -> Result<Position, NoPosition> {
    let arguments: Vec<_> =
        ["backup", "--dry-run", "--json"].into_iter().chain(is_stale.then_some("--stale")).collect();
    let text = kubectl.in_pod(pod, &arguments, None).map_err(|error| NoPosition::of(&error))?;
    let facts: Value = serde_json::from_str(&text).unwrap_or_default();
    match (facts["cluster"].as_str(), facts["term"].as_u64(), facts["index"].as_u64()) {
        (Some(cluster), Some(term), Some(index)) => Ok(Position { cluster: cluster.to_owned(), term, index }),
        _ => Err(NoPosition::Failed("it did not print its log position".to_owned())),
    }
}

pub fn survey(kubectl: &Kubectl, cluster: &str) -> Result<PodPositions, Failure> {
    let mut pods = kubectl.pods(cluster)?;
    pods.sort();
    Ok(pods.into_iter().map(|pod| (pod.clone(), position(kubectl, &pod, true))).collect())
}

/// The pod whose log Raft would prefer: the highest term, and then the highest index.
///
/// # Errors
/// No pod has data, or they have data of different clusters, whose logs cannot be compared.
pub fn most_recent(survey: &PodPositions) -> Result<(&str, &Position), Failure> {
    let mut survivors = survey.iter().filter_map(|(pod, position)| Some((pod.as_str(), position.as_ref().ok()?)));
    let Some(best) = survivors.clone().rev().max_by_key(|(_, position)| (position.term, position.index)) else {
        return Err(failure!(
            "no pod that responds has data. Start a pod whose volume is left, or use a backup: kubectl quorate restore\n{}",
            describe(survey)
        ));
    };
    if survivors.any(|(_, position)| position.cluster != best.1.cluster) {
        let remedy = "Delete the claims and pods whose data is not needed";
        return Err(failure!("the pods have data of different clusters. {remedy}\n{}", describe(survey)));
    }
    Ok(best)
}

/// A line for each pod.
pub fn describe(survey: &PodPositions) -> String {
    let lines = survey.iter().map(|(pod, position)| match position {
        Ok(Position { cluster, term, index }) => format!("  {pod}: cluster {cluster}, term {term}, index {index}"),
        Err(why) => format!("  {pod}: {why}"),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The pod from which `kubectl quorate backup` reads.
pub fn source_of_backup(kubectl: &Kubectl, cluster: &str, is_stale: bool) -> Result<String, Failure> {
    kubectl.text(&["get", "ratelimitcluster", cluster])?;
    if is_stale {
        return most_recent(&survey(kubectl, cluster)?).map(|(pod, _)| pod.to_owned());
    }
    let mut failures = PodPositions::new();
    for pod in kubectl.pods(cluster)? {
        match position(kubectl, &pod, false) {
            Ok(_) => return Ok(pod),
            failure => failures.push((pod, failure)),
        }
    }
    Err(failure!("no pod of {cluster} has the current state; without a quorum use --stale\n{}", describe(&failures)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn best(positions: &[Option<(&str, u64, u64)>]) -> Result<String, Failure> {
        let pods = positions.iter().enumerate().map(|(ordinal, position)| {
            let position = position.map(|(cluster, term, index)| Position { cluster: cluster.to_owned(), term, index });
            (format!("edge-{ordinal}"), position.ok_or(NoPosition::Empty))
        });
        most_recent(&pods.collect()).map(|(pod, _)| pod.to_owned())
    }

    #[test]
    fn only_a_node_that_says_so_has_no_data() {
        let exited = |text: &str| format!("ratelimiter: {text}\ncommand terminated with exit code 1");
        let dead = "Error from server: error dialing backend: dial tcp 10.0.0.2:10250: connect: no route to host";
        let errors =
            [exited("this node has no state: it has not joined a cluster"), dead.to_owned(), exited("it is busy")];
        let survey =
            errors.iter().map(|error| ("pod".to_owned(), Err(NoPosition::of(&Failure::of_kubectl(error))))).collect();
        assert_eq!(
            describe(&survey),
            format!(
                "  pod: no data\n  pod: unreachable, its volume may have data: {dead}\n  pod: ratelimiter: it is busy"
            )
        );
    }

    #[test]
    fn code_of_the_node_decides_over_its_text() {
        let exited = |text: &str, code: &str| {
            let json = serde_json::json!({"error": text, "code": code});
            let printed = format!("ratelimiter: {text}\n{json}\ncommand terminated with exit code 1");
            NoPosition::of(&Failure::of_kubectl(&printed))
        };
        assert_eq!(exited("any text", "no_state"), NoPosition::Empty);
        for code in ["not_ready", "of_a_later_release"] {
            let failed = NoPosition::Failed("ratelimiter: this node has no state".to_owned());
            assert_eq!(exited("this node has no state", code), failed);
        }
    }

    #[test]
    fn higher_term_wins_over_a_longer_log() {
        assert_eq!(best(&[Some(("c", 2, 900)), Some(("c", 3, 11)), None, Some(("c", 3, 10))]).unwrap(), "edge-1");
    }

    #[test]
    fn no_survivor_and_survivors_of_two_clusters_are_errors() {
        assert!(best(&[None]).unwrap_err().message.ends_with("edge-0: no data"));
        assert!(best(&[Some(("a", 1, 1)), Some(("b", 2, 2))]).unwrap_err().message.contains("different clusters"));
    }
}
