//! Rejects a candidate by its encoded conditions. Decoding a list allocates each of its values, and comparing them does not.

use postcard::take_from_bytes;

use super::entry::OverrideHead;
use crate::base::level::Level;
use crate::policy::conditions::{KeyMatch, value_of};

/// A smaller override is decoded at once: it is cheap, and most candidates match.
const DECODED_BYTES_MAX: usize = 256;
/// How `ValueMatch::In` and `ValueMatch::Not` are encoded.
const IN: u8 = 3;
const NOT: u8 = 6;

/// False only if a condition of the encoded override does not hold.
#[inline]
pub(super) fn may_match(encoded: &[u8], entries: &[(String, String)], level: Level) -> bool {
    encoded.len() <= DECODED_BYTES_MAX || all_hold(encoded, entries, level).unwrap_or(true)
}

fn all_hold(encoded: &[u8], entries: &[(String, String)], level: Level) -> Option<bool> {
    let ((_, count), mut rest) = take_from_bytes::<(OverrideHead<'_>, usize)>(encoded).ok()?;
    for _ in 0..count {
        let (key, condition) = take_from_bytes::<&str>(rest).ok()?;
        let value = value_of(entries, key);
        let (holds, after) = match condition {
            [IN, list @ ..] => contains(list, value)?,
            [NOT, IN, list @ ..] => contains(list, value).map(|(is_found, after)| (!is_found, after))?,
            _ => take_from_bytes::<KeyMatch>(rest).ok().map(|(it, after)| (it.holds_at(value, level), after))?,
        };
        if !holds {
            return Some(false);
        }
        rest = after;
    }
    Some(true)
}

/// Whether an encoded list has a value, and the bytes after the list.
fn contains<'a>(list: &'a [u8], value: Option<&str>) -> Option<(bool, &'a [u8])> {
    let ((count, mut rest), mut is_found) = (take_from_bytes::<usize>(list).ok()?, false);
    for _ in 0..count {
        let (text, after) = take_from_bytes::<&[u8]>(rest).ok()?;
        is_found |= Some(text) == value.map(str::as_bytes);
        rest = after;
    }
    Some((is_found, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::codec;
    use crate::base::level::LATEST;
    use crate::testing::quota_override;
    use crate::{QuotaOverride, ValueMatch};

    #[test]
    fn encoded_conditions_hold_like_decoded_ones() {
        let positive = [
            ValueMatch::Exact("a".to_owned()),
            ValueMatch::Any,
            ValueMatch::In(vec!["b".repeat(200), "a".to_owned(), String::new()]),
            ValueMatch::Cidr(vec!["10.0.0.0/8".parse().unwrap()]),
        ];
        let all: Vec<_> = positive.into_iter().flat_map(|it| [ValueMatch::Not(Box::new(it.clone())), it]).collect();
        let values = ["a", "", "c", "10.0.0.1"];
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let matches =
                [("x", one), ("y", other)].map(|(key, it)| KeyMatch { key: key.to_owned(), value: it.clone() });
            let encoded = codec::encode(&QuotaOverride { matches: matches.to_vec(), ..quota_override("o", "p", 1) });
            for (x, y, key) in values.iter().flat_map(|x| values.iter().flat_map(move |y| [(x, y, "x"), (x, y, "z")])) {
                let entries = [(key.to_owned(), (*x).to_owned()), ("y".to_owned(), (*y).to_owned())];
                let expected = crate::policy::conditions::all_hold(&matches, &entries, Level(LATEST));
                assert_eq!(all_hold(&encoded, &entries, Level(LATEST)), Some(expected), "{matches:?} {entries:?}");
            }
        }
    }
}
