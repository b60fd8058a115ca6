//! The id of a cluster, which is on every disk and in every message.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The random id of a cluster, generated at its bootstrap. Displayed as hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
