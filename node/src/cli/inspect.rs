//! `ratelimiter inspect PATH`: what is in the data folder of a stopped node, or in a backup. Changes nothing there.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use quorate_api::http::policy_ref;
use quorate_limits::{AccountCommand, Batch, ClusterTime, Command, Date, Part};
use quorate_node_replica::consensus::{StoredEntry, check_snapshot, decode_entry, decode_snapshot};
use quorate_node_storage::{
    LogCopy, LogId, LogState, LogStore as _, Record, SnapshotStore as _, read_identity, read_snapshots,
};

use super::output::escaped;
use super::{Failure, backup, count, count_objects, stopped_node};

/// Payload bytes of log entries that are in memory at a time. One entry may have more.
const PIECE_BYTES: usize = 1 << 20;

#[derive(clap::Args, Clone, Debug)]
pub struct InspectArgs {
    /// The data directory of one node, such as ./data/node-1; or a backup: a file, - or s3://BUCKET/KEY
    #[arg(value_name = "PATH")]
    pub dir: PathBuf,
    /// Describes a backup as JSON
    #[arg(long, conflicts_with_all = ["entries", "hash_at"])]
    pub json: bool,
    /// How many of the last log entries to list; 0 for none
    #[arg(long, value_name = "NUMBER", default_value_t = 20)]
    pub entries: u64,
    /// Prints only the hash of the state after this log entry. It is the same on all nodes of a cluster
    #[arg(long, value_name = "INDEX", conflicts_with = "entries")]
    pub hash_at: Option<u64>,
}

pub(super) async fn run(args: &InspectArgs) -> Result<(), Failure> {
    let dir = &args.dir;
    if !dir.is_dir() || backup::has_backups(dir) {
        if args.hash_at.is_some() {
            return Err(Failure::Invalid(vec![format!(
                "--hash-at: {} is not the data directory of a node",
                dir.display()
            )]));
        }
        return backup::inspect(dir, args.json).await;
    }
    if args.json {
        return Err(Failure::Invalid(vec![format!(
            "--json describes only backups, and there is none in {}",
            dir.display()
        )]));
    }
    let _lock = stopped_node::lock(dir)?;
    if let Some(index) = args.hash_at {
        println!("{:032x}", stopped_node::replayed(dir, Some(index)).await?.1.state_hash());
        return Ok(());
    }
    let (text, errors) = report(dir, args.entries).await;
    print!("{text}");
    if errors.is_empty() { Ok(()) } else { Err(Failure::Failed(errors.join("\n"))) }
}

/// Describes everything that can be read. Also returns what is missing or damaged.
async fn report(dir: &Path, entries: u64) -> (String, Vec<String>) {
    let mut errors = Vec::new();
    let mut text = String::new();
    let mut add = |part: Result<String, Failure>| match part {
        Ok(part) => text.push_str(&part),
        Err(error) => errors.push(error.to_string()),
    };
    add(identity(dir));
    let snapshot = snapshot(dir).await;
    let covered = snapshot.as_ref().ok().map(|(covered, _)| *covered);
    add(snapshot.map(|(_, text)| text));
    match LogCopy::open(dir).map_err(Failure::of) {
        Ok(Some(copy)) => {
            let state = copy.log.state();
            // A damaged snapshot was reported already.
            if let Some(covered) = covered {
                add(check_snapshot(covered, state.purged).map(|()| String::new()).map_err(Failure::of));
            }
            add(Ok(log_state(&state, copy.torn_bytes)));
            add(log_entries(&copy, &state, entries));
        }
        Ok(None) => add(Err(failure!("there is no log in {}", dir.display()))),
        Err(error) => add(Err(error)),
    }
    (text, errors)
}

fn identity(dir: &Path) -> Result<String, Failure> {
    let Some(identity) = read_identity(dir).map_err(Failure::of)? else {
        return Err(failure!(
            "there is no node.json in {}; give the data folder of one node, such as ./data/node-1",
            dir.display()
        ));
    };
    let starts = count(usize::try_from(identity.boot).unwrap_or(usize::MAX), "start", "starts");
    let mut text = format!("node       {} ({:016x}), {starts}\n", identity.name, identity.node);
    let cluster = identity.cluster.map_or_else(|| "none yet".to_owned(), |cluster| cluster.to_string());
    let _ = writeln!(text, "cluster    {cluster}");
    if identity.removed {
        text.push_str("removed    by its cluster: the next start moves this data aside and joins as a new node\n");
    }
    if let Some(reason) = identity.refused {
        let _ = writeln!(text, "refused    {reason}");
    }
    Ok(text)
}

