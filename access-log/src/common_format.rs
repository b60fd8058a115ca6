//! The common and combined formats, with any fields before and after them:
//!
//! ```text
//! ADDRESS IDENT USER [TIME] "REQUEST" STATUS BYTES "REFERER" "USER AGENT"
//! ```

use std::borrow::Cow;

use memchr::{memchr, memchr_iter, memrchr};

use crate::error::Flaw;
use crate::keys::Attribute;
use crate::request_line::RequestLine;
use crate::{address, time};

const TIME_BYTES_MAX: usize = 40;
/// The numbers of fields after the request.
const COMMON_FIELDS: usize = 2;
const COMBINED_FIELDS: usize = 4;

/// Parses the lines of one file.
#[derive(Default)]
pub struct CommonFormat {
    /// Neighbouring lines mostly have the same time.
    time_text: Vec<u8>,
    time_micros: Option<u64>,
    /// Whether the previous request had a user agent's field.
    is_combined: bool,
}

pub struct CommonEntry<'a> {
    pub time_micros: u64,
    client: Client<'a>,
    request: RequestLine<'a>,
    user_agent: Option<&'a [u8]>,
}

impl CommonFormat {
    /// A line without a line break may be cut off, so it must have all its fields.
    pub fn parse<'a>(&mut self, line: &'a [u8], has_break: bool) -> Result<CommonEntry<'a>, Flaw> {
        // A user's name may imitate a time, but not the quote after it, which would be escaped.
        let ends = memchr_iter(b']', line).filter(|end| line[*end..].starts_with(b"] \""));
        let mut times = ends.filter_map(|end| {
            let earliest = end.saturating_sub(TIME_BYTES_MAX);
            let start = earliest + memrchr(b'[', &line[earliest..end])?;
            Some((&line[..start], self.time(&line[start + 1..end])?, &line[end + 1..]))
        });
        let (before, time_micros, after) = times.next().ok_or(Flaw::Format)?;
        let client = Client::find(before).ok_or(Flaw::Format)?;
        let mut tokens = Tokens(after);
        let Some(Token::Quoted(request)) = tokens.next() else { return Err(Flaw::Cut) };
        let request = RequestLine::parse(request).ok_or(Flaw::Request)?;
        let expected = if self.is_combined { COMBINED_FIELDS } else { COMMON_FIELDS };
        if !has_break && !tokens.is_complete(expected) {
            return Err(Flaw::Cut);
        }
        let user_agent = match (tokens.nth(COMMON_FIELDS), tokens.next()) {
            (Some(Token::Quoted(_)), Some(Token::Quoted(text) | Token::Unclosed(text))) => Some(text),
            _ => None,
        };
        self.is_combined = user_agent.is_some();
        Ok(CommonEntry { time_micros, client, request, user_agent })
    }

    fn time(&mut self, text: &[u8]) -> Option<u64> {
        if self.time_text != text {
            text.clone_into(&mut self.time_text);
            self.time_micros = time::common(text).or_else(|| time::rfc_3339(text));
        }
        self.time_micros
    }
}

impl<'a> CommonEntry<'a> {
    pub fn value(&self, attribute: Attribute) -> Option<Cow<'a, [u8]>> {
        let escaped = match attribute {
            Attribute::Address => self.client.address,
            Attribute::Method => self.request.method,
            Attribute::Path => self.request.target,
            // That is how Apache writes an empty name.
            Attribute::User if self.client.user == b"\"\"" => return None,
            Attribute::User => self.client.user,
            Attribute::UserAgent => self.user_agent?,
            Attribute::Host => return None,
        };
        Some(unescape(escaped))
    }
}

#[derive(Clone, Copy)]
struct Client<'a> {
    address: &'a [u8],
    ident: &'a [u8],
    user: &'a [u8],
}

impl<'a> Client<'a> {
    /// In the text before the time. Usually these are its last three words, but servers do not escape spaces in a user's name.
    fn find(text: &'a [u8]) -> Option<Self> {
        let text = text.strip_suffix(b" ")?;
        let readings = memchr_iter(b' ', text).rev().filter_map(|at| {
            let mut words = text[..at].rsplit(u8::is_ascii_whitespace);
            let ident = words.next().filter(|word| !word.is_empty())?;
            let address = words.find(|word| !word.is_empty())?;
            Some(Self { address, ident, user: text[at..].trim_ascii() })
        });
        let usual = readings.clone().next()?;
        let mut without_ident = readings.filter(|client| client.ident == b"-");
        let by_ip = usual.with_ip().or_else(|| without_ident.clone().find_map(Self::with_ip));
        by_ip.or_else(|| {
            let named = without_ident.next().or_else(|| is_domain_name(usual.address).then_some(usual))?;
            // Some formats put the server's name after the client's address.
            let before_user = text.trim_ascii_end().strip_suffix(named.user)?;
            Some(Self { address: address::last_without_port(before_user).unwrap_or(named.address), ..named })
        })
    }

    fn with_ip(self) -> Option<Self> {
        address::in_word(self.address).map(|address| Self { address, ..self })
    }
}

fn is_domain_name(word: &[u8]) -> bool {
    word.contains(&b'.') && word.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-'))
}

enum Token<'a> {
    Bare,
    Quoted(&'a [u8]),
    Unclosed(&'a [u8]),
}

/// The fields after the time.
#[derive(Clone)]
struct Tokens<'a>(&'a [u8]);

impl Tokens<'_> {
    fn is_complete(&self, fields_min: usize) -> bool {
        self.clone().count() >= fields_min && !self.clone().any(|token| matches!(token, Token::Unclosed(_)))
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let (first, rest) = self.0.trim_ascii_start().split_first()?;
        let (token, length) = if *first != b'"' {
            (Token::Bare, rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len()))
        } else if let Some(end) = closing_quote(rest) {
            (Token::Quoted(&rest[..end]), end + 1)
        } else {
            (Token::Unclosed(rest), rest.len())
        };
        self.0 = &rest[length..];
        Some(token)
    }
}

/// It must end a word, because some servers do not escape quotes.
fn closing_quote(text: &[u8]) -> Option<usize> {
    memchr_iter(b'"', text).find(|at| {
        let backslashes = text[..*at].iter().rev().take_while(|byte| **byte == b'\\').count();
        backslashes % 2 == 0 && text.get(at + 1).is_none_or(u8::is_ascii_whitespace)
    })
}

/// nginx writes `\xHH`. Apache also writes the escapes of C.
fn unescape(mut text: &[u8]) -> Cow<'_, [u8]> {
    if memchr(b'\\', text).is_none() {
        return text.into();
    }
    let mut bytes = Vec::with_capacity(text.len());
    loop {
        let (byte, length) = match *text {
            [] => return bytes.into(),
            [b'\\', b'x', high, low, ..] => hexadecimal(high, low).map_or((b'\\', 1), |byte| (byte, 4)),
            [b'\\', byte @ (b'\\' | b'"'), ..] => (byte, 2),
            [b'\\', b'b', ..] => (0x08, 2),
            [b'\\', b'n', ..] => (b'\n', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', b'v', ..] => (0x0b, 2),
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        text = &text[length..];
    }
}

fn hexadecimal(high: u8, low: u8) -> Option<u8> {
    u8::try_from(char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?).ok()
}
