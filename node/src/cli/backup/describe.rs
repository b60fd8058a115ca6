//! `ratelimiter inspect FILE`: verifies a backup, and says what it holds.

use std::path::Path;

use chrono::{DateTime, SecondsFormat, Utc};
use futures::TryStreamExt as _;
use quorate_limits::StateMachine;
use quorate_node_replica::backup_file::{Header, Reader, Summary};
use serde_json::json;

use super::location::{Location, Target};
use super::series;
use crate::cli::output::{escaped, print_body};
use crate::cli::progress::Progress;
use crate::cli::{Failure, count, count_objects};

pub async fn inspect(path: &Path, is_json: bool) -> Result<(), Failure> {
    let file = series::resolve(Target::parse(path)?).await?;
    let (summary, state) = load(&file).await?;
    let policies = state.rules().policies().count();
    let counters = state.counters();
    let locks = state.locks();
    let overrides = state.rules().overrides().len();
    let bindings = state.rules().bindings().len();
    let pause = state.safe_pause_ns().div_ceil(1_000_000_000);
    if is_json {
        let mut fields = json!(summary);
        for (name, number) in [
            ("policies", policies),
            ("overrides", overrides),
            ("bindings", bindings),
            ("counters", counters),
            ("locks", locks),
        ] {
            fields[name] = json!(number);
        }
        fields["keys"] = json!(state.keys());
        (fields["file"], fields["lockPauseSeconds"]) = (json!(file.to_string()), json!(pause));
        print_body(fields.to_string().as_bytes());
        return Ok(());
    }
    println!("file       {file}, {} bytes, intact", summary.bytes);
    println!("checksum   {}", summary.checksum);
    print!("{}", header_lines(&summary.header));
    println!(
        "holds      {}, {}, {}",
        count_objects(policies, overrides, bindings),
        count(counters, "counter", "counters"),
        count(locks, "lock", "locks")
    );
    if state.keys() > 0 {
        println!("keys       {} of the counters", state.keys());
    }
    let with_accounts = state.account_memory().len();
    if with_accounts > 0 {
        println!("accounts   of {}, with the names of clients", count(with_accounts, "policy", "policies"));
    }
    println!("pause      a restore grants no lock or slot for {pause}s");
    Ok(())
}

/// Reads and verifies a whole backup.
pub(super) async fn load(file: &Location) -> Result<(Summary, StateMachine), Failure> {
    let progress = Progress::of(format!("reading {file}"));
    let mut pieces = file.read().await?;
    let mut reader = Reader::with_state();
    while let Some(piece) = pieces.try_next().await? {
        reader.push(&piece).map_err(|error| failure!("{file} {error}"))?;
        progress.set(reader.bytes());
    }
    reader.finish().map_err(|error| failure!("{file} {error}"))
}

pub(super) fn header_lines(header: &Header) -> String {
    let Header { term, index, created_at, .. } = header;
    let [cluster, node, version] = [&header.cluster, &header.node, &header.version].map(|text| escaped(text));
    format!(
        "created    {} by release {version}\ncluster    {cluster}, node {node}\nlog        up to entry {index} of term {term}\n\
         lacks      {}\n",
        time(*created_at),
        what_it_lacks(header)
    )
}

/// What a cluster that is restored from this backup does not know.
pub(super) fn what_it_lacks(header: &Header) -> String {
    if let Some(loss) = &header.salvaged {
        return format!(
            "whatever the cluster decided after entry {}; it was salvaged from a damaged directory: {}",
            header.index,
            escaped(loss)
        );
    }
    if header.stale {
        return format!(
            "whatever the cluster decided after entry {}; no leader has confirmed that this node was up to date",
            header.index
        );
    }
    let last = header.date().map_or_else(|| format!("entry {}", header.index), time);
    format!("whatever the cluster decided after {last}")
}

fn time(at: DateTime<Utc>) -> String {
    at.to_rfc3339_opts(SecondsFormat::Secs, true)
}
