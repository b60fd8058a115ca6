//! Which pods have the state of a cluster, and whose is the most recent.

use serde_json::Value;

use crate::kubectl::Kubectl;

/// The last entry in the log of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub cluster: String,
    pub term: u64,
    pub index: u64,
}

/// Each pod with its position, or with the reason why it has none.
pub type Survey = Vec<(String, Result<Position, String>)>;

/// Without `is_stale` it fails unless the node reaches a leader.
pub fn position(kubectl: &Kubectl, pod: &str, is_stale: bool) -> Result<Position, String> {
    let arguments: Vec<_> =
        ["backup", "--dry-run", "--json"].into_iter().chain(is_stale.then_some("--stale")).collect();
    let text = kubectl.in_pod(pod, &arguments).map_err(|error| {
        if error.contains("unrecognized subcommand") {
            return "it runs a version before 0.3; raise spec.version, and delete the pod if it is not replaced"
                .to_owned();
        }
        error.lines().find(|line| !line.starts_with("waiting for")).unwrap_or_default().to_owned()
    })?;
    let facts: Value = serde_json::from_str(&text).unwrap_or_default();
    match (facts["cluster"].as_str(), facts["term"].as_u64(), facts["index"].as_u64()) {
        (Some(cluster), Some(term), Some(index)) => Ok(Position { cluster: cluster.to_owned(), term, index }),
        _ => Err("it did not print its log position".to_owned()),
    }
}

pub fn survey(kubectl: &Kubectl, cluster: &str) -> Result<Survey, String> {
    let mut pods = kubectl.pods(cluster)?;
    pods.sort();
    Ok(pods.into_iter().map(|pod| (pod.clone(), position(kubectl, &pod, true))).collect())
}

/// The pod whose log Raft would prefer: the highest term, and then the highest index.
///
/// # Errors
/// No pod has data, or they have data of different clusters, whose logs cannot be compared.
pub fn most_recent(survey: &Survey) -> Result<(&str, &Position), String> {
    let mut survivors = survey.iter().filter_map(|(pod, position)| Some((pod.as_str(), position.as_ref().ok()?)));
    let Some(best) = survivors.clone().rev().max_by_key(|(_, position)| (position.term, position.index)) else {
        return Err(format!(
            "no running pod has data. Start a pod whose volume is left, or use a backup: kubectl quorate restore\n{}",
            describe(survey)
        ));
    };
    if survivors.any(|(_, position)| position.cluster != best.1.cluster) {
        let remedy = "Delete the claims and pods whose data is not needed";
        return Err(format!("the pods have data of different clusters. {remedy}\n{}", describe(survey)));
    }
    Ok(best)
}

/// A line for each pod.
pub fn describe(survey: &Survey) -> String {
    let lines = survey.iter().map(|(pod, position)| match position {
        Ok(Position { cluster, term, index }) => format!("  {pod}: cluster {cluster}, term {term}, index {index}"),
        Err(why) => format!("  {pod}: no data: {why}"),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The pod from which `kubectl quorate backup` reads.
pub fn source_of_backup(kubectl: &Kubectl, cluster: &str, is_stale: bool) -> Result<String, String> {
    kubectl.text(&["get", "ratelimitcluster", cluster])?;
    if is_stale {
        return most_recent(&survey(kubectl, cluster)?).map(|(pod, _)| pod.to_owned());
    }
    let mut failures = Survey::new();
    for pod in kubectl.pods(cluster)? {
        match position(kubectl, &pod, false) {
            Ok(_) => return Ok(pod),
            failure => failures.push((pod, failure)),
        }
    }
    Err(format!("no pod of {cluster} has the current state; without a quorum use --stale\n{}", describe(&failures)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn best(positions: &[Option<(&str, u64, u64)>]) -> Result<String, String> {
        let pods = positions.iter().enumerate().map(|(ordinal, position)| {
            let position = position.map(|(cluster, term, index)| Position { cluster: cluster.to_owned(), term, index });
            (format!("edge-{ordinal}"), position.ok_or_else(|| "empty".to_owned()))
        });
        most_recent(&pods.collect()).map(|(pod, _)| pod.to_owned())
    }

    #[test]
    fn higher_term_wins_over_a_longer_log() {
        assert_eq!(best(&[Some(("c", 2, 900)), Some(("c", 3, 11)), None, Some(("c", 3, 10))]).unwrap(), "edge-1");
    }

    #[test]
    fn no_survivor_and_survivors_of_two_clusters_are_errors() {
        assert!(best(&[None]).unwrap_err().ends_with("edge-0: no data: empty"));
        assert!(best(&[Some(("a", 1, 1)), Some(("b", 2, 2))]).unwrap_err().contains("different clusters"));
    }
}
