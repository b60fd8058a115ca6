//! `ratelimiter backup`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::http::{ErrorBody, ReceivedError};
use quorate_client::Error;
use quorate_limits::{Date, Frozen};
use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::backup_file::{self, BackupError, Header, Reader, Summary};
use quorate_node_storage::read_identity;
use serde_json::json;

use super::describe::header_lines;
use super::location::{Location, Pieces, Target, Writer, unless_silent};
use super::read_ahead::ReadAhead;
use super::salvage::salvage;
use super::series;
use super::stop_signals::{STOPPED, StopSignals};
use crate::cli::admin_client::{ADMIN_PORT, CallError, Server, ServerArgs, parse, reason};
use crate::cli::output::{escaped, print_body};
use crate::cli::progress::Progress;
use crate::cli::{Failure, stopped_node};

/// How long a node may take to begin. It waits for its leader, or applies the end of its log.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the parts of a failed upload may take to delete. Kubernetes kills a pod 30 s after SIGTERM.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(clap::Args, Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are the flags of a command")]
pub struct BackupArgs {
    /// A file, - for the standard output, or s3://BUCKET/KEY. With a / at the end it is a directory or prefix, in which the
    /// backup is named by its time
    #[arg(required_unless_present = "dry_run", conflicts_with = "dry_run")]
    pub file: Option<PathBuf>,
    /// Takes what the node has, even without a leader. It may lack the latest decisions
    #[arg(long)]
    pub stale: bool,
    /// Reads the data directory of a stopped node, instead of asking a running one
    #[arg(long, value_name = "DIR")]
    pub from: Option<PathBuf>,
    /// With --from: if the directory is damaged, saves its valid part and says what is lost
    #[arg(long, requires = "from", conflicts_with = "keep")]
    pub salvage: bool,
    /// After a success, deletes all but this many backups of this cluster in the directory or prefix
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..), conflicts_with = "dry_run")]
    pub keep: Option<u16>,
    /// Only shows how far the backup would reach. Of several nodes, the one with the highest term, and then the highest
    /// entry, is the most recent
    #[arg(long)]
    pub dry_run: bool,
    /// Describes the backup as JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub server: ServerArgs,
}

pub async fn create(args: &BackupArgs) -> Result<(), Failure> {
    let Some(path) = &args.file else { return dry_run(args).await };
    let (location, is_series) = match Target::parse(path)? {
        Target::Series(series) if args.salvage => {
            return Err(Failure::Invalid(vec![format!(
                "--salvage needs the name of a file: in {series}, a restore could take it for the newest whole backup"
            )]));
        }
        Target::Series(series) => (series, true),
        Target::File(file) if args.keep.is_none() => (file, false),
        Target::File(file) => {
            return Err(Failure::Invalid(vec![format!(
                "--keep needs a directory or prefix, but {file} does not end with /"
            )]));
        }
    };
    let progress = Progress::of(format!("backing up to {location}"));
    let pieces = match &args.from {
        Some(dir) => read_directory(dir, args.salvage)
            .await
            .map(|(header, state)| stream::iter(backup_file::encode(&header, state)).map(Ok).boxed())?,
        None => download(args).await?,
    };
    let (header, pieces) = peek_header(pieces).await?;
    let name = series::name_of(&header);
    let file = if is_series { location.new_child(&name)? } else { location.clone() };
    let mut writer = file.create()?;
    let mut signals = StopSignals::listen()?;
    let copied = signals.unless_stopped(Box::pin(copy(pieces, &mut writer, &progress))).await;
    let summary = match copied.unwrap_or_else(|| Err(Failure::of(STOPPED))) {
        Ok(summary) => summary,
        Err(error) => {
            signals.unless_stopped(tokio::time::timeout(ABORT_TIMEOUT, writer.abort())).await;
            return Err(error);
        }
    };
    report(&file, &summary, args.json);
    if let Some(dir) = args.from.as_deref().filter(|_| summary.header.salvaged.is_some()).map(Path::display) {
        let backup = if file.is_stream() { "FILE".to_owned() } else { file.to_string() };
        eprintln!(
            "to serve from it as a single node, move {dir} out of its parent directory, run this, and start the node:"
        );
        eprintln!("  ratelimiter restore {backup} --members 1 --data-dir {dir}");
    }
    let Some(keep) = args.keep else { return Ok(()) };
    let not_pruned = |error| failure!("the backup is complete, but older ones remain: {error}");
    let pruned = signals.unless_stopped(series::prune(&location, &name, keep.into())).await;
    pruned.unwrap_or_else(|| Err(Failure::of("stopped by a signal"))).map_err(not_pruned)
}

async fn dry_run(args: &BackupArgs) -> Result<(), Failure> {
    let _progress = Progress::of("reading the state".to_owned());
    let header = if let Some(dir) = &args.from {
        read_directory(dir, args.salvage).await?.0
    } else {
        header_of_node(args).await?
    };
    if args.json {
        print_body(json!(header).to_string().as_bytes());
    } else {
        print!("{}", header_lines(&header));
    }
    Ok(())
}

