//! The keys of a request, and where `--field` says that their values come from.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use crate::error::Error;
use crate::{address, request_line};

pub const TIME: &str = "time";
const POINTER_BYTES_MAX: usize = 256;
const BUILT_IN: [(&str, Attribute); 7] = [
    ("remote_address", Attribute::Address),
    ("client_id", Attribute::Address),
    ("method", Attribute::Method),
    ("path", Attribute::Path),
    ("user", Attribute::User),
    ("user_agent", Attribute::UserAgent),
    ("host", Attribute::Host),
];

/// What the known formats record about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attribute {
    Address,
    Method,
    Path,
    User,
    UserAgent,
    Host,
}

impl Attribute {
    fn of_key(key: &str) -> Option<Self> {
        BUILT_IN.iter().find(|(name, _)| *name == key).map(|(_, attribute)| *attribute)
    }
}

/// The node's rules for values with several spellings, so that a replay has the same counters as a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Normalizers {
    /// For a peer, which may have a port, or not be an IP address.
    pub address: fn(&[u8]) -> Cow<'_, [u8]>,
    /// For the header `Host`.
    pub host: fn(&[u8]) -> Vec<u8>,
}

impl Normalizers {
    pub(crate) fn apply(self, attribute: Option<Attribute>, value: &[u8]) -> Cow<'_, [u8]> {
        match attribute {
            Some(Attribute::Address) => (self.address)(address::last_of_list(value)),
            Some(Attribute::Host) => (self.host)(value).into(),
            Some(Attribute::Path) => request_line::path(value).into(),
            _ => value.into(),
        }
    }
}

pub fn is_absent(value: &[u8]) -> bool {
    matches!(value, b"" | b"-")
}

/// `KEY=FIELD`: the key gets the value of another key, or the value at a JSON pointer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub(crate) key: String,
    from: String,
}

/// Why a text is not a [`Field`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant has its message")]
pub enum InvalidField {
    #[error("write KEY=FIELD, with another key or a JSON pointer, as in client_id=user or tenant=/request/host")]
    Shape,
    #[error("the key time needs a JSON pointer, as in time=/timestamp")]
    Time,
    #[error("the field has more than {POINTER_BYTES_MAX} bytes; give a shorter one")]
    Length,
}

impl FromStr for Field {
    type Err = InvalidField;

    fn from_str(text: &str) -> Result<Self, InvalidField> {
        match text.split_once('=') {
            None | Some(("", _) | (_, "")) => Err(InvalidField::Shape),
            Some((TIME, from)) if !from.starts_with('/') => Err(InvalidField::Time),
            Some((_, from)) if from.len() > POINTER_BYTES_MAX => Err(InvalidField::Length),
            Some((key, from)) => Ok(Self { key: key.to_owned(), from: from.to_owned() }),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.key, self.from)
    }
}

/// Where a key's value comes from. With neither field, the key is always absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Source<'a> {
    pub pointer: Option<&'a str>,
    /// With a pointer, this only says how to normalize the value.
    pub attribute: Option<Attribute>,
}

/// All `--field`s of a replay.
#[derive(Clone, Copy)]
pub struct Fields<'a>(&'a [Field]);

impl<'a> Fields<'a> {
    pub fn new(all: &'a [Field]) -> Result<Self, Error> {
        let fields = Self(all);
        for (at, Field { key, from }) in all.iter().enumerate() {
            if all[..at].iter().any(|earlier| earlier.key == *key) {
                return Err(Error::RepeatedField { key: key.clone() });
            }
            if fields.source(key) == Source::default() {
                let known = BUILT_IN.map(|(name, _)| name).join(", ");
                return Err(Error::UnknownKey { key: key.clone(), name: from.clone(), known });
            }
        }
        Ok(fields)
    }

    /// Follows at most one other key, so there are no cycles.
    pub fn source(self, key: &str) -> Source<'a> {
        let name = self.get(key).filter(|from| !from.starts_with('/')).unwrap_or(key);
        let inherited = self.pointer("remote_address").filter(|_| name == "client_id");
        Source { pointer: self.pointer(name).or(inherited), attribute: Attribute::of_key(name) }
    }

    /// Whether a key has a meaning even if no policy uses it.
    pub fn is_known(self, key: &str) -> bool {
        key == TIME || Attribute::of_key(key).is_some() || self.0.iter().any(|field| field.from == key)
    }

    pub fn pointer(self, key: &str) -> Option<&'a str> {
        self.get(key).filter(|from| from.starts_with('/'))
    }

    fn get(self, key: &str) -> Option<&'a str> {
        self.0.iter().find(|field| field.key == key).map(|field| field.from.as_str())
    }
}
