//! An account that is unsure of its keys cannot follow its plan. A seller must learn of that before it invoices the period.

use quorate_limits::feature_level::{EVERYDAY, INVOICES};

use super::{Account, Accounts};
use crate::model::{Event, Model};

impl Account {
    pub(super) fn is_unsure(&self) -> bool {
        self.keys.is_none() || self.are_keys_guessed
    }

    /// Before there were keys, nothing was lost.
    pub(super) fn has_lost_keys(&self) -> bool {
        self.is_unsure() && self.keys_revision > 0
    }

    /// Whether its plan may depend on keys that it must remember.
    pub(super) fn depends_on_keys(&self, model: &Model) -> bool {
        model.feature_level >= INVOICES
            && self.book.period.is_some()
            && !model.books[&self.book].is_retired()
            && !model.remembered_keys(&model.policies[&self.book.policy]).is_empty()
    }
}

impl Accounts {
    /// Notes the periods that are without keys, and those of them whose client may have got another plan.
    pub(super) fn follow_unknown_keys(&mut self, model: &Model) {
        let before = std::mem::take(&mut self.without_keys);
        self.without_keys = self.all.values().filter(|it| it.is_unsure()).map(|it| it.book.policy).collect();
        for account in self.all.values_mut() {
            // A new account gets its keys from another one.
            let is_unsure = before.union(&self.without_keys).any(|policy| *policy == account.book.policy);
            let lacks_keys = account.is_unsure() && account.depends_on_keys(model);
            let offers = lacks_keys.then(|| model.offers(&account.book, &account.client));
            for period in &mut account.periods {
                period.may_have_lacked_keys |= is_unsure || (period.has_ended && period.last_keys.is_none());
            }
            let Some(open) = account.periods.last_mut().filter(|period| !period.has_ended) else { continue };
            if open.offers.as_ref().zip(offers.as_ref()).is_some_and(|(before, now)| before != now) {
                // The first level that can say so must also say what has changed before it.
                if model.feature_level < EVERYDAY {
                    continue;
                }
                open.may_have_wrong_plan = true;
                self.reached.push(Event::PlanChangesWithoutKeys);
            }
            open.offers = offers;
        }
    }
}
