//! Logging: sends tracing events to standard error, as text or as JSON. This module has the node's filter;
//! `quorate_logging` writes the lines, so that no thread of the node waits for the log.

pub use quorate_logging::Format as LogFormat;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

mod released_targets;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// A filter in the syntax of `tracing_subscriber`'s `EnvFilter`.
    pub filter: String,
    pub format: LogFormat,
}

/// openraft warns of every retry, which adds nothing to our own conditions, metrics and log lines. Some of its modules also log an
/// error for each call that meets a stopped Raft, as at every shutdown. If that is a failure, the node reports its cause.
const QUIET_OPENRAFT: &str =
    "openraft=error,openraft::raft=off,openraft::core::heartbeat=off,openraft::core::sm::handle=off";

/// Validates a filter, and catches likely typing errors.
///
/// # Errors
/// What is wrong. A single word that is not a level is refused: the syntax of the filter takes it for a target, so a
/// misspelled level would silence the log.
pub fn check_filter(filter: &str) -> Result<(), String> {
    for directive in filter.split(',') {
        let is_lone_word = !directive.contains(['=', '[']);
        if is_lone_word && (directive.is_empty() || directive.parse::<LevelFilter>().is_err()) {
            return Err(format!(
                "{directive:?} is not a valid level; levels are off, error, warn, info, debug and trace"
            ));
        }
    }
    EnvFilter::try_new(filter).map(drop).map_err(|error| format!("{filter:?} is not a valid filter: {error}"))
}

/// Adds [`QUIET_OPENRAFT`], unless the filter names that library.
fn with_quiet_libraries(filter: &str) -> String {
    if filter == "off" || filter.contains("openraft") {
        filter.to_owned()
    } else {
        format!("{filter},{QUIET_OPENRAFT}")
    }
}

/// Sends this process's log events and panics to standard error from now on.
///
/// # Errors
/// It was called before, the filter is invalid, or no thread can be started.
pub fn start(settings: &LogSettings) -> Result<(), String> {
    let filter = released_targets::translate(&with_quiet_libraries(&settings.filter));
    let filter = EnvFilter::try_new(filter).map_err(|error| error.to_string())?;
    quorate_logging::start(filter, settings.format).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_of_levels_and_targets_is_accepted() {
        for filter in ["info", "WARN", "off", "info,quorate_node=debug", "quorate_node_server=trace,error"] {
            assert_eq!(check_filter(filter), Ok(()), "{filter}");
        }
    }

    #[test]
    fn misspelled_level_is_refused() {
        for (filter, part) in [
            ("inof", "\"inof\" is not a valid level"),
            ("info,quorate_node", "\"quorate_node\" is not a valid level"),
            ("quorate_node=inof", "is not a valid filter"),
            ("info,", "\"\" is not a valid level"),
        ] {
            let error = check_filter(filter).unwrap_err();
            assert!(error.contains(part), "{filter}: {error}");
        }
    }
}
