//! An operator that exits at one of its writes; see [`quorate_kubernetes_tests::stop_at_write`].

use std::process::ExitCode;

use clap::Parser as _;
use quorate_kubernetes_tests::stop_at_write;
use quorate_operator::program::{self, Cli};

fn main() -> ExitCode {
    program::run(Cli::parse(), stop_at_write::connect)
}
