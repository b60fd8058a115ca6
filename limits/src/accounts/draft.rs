//! A copy of an account while it is changed. [`editing`](super::editing) commits it.

use super::load;
use super::siblings::sibling;
use crate::decide::NewAccountPart;
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, CreditChange, ExcessBefore, PeriodEdit, PeriodId};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::Label;

/// Identifies a period in the whole state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PeriodAddress {
    pub policy: PolicyId,
    pub account: CounterId,
    pub period: PeriodId,
}

/// A copy of an account that is being changed.
#[must_use]
pub(super) struct Draft<'a> {
    state: &'a ReplicatedState,
    policy: PolicyId,
    account: Account,
    book: &'a AccountBook,
    effects: Effects,
}

/// What a commit does after it has stored an account.
pub(super) struct Effects {
    pub new_part: NewAccountPart,
    pub may_have_stale_plan: bool,
    /// The book of the balance that pays for new excess.
    pub payer: Option<u64>,
    pub periods: Vec<EditedPeriod>,
}

pub(super) struct EditedPeriod {
    pub id: PeriodId,
    pub before: ExcessBefore,
    pub credit: CreditChange,
}

impl<'a> Draft<'a> {
    /// `None` if the counter is not an account.
    pub fn load(state: &'a ReplicatedState, policy: PolicyId, id: CounterId) -> Option<Self> {
        let (account, book) = load(state, policy, id)?;
        Some(Self::new(state, policy, account, book))
    }

    /// For an account that the caller has loaded, and may have given keys, a plan or a new period.
    pub fn new(state: &'a ReplicatedState, policy: PolicyId, account: Account, book: &'a AccountBook) -> Self {
        let effects = Effects {
            new_part: NewAccountPart::None,
            may_have_stale_plan: false,
            payer: book.payer(),
            periods: Vec::new(),
        };
        Self { state, policy, account, book, effects }
    }

    /// Says which part of the account is not stored yet.
    pub fn with_new_part(mut self, new_part: NewAccountPart) -> Self {
        self.effects.new_part = new_part;
        self
    }

    /// Says whether the account may have got another plan than its keys select.
    pub fn with_stale_plan(mut self, may_be_stale: bool) -> Self {
        self.effects.may_have_stale_plan = may_be_stale;
        self
    }

    /// Replaces the present payer of the account's book.
    pub fn with_payer(mut self, book: Option<u64>) -> Self {
        self.effects.payer = book;
        self
    }

    pub fn account(&self) -> &Account {
        &self.account
    }

    pub fn book(&self) -> &'a AccountBook {
        self.book
    }

    /// Changes a period. The commit moves the credit and writes the events that follow. `None` if the account has no such period.
    pub fn edit_period<T>(&mut self, id: PeriodId, change: impl FnOnce(&mut PeriodEdit<'_>) -> T) -> Option<T> {
        self.account.edit_period(id, self.state.account_clock(), |period| {
            let before = period.excess_before();
            let result = change(period);
            self.effects.periods.push(EditedPeriod { id, before, credit: period.take_credit_change() });
            result
        })
    }

    /// The same without credit and events. It is for the steps of a commit or of a [`ReservationEnd`](super::ReservationEnd), which
    /// handle both themselves.
    pub fn edit_as_step<T>(&mut self, id: PeriodId, change: impl FnOnce(&mut PeriodEdit<'_>) -> T) -> Option<T> {
        self.account.edit_period(id, self.state.account_clock(), |period| {
            let result = change(period);
            let credit = period.take_credit_change();
            let may_draw = credit.draws_excess && self.effects.payer.is_some();
            debug_assert!(!may_draw && credit.returned.is_empty(), "this change needs `edit_period`");
            result
        })
    }

    /// Whether the client's balances can take back all credit that the edits return.
    pub fn can_return_credit(&self) -> bool {
        let mut returned = self.effects.periods.iter().flat_map(|edited| &edited.credit.returned);
        returned.all(|payment| {
            let balance = sibling(self.state, self.policy, &self.account, payment.book);
            balance.is_some_and(|(balance, _)| balance.used_in_newest(self.state.account_clock()) >= payment.amount)
        })
    }

    /// Makes the adjustment in this counter the account's latest.
    pub fn link_adjustment(&mut self, record: CounterId) {
        self.account.add_adjustment(record);
    }

    /// Encodes the account, and releases the state.
    pub fn finish(self) -> AccountWrite {
        let Self { policy, account, book, effects, .. } = self;
        let algorithm = book.algorithm();
        let label = Label::of(&book.name, algorithm);
        AccountWrite { policy, id: account.id, algorithm, label, value: account.store(book), effects }
    }
}

/// A finished [`Draft`].
#[must_use = "nothing changes until it is committed"]
pub(super) struct AccountWrite {
    pub policy: PolicyId,
    pub id: CounterId,
    algorithm: Algorithm,
    label: Label,
    value: CounterValue,
    effects: Effects,
}

impl AccountWrite {
    /// For how many counters the account will count in its policy's share.
    pub fn weight(&self) -> u64 {
        self.value.weight()
    }

    /// Stores the result of [`Draft::edit_as_step`], from which nothing follows.
    pub fn store_as_step(self, state: &mut ReplicatedState) {
        let effects = self.put(state);
        debug_assert!(
            effects.periods.is_empty() && effects.new_part == NewAccountPart::None,
            "this change needs `commit`"
        );
    }

    /// The first step of a commit. Returns the remaining ones.
    #[must_use]
    pub fn put(self, state: &mut ReplicatedState) -> Effects {
        state.counters.put_labelled(self.id, self.policy, (self.algorithm, self.label), self.value);
        self.effects
    }
}
