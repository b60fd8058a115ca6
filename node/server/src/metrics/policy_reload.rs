//! Whether the last reload of this node's policy files has failed.

use prometheus::IntGauge;

/// The node's status reads the gauge, so the two cannot differ.
#[derive(Clone)]
pub struct PolicyReload(pub(super) IntGauge);

impl PolicyReload {
    pub fn set_failed(&self, has_failed: bool) {
        self.0.set(has_failed.into());
    }

    pub fn has_failed(&self) -> bool {
        self.0.get() != 0
    }
}
