//! Logging: tracing to standard error, as text or as JSON. This module has the operator's filter; `quorate_logging`
//! writes the lines, so that no thread of the operator waits for the log.

use quorate_logging::Format;
use tracing_subscriber::EnvFilter;

use super::cli::{Cli, LogFormat};

/// Logged at `warn` only, because kube's spans repeat the object that the operator's messages already name.
const QUIET_LIBRARY: &str = "kube_runtime";

pub fn start(cli: &Cli) -> Result<(), String> {
    let quiet = if cli.log.contains(QUIET_LIBRARY) { String::new() } else { format!(",{QUIET_LIBRARY}=warn") };
    let filter = EnvFilter::try_new(format!("{}{quiet}", cli.log)).map_err(|error| error.to_string())?;
    let format = match cli.log_format {
        LogFormat::Text => Format::Text,
        LogFormat::Json => Format::Json,
    };
    quorate_logging::start(filter, format).map_err(|error| error.to_string())
}
