//! Reads all accounts and events as a billing system would, and compares them with the model's.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::{
    AccountPage, AccountPeriod, AccountPosition, CounterId, Date, Event, PeriodSpan, PolicyName, StateMachine,
};

use super::adjusting::ID_KEPT;
use super::period::Period;
use super::{Account, Accounts, longest_period, placing};
use crate::model::{Checked, Model, Violation, ensure};

const ALL_ENDED: PeriodSpan = PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) };

#[derive(Debug, Default)]
struct Listed {
    ended: Vec<AccountPeriod>,
    open: Option<AccountPeriod>,
}

#[derive(Default)]
pub struct Listing(BTreeMap<CounterId, Listed>);

impl Listing {
    pub fn read(machine: &StateMachine, policies: &BTreeSet<PolicyName>) -> Result<Self, Violation> {
        let mut listing = Self::default();
        for policy in policies {
            let mut next = Some(AccountPosition::default());
            while let Some(page) = next.and_then(|from| machine.accounts(policy, from)) {
                listing.add(&page)?;
                next = page.next;
            }
        }
        Ok(listing)
    }

    fn add(&mut self, page: &AccountPage) -> Checked {
        for (position, period) in page.periods(ALL_ENDED) {
            self.0.entry(CounterId(position.account)).or_default().ended.push(period);
        }
        for (position, period) in page.periods(PeriodSpan::Open) {
            let other = self.0.entry(CounterId(position.account)).or_default().open.replace(period);
            ensure(other.is_none(), "an account has two open periods", || format!("{other:?}"))?;
        }
        Ok(())
    }

    pub fn open(&self, id: CounterId) -> Option<&AccountPeriod> {
        self.0.get(&id)?.open.as_ref()
    }

    pub fn lacks(&self, id: CounterId) -> bool {
        !self.0.contains_key(&id)
    }

    pub fn has(&self, id: CounterId, period: &Period) -> bool {
        let mut all = self.0.get(&id).into_iter().flat_map(|listed| listed.ended.iter().chain(&listed.open));
        all.any(|it| (it.start.seconds(), it.end.map_or(0, Date::seconds)) == (period.start, period.end))
    }

    /// In seconds, with the end 0 for a `Balance`.
    pub fn open_bounds(&self, id: CounterId) -> Result<(u64, u64), Violation> {
        let bounds = self.open(id).map(|open| (open.start.seconds(), open.end.map_or(0, Date::seconds)));
        ensure(bounds.is_some(), "a charged account is not listed", || format!("{id:?}"))?;
        Ok(bounds.unwrap())
    }
}

impl Account {
    pub(super) fn keys(&self) -> Vec<(String, String)> {
        self.book.keys.iter().cloned().zip(self.client.iter().cloned()).collect()
    }

    fn show(&self, period: &Period) -> AccountPeriod {
        AccountPeriod {
            client: self.keys().into(),
            name: self.book.name.as_str().into(),
            unit: self.book.unit.as_deref().map(Into::into),
            start: Date::from_seconds(period.start),
            end: (period.end > 0).then(|| Date::from_seconds(period.end)),
            limit: period.limit,
            granted: period.granted,
            used: period.used,
            reserved: period.reserved(),
            is_final: period.is_final(),
        }
    }

    /// What holds whatever the model expects: periods do not overlap, and a final one does not change.
    fn check_history(&mut self, listed: &Listed) -> Checked {
        let all = || listed.ended.iter().chain(&listed.open);
        let is_ordered = all().zip(all().skip(1)).all(|(one, next)| one.end.is_some_and(|end| end <= next.start));
        let has_time = all().all(|period| period.end.is_none_or(|end| period.start < end));
        ensure(is_ordered && has_time, "periods overlap", || format!("{listed:?}"))?;
        for own in &mut self.periods {
            let Some(shown) = all().find(|shown| shown.start.seconds() == own.start) else { continue };
            let is_same = own.first_final.as_ref().is_none_or(|first| first == shown);
            ensure(is_same, "a final period has changed", || format!("{shown:?} was {:?}", own.first_final))?;
            own.first_final = shown.is_final.then(|| shown.clone());
        }
        Ok(())
    }

    fn compare(&self, model: &Model, listed: &Listed) -> Checked {
        let is_listed = |own: &Period| listed.ended.iter().any(|shown| shown.start.seconds() == own.start);
        let ended = self.periods.iter().filter(|own| own.has_ended && (!own.may_be_gone || is_listed(own)));
        let ended: Vec<_> = ended.map(|own| self.show(own)).collect();
        let class =
            if ended.len() == listed.ended.len() { "an ended period is wrong" } else { "other periods are kept" };
        ensure(ended == listed.ended, class, || format!("{:?}, not {ended:?}: {self:?}", listed.ended))?;
        let is_right = match (self.open(), &listed.open) {
            (Some(own), listed) => Some(&self.show(own)) == listed.as_ref(),
            // An idle client has an empty period, as long as its limit has accounts.
            (None, Some(shown)) => {
                let empty = self.show(&Period { limit: self.newest().limit, ..Period::default() });
                *shown == AccountPeriod { start: shown.start, end: shown.end, ..empty }
                    && shown.end.is_some_and(|end| end.seconds() > model.today())
            }
            (None, None) => model.books[&self.book].is_some() || model.kept_until.contains_key(&self.book.policy),
        };
        ensure(is_right, "an open period is wrong", || format!("{:?}: {self:?}", listed.open))
    }
}

