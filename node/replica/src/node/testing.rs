//! Lets time jump for a node that is alone, and that runs on tokio with paused time and a virtual wall clock.

use std::time::Duration;

use futures::future::BoxFuture;
use quorate_limits::PartPacker;
use quorate_node_platform::Tokio;
use quorate_node_platform::testing::skip_wall_clock;

use super::Node;

/// More entries in one call mean that something stays due for ever.
const ENTRIES_MAX: usize = 100_000;

/// Moves cluster time and the wall clock forward by `span`. Writes an empty entry whenever an idle leader would wake for an
/// expiry, and one at the end. Neither generic nor async, for the reason given in [`on_tokio`](super::on_tokio).
///
/// # Errors
/// The node does not lead, or the expiries do not end.
#[inline(never)]
pub fn pass_time(node: &Node<Tokio>, span: Duration) -> BoxFuture<'_, Result<(), &'static str>> {
    Box::pin(async move {
        let consensus = &node.consensus;
        let clock = node.consensus.clock();
        let end = clock.now() + span;
        for _ in 0..ENTRIES_MAX {
            let step = consensus.state().next_due().min(end).since(clock.now());
            clock.skip(step);
            skip_wall_clock(step);
            let leadership = consensus.leadership().ok_or("the node does not lead")?;
            let stamp = clock.stamp();
            let applied = consensus.propose(leadership, PartPacker::default().seal(stamp), Vec::new()).await;
            applied.await.map_err(|_| "the node has lost its leadership")?;
            if stamp >= end {
                return Ok(());
            }
        }
        Err("the state asks for one entry after another, and time does not pass")
    })
}
