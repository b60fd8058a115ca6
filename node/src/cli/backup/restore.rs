//! `ratelimiter restore`: into a directory, or through a running node that is empty.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::http::{Method, StatusCode};
use bytes::BytesMut;
use chrono::SecondsFormat;
use futures::TryStreamExt as _;
use quorate_api::Duration as Span;
use quorate_api::http::RestoreAnswer;
use quorate_limits::Date;
use quorate_limits::feature_level::Level;
use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::backup_file::{self, Header, Reader, Restored};
use serde_json::json;

use super::data_directory;
use super::describe::{load, what_it_lacks};
use super::location::{Location, Target};
use super::series;
use crate::cli::admin_client::{ADMIN_PORT, CHANGE_TIMEOUT, Server, ServerArgs, value};
use crate::cli::output::escaped;
use crate::cli::progress::Progress;
use crate::cli::{Failure, count};

/// The exit code of `--optional`. The operator's Job relies on it.
const NO_BACKUP: u8 = 3;
/// It has the header. A node reads this much even of a request that it refuses, so its reason arrives.
const FIRST_PIECE_BYTES: usize = 32 << 10;
const PIECE_BYTES: usize = 4 << 20;
/// With the last piece, the node writes and loads the whole state.
const PIECE_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(clap::Args, Clone, Debug)]
pub struct RestoreArgs {
    /// A backup: a file, - for the standard input, or s3://BUCKET/KEY. Of a directory or a prefix, the newest backup is used
    pub file: PathBuf,
    /// The number of nodes of the new cluster. None is ready until there are enough voters for so many
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub members: u8,
    /// The data directory of the first node, which must be empty or absent; run this as the node's user. Without it, the backup
    /// is sent to a running node that has never belonged to a cluster
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// For how long no lock or slot is granted, such as 0s. Shorten it only if no client of the old cluster still holds one
    /// [default: the longest ttl plus lockDelay ever granted, at least 1m]
    #[arg(long, value_name = "DURATION")]
    pub lock_pause: Option<Span>,
    /// Exit with 3 instead of 1 if FILE is a directory or a prefix without any backup, so that a script can start empty
    #[arg(long)]
    pub optional: bool,
    /// Write which backup the running node has received to this file, as JSON with `file`, `backupTime` and `clusterId`
    #[arg(long, value_name = "FILE", conflicts_with = "data_dir")]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub async fn restore(args: &RestoreArgs) -> Result<(), Failure> {
    let invalid = |text: &str| Err(Failure::Invalid(vec![text.to_owned()]));
    match args.data_dir {
        Some(_) if args.server.has_flag() => return invalid("give either --data-dir or --server, not both"),
        None if args.server.names_several() => {
            return invalid("--server: give one node; each that gets the backup starts its own cluster");
        }
        _ => {}
    }
    let target = Target::parse(&args.file)?;
    if let Target::Series(series) = &target
        && args.optional
        && series::is_empty(series).await?
    {
        eprintln!("{series} has no backup, or does not exist; nothing was restored");
        return Err(Failure::Exited(NO_BACKUP));
    }
    let file = series::resolve(target).await?;
    let (header, pause_seconds) = if let Some(dir) = &args.data_dir {
        let restored = Box::pin(into_directory(&file, dir, args)).await?;
        println!(
            "restored {file} into {}; a node that starts there is the first member of a new cluster",
            dir.display()
        );
        restored
    } else {
        let server = args.server.server(ADMIN_PORT)?;
        let (header, answer) = into_node(&file, &server, args).await?;
        let cluster = escaped(&answer.cluster_id.unwrap_or_default());
        if let Some(path) = &args.report {
            write_report(path, &file, &header, &cluster);
        }
        let Some(pause_seconds) = answer.lock_pause_seconds else {
            println!(
                "{server} belongs to cluster {cluster}, which was already restored from this backup; nothing was changed"
            );
            return Ok(());
        };
        println!("restored {file} into {server}, the first member of the new cluster {cluster}");
        (header, pause_seconds)
    };
    println!("It lacks {}. Those hits are admitted again.", what_it_lacks(&header));
    println!("It grants no lock or slot for {pause_seconds}s.");
    if !Level(header.feature_level).records_longest_grants() && args.lock_pause.is_none() {
        eprintln!(
            "warning: data of a release before 0.3 has no record of the longest ttl; if it was longer, restore again with \
             --lock-pause"
        );
    }
    println!(
        "Keep all nodes of the old cluster {} stopped: they would admit the same quota.",
        escaped(&header.cluster)
    );
    if args.members > 1 {
        let others = count(usize::from(args.members) - 1, "node", "nodes");
        println!("The other {others} must start with an empty DATA_DIR and BOOTSTRAP_EXPECT=0.");
    }
    Ok(())
}

