//! The [books](AccountBooks) of all policies.

use std::collections::BTreeMap;

use super::{PolicyRow, PolicyTable};
use crate::base::time::ClusterTime;
use crate::policy::accounts::AccountOptions;
use crate::policy::{Limit, PolicyId, PolicyName};
use crate::tables::accounts::{AccountBooks, BookAdditions, EditTime, Rewind};

impl PolicyRow {
    /// Its `keepUseFor` for accounts, also if it no longer has the field `accounts`.
    pub(super) fn keep_books_ns(&self) -> u64 {
        self.policy.options.keep_use_ns.unwrap_or(AccountOptions::KEEP_USE_NS)
    }
}

impl PolicyTable {
    /// Opens and retires the books of the policies that the last change has written.
    /// `accounts_removed` has the policies that lost their field `accounts` before that change.
    pub fn record_books(&mut self, before: &Self, accounts_removed: &BTreeMap<PolicyId, u64>, time: &EditTime) {
        for (id, row) in self.rows.iter_mut().filter(|(_, row)| row.revision > before.revision) {
            let before = before.rows.get(id);
            let policy = &row.policy;
            // The change that drops `accounts` by mistake may drop `keepUseFor` with it.
            let keep_ns = policy.options.keep_use_ns.unwrap_or_else(|| before.unwrap_or(row).keep_books_ns());
            let books = before.map_or(&row.books, |before| &before.books);
            let had_field =
                before.is_some_and(|it| it.policy.options.accounts.is_some()) || accounts_removed.contains_key(id);
            let had_accounts = !books.is_empty() || (had_field && time.level.backdates_only_the_first_grace());
            row.books = books.after(policy, had_accounts, row.revision, keep_ns, time);
        }
    }

    /// See [`AccountBooks::raise`].
    pub fn raise_books(&mut self, time: &EditTime) {
        for (id, row) in &mut self.rows {
            let row_ends = self.kept.until.get_mut(id);
            let keep_ns = row.keep_books_ns();
            row.books.raise(row_ends.as_deref().copied(), self.revision + 1, keep_ns, time);
            if let Some((row_ends, last_end)) = row_ends.zip(row.books.last_end()) {
                *row_ends = last_end.max(*row_ends);
            }
        }
        self.index_kept();
    }

    /// See [`AccountBooks::rewind`].
    pub fn rewind_books(&mut self, to: Rewind) {
        self.rows.values_mut().for_each(|row| row.books.rewind(to));
    }

    /// Removes books, given by their policies and numbers. A deleted policy then stays only for what else it keeps.
    pub fn drop_books(&mut self, books: &[(PolicyId, u64)], now: ClusterTime) {
        for (id, number) in books {
            let Some(row) = self.rows.get_mut(id) else { continue };
            row.books.remove(*number);
            if let Some(row_ends) = self.kept.until.get_mut(id) {
                // The time of the deletion is not stored, but a book that it has retired lasts for `keepUseFor` at least.
                let had_book =
                    row.policy.options.accounts.is_some() && row.policy.limits.iter().any(Limit::has_periods);
                let keep_ns = if had_book { 0 } else { row.policy.keep_use_ns() };
                *row_ends = now.after(keep_ns).max(row.books.last_end().unwrap_or(now));
            }
        }
        self.index_kept();
    }

    /// A policy that has accounts, or had them until a while ago. It may have been deleted.
    pub fn find_accounts(&self, name: &PolicyName, now: ClusterTime) -> Option<(PolicyId, &PolicyRow)> {
        let id = *self.names.get(name).or_else(|| self.kept.names.get(name))?;
        self.rows.get(&id).filter(|row| row.books.kept(now).next().is_some()).map(|row| (id, row))
    }

    /// Also deleted policies, and those whose books have ended.
    pub fn rows_with_books(&self) -> impl Iterator<Item = (PolicyId, &PolicyRow)> {
        self.rows.iter().filter(|(_, row)| !row.books.is_empty()).map(|(id, row)| (*id, row))
    }

    /// [`PolicyRow::books`] of each row that has any. Snapshots have them from version 4 on.
    pub fn books(&self) -> BTreeMap<PolicyId, AccountBooks> {
        self.rows_with_books().map(|(id, row)| (id, row.books.clone())).collect()
    }

    /// What snapshots add to these books from version 5 on.
    pub fn book_additions(&self) -> BTreeMap<PolicyId, Vec<BookAdditions>> {
        self.rows_with_books().map(|(id, row)| (id, row.books.additions())).collect()
    }

    pub fn set_books(
        &mut self,
        mut books: BTreeMap<PolicyId, AccountBooks>,
        mut book_additions: BTreeMap<PolicyId, Vec<BookAdditions>>,
    ) {
        for (id, row) in &mut self.rows {
            row.books = books.remove(id).unwrap_or_default();
            row.books.set_additions(book_additions.remove(id).unwrap_or_default());
        }
    }
}
