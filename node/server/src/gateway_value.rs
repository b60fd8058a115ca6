//! Values that the client of a gateway controls. It can make them long, or fill them with any bytes.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use quorate_limits::{Level, PATH_BYTES_MAX, Request, long_value};
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use ring::digest::{SHA256, digest};

use crate::request_bounds::ENTRY_BYTES_MAX;

/// Of a value's hash. In Base64, and with the start of the value, they fill [`long_value::COUNTED_BYTES_MAX`].
const HASH_BYTES: usize = 15;

#[derive(Debug, thiserror::Error)]
#[error("the path has more than {PATH_BYTES_MAX} bytes, so no template can read it; send a shorter one")]
pub struct PathTooLong;

/// A gateway must get a denial for this error, because it may fail open on anything else.
pub fn check_paths(node: &Node<Tokio>, request: &Request) -> Result<(), PathTooLong> {
    // The usual request has none, and need not fetch the rules.
    let has_whole_path = request.descriptors.iter().any(|it| it.whole_paths.iter().next().is_some());
    if has_whole_path && node.rules().has_too_long_path(request) { Err(PathTooLong) } else { Ok(()) }
}

/// Whether [`gateway_value`] returns something other than these bytes.
pub fn is_changed(bytes: &[u8]) -> bool {
    bytes.len() > ENTRY_BYTES_MAX || !(bytes.is_ascii() || str::from_utf8(bytes).is_ok())
}

/// A value of bounded size that matches the same conditions as these bytes, and has a counter of its own.
pub fn gateway_value(bytes: Vec<u8>, level: Level) -> String {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) if text.len() <= ENTRY_BYTES_MAX => return text,
        Ok(text) => text.into_bytes(),
        Err(invalid) => invalid.into_bytes(),
    };
    let counted = counted(&bytes);
    if !level.matches_long_values() {
        return counted;
    }
    let end = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(2 * ENTRY_BYTES_MAX)..]);
    long_value::stand_in(&counted, &end[end.ceil_char_boundary(end.len().saturating_sub(ENTRY_BYTES_MAX))..])
}

/// The first [`ENTRY_BYTES_MAX`] bytes and a hash of all. Stored counters are identified by it, so it must never change.
fn counted(bytes: &[u8]) -> String {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(2 * ENTRY_BYTES_MAX)]);
    let hash = BASE64_URL_SAFE_NO_PAD.encode(&digest(&SHA256, bytes).as_ref()[..HASH_BYTES]);
    format!("{}...{hash}", &start[..start.floor_char_boundary(ENTRY_BYTES_MAX)])
}

#[cfg(test)]
mod tests {
    use quorate_limits::feature_level::ISOLATION;

    use super::*;

    #[test]
    fn long_or_binary_value_keeps_both_ends_and_stays_distinct() {
        let value = |bytes: &[u8]| gateway_value(bytes.to_vec(), Level(ISOLATION));
        let longest = "é".repeat(128);
        assert_eq!(value(longest.as_bytes()), longest);
        let [one, other] = ["a", "b"].map(|middle| value(format!("{0}{middle}{0}", longest.repeat(40)).as_bytes()));
        assert!(one != other && one.starts_with(&longest) && one.ends_with(&longest) && one.len() == 536, "{one}");
        let [one, other] = [0xfe, 0xff].map(|byte| value(&[b'a', byte, b'z']));
        assert!(one != other && one.starts_with("a\u{fffd}z") && one.ends_with("a\u{fffd}z"), "{one}");
    }

    #[test]
    fn long_value_is_counted_by_the_same_text_at_every_level() {
        let [before, now] = [ISOLATION - 1, ISOLATION].map(|level| gateway_value(vec![b'x'; 300], Level(level)));
        assert_eq!(before, format!("{}...DU4sqenLztenpTgOsp4a", "x".repeat(256)));
        assert_eq!(before.len(), long_value::COUNTED_BYTES_MAX);
        assert_eq!(now, long_value::stand_in(&before, &"x".repeat(256)));
    }
}
