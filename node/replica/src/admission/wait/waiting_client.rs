//! Clients that wait: their requests give up when the connection is gone, and the state knows that their node lives.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{Command, EncodedCommands, LockCommand, LockName, ReservationCommand, ReservationId};
use quorate_node_platform::{Instant, Platform};
use tokio::sync::oneshot;

use super::waiters::Waiters;
use crate::admission::UnavailableReason;
use crate::admission::pipeline::{Outbox, Outcomes};
use crate::span::{Span, in_span};

/// How long a command may take whose sender does not wait. It is longer than the longest wait, so that a client that has
/// gone never keeps its place for the rest of its wait.
const BACKGROUND_DEADLINE: Duration = Duration::from_secs(70);
/// How often a node shows that it still has clients that wait. The state passes over the clients of a node that was
/// silent for three times as long.
const STILL_WAITING: Duration = Duration::from_secs(1);

/// What a client waits for.
pub enum Awaited {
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

impl Awaited {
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
pub struct WaitingClient<P: Platform> {
    awaited: Awaited,
    waiters: Arc<Waiters>,
    commits: Arc<Outbox<P>>,
    pub gives_up: bool,
}

impl<P: Platform> Drop for WaitingClient<P> {
    fn drop(&mut self) {
        match &self.awaited {
            Awaited::Lock { ask, .. } => self.waiters.forget(*ask),
            Awaited::Slots { reservation, .. } => self.waiters.forget_call(*reservation),
        }
        if self.gives_up {
            submit(&self.commits, self.awaited.give_up());
        }
    }
}

impl<P: Platform> WaitingClient<P> {
    pub fn new(awaited: Awaited, waiters: Arc<Waiters>, commits: Arc<Outbox<P>>) -> Self {
        Self { awaited, waiters, commits, gives_up: true }
    }

    /// Sends a command of this client. If the client disconnects meanwhile, it gives up only once the outcome is known:
    /// otherwise the command could arrive after that, and get something that nobody uses.
    pub async fn send(
        self,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<(Outcomes, Self), UnavailableReason> {
        let (answer, outcome) = oneshot::channel();
        P::spawn(in_span(Span::step("admission"), async move {
            let outcomes = self.commits.submit(commands, until).await;
            // If nobody receives it, the client gives up here.
            let _ = answer.send((outcomes, self));
        }));
        let (outcomes, client) = outcome.await.map_err(|_| UnavailableReason::Deadline)?;
        Ok((outcomes?, client))
    }
}

/// Shows regularly that clients of this node wait, for the lifetime of the node.
pub async fn keep_waiting<P: Platform>(waiters: Arc<Waiters>, commits: Arc<Outbox<P>>) {
    loop {
        // Clients can wait only in a cluster that supports it.
        waiters.any().await;
        let command = EncodedCommands::from_iter([Command::Lock(LockCommand::StillWaiting)]);
        // If it fails, the next one follows soon.
        let _ = commits.submit(command, P::now() + STILL_WAITING).await;
        P::sleep(STILL_WAITING).await;
    }
}

/// Sends a command in the background. Whoever needs its effect asks again.
pub fn submit<P: Platform>(commits: &Arc<Outbox<P>>, command: Command) {
    let commits = Arc::clone(commits);
    P::spawn(async move {
        let until: Instant<P> = P::now() + BACKGROUND_DEADLINE;
        let _ = commits.submit(EncodedCommands::from_iter([command]), until).await;
    });
}
