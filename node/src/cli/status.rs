//! `ratelimiter status`: the members of a cluster as one node sees them, and what autopilot does with them.

use std::fmt::Write as _;

use quorate_api::http::{ClusterAnswer, IntentAction, IntentAnswer, MemberAnswer, Role};
use serde::Deserialize;

use super::Failure;
use super::admin_client::{Server, ServerArgs, error_text, read};
use super::output::escaped;
use crate::config::loopback;

/// The data port of a node with default settings.
pub(super) const DATA_PORT: u16 = 20001;
/// The health port of that node.
const HEALTH_PORT: u16 = 20301;
/// The smallest difference between a clock and the cluster's date that is reported, in seconds. The date itself may be off
/// by one, and so may the measurement.
const SKEW_SECONDS_MIN: u64 = 3;

#[derive(clap::Args, Clone, Debug)]
pub struct StatusArgs {
    #[command(flatten)]
    pub server: ServerArgs,
    /// Only check whether the node is ready for requests, and fail with the reason if it is not: for health checks.
    /// Without --server it asks 127.0.0.1:20301
    #[arg(long)]
    pub ready: bool,
}

pub(super) async fn run(args: &StatusArgs) -> Result<(), Failure> {
    if args.ready {
        // Only the health port is asked: a data port that has reached its connection limit must not make a ready node
        // look unready.
        let server = if args.server.names_a_node() {
            args.server.server(HEALTH_PORT)?
        } else {
            Server::at((loopback(), HEALTH_PORT).into())
        };
        return match why_not_ready(&server).await? {
            None => {
                println!("ready");
                Ok(())
            }
            Some(reason) => Err(failure!("not ready: {reason}")),
        };
    }
    let server = args.server.server(DATA_PORT)?;
    let answer = server.get("/v1/cluster").await;
    let answer = answer.map_err(|error| failure!("{error}; ask another node with --server"))?;
    let cluster: ClusterAnswer = read(&server, answer)?;
    let not_ready = why_not_ready(&server).await.ok().flatten();
    print!("{}", describe(&cluster, not_ready.as_deref()));
    Ok(())
}

/// The reason why a node is not ready; `None` if it is.
pub(super) async fn why_not_ready(server: &Server) -> Result<Option<String>, Failure> {
    #[derive(Deserialize)]
    struct Unready {
        reason: String,
    }

    let (status, body) = server.get("/ready").await?;
    if status.is_success() {
        return Ok(None);
    }
    match serde_json::from_slice::<Unready>(&body) {
        Ok(Unready { reason }) => Ok(Some(escaped(&reason))),
        Err(_) => Err(Failure::Failed(error_text(status, &body))),
    }
}

pub(super) fn describe(cluster: &ClusterAnswer, not_ready: Option<&str>) -> String {
    let mut text = not_ready.map_or_else(String::new, |reason| format!("not ready: {reason}\n"));
    if !cluster.cluster_id.is_empty() {
        text.push_str(&table(cluster));
    } else if not_ready.is_none() {
        text.push_str("this node has not joined a cluster yet\n");
    }
    if cluster.policy_reload_failed {
        text.push_str("policy reload failed: this node's policy files are not in force; its log says why\n");
    }
    text
}

fn table(cluster: &ClusterAnswer) -> String {
    let level = cluster.feature_level.map_or_default(|level| format!("  feature level {level}"));
    let mut text =
        format!("cluster {}  term {}  revision {}{level}\n", cluster.cluster_id, cluster.term, cluster.revision);
    let name_width = cluster.members.iter().map(|member| member.name.len()).max().unwrap_or(0).max(4);
    let mut line = |cells: [&str; 7]| {
        let [name, id, role, reachable, lag, revision, version] = cells;
        let row = format!("{name:name_width$}  {id:16}  {role:7}  {reachable:9}  {lag:>6}  {revision:>8}  {version}");
        let _ = writeln!(text, "{}", escaped(row.trim_end()));
    };
    line(["NAME", "ID", "ROLE", "REACHABLE", "LAG", "REVISION", "VERSION"]);
    for member in &cluster.members {
        line([
            &member.name,
            &member.id.to_string(),
            role(cluster, member),
            if member.reachable { "yes" } else { "no" },
            &known(member.lag),
            &known(member.applied_revision),
            member.version.as_deref().unwrap_or("-"),
        ]);
    }
    text.push_str(&awaited_level(cluster).unwrap_or_default());
    text.push_str(&clocks(cluster));
    text.push_str(&autopilot(cluster));
    if cluster.leases > 0 {
        let _ = writeln!(text, "leases: {}", cluster.leases);
    }
    text.push_str(&no_decisions(cluster).unwrap_or_default());
    text
}

