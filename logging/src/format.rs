//! The formats of the log.

use serde_json::json;
use tracing::Level;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

const TARGET: &str = env!("CARGO_CRATE_NAME");

/// How lines are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people, with colors on a terminal.
    Text,
    /// One JSON object per line.
    Json,
}

impl Format {
    /// A line that looks like those of tracing. It does not pass through tracing, so no filter hides it.
    pub(crate) fn line(self, level: Level, message: &str) -> String {
        let mut timestamp = String::new();
        // Writing to a string cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
        let level = level.as_str();
        match self {
            Self::Text => format!("{timestamp} {level:>5} {TARGET}: {message}\n"),
            Self::Json => {
                format!("{}\n", json!({"timestamp": timestamp, "level": level, "message": message, "target": TARGET}))
            }
        }
    }
}
