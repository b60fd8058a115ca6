//! Finds the keys that a client has sent last. They may be in another of its accounts: one of a limit that was renamed, or one
//! that was in use while this account's limit was retired.

use std::borrow::Cow;

use super::DecisionContext;
use crate::log::spending::{AccountKeys, ClientValues};
use crate::policy::PolicyId;
use crate::tables::accounts::{Account, AccountBook};
use crate::tables::identity::CounterIdentity;
use crate::tables::policy_table::PolicyRow;

pub(super) struct LatestKeys {
    /// `None` if that account does not know them.
    pub keys: Option<AccountKeys>,
    /// See [`Account::keys_revision`].
    pub revision: u64,
    /// See [`Account::keys_since`].
    pub since: u64,
    /// See [`Account::has_lost_keys`].
    pub are_lost: bool,
    /// Whether that account is counted by fewer keys, so that many clients may inherit from it.
    pub is_shared: bool,
}

impl DecisionContext<'_> {
    /// Gives an account the keys of its client's latest other account, if those are newer. Returns whether they are.
    pub fn inherit_keys(&self, policy: PolicyId, account: &mut Account, book: &AccountBook) -> bool {
        let Some(latest) = self.newer_keys(policy, account, book) else { return false };
        // Empty ones may come from a report that has only left out the plan, which the account still stores.
        let Some(keys) = latest.keys.filter(|keys| !keys.is_empty() || account.keys().is_some()) else { return false };
        account.set_keys(Some(&keys), self.account_clock());
        // The client may have had other keys meanwhile, which a late report must not bring back.
        if self.level.remembers_former_plans() {
            account.set_keys_since(account.keys_since().max(latest.since));
        }
        account.set_keys_revision(latest.revision);
        self.drop_keys_without_room(policy, account, book);
        account.set_keys_guessed(latest.are_lost);
        true
    }

    /// Whether an account has [lost its keys](Account::has_lost_keys), or its client has since sent others that no account knows.
    pub(super) fn has_lost_latest_keys(&self, policy: PolicyId, account: &Account, book: &AccountBook) -> bool {
        account.has_lost_keys() || self.newer_keys(policy, account, book).is_some_and(|newer| newer.are_lost)
    }

    #[inline(always)]
    fn newer_keys(&self, policy: PolicyId, account: &Account, book: &AccountBook) -> Option<LatestKeys> {
        // The accounts of present limits get their keys together, so they can differ only after an edit of the policy.
        let may_be_stale =
            |row: &&PolicyRow| account.keys_revision() < row.revision && row.books.all().nth(1).is_some();
        self.table.row(policy).filter(may_be_stale).filter(|_| !book.is_retired())?;
        let latest = self.latest_keys(policy, book, &account.client_values());
        latest.filter(|latest| latest.revision > account.keys_revision())
    }

    /// No share refuses a client that has an account, so longer keys would otherwise be a way to fill the memory.
    pub(super) fn drop_keys_without_room(&self, policy: PolicyId, account: &mut Account, book: &AccountBook) {
        let growth = account.key_growth(book);
        if growth > 0 && !self.may_grow(policy, growth) {
            account.set_keys(None, self.account_clock());
        }
    }

    /// Those of the account that got keys last, among the client's accounts in other books. `None` if there is none.
    /// An account that is counted by further keys is not found, because there may be many.
    pub(super) fn latest_keys(
        &self,
        policy: PolicyId,
        book: &AccountBook,
        client: &ClientValues,
    ) -> Option<LatestKeys> {
        let row = self.table.row(policy).filter(|_| self.level.remembers_terms())?;
        let clock = self.account_clock();
        let value_of =
            |key: &String| client.iter().nth(book.keys.iter().position(|own| own == key)?).map(Cow::Borrowed);
        let accounts = row.books.kept(self.now).filter(|other| other.number != book.number).filter_map(|other| {
            let values: Vec<_> = other.keys.iter().map(value_of).collect::<Option<_>>()?;
            let id = CounterIdentity::of_book(self.secret, &row.policy.name, other).with(&values);
            let (account, _) = Account::read(id, &self.counters.get(id, policy)?, &row.books, clock)?;
            Some((account, other.keys.len() < book.keys.len()))
        });
        // An account that had no room for the keys of one request may know fewer than another.
        let (latest, is_shared) = accounts.max_by_key(|(it, is_shared)| {
            (it.keys_revision(), it.keys().map(|keys| keys.iter().count()), !is_shared, it.keys_since())
        })?;
        // A key that has joined `countBy` would hide the client's own value.
        let is_remembered = |(key, _): &(&str, &str)| !row.policy.counts_each_value(key);
        let keys = latest.keys().and_then(|keys| AccountKeys::of(keys.iter().filter(is_remembered)));
        let are_lost = latest.has_lost_keys();
        Some(LatestKeys { keys, revision: latest.keys_revision(), since: latest.keys_since(), are_lost, is_shared })
    }
}
