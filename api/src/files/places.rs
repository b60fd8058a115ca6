//! Remembers where each object is written, for messages.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use quorate_limits::PolicyName;

use super::FileError;
use super::listing::has_extension;
use crate::error::FieldError;
use crate::http::policy_ref;

/// Where an object is written.
pub(super) struct ObjectPlace {
    pub file: Rc<str>,
    pub document: usize,
    /// Its path in a list; empty if it is the whole document.
    pub path: String,
}

impl ObjectPlace {
    pub fn of(&self, error: FieldError) -> FileError {
        let error = if self.path.is_empty() { error } else { error.within(&self.path) };
        FileError { file: self.file.to_string(), document: Some(self.document), error }
    }
}

/// The objects of one kind that have been read: the place and index of each, and their encoded size.
#[derive(Default)]
pub(super) struct ObjectPlaces {
    pub by_name: BTreeMap<PolicyName, (ObjectPlace, usize)>,
    pub encoded_bytes: u64,
}

impl ObjectPlaces {
    pub fn add(&mut self, name: &PolicyName, place: ObjectPlace) {
        self.by_name.insert(name.clone(), (place, self.by_name.len()));
    }

    pub fn of(&self, name: &PolicyName, error: FieldError) -> Option<FileError> {
        Some(self.by_name.get(name)?.0.of(error))
    }

    /// The error for a name that was read before, and whether it is harmless. `is_same` compares with the object at an
    /// index.
    pub fn duplicate(
        &self,
        name: &PolicyName,
        place: &ObjectPlace,
        is_same: impl Fn(usize) -> bool,
    ) -> Option<(FileError, bool)> {
        let (ObjectPlace { file, document, .. }, index) = self.by_name.get(name)?;
        let message = format!("{} is already in {file}, document {document}; keep one of them", policy_ref(name));
        // JSON that was converted from the YAML next to it is not ambiguous, and released versions ignored it.
        let is_json = |file: &str| has_extension(Path::new(file), "json");
        let is_harmless = is_json(&place.file) != is_json(file) && is_same(*index);
        Some((place.of(FieldError::new("metadata.name", message)), is_harmless))
    }
}
