//! Notices whether an edit changes more than a period's total. Most charges do not, and so encode and allocate nothing.

use std::ops::{Deref, DerefMut};

use crate::tables::accounts::Tally;
use crate::tables::accounts::tally::stored::beyond_word;

/// Every mutable access counts as a change, except [`Self::set_total`].
pub(super) struct TrackedTally<'a> {
    tally: &'a mut Tally,
    needs_encoding: bool,
}

impl<'a> TrackedTally<'a> {
    pub fn new(tally: &'a mut Tally) -> Self {
        Self { tally, needs_encoding: false }
    }

    pub fn needs_encoding(&self) -> bool {
        self.needs_encoding
    }

    pub fn set_total(&mut self, total: u128) {
        self.needs_encoding |= beyond_word(total) != beyond_word(self.tally.total);
        self.tally.total = total;
    }
}

impl Deref for TrackedTally<'_> {
    type Target = Tally;

    fn deref(&self) -> &Tally {
        self.tally
    }
}

impl DerefMut for TrackedTally<'_> {
    fn deref_mut(&mut self) -> &mut Tally {
        self.needs_encoding = true;
        self.tally
    }
}
