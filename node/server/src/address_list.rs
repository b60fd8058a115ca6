//! Lists of addresses, as in `X-Forwarded-For`. Each proxy appends its peer, so only the entries on the right are trusted.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_limits::feature_level::LATEST;
use quorate_limits::{ClientAddress, Level};
use quorate_node_platform::{Instant, Platform as _, Tokio};

/// What to do about a list in place of one address.
pub const REMEDY: &str = "choose one entry, counted from the right: for /v1/authorize with AUTHORIZE_DESCRIPTORS, as in \
    ip=header:X-Forwarded-For:-1 (on Kubernetes: fromRight in spec.authorize.descriptors), otherwise in the gateway";
pub const LOG_INTERVAL: Duration = Duration::from_mins(10);

/// Whether a value has several entries, and ends with an address.
pub fn is_list(value: &str) -> bool {
    value.rsplit_once(',').is_some_and(|(_, last)| is_address(last))
}

pub fn is_address(value: &str) -> bool {
    ClientAddress::parse(value, Level(LATEST)).is_some()
}

/// The entry at a position from the right, beginning with 1, in the lines of a header. A shorter list has passed fewer
/// proxies, so its first entry is the client. The entries further left may be any bytes.
pub fn entry<'a>(lines: impl DoubleEndedIterator<Item = &'a [u8]>, from_right: usize) -> &'a [u8] {
    let entries = lines.rev().flat_map(|line| from_the_right(line, b',')).map(<[u8]>::trim_ascii);
    let entry = entries.filter(|entry| !entry.is_empty()).take(from_right).last().unwrap_or_default();
    // An entry of `Forwarded` (RFC 7239) has parameters.
    let mut parameters = from_the_right(entry, b';').filter_map(|it| it.trim_ascii().split_at_checked(4));
    parameters.find(|(name, _)| name.eq_ignore_ascii_case(b"for=")).map_or(entry, |(_, address)| address)
}

/// The parts between separators that are not in quotes. A proxy may quote what the client has sent, such as its `Host`. Read from
/// the right, a quote that the client has left open does not affect what proxies have appended.
fn from_the_right(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let mut is_quoted = false;
        for at in (0..text.len()).rev() {
            match text[at] {
                b'"' if !is_quoted || !text[..at].ends_with(b"\\") => is_quoted = !is_quoted,
                byte if byte == separator && !is_quoted => {
                    rest = Some(&text[..at]);
                    return Some(&text[at + 1..]);
                }
                _ => {}
            }
        }
        Some(text)
    })
}

/// Warns about lists in the log, at most once in [`LOG_INTERVAL`].
#[derive(Default)]
pub struct ListWarning(Mutex<Option<Instant<Tokio>>>);

impl ListWarning {
    pub fn log(&self, domain: &str, key: &str) {
        if Tokio::is_due(&mut self.0.lock(), LOG_INTERVAL) {
            tracing::warn!(
                domain,
                key,
                "a request has a list of addresses, which does not identify its client; {REMEDY}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_counted_from_the_right_over_all_lines() {
        for (lines, from_right, expected) in [
            (&[&b"198.51.100.4, 10.0.0.1"[..]][..], 1, "10.0.0.1"),
            (&[b"\xff forged,198.51.100.4 ,, 10.0.0.1,"], 2, "198.51.100.4"),
            (&[b"forged, 198.51.100.4", b"10.0.0.1"], 2, "198.51.100.4"),
            (&[b"198.51.100.4"], 2, "198.51.100.4"),
            (&[b"for=a, proto=https;For=\"[2001:db8::1]:80\";by=b"], 1, "\"[2001:db8::1]:80\""),
            (&[br#"for=192.0.2.3;host="a,for=10.0.0.1;x""#], 1, "192.0.2.3"),
            (&[br#"host="a\";for=10.0.0.1;\\";for=192.0.2.3;by="b;for=c""#], 1, "192.0.2.3"),
            (&[br#"for="open, for=192.0.2.3, for=10.0.0.1"#], 2, "192.0.2.3"),
            (&[], 1, ""),
        ] {
            assert_eq!(entry(lines.iter().copied(), from_right), expected.as_bytes());
        }
    }
}
