//! Reads policies, overrides and bindings from files. Returns either the whole set or every error, and names all that it skips.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use quorate_limits::binding::Binding;
use quorate_limits::{Policy, PolicyName, QuotaOverride};
use serde_yaml::Value;

use self::listing::{Listing, NESTED_MAX, has_extension};
use self::places::{ObjectPlace, ObjectPlaces};
use crate::document::{
    ERRORS_MAX, Object, Page, is_binding_list, objects, override_from_value, page, policy_from_value,
};
use crate::error::FieldError;
use crate::http::policy_ref;
use crate::override_mistakes::inline_mistakes;
use crate::spec::{BINDING_KIND, DEFAULT_NAMESPACE, KIND, OVERRIDE_KIND, OverrideDocument, PolicyDocument};
use crate::text::{FILE_BYTES_MAX, decode_lossy, read_bounded};
use crate::tree::{TEXT_BYTES_MAX, documents};
use crate::warnings::{override_warnings, warnings};

mod binding_files;
mod cross_checks;
mod digest;
mod endings;
mod listing;
mod places;
mod writes;

pub use binding_files::{misfits, new_misfits};
pub use cross_checks::likely_mistakes;
pub use digest::content_digest;
pub use endings::Endings;
pub use listing::IN_SUBFOLDER;
pub use writes::{binding_write_warnings, write_warnings};

/// The path that stands for the standard input.
const STDIN: &str = "-";
/// How much of the skipped files of a folder is searched for policies.
const SEARCHED_BYTES_MAX: usize = 64 << 20;
const POLICIES_MAX: usize = Policy::COUNT_MAX as usize;
/// How many policies a new cluster has at most.
const BUILT_IN_MAX: usize = 2;

/// An error or a warning, with its place.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {}{error}", .document.map_or_default(|number| format!("document {number}: ")))]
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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyFiles {
    pub policies: Vec<Policy>,
    pub overrides: Vec<QuotaOverride>,
    pub bindings: Vec<Binding>,
    /// Whether the files contain an export of bindings. An empty one means "no bindings", not "no policies".
    pub has_binding_export: bool,
    /// How far the files contain an export of overrides. One without its last page is incomplete, and an empty one means
    /// "no overrides", not "no policies".
    pub export: Option<Page>,
    /// What is valid, but probably not meant; and objects of other kinds.
    pub warnings: Vec<FileError>,
    /// A warning for each policy that overrides name and no file contains. The cluster may have it.
    pub missing_policies: BTreeMap<PolicyName, FileError>,
    /// The warnings for bindings that do not fit the policies of the files. The cluster may have others.
    pub binding_misfits: Vec<FileError>,
    /// Files that were not read, although they contain objects that no other file has.
    pub skipped: Vec<SkippedFile>,
}

