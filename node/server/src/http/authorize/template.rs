//! `AUTHORIZE_DESCRIPTORS`: maps the head of a request to the descriptor by which it is counted.

use std::fmt;
use std::str::FromStr;

use axum::http::{HeaderMap, HeaderName};
use quorate_limits::{Descriptor, Level};

use crate::gateway_value::gateway_value;
use crate::request_bounds::{ENTRIES_MAX, ENTRY_BYTES_MAX};

/// The header in which gateways send the path and query of the original request.
const FORWARDED_URI: &str = "x-forwarded-uri";

/// A descriptor as a list of entries, each with the source of its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorTemplate(Vec<(String, Source)>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    Header(HeaderName),
    /// The path of the original request.
    Uri,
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
        Self(vec![("client_id".to_owned(), Source::Header(HeaderName::from_static("x-client-id")))])
    }
}

impl FromStr for DescriptorTemplate {
    type Err = TemplateError;

    /// `key=header:NAME` or `key=uri`, comma separated.
    fn from_str(text: &str) -> Result<Self, TemplateError> {
        let mut entries: Vec<(String, Source)> = Vec::new();
        for entry in text.split(',').map(str::trim) {
            let wrong = |why: &str| TemplateError { entry: entry.to_owned(), why: why.to_owned() };
            let (key, source) = entry.split_once('=').ok_or_else(|| wrong("is not of the form key=source"))?;
            if key.is_empty() || key.len() > ENTRY_BYTES_MAX {
                return Err(wrong(&format!("has a key of {} bytes instead of 1 to {ENTRY_BYTES_MAX}", key.len())));
            }
            if entries.iter().any(|(other, _)| other == key) {
                return Err(wrong("has the same key as another entry"));
            }
            if entries.len() == ENTRIES_MAX {
                return Err(wrong(&format!("exceeds the maximum of {ENTRIES_MAX} entries")));
            }
            let source = match source.split_once(':') {
                None if source == "uri" => Source::Uri,
                Some(("header", name)) => {
                    Source::Header(name.parse().map_err(|_| wrong("has an invalid header name"))?)
                }
                _ => return Err(wrong("has a source that is neither header:NAME nor uri")),
            };
            entries.push((key.to_owned(), source));
        }
        Ok(Self(entries))
    }
}

impl fmt::Display for DescriptorTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = |(key, source): &(String, Source)| match source {
            Source::Header(name) => format!("{key}=header:{name}"),
            Source::Uri => format!("{key}=uri"),
        };
        f.write_str(&self.0.iter().map(entry).collect::<Vec<_>>().join(","))
    }
}

impl DescriptorTemplate {
    /// The headers that provide values, for the fuzzer.
    #[cfg(feature = "testing")]
    pub(super) fn headers(&self) -> impl Iterator<Item = &HeaderName> {
        self.0.iter().filter_map(|(_, source)| match source {
            Source::Header(name) => Some(name),
            Source::Uri => None,
        })
    }

    /// The descriptor of a request with this head. A missing header counts as empty, so that clients cannot evade a
    /// limit by leaving it out: all requests without it share one counter.
    ///
    /// # Errors
    /// A header occurs more than once, is not UTF-8, or is too long.
    pub(super) fn fill(&self, headers: &HeaderMap, original: Option<&str>, level: Level) -> Result<Descriptor, String> {
        let value = |source: &Source| match source {
            Source::Header(name) => match header(headers, name)? {
                value if value.len() <= ENTRY_BYTES_MAX => Ok(value.to_owned()),
                value => Err(format!("the header {name} has {} bytes; give at most {ENTRY_BYTES_MAX}", value.len())),
            },
            Source::Uri => match original {
                Some(original) => Ok(path(original, level)),
                None => header(headers, &HeaderName::from_static(FORWARDED_URI)).map(|uri| path(uri, level)),
            },
        };
        let entries = self.0.iter().map(|(key, source)| Ok((key.clone(), value(source)?)));
        Ok(Descriptor { entries: entries.collect::<Result<_, String>>()?, ..Descriptor::of([]) })
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<&'a str, String> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok("") };
    if values.next().is_some() {
        return Err(format!("the header {name} occurs more than once"));
    }
    str::from_utf8(value.as_bytes()).map_err(|_| format!("the header {name} is not UTF-8"))
}

/// The path without the query, as the gateway sent it. A long path is not refused, because it can be legitimate.
fn path(uri: &str, level: Level) -> String {
    let path = uri.split(['?', '#']).next().unwrap_or_default();
    if level.matches_long_values() {
        gateway_value(path.into(), level)
    } else {
        path[..path.floor_char_boundary(ENTRY_BYTES_MAX)].to_owned()
    }
}
