//! The servers of a node's ports, and how they end.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_node_server::Server;
use quorate_node_server::ext_proc::ExternalProcessor;
use tokio::time::sleep;

/// How long running requests may take to finish once no more are accepted: the deadline of a request, and one second
/// more.
const REQUESTS_GRACE: Duration = Duration::from_secs(4);
/// How long the streams of external processing may take before that. A pod is killed 20 s after `DRAIN_DELAY`, and the node
/// must have settled them and stopped by then.
pub(super) const STREAMS_GRACE: Duration = Duration::from_secs(12);

pub(super) struct Servers {
    pub grpc: Server,
    /// It has the streams of `grpc`.
    pub processor: Arc<ExternalProcessor>,
    pub others: Vec<Server>,
}

impl Servers {
    pub fn leave(&self) {
        self.others.iter().chain([&self.grpc]).for_each(Server::leave);
    }

    /// Closes all connections immediately.
    pub async fn cut(self) {
        join_all(self.others.into_iter().chain([self.grpc]).map(|server| server.close(Duration::ZERO))).await;
    }

    /// Lets running requests finish. Streams of external processing can go on until `let_go` completes.
    pub async fn close(self, let_go: impl Future<Output = ()>) {
        let Self { grpc, processor, others } = self;
        let ended = async {
            grpc.close(STREAMS_GRACE + REQUESTS_GRACE).await;
            processor.idle().await;
        };
        let streams_are_late = async {
            let_go.await;
            processor.let_streams_go();
            sleep(REQUESTS_GRACE).await;
        };
        let only_others_are_late = async {
            sleep(REQUESTS_GRACE).await;
            processor.idle().await;
            // The last replies are on their way.
            sleep(REQUESTS_GRACE / 10).await;
        };
        let grpc = async {
            tokio::select! {
                biased;
                () = ended => return,
                () = streams_are_late => {}
                () = only_others_are_late => {}
            }
            tracing::warn!("requests were still running on the gRPC port; closing their connections");
        };
        tokio::join!(grpc, join_all(others.into_iter().map(|server| server.close(REQUESTS_GRACE))));
    }
}
