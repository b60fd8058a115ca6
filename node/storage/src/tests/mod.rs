mod attacks;
mod crashes;
mod disk_model;
mod permissions;
mod random_logs;
pub(crate) mod recorder;
mod released_codec;
mod workload;

const SCRATCH_PREFIX: &str = "quorate-scratch-";

/// A folder in which flushes are only simulated, and in memory if possible: thousands of data folders are opened.
fn scratch() -> tempfile::TempDir {
    let mut builder = tempfile::Builder::new();
    builder.prefix(SCRATCH_PREFIX);
    builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir()).unwrap()
}
