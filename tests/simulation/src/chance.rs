//! Random values from the seed of the simulator on this thread.

use std::time::Duration;

use quorate_node_platform::Platform as _;

use super::Sim;

/// A number below `end`, which must not be 0.
pub fn below(end: u64) -> u64 {
    Sim::random() % end
}

/// An index into a collection of `len` elements, which must not be empty.
pub fn index(len: usize) -> usize {
    usize::try_from(below(len as u64)).unwrap()
}

/// Returns true in `permille` of a thousand cases.
pub fn happens(permille: u64) -> bool {
    below(1000) < permille
}

/// A span from `min` to `max`, in microseconds.
pub fn micros(min: u64, max: u64) -> Duration {
    Duration::from_micros(min + below(max - min + 1))
}

/// A span from `min` to `max`, in milliseconds.
pub fn millis(min: u64, max: u64) -> Duration {
    micros(min * 1000, max * 1000)
}
