//! Applies the commands that change accounts: grants, corrections, and forgetting a client.

use super::lookup::ids_of;
use super::{Changed, announce, load};
use crate::decide::OpenAccount;
use crate::log::accounts::{
    AccountChange, AccountCommand, AccountOutcome, AccountPeriod, Adjust, Adjustment, TOTAL_MAX,
};
use crate::log::command::CounterId;
use crate::log::outcome::Outcome;
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountClock, StoredAdjustment};
use crate::tables::identity::adjustment_id;

pub(crate) fn apply(state: &mut ReplicatedState, command: &AccountCommand) -> Outcome {
    Outcome::Account(match command {
        _ if !state.level.has_accounts() => AccountOutcome::NotYet,
        AccountCommand::Adjust(adjust) => match state.decision_context(state.now).outdated_adjustment(adjust) {
            Some(outcome) => return outcome,
            None => adjust_once(state, adjust).unwrap_or(AccountOutcome::NoAccounts),
        },
        AccountCommand::Forget { policy, client } => {
            forget(state, policy, client).unwrap_or(AccountOutcome::NoAccounts)
        }
        AccountCommand::Advance => AccountOutcome::Advanced,
    })
}

/// `None` if the limit has no accounts.
fn adjust_once(state: &mut ReplicatedState, adjust: &Adjust) -> Option<AccountOutcome> {
    let (policy, context) = (adjust.charge.policy, state.decision_context(state.now));
    let row = state.table.row(policy).filter(|row| row.policy.options.accounts.is_some())?;
    let (entry, clock) = (adjustment_id(&state.settings.secret, &row.policy.name, &adjust.id), context.account_clock());
    let earlier = state.counters.get(entry, policy);
    if let Some(first) = earlier.as_ref().and_then(|value| StoredAdjustment::read(value, state.now)) {
        let repeated =
            AccountOutcome::Adjusted { period: open_period(state, policy, first.account), is_repeated: true };
        return Some(if first.fingerprint == adjust.fingerprint { repeated } else { AccountOutcome::OtherRequest });
    }
    // A client gets the accounts of all limits together.
    let (mut changed, mut adjusted, mut growth, mut has_new) = (Vec::new(), None, 0, false);
    for (limit, id) in context.limits_of(row, &adjust.charge) {
        let Some(OpenAccount { mut account, book, is_new, has_new_period, weight }) =
            context.open_account(row, &adjust.charge, &limit, id)
        else {
            continue;
        };
        if limit.name == adjust.limit {
            // Without an override, the sender may only have left out the key that chooses it.
            if has_new_period || (limit.calendar.is_some() && adjust.charge.resolved.overridden != Overridden::None) {
                account.newest_mut().limit = limit.limit;
            }
            let (id, by, name) = (adjust.id.clone(), adjust.by.clone(), book.name.clone());
            let shown = Adjustment { id, name, change: adjust.change, at: clock.today, by };
            let (fingerprint, previous) = (adjust.fingerprint, account.adjustments());
            let stored = StoredAdjustment { shown, fingerprint, account: account.id, previous };
            adjusted = Some((stored.store(state.now), account.id, account.id_of(account.newest())));
            account.add_adjustment(entry);
            change(&mut account, adjust.change, clock);
        } else if !is_new {
            continue;
        }
        let account = Changed::new(account, book);
        (growth, has_new) = (growth + account.2.weight().saturating_sub(weight), has_new || is_new);
        changed.push(account);
    }
    let (stored, id, period) = adjusted?;
    if growth + stored.weight() > context.room(policy) {
        state.fast_sweep_steps = state.counters.round_steps();
        return Some(AccountOutcome::Full);
    }
    for account in changed {
        account.write(state, policy);
    }
    state.counters.put(entry, policy, Algorithm::Balance, stored);
    state.register.opened += u64::from(has_new);
    announce(state, (policy, id, period));
    Some(AccountOutcome::Adjusted { period: open_period(state, policy, id), is_repeated: false })
}

fn change(account: &mut Account, change: AccountChange, clock: AccountClock<'_>) {
    let (mut used, reserved) = (account.used(account.newest(), clock), account.reserved(account.newest(), clock));
    let tally = account.newest_mut();
    match change {
        AccountChange::Grant(amount) => {
            let max = TOTAL_MAX.cast_signed();
            tally.granted = tally.granted.saturating_add(amount).clamp(-max, max);
            // Taking something away is no top-up, and may well reach a threshold.
            if tally.end == 0 && amount > 0 {
                (tally.used_at_grant, tally.announced) = (used, 0);
            }
        }
        AccountChange::Used(amount) => {
            tally.total = reserved;
            tally.charge(amount);
            used = amount;
        }
    }
    tally.rearm(used);
}

fn open_period(state: &ReplicatedState, policy: PolicyId, id: CounterId) -> Option<Box<AccountPeriod>> {
    let ((mut account, book), clock) = (load(state, policy, id)?, state.account_clock());
    if let Some(calendar) = book.calendar.as_ref().filter(|_| account.has_ended(clock)) {
        account.enter((account.estimate_period(calendar, clock), false), calendar, book, clock);
    }
    Some(Box::new(account.show(account.newest(), account.client(book), book, clock)))
}

/// `None` if the policy has no accounts. The client's adjustments stay, so that none counts again; they have no name in them.
fn forget(state: &mut ReplicatedState, policy: &PolicyName, client: &[(String, String)]) -> Option<AccountOutcome> {
    let (policy, row) = state.table.find_accounts(policy, state.now)?;
    // Only by the values as they are shown. An address must not delete the account of its whole network.
    let ids = ids_of(state, row, client).map(|[own, _]| own);
    // An idle account that awaits the sweep goes too, because a longer period or `keepPeriods` would bring it back.
    let stored = ids.filter_map(|id| Account::decode(id, &state.counters.get(id, policy)?));
    let ids: Vec<_> =
        stored.filter(|it| row.books.kept(state.now).any(|book| it.is_in(book))).map(|it| it.id).collect();
    let was_listed = ids.iter().any(|id| load(state, policy, *id).is_some());
    for id in &ids {
        state.counters.remove(*id, policy);
    }
    Some(AccountOutcome::Forgotten(was_listed))
}
