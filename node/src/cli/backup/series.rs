//! The backups in a directory or prefix: their names, which is the newest, and which are obsolete.
//!
//! A name has the time of one machine, which may be wrong. So the order comes from the headers.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::NaiveDateTime;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_node_replica::backup_file::{BackupError, Header, Reader};

use super::local_file::PARTIAL;
use super::location::{Location, Target, local_names};
use crate::cli::Failure;

const NAME_FORMAT: &str = "quorate-%Y%m%dT%H%M%S%.3fZ-";
const EXTENSION: &str = ".backup";
/// How many headers are read at a time.
const READS_MAX: usize = 8;

struct Entry {
    name: String,
    header: Header,
}

impl Entry {
    /// Orders the backups of one cluster, as Raft orders logs.
    fn position(&self) -> (u64, u64, &str) {
        (self.header.term, self.header.index, &self.name)
    }
}

/// The name of a backup in a series. It has the time of the node, like the backup itself.
pub(super) fn name_of(header: &Header) -> String {
    let cluster = header.cluster.replace(|c: char| !c.is_ascii_hexdigit(), "");
    format!("{}{cluster}{EXTENSION}", header.created_at.format(NAME_FORMAT))
}

/// The id of the cluster, if this is the name of a backup in a series.
fn cluster_of(name: &str) -> Option<&str> {
    let cluster = NaiveDateTime::parse_and_remainder(name, NAME_FORMAT).ok()?.1.strip_suffix(EXTENSION)?;
    cluster.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some(cluster)
}

fn is_backup(name: &str) -> bool {
    cluster_of(name).is_some()
}

/// Whether a directory has a series of backups, and is not that of a node.
pub fn has_backups(dir: &Path) -> bool {
    !dir.join("node.json").exists() && local_names(dir).is_ok_and(|names| names.iter().any(|name| is_backup(name)))
}

/// The file, or the newest one of the series.
pub(super) async fn resolve(target: Target) -> Result<Location, Failure> {
    let series = match target {
        Target::File(file) => return Ok(file),
        Target::Series(series) => series,
    };
    let mut names = series.names().await?;
    names.retain(|name| is_backup(name));
    let (entries, mut unreadable) = read_headers(&series, &names).await;
    // It is most likely the newest, and an older state must not be restored by accident.
    if let Some(error) = names.iter().max().and_then(|last| unreadable.remove(last)) {
        return Err(error);
    }
    for error in unreadable.values() {
        eprintln!("warning: a backup is ignored: {error}");
    }
    newest(&entries).map(|entry| series.child(&entry.name)).ok_or_else(|| {
        failure!("{series} has no file with a name like quorate-TIME-CLUSTER{EXTENSION}; give the name of the backup")
    })
}

/// Whether a directory has no backup under any name. The first backup creates its directory, so one that does not exist is empty.
pub(super) async fn is_empty(series: &Location) -> Result<bool, Failure> {
    // Without the `/` at its end, so that a link to a volume that is not mounted is not missing.
    let is_missing = |dir: &Path| {
        dir.components().as_path().symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
    };
    if matches!(series, Location::Local(dir) if is_missing(dir)) {
        return Ok(true);
    }
    Ok(!series.names().await?.iter().any(|name| name.ends_with(EXTENSION)))
}

/// Deletes all but the `keep` newest backups of the cluster of `written`, which itself always stays. Backups of other clusters
/// stay too: a cluster that was started empty by mistake must not delete those of its predecessor.
pub(super) async fn prune(series: &Location, written: &str, keep: usize) -> Result<(), Failure> {
    let (own, others): (Vec<_>, Vec<_>) =
        series.names().await?.into_iter().partition(|name| cluster_of(name) == cluster_of(written));
    let (entries, unreadable) = read_headers(series, &own).await;
    for error in unreadable.values() {
        eprintln!("warning: a backup is neither counted nor deleted: {error}");
    }
    for name in obsolete(entries, others, written, keep) {
        series.child(&name).delete().await?;
        eprintln!("deleted {}", series.child(&name));
    }
    Ok(())
}

/// Also returns what is wrong with the other files, by their names.
async fn read_headers(series: &Location, names: &[String]) -> (Vec<Entry>, BTreeMap<String, Failure>) {
    let mut entries = Vec::new();
    let mut unreadable = BTreeMap::new();
    let mut reads = stream::iter(names.to_vec())
        .map(|name| async move { (read_header(&series.child(&name)).await, name) })
        .buffered(READS_MAX);
    while let Some((header, name)) = reads.next().await {
        match header {
            Ok(header) => entries.push(Entry { name, header }),
            Err(error) => drop(unreadable.insert(name, error)),
        }
    }
    (entries, unreadable)
}