/// Describes the snapshot. Also returns the last log entry that it reflects.
async fn snapshot(dir: &Path) -> Result<(Option<LogId>, String), Failure> {
    let image = read_snapshots(dir).last().await.map_err(Failure::of)?;
    let Some(image) = image else { return Ok((None, "snapshot   none\n".to_owned())) };
    let (last, state) = decode_snapshot(&image).await.map_err(Failure::of)?;
    let text = format!(
        "snapshot   up to {}: {} bytes, {}, {}\n",
        position(last),
        image.length(),
        count(state.counters(), "counter", "counters"),
        count_objects(
            state.rules().policies().count(),
            state.rules().overrides().len(),
            state.rules().bindings().len()
        )
    );
    Ok((last, text))
}

fn position(id: Option<LogId>) -> String {
    id.map_or_else(|| "none".to_owned(), |id| format!("entry {id}"))
}

fn log_state(state: &LogState, torn_bytes: u64) -> String {
    let vote = state.vote.map_or_else(
        || "none".to_owned(),
        |vote| {
            let result = if vote.committed { "elected" } else { "not known to be elected" };
            format!("for {:016x} in term {}, {result}", vote.node, vote.term)
        },
    );
    let mut text = format!("vote       {vote}\n");
    for (name, id) in [("committed", state.committed), ("purged", state.purged), ("last", state.last)] {
        let _ = writeln!(text, "{name:9}  {}", position(id));
    }
    if torn_bytes > 0 {
        let bytes = count(usize::try_from(torn_bytes).unwrap_or(usize::MAX), "byte", "bytes");
        let _ = writeln!(text, "torn       {bytes} at the end, never acknowledged; the next start cuts them off");
    }
    text
}

fn log_entries(copy: &LogCopy, state: &LogState, entries: u64) -> Result<String, Failure> {
    let end = state.last.map_or(0, |last| last.index + 1);
    let mut next = end.saturating_sub(entries).max(state.purged.map_or(0, |purged| purged.index + 1));
    if next >= end {
        return Ok(String::new());
    }
    let mut text = line(["INDEX", "TERM", "KIND", "BYTES", "STAMP", "PARTS"]);
    while next < end {
        let records = copy.log.read(next..end, PIECE_BYTES).map_err(Failure::of)?;
        let Some(last) = records.last() else { break };
        next = last.id.index + 1;
        for record in &records {
            text.push_str(&entry(record)?);
        }
    }
    Ok(text)
}

fn entry(record: &Record) -> Result<String, Failure> {
    let content = decode_entry(&record.payload).map_err(|error| failure!("entry {}: {error}", record.id))?;
    let (kind, stamp, parts) = match &content {
        StoredEntry::Blank => ("blank", "-".to_owned(), "-".to_owned()),
        StoredEntry::Membership { .. } => ("membership", "-".to_owned(), "-".to_owned()),
        StoredEntry::Batch(batch) => ("batch", seconds(batch.stamp), parts(batch)),
    };
    let [index, term, bytes] = [record.id.index, record.id.term, record.payload.len() as u64].map(|n| n.to_string());
    Ok(line([&index, &term, kind, &bytes, &stamp, &parts]))
}

fn line([index, term, kind, bytes, stamp, parts]: [&str; 6]) -> String {
    format!("{index:>10}  {term:>5}  {kind:10}  {bytes:>8}  {stamp:>14}  {parts}\n")
}

/// The cluster time in seconds since the bootstrap, with milliseconds.
fn seconds(ClusterTime(nanos): ClusterTime) -> String {
    format!("{}.{:03}s", nanos / 1_000_000_000, nanos / 1_000_000 % 1000)
}

/// The kinds of a batch's parts, each with its number if there are several.
fn parts(batch: &Batch) -> String {
    let mut kinds = BTreeMap::<&str, usize>::new();
    for part in &batch.parts {
        *kinds.entry(kind(part)).or_default() += 1;
    }
    let named = |(kind, number): (&str, usize)| if number == 1 { kind.to_owned() } else { format!("{number} {kind}") };
    let mut kinds: Vec<String> = kinds.into_iter().map(named).collect();
    kinds.extend(batch.parts.iter().flat_map(|part| details(part, batch.stamp)));
    // A batch without parts only advances the time.
    if kinds.is_empty() { "-".to_owned() } else { kinds.join(", ") }
}

