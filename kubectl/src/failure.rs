//! Why a command has failed. `kubectl` reports only text, which is classified here, so that callers match a [`Cause`].

use std::fmt;

use quorate_api::http::{ErrorCode, ReceivedError};
use quorate_command_line::CursorError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub cause: Cause,
    /// Only for the user.
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The program in the pod is too old for the command.
    UnknownCommand,
    /// The program in the pod is too old for this flag.
    UnknownFlag(String),
    /// The pod's node has not joined a cluster.
    NoState,
    /// The program in the pod has run, and has failed for another reason.
    ProgramFailed,
    PodNotRunning,
    NoPods,
    NoCluster,
    /// The definition of the kind is not installed.
    UndefinedKind,
    Forbidden {
        is_about_pods: bool,
        is_cluster_wide: bool,
    },
    /// The API server has rejected the request, and gives no reason.
    Rejected,
    Other,
}

/// Like `format!`, for a failure that no caller treats specially.
macro_rules! failure {
    ($($text:tt)*) => {
        $crate::failure::Failure { cause: $crate::failure::Cause::Other, message: format!($($text)*) }
    };
}
pub(crate) use failure;

impl Failure {
    /// Classifies the standard error of `kubectl`, which includes that of a program in a pod.
    pub fn of_kubectl(text: &str) -> Self {
        let line_after = |start: &str| text.lines().find_map(|line| line.strip_prefix(start));
        // Before 0.5 the program prints only the text of its node's error.
        let received = text.lines().find_map(|line| ReceivedError::parse(line.as_bytes()));
        let code = received.unwrap_or_else(|| ReceivedError::new(text, None)).code();
        let is_about_pods = text.contains("is forbidden") && text.contains("resource \"pods");
        let cause = if line_after("error: unrecognized subcommand").is_some() {
            Cause::UnknownCommand
        } else if let Some((flag, _)) = line_after("error: unexpected argument '").and_then(|it| it.split_once('\'')) {
            Cause::UnknownFlag(flag.to_owned())
        } else if code == Some(ErrorCode::NoState) {
            Cause::NoState
        } else if text.contains("command terminated with exit code") {
            Cause::ProgramFailed
        } else if text.contains("container not found") || text.contains("does not have a host assigned") {
            Cause::PodNotRunning
        } else if text.contains("(NotFound): ratelimitclusters") {
            Cause::NoCluster
        } else if text.contains("doesn't have a resource type") {
            Cause::UndefinedKind
        } else if is_about_pods || text.contains("(Forbidden)") {
            Cause::Forbidden { is_about_pods, is_cluster_wide: text.contains("at the cluster scope") }
        } else if text.contains("rejected our request") {
            Cause::Rejected
        } else {
            Cause::Other
        };
        Self { cause, message: text.to_owned() }
    }
}

impl From<CursorError> for Failure {
    fn from(error: CursorError) -> Self {
        failure!("{error}")
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_program_is_told_from_a_message_that_quotes_the_user() {
        for (text, cause) in [
            ("error: unrecognized subcommand 'reset'", Cause::UnknownCommand),
            ("error: unexpected argument '--hashed' found", Cause::UnknownFlag("--hashed".to_owned())),
            ("ratelimiter: there is no policy \"error: unrecognized subcommand\"", Cause::ProgramFailed),
            ("ratelimiter: there is no policy \"container not found\"", Cause::ProgramFailed),
        ] {
            let printed = format!("a warning\n{text}\ncommand terminated with exit code 2");
            assert_eq!(Failure::of_kubectl(&printed).cause, cause, "{text}");
        }
    }
}
