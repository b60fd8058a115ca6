//! The operator as a program: settings, logging, the HTTP port, leader election, startup and shutdown. It starts the
//! two controllers, which know nothing about it.

mod cli;
mod commands;
mod deadline;
mod former_namespaces;
mod http;
mod lease;
mod logging;
mod run;

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;

use rustix::process::{Resource, Rlimit, setrlimit};

pub use cli::{Cli, LogFormat};
pub use run::{Connect, connect};

/// Runs the operator until it stops. The exit code is 0 after a signal to stop, and 1 after an error. For an invalid
/// setting clap has already exited with 2.
pub fn run(cli: Cli, connect: Connect) -> ExitCode {
    let _last_lines = quorate_logging::FlushOnDrop;
    let is_command = cli.command.is_some();
    let Err(error) = start(cli, connect) else { return ExitCode::SUCCESS };
    let text = format!("quorate-operator: {error}\n");
    // A command waits for its reader. The operator must exit even if nobody reads its log.
    if is_command {
        quorate_logging::flush();
        let _ = io::stderr().write_all(text.as_bytes());
    } else {
        quorate_logging::print_fatal(&text);
    }
    ExitCode::FAILURE
}

fn start(mut cli: Cli, connect: Connect) -> Result<(), String> {
    // This must come first: rustls panics at its first use if several providers are available and none is installed.
    let provider = Arc::unwrap_or_clone(quorate_certificates::crypto_provider()).install_default();
    provider.map_err(|_| "another cryptography provider is already installed")?;
    let command = cli.command.take();
    if command.is_some() {
        // What a command prints is its result, not a log.
        "error".clone_into(&mut cli.log);
    }
    logging::start(&cli)?;
    // Private keys are in memory. If the limit cannot be set, there is no better answer than to continue.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    let runtime = tokio::runtime::Runtime::new().map_err(|error| format!("cannot start the async runtime: {error}"))?;
    let result = match command {
        Some(command) => runtime.block_on(commands::run(command, &cli, connect)),
        None => runtime.block_on(run::run(cli, connect)),
    };
    // Do not wait for requests that hang.
    runtime.shutdown_background();
    result
}
