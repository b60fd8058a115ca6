//! Reads the usual bodies of `POST /v1/check` into requests. That takes less than half the instructions of `serde_json`, and no
//! allocation for a check with one short entry.
//!
//! It refuses nothing. At anything unusual, such as an escape, another field or a mistake, it gives up, and the body goes to
//! `serde_json`. Tests and the fuzzer compare the two.

use quorate_limits::{CompactString, Descriptor, Request, SmallVec};

use super::checks::{CHECKS_MAX, DESCRIPTORS_MAX, one_hit};
use crate::spec::{DEFAULT_DOMAIN, ENTRIES_MAX};

/// The size of a short check, from which the length of a batch is estimated.
const CHECK_BYTES_USUAL: usize = 60;

/// For each byte, whether it is a quote, a backslash or a control character.
const ENDS_PLAIN_TEXT: [bool; 256] = {
    let mut ends = [false; 256];
    let mut byte = 0_u8;
    while byte < 128 {
        ends[byte as usize] = matches!(byte, b'"' | b'\\' | ..b' ');
        byte += 1;
    }
    ends
};

/// The checks of a body in which they have only `descriptors`, `domain` and `hits`.
#[derive(Debug, PartialEq, Eq)]
pub enum PlainChecks {
    One(Request),
    Batch(Vec<Request>),
}

impl PlainChecks {
    pub fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader { json: str::from_utf8(body).ok()?, at: 0 };
        let checks = if reader.token("{") && reader.name(r#""checks""#) {
            let mut requests = Vec::with_capacity(CHECKS_MAX.min(body.len() / CHECK_BYTES_USUAL));
            reader.list(CHECKS_MAX, |reader| reader.check(requests.push_mut(defaults())))?;
            reader.token("}").then_some(Self::Batch(requests))?
        } else {
            let mut request = defaults();
            reader.at = 0;
            reader.check(&mut request)?;
            Self::One(request)
        };
        reader.skip_spaces();
        reader.rest().is_empty().then_some(checks)
    }

    /// Whether `serde_json` reads the same from this body.
    #[cfg(any(test, feature = "testing"))]
    pub fn is_parsed_from(&self, body: &[u8]) -> bool {
        use super::{CheckBody, CheckRequest};

        let plain = |check: CheckBody| {
            (!check.partial && check.id.is_none() && check.wait.is_none()).then(|| Request::from(check))
        };
        let parsed = match CheckRequest::parse(body) {
            Ok(CheckRequest::One(check)) => plain(check).map(Self::One),
            Ok(CheckRequest::Batch { checks }) => checks.into_iter().map(plain).collect::<Option<_>>().map(Self::Batch),
            Ok(CheckRequest::Combined(_)) | Err(_) => None,
        };
        parsed.as_ref() == Some(self)
    }
}

fn defaults() -> Request {
    Request { domain: CompactString::const_new(DEFAULT_DOMAIN), descriptors: SmallVec::new(), hits: one_hit() }
}

struct Reader<'a> {
    json: &'a str,
    at: usize,
}

impl<'a> Reader<'a> {
    /// Reads a check into a request that has the [`defaults`].
    fn check(&mut self, Request { domain, descriptors, hits }: &mut Request) -> Option<()> {
        let mut has_domain = false;
        let mut has_hits = false;
        self.token("{").then_some(())?;
        loop {
            if descriptors.is_empty() && self.name(r#""descriptors""#) {
                self.list(DESCRIPTORS_MAX, |reader| {
                    descriptors.push(Descriptor::default());
                    let descriptor = descriptors.last_mut()?;
                    reader.list(ENTRIES_MAX, |reader| reader.entry(descriptor))
                })?;
            } else if !has_domain && self.name(r#""domain""#) {
                (*domain, has_domain) = (self.text()?.into(), true);
            } else if !has_hits && self.name(r#""hits""#) {
                (*hits, has_hits) = (self.number()?, true);
            } else {
                return None;
            }
            if !self.token(",") {
                return (self.token("}") && !descriptors.is_empty()).then_some(());
            }
        }
    }

    fn entry(&mut self, descriptor: &mut Descriptor) -> Option<()> {
        let key = (self.token("{") && self.name(r#""key""#)).then(|| self.text())??;
        let value = (self.token(",") && self.name(r#""value""#)).then(|| self.text())??;
        descriptor.entries.push((key.into(), value.into()));
        self.token("}").then_some(())
    }

    /// A list of 1 to `max` items.
    fn list(&mut self, max: usize, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.token("[").then_some(())?;
        for _ in 0..max {
            item(self)?;
            if !self.token(",") {
                return self.token("]").then_some(());
            }
        }
        None
    }

    /// A string without escapes.
    fn text(&mut self) -> Option<&'a str> {
        self.token("\"").then_some(())?;
        let length = self.rest().iter().position(|byte| ENDS_PLAIN_TEXT[usize::from(*byte)])?;
        let text = self.json.get(self.at..self.at + length)?;
        self.at += length;
        self.exactly("\"").then_some(text)
    }

    /// A number of digits alone. If a fraction or an exponent follows, the next token is missing.
    fn number(&mut self) -> Option<i64> {
        self.skip_spaces();
        let length = self.rest().iter().position(|byte| !byte.is_ascii_digit())?;
        let digits = self.json.get(self.at..self.at + length)?;
        self.at += length;
        digits.parse().ok().filter(|_| length == 1 || !digits.starts_with('0'))
    }

    /// Takes the name of a field and its colon, or nothing.
    #[expect(clippy::inline_always, reason = "only then is a name compared without a call")]
    #[inline(always)]
    fn name(&mut self, quoted: &str) -> bool {
        let before = self.at;
        let is_there = self.token(quoted) && self.token(":");
        if !is_there {
            self.at = before;
        }
        is_there
    }

    /// Takes a token after any spaces, if it is this one.
    fn token(&mut self, token: &str) -> bool {
        self.exactly(token) || (self.skip_spaces() && self.exactly(token))
    }

    fn exactly(&mut self, text: &str) -> bool {
        let is_there = self.rest().get(..text.len()) == Some(text.as_bytes());
        self.at += if is_there { text.len() } else { 0 };
        is_there
    }

    /// Returns whether there were any.
    fn skip_spaces(&mut self) -> bool {
        let before = self.at;
        while matches!(self.rest().first(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.at > before
    }

    fn rest(&self) -> &'a [u8] {
        self.json.as_bytes().get(self.at..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
