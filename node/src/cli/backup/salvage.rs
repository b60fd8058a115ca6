//! `ratelimiter backup --from DIR --salvage`: the latest state that a damaged data directory still has.

use std::io;
use std::path::Path;

use chrono::SecondsFormat;
use quorate_limits::{Date, Frozen, StateMachine};
use quorate_node_platform::{ClusterId, Platform as _, Tokio};
use quorate_node_replica::backup_file::Header;
use quorate_node_replica::consensus::{decode_snapshot, replay};
use quorate_node_storage::{OpenError, SalvagedLog, SnapshotStore as _, read_identity, read_snapshots};

/// The most damaged places that are printed.
const NAMED_MAX: usize = 10;

/// Prints what is damaged and what is lost. `None` if it finds no damage. The caller locks the directory.
pub(super) async fn salvage(dir: &Path) -> io::Result<Option<(Header, Frozen)>> {
    // A wrong path must not look like the loss of all data.
    if !["node.json", "snapshot.bin", "log"].iter().any(|name| dir.join(name).exists()) {
        return Ok(None);
    }
    let mut damage = Vec::new();
    let identity = match read_identity(dir) {
        Err(error) if OpenError::is_damage(&error) => None,
        identity => identity?,
    };
    if identity.is_none() {
        damage.push("node.json is missing or damaged, so the backup names no cluster and no node".to_owned());
    }
    let image = match read_snapshots(dir).last().await {
        Err(error) if OpenError::is_damage(&error) => {
            damage.push("snapshot.bin is damaged, so only the log is used".to_owned());
            None
        }
        image => image?,
    };
    let (covered, mut state) = match image {
        Some(image) => decode_snapshot(&image).await?,
        None => (None, StateMachine::default()),
    };
    let mut log = SalvagedLog::open(dir, covered)?;
    damage.append(&mut log.damage);
    if damage.is_empty() && log.last_known <= log.last() {
        return Ok(None);
    }
    print_damage(&damage);
    if let Some(last) = log.last() {
        replay(&log, &mut state, covered, last.index)?;
    }
    let Some(last) = log.last().filter(|_| state.settings().is_bootstrapped()) else {
        return Err(io::Error::other(
            "it has neither a valid snapshot nor the first entries of the log; use the data directory of another member, \
             or run `ratelimiter restore` with an earlier backup",
        ));
    };
    let cluster = identity.as_ref().and_then(|identity| identity.cluster).unwrap_or(ClusterId(0));
    let node = identity.map_or_else(|| "unknown".to_owned(), |identity| identity.name);
    let mut header = Header::new(cluster, node, last, &state, Date(Tokio::wall_clock()));
    let loss = loss(&header, &log);
    eprintln!("warning: this backup is salvaged from a damaged directory: {loss}");
    header.salvaged = Some(loss);
    Ok(Some((header, state.freeze())))
}

fn print_damage(damage: &[String]) {
    for place in damage.iter().take(NAMED_MAX) {
        eprintln!("warning: {place}");
    }
    if damage.len() > NAMED_MAX {
        eprintln!("warning: {} places are damaged in all", damage.len());
    }
}

fn loss(header: &Header, log: &SalvagedLog) -> String {
    let first = header.index.saturating_add(1);
    let known = log.last_known.filter(|known| Some(*known) > log.last()).map(|known| known.index);
    let entries = match (known, log.is_end_lost) {
        (None, false) => return "no log entry is known to be lost".to_owned(),
        (Some(last), false) if last > first => format!("log entries {first} to {last} are lost"),
        (Some(last), true) if last > first => format!("log entries {first} to at least {last} are lost"),
        _ => format!("any log entries from {first} on are lost"),
    };
    let since = header.date().map(|date| format!(" since {}", date.to_rfc3339_opts(SecondsFormat::Secs, true)));
    format!("{entries}, with all charges, top-ups and changes of policies{}", since.unwrap_or_default())
}
