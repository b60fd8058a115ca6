//! `AUTHORIZE_DESCRIPTORS`: maps the head of a request to the descriptor by which it is counted.

use std::fmt;
use std::str::FromStr;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use quorate_limits::{Descriptor, Level};

use crate::address_list::{self, REMEDY, is_address, is_list};
use crate::gateway_value::gateway_value;
use crate::request_bounds::{ENTRIES_MAX, ENTRY_BYTES_MAX};

/// The header in which gateways send the path and query of the original request.
const FORWARDED_URI: &str = "x-forwarded-uri";
/// The most proxies behind a client.
const FROM_RIGHT_MAX: usize = 16;

/// A descriptor as a list of entries, each with the source of its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorTemplate(Vec<(String, Source)>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    Header(HeaderName),
    /// An entry of the list in a header, with its position from the right.
    Entry(HeaderName, usize),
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

    /// `key=header:NAME`, `key=header:NAME:-N` or `key=uri`, comma separated.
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
                Some(("header", header)) => Source::of_header(header).map_err(|why| wrong(&why))?,
                _ => return Err(wrong("has a source that is neither header:NAME nor uri")),
            };
            entries.push((key.to_owned(), source));
        }
        Ok(Self(entries))
    }
}

impl Source {
    /// `NAME` or `NAME:-N`.
    fn of_header(text: &str) -> Result<Self, String> {
        let name = |name: &str| name.parse::<HeaderName>().map_err(|_| "has an invalid header name".to_owned());
        let Some((header, position)) = text.split_once(':') else { return name(text).map(Self::Header) };
        match position.strip_prefix('-').and_then(|digits| digits.parse().ok()) {
            Some(from_right @ 1..=FROM_RIGHT_MAX) => Ok(Self::Entry(name(header)?, from_right)),
            _ => Err(format!(
                "has an invalid position; give -1 for the last entry of the header, down to -{FROM_RIGHT_MAX}"
            )),
        }
    }
}

impl fmt::Display for DescriptorTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = |(key, source): &(String, Source)| match source {
            Source::Header(name) => format!("{key}=header:{name}"),
            Source::Entry(name, from_right) => format!("{key}=header:{name}:-{from_right}"),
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
            Source::Header(name) | Source::Entry(name, _) => Some(name),
            Source::Uri => None,
        })
    }

    /// The descriptor of a request with this head. A missing header counts as empty, so that clients cannot evade a
    /// limit by leaving it out: all requests without it share one counter.
    ///
    /// # Errors
    /// A value is not UTF-8 or is too long, or a header that is taken whole occurs more than once.
    pub(super) fn fill(&self, headers: &HeaderMap, original: Option<&str>, level: Level) -> Result<Descriptor, String> {
        let value = |source: &Source| match source {
            Source::Header(name) => header(headers, name)
                .and_then(|value| bounded(name, value))
                .map_err(|error| if has_list(headers, name) { format!("{error}; {REMEDY}") } else { error }),
            Source::Entry(name, from_right) => {
                let entry = address_list::entry(headers.get_all(name).iter().map(HeaderValue::as_bytes), *from_right);
                bounded(name, text(name, entry)?)
            }
            Source::Uri => match original {
                Some(original) => Ok(path(original, level)),
                None => header(headers, &HeaderName::from_static(FORWARDED_URI)).map(|uri| path(uri, level)),
            },
        };
        let entries = self.0.iter().map(|(key, source)| Ok((key.clone(), value(source)?)));
        Ok(Descriptor { entries: entries.collect::<Result<_, String>>()?, ..Descriptor::of([]) })
    }

    /// The first key that takes a whole header, although that is a list of addresses.
    pub(super) fn key_with_list(&self, headers: &HeaderMap) -> Option<&str> {
        let is_whole_list = |source: &Source| matches!(source, Source::Header(name) if has_list(headers, name));
        self.0.iter().find(|(_, source)| is_whole_list(source)).map(|(key, _)| key.as_str())
    }
}

fn has_list(headers: &HeaderMap, name: &HeaderName) -> bool {
    let mut lines = headers.get_all(name).iter();
    let last = lines.next_back().and_then(|line| line.to_str().ok());
    last.is_some_and(|last| is_list(last) || (lines.next().is_some() && is_address(last)))
}

fn bounded(name: &HeaderName, value: &str) -> Result<String, String> {
    if value.len() > ENTRY_BYTES_MAX {
        return Err(format!("the header {name} has {} bytes; give at most {ENTRY_BYTES_MAX}", value.len()));
    }
    Ok(value.to_owned())
}

fn text<'a>(name: &HeaderName, value: &'a [u8]) -> Result<&'a str, String> {
    str::from_utf8(value).map_err(|_| format!("the header {name} is not UTF-8"))
}

fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<&'a str, String> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok("") };
    if values.next().is_some() {
        return Err(format!("the header {name} occurs more than once"));
    }
    text(name, value.as_bytes())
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
