//! Shows how far a replay is.

use std::io::Read;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// A line on standard error, if that is a terminal. Dropping this clears the line.
pub struct Progress(ProgressBar);

impl Progress {
    /// A bar that is full after `total` steps.
    pub fn new(activity: &'static str, total: u64) -> Self {
        Self::styled(ProgressBar::new(total), activity, "{msg} {wide_bar} {percent:>3} %")
    }

    /// For a pipe, whose length is unknown.
    pub(crate) fn of_bytes(activity: &'static str) -> Self {
        Self::styled(ProgressBar::no_length(), activity, "{msg} {bytes}")
    }

    fn styled(bar: ProgressBar, activity: &'static str, template: &str) -> Self {
        let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
        Self(bar.with_style(style).with_message(activity).with_finish(ProgressFinish::AndClear))
    }

    /// This reads the clock, so call it for many steps together.
    pub fn advance(&self, steps: u64) {
        self.0.inc(steps);
    }

    /// Each byte that is read is a step.
    pub(crate) fn track(&self, stream: impl Read) -> impl Read {
        self.0.wrap_read(stream)
    }
}
