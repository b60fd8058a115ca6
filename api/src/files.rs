//! Reads policies from files. Returns either all policies of the set or every error.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quorate_limits::{Policy, PolicyName};
use serde_yaml::Value;

use crate::document::policy_from_value;
use crate::error::FieldError;
use crate::http::policy_ref;
use crate::tree::{TEXT_BYTES_MAX, yaml_documents};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {}{error}", .document.map(|number| format!("document {number}: ")).unwrap_or_default())]
pub struct FileError {
    /// The file's name, or the folder's if it could not be read.
    pub file: String,
    /// The document within the file, counted from 1; `None` for the file as a whole.
    pub document: Option<usize>,
    pub error: FieldError,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The folder has no policy file. This does not mean "no policies", as an empty file does: it may be the wrong
    /// folder, or its volume may not be mounted.
    NoFile(FileError),
    /// Every error, file by file. A path that cannot be read is one error.
    Invalid(Vec<FileError>),
}

impl ReadError {
    pub fn into_errors(self) -> Vec<FileError> {
        match self {
            Self::NoFile(error) => vec![error],
            Self::Invalid(errors) => errors,
        }
    }
}

/// Reads a policy file, or every `*.yaml` and `*.yml` file of a folder, sorted by name. Ignores subfolders, and names
/// that start with a dot, under which a mounted `ConfigMap` keeps its internal files. Files without a document are
/// valid, so the result may be empty.
///
/// # Errors
/// There is no policy file, or there are errors in them.
pub fn read_policies(path: &Path) -> Result<Vec<Policy>, ReadError> {
    let mut set = Set::default();
    for path in policy_paths(path)? {
        match read_text(&path) {
            Ok(text) => set.add_file(&path.display().to_string(), &text),
            Err(error) => set.errors.push(io_error(&path, &error)),
        }
    }
    set.finish().map_err(ReadError::Invalid)
}

/// Parses policies from files, given as pairs of name and text. A file may contain many documents. Empty documents are
/// skipped.
///
/// # Errors
/// Every error, in the order of the files. A duplicate policy is an error that names both places.
pub fn parse_files<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Vec<Policy>, Vec<FileError>> {
    let mut set = Set::default();
    for (file, text) in files {
        set.add_file(file, text);
    }
    set.finish()
}

#[derive(Default)]
struct Set {
    policies: Vec<Policy>,
    places: BTreeMap<PolicyName, (String, usize)>,
    errors: Vec<FileError>,
}

impl Set {
    fn add_file(&mut self, file: &str, text: &str) {
        let documents = match yaml_documents(text) {
            Ok(documents) => documents,
            Err(error) => return self.add_error(file, None, error),
        };
        for (i, document) in documents.enumerate() {
            match document {
                Ok(Value::Null) => {}
                Ok(value) => self.add_document(file, i + 1, value),
                Err(error) => return self.add_error(file, Some(i + 1), error),
            }
        }
    }

    fn add_document(&mut self, file: &str, number: usize, value: Value) {
        let policy = match policy_from_value(value) {
            Ok(policy) => policy,
            Err(errors) => return errors.into_iter().for_each(|error| self.add_error(file, Some(number), error)),
        };
        if let Some((other, at)) = self.places.get(&policy.name) {
            let message =
                format!("{} is already in {other}, document {at}; keep one of them", policy_ref(&policy.name));
            self.add_error(file, Some(number), FieldError::new("metadata.name", message));
            return;
        }
        self.places.insert(policy.name.clone(), (file.to_owned(), number));
        self.policies.push(policy);
    }

    fn add_error(&mut self, file: &str, document: Option<usize>, error: FieldError) {
        self.errors.push(FileError { file: file.to_owned(), document, error });
    }

    fn finish(self) -> Result<Vec<Policy>, Vec<FileError>> {
        if self.errors.is_empty() { Ok(self.policies) } else { Err(self.errors) }
    }
}

/// The policy files at `path`, which may be one itself. Never empty.
fn policy_paths(path: &Path) -> Result<Vec<PathBuf>, ReadError> {
    let unreadable = |error| ReadError::Invalid(vec![io_error(path, &error)]);
    if !fs::metadata(path).map_err(unreadable)?.is_dir() {
        if is_yaml(path) {
            return Ok(vec![path.to_owned()]);
        }
        return Err(ReadError::Invalid(vec![path_error(path, "is not a policy file; use a name with .yaml or .yml")]));
    }
    let paths = visible_paths(path, is_yaml).map_err(unreadable)?;
    if !paths.is_empty() {
        return Ok(paths);
    }
    let mut message = "there is no policy file (*.yaml, *.yml) in it; subfolders are not read".to_owned();
    let has_files = |path: &Path| visible_paths(path, is_yaml).is_ok_and(|files| !files.is_empty());
    let skipped = visible_paths(path, has_files).map_err(unreadable)?;
    let skipped: Vec<_> = skipped.iter().filter_map(|path| path.file_name()?.to_str()).collect();
    if !skipped.is_empty() {
        message = format!("{message}, and these contain such files: {}", skipped.join(", "));
    }
    Err(ReadError::NoFile(path_error(path, message)))
}

fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
}

/// The wanted entries of a folder, sorted by name, without hidden ones.
fn visible_paths(folder: &Path, is_wanted: impl Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if !is_hidden && is_wanted(&path) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Reads at most one byte more than the limit, so that a file that is too long is detected without loading all of it.
fn read_text(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    File::open(path)?.take(TEXT_BYTES_MAX as u64 + 1).read_to_string(&mut text)?;
    Ok(text)
}

fn io_error(path: &Path, error: &io::Error) -> FileError {
    path_error(path, format!("cannot be read: {error}"))
}

fn path_error(path: &Path, message: impl Into<String>) -> FileError {
    FileError { file: path.display().to_string(), document: None, error: FieldError::new("", message) }
}

#[cfg(test)]
mod tests;
