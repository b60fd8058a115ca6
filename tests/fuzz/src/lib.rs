//! The node's parsers by name, their largest inputs, and the bound on their memory. The fuzzer and the test of its
//! corpus share them.
#![allow(clippy::expect_used, clippy::missing_panics_doc, reason = "test code, which panics to fail a test")]
#![allow(missing_docs, reason = "only the tests of this repository use this crate")]

mod access_logs;
pub mod entry;
pub mod largest;
pub mod parsers;
mod paths;
pub mod sample;

use peak_alloc::PeakAlloc;

use parsers::Parser;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// The memory that a parser may use for any input.
const MEMORY_BYTES: usize = 1 << 20;
/// The additional memory for each byte of input: a YAML tree has a node for every two bytes.
const MEMORY_BYTES_PER_BYTE: usize = 256;

/// Runs a parser on an input, and asserts that it uses no more than the allowed memory. It counts the memory of all
/// threads.
pub fn run_parser(parser: Parser, bytes: &[u8]) {
    MEMORY.reset_peak_usage();
    let before = MEMORY.current_usage();
    parser(bytes);
    let used = MEMORY.peak_usage().saturating_sub(before);
    let allowed = MEMORY_BYTES + MEMORY_BYTES_PER_BYTE * bytes.len();
    assert!(used <= allowed, "{} bytes of input needed {used} bytes of memory; {allowed} are allowed", bytes.len());
}