async fn read_header(file: &Location) -> Result<Header, Failure> {
    let mut pieces = file.read().await?;
    let mut reader = Reader::without_state();
    while let Some(piece) = pieces.try_next().await? {
        let pushed = reader.push(&piece);
        // Damage behind the header does not change the place of a file. It is reported when the file is used.
        if let Some(header) = reader.header() {
            return Ok(header.clone());
        }
        pushed.map_err(|error| failure!("{file} {error}"))?;
    }
    Err(failure!("{file} {}", BackupError::Truncated(reader.bytes())))
}

/// Each cluster has its own log, so only its last backup competes. That loses to a cluster that was restored from it. Among the
/// rest, the latest state wins.
fn newest(entries: &[Entry]) -> Option<&Entry> {
    let mut sorted: Vec<&Entry> = entries.iter().collect();
    sorted.sort_by_key(|entry| entry.position());
    let last: BTreeMap<&str, &Entry> = sorted.into_iter().map(|entry| (&*entry.header.cluster, entry)).collect();
    last.values().copied().max_by_key(|Entry { name, header }| {
        let is_continued = last.values().any(|other| other.header.continues(header));
        (!is_continued, header.date().unwrap_or(header.created_at), name)
    })
}

/// The backups of one cluster that do not stay, and those of the `other_files` that a killed process has left before all that do.
fn obsolete(mut entries: Vec<Entry>, mut other_files: Vec<String>, written: &str, keep: usize) -> Vec<String> {
    entries.sort_by(|one, other| one.position().cmp(&other.position()));
    let mut old: Vec<String> = entries.into_iter().map(|entry| entry.name).collect();
    let kept = old.split_off(old.len().saturating_sub(keep));
    old.retain(|name| name != written);
    let first_kept = kept.iter().map(String::as_str).fold(written, Ord::min);
    other_files.retain(|name| {
        let backup = name.strip_suffix(PARTIAL).and_then(|rest| rest.rsplit_once('.')).map(|(backup, _)| backup);
        backup.is_some_and(|backup| cluster_of(backup) == cluster_of(written) && backup < first_kept)
    });
    [old, other_files].concat()
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::*;

    /// A backup that a machine wrote on `day` by its clock, of a state from the day `as_of`.
    fn entry(cluster: &str, (term, index): (u64, u64), day: i64, as_of: i64) -> Entry {
        let time = |day: i64| DateTime::from_timestamp(day * 86_400, 0).unwrap();
        let header = Header {
            cluster: cluster.to_owned(),
            node: "a".to_owned(),
            term,
            index,
            created_at: time(day),
            as_of: time(as_of),
            stale: false,
            version: "0.4.0".to_owned(),
            feature_level: 4,
            restored_from: None,
            salvaged: None,
        };
        Entry { name: name_of(&header), header }
    }

    fn name(day: i64) -> String {
        entry("c1", (0, 0), day, day).name
    }

    /// The first was written with a clock that was ahead. The last has the highest index, but is of a deposed leader.
    fn series() -> Vec<Entry> {
        let backups = [((1, 10), 900), ((2, 20), 3), ((2, 30), 4), ((1, 40), 5)];
        backups.map(|(position, day)| entry("c1", position, day, day)).into()
    }

    #[test]
    fn backups_of_a_cluster_are_ordered_by_their_position_and_the_written_one_stays() {
        assert_eq!(newest(&series()).unwrap().name, name(4));
        assert_eq!(obsolete(series(), vec![], &name(4), 2), [name(900), name(5)]);
        assert_eq!(obsolete(series(), vec![], &name(5), 1), [name(900), name(3)]);
    }

    #[test]
    fn of_other_files_only_old_leftovers_of_this_cluster_are_obsolete() {
        let partial = |day| format!("{}.0a1b2c3d.partial", name(day));
        let of_another = [name(2), partial(2)].map(|name| name.replace("-c1", "-c2"));
        let others = [partial(2), partial(6), "quorate-mine.backup".to_owned()].into_iter().chain(of_another).collect();
        assert_eq!(obsolete(series(), others, &name(4), 4), [partial(2)]);
    }

    #[test]
    fn restored_cluster_follows_its_source_and_other_clusters_are_ordered_by_their_dates() {
        let newest_cluster = |entries: &[Entry]| newest(entries).unwrap().header.cluster.clone();
        let source = entry("c1", (7, 500), 900, 900);
        let mut restored = entry("c2", (1, 5), 4, 4);
        restored.header.restored_from = Some(format!("{:032x}", source.header.id()));
        let mut entries = vec![source, restored];
        assert_eq!(newest_cluster(&entries), "c2");
        entries.push(entry("c1", (7, 600), 901, 3));
        assert_eq!(newest_cluster(&entries), "c2", "a survivor of the old cluster is backed up later");
        entries.push(entry("c1", (8, 700), 5, 5));
        assert_eq!(newest_cluster(&entries), "c1", "the old cluster is in use again");
        entries.push(entry("c3", (1, 1), 6, 0));
        assert_eq!(newest_cluster(&entries), "c3", "it has no date");
    }
}
