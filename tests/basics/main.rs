//! Real clusters that need only what a Mac has: 127.0.0.1, 256 open files and a POSIX shell. On Linux, their nodes and commands run
//! the same portable code as there. `tests/system` has the thorough tests, which need Linux.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod dev;
mod failover;
mod lock_command;
mod protocols;
mod shell;
