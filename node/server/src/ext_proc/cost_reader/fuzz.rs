//! The cost reader for the fuzzer.

use quorate_limits::Limit;
use serde_json::Value;

use super::CostReader;

/// Reads a line of pointers, separated by spaces, and then a body: as JSON and as events, whole and in chunks.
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
    let [costs, _] = ["application/json", "text/event-stream"].map(|content_type| {
        let [whole, bytewise, chunked] = [usize::MAX, 1, 7].map(|size| {
            let mut reader = CostReader::new(pointers.iter().copied(), content_type.as_bytes());
            body.chunks(size).for_each(|chunk| reader.feed(chunk));
            reader.finish()
        });
        assert!(whole == bytewise && whole == chunked, "the size of the chunks changes the costs");
        whole
    });
    let Ok(document) = serde_json::from_slice::<Value>(body) else { return };
    for (pointer, cost) in pointers.iter().zip(costs) {
        let value = document.pointer(pointer);
        // `serde_json` rounds other numbers.
        if !value.is_some_and(Value::is_f64) {
            let expected = value.and_then(Value::as_u64).filter(|cost| *cost <= Limit::LIMIT_MAX);
            assert!(cost == expected, "{pointer} is {value:?}, but the cost is {cost:?}");
        }
    }
}