/// The members that keep the cluster below the feature level of its newest member, if there are any.
fn awaited_level(cluster: &ClusterAnswer) -> Option<String> {
    let highest = cluster.members.iter().map(|member| member.supported_feature_level).max()??;
    let older = cluster.members.iter().filter(|member| member.supported_feature_level < Some(highest));
    let describe = |member: &MemberAnswer| match member.supported_feature_level {
        Some(level) => format!("{} supports {level}", escaped(&member.name)),
        None => format!("{} does not answer", escaped(&member.name)),
    };
    let older: Vec<_> = older.map(describe).collect();
    (cluster.feature_level? < highest && !older.is_empty())
        .then(|| format!("feature level {highest} waits for all members: {}\n", older.join(", ")))
}

const AWAITS_SECOND_CLOCK: &str = "clocks: one clock does not move the date of a restored cluster; start a second node with an \
                                   empty DATA_DIR and BOOTSTRAP_EXPECT=0\n";

/// The date of the cluster and the clocks that differ from it, one item a line. Older nodes report neither.
fn clocks(cluster: &ClusterAnswer) -> String {
    let mut text = cluster.date.as_ref().map_or_default(|date| format!("date: {}\n", escaped(date)));
    if cluster.clocks_agree == Some(false) && cluster.leader.is_some() {
        // One clock always agrees with itself, so the cluster was restored. Its date is behind by the age of the backup.
        if cluster.members.len() == 1 {
            return text + AWAITS_SECOND_CLOCK;
        }
        text.push_str(if cluster.date.is_some() {
            "clocks: no majority of the voters agrees, so the date is not corrected; synchronize their clocks\n"
        } else {
            "date: none yet, so calendar limits are unavailable; it needs version 0.3 on all members, and a majority of \
             voters whose clocks agree\n"
        });
    }
    for member in &cluster.members {
        if let Some(skew) = member.clock_skew_seconds.filter(|skew| skew.unsigned_abs() >= SKEW_SECONDS_MIN) {
            let name = escaped(&member.name);
            let seconds = skew.unsigned_abs();
            let side = if skew > 0 { "ahead of" } else { "behind" };
            let _ = writeln!(text, "clock: {name} is {seconds} s {side} the cluster's date; synchronize its clock");
        }
    }
    text
}

/// What autopilot does or waits for, one item a line. Empty if there is nothing to do.
fn autopilot(cluster: &ClusterAnswer) -> String {
    let mut text = String::new();
    for IntentAnswer { action: IntentAction::Decommission, member } in &cluster.intents {
        let name = cluster.members.iter().find(|other| other.id == *member).map_or("", |member| &member.name);
        let _ = writeln!(text, "leaving: {} ({member})", escaped(name));
    }
    if let Some(autopilot) = &cluster.autopilot {
        if let Some(operation) = &autopilot.operation {
            let _ = writeln!(text, "autopilot: {}", escaped(operation));
        }
        for wait in &autopilot.waits {
            let _ = writeln!(text, "autopilot waits: {}", escaped(&wait.message));
        }
    }
    text
}

const RESTART_OR_RECOVER: &str =
    "start the missing ones; if their data is lost, recover with `backup --stale` and `restore`";

/// Why the cluster makes no decisions, if this node knows no leader.
fn no_decisions(cluster: &ClusterAnswer) -> Option<String> {
    let voters: Vec<_> = cluster.members.iter().filter(|member| member.role == Role::Voter).collect();
    if cluster.leader.is_some() || voters.is_empty() {
        return None;
    }
    let reachable = voters.iter().filter(|voter| voter.reachable).count();
    let needed = voters.len() / 2 + 1;
    let are = |number| if number == 1 { "is" } else { "are" };
    let counted = format!("no decisions: {reachable} of {} voters {} reachable", voters.len(), are(reachable));
    Some(if reachable < needed {
        format!("{counted}, {needed} {} needed\n{RESTART_OR_RECOVER}\n", are(needed))
    } else {
        format!("{counted}, but none of them leads yet\n")
    })
}

fn role(cluster: &ClusterAnswer, member: &MemberAnswer) -> &'static str {
    match member.role {
        Role::Voter if cluster.leader == Some(member.id) => "Leader",
        Role::Voter => "Voter",
        Role::Learner => "Learner",
    }
}

