//! The error of all files with certificates, tokens or keys.

/// Why certificates, tokens or keys cannot be used, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidCredentials(String);

impl From<String> for InvalidCredentials {
    fn from(reason: String) -> Self {
        Self(reason)
    }
}

impl From<&str> for InvalidCredentials {
    fn from(reason: &str) -> Self {
        Self(reason.to_owned())
    }
}