impl PolicyFiles {
    fn object_count(&self) -> usize {
        self.policies.len() + self.overrides.len() + self.bindings.len()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedFile {
    pub file: String,
    pub reason: &'static str,
    pub policies: BTreeSet<PolicyName>,
    pub overrides: BTreeSet<PolicyName>,
    pub bindings: BTreeSet<PolicyName>,
    /// If the file cannot be parsed: every word that follows `name:`. Each may be the name of an object.
    pub names: BTreeSet<String>,
}

impl SkippedFile {
    /// Whether the file may contain this policy, given as `namespace/name`.
    pub fn may_contain(&self, policy: &str) -> bool {
        self.may_be_among(&self.policies, policy)
    }

    /// Whether the file may contain this override, given as `namespace/name`.
    pub fn may_contain_override(&self, name: &str) -> bool {
        self.may_be_among(&self.overrides, name)
    }

    /// Whether the file may contain this binding, given as `namespace/name`.
    pub fn may_contain_binding(&self, name: &str) -> bool {
        self.may_be_among(&self.bindings, name)
    }

    fn may_be_among(&self, known: &BTreeSet<PolicyName>, name: &str) -> bool {
        let (namespace, name) = name.split_once('/').unwrap_or_default();
        self.names.contains(name)
            || known.contains(&PolicyName { namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl fmt::Display for SkippedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, reason, policies, overrides, bindings, .. } = self;
        let first =
            policies.first().or(overrides.first()).or(bindings.first()).map_or_else(|| format!("a {KIND}"), policy_ref);
        let count = policies.len() + overrides.len() + bindings.len();
        let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        write!(f, "{file}: contains {}{more}, but is not read because {reason}", first.escape_debug())
    }
}

/// Reads files whatever their names are, `-` for the standard input, and the `*.yaml`, `*.yml` and `*.json` files of folders,
/// sorted by name. Files without a document are valid, so the result may be empty.
///
/// # Errors
/// A folder has no policy file, or there are errors in the files.
pub fn read_policies(paths: &[impl AsRef<Path>], is_recursive: bool) -> Result<PolicyFiles, ReadError> {
    let mut set = FileSet::default();
    let mut skipped = Vec::new();
    for path in paths.iter().map(AsRef::as_ref) {
        if path == Path::new(STDIN) {
            set.add_piped("the standard input", read_text(io::stdin()));
        } else if path.is_dir() {
            skipped.extend(set.add_folder(path, is_recursive)?);
        } else if !path.is_file() {
            set.add_piped(&path.display().to_string(), read_file(path));
        } else {
            set.add_read(&path.display().to_string(), read_file(path));
        }
    }
    set.search(skipped);
    set.finish().map_err(ReadError::Invalid)
}

/// Parses policies from files, given as pairs of name and content. A file may contain many documents. Empty documents are
/// skipped.
///
/// # Errors
/// Every error, in the order of the files. A duplicate policy is an error that names both places.
pub fn parse_files<'a>(files: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Result<PolicyFiles, Vec<FileError>> {
    let mut set = FileSet::default();
    for (file, bytes) in files {
        set.add_file(file, bytes);
    }
    set.finish()
}

#[derive(Default)]
struct FileSet {
    read: PolicyFiles,
    policies: ObjectPlaces,
    overrides: ObjectPlaces,
    bindings: ObjectPlaces,
    /// The binding of each route.
    routes: BTreeMap<PolicyName, PolicyName>,
    /// The first object of another kind.
    foreign: Option<FileError>,
    errors: Vec<FileError>,
    /// Whether a bound of the whole set is exceeded. Nothing more is read then.
    is_full: bool,
}

impl FileSet {
    fn add_piped(&mut self, name: &str, read: Result<Vec<u8>, String>) {
        let found = |set: &Self| (set.read.object_count(), set.errors.len());
        let before = found(self);
        self.add_read(name, read);
        // The program in front of the pipe has probably failed.
        if found(self) == before {
            self.errors.push(about(name, "contains no policy"));
        }
    }

    /// Returns the files that it skips.
    fn add_folder(&mut self, folder: &Path, is_recursive: bool) -> Result<Vec<(PathBuf, &'static str)>, ReadError> {
        let listing = Listing::of(folder, is_recursive).map_err(|(path, error)| {
            ReadError::Invalid(vec![about(path.display(), format!("cannot be read: {error}"))])
        })?;
        if listing.is_cut {
            let found = if is_recursive { &mut self.errors } else { &mut self.read.warnings };
            let message =
                format!("its subfolders have more than {NESTED_MAX} entries, too many to search for policies");
            found.push(about(folder.display(), message));
        }
        let mut has_file = false;
        for path in &listing.read {
            let read = read_file(path);
            // Folders have other JSON too, which may be large.
            let is_other = || match &read {
                Ok(bytes) => !mentions_a_kind(&decode_lossy(bytes)),
                Err(_) => File::open(path).is_ok() && !mentions_a_kind(&decode_lossy(&start_of(path))),
            };
            if !(has_extension(path, "json") && is_other()) {
                self.add_read(&path.display().to_string(), read);
                has_file = true;
            }
        }
        if has_file {
            return Ok(listing.skipped);
        }
        let mut searched = Self::default();
        searched.search(listing.skipped);
        let first = searched.read.skipped.first().map_or_default(|file| format!("; {file}"));
        let message = format!("there is no policy file (*.yaml, *.yml, *.json) in it{first}");
        Err(ReadError::NoFile(about(folder.display(), message)))
    }

    fn add_read(&mut self, file: &str, read: Result<Vec<u8>, String>) {
        match read {
            Ok(bytes) => self.add_file(file, &bytes),
            Err(message) => self.errors.push(about(file, message)),
        }
    }

    fn add_file(&mut self, file: &str, bytes: &[u8]) {
        // It needs neither `apiVersion` nor `kind`.
        let is_kustomization = Path::new(file).file_stem().is_some_and(|stem| stem == "kustomization");
        let name = Rc::<str>::from(file);
        let read = documents(bytes, has_extension(Path::new(file), "json"), |document, value| {
            self.read.export = self.read.export.max(page(&value));
            self.read.has_binding_export |= is_binding_list(&value);
            for (path, object) in objects(value) {
                let place = ObjectPlace { file: Rc::clone(&name), document, path };
                match object {
                    _ if self.is_full => return,
                    Object::Policy(value) if !is_kustomization || value["kind"] == KIND => {
                        self.add_policy(place, value);
                    }
                    Object::Override(value) => self.add_override(place, value),
                    Object::Binding(value) => self.add_binding(place, value),
                    Object::Other(kind) if !is_kustomization => {
                        self.add_foreign(place.of(FieldError::new("", format!("is skipped: its kind is {kind}"))));
                    }
                    _ => self.add_foreign(place.of(FieldError::new("", KUSTOMIZATION))),
                }
            }
        });
        if let Err((document, error)) = read {
            self.errors.push(FileError { file: file.to_owned(), document, error });
        }
    }

    fn add_foreign(&mut self, note: FileError) {
        self.foreign.get_or_insert_with(|| note.clone());
        self.warn([note]);
    }

    fn warn(&mut self, found: impl IntoIterator<Item = FileError>) {
        let room = ERRORS_MAX.saturating_sub(self.read.warnings.len());
        self.read.warnings.extend(found.into_iter().take(room));
    }

    fn add_invalid(&mut self, place: &ObjectPlace, errors: Vec<FieldError>) {
        self.errors.extend(errors.into_iter().map(|error| place.of(error)));
        self.is_full = self.errors.len() >= ERRORS_MAX;
    }

    fn add_duplicate(&mut self, (duplicate, is_harmless): (FileError, bool)) {
        if is_harmless {
            self.warn([duplicate]);
        } else {
            self.errors.push(duplicate);
            self.is_full = self.errors.len() >= ERRORS_MAX;
        }
    }

    fn add_overflow(&mut self, place: &ObjectPlace, message: String) {
        self.errors.push(place.of(FieldError::new("", message)));
        self.is_full = true;
    }

    fn add_policy(&mut self, place: ObjectPlace, value: Value) {
        let policy = match policy_from_value(value) {
            Ok(policy) => policy,
            Err(errors) => return self.add_invalid(&place, errors),
        };
        let is_same = |index| self.read.policies.get(index) == Some(&policy);
        if let Some(duplicate) = self.policies.duplicate(&policy.name, &place, is_same) {
            return self.add_duplicate(duplicate);
        }
        self.policies.encoded_bytes += policy.encoded_bytes() as u64;
        if self.read.policies.len() >= POLICIES_MAX || self.policies.encoded_bytes > Policy::TABLE_BYTES_MAX {
            let message = format!(
                "does not fit: a cluster takes at most {POLICIES_MAX} policies, with {} bytes in all when they are \
                 encoded; remove some, or combine them into policies with overrides",
                Policy::TABLE_BYTES_MAX
            );
            return self.add_overflow(&place, message);
        }
        if self.read.policies.len() == POLICIES_MAX - BUILT_IN_MAX {
            let message = format!("may not fit: built-in policies count towards the {POLICIES_MAX} of a cluster");
            self.warn([place.of(FieldError::new("", message))]);
        }
        let found = warnings(&PolicyDocument::from(&policy).spec).into_iter().chain(inline_mistakes(&policy));
        self.warn(found.map(|warning| place.of(warning)));
        self.policies.add(&policy.name, place);
        self.read.policies.push(policy);
    }

    fn add_override(&mut self, place: ObjectPlace, value: Value) {
        let object = match override_from_value(value) {
            Ok(object) => object,
            Err(errors) => return self.add_invalid(&place, errors),
        };
        let is_same = |index| self.read.overrides.get(index) == Some(&object);
        if let Some(duplicate) = self.overrides.duplicate(&object.name, &place, is_same) {
            return self.add_duplicate(duplicate);
        }
        self.overrides.encoded_bytes += object.encoded_bytes() as u64;
        let count_max = QuotaOverride::COUNT_MAX;
        let bytes_max = QuotaOverride::TABLE_BYTES_MAX;
        if self.read.overrides.len() as u64 >= count_max || self.overrides.encoded_bytes > bytes_max {
            let message = format!(
                "does not fit: a cluster takes at most {count_max} overrides, with {bytes_max} bytes in all when they \
                 are encoded; remove some, or combine those with the same limits by using in"
            );
            return self.add_overflow(&place, message);
        }
        let spec = OverrideDocument::from(&object).spec;
        self.warn(override_warnings(&spec).into_iter().map(|warning| place.of(warning)));
        self.overrides.add(&object.name, place);
        self.read.overrides.push(object);
    }

    /// Notes the skipped files that contain objects, valid or not, that the set lacks.
    fn search(&mut self, skipped: Vec<(PathBuf, &'static str)>) {
        let mut searched = 0;
        // Opening a pipe would wait.
        for (path, reason) in skipped.into_iter().filter(|(path, _)| path.is_file()) {
            if searched > SEARCHED_BYTES_MAX {
                return self
                    .warn([about(path.display(), "is not searched for policies, nor are later files: too many")]);
            }
            let bytes = start_of(&path);
            searched += bytes.len();
            let text = decode_lossy(&bytes);
            if !mentions_a_kind(&text) {
                continue;
            }
            let file = path.display().to_string();
            let mut policies = BTreeSet::new();
            let mut overrides = BTreeSet::new();
            let mut bindings = BTreeSet::new();
            let parsed = documents(text.as_bytes(), false, |_, document| {
                for (_, object) in objects(document) {
                    match object {
                        Object::Policy(value) => policies.extend(name_of(&value, KIND)),
                        Object::Override(value) => overrides.extend(name_of(&value, OVERRIDE_KIND)),
                        Object::Binding(value) => bindings.extend(name_of(&value, BINDING_KIND)),
                        Object::Other(_) => {}
                    }
                }
            });
            policies.retain(|name| !self.policies.by_name.contains_key(name));
            overrides.retain(|name| !self.overrides.by_name.contains_key(name));
            bindings.retain(|name| !self.bindings.by_name.contains_key(name));
            let file_name = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
            // A README may mention policies too.
            let is_broken = parsed.is_err() && [".yaml", ".yml", ".json"].iter().any(|it| file_name.contains(it));
            let names = if is_broken { names_in(&text) } else { BTreeSet::new() };
            if !policies.is_empty() || !overrides.is_empty() || !bindings.is_empty() || !names.is_empty() {
                self.read.skipped.push(SkippedFile { file, reason, policies, overrides, bindings, names });
            }
        }
    }

    /// Adds the warnings that concern several documents.
    fn cross_check(&mut self) {
        let PolicyFiles { policies, overrides, warnings, missing_policies, .. } = &mut self.read;
        let by_policy = cross_checks::by_policy(overrides);
        for (name, objects) in &by_policy {
            if let Some(policy) = self.policies.by_name.get(name).and_then(|(_, index)| policies.get(*index)) {
                let hidden = cross_checks::hidden(policy, objects, |_| Vec::new());
                let found = cross_checks::ineffective(policy, objects).into_iter().chain(hidden);
                let found = found.chain(cross_checks::likely_mistakes(policy, objects));
                let placed = found.filter_map(|(object, warning)| self.overrides.of(&object.name, warning));
                warnings.extend(placed.take(ERRORS_MAX.saturating_sub(warnings.len())));
            } else if let Some(first) = objects.first().filter(|_| missing_policies.len() < ERRORS_MAX) {
                let warning = self.overrides.of(&first.name, cross_checks::policy_not_found(name, objects.len()));
                missing_policies.extend(warning.map(|warning| (name.clone(), warning)));
            }
        }
        let unreachable = cross_checks::unreachable_overrides(policies, &by_policy).into_iter();
        let placed = unreachable.filter_map(|(object, warning)| self.overrides.of(&object.name, warning));
        warnings.extend(placed.take(ERRORS_MAX.saturating_sub(warnings.len())));
        cross_checks::unreachable(policies, &by_policy, |policy, warning| {
            warnings.extend(self.policies.of(&policy.name, warning));
            warnings.len() < ERRORS_MAX
        });
    }

    fn finish(mut self) -> Result<PolicyFiles, Vec<FileError>> {
        // The wrong file must not mean "no policies".
        let is_empty = self.read.object_count() == 0;
        if let Some(mut only) = self.foreign.take().filter(|_| is_empty && self.errors.is_empty()) {
            only.error.message += "; and there is no QuotaPolicy next to it. An empty file means no policies";
            self.errors.push(only);
        }
        if !self.errors.is_empty() {
            return Err(self.errors);
        }
        self.cross_check();
        self.read.binding_misfits = self.binding_misfits();
        Ok(self.read)
    }
}

const KUSTOMIZATION: &str = "is skipped, so it changes no policy; for its effect, pass the output of `kubectl kustomize` to `ratelimiter apply -f -`";

fn mentions_a_kind(text: &str) -> bool {
    [KIND, OVERRIDE_KIND, BINDING_KIND].iter().any(|kind| text.contains(kind))
}

fn name_of(value: &Value, kind: &str) -> Option<PolicyName> {
    let metadata = (value["kind"] == kind).then_some(&value["metadata"])?;
    let namespace = metadata["namespace"].as_str().unwrap_or(DEFAULT_NAMESPACE).to_owned();
    Some(PolicyName { namespace, name: metadata["name"].as_str()?.to_owned() })
}

fn names_in(text: &str) -> BTreeSet<String> {
    let words =
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '.').filter(|word| !word.is_empty());
    words.clone().zip(words.skip(1)).filter(|(key, _)| *key == "name").map(|(_, name)| name.to_owned()).collect()
}

/// Up to [`FILE_BYTES_MAX`] of a file that may be too long to be read; nothing if it cannot be opened.
fn start_of(path: &Path) -> Vec<u8> {
    let mut start = Vec::new();
    let _ = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX as u64).read_to_end(&mut start));
    start
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    read_text(File::open(path).map_err(|error| format!("cannot be read: {error}"))?)
}

fn read_text(input: impl Read) -> Result<Vec<u8>, String> {
    read_bounded(input, TEXT_BYTES_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => format!("{error}; split it"),
        _ => format!("cannot be read: {error}"),
    })
}

fn about(file: impl fmt::Display, message: impl Into<String>) -> FileError {
    FileError { file: file.to_string(), document: None, error: FieldError::new("", message) }
}

#[cfg(test)]
mod tests;
