//! Clients that wait: their requests give up when the connection is gone, and the state knows that their node lives.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{Command, EncodedCommands, LockCommand, LockName, Outcome, ReservationCommand, ReservationId};
use tokio::sync::oneshot;

use super::outbox::Outbox;
use super::waiters::Waiters;
use super::{Limiter, UnavailableReason};
use crate::platform::{Instant, Platform};
use crate::traces::{Span, in_span};

/// How long a command may take whose sender does not wait. It is longer than the longest wait, so that a client that has
/// gone never keeps its place for the rest of its wait.
const BACKGROUND_DEADLINE: Duration = Duration::from_secs(70);
/// How often a node shows that it still has clients that wait. The state passes over the clients of a node that was
/// silent for three times as long.
const STILL_WAITING: Duration = Duration::from_secs(1);

/// What a client waits for.
pub(super) enum Ask {
    Lock {
        lock: LockName,
        ask: u64,
    },
    /// See [`ReservationCommand::GiveUp`].
    Slots {
        reservation: ReservationId,
        place: u128,
    },
}

impl Ask {
    fn give_up(&self) -> Command {
        match self {
            Self::Lock { lock, ask } => Command::Lock(LockCommand::GiveUp { lock: lock.clone(), ask: *ask }),
            Self::Slots { reservation, place } => {
                Command::Reservation(ReservationCommand::GiveUp { reservation: *reservation, place: *place })
            }
        }
    }
}

/// A client that waits. It gives up when its request is dropped, because the connection is gone.
pub(super) struct WaitingClient<P: Platform> {
    ask: Ask,
    waiters: Arc<Waiters>,
    commits: Arc<Outbox<P>>,
    pub gives_up: bool,
}

impl<P: Platform> Drop for WaitingClient<P> {
    fn drop(&mut self) {
        match &self.ask {
            Ask::Lock { ask, .. } => self.waiters.forget(*ask),
            Ask::Slots { reservation, .. } => self.waiters.forget_call(*reservation),
        }
        if self.gives_up {
            submit(&self.commits, self.ask.give_up());
        }
    }
}

impl<P: Platform> Limiter<P> {
    pub(super) fn waiting_client(&self, ask: Ask) -> WaitingClient<P> {
        let (waiters, commits) = (Arc::clone(&self.waiters), Arc::clone(&self.commits));
        WaitingClient { ask, waiters, commits, gives_up: true }
    }

    /// Sends one command of a client that may wait. If the client disconnects meanwhile, it gives up only once the
    /// outcome is known: otherwise the command could arrive after that, and get something that nobody uses.
    pub(super) async fn send_for(
        &self,
        waiting: WaitingClient<P>,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<(Outcome, WaitingClient<P>), UnavailableReason> {
        let (answer, outcome) = oneshot::channel();
        let commits = Arc::clone(&self.commits);
        P::spawn(in_span(Span::step("admission"), async move {
            let outcomes = commits.submit(commands, until).await;
            // If nobody receives it, the client gives up here.
            let _ = answer.send((outcomes, waiting));
        }));
        let Ok((outcomes, waiting)) = outcome.await else { return Err(UnavailableReason::Deadline) };
        let mut outcomes = outcomes?;
        let outcome =
            outcomes.pop().ok_or_else(|| self.courier.unexpected.note("for a client that waits", &outcomes))?;
        Ok((outcome, waiting))
    }

    /// Shows regularly that clients of this node wait, for the lifetime of the node.
    pub fn keep_waiting(&self) -> impl Future<Output = ()> + Send + use<P> {
        let (waiters, commits) = (Arc::clone(&self.waiters), Arc::clone(&self.commits));
        async move {
            loop {
                // Clients can wait only in a cluster that supports it.
                waiters.any().await;
                let command = EncodedCommands::from_iter([Command::Lock(LockCommand::StillWaiting)]);
                // If it fails, the next one follows soon.
                let _ = commits.submit(command, P::now() + STILL_WAITING).await;
                P::sleep(STILL_WAITING).await;
            }
        }
    }

    /// Ends all waits at this node, because it is stopping.
    pub fn stop_waiting(&self) {
        self.waiters.close();
    }

    /// Number of requests to this node that wait for a lock, and for slots.
    pub fn waiting_clients(&self) -> (usize, usize) {
        self.waiters.len()
    }
}

/// Sends a command in the background. Whoever needs its effect asks again.
pub(super) fn submit<P: Platform>(commits: &Arc<Outbox<P>>, command: Command) {
    let commits = Arc::clone(commits);
    P::spawn(async move {
        let until: Instant<P> = P::now() + BACKGROUND_DEADLINE;
        let _ = commits.submit(EncodedCommands::from_iter([command]), until).await;
    });
}
