//! A bounded stand-in for a value that is too long for a descriptor, or is not text.
//!
//! It has two parts. The first is what the value is counted by, padded with zeros to a fixed size; it begins like the
//! value, so prefixes match. The second is the end of the value, so suffixes match. The whole is longer than any text in a
//! condition and is no address, so it matches no `exact`, `in` or `cidr`, just like the value.

/// The maximum size of what a long value is counted by. All other values of requests are smaller.
pub const COUNTED_BYTES_MAX: usize = 279;
/// The maximum size of a value that needs no stand-in.
const PLAIN_BYTES_MAX: usize = 256;
const PADDING: u8 = 0;

/// The stand-in for a value that is counted by `counted`, and ends with `end`. `counted` must begin like the value, have at
/// most [`COUNTED_BYTES_MAX`] bytes, and not end with a zero.
pub fn stand_in(counted: &str, end: &str) -> String {
    let mut text = String::with_capacity(COUNTED_BYTES_MAX + 1 + end.len());
    text.push_str(counted);
    text.extend((counted.len()..=COUNTED_BYTES_MAX).map(|_| char::from(PADDING)));
    text.push_str(end);
    text
}

/// What a stand-in is counted by. Any other value is returned unchanged.
pub(crate) fn counted(value: &str) -> &str {
    if value.as_bytes().get(COUNTED_BYTES_MAX) == Some(&PADDING) {
        value[..COUNTED_BYTES_MAX].trim_end_matches(char::from(PADDING))
    } else {
        value
    }
}

/// Whether a value is only the counted part of a long one, so that no condition on its suffix can be evaluated.
pub(crate) fn lacks_end(value: &str) -> bool {
    (PLAIN_BYTES_MAX + 1..=COUNTED_BYTES_MAX).contains(&value.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_part_of_a_stand_in_is_counted() {
        for first in ["a", "a\0b", &"x".repeat(COUNTED_BYTES_MAX)] {
            for end in ["", "\0", &"é".repeat(128)] {
                let value = stand_in(first, end);
                assert!(value.starts_with(first) && value.ends_with(end));
                assert_eq!((counted(&value), counted(first)), (first, first));
            }
        }
    }
}
