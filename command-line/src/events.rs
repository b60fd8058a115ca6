//! The flags of `events`, and its cursor from page to page and from run to run.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::{LineFormat, flag, name_of};

const MISSED_EXIT_CODE: u8 = 3;
const MISSED_MARK: &str = " missed";
/// Far more than a cursor has.
const FILE_BYTES_MAX: u64 = 256;

/// The flags of `events`.
#[derive(clap::Args, Clone, Debug)]
pub struct EventsFlags {
    /// Continue with new events, also after a failure of a node or a change of the leader
    #[arg(short, long)]
    pub follow: bool,
    /// Begin after this cursor, which an earlier run has printed. If later events are no longer kept, the command
    /// warns, continues with the oldest event, and ends with the exit code 3 [default: with the oldest event]
    #[arg(long, value_name = "CURSOR")]
    pub after: Option<String>,
    /// Begin after the cursor in this file if it exists, and save the cursor there after events were printed
    #[arg(long, value_name = "FILE", conflicts_with = "after")]
    pub cursor_file: Option<PathBuf>,
    /// json prints one CloudEvent in each line
    #[arg(short = 'o', long = "output", default_value = "text")]
    pub format: LineFormat,
}

/// How far a run of `events` has come.
pub struct Cursor<'a> {
    flags: &'a EventsFlags,
    after: Option<String>,
    is_at_first_page: bool,
    has_missed: bool,
}

/// Where a page of events ends.
#[derive(Clone, Copy)]
pub struct PageEnd<'a> {
    /// The cursor for the next page.
    pub next: &'a str,
    /// Whether events before `next` were missed.
    pub is_gap: bool,
}

/// Why `--cursor-file` cannot be used.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum CursorError {
    #[error("--cursor-file: {path} cannot be read: {error}")]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("--cursor-file: {0} does not contain a cursor; name a new file")]
    NotACursor(PathBuf),
    #[error("cannot write {path}: {error}; continue with --after {cursor}")]
    Unwritable { path: PathBuf, error: io::Error, cursor: String },
}

impl<'a> PageEnd<'a> {
    /// The end mark that `ratelimiter` prints for the plugin.
    pub fn to_mark(self) -> String {
        format!("{}{}", self.next, if self.is_gap { MISSED_MARK } else { "" })
    }

    /// Parses an end mark.
    pub fn of_mark(mark: &'a str) -> Self {
        let before_gap = mark.strip_suffix(MISSED_MARK);
        Self { next: before_gap.unwrap_or(mark), is_gap: before_gap.is_some() }
    }
}

impl<'a> Cursor<'a> {
    /// Begins at `--after`, or at the cursor in `--cursor-file`.
    ///
    /// # Errors
    /// The file cannot be read, or has other content, which would be overwritten.
    pub fn open(flags: &'a EventsFlags) -> Result<Self, CursorError> {
        let after = flags.cursor_file.as_deref().map_or_else(|| Ok(flags.after.clone()), read)?;
        Ok(Self { flags, after, is_at_first_page: true, has_missed: false })
    }

    /// `None` if the next page begins with the oldest event.
    pub fn after(&self) -> Option<&str> {
        self.after.as_deref()
    }

    /// Whether this run has not passed a page yet.
    pub fn is_at_first_page(&self) -> bool {
        self.is_at_first_page
    }

    /// Whether the next request waits for events and is retried. The first does neither, so that a mistake shows at once.
    pub fn is_following(&self) -> bool {
        self.flags.follow && !self.is_at_first_page
    }

    /// The flags that ask `ratelimiter` for the next page.
    pub fn to_arguments(&self) -> Vec<String> {
        let follow = self.is_following().then(|| "--follow".to_owned());
        let flags = [flag("after", self.after()), flag("output", name_of(&self.flags.format)), follow];
        flags.into_iter().flatten().collect()
    }

    /// Passes a page that was printed. Saves the cursor in the file, or else gives `advise` a line for the user. Returns
    /// the exit code after the last page.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn advance(
        &mut self,
        PageEnd { next, is_gap }: PageEnd<'_>,
        is_empty: bool,
        advise: impl FnOnce(&str),
    ) -> Result<Option<u8>, CursorError> {
        let is_last = !self.flags.follow && !is_gap && is_empty;
        let is_new = self.is_at_first_page || self.after() != Some(next);
        match &self.flags.cursor_file {
            Some(path) if is_new => {
                let unwritable = |error| CursorError::Unwritable { path: path.clone(), error, cursor: next.to_owned() };
                write(path, next).map_err(unwritable)?;
            }
            None if is_last || (is_new && self.flags.follow) => advise(&format!("continue with --after {next}")),
            _ => {}
        }
        self.after = Some(next.to_owned());
        self.is_at_first_page = false;
        self.has_missed |= is_gap;
        Ok(is_last.then_some(if self.has_missed { MISSED_EXIT_CODE } else { 0 }))
    }
}

/// `None` if the file is missing or empty.
fn read(path: &Path) -> Result<Option<String>, CursorError> {
    let unreadable = |error| CursorError::Unreadable { path: path.to_owned(), error };
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error)),
        Ok(file) if !file.is_file() || file.len() > FILE_BYTES_MAX => return Err(CursorError::NotACursor(path.into())),
        Ok(_) => {}
    }
    match fs::read_to_string(path).map_err(unreadable)?.trim() {
        "" => Ok(None),
        cursor if cursor.bytes().all(|byte| byte.is_ascii_alphanumeric()) => Ok(Some(cursor.to_owned())),
        _ => Err(CursorError::NotACursor(path.into())),
    }
}

/// After a crash the file has either this cursor or the one before.
fn write(path: &Path, cursor: &str) -> io::Result<()> {
    // Two runs may overlap, and must not rename each other's unfinished file.
    let partial = path.with_added_extension(format!("{}.partial", std::process::id()));
    // A crash may have left it. It is not opened, because it could be a link to another file.
    let _ = fs::remove_file(&partial);
    let mut file = File::create_new(&partial)?;
    writeln!(file, "{cursor}")?;
    file.sync_all()?;
    fs::rename(&partial, path)
}
