//! The wall clock of another node.

use std::time::Duration;

use quorate_limits::Date;
use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;

use super::codec::decode;
use super::envelope::Kind;
use super::link::Link;

impl<P: Platform> Link<P> {
    /// What the wall clock of a node showed while it answered, if it does within `limit`.
    pub async fn clock_of(&self, node: u64, limit: Duration) -> Option<Date> {
        if node == self.me() {
            return Some(Date(P::wall_clock()));
        }
        decode(&self.call(node, Kind::Clock, Lane::Control, &[], limit).await.ok()?).ok()
    }
}
