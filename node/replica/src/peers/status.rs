//! What a node reports about itself to other nodes.

use std::time::Duration;

use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;
use serde::{Deserialize, Serialize};

use super::codec::decode;
use super::envelope::Kind;
use super::link::Link;

/// What autopilot is doing and what it waits for, as reported by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotReport {
    /// The current change, as a human-readable message.
    pub operation: Option<String>,
    /// Why other changes have to wait: a machine-readable reason, and a human-readable message.
    pub waits: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusAnswer {
    /// The index of its last log entry.
    pub last: u64,
    /// The policy revision it has applied.
    pub revision: u64,
    pub version: String,
    /// Its highest supported feature level.
    pub feature_level: u32,
    pub low_disk_space: bool,
    /// What autopilot reports, while the node leads.
    pub autopilot: Option<AutopilotReport>,
}

impl<P: Platform> Link<P> {
    /// The status of another node, if it answers within `limit`.
    pub async fn status_of(&self, node: u64, limit: Duration) -> Option<StatusAnswer> {
        let body = self.call(node, Kind::Status, Lane::Control, &[], limit).await.ok()?;
        decode(&body).ok()
    }
}
