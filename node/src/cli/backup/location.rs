//! Where backups are kept: in a file, in S3, or in a pipe. A directory or prefix holds a [series](super::series) of them.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use quorate_node_storage::create_private_folder;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::local_file::NewFile;
use super::s3::{NewObject, Object};
use super::s3_connector::SILENCE_MAX;
use super::s3_variables::S3Variables;
use crate::cli::Failure;

const PIECE_BYTES: usize = 1 << 20;

/// The bytes of a backup. The errors are complete messages.
pub(super) type Pieces = BoxStream<'static, Result<Bytes, Failure>>;

#[derive(Clone)]
pub(super) enum Location {
    /// The standard input or output.
    Pipe,
    Local(PathBuf),
    S3(Object),
}

/// What the argument of a command names.
pub(super) enum Target {
    File(Location),
    Series(Location),
}

impl Target {
    pub fn parse(path: &Path) -> Result<Self, Failure> {
        let text = path.to_string_lossy();
        let invalid = |error: &dyn fmt::Display| Failure::Invalid(vec![format!("{text}: {error}")]);
        let (location, is_series) = match text.split_once("://") {
            Some(("s3", rest)) => {
                let variables = S3Variables::read(std::env::vars_os()).map_err(Failure::Invalid)?;
                (Location::S3(Object::parse(rest, variables).map_err(|error| invalid(&error))?), !rest.contains('/'))
            }
            Some(_) => return Err(invalid(&"is not a supported URL; use s3://BUCKET/KEY, or a path")),
            None if text == "-" => (Location::Pipe, false),
            None => (Location::Local(path.to_owned()), path.is_dir()),
        };
        Ok(if is_series || text.ends_with('/') { Self::Series(location) } else { Self::File(location) })
    }
}

pub(super) fn local_names(dir: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

impl Location {
    pub fn child(&self, name: &str) -> Self {
        match self {
            Self::Pipe => Self::Pipe,
            Self::Local(dir) => Self::Local(dir.join(name)),
            Self::S3(prefix) => Self::S3(prefix.child(name)),
        }
    }

    /// Whether it is, or may be, the standard output.
    pub fn is_stream(&self) -> bool {
        match self {
            Self::Pipe => true,
            Self::Local(path) => path.metadata().is_ok_and(|found| !found.is_file()),
            Self::S3(_) => false,
        }
    }

    /// What went wrong with this location, and what to check.
    fn failed(&self, verb: &str, error: impl fmt::Display) -> Failure {
        let remedy = match self {
            Self::Pipe => "",
            Self::Local(_) => "; check the path, its permissions and the free disk space",
            Self::S3(_) => "; check the name, AWS_ENDPOINT_URL, AWS_REGION, the credentials and the CA (SSL_CERT_FILE)",
        };
        failure!("cannot {verb} {self}: {}{remedy}", crate::cli::output::escaped(error.to_string().trim_end()))
    }

    pub async fn names(&self) -> Result<Vec<String>, Failure> {
        match self {
            Self::Pipe => Ok(Vec::new()),
            Self::Local(dir) => local_names(dir).map_err(|error| self.failed("list", error)),
            Self::S3(prefix) => prefix.names().await.map_err(|error| self.failed("list", error)),
        }
    }

    pub async fn delete(&self) -> Result<(), Failure> {
        match self {
            Self::Pipe => Ok(()),
            Self::Local(path) => fs::remove_file(path).map_err(|error| self.failed("delete", error)),
            Self::S3(object) => object.delete().await.map_err(|error| self.failed("delete", error)),
        }
    }

    pub async fn read(&self) -> Result<Pieces, Failure> {
        let pieces = match self {
            Self::Pipe if io::stdin().is_terminal() => {
                return Err(self.failed("read", "it is a terminal; redirect a file to it"));
            }
            Self::Pipe => pieces_of(tokio::fs::File::from_std(
                duplicate(&io::stdin()).map_err(|error| self.failed("read", error))?,
            )),
            Self::Local(path) => {
                pieces_of(tokio::fs::File::open(path).await.map_err(|error| self.failed("read", error))?)
            }
            Self::S3(object) => object.read().await.map_err(|error| self.failed("read", error))?,
        };
        let location = self.clone();
        Ok(pieces.map(move |piece| piece.map_err(|error| location.failed("read", error))).boxed())
    }

    /// A file in this series. Creates a directory that does not exist yet.
    pub fn new_child(&self, name: &str) -> Result<Self, Failure> {
        if let Self::Local(dir) = self {
            create_private_folder(dir).map_err(|error| self.failed("create", error))?;
        }
        Ok(self.child(name))
    }

    pub fn create(&self) -> Result<Writer, Failure> {
        let sink = match self {
            Self::Pipe if io::stdout().is_terminal() => {
                Err(io::Error::other("it is a terminal; redirect it to a file"))
            }
            Self::Pipe => duplicate(&io::stdout()).map(NewFile::direct).map(Sink::File),
            Self::Local(path) => NewFile::create(path).map(Sink::File),
            Self::S3(object) => Ok(Sink::S3(Box::new(NewObject::new(object.clone())))),
        };
        Ok(Writer { location: self.clone(), sink: sink.map_err(|error| self.failed("write", error))? })
    }
}

fn duplicate(stream: &impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}

fn pieces_of(file: impl AsyncRead + Send + Unpin + 'static) -> Pieces {
    let pieces = stream::try_unfold(file, async |mut file| {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let read = file.read_buf(&mut piece).await.map_err(Failure::of)?;
        Ok((read > 0).then(|| (piece.into(), file)))
    });
    pieces.boxed()
}

/// Fails if a server stops sending without closing the connection.
pub(super) fn unless_silent(pieces: Pieces) -> Pieces {
    let pieces = stream::try_unfold(pieces, async |mut pieces| {
        let next = tokio::time::timeout(SILENCE_MAX, pieces.next()).await;
        let piece = next.map_err(|_| failure!("nothing has arrived for {SILENCE_MAX:?}"))?.transpose()?;
        Ok(piece.map(|piece| (piece, pieces)))
    });
    pieces.boxed()
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pipe => f.write_str("the pipe"),
            Self::Local(path) => path.display().fmt(f),
            Self::S3(object) => object.fmt(f),
        }
    }
}

/// A backup that exists only after [`finish`](Self::finish).
pub(super) struct Writer {
    location: Location,
    sink: Sink,
}

enum Sink {
    File(NewFile),
    S3(Box<NewObject>),
}

impl Writer {
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match &mut self.sink {
            Sink::File(file) => file.write(bytes).map_err(|error| self.location.failed("write", error)),
            Sink::S3(object) => object.write(bytes).await.map_err(|error| self.location.failed("write", error)),
        }
    }

    pub async fn finish(&mut self) -> Result<(), Failure> {
        match &mut self.sink {
            Sink::File(file) => file.finish().map_err(|error| self.location.failed("write", error)),
            Sink::S3(object) => object.finish().await.map_err(|error| self.location.failed("write", error)),
        }
    }

    pub async fn abort(self) {
        if let Sink::S3(object) = self.sink {
            object.abort().await;
        }
    }
}
