//! The keys that an account remembers, and the plan that they select.

use quorate_limits::{Calendar, CounterId};

use super::amounts::Plan;
use super::{Account, Accounts};
use crate::model::Model;
use crate::model::decisions::Line;
use crate::model::precedence::{Keys, Selected, bounded, keys_of};

/// Under what a request reaches one account.
pub struct RequestTerms {
    /// What the account remembers afterwards; `None` if it is unsure.
    pub keys: Option<Keys>,
    pub plan: Plan,
    pub calendar: Option<Calendar>,
    /// Whether the request has brought the bounds of that calendar's present period.
    pub has_bounds: bool,
}

/// How a request treats the keys that an account remembers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    /// It has all keys, and replaces them.
    Check,
    /// These two take the keys that they lack from the account.
    Report,
    /// Or a report that charges nothing.
    Adjustment,
}

impl Sender {
    pub fn of(model: &Model, line: &Line) -> Self {
        let takes_hits = model.policies[&line.key.0].limits.iter().any(|limit| limit.unit.is_none());
        match line.charge.is_report() {
            true if line.charge.has_cost() || (line.charge.hits > 0 && takes_hits) => Self::Report,
            true => Self::Adjustment,
            false => Self::Check,
        }
    }
}

impl Account {
    pub(super) fn selected(&self, model: &Model) -> Option<Selected> {
        model.select(&self.book, &self.client, self.keys.as_ref())
    }

    /// The plan that would decide now.
    pub(super) fn plan(&self, model: &Model) -> Plan {
        let stored = &self.newest().amounts;
        self.selected(model).map_or(stored.plan, |selected| stored.under(Plan::of(&selected.limit)))
    }
}

impl Accounts {
    /// Gives every open period the plan that would decide now. It keeps that plan if it ends before the next log entry.
    pub(super) fn follow_plans(&mut self, model: &Model) {
        for account in self.all.values_mut().filter(|account| account.open().is_some()) {
            account.newest_mut().amounts.plan = account.plan(model);
        }
    }

    pub(super) fn terms(&self, model: &Model, line: &Line, sender: Sender) -> RequestTerms {
        let own = RequestTerms {
            keys: line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).map(keys_of),
            plan: Plan::of(&line.limit),
            calendar: line.limit.calendar.clone(),
            has_bounds: true,
        };
        let Some(account) = self.account(line.key.1) else {
            return if sender == Sender::Check { own } else { self.terms_of_new_account(model, line, own) };
        };
        let stored = &account.newest().amounts;
        let own = RequestTerms { plan: stored.under(own.plan), ..own };
        let Some(named) = own.keys.clone().filter(|_| sender != Sender::Check) else { return own };
        let keys = if let Some(remembered) = &account.keys {
            let Some(merged) = bounded(remembered.clone().into_iter().chain(named).collect()) else {
                return RequestTerms { keys: None, ..own };
            };
            Some(merged)
        } else {
            // Otherwise a client that only reports would keep its stored plan for ever.
            let begins_period = sender == Sender::Report && account.open().is_none();
            (!named.is_empty() || begins_period).then_some(named)
        };
        let Some(Selected { limit, .. }) = model.select(&account.book, &account.client, keys.as_ref()) else {
            let calendar = account.newest().calendar.clone();
            return RequestTerms { keys, plan: stored.plan, has_bounds: calendar == own.calendar, calendar };
        };
        let (plan, has_bounds) = (stored.under(Plan::of(&limit)), limit.calendar == own.calendar);
        RequestTerms { keys, plan, calendar: limit.calendar, has_bounds }
    }

    /// A limit that was added takes the keys that a report or an adjustment lacks from the client's other accounts.
    fn terms_of_new_account(&self, model: &Model, line: &Line, own: RequestTerms) -> RequestTerms {
        let remembered = line.charge.counters.iter().find_map(|id| self.keys_before.get(id));
        let Some((remembered, named)) = remembered.zip(own.keys.clone()) else { return own };
        let keys = bounded(remembered.clone().into_iter().chain(named).collect());
        let book = model.book_of(line).unwrap();
        let selected = keys.as_ref().and_then(|keys| model.select(&book, &line.client(), Some(keys)));
        RequestTerms { plan: selected.map_or(own.plan, |selected| Plan::of(&selected.limit)), keys, ..own }
    }

    pub(super) fn note_keys_before(&mut self) {
        let listed = self.all.iter().filter(|(_, account)| !account.is_gone);
        self.keys_before = listed.filter_map(|(id, account)| Some((*id, account.keys.clone()?))).collect();
    }

    /// Stores the keys in an account that exists, and the plan if its period is open. Returns the serial of that period.
    pub(super) fn remember(&mut self, id: CounterId, terms: &RequestTerms) -> Option<u64> {
        let account = self.all.get_mut(&id).filter(|account| !account.is_gone)?;
        account.keys.clone_from(&terms.keys);
        let open = Some(account.newest_mut()).filter(|period| !period.has_ended)?;
        open.amounts.follow(terms.plan);
        Some(open.serial)
    }
}
