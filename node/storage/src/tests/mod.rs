mod attacks;
mod crashes;
mod disk_model;
mod permissions;
mod random_logs;
pub(crate) mod recorder;
mod released_codec;
mod salvage;
mod workload;

pub(crate) const REMEDY: &str = "this node must not vote with this data. If the other members have a quorum, start it with an \
    empty DATA_DIR: it replaces its old member and copies the state from them. Without such members, keep the folder, save \
    its valid part with `ratelimiter backup FILE --from DIR --salvage`, and run `ratelimiter restore` with that file or a \
    newer backup";

const SCRATCH_PREFIX: &str = "quorate-scratch-";

/// A folder in which flushes are only simulated, and in memory if possible: thousands of data folders are opened.
fn scratch() -> tempfile::TempDir {
    let mut builder = tempfile::Builder::new();
    builder.prefix(SCRATCH_PREFIX);
    builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir()).unwrap()
}
