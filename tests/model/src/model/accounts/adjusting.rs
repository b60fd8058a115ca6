//! Grants, corrections, and forgetting a client.

use quorate_limits::{
    AccountChange, AccountCommand, AccountOutcome, AccountPeriod, Adjust, Adjustment, Date, Outcome, PolicyName,
};

use super::{Account, Accounts, FirstAdjustment};
use crate::SECOND;
use crate::model::{Checked, Model, ensure, unexpected};

/// For how long an id counts once.
pub const ID_KEPT: u64 = 35 * 86_400 * SECOND;

impl Accounts {
    pub(super) fn change(&mut self, model: &Model, command: &AccountCommand, outcome: &Outcome) -> Checked {
        match (command, outcome) {
            (AccountCommand::Adjust(adjust), Outcome::Account(outcome)) => self.adjust(model, adjust, outcome),
            (AccountCommand::Adjust(adjust), Outcome::OtherDate(None)) if model.awaits_date(&adjust.charge) => Ok(()),
            (AccountCommand::Adjust(adjust), _) => model.check_outdated(std::slice::from_ref(&adjust.charge), outcome),
            (AccountCommand::Forget { policy, client }, Outcome::Account(outcome)) => {
                let expected = self.forget(model, policy, client);
                ensure(*outcome == expected, "a deletion has a wrong outcome", || format!("{outcome:?}"))
            }
            (AccountCommand::Advance, Outcome::Account(AccountOutcome::Advanced)) => Ok(()),
            _ => unexpected(command, outcome),
        }
    }

    fn adjust(&mut self, model: &Model, adjust: &Adjust, outcome: &AccountOutcome) -> Checked {
        let (policy, lines) = (adjust.charge.policy, model.lines(std::slice::from_ref(&adjust.charge)));
        let is = |holds: bool| ensure(holds, "an adjustment has a wrong outcome", || format!("{outcome:?}"));
        if model.policies[&policy].options.accounts.is_none() {
            return is(*outcome == AccountOutcome::NoAccounts);
        }
        let key = (policy, adjust.id.clone());
        if let Some(first) = self.adjustments.get(&key).filter(|first| model.now < first.at + ID_KEPT) {
            if first.fingerprint != adjust.fingerprint {
                return is(*outcome == AccountOutcome::OtherRequest);
            }
            let AccountOutcome::Adjusted { period, is_repeated: true } = outcome else { return is(false) };
            let numbers = |it: &AccountPeriod| (it.limit, it.granted, it.used, it.reserved);
            let open = self.listing.open(first.counter).map(numbers);
            return is(period.is_some() == self.account(first.counter).is_some()
                && open.is_none_or(|open| period.as_deref().map(numbers) == Some(open)));
        }
        let Some(adjusted) = lines.iter().find(|line| line.has_accounts && line.limit.name == adjust.limit) else {
            return is(*outcome == AccountOutcome::NoAccounts);
        };
        let AccountOutcome::Adjusted { period: Some(period), is_repeated: false } = outcome else {
            return is(*outcome == AccountOutcome::Full && model.is_memory_short);
        };
        let id = adjusted.key.1;
        is(self.listing.open(id) == Some(period))?;
        for line in lines.iter().filter(|line| line.has_accounts) {
            let is_replaced = line.key.1 == id && matches!(adjust.change, AccountChange::Used(_));
            let inherited = self.listing.open(line.key.1).filter(|_| !is_replaced).map_or(0, |open| open.used);
            self.create(model, &[line], inherited)?;
        }
        let serial = self.enter(model, id, adjusted.limit.calendar.as_ref(), Some(adjusted.limit.limit))?;
        self.change_period(model, (id, serial), |period| {
            // Without an override the client may only lack the keys of its plan.
            if adjusted.view.is_overridden && period.end > 0 {
                period.limit = adjusted.limit.limit;
            }
            period.adjust(adjust.change);
        });
        let Adjust { limit, change, by, fingerprint, .. } = adjust.clone();
        let shown = Adjustment { id: adjust.id.clone(), name: limit.into(), change, at: Date(model.today_ns()), by };
        self.all.get_mut(&id).unwrap().adjustments.push((model.now, shown));
        self.adjustments.insert(key, FirstAdjustment { at: model.now, fingerprint, counter: id });
        Ok(())
    }

    /// Only the values that accounts show name a client, so an address does not name its network.
    fn forget(&mut self, model: &Model, policy: &PolicyName, client: &[(String, String)]) -> AccountOutcome {
        let Some(book) = model.books.keys().find(|book| model.policies[&book.policy].name == *policy) else {
            return AccountOutcome::NoAccounts;
        };
        let is_own = |it: &Account| it.book.policy == book.policy && it.keys().iter().all(|key| client.contains(key));
        let forgotten: Vec<_> = self.all.extract_if(.., |_, account| is_own(account)).collect();
        AccountOutcome::Forgotten(forgotten.iter().any(|(_, account)| !account.is_gone))
    }
}
