//! `AUTHORIZE_DESCRIPTORS`: the keys of `/v1/authorize`, as text.

use std::fmt;
use std::str::FromStr;

use axum::http::HeaderName;
use quorate_limits::binding::{BindingKey, KeySource};
use quorate_limits::{Descriptor, Level};

use super::{RequestHead, add_entry, key_with_list, values};
use crate::request_bounds::{ENTRIES_MAX, ENTRY_BYTES_MAX};

/// The most proxies behind a client.
const FROM_RIGHT_MAX: usize = 16;

/// A descriptor as a list of entries, each from a header or from the path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorTemplate(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    key: BindingKey,
    /// The position from the right, if the value is one entry of the list in a header.
    from_right: Option<usize>,
}

/// An invalid entry, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplateError {
    pub entry: String,
    pub why: String,
}

impl Default for DescriptorTemplate {
    /// `client_id=header:X-Client-Id`.
    fn default() -> Self {
        let key = BindingKey { key: "client_id".to_owned(), source: KeySource::Header("x-client-id".to_owned()) };
        Self(vec![Entry { key, from_right: None }])
    }
}

impl FromStr for DescriptorTemplate {
    type Err = TemplateError;

    /// `key=header:NAME`, `key=header:NAME:-N` or `key=uri`, comma separated.
    fn from_str(text: &str) -> Result<Self, TemplateError> {
        let mut entries: Vec<Entry> = Vec::new();
        for entry in text.split(',').map(str::trim) {
            let wrong = |why: &str| TemplateError { entry: entry.to_owned(), why: why.to_owned() };
            let (key, source) = entry.split_once('=').ok_or_else(|| wrong("is not of the form key=source"))?;
            if key.is_empty() || key.len() > ENTRY_BYTES_MAX {
                return Err(wrong(&format!("has a key of {} bytes instead of 1 to {ENTRY_BYTES_MAX}", key.len())));
            }
            if entries.iter().any(|other| other.key.key == key) {
                return Err(wrong("has the same key as another entry"));
            }
            if entries.len() == ENTRIES_MAX {
                return Err(wrong(&format!("exceeds the maximum of {ENTRIES_MAX} entries")));
            }
            let (source, from_right) = match source.split_once(':') {
                None if source == "uri" => (KeySource::Path, None),
                Some(("header", header)) => header_source(header).map_err(|why| wrong(&why))?,
                _ => return Err(wrong("has a source that is neither header:NAME nor uri")),
            };
            entries.push(Entry { key: BindingKey { key: key.to_owned(), source }, from_right });
        }
        Ok(Self(entries))
    }
}

/// `NAME` or `NAME:-N`.
fn header_source(text: &str) -> Result<(KeySource, Option<usize>), String> {
    let source = |name: &str| match name.parse::<HeaderName>() {
        Ok(name) => Ok(KeySource::Header(name.as_str().to_owned())),
        Err(_) => Err("has an invalid header name".to_owned()),
    };
    let Some((header, position)) = text.split_once(':') else { return Ok((source(text)?, None)) };
    match position.strip_prefix('-').and_then(|digits| digits.parse().ok()) {
        Some(from_right @ 1..=FROM_RIGHT_MAX) => Ok((source(header)?, Some(from_right))),
        _ => {
            Err(format!("has an invalid position; give -1 for the last entry of the header, down to -{FROM_RIGHT_MAX}"))
        }
    }
}

impl fmt::Display for DescriptorTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = |Entry { key: BindingKey { key, source }, from_right }: &Entry| match (source, from_right) {
            (KeySource::Header(name), None) => format!("{key}=header:{name}"),
            (KeySource::Header(name), Some(from_right)) => format!("{key}=header:{name}:-{from_right}"),
            _ => format!("{key}=uri"),
        };
        f.write_str(&self.0.iter().map(entry).collect::<Vec<_>>().join(","))
    }
}

impl DescriptorTemplate {
    /// The headers that provide values, for the fuzzer.
    #[cfg(feature = "testing")]
    pub(crate) fn headers(&self) -> impl Iterator<Item = HeaderName> {
        self.0.iter().filter_map(|entry| match &entry.key.source {
            KeySource::Header(name) => name.parse().ok(),
            _ => None,
        })
    }

    /// The descriptor of a request with this head.
    ///
    /// # Errors
    /// A value is not UTF-8 or is too long, or a header that is taken whole occurs more than once.
    pub(crate) fn fill(&self, head: &impl RequestHead, level: Level) -> Result<Descriptor, String> {
        let mut descriptor = Descriptor::of([]);
        for Entry { key, from_right } in &self.0 {
            if let (KeySource::Header(name), Some(position)) = (&key.source, from_right) {
                descriptor.entries.push((key.key.as_str().into(), values::list_entry(head, name, *position)?.into()));
            } else {
                add_entry(&mut descriptor, key, head, level)?;
            }
        }
        Ok(descriptor)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &BindingKey> {
        self.0.iter().map(|entry| &entry.key)
    }

    /// The first key that takes a whole header, although that is a list of addresses.
    pub(crate) fn key_with_list(&self, head: &impl RequestHead) -> Option<&str> {
        key_with_list(self.0.iter().filter(|entry| entry.from_right.is_none()).map(|entry| &entry.key), head)
    }
}