/// What a part does to the date, to overrides, to bindings and to accounts. It names no client.
fn details(part: &Part, stamp: ClusterTime) -> Vec<String> {
    match part {
        Part::SetDate(Some(offset)) => vec![format!("date {}", Date(stamp.0.saturating_add_signed(*offset)))],
        Part::SetDate(None) => vec!["the clocks disagree".to_owned()],
        Part::Commands { commands, .. } => {
            let described = commands.iter().filter_map(|command| match command {
                Command::ChangeOverrides(change) => {
                    let owner = change.owner.name();
                    let put = change.put.len();
                    let deleted = change.delete.len();
                    Some(format!("overrides of {owner} ({put} written, {deleted} deleted)"))
                }
                Command::ChangeBindings(change) => {
                    let owner = change.owner.name();
                    let put = change.put.len();
                    let deleted = change.delete.len();
                    Some(format!("bindings of {owner} ({put} written, {deleted} deleted)"))
                }
                Command::Account(AccountCommand::Adjust(adjust) | AccountCommand::AdjustWithNote(adjust, _)) => {
                    Some(format!("adjustment {}", escaped(&adjust.id)))
                }
                Command::Account(AccountCommand::ForgetRetired { policy, accounts }) => {
                    let accounts = count(accounts.len(), "retired account", "retired accounts");
                    Some(format!("deletion of {accounts} of {}", escaped(&policy_ref(policy))))
                }
                Command::Account(AccountCommand::GiveBack(charges)) => {
                    Some(format!("refund of {}", count(charges.len(), "denied charge", "denied charges")))
                }
                Command::Account(AccountCommand::Forget { policy, .. }) => {
                    Some(format!("deletion of an account of {}", escaped(&policy_ref(policy))))
                }
                _ => None,
            });
            described.collect()
        }
        _ => Vec::new(),
    }
}

fn kind(part: &Part) -> &'static str {
    match part {
        Part::OpenSession { .. } => "OpenSession",
        Part::Commands { .. } => "Commands",
        Part::Bootstrap { .. } => "Bootstrap",
        Part::RaiseFeatureLevel(_) => "RaiseFeatureLevel",
        Part::Decommission { .. } => "Decommission",
        Part::OpenNumberedSession { .. } => "OpenNumberedSession",
        Part::SetDate(_) => "SetDate",
        Part::ReplaceMember { .. } => "ReplaceMember",
    }
}

#[cfg(test)]
mod tests {
    use quorate_limits::{OverrideChange, Owner, SessionId, Settings, StateMachine};
    use quorate_node_platform::ClusterId;
    use quorate_node_replica::built_in_policies::bucket_policy;
    use quorate_node_replica::consensus::store_snapshot;
    use quorate_node_storage::{Change, Disk, Identity, Vote};

    use super::*;

