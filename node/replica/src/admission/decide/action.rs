//! What is done with a matched request, and its command.

use quorate_limits::{
    Attempt, AttemptKind, Command, EncodedCommands, Matched, PolicyName, ReservationCommand, SentNonce, TooLarge,
};

use super::reset_scope::ResetScope;
use crate::admission::{Consistency, REQUEST_BYTES_MAX};

#[derive(Clone, Copy)]
pub struct Action<'a> {
    pub operation: Operation<'a>,
    pub patience: Patience,
    pub delivery: Delivery,
    /// It charges only these of the policies that match. `None` charges all.
    pub only: Option<&'a [PolicyName]>,
}

#[derive(Clone, Copy)]
pub enum Operation<'a> {
    Decide,
    Read(Consistency),
    Reset(&'a ResetScope<'a>),
    /// A decision that a node never makes by itself, because it must reach the log.
    Report,
    Attempt(&'a UnmatchedAttempt, AttemptKind),
}

/// The revision and the charges of its `attempt` are replaced by those of the match.
#[derive(Clone)]
pub struct UnmatchedAttempt {
    pub attempt: Attempt,
    pub nonce: Option<SentNonce>,
}

/// How long a request whose policies fail open waits for the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    UntilOutage,
    WholeDeadline,
}

/// Which outbox takes the command. A part is sent until the last deadline of its commands, so these kinds share none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Usual,
    /// The charge is [given back](super::refunds) if the request was already denied for lack of a decision.
    Refundable,
    /// It is for a [response that was served](super::responses), and may wait for the end of an outage.
    Served,
}

impl<'a> Action<'a> {
    pub const DECIDE: Self = Self::new(Operation::Decide, Patience::UntilOutage);

    pub const fn new(operation: Operation<'a>, patience: Patience) -> Self {
        Self { operation, patience, delivery: Delivery::Usual, only: None }
    }

    pub const fn for_gateway(operation: Operation<'a>) -> Self {
        Self { operation, patience: Patience::UntilOutage, delivery: Delivery::Refundable, only: None }
    }

    pub const fn for_response(operation: Operation<'a>, only: Option<&'a [PolicyName]>) -> Self {
        Self { operation, patience: Patience::WholeDeadline, delivery: Delivery::Served, only }
    }

    /// Whether it is a decision without options, which a node may make by itself.
    pub fn decides(self) -> bool {
        matches!(self.operation, Operation::Decide)
    }

    /// Adds the command of a request, unless all of them together take more than [`REQUEST_BYTES_MAX`].
    pub fn encode(self, commands: &mut EncodedCommands, matched: &Matched) -> Result<(), TooLarge> {
        self.push(commands, matched);
        let bytes = commands.bytes();
        if bytes > REQUEST_BYTES_MAX { Err(TooLarge { bytes, max: REQUEST_BYTES_MAX }) } else { Ok(()) }
    }

    pub fn push(self, commands: &mut EncodedCommands, matched: &Matched) {
        match self.operation {
            Operation::Decide | Operation::Read(_) | Operation::Report => {
                commands.push_decide(matched.revision, &matched.charges);
            }
            _ => commands.push(&self.command(matched)),
        }
    }

    pub fn command(self, matched: &Matched) -> Command {
        let revision = matched.revision;
        let charges = matched.charges.clone();
        match self.operation {
            Operation::Decide | Operation::Read(_) | Operation::Report => Command::Decide { revision, charges },
            Operation::Reset(_) => Command::Reset { revision, charges },
            Operation::Attempt(UnmatchedAttempt { attempt, nonce }, kind) => {
                let attempt = Box::new(Attempt { revision, charges, ..attempt.clone() });
                ReservationCommand::of_attempt(attempt, kind, *nonce).into()
            }
        }
    }
}
