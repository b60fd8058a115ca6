//! Connects a response with the task that keeps its reservation, so that this is settled however the stream ends.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::meter::{Meter, Settlement};
use super::model::End;
use super::reserved::Reserved;
use super::streams::StreamPlace;
use super::{ExternalProcessor, call_log};

/// A reservation that a task renews. The task settles it and ends after [`finish`](Self::finish), or when this is dropped.
pub(super) struct Hold {
    pub has_slots: bool,
    /// `None` once the settlement has begun.
    open: Option<(Meter, oneshot::Sender<Settlement>)>,
    task: JoinHandle<()>,
}

impl Hold {
    pub fn start(processor: Arc<ExternalProcessor>, reserved: Reserved, meter: Meter, place: Arc<StreamPlace>) -> Self {
        let has_slots = reserved.has_slots;
        if meter.has_call() {
            processor.metrics.expect_calls(&reserved.binding.name);
        }
        let (end, ended) = oneshot::channel();
        let task = tokio::spawn(async move {
            let name = &reserved.binding.name;
            let (settlement, result) = reserved.keep(&processor.node, &processor.callers, ended).await;
            match &result {
                Ok(()) => {
                    processor.metrics.count(name, settlement.outcomes);
                    if let Some(call) = &settlement.call {
                        processor.catch_all.note(&reserved.binding, call);
                    }
                }
                Err(why) => processor.metrics.count_lost(name, &why.to_string()),
            }
            if processor.logs_calls {
                call_log::write(&reserved, &settlement, result.err().map(|why| why.to_string()));
            }
            drop(place);
        });
        Self { has_slots, open: Some((meter, end)), task }
    }

    /// `None` once the settlement has begun.
    pub fn meter(&mut self) -> Option<&mut Meter> {
        self.open.as_mut().map(|(meter, _)| meter)
    }

    /// Begins the settlement of a complete response, and waits for it at most for `patience`.
    pub async fn finish(&mut self, patience: Duration) {
        if self.end(End::Complete) && !patience.is_zero() {
            let _ = tokio::time::timeout(patience, &mut self.task).await;
        }
    }

    /// Begins the settlement of a response that the node cannot follow to its end.
    pub fn give_up(mut self) {
        self.end(End::NodeStopped);
    }

    /// Returns false if the settlement had begun already.
    fn end(&mut self, end: End) -> bool {
        self.open.take().is_some_and(|(meter, task)| task.send(meter.finish(end)).is_ok())
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.end(End::Cut);
    }
}
