//! Something outside the process stalls, and decisions and `/health` go on. docs/internals/node-resources.md lists
//! what a node and the operator can wait for.

mod log;
mod neighbours;
mod operator;
mod start;

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::net::SocketAddr;
use std::path::Path;

use quorate_harness::client::Client;
use quorate_harness::cluster::TIMEOUT;
use rustix::fs::{CWD, Mode, OFlags, mkfifoat};

/// Creates a named pipe, in place of the file if there is one.
fn create_pipe(path: &Path) {
    let new = path.with_extension("new");
    mkfifoat(CWD, &new, Mode::RUSR | Mode::WUSR).unwrap();
    std::fs::rename(new, path).unwrap();
}

/// Fills a named pipe. It stays full, and has a reader that never reads, until the result is dropped.
fn fill_pipe(path: &Path) -> File {
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut pipe = File::from(rustix::fs::open(path, flags, Mode::empty()).unwrap());
    assert_eq!(pipe.write_all(&vec![b'\n'; 2 << 20]).unwrap_err().kind(), ErrorKind::WouldBlock);
    pipe
}

async fn expect_healthy(address: SocketAddr) {
    Client::new(address).with_timeout(TIMEOUT).get("/health").await.unwrap().expect_status(200);
}