impl Accounts {
    pub(super) fn compare(&mut self, model: &Model, machine: &StateMachine) -> Checked {
        let unknown = self.listing.0.iter().find(|(id, _)| !self.all.contains_key(id));
        ensure(unknown.is_none(), "an account is listed that should not exist", || format!("{unknown:?}"))?;
        for (id, account) in &mut self.all {
            let listed = self.listing.0.get(id);
            account.is_gone = listed.is_none();
            let Some(listed) = listed else {
                ensure(account.may_be_gone, "an account is lost", || format!("{account:?}"))?;
                continue;
            };
            let longest = longest_period(model, account.book.policy).map(|length| placing::seconds(length).1);
            let is_overdue = longest.is_some_and(|seconds| {
                account.is_idle(model, seconds + if seconds > 86_400 { 86_400 } else { 1 }, account.newest().ends_at.1)
            });
            ensure(!is_overdue, "an idle account is kept", || format!("{account:?}"))?;
            account.check_history(listed)?;
            account.compare(model, listed)?;
        }
        let listed = self.all.iter().filter(|(_, account)| !account.is_gone);
        listed.into_iter().try_for_each(|(id, account)| self.compare_client(model, machine, *id, account))
    }

    /// The page of one client has the same periods as the list, and its adjustments.
    fn compare_client(&self, model: &Model, machine: &StateMachine, id: CounterId, account: &Account) -> Checked {
        let (keys, policy) = (account.keys(), account.book.policy);
        let (page, mut own) = (machine.account(&model.policies[&policy].name, &keys).unwrap(), Listing::default());
        own.add(&page)?;
        let (listed, found) = (&self.listing.0[&id], own.0.get(&id));
        let is_same = found.is_some_and(|found| (&found.ended, &found.open) == (&listed.ended, &listed.open));
        ensure(is_same, "the page of a client differs from the list", || format!("{found:?}, not {listed:?}"))?;
        let same = own.0.keys().filter_map(|id| self.account(*id));
        let adjustments = same.flat_map(|it| &it.adjustments).filter(|(at, _)| model.now < at + ID_KEPT);
        let adjustments: Vec<_> = adjustments.map(|(_, shown)| shown).collect();
        let is_same =
            adjustments.len() == page.adjustments.len() && adjustments.iter().all(|it| page.adjustments.contains(it));
        ensure(is_same, "other adjustments are shown", || format!("{:?}, not {adjustments:?}", page.adjustments))
    }

    /// Checks that the entry has written each event that is due, once, and no other. Unless it `is_one_change`, its events
    /// may show a period between two changes.
    pub(super) fn compare_events(&mut self, model: &Model, machine: &StateMachine, is_one_change: bool) -> Checked {
        let mut due = std::mem::take(&mut self.due);
        for event in self.read_events(machine)? {
            ensure(self.event_ids.insert(event.id), "two events have one id", || format!("{event:?}"))?;
            let found = due.iter().position(|due| {
                let Some(account) = self.all.get(&due.counter) else { return false };
                let Some(period) = account.periods.iter().find(|it| it.serial == due.serial) else { return false };
                let (policy, now) = (&model.policies[&account.book.policy], account.show(period));
                let AccountPeriod { used, reserved, is_final, .. } = event.period;
                let between = AccountPeriod { used, reserved, is_final, ..now.clone() };
                (event.threshold, &event.policy, &event.domain) == (due.threshold, &policy.name.name, &policy.domain)
                    && event.period == if is_one_change { now } else { between }
                    && event.at == Date(model.today_ns())
            });
            ensure(found.is_some(), "an event is written that is not due", || format!("{event:?}, not {due:?}"))?;
            let first = due.swap_remove(found.unwrap());
            due.retain(|it| (it.serial, it.threshold) != (first.serial, first.threshold));
            let periods = &mut self.all.get_mut(&first.counter).unwrap().periods;
            periods.iter_mut().filter(|it| it.serial == first.serial).for_each(|it| it.note_event(first.threshold));
        }
        // No event is due for an account that goes in the same entry.
        due.retain(|due| !due.is_optional && self.account(due.counter).is_some());
        ensure(due.is_empty(), "an event is missing", || format!("{due:?}: {:?}", self.all.get(&due[0].counter)))
    }

    /// The events behind the cursors.
    fn read_events(&mut self, machine: &StateMachine) -> Result<Vec<Event>, Violation> {
        let mut events = Vec::new();
        for namespace in self.names.iter().map(|name| &name.namespace).collect::<BTreeSet<_>>() {
            let page = machine.events(namespace, self.cursors.get(namespace).copied());
            ensure(page.as_ref().is_ok_and(|page| page.is_last), "events are lost", || namespace.clone())?;
            let page = page.unwrap();
            self.cursors.insert(namespace.clone(), page.events().last().map_or(page.from, |(_, behind)| behind));
            events.extend(page.events().map(|(event, _)| event));
        }
        Ok(events)
    }

    /// Checks a cluster that was just restored: a reader learns that its cursor is stale, and finds the old events again.
    pub fn restore(&mut self, model: &Model, machine: &StateMachine) -> Checked {
        for (namespace, cursor) in std::mem::take(&mut self.cursors) {
            let is_stale = machine.events(&namespace, Some(cursor)).is_err();
            ensure(is_stale, "a cursor from before a restore is accepted", || format!("{cursor:?}"))?;
        }
        let ids: BTreeSet<_> = self.read_events(machine)?.iter().map(|event| event.id).collect();
        ensure(ids == self.event_ids, "a restore changes the events", || format!("{ids:?}"))?;
        self.restore_reservations();
        self.follow(model, machine, None)
    }
}
