//! The steps between a signal and the stop of a node.

use std::time::Duration;

use futures::FutureExt as _;
use quorate_node_platform::Tokio;
use quorate_node_replica::node::{End, Node, on_tokio};

use super::servers::Servers;
use super::signals::Signals;

/// For how long an only node refuses new streams at most. Envoy reaches no node meanwhile.
const ONLY_NODE_CLOSED_MAX: Duration = Duration::from_secs(12);
/// The default of `STREAM_DRAIN_TIMEOUT`, which the operator also sets.
const USUAL_TIMEOUT: Duration = Duration::from_mins(2);

/// Without a `delay`, or after another signal, it waits neither for load balancers nor for streams.
pub(super) async fn run(node: &Node<Tokio>, servers: Servers, signals: &mut Signals, delay: Option<Duration>) {
    tracing::info!(delay = ?delay.unwrap_or_default(), "draining");
    // The wait for streams can take minutes, and no other node could serve the remaining clients meanwhile.
    let is_only_member = node.is_only_member();
    let stays_ready = is_only_member && servers.processor.has_streams();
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
    let had_streams = if is_only_member {
        let give_up = give_up.shared();
        if stays_ready {
            let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
            let span = serving_time(servers.processor.drain_timeout(), is_in_pod);
            tokio::select! {
                () = servers.processor.serve_until_idle(span) => {}
                () = give_up.clone() => {}
            }
        }
        servers.finish_streams(tokio::time::timeout(ONLY_NODE_CLOSED_MAX, give_up).map(drop)).await
    } else {
        servers.finish_streams(give_up).await
    };
    // It is still a voter, and can have won an election while it waited.
    if stays_ready || (is_patient && had_streams && node.leads()) {
        on_tokio::drain(node).await;
    }
    servers.close().await;
}

/// For how long an only node goes on taking streams. Envoy Gateway may send none to a terminating pod, however ready it is, so a
/// pod waits only if its timeout was chosen.
fn serving_time(timeout: Duration, is_in_pod: bool) -> Duration {
    if is_in_pod && timeout == USUAL_TIMEOUT { Duration::ZERO } else { timeout.saturating_sub(ONLY_NODE_CLOSED_MAX) }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pod_keeps_envoy_waiting_only_with_a_chosen_timeout() {
        let seconds = |is_in_pod| [5, 120, 300].map(|it| serving_time(Duration::from_secs(it), is_in_pod).as_secs());
        assert_eq!([false, true].map(seconds), [[0, 108, 288], [0, 0, 288]]);
    }
}