/// Returns the header, and all pieces from the first on.
async fn peek_header(mut pieces: Pieces) -> Result<(Header, Pieces), Failure> {
    let mut reader = Reader::without_state();
    let mut first = Vec::new();
    loop {
        if let Some(header) = reader.header() {
            return Ok((header.clone(), stream::iter(first).map(Ok).chain(pieces).boxed()));
        }
        let piece = pieces.try_next().await?.ok_or_else(|| invalid(BackupError::Truncated(reader.bytes())))?;
        reader.push(&piece).map_err(invalid)?;
        first.push(piece);
    }
}

#[allow(clippy::needless_pass_by_value, reason = "as `map_err` calls it")]
fn invalid(error: BackupError) -> Failure {
    failure!("nothing was saved: what the node sent {error}")
}

/// Finishes the file only if all of it has arrived intact.
async fn copy(pieces: Pieces, writer: &mut Writer, progress: &Progress) -> Result<Summary, Failure> {
    let mut pieces = ReadAhead::new(pieces);
    let mut reader = Reader::without_state();
    while let Some(piece) = pieces.next().await? {
        reader.push(&piece).map_err(invalid)?;
        pieces.during(writer.write(&piece)).await?;
        progress.set(reader.bytes());
    }
    let summary = reader.summary().map_err(invalid)?;
    writer.finish().await.map(|()| summary)
}

/// With `--json`, a refusal ends with a line of JSON, from which `kubectl quorate` reads the code.
async fn header_of_node(args: &BackupArgs) -> Result<Header, Failure> {
    let server = args.server.server(ADMIN_PORT)?;
    let path = format!("/v1/backup?stale={}&dryRun=true", args.stale);
    let (status, body) = server.call(Method::GET, &path, Bytes::new(), BEGIN_TIMEOUT).await?;
    if status.is_success() {
        return Ok(parse(&server, &body)?);
    }
    let received = ReceivedError::parse(&body).unwrap_or_else(|| ReceivedError::new(format!("status {status}"), None));
    let text = no_backup(&server, status.as_u16(), &received.error);
    Err(Failure::Failed(match received.code().filter(|_| args.json) {
        Some(code) => format!("{text}\n{}", json!(ErrorBody::new(code, escaped(&received.error)))),
        None => text,
    }))
}

fn no_backup(server: &Server, status: u16, reason: &str) -> String {
    if status == StatusCode::NOT_FOUND {
        return format!(
            "{server} offers no backups: the one that answered is not an admin port, or runs a release before 0.3. Use the admin port, or \
             stop the node and use --from"
        );
    }
    format!("there is no backup from {server}: {}", escaped(reason))
}

async fn download(args: &BackupArgs) -> Result<Pieces, Failure> {
    let server = args.server.server(ADMIN_PORT)?;
    let download = server.download(&format!("/v1/backup?stale={}", args.stale), BEGIN_TIMEOUT).await;
    let download = download.map_err(|failure| {
        Failure::Failed(match failure.error {
            Error::Refused { status, reason } => no_backup(&server, status, &reason),
            other => reason(&other),
        })
    })?;
    let pieces = stream::try_unfold(download, async |mut download| {
        let piece = download.piece().await.map_err(CallError::NoResponse)?;
        Ok(piece.map(|piece| (piece, download)))
    });
    let server = server.to_string();
    let interrupted = move |error| failure!("nothing was saved, because {server} stopped sending: {error}; try again");
    Ok(unless_silent(pieces.boxed()).map_err(interrupted).boxed())
}

async fn read_directory(dir: &Path, may_salvage: bool) -> Result<(Header, Frozen), Failure> {
    let _lock = stopped_node::lock(dir)?;
    let failure = match Box::pin(read_intact(dir)).await {
        Err(failure) if may_salvage => failure,
        result => return result,
    };
    let salvaged = Box::pin(salvage(dir)).await;
    salvaged.map_err(|error| failure!("cannot salvage {}: {error}", dir.display()))?.ok_or(failure)
}

async fn read_intact(dir: &Path) -> Result<(Header, Frozen), Failure> {
    let identity = read_identity(dir).map_err(Failure::of)?;
    let unused = || failure!("{} has no state of a cluster; give the data directory of a member", dir.display());
    let (cluster, node) = identity.and_then(|identity| Some((identity.cluster?, identity.name))).ok_or_else(unused)?;
    let (last, state) = stopped_node::replayed(dir, None).await?;
    let last = last.filter(|_| state.settings().is_bootstrapped()).ok_or_else(unused)?;
    Ok((Header::new(cluster, node, last, &state, Date(Tokio::wall_clock())), state.freeze()))
}

/// The standard output may have the backup itself.
fn report(file: &Location, summary: &Summary, is_json: bool) {
    let Summary { header, bytes, .. } = summary;
    let mut fields = json!(summary);
    fields["file"] = json!(file.to_string());
    let node = escaped(&header.node);
    let cluster = escaped(&header.cluster);
    let saved = if header.salvaged.is_some() { "salvaged" } else { "saved" };
    let line = format!(
        "{saved} to {file}: {bytes} bytes, from {node} of cluster {cluster}, up to entry {} of term {}",
        header.index, header.term
    );
    match (file.is_stream(), is_json) {
        (true, true) => eprintln!("{fields}"),
        (true, false) => eprintln!("{line}"),
        (_, true) => print_body(fields.to_string().as_bytes()),
        (_, false) => println!("{line}"),
    }
}
