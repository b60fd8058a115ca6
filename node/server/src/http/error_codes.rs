//! The codes of the failures of the lower crates. The matches are exhaustive, so that a new failure needs a decision.

use quorate_api::http::ErrorCode;
use quorate_limits::binding::BindingRefusal;
use quorate_limits::{OverrideRefusal, PolicyConflict};
use quorate_node_replica::admission::UnavailableReason;
use quorate_node_replica::membership::leadership_transfer::TransferError;
use quorate_node_replica::node::{NoBackup, NotReady, RestoreError};

use crate::access::Denied;

pub(super) trait HasCode {
    fn code(&self) -> ErrorCode;
}

impl HasCode for UnavailableReason {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotJoined => ErrorCode::NotJoined,
            Self::Removed => ErrorCode::Removed,
            Self::AwaitsPolicies | Self::Stopping => ErrorCode::NotReady,
            Self::Deadline => ErrorCode::DeadlineExceeded,
            Self::NoDate => ErrorCode::NoDate,
            Self::Overloaded => ErrorCode::Overloaded,
            Self::CountersFull => ErrorCode::CountersFull,
            Self::DiskFull => ErrorCode::DiskFull,
            Self::TooLarge(_) => ErrorCode::TooLarge,
            Self::PlanForgotten(_) => ErrorCode::PlanForgotten,
            Self::OlderMembers => ErrorCode::OlderMembers,
            Self::OutcomeLost | Self::Interrupted => ErrorCode::OutcomeUnknown,
            Self::DenialUnconfirmed => ErrorCode::DenialUnconfirmed,
            Self::Internal => ErrorCode::Internal,
        }
    }
}

impl HasCode for NotReady {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Unavailable(reason) => reason.code(),
            Self::Joining(_) => ErrorCode::NotJoined,
            Self::OtherCluster(_) => ErrorCode::OtherCluster,
            Self::CatchingUp
            | Self::Draining
            | Self::Leaving
            | Self::AwaitsVote
            | Self::AwaitsVoters(_)
            | Self::DataLost(_) => ErrorCode::NotReady,
        }
    }
}

impl HasCode for Denied {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Unknown(_) => ErrorCode::Unauthenticated,
            Self::Forbidden(_) => ErrorCode::Forbidden,
        }
    }
}

impl HasCode for PolicyConflict {
    fn code(&self) -> ErrorCode {
        match self {
            Self::OwnedBy(..) => ErrorCode::OtherOwner,
            // It is the table that is too large, so a smaller request would not help.
            Self::TooMany { .. } | Self::TooLarge { .. } => ErrorCode::TooMany,
            Self::Incomplete => ErrorCode::Incomplete,
        }
    }
}

impl HasCode for OverrideRefusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::OwnedBy(..) => ErrorCode::OtherOwner,
            Self::NamespaceFull { .. } => ErrorCode::NamespaceFull,
            Self::TooManyAlike(_) | Self::TooManyShapes(_) => ErrorCode::TooMany,
            Self::NotYet => ErrorCode::OlderMembers,
        }
    }
}

impl HasCode for BindingRefusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::OwnedBy(..) => ErrorCode::OtherOwner,
            Self::RouteTaken { .. } => ErrorCode::RouteTaken,
            Self::NamespaceFull { .. } => ErrorCode::NamespaceFull,
            Self::NotYet => ErrorCode::OlderMembers,
        }
    }
}

impl HasCode for TransferError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoLeader | Self::LeadershipLost | Self::NotLeader { .. } => ErrorCode::NotLeader,
            Self::Stopped
            | Self::Continues
            | Self::PendingProposals
            | Self::NobodyCaughtUp
            | Self::ElectedAgain
            | Self::NoOtherVoter
            | Self::Consensus(_) => ErrorCode::TransferFailed,
        }
    }
}

impl HasCode for NoBackup {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoState => ErrorCode::NoState,
            Self::Installing | Self::LogReplaced => ErrorCode::NotReady,
            Self::Unconfirmed => ErrorCode::Unconfirmed,
            Self::LogUnreadable(_) => ErrorCode::Internal,
        }
    }
}

impl HasCode for RestoreError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Refused(_) => ErrorCode::AlreadyInCluster,
            Self::NotWritten { is_full: true, .. } => ErrorCode::DiskFull,
            Self::NotWritten { is_full: false, .. } | Self::Failed(_) => ErrorCode::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::http::ReceivedError;

    use super::*;

    /// The operator and the plugin of 0.4 know no codes, and may meet nodes of this release.
    #[test]
    fn texts_on_which_released_programs_branch_are_unchanged() {
        for (text, code) in [
            (UnavailableReason::OlderMembers.to_string(), UnavailableReason::OlderMembers.code()),
            (OverrideRefusal::NotYet.to_string(), OverrideRefusal::NotYet.code()),
            (NoBackup::NoState.to_string(), NoBackup::NoState.code()),
        ] {
            assert_eq!(ReceivedError::new(&text, None).code(), Some(code), "{text}");
        }
    }

    #[test]
    fn code_says_whether_a_request_may_have_taken_effect() {
        use UnavailableReason::*;
        let too_large = TooLarge(quorate_limits::TooLarge { bytes: 2, max: 1 });
        let refused = [NotJoined, Removed, AwaitsPolicies, NoDate, Overloaded, CountersFull, DiskFull, OlderMembers];
        let uncertain =
            [ErrorCode::DeadlineExceeded, ErrorCode::OutcomeUnknown, ErrorCode::DenialUnconfirmed, ErrorCode::Internal];
        for reason in refused.into_iter().chain([
            Stopping,
            too_large,
            Deadline,
            OutcomeLost,
            DenialUnconfirmed,
            Interrupted,
            Internal,
        ]) {
            assert_eq!(uncertain.contains(&reason.code()), reason.may_have_taken_effect(), "{reason:?}");
        }
    }
}
