//! The adjustments that are kept: which ones, how they are listed, and whether there is room for another.

use std::sync::Arc;

use super::load;
use super::lookup::{AccountPosition, keys_of, visit};
use crate::base::date::Date;
use crate::base::time::ClusterTime;
use crate::log::accounts::Adjustment;
use crate::log::command::CounterId;
use crate::policy::{Policy, PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, PeriodId, StoredAdjustment, Tally};
use crate::tables::algorithm::CounterWords;
use crate::tables::counters::CounterKind;

/// How many adjustments an account can have, however full its policy's share is.
const ASSURED_ADJUSTMENTS: usize = 32;

/// Some adjustments of one policy, as they were at one log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdjustmentPage {
    /// Where the next page begins; `None` after the last.
    pub next: Option<AccountPosition>,
    /// It may have been deleted.
    pub policy: Arc<Policy>,
    /// As [`AccountPage::keys`](super::AccountPage::keys).
    pub keys: Vec<String>,
    /// In the order of their positions.
    pub adjustments: Vec<(AccountPosition, Adjustment)>,
}

impl AdjustmentPage {
    pub(crate) fn starting_at(state: &ReplicatedState, name: &PolicyName, from: AccountPosition) -> Option<Self> {
        let (policy, row) = state.table.find_accounts(name, state.now)?;
        let (entries, next) = visit(state, policy, CounterKind::Adjustment, from);
        let adjustments = entries.into_iter().filter_map(|(_, counter)| {
            let stored = kept_adjustment(state, policy, counter.id)?;
            let adjustment = match account_of(state, policy, &stored) {
                Some((account, book)) => show_adjustment(state, stored, &account, book),
                None => stored.shown,
            };
            Some((AccountPosition { account: counter.id.0, period: 0 }, adjustment))
        });
        let adjustments = adjustments.collect();
        let keys = keys_of(row.books.kept(state.now));
        Some(Self { next, policy: Arc::clone(&row.policy), keys, adjustments })
    }
}

/// The adjustment in a counter, unless its time is over.
pub(crate) fn kept_adjustment(state: &ReplicatedState, policy: PolicyId, entry: CounterId) -> Option<StoredAdjustment> {
    let value = state.counters.get(entry, policy)?;
    let stored = StoredAdjustment::decode(&value)?;
    let is_kept = !StoredAdjustment::is_old(value.words, state.now)
        || (StoredAdjustment::stays_with_period(value.words) && is_period_listed(state, policy, &stored, value.words));
    is_kept.then_some(stored)
}

fn is_period_listed(state: &ReplicatedState, policy: PolicyId, stored: &StoredAdjustment, words: CounterWords) -> bool {
    let Some((account, book)) = account_of(state, policy, stored) else { return false };
    let Some([own, open]) = stored.periods(words) else { return false };
    // A period that becomes final late can outlast later ones, whose adjustments are the only links to its own.
    let is_earlier = |period: &Tally| open.number.wrapping_sub(period.number()).cast_signed() > 0;
    [own, open].into_iter().any(|period| listed_period(state, period, &account, book).is_some())
        || (state.level.expires_adjustments_in_order()
            && account.ended(book, state.account_clock()).iter().any(is_earlier))
}

/// `None` if the account no longer lists it.
fn listed_period(state: &ReplicatedState, period: PeriodId, account: &Account, book: &AccountBook) -> Option<Tally> {
    if period == account.newest_id() {
        return Some(account.newest().clone());
    }
    account.ended(book, state.account_clock()).into_iter().find(|ended| account.id_of(ended) == period)
}

/// An adjustment with its client, and with the bounds that its period has now. They may have changed since, and a statement
/// finds its adjustments by the end.
pub(super) fn show_adjustment(
    state: &ReplicatedState,
    stored: StoredAdjustment,
    account: &Account,
    book: &AccountBook,
) -> Adjustment {
    let period = stored.period.and_then(|period| listed_period(state, period, account, book));
    let mut shown = Adjustment { client: Some(account.client(book)), ..stored.shown };
    if let Some((trace, tally)) = shown.trace.as_mut().zip(period) {
        trace.start = Date::from_seconds(tally.start());
        trace.end = (!tally.is_balance()).then(|| Date::from_seconds(tally.end()));
    }
    shown
}

/// The account that was adjusted, and not one that its client has got since it was deleted.
fn account_of<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    stored: &StoredAdjustment,
) -> Option<(Account, &'a AccountBook)> {
    let is_same = |account: &Account| stored.period.is_none_or(|it| it.account == account.newest_id().account);
    load(state, policy, stored.account).filter(|(account, _)| is_same(account))
}

/// The newest first. An entry that has expired ends the list, also if a later adjustment has taken its id.
pub(super) fn adjustments_of<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    account: &Account,
) -> impl Iterator<Item = StoredAdjustment> + use<'a> {
    let id = account.id;
    let mut next = account.adjustments();
    std::iter::from_fn(move || {
        let (entry, count) = next?;
        let stored = kept_adjustment(state, policy, entry)?;
        next = stored.previous;
        (stored.account == id && next.map_or(0, |(_, before)| before) + 1 == count).then_some(stored)
    })
}

/// Until when the account's next adjustment must stay, so that [`adjustments_of`] still reaches the earlier ones. They may have
/// been made under a higher `keepPeriods`.
pub(super) fn link_needed_until(state: &ReplicatedState, policy: PolicyId, account: &Account) -> ClusterTime {
    // The id of an expired adjustment may belong to another account by now.
    let is_needed =
        state.level.expires_adjustments_in_order() && adjustments_of(state, policy, account).next().is_some();
    let latest = account.adjustments().filter(|_| is_needed).and_then(|(entry, _)| state.counters.get(entry, policy));
    latest.map_or(state.now, |value| StoredAdjustment::kept_until(value.words))
}

/// Whether an adjustment may add this weight to its policy's counters. `existing` is the adjusted account, if the adjustment
/// creates none. Others cannot keep that from a top-up by filling the share, but all counters stay near their maximum.
pub(crate) fn has_room_for_adjustment(
    state: &ReplicatedState,
    policy: PolicyId,
    existing: Option<&Account>,
    growth: u64,
) -> bool {
    let counters_max = state.settings.counters_max;
    let is_assured = |account: &Account| {
        state.level.remembers_reports()
            && state.counters.weight() <= counters_max + counters_max / 4
            && adjustments_of(state, policy, account).nth(ASSURED_ADJUSTMENTS - 1).is_none()
    };
    growth <= state.decision_context(state.now).room(policy) || existing.is_some_and(is_assured)
}
