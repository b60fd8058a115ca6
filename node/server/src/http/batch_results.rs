//! The body of the response to a batch. Results are written as they are decided, which is nearly always in their order.

use std::ops::Range;

use super::check_json::ANSWER_BYTES_USUAL;
use super::json_writer::JsonWriter;

const START: &str = r#"{"results":["#;

pub(super) struct BatchResults {
    json: Vec<u8>,
    /// The position of each check, and where `json` has its result and the comma after it.
    written: Vec<(usize, Range<usize>)>,
}

impl BatchResults {
    pub fn with_capacity(checks: usize) -> Self {
        let mut json = Vec::with_capacity((checks + 1) * ANSWER_BYTES_USUAL);
        json.extend_from_slice(START.as_bytes());
        Self { json, written: Vec::with_capacity(checks) }
    }

    /// Adds the result of the check at this position.
    pub fn add(&mut self, at: usize, write: impl FnOnce(&mut JsonWriter<'_>)) {
        let start = self.json.len();
        write(&mut JsonWriter(&mut self.json));
        self.json.push(b',');
        self.written.push((at, start..self.json.len()));
    }

    /// The body, with the results in the order of the checks.
    pub fn finish(mut self) -> Vec<u8> {
        if !self.written.is_sorted_by_key(|(at, _)| *at) {
            self.written.sort_unstable_by_key(|(at, _)| *at);
            let results = self.written.into_iter().map(|(_, bytes)| &self.json[bytes]);
            self.json = [START.as_bytes()].into_iter().chain(results).collect::<Vec<_>>().concat();
        }
        JsonWriter(&mut self.json).close("]}");
        self.json
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_have_the_order_of_their_checks() {
        let body = |order: &[usize]| {
            let mut results = BatchResults::with_capacity(order.len());
            for at in order {
                results.add(*at, |json| json.value("", &(at * 5)));
            }
            String::from_utf8(results.finish()).unwrap()
        };
        assert_eq!(body(&[]), r#"{"results":[]}"#);
        assert_eq!(body(&[0, 1, 2]), r#"{"results":[0,5,10]}"#);
        assert_eq!(body(&[2, 0, 1]), r#"{"results":[0,5,10]}"#);
    }
}
