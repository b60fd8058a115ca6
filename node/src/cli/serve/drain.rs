//! The steps between a signal and the stop of a node.

use std::time::Duration;

use quorate_node_platform::Tokio;
use quorate_node_replica::node::{End, Node, on_tokio};

use super::servers::Servers;
use super::signals::Signals;

/// Without a `delay`, or after another signal, it waits neither for load balancers nor for streams.
pub(super) async fn run(node: &Node<Tokio>, servers: Servers, signals: &mut Signals, delay: Option<Duration>) {
    tracing::info!(delay = ?delay.unwrap_or_default(), "draining");
    // The wait for streams can take minutes, and no other node could serve the remaining clients meanwhile.
    let stays_ready = node.is_only_member() && servers.processor.has_streams();
    let leave = async {
        if !stays_ready {
            servers.leave();
            on_tokio::drain(node).await;
        }
    };
    let ((), is_patient) = tokio::join!(leave, wait_for_load_balancers(delay, signals));
    let give_up = async {
        if is_patient {
            tokio::select! {
                () = signals.next_stop() => {}
                End::Failed(reason) = on_tokio::ended(node) => tracing::error!("the node stops: {reason}"),
            }
        }
    };
    let had_streams = servers.finish_streams(give_up).await;
    // It is still a voter, and can have won an election while it waited.
    if stays_ready || (is_patient && had_streams && node.leads()) {
        on_tokio::drain(node).await;
    }
    servers.close().await;
}

/// Returns whether the whole delay has passed.
async fn wait_for_load_balancers(delay: Option<Duration>, signals: &mut Signals) -> bool {
    let Some(delay) = delay else { return false };
    let has_passed = tokio::time::timeout(delay, signals.next_stop()).await.is_err();
    if !has_passed {
        tracing::info!("received another signal; skipping the drain delay");
    }
    has_passed
}
