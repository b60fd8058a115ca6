//! Checks that depend on the speed of the host. Only `tests/bench/durations.sh` asserts them.
//!
//! That script finds every call of these functions in the sources, and fails unless its tests have reached each one.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::panic::Location;
use std::time::Duration;

use super::figure;

/// Prints how long something took for which the documentation states a maximum. A busy host makes everything slower, so
/// only `make bench-durations` fails for it, which runs one test at a time.
#[track_caller]
pub fn documented_duration(what: &str, took: Duration, max: Duration) {
    figure(&format!("{what}: {took:.2?}, documented: less than {max:?}"));
    if checks_durations() {
        assert!(took < max, "{what}: {took:?} instead of less than {max:?}");
    }
}

/// Whether `CHECK_DURATIONS` is set, as by `make bench-durations`. If so, appends the caller's `file:line` to the file
/// that `REACHED_CHECKS` names, if any.
#[track_caller]
pub fn checks_durations() -> bool {
    if std::env::var_os("CHECK_DURATIONS").is_none() {
        return false;
    }
    if let Some(path) = std::env::var_os("REACHED_CHECKS") {
        let caller = Location::caller();
        // One write, so that the lines of concurrent tests do not mix.
        let line = format!("{}:{}\n", caller.file(), caller.line());
        let mut file = OpenOptions::new().create(true).append(true).open(path).expect("REACHED_CHECKS opens");
        file.write_all(line.as_bytes()).expect("REACHED_CHECKS is writable");
    }
    true
}
