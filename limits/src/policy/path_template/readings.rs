//! The ways in which servers split a path into segments. A proxy and the server behind it each do a part of the work, so every
//! combination of the differences below is a *reading*.

use std::borrow::Cow;

use percent_encoding::percent_decode;
use smallvec::SmallVec;

/// The maximum size of a path that templates read, without its query.
pub const PATH_BYTES_MAX: usize = 8 << 10;

/// `%2F` separates segments.
const DECODES_FIRST: u8 = 1;
/// A segment ends at `;`, as in servlet containers.
const DROPS_PARAMETERS: u8 = 2;
const RESOLVES_DOTS: u8 = 4;
/// As in Node.js's parsers of URLs.
const SPLITS_AT_BACKSLASH: u8 = 8;
/// Routers that are built on Python's regular expressions ignore a line feed at the end.
const DROPS_LINE_FEED: u8 = 16;
/// A `#` is an ordinary character, as in Go and uvicorn.
const KEEPS_FRAGMENT: u8 = 32;
/// `..` can remove an empty segment, as in RFC 3986.
const KEEPS_EMPTY: u8 = 64;
/// Node.js can take the start of `//user@host/path` for an authority.
const DROPS_AUTHORITY: u8 = 128;

/// Each doubles the work. No ordinary path has that many.
const DIFFERENCES_MAX: u32 = 5;

pub(crate) fn without_query(path: &[u8]) -> &[u8] {
    before(b'?', path)
}

fn before(end: u8, text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == end).next().unwrap_or_default()
}

/// Calls `visit` with the segments of each reading, in lower case. Returns the number of readings, or `None` if the path is too long
/// or has too many.
pub(super) fn for_each_reading(path: &[u8], visit: &mut dyn FnMut(&[&[u8]])) -> Option<usize> {
    let path = without_query(path);
    if path.len() > PATH_BYTES_MAX {
        return None;
    }
    let path = without_origin(path);
    let whole = decoded(path);
    let differences = differences(path, &whole);
    if differences == 0 {
        visit(&cleaned(split(&whole, 0), 0));
        return Some(1);
    }
    if differences.count_ones() > DIFFERENCES_MAX {
        return None;
    }
    for reading in (0..=differences).filter(|reading| reading & !differences == 0) {
        let mut path = if reading & KEEPS_FRAGMENT == 0 { before(b'#', path) } else { path };
        if reading & DROPS_AUTHORITY != 0 {
            path = after_authority(path).unwrap_or(path);
        }
        if reading & DECODES_FIRST == 0 {
            let segments: Vec<_> = split(path, reading).map(decoded).collect();
            visit(&cleaned(segments.iter().map(AsRef::as_ref), reading));
        } else {
            visit(&cleaned(split(&decoded(path), reading), reading));
        }
    }
    Some(1 << differences.count_ones())
}

fn after_authority(path: &[u8]) -> Option<&[u8]> {
    let [b'/' | b'\\', b'/' | b'\\', rest @ ..] = path else { return None };
    let authority = split(rest, SPLITS_AT_BACKSLASH).next().filter(|it| it.contains(&b'@'))?;
    rest.get(authority.len()..)
}

/// A request line may have a whole URL, which some frameworks pass on as the path.
fn without_origin(path: &[u8]) -> &[u8] {
    let mut parts = path.splitn(4, |byte| *byte == b'/');
    let is_url = parts.next().is_some_and(|scheme| scheme.ends_with(b":")) && parts.next() == Some(&[]);
    if is_url { parts.nth(1).unwrap_or_default() } else { path }
}

fn decoded(text: &[u8]) -> Cow<'_, [u8]> {
    let mut text = Cow::from(percent_decode(text));
    if text.iter().any(u8::is_ascii_uppercase) {
        text.to_mut().make_ascii_lowercase();
    }
    text
}

/// Those that may matter for this path. The usual path has none, and so one reading.
fn differences(path: &[u8], decoded: &[u8]) -> u8 {
    let mut all = 0;
    let mut previous = b'/';
    for &byte in decoded {
        all |= match (previous, byte) {
            (b'/' | b'\\', b'.') => RESOLVES_DOTS,
            (b'.', b'.') => KEEPS_EMPTY,
            (_, b';') => DROPS_PARAMETERS,
            (_, b'\\') => SPLITS_AT_BACKSLASH,
            (_, b'\n') => DROPS_LINE_FEED,
            (_, b'#') => KEEPS_FRAGMENT,
            _ => 0,
        };
        previous = byte;
    }
    if all & RESOLVES_DOTS == 0 {
        all &= !KEEPS_EMPTY;
    }
    if decoded.len() < path.len() {
        all |= DECODES_FIRST;
    }
    if after_authority(path).is_some() {
        all |= DROPS_AUTHORITY;
    }
    all
}

fn split(path: &[u8], reading: u8) -> impl Iterator<Item = &[u8]> {
    let path = path.strip_suffix(b"\n").filter(|_| reading & DROPS_LINE_FEED != 0).unwrap_or(path);
    path.split(move |byte| *byte == b'/' || (*byte == b'\\' && reading & SPLITS_AT_BACKSLASH != 0))
}

fn cleaned<'a>(segments: impl Iterator<Item = &'a [u8]>, reading: u8) -> SmallVec<&'a [u8], 8> {
    let mut kept = SmallVec::<&[u8], 8>::new();
    for mut segment in segments {
        if reading & DROPS_PARAMETERS != 0 {
            segment = before(b';', segment);
        }
        match segment {
            b"" if reading & KEEPS_EMPTY == 0 => {}
            b"." if reading & RESOLVES_DOTS != 0 => {}
            b".." if reading & RESOLVES_DOTS != 0 => kept.truncate(kept.len().saturating_sub(1)),
            _ => kept.push(segment),
        }
    }
    kept.retain(|segment| !segment.is_empty());
    kept
}
