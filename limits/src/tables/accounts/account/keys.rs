//! The name of an account's client, and the keys that choose its plan.

use super::Account;
use super::stored::History;
use crate::log::spending::{AccountKeys, ClientValues};
use crate::tables::accounts::{AccountBook, AccountClock, Tally};

impl Account {
    pub fn has_name(&self) -> bool {
        self.head().client_bytes > 0
    }

    /// Gives a new account the name of another new one, without the period that a late report may have given that.
    pub fn name_like(&mut self, other: &Self) {
        self.stored.head_mut().client_bytes = other.head().client_bytes;
        self.stored.change_history(|history| *history = History { client: other.stored.client(), older: Vec::new() });
    }

    /// Takes the values of a request if they are the longer ones, which have the ends of [long values](crate::long_value).
    pub fn complete_client(&mut self, client: &ClientValues) {
        if client.bytes() > self.head().client_bytes {
            self.stored.head_mut().client_bytes = client.bytes();
            self.stored.change_history(|history| history.client = client.clone());
        }
    }

    /// The keys that choose its plan. `None` if it does not know them: they were too long, or an older release has written it.
    pub fn keys(&self) -> Option<&AccountKeys> {
        self.stored.keys()
    }

    pub fn set_keys(&mut self, keys: Option<&AccountKeys>, clock: AccountClock<'_>) {
        if self.keys() != keys {
            if self.keys().into_iter().chain(keys).any(|keys| !keys.is_empty()) {
                self.stored.set_keys_since(clock.today.seconds());
            }
            self.keep_keys_in_ended_periods(clock);
            self.stored.set_keys(keys.cloned());
        }
    }

    /// Whether reports or adjustments have replaced keys that it had lost, so that the present ones may be incomplete or outdated.
    /// They still choose its plan. Only a check confirms them: a report may omit a key while no override tests it.
    pub fn are_keys_guessed(&self) -> bool {
        self.stored.are_keys_guessed()
    }

    /// Must follow each request that gives it keys.
    pub fn set_keys_guessed(&mut self, are_guessed: bool) {
        self.stored.set_keys_guessed(are_guessed && self.keys().is_some());
    }

    /// Whether it could not store the keys of a request, and has not got sure ones since. An account from before keys has lost none.
    pub fn has_lost_keys(&self) -> bool {
        self.are_keys_guessed() || (self.keys().is_none() && self.keys_revision() > 0)
    }

    /// The date in seconds since which its keys are known to hold.
    pub fn keys_since(&self) -> u64 {
        self.stored.keys_since()
    }

    pub fn set_keys_since(&mut self, since: u64) {
        self.stored.set_keys_since(since);
    }

    /// The revision of its policy when a request last gave it keys. It shows which account of a client has the latest.
    pub fn keys_revision(&self) -> u64 {
        self.stored.keys_revision()
    }

    pub fn set_keys_revision(&mut self, revision: u64) {
        self.stored.set_keys_revision(revision);
    }

    /// Lets a new account pay for keys of the usual size, even if it has none yet.
    pub fn prepay_keys(&mut self) {
        self.stored.prepay_keys();
    }

    /// The weight that it would gain by keys that are longer than any before.
    pub fn key_growth(&self, book: &AccountBook) -> u64 {
        self.stored.key_growth(book)
    }

    /// Notes that the period with this number has [lacked its keys](Tally::has_lacked_keys). Returns whether that is new.
    pub fn mark_unknown_keys(&mut self, number: u32) -> bool {
        let is_due = |tally: &Tally| tally.number() == number && !tally.is_balance() && !tally.has_lacked_keys();
        if is_due(self.newest()) {
            self.stored.head_mut().newest.mark_unknown_keys();
            return true;
        }
        let mark = |history: &mut History| history.older.iter_mut().find(|it| is_due(it)).map(Tally::mark_unknown_keys);
        self.stored.try_change_history(mark).is_some()
    }

    /// The stored periods that have [lacked their keys](Tally::has_lacked_keys).
    pub fn periods_that_lacked_keys(&self) -> impl Iterator<Item = Tally> {
        self.stored_periods().filter(Tally::has_lacked_keys)
    }

    /// Sellers price a period by its keys, and a final period never changes.
    fn keep_keys_in_ended_periods(&mut self, clock: AccountClock<'_>) {
        let keys = self.keys().cloned();
        self.stored.try_change_history(|history| {
            let mut is_changed = false;
            for tally in &mut history.older {
                is_changed |= tally.keep_keys(keys.as_ref());
            }
            is_changed.then_some(())
        });
        if self.has_ended(clock) {
            self.stored.head_mut().newest.keep_keys(keys.as_ref());
        }
    }
}
