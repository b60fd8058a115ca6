//! Reads files again when they change.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::text::{FILE_BYTES_MAX, read_bounded};
use quorate_node_platform::{Platform as _, Tokio};
use tokio::sync::watch;

use super::InvalidCredentials;

/// The interval at which the files are read.
const PERIOD: Duration = Duration::from_secs(1);
/// The link that Kubernetes replaces when it changes the files of a volume, all at once.
const VOLUME_LINK: &str = "..data";

/// The contents of the files, in the order in which they were named. `None` for a file that does not exist.
pub type Contents = Vec<Option<Vec<u8>>>;

/// Parses files now, and again whenever they change. If they are invalid later, the last valid value remains.
/// `parse` also gets that value, to refuse what would be worse.
///
/// # Errors
/// The files cannot be read now, or are not valid.
pub fn watch<T: Send + Sync + 'static>(
    folder: PathBuf,
    names: Vec<String>,
    parse: impl Fn(&Contents, Option<&T>) -> Result<T, InvalidCredentials> + Send + 'static,
) -> Result<watch::Receiver<Arc<T>>, InvalidCredentials> {
    let place = std::path::absolute(&folder).unwrap_or_else(|_| folder.clone()).display().to_string();
    let mut known = read(&folder, &names).map_err(|error| format!("cannot read {place}: {error}"))?;
    let value = parse(&known, None).map_err(|error| format!("{place}: {error}"))?;
    let (sender, receiver) = watch::channel(Arc::new(value));
    tokio::spawn(async move {
        let mut files = (folder, names, parse);
        let mut logged = None;
        let mut seen = known.clone();
        loop {
            tokio::select! {
                () = sender.closed() => return,
                () = Tokio::next_round(PERIOD) => {}
            }
            let in_use = Arc::clone(&sender.borrow());
            // A slow disk must not delay requests.
            let reading = tokio::task::spawn_blocking(move || {
                let (folder, names, parse) = &files;
                let (value, known, seen) = match read(folder, names) {
                    // Somebody may still be writing, so a change counts when the next reading finds the same.
                    Ok(contents) if contents == known || contents != seen => (None, known, contents),
                    Ok(contents) => match parse(&contents, Some(&in_use)) {
                        Ok(value) => (Some(Ok(value)), contents.clone(), contents),
                        // They are tried again: a certificate becomes valid with time.
                        Err(error) => (Some(Err(error)), known, contents),
                    },
                    Err(error) => (Some(Err(error.to_string().into())), known, seen),
                };
                (files, value, known, seen)
            });
            let Ok((returned, value, contents, latest)) = reading.await else { return };
            (files, known, seen) = (returned, contents, latest);
            match value {
                Some(Ok(value)) => {
                    logged = None;
                    tracing::info!("loaded the changed files in {place}");
                    sender.send_replace(Arc::new(value));
                }
                // Such files are tried again and again, but logged once.
                Some(Err(error)) if logged.as_ref() != Some(&error) => {
                    tracing::error!("{place} changed and is invalid, so the old files stay in use: {error}");
                    logged = Some(error);
                }
                None if seen == known => logged = None,
                Some(Err(_)) | None => {}
            }
        }
    });
    Ok(receiver)
}

/// Reads all files as they were at one moment.
fn read(folder: &Path, names: &[String]) -> io::Result<Contents> {
    loop {
        let version = fs::read_link(folder.join(VOLUME_LINK)).ok();
        let contents = names.iter().map(|name| read_file(&folder.join(name))).collect::<io::Result<Contents>>()?;
        if fs::read_link(folder.join(VOLUME_LINK)).ok() == version {
            return Ok(contents);
        }
    }
}

fn read_file(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    // Opening a pipe would wait for somebody who writes to it.
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Ok(found) if !found.is_file() => return Err(named(io::Error::other("it is not a file"))),
        found => found.map_err(named)?,
    };
    let file = fs::File::open(path).map_err(named)?;
    read_bounded(file, FILE_BYTES_MAX).map(Some).map_err(named)
}
