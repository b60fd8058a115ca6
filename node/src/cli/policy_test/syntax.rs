//! A test file as it is written. It is parsed straight into these types, so errors have a line, and `007` stays text.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_api::http::{CostsBody, ENTRIES_MAX, Entry};
use quorate_api::text::{NotText, decode, read_bounded};
use quorate_api::{Duration, FieldError, TEXT_BYTES_MAX, check_yaml};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

#[derive(Debug, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("cannot be read: {0}")]
    Io(#[from] std::io::Error),
    #[error("is a directory; name its test files, as in tests/*.yaml")]
    Directory,
    #[error(transparent)]
    NotText(#[from] NotText),
    #[error(transparent)]
    NotYaml(#[from] FieldError),
    #[error("is not a valid test file: {}", .0.to_string().replace("expected usize", "expected a number of requests"))]
    Yaml(#[from] serde_yaml::Error),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with policies and tests")]
pub(super) struct SuiteSpec {
    pub policies: Vec<PathBuf>,
    pub tests: Vec<TestSpec>,
}

impl SuiteSpec {
    pub fn read(path: &Path) -> Result<Self, SyntaxError> {
        if path.is_dir() {
            return Err(SyntaxError::Directory);
        }
        let bytes = read_bounded(File::open(path)?, TEXT_BYTES_MAX)?;
        check_yaml(&bytes)?;
        Ok(serde_yaml::from_str(&decode(&bytes)?)?)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a test with a name and steps")]
pub(super) struct TestSpec {
    pub name: String,
    pub start: Option<String>,
    pub domain: Option<String>,
    pub steps: Vec<StepSpec>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a step with a request")]
pub(super) struct StepSpec {
    pub after: Option<Duration>,
    #[serde(deserialize_with = "entries")]
    pub request: Vec<Entry>,
    pub times: Option<usize>,
    pub hits: Option<i64>,
    #[serde(default)]
    pub costs: CostsBody,
    #[serde(default, deserialize_with = "not_null")]
    pub expect: Option<ExpectSpec>,
}

#[derive(Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
#[serde(expecting = "an object with admitted, deniedBy or unmatched")]
pub(super) struct ExpectSpec {
    #[serde(deserialize_with = "not_null")]
    pub admitted: Option<usize>,
    #[serde(deserialize_with = "not_null")]
    pub denied_by: Option<String>,
    #[serde(deserialize_with = "not_null")]
    pub unmatched: Option<bool>,
}

/// An expectation whose value was forgotten must not pass as an absent one.
fn not_null<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

fn entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Entry>, D::Error> {
    deserializer.deserialize_map(EntriesVisitor)
}

struct EntriesVisitor;

impl<'de> Visitor<'de> for EntriesVisitor {
    type Value = Vec<Entry>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("keys with their values, as in {client_id: alice}")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<Entry>, A::Error> {
        let mut entries: Vec<Entry> = Vec::new();
        while let Some((key, value)) = map.next_entry::<String, Option<String>>()? {
            let Some(value) = value else {
                return Err(A::Error::custom(format!("{key:?} has no value; write one after a colon and a space")));
            };
            if entries.len() == ENTRIES_MAX {
                return Err(A::Error::custom(format!("has too many keys; give at most {ENTRIES_MAX}")));
            }
            entries.push(Entry { key, value });
        }
        Ok(entries)
    }
}
