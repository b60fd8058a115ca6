//! The maximum size of a request, for all APIs.

use std::fmt::Arguments;

pub use quorate_api::http::{DESCRIPTORS_MAX, DOMAIN_BYTES_MAX, ENTRIES_MAX, ENTRY_BYTES_MAX, HITS_MAX};
use quorate_limits::{Descriptor, Request};

/// Checks the part of Envoy's request that only its configuration can get wrong.
///
/// # Errors
/// What is wrong with the domain.
pub fn check_domain(domain: &str) -> Result<(), String> {
    check_bytes(format_args!("domain"), domain, 1, DOMAIN_BYTES_MAX)
}

/// Refuses a request that is larger than any policy can use.
///
/// # Errors
/// The field, what is wrong with it, and what is allowed.
pub fn check_bounds(request: &Request) -> Result<(), String> {
    check_domain(&request.domain)?;
    if !(-HITS_MAX..=HITS_MAX).contains(&request.hits) {
        return Err(format!("hits: {} is out of bounds; give {} to {HITS_MAX}", request.hits, -HITS_MAX));
    }
    check_count(format_args!("descriptors"), request.descriptors.len(), DESCRIPTORS_MAX)?;
    request.descriptors.iter().enumerate().try_for_each(|(i, descriptor)| check_descriptor(i, descriptor))
}

fn check_descriptor(index: usize, descriptor: &Descriptor) -> Result<(), String> {
    if let Some(hits) = descriptor.hits.filter(|hits| hits.abs() > HITS_MAX) {
        return Err(format!("descriptors[{index}].hits: {hits} is out of bounds; give {} to {HITS_MAX}", -HITS_MAX));
    }
    check_count(format_args!("descriptors[{index}]"), descriptor.entries.len(), ENTRIES_MAX)?;
    for (j, (key, value)) in descriptor.entries.iter().enumerate() {
        check_bytes(format_args!("descriptors[{index}][{j}].key"), key, 1, ENTRY_BYTES_MAX)?;
        check_bytes(format_args!("descriptors[{index}][{j}].value"), value, 0, ENTRY_BYTES_MAX)?;
    }
    Ok(())
}

/// The field is rendered only for an error.
fn check_bytes(field: Arguments<'_>, text: &str, min: usize, max: usize) -> Result<(), String> {
    match text.len() {
        bytes if bytes < min => Err(format!("{field}: is empty; give {min} to {max} bytes")),
        bytes if bytes > max => Err(format!("{field}: has {bytes} bytes; give at most {max}")),
        _ => Ok(()),
    }
}

fn check_count(field: Arguments<'_>, count: usize, max: usize) -> Result<(), String> {
    if (1..=max).contains(&count) {
        return Ok(());
    }
    Err(format!("{field}: has {count} entries; give 1 to {max}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(change: impl FnOnce(&mut Request)) -> Request {
        let mut request = Request::of_client("a");
        change(&mut request);
        request
    }

    #[test]
    fn request_within_bounds_passes() {
        for hits in [-HITS_MAX, 0, 1, HITS_MAX] {
            assert_eq!(check_bounds(&request(|r| r.hits = hits)), Ok(()));
            assert_eq!(check_bounds(&request(|r| r.descriptors[0].hits = Some(-hits))), Ok(()));
        }
        let widest = request(|r| {
            r.domain = "d".repeat(128).into();
            r.descriptors[0].entries = vec![("k".repeat(256).into(), "v".repeat(256).into()); 16].into();
            r.descriptors = vec![r.descriptors[0].clone(); 16].into();
        });
        assert_eq!(check_bounds(&widest), Ok(()));
        assert_eq!(check_bounds(&request(|r| r.descriptors[0].entries[0].1 = "".into())), Ok(()));
    }

    #[test]
    fn request_beyond_bounds_is_refused_by_field() {
        let entry = |i: usize, key: usize, value: usize| {
            move |r: &mut Request| {
                r.descriptors[0].entries = vec![("k".into(), "v".into()); i + 1].into();
                r.descriptors[0].entries[i] = ("k".repeat(key).into(), "v".repeat(value).into());
            }
        };
        let cases: Vec<(Request, &str)> = vec![
            (request(|r| r.domain = "".into()), "domain: is empty; give 1 to 128 bytes"),
            (request(|r| r.domain = "d".repeat(129).into()), "domain: has 129 bytes; give at most 128"),
            (request(|r| r.hits = HITS_MAX + 1), "hits: 1000000001 is out of bounds; give -1000000000 to 1000000000"),
            (
                request(|r| r.hits = i64::MIN),
                "hits: -9223372036854775808 is out of bounds; give -1000000000 to 1000000000",
            ),
            (
                request(|r| r.descriptors[0].hits = Some(-HITS_MAX - 1)),
                "descriptors[0].hits: -1000000001 is out of bounds; give -1000000000 to 1000000000",
            ),
            (request(|r| r.descriptors.clear()), "descriptors: has 0 entries; give 1 to 16"),
            (
                request(|r| r.descriptors = vec![r.descriptors[0].clone(); 17].into()),
                "descriptors: has 17 entries; give 1 to 16",
            ),
            (request(|r| r.descriptors[0].entries.clear()), "descriptors[0]: has 0 entries; give 1 to 16"),
            (request(entry(16, 1, 1)), "descriptors[0]: has 17 entries; give 1 to 16"),
            (request(entry(1, 0, 1)), "descriptors[0][1].key: is empty; give 1 to 256 bytes"),
            (request(entry(0, 257, 1)), "descriptors[0][0].key: has 257 bytes; give at most 256"),
            (request(entry(2, 1, 257)), "descriptors[0][2].value: has 257 bytes; give at most 256"),
        ];
        for (request, message) in cases {
            assert_eq!(check_bounds(&request), Err(message.to_owned()));
        }
    }
}
