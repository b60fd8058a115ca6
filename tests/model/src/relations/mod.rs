//! Relations between two runs of the state machine. A model can repeat a mistake of the product; a second run cannot.
//!
//! A history is a list of things that users do. Its extra lines happen only in the second run, and must change no answer.
//! A history that shows a difference is shrunk, and printed as a story.

mod accounts;
mod addresses;
mod answer;
mod author;
mod cluster;
mod comparison;
mod form;
mod histories;
mod late_copies;
mod memory;
mod orders;
mod recovery;
mod shrink;
mod step;
mod story;
mod tests;

use step::Line;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// What other clients do, and what is written for them, changes no answer to a client.
    Isolation,
    /// An override means the same inline and as an object, in any order of its conditions.
    Form,
    /// An address means the same in each of its forms.
    Addresses,
    /// An edit that changes no terms changes no answer.
    HarmlessEdits,
    /// A snapshot and a restart change no answer.
    Restart,
    /// A restored cluster has the use of its backup, and never more holders than permits.
    Recovery,
    /// A date that goes back and returns, with no request between, changes no answer.
    Date,
    /// Deleting policies and applying them again within their `keepUseFor` changes no answer.
    KeptUse,
    /// Accounts change no decision, as long as nothing is refunded or adjusted.
    Accounts,
    /// A counter goes soon after it has stopped counting.
    Memory,
    /// A valid nonce changes no answer, and neither does a copy of an admitted or withdrawn request with it, however late.
    LateCopies,
}

/// What a user would not expect.
struct Difference {
    /// The index of the line at which it shows.
    line: usize,
    text: String,
}

impl Relation {
    fn difference(self, history: &[Line], level: u32) -> Option<Difference> {
        match self {
            Self::Isolation | Self::HarmlessEdits | Self::Restart | Self::Date | Self::KeptUse => {
                comparison::difference(history, level, cluster::Cluster::perform)
            }
            Self::Accounts => comparison::difference(history, level, accounts::perform),
            Self::Form => comparison::difference(history, level, form::perform),
            Self::Addresses => addresses::difference(history, level),
            Self::Recovery => recovery::difference(history, level),
            Self::LateCopies => late_copies::difference(history, level),
            Self::Memory => memory::difference(history, level),
        }
    }
}
