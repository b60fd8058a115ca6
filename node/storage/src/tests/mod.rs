mod attacks;
mod random_logs;
mod released_codec;

fn scratch() -> tempfile::TempDir {
    // In memory if possible: thousands of folders are opened.
    let builder = tempfile::Builder::new();
    builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir()).unwrap()
}