fn known(value: Option<u64>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use quorate_api::http::{AutopilotAnswer, HexId, KeysAnswer, WaitAnswer};

    use super::*;

    #[test]
    fn table_shows_the_leader_and_unknown_values() {
        let member = |id, name: &str, role, lag| MemberAnswer {
            name: name.to_owned(),
            id: HexId(id),
            role,
            lag,
            applied_revision: lag.map(|_| 7),
            version: lag.map(|_| "0.1.0".to_owned()),
            reachable: lag.is_some(),
            clock_skew_seconds: None,
            supported_feature_level: None,
        };
        let cluster = ClusterAnswer {
            cluster_id: "00000000000000aa".to_owned(),
            node: HexId(2),
            leader: Some(HexId(1)),
            term: 3,
            revision: 7,
            members: vec![
                member(1, "node-1", Role::Voter, Some(0)),
                member(2, "node-2", Role::Voter, None),
                member(3, "node-3", Role::Learner, Some(120)),
            ],
            vacancy: None,
            intents: vec![IntentAnswer { action: IntentAction::Decommission, member: HexId(2) }],
            autopilot: Some(AutopilotAnswer {
                operation: Some("removing node-2".to_owned()),
                waits: vec![WaitAnswer {
                    reason: "CatchingUp".to_owned(),
                    message: "node-3 is catching up".to_owned(),
                }],
            }),
            leases: 0,
            keys: KeysAnswer::default(),
            date: None,
            clocks_agree: None,
            feature_level: None,
            policy_reload_failed: false,
        };
        let expected = "\
cluster 00000000000000aa  term 3  revision 7
NAME    ID                ROLE     REACHABLE     LAG  REVISION  VERSION
node-1  0000000000000001  Leader   yes             0         7  0.1.0
node-2  0000000000000002  Voter    no              -         -  -
node-3  0000000000000003  Learner  yes           120         7  0.1.0
leaving: node-2 (0000000000000002)
autopilot: removing node-2
autopilot waits: node-3 is catching up
";
        assert_eq!(table(&cluster), expected);
        assert_eq!(
            describe(&cluster, Some("this node is draining")),
            format!("not ready: this node is draining\n{expected}")
        );

        let mut cluster = ClusterAnswer { clocks_agree: Some(false), ..cluster };
        assert!(clocks(&cluster).starts_with("date: none yet, so calendar limits are unavailable"));
        cluster.date = Some("2027-01-31T00:00:00Z".to_owned());
        assert!(clocks(&cluster).contains("\nclocks: no majority of the voters agrees"));
        cluster.clocks_agree = Some(true);
        for (member, skew) in cluster.members.iter_mut().zip([1, -90, 3600]) {
            member.clock_skew_seconds = Some(skew);
        }
        let expected = "\
date: 2027-01-31T00:00:00Z
clock: node-2 is 90 s behind the cluster's date; synchronize its clock
clock: node-3 is 3600 s ahead of the cluster's date; synchronize its clock
";
        assert!(table(&cluster).contains(expected), "{}", table(&cluster));
        let members = cluster.members[2..].to_vec();
        let restored = clocks(&ClusterAnswer { clocks_agree: Some(false), members, ..cluster.clone() });
        assert!(restored.contains("start a second node") && !restored.contains("synchronize"), "{restored}");

        for (member, level) in cluster.members.iter_mut().zip([Some(4), None, Some(3)]) {
            member.supported_feature_level = level;
        }
        cluster.feature_level = Some(3);
        let waits = "\nfeature level 4 waits for all members: node-2 does not answer, node-3 supports 3\n";
        assert!(table(&cluster).contains("revision 7  feature level 3\n") && table(&cluster).contains(waits));
        cluster.feature_level = Some(4);
        assert_eq!(awaited_level(&cluster), None);
    }

    #[test]
    fn cluster_without_a_leader_reports_how_many_voters_are_missing() {
        let member = |reachable| MemberAnswer {
            name: "node".to_owned(),
            id: HexId(1),
            role: Role::Voter,
            lag: None,
            applied_revision: None,
            version: None,
            reachable,
            clock_skew_seconds: None,
            supported_feature_level: None,
        };
        let mut cluster = ClusterAnswer {
            cluster_id: "00000000000000aa".to_owned(),
            node: HexId(1),
            leader: None,
            term: 3,
            revision: 7,
            members: vec![member(true), member(false), member(false)],
            vacancy: None,
            intents: vec![],
            autopilot: None,
            leases: 0,
            keys: KeysAnswer::default(),
            date: None,
            clocks_agree: None,
            feature_level: None,
            policy_reload_failed: false,
        };
        assert!(
            table(&cluster)
                .contains("\nno decisions: 1 of 3 voters is reachable, 2 are needed\nstart the missing ones")
        );
        cluster.members[1].reachable = true;
        assert!(table(&cluster).ends_with("\nno decisions: 2 of 3 voters are reachable, but none of them leads yet\n"));
        cluster.leader = Some(HexId(1));
        assert!(!table(&cluster).contains("no decisions"));
    }

    #[test]
    fn node_without_a_cluster_reports_that_once() {
        let cluster = ClusterAnswer {
            cluster_id: String::new(),
            node: HexId(1),
            leader: None,
            term: 0,
            revision: 0,
            members: vec![],
            vacancy: None,
            intents: vec![],
            autopilot: None,
            leases: 0,
            keys: KeysAnswer::default(),
            date: None,
            clocks_agree: None,
            feature_level: None,
            policy_reload_failed: false,
        };
        assert_eq!(describe(&cluster, None), "this node has not joined a cluster yet\n");
        assert_eq!(describe(&cluster, Some("it sees no other node")), "not ready: it sees no other node\n");
    }
}
