//! A new client whose calls have all cost nothing leaves no account.

use quorate_limits::CounterId;

use super::period::Period;
use super::{Account, Accounts};
use crate::Event;
use crate::model::Model;

impl Account {
    /// Forgetting a client must not cost it its plan.
    fn needs_keys(&self, model: &Model) -> bool {
        let [with_keys, without] =
            [self.keys.as_ref(), None].map(|keys| model.override_for(&self.book, &self.client, keys));
        with_keys != without
            || (self.is_unsure() && !model.remembered_keys(&model.policies[&self.book.policy]).is_empty())
    }

    fn is_unused(&self) -> bool {
        let is_empty = |period: &Period| period.amounts.used + period.drawn() == 0 && !period.amounts.can_be_settled;
        !self.is_established && self.periods.iter().all(is_empty)
    }

    fn has_client_of(&self, other: &Self) -> bool {
        self.book.policy == other.book.policy
            && self.client.len() == other.client.len()
            && self.client_keys().iter().all(|key| other.client_keys().contains(key))
    }
}

impl Accounts {
    /// A final period may be on an invoice, so its account stays.
    pub(super) fn note_final_periods(&mut self) {
        for account in self.all.values_mut() {
            for period in &mut account.periods {
                period.was_final = period.is_final();
                account.is_established |= period.was_final;
            }
        }
    }

    /// Removes the clients of the reservations that have just ended, if all their accounts are unused.
    pub(super) fn remove_unused(&mut self, model: &Model) {
        for (id, serial) in std::mem::take(&mut self.ended_in) {
            let exists = |id: CounterId, account: &Account| !(account.may_be_gone && self.listing.lacks(id));
            let Some(own) = self.all.get(&id).filter(|it| it.is_unused() && it.first_serial <= serial) else {
                continue;
            };
            let of_client = self.all.iter().filter(|(id, it)| exists(**id, it) && it.has_client_of(own));
            // An account that may have become idle just now goes either alone as idle, or with all others as unused.
            if !exists(id, own) && (own.is_gone || of_client.clone().any(|(id, _)| !self.listing.lacks(*id))) {
                continue;
            }
            let latest = of_client.clone().map(|(_, account)| account.keys_revision).max();
            let has_plan = of_client.clone().any(|(_, it)| Some(it.keys_revision) == latest && it.needs_keys(model));
            if has_plan || !of_client.clone().all(|(_, account)| account.is_unused()) {
                continue;
            }
            for account in self.all.values().filter(|it| it.has_client_of(own) && it.is_unused()) {
                self.statements.entry(account.policy.clone()).or_default().note_unused(account);
            }
            // Those that may only be idle stay known, because a `Balance` can bring them back.
            for id in of_client.map(|(id, _)| *id).collect::<Vec<_>>() {
                let account = self.all.remove(&id).unwrap();
                self.deleted.push(account);
                self.note(Event::UnusedAccountGoes);
            }
        }
    }
}
