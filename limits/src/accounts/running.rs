//! Shows a counter that is older than its policy's accounts, and whose client has sent no request since.

use std::borrow::Cow;

use super::{load, terms_source};
use crate::log::accounts::AccountPeriod;
use crate::log::command::CounterId;
use crate::log::spending::{AccountKeys, ClientValues};
use crate::policy::PolicyId;
use crate::policy::conditions::value_of;
use crate::policy::quota_override::Overridden;
use crate::state::ReplicatedState;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{Account, AccountBook};

/// The open period that a plain counter above 0 would have as an account, under the plan that the values of its client select.
/// `id` is the counter of that client in the book.
pub(crate) fn running_period(
    state: &ReplicatedState,
    policy: PolicyId,
    book: &AccountBook,
    id: CounterId,
    client: &[(String, String)],
) -> Option<AccountPeriod> {
    if book.is_retired() || load(state, policy, id).is_some() {
        return None;
    }
    let counter = state.counters.get(id, policy)?;
    let source = terms_source(state, policy)?;
    let clock = state.account_clock();
    let rules = &source.row.policy;
    let value = |key: &String| Some(rules.counted_value(key, value_of(client, key)?, state.level));
    let values = ClientValues::of(&book.keys.iter().map(value).collect::<Option<Vec<Cow<'_, str>>>>()?);
    let (overridden, limit) = match source.select(book, &values, &AccountKeys::default()) {
        Some(selection) => (selection.overridden, selection.limit),
        None => (Overridden::None, rules.limits.iter().find(|limit| *limit.name == *book.name)?.clone()),
    };
    let calendar = limit.calendar.as_ref()?;
    let mut account = Account::new(id, book, state.register.opened, &values, limit.limit, clock);
    account.set_plan(PeriodPlan::of(&limit), clock);
    let context = state.decision_context(state.now);
    context.begin_account(&mut account, book, &limit, calendar, calendar.bounds(clock.today), Some(&counter));
    let shown = account.show(account.newest(), account.client(book), book, clock);
    (shown.used > 0).then(|| AccountPeriod { overridden: source.name_of(overridden), ..shown })
}
