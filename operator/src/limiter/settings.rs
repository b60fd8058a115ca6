//! The settings that a cluster keeps in its log. Nodes have these routes from version 0.3, on the admin port only.

use hyper::Method;
use serde::{Deserialize, Serialize};

use super::{CallError, Limiters, READ_DEADLINE, Target};

const PATH: &str = "/v1/settings";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    counters_max: u32,
}

impl Limiters {
    /// The bound of counters that this node has applied.
    pub async fn counters_max(&self, target: &Target) -> Result<u32, CallError> {
        let read = self.call(target, self.ports.admin, Method::GET, PATH, Ok(Vec::new()), READ_DEADLINE).await;
        read.map(|settings: Settings| settings.counters_max)
    }

    /// Changes the bound for the whole cluster, and returns the one in force. Repeating it is not an error.
    pub async fn set_counters_max(&self, target: &Target, counters_max: u32) -> Result<u32, CallError> {
        let changed = self.change(target, Method::PUT, PATH, Some(&Settings { counters_max })).await;
        changed.map(|settings: Settings| settings.counters_max)
    }
}
