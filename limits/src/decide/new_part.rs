//! How much of the account that a request charges is new.

/// What is stored already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewAccountPart {
    /// Its newest period, with these bounds.
    None,
    /// Its newest period, with an estimated end that the request corrects.
    End,
    /// Only earlier periods.
    Period,
    /// Nothing.
    Account,
    /// Only a plain counter above 0, which it takes over. `end` is the one that the counter has stored, in seconds.
    Adoption { end: u64 },
}

impl NewAccountPart {
    pub fn is_new_account(self) -> bool {
        matches!(self, Self::Account | Self::Adoption { .. })
    }
}
