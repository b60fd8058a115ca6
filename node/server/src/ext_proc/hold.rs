//! Keeps the reservation of a request in force while its response runs, and settles it however the stream ends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_limits::binding::Binding;
use quorate_limits::{Costs, ReservationCommand, ReservationId, ReservationOutcome};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::ExternalProcessor;
use super::meter::Meter;
use super::streams::StreamPlace;
use crate::http::DECISION_DEADLINE;
use crate::metrics::CostOutcome;

/// The longest time of a reservation. So long do the slots of a node that has died stay taken.
pub(super) const TTL_MAX: Duration = Duration::from_secs(30);
/// A reservation is renewed so often in its time, so that it outlasts an election.
const RENEWALS: u32 = 3;
/// How long a settlement is repeated. The cluster forgets a reservation a minute after its end.
const SETTLING_TIME_MAX: Duration = TTL_MAX.saturating_add(Duration::from_mins(1));
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Reserved {
    pub id: ReservationId,
    pub ttl: Duration,
    pub has_slots: bool,
    pub binding: Arc<Binding>,
}

/// A reservation that a task renews. The task settles it and ends after [`finish`](Self::finish), or when this is dropped.
pub(super) struct Hold {
    pub has_slots: bool,
    /// `None` once the settlement has begun.
    open: Option<(Meter, oneshot::Sender<Settlement>)>,
    task: JoinHandle<()>,
}

type Settlement = (Costs, Option<CostOutcome>);

impl Hold {
    pub fn start(processor: Arc<ExternalProcessor>, reserved: Reserved, place: Arc<StreamPlace>) -> Self {
        let Reserved { id, ttl, has_slots, binding } = reserved;
        let (end, ended) = oneshot::channel();
        let task = tokio::spawn(async move {
            let (costs, outcome) = tokio::select! {
                biased;
                settlement = ended => settlement.unwrap_or_default(),
                never = renew(&processor, id, ttl) => match never {},
            };
            let is_settled = Box::pin(settle(&processor, id, costs)).await;
            processor.metrics.count(if is_settled { outcome } else { Some(CostOutcome::Lost) });
            drop(place);
        });
        Self { has_slots, open: Some((Meter::new(binding), end)), task }
    }

    /// `None` once the settlement has begun.
    pub fn meter(&mut self) -> Option<&mut Meter> {
        self.open.as_mut().map(|(meter, _)| meter)
    }

    /// Begins the settlement of a complete response, and waits for it at most for `patience`.
    pub async fn finish(&mut self, patience: Duration) {
        if self.end(true) && !patience.is_zero() {
            let _ = tokio::time::timeout(patience, &mut self.task).await;
        }
    }

    /// Returns false if the settlement had begun already.
    fn end(&mut self, is_complete: bool) -> bool {
        self.open.take().is_some_and(|(meter, end)| end.send(meter.finish(is_complete)).is_ok())
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.end(false);
    }
}

async fn renew(processor: &ExternalProcessor, reservation: ReservationId, ttl: Duration) -> std::convert::Infallible {
    let ttl_ns = u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX);
    let mut pause = ttl / RENEWALS;
    loop {
        sleep(pause).await;
        let command = ReservationCommand::Renew { reservation, ttl_ns };
        pause = match Box::pin(processor.node.limiter().change_reservation(command, DECISION_DEADLINE)).await {
            Ok(ReservationOutcome::Live { .. }) => ttl / RENEWALS,
            // It has expired while the cluster was unavailable. It can still be settled for a minute.
            Ok(_) => return std::future::pending().await,
            Err(_) => RETRY_PAUSE,
        };
    }
}

/// Returns whether the reservation was settled. Its hit stays charged, even if its expiry has refunded it.
async fn settle(processor: &ExternalProcessor, reservation: ReservationId, costs: Costs) -> bool {
    let began = Instant::now();
    let why = loop {
        let command = ReservationCommand::SettleCosts { reservation, hits: None, costs: costs.clone() };
        match processor.node.limiter().change_reservation(command, DECISION_DEADLINE).await {
            Ok(ReservationOutcome::Settled(_) | ReservationOutcome::SettledCosts(_)) => return true,
            Ok(_) => break "its reservation has expired while the cluster was unavailable".to_owned(),
            Err(unavailable) if began.elapsed() >= SETTLING_TIME_MAX => break unavailable.reason.to_string(),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    };
    processor.metrics.log_lost(&why);
    false
}
