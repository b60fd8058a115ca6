//! The cost reader for the fuzzer.

use quorate_limits::feature_level::LATEST;
use quorate_limits::{Level, Limit};
use serde_json::Value;

use super::CostReader;

/// One for each way to split a body.
pub const MEDIA_TYPES: [&str; 3] = ["application/json", "text/event-stream", "application/vnd.amazon.eventstream"];

/// Reads a line of pointers, separated by spaces, and then a body: with each framing, whole and in chunks.
///
/// # Panics
/// The size of the chunks changes a cost, or `serde_json` finds another one.
pub fn read_costs(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let (Ok(pointers), body) = (str::from_utf8(parts.next().unwrap_or_default()), parts.next().unwrap_or_default())
    else {
        return;
    };
    let pointers: Vec<_> = pointers.split(' ').filter(|pointer| pointer.starts_with('/')).take(8).collect();
    let [costs, ..] = MEDIA_TYPES.map(|media_type| {
        let [whole, bytewise, chunked] = [usize::MAX, 1, 7].map(|size| {
            let mut reader = CostReader::new(pointers.iter().copied(), media_type, Level(LATEST));
            body.chunks(size).for_each(|chunk| reader.feed(chunk));
            reader.finish()
        });
        assert!(whole == bytewise && whole == chunked, "the size of the chunks changes the costs");
        whole
    });
    let Ok(document) = serde_json::from_slice::<Value>(body) else { return };
    let is_index = |pointer: &&str| {
        pointer.split('/').nth(1).is_some_and(|it| it.parse().is_ok_and(|at: u64| at.to_string() == it))
    };
    if document.is_array() && !pointers.iter().any(is_index) {
        // Its elements are the documents.
        return;
    }
    for (pointer, cost) in pointers.iter().zip(costs) {
        let value = document.pointer(pointer);
        // `serde_json` rounds other numbers.
        if !value.is_some_and(Value::is_f64) {
            let expected = value.and_then(Value::as_u64).filter(|cost| *cost <= Limit::LIMIT_MAX);
            assert!(cost == expected, "{pointer} is {value:?}, but the cost is {cost:?}");
        }
    }
}
