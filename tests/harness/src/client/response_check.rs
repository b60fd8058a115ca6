//! Checks the responses that any [`Client`](super::Client) gets from a node against [`openapi`](super::openapi).
//!
//! A difference fails the test when the node is dropped. A panic in the client would be lost in a task that nobody awaits.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper::Method;
use parking_lot::Mutex;

use super::HttpResponse;
use super::openapi::OPENAPI;

/// For each node, operation and status, bodies are checked until they add up to this size. So load costs next to nothing.
const SAMPLE_BYTES: usize = 64 << 10;
/// Checking a larger body would delay its client noticeably.
const BODY_BYTES_MAX: usize = 512 << 10;

static IS_DISABLED: AtomicBool = AtomicBool::new(false);
/// The findings of the node at each address.
static CHECKED: Mutex<BTreeMap<SocketAddr, Arc<Mutex<Findings>>>> = Mutex::new(BTreeMap::new());

/// Checks no node that this process starts from now on. For benchmarks.
pub fn disable_response_checks() {
    IS_DISABLED.store(true, Ordering::Relaxed);
}

#[derive(Default)]
struct Findings {
    /// By operation id and status.
    samples: BTreeMap<(&'static str, u16), Sample>,
    /// The first difference of each sample.
    differences: BTreeMap<(&'static str, u16), String>,
}

#[derive(Default)]
struct Sample {
    bytes: usize,
    /// Hashes of its bodies without their digits.
    shapes: BTreeSet<u64>,
}

impl Sample {
    /// Whether this body is to be checked.
    fn add(&mut self, body: &[u8]) -> bool {
        if self.bytes >= SAMPLE_BYTES || body.len() > BODY_BYTES_MAX {
            return false;
        }
        let mut shape = DefaultHasher::new();
        body.split(u8::is_ascii_digit).for_each(|part| shape.write(part));
        let is_new = self.shapes.insert(shape.finish());
        self.bytes += if is_new { body.len() } else { 0 };
        is_new
    }
}

/// The check of one node's responses.
#[derive(Default)]
pub(crate) struct ResponseCheck(Arc<Mutex<Findings>>);

impl ResponseCheck {
    /// Checks the responses from these addresses, and from no others.
    pub fn watch(&self, addresses: &[SocketAddr]) {
        let mut checked = CHECKED.lock();
        checked.retain(|_, findings| !Arc::ptr_eq(findings, &self.0));
        if !IS_DISABLED.load(Ordering::Relaxed) {
            checked.extend(addresses.iter().map(|address| (*address, Arc::clone(&self.0))));
        }
    }

    /// The ids of the operations of which no successful response was checked.
    pub fn unchecked_operations(&self) -> BTreeSet<&'static str> {
        let findings = self.0.lock();
        let samples =
            findings.samples.iter().filter(|((_, status), sample)| *status < 300 && !sample.shapes.is_empty());
        let checked: BTreeSet<_> = samples.map(|((id, _), _)| *id).collect();
        OPENAPI.operations.iter().map(|operation| operation.id.as_str()).filter(|id| !checked.contains(id)).collect()
    }
}

impl Drop for ResponseCheck {
    fn drop(&mut self) {
        self.watch(&[]);
        let differences: Vec<_> = self.0.lock().differences.values().cloned().collect();
        if !differences.is_empty() {
            let message = format!("responses differ from openapi.json:\n{}", differences.join("\n"));
            // A second panic would abort all tests.
            assert!(std::thread::panicking(), "{message}");
            eprintln!("{message}");
        }
    }
}

/// Checks a response, if it is from a watched address and belongs to the sample.
pub(super) fn check(target: SocketAddr, method: &Method, path: &str, response: &HttpResponse) {
    let Some(findings) = CHECKED.lock().get(&target).filter(|_| method != Method::HEAD).cloned() else { return };
    let operation = OPENAPI.operation(method.as_str(), path.split('?').next().unwrap_or_default());
    let key = (operation.map_or("", |operation| operation.id.as_str()), response.status);
    let is_sampled = findings.lock().samples.entry(key).or_default().add(&response.body);
    if is_sampled && let Err(difference) = OPENAPI.compare(operation, response) {
        let (status, body) = (response.status, response.text());
        let difference = format!("* {method} {path:.200} -> {status} {body:.500}\n  {difference:.2000}");
        findings.lock().differences.entry(key).or_insert(difference);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_takes_new_shapes_until_it_is_full() {
        let mut sample = Sample::default();
        assert_eq!([&b"a1"[..], b"a23", b"b1"].map(|body| sample.add(body)), [true, false, true]);
        assert!(!sample.add(&vec![b'c'; BODY_BYTES_MAX + 1]));
        assert!(sample.add(&vec![b'c'; SAMPLE_BYTES]));
        assert!(!sample.add(b"d"));
    }
}
