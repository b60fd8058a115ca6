//! The method and target of an HTTP request. Servers also log what scanners and TLS clients send instead.

use memchr::{memchr, memrchr};

pub struct RequestLine<'a> {
    pub method: &'a [u8],
    pub target: &'a [u8],
}

impl<'a> RequestLine<'a> {
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        let (method, rest) = line.split_at(memchr(b' ', line)?);
        let rest = rest.trim_ascii();
        let target = match memrchr(b' ', rest) {
            Some(at) if rest[at..].starts_with(b" HTTP/") => rest[..at].trim_ascii_end(),
            Some(_) => return None,
            // HTTP/0.9 has no version.
            None => rest,
        };
        let is_target = matches!(target, [b'/', ..] | b"*") || after_scheme(target).is_some() || method == b"CONNECT";
        (is_method(method) && is_target).then_some(Self { method, target })
    }
}

/// `PRI` is not one: it begins HTTP/2, on a port that does not speak it.
pub fn is_method(text: &[u8]) -> bool {
    let is_word = text.iter().all(|byte| byte.is_ascii_alphabetic() || matches!(byte, b'-' | b'_'));
    is_word && text.first().is_some_and(u8::is_ascii_alphabetic) && text != b"PRI"
}

/// Without the query. Gateways also remove the scheme and host of an absolute target.
pub fn path(target: &[u8]) -> &[u8] {
    let target = &target[..memchr(b'?', target).unwrap_or(target.len())];
    let Some(rest) = after_scheme(target) else { return target };
    memchr(b'/', rest).map_or(b"/", |at| &rest[at..])
}

fn after_scheme(target: &[u8]) -> Option<&[u8]> {
    let end = target.iter().position(|byte| !byte.is_ascii_alphabetic()).filter(|end| *end > 0)?;
    target[end..].strip_prefix(b"://")
}
