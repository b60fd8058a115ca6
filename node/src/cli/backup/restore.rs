//! `ratelimiter restore`: into a directory, or through a running node that is empty.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::http::{Method, StatusCode};
use futures::TryStreamExt as _;
use quorate_api::Duration as Span;
use quorate_limits::Frozen;
use quorate_membership::voters_of;

use super::describe::{load, what_it_lacks};
use super::local_file::partial_name;
use super::location::{Location, Target};
use super::progress::Progress;
use super::unless_stopped;
use crate::backup_file::{Header, Reader};
use crate::cli::admin_client::{ADMIN_PORT, Server, ServerArgs, value};
use crate::cli::output::escaped;
use crate::cli::{Failure, count};
use crate::consensus::{RESTORED_AT, store_snapshot};
use crate::doors::http::RestoreAnswer;
use crate::platform::{Platform as _, Tokio};
use crate::storage::{Disk, Identity, sync_folder_of};

/// What one request carries at least, unless it is the last.
const PIECE_BYTES: usize = 4 << 20;
/// With the last piece, the node writes and loads the whole state.
const PIECE_TIMEOUT: Duration = Duration::from_mins(10);
/// An empty file system has it.
const LOST_AND_FOUND: &str = "lost+found";

#[derive(clap::Args, Clone, Debug)]
pub struct RestoreArgs {
    /// A backup: a file, - for the standard input, or s3://BUCKET/KEY. Of a directory or a prefix, the newest backup is used
    pub file: PathBuf,
    /// The number of nodes of the new cluster. None is ready until there are enough voters for so many
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub members: u8,
    /// The data directory of the first node, which must be empty or absent. Without it, the backup is sent to a running node
    /// that has never belonged to a cluster
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// For how long no lock or slot is granted, such as 0s. Shorten it only if no client of the old cluster still holds one
    /// [default: the longest ttl and lockDelay that were ever granted, at least 1m]
    #[arg(long, value_name = "DURATION")]
    pub lock_pause: Option<Span>,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub async fn restore(args: &RestoreArgs) -> Result<(), Failure> {
    let file = Target::parse(&args.file)?.newest().await?;
    let (header, pause_seconds) = if let Some(dir) = &args.data_dir {
        let restored = into_directory(&file, dir, args).await.map_err(Failure::Failed)?;
        println!(
            "restored {file} into {}; a node that starts there is the first member of a new cluster",
            dir.display()
        );
        restored
    } else {
        let server = args.server.server(ADMIN_PORT)?;
        let (header, answer) = into_node(&file, &server, args).await.map_err(Failure::Failed)?;
        let cluster = escaped(&answer.cluster_id.unwrap_or_default());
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
    println!(
        "Keep all nodes of the old cluster {} stopped: they would admit the same quota.",
        escaped(&header.cluster)
    );
    if args.members > 1 {
        let others = count(usize::from(args.members) - 1, "node", "nodes");
        println!("Start the other {others} with an empty DATA_DIR and BOOTSTRAP_EXPECT=0.");
    }
    Ok(())
}

async fn into_node(file: &Location, server: &Server, args: &RestoreArgs) -> Result<(Header, RestoreAnswer), String> {
    let progress = Progress::of(format!("restoring {file} into {server}"));
    let pause = args.lock_pause.map(|pause| format!("&lockPause={pause}")).unwrap_or_default();
    let (mut pieces, mut reader, mut body) = (file.read().await?, Reader::without_state(), Vec::new());
    loop {
        let piece = pieces.try_next().await?;
        let read = if let Some(piece) = &piece { reader.push(piece) } else { reader.summary().map(drop) };
        read.map_err(|error| format!("{file} {error}"))?;
        body.extend_from_slice(piece.as_deref().unwrap_or_default());
        if piece.is_some() && body.len() < PIECE_BYTES {
            continue;
        }
        let (offset, members, more) = (reader.bytes() - body.len() as u64, args.members, piece.is_some());
        let path = format!("/v1/restore?members={members}&offset={offset}&more={more}{pause}");
        let (status, answer) =
            server.call(Method::POST, &path, std::mem::take(&mut body).into(), PIECE_TIMEOUT).await?;
        if status == StatusCode::NOT_FOUND {
            return Err(format!("{server} takes no backups: it is not an admin port, or runs a release before 0.3"));
        }
        let answer: RestoreAnswer = value(server, status, &answer)?;
        progress.set(reader.bytes());
        match reader.header() {
            Some(header) if answer.cluster_id.is_some() => return Ok((header.clone(), answer)),
            _ if more => {}
            _ => return Err(format!("{server} has received the whole backup, but has not started a cluster")),
        }
    }
}

/// Also returns the pause of locks in seconds.
async fn into_directory(file: &Location, dir: &Path, args: &RestoreArgs) -> Result<(Header, u64), String> {
    let exists = check_empty(dir)?;
    let (summary, state) = load(file).await?;
    let pause = args.lock_pause.map(|pause| Duration::from_nanos(pause.as_nanos()));
    let restore = summary.header.restore_now(voters_of(args.members.into()), pause);
    let pause_seconds = restore.pause_ns.unwrap_or_else(|| state.safe_pause_ns()).div_ceil(1_000_000_000);
    let state = state.restore(&restore).map_err(|error| format!("{file} cannot be restored: {error}"))?.freeze();

    let _progress = Progress::of(format!("writing {}", dir.display()));
    // An existing directory may be a mount point, which cannot be replaced.
    let written = if exists { dir.to_owned() } else { partial_name(dir) };
    let failed = |error| {
        format!("cannot write {}: {error}; nothing was restored. Check the path and the free disk space", dir.display())
    };
    // Reading the backup took time, in which a node may have started.
    check_empty(dir)?;
    let result = unless_stopped(async {
        write(&written, state).await.map_err(failed)?;
        if exists { Ok(()) } else { fs::rename(&written, dir).and_then(|()| sync_folder_of(dir)).map_err(failed) }
    })
    .await;
    if result.is_err() {
        clear(&written, exists);
    }
    result.map(|()| (summary.header, pause_seconds))
}

/// Returns whether the directory exists.
fn check_empty(dir: &Path) -> Result<bool, String> {
    match entries(dir) {
        Ok(entries) if entries.is_empty() => Ok(true),
        Ok(_) => {
            Err(format!("{} is not empty, and nothing was changed; give an empty or absent directory", dir.display()))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(format!("cannot read {}: {error}; give an empty or absent directory", dir.display())),
    }
}

fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path()));
    paths.filter(|path| !path.as_ref().is_ok_and(|path| path.ends_with(LOST_AND_FOUND))).collect()
}

/// The state has no members yet: the node adds itself when it starts, because only then is its name known.
async fn write(dir: &Path, state: Frozen) -> io::Result<()> {
    let (disk, _lock) = Disk::open(dir)?;
    let identity = Identity::first(Tokio::random(), String::new(), None);
    disk.log.bind(identity.node, identity.boot)?;
    disk.snapshots.bind(identity.node);
    store_snapshot(&*disk.snapshots, RESTORED_AT, state).await?;
    // Last, because no node starts with a snapshot but without an identity.
    disk.identity.save(&identity)
}

/// Removes what a failed restore has written. What cannot be removed makes the next restore refuse the directory.
fn clear(dir: &Path, keeps_itself: bool) {
    let paths = if keeps_itself { entries(dir).unwrap_or_default() } else { vec![dir.to_owned()] };
    for path in paths {
        let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
    }
}