    /// A data folder with a node that was refused, and these payloads in its log.
    fn written(payloads: Vec<Vec<u8>>) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let (disk, _lock) = Disk::open(folder.path()).unwrap();
        disk.log.bind(7, 3).unwrap();
        disk.log.write(Change::Vote(Vote { term: 2, node: 7, committed: true })).unwrap();
        let record =
            |(index, payload): (u64, Vec<u8>)| Record { id: LogId { term: 2, index }, payload: payload.into() };
        disk.log.write(Change::Append((0..).zip(payloads).map(record).collect())).unwrap();
        let identity = Identity {
            node: 7,
            name: "node-1".to_owned(),
            boot: 3,
            cluster: Some(ClusterId(10)),
            address: None,
            refused: Some("it is a copy".to_owned()),
            promise: None,
            removed: true,
        };
        disk.identity.save(&identity).unwrap();
        folder
    }

    fn batch(parts: Vec<Part>) -> Vec<u8> {
        [&[1, 1][..], &Batch { stamp: ClusterTime(61_002_999_999), parts }.encode()].concat()
    }

    #[tokio::test]
    async fn data_folder_is_described_with_its_last_log_entries() {
        let leave = |node| Part::Decommission { node };
        let payloads = vec![vec![1, 0], batch(vec![]), batch(vec![leave(1), leave(2), Part::RaiseFeatureLevel(2)])];
        let folder = written(payloads);
        let (text, errors) = report(folder.path(), 2).await;
        let expected = "\
node       node-1 (0000000000000007), 3 starts
cluster    000000000000000a
removed    by its cluster: the next start moves this data aside and joins as a new node
refused    it is a copy
snapshot   none
vote       for 0000000000000007 in term 2, elected
committed  none
purged     none
last       entry 2 of term 2
     INDEX   TERM  KIND           BYTES           STAMP  PARTS
         1      2  batch             10         61.002s  -
         2      2  batch             16         61.002s  2 Decommission, RaiseFeatureLevel
";
        assert_eq!((text.as_str(), errors), (expected, vec![]));
        let (text, _) = report(folder.path(), 0).await;
        assert!(!text.contains("INDEX"), "{text}");
        assert!(
            report(folder.path(), 9).await.0.contains("         0      2  blank              2               -  -\n")
        );
    }

    #[test]
    fn entry_shows_the_date_and_changes_of_overrides() {
        let change = OverrideChange { owner: Owner::Direct, put: vec![], delete: vec![bucket_policy().name] };
        let commands = vec![Command::ChangeOverrides(change)].into();
        let all = vec![
            Part::SetDate(Some(86_400_000_000_000)),
            Part::Commands { session: SessionId(1), sequence: 1, commands },
        ];
        assert_eq!(
            parts(&Batch { stamp: ClusterTime(61_000_000_000), parts: all }),
            "Commands, SetDate, date 1970-01-02T00:01:01Z, overrides of direct (0 written, 1 deleted)"
        );
    }

    #[tokio::test]
    async fn snapshot_is_described_and_a_gap_between_it_and_the_log_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, lock) = Disk::open(folder.path()).unwrap();
        let mut state = StateMachine::default();
        let settings = Settings { secret: [1; 16], counters_max: 1000 };
        let parts = vec![Part::Bootstrap { settings, policies: vec![bucket_policy()] }];
        state.apply(&Batch { parts, ..Batch::default() });
        store_snapshot(&*disk.snapshots, LogId { term: 2, index: 5 }, state.freeze()).await.unwrap();
        disk.log.write(Change::Purge(LogId { term: 2, index: 9 })).unwrap();
        drop((disk, lock));
        let (text, errors) = report(folder.path(), 20).await;
        assert!(text.starts_with("snapshot   up to entry 5 of term 2: "), "{text}");
        assert!(
            text.contains(" bytes, 0 counters, 1 policy\n") && text.contains("purged     entry 9 of term 2"),
            "{text}"
        );
        assert!(
            errors[1].contains("the log begins after entry 9 of term 2: the snapshot is an older copy"),
            "{errors:?}"
        );
    }

    #[tokio::test]
    async fn damage_is_reported_and_the_rest_is_described() {
        let folder = written(vec![vec![9, 9]]);
        let (text, errors) = report(folder.path(), 20).await;
        assert!(text.contains("last       entry 0 of term 2\n"), "{text}");
        assert!(errors[0].starts_with("entry 0 of term 2: this release does not know log entries"), "{errors:?}");
        std::fs::write(folder.path().join("node.json"), "{").unwrap();
        std::fs::write(folder.path().join("snapshot.bin"), "short").unwrap();
        let (text, errors) = report(folder.path(), 0).await;
        assert!(text.starts_with("vote ") && errors.len() == 2, "{text} {errors:?}");
        assert!(
            errors[0].contains("node.json is damaged") && errors[1].contains("snapshot.bin is damaged"),
            "{errors:?}"
        );
    }

    #[tokio::test]
    async fn folder_without_data_or_in_use_is_refused_with_the_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let inspect =
            async || match run(&InspectArgs { dir: folder.path().to_owned(), json: false, entries: 0, hash_at: None })
                .await
            {
                Err(Failure::Failed(error)) => error,
                other => panic!("{other:?}"),
            };
        assert!(inspect().await.contains("give the data folder of one node, such as ./data/node-1"));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "nothing was created");
        let _running = Disk::open(folder.path()).unwrap();
        assert_eq!(inspect().await, format!("a node runs with {}; stop it first", folder.path().display()));
    }
}