/// The operator reads this. An error is only a warning, because the restore has succeeded.
fn write_report(path: &Path, file: &Location, header: &Header, cluster: &str) {
    // A stale state can be much older than its file.
    let time = header.date().filter(|_| header.stale).unwrap_or(header.created_at);
    let time = time.to_rfc3339_opts(SecondsFormat::Secs, true);
    let report = json!({"clusterId": cluster, "file": file.to_string(), "backupTime": time});
    if let Err(error) = std::fs::write(path, format!("{report}\n")) {
        eprintln!("warning: the backup was restored, but the report {} cannot be written: {error}", path.display());
    }
}

async fn into_node(file: &Location, server: &Server, args: &RestoreArgs) -> Result<(Header, RestoreAnswer), Failure> {
    let progress = Progress::of(format!("restoring {file} into {server}"));
    let pause = args.lock_pause.map_or_default(|pause| format!("&lockPause={pause}"));
    let mut pieces = file.read().await?;
    let mut reader = Reader::without_state();
    let mut unsent = BytesMut::new();
    let mut offset = 0;
    let mut is_read = false;
    loop {
        let (wanted, timeout) =
            if offset == 0 { (FIRST_PIECE_BYTES, CHANGE_TIMEOUT) } else { (PIECE_BYTES, PIECE_TIMEOUT) };
        while !is_read && unsent.len() < wanted {
            let piece = pieces.try_next().await?;
            let read = if let Some(piece) = &piece { reader.push(piece) } else { reader.summary().map(drop) };
            read.map_err(|error| failure!("{file} {error}"))?;
            unsent.extend_from_slice(piece.as_deref().unwrap_or_default());
            is_read = piece.is_none();
        }
        let body = unsent.split_to(wanted.min(unsent.len())).freeze();
        let members = args.members;
        let more = !is_read || !unsent.is_empty();
        let path = format!("/v1/restore?members={members}&offset={offset}&more={more}{pause}");
        offset += body.len() as u64;
        let (status, answer) = server.call(Method::POST, &path, body, timeout).await.map_err(with_hint)?;
        if status == StatusCode::NOT_FOUND {
            return Err(with_hint(format!(
                "{server} takes no backups: it is not an admin port, or runs a release before 0.3"
            )));
        }
        let answer: RestoreAnswer = value(server, status, &answer).map_err(with_hint)?;
        progress.set(offset);
        match reader.header() {
            Some(header) if answer.cluster_id.is_some() => return Ok((header.clone(), answer)),
            _ if more => {}
            _ => {
                return Err(failure!("{server} has received the whole backup, but has not started a cluster"));
            }
        }
    }
}

fn with_hint(error: impl Display) -> Failure {
    failure!("{error}. To restore a stopped node, give its empty data directory with --data-dir")
}

/// Also returns the pause of locks in seconds.
async fn into_directory(file: &Location, dir: &Path, args: &RestoreArgs) -> Result<(Header, u64), Failure> {
    data_directory::check_unused(dir)?;
    let (summary, state) = load(file).await?;
    let pause = args.lock_pause.map(|pause| Duration::from_nanos(pause.as_nanos()));
    let Restored { state, pause_seconds } =
        backup_file::restore(&summary.header, state, args.members.into(), pause, Date(Tokio::wall_clock()))
            .map_err(|error| failure!("{file} cannot be restored: {error}"))?;
    let frozen = state.freeze();
    drop(state);
    let _progress = Progress::of(format!("writing {}", dir.display()));
    Box::pin(data_directory::create(dir, frozen)).await.map(|()| (summary.header, pause_seconds))
}
