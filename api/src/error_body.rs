//! The body of an error response.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrorBody {
    /// What happened, to which object, and what to do.
    pub error: String,
    /// The invalid fields of the body, for programs; empty for any other error.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

impl From<String> for ErrorBody {
    fn from(error: String) -> Self {
        Self { error, faults: Vec::new() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fault {
    /// Its path from the body's root, as in `policies[3].spec.limits[0].window`; empty for the body as a whole.
    pub path: String,
    pub message: String,
}
