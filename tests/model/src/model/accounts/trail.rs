//! For how long adjustments are kept, and how they are listed.

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{AccountPosition, Adjustment, Bounds, CounterId, Date, PolicyId, StateMachine};

use super::Accounts;
use crate::SECOND;
use crate::model::{Checked, Model, ensure};

const DAY: u64 = 86_400 * SECOND;

/// An adjustment that has taken effect.
#[derive(Debug)]
pub struct Entry {
    /// Without its client.
    pub shown: Adjustment,
    pub fingerprint: u64,
    pub counter: CounterId,
    /// That of its period.
    serial: u64,
    /// That of the period that was open, and whether that or, from level 6 on, an earlier one is listed.
    open: (u64, bool),
    /// How many periods came before the one that was open.
    earlier: usize,
    /// It is kept until this time, and then while one of these periods is listed.
    until: u64,
    /// The bounds of its calendar period, while that is listed.
    listed_period: Option<Bounds>,
    /// Whether it could have been dropped, although its period is listed again.
    has_lapsed: bool,
}

impl Entry {
    pub fn must_be_kept(&self, model: &Model) -> bool {
        self.may_be_kept(model) && !self.has_lapsed
    }

    pub fn may_be_kept(&self, model: &Model) -> bool {
        model.now < self.until || self.listed_period.is_some() || self.open.1
    }

    /// It has the present bounds of a listed period, and otherwise those from when it was made.
    fn expected(&self) -> Adjustment {
        let mut expected = self.shown.clone();
        if let Some((trace, bounds)) = expected.trace.as_mut().zip(self.listed_period) {
            (trace.start, trace.end) = (Date::from_seconds(bounds.start), Some(Date::from_seconds(bounds.end)));
        }
        expected
    }
}

impl Accounts {
    /// Notes an adjustment of a period of an account.
    pub(super) fn add_to_trail(
        &mut self,
        model: &Model,
        (counter, serial): (CounterId, u64),
        shown: Adjustment,
        fingerprint: u64,
    ) {
        let account = &self.all[&counter];
        let months = if account.book.period.is_none() { account.keep as u64 } else { 0 };
        let mut until = model.now + DAY * (31 * months).max(35);
        if model.feature_level >= EVERYDAY {
            // The history of an account has no gaps, even after `keepPeriods` is lowered.
            let earlier = self.trail.values().filter(|it| it.counter == counter && account.first_serial <= it.serial);
            until = earlier.map(|it| it.until).fold(until, u64::max);
        }
        let key = (account.book.policy, shown.id.clone());
        let open = (account.newest().serial, false);
        let earlier = account.newest().earlier;
        let entry =
            Entry { shown, fingerprint, counter, serial, open, earlier, until, listed_period: None, has_lapsed: false };
        self.trail.insert(key, entry);
    }

    pub(super) fn follow_trail(&mut self, model: &Model) {
        for entry in self.trail.values_mut() {
            let account = self.all.get(&entry.counter).filter(|account| account.book.period.is_some());
            let periods = || account.into_iter().flat_map(|account| &account.periods);
            let listed = |serial| periods().find(|it| it.serial == serial && self.listing.has(entry.counter, it));
            let (own, open) = (listed(entry.serial), listed(entry.open.0));
            entry.listed_period = own.map(|period| Bounds { start: period.start, end: period.end });
            // The history of an account has no gaps, even if a period outlasts later ones.
            let follows_listed = model.feature_level >= EVERYDAY
                && account.is_some_and(|it| it.first_serial <= entry.serial)
                && periods().any(|it| it.earlier < entry.earlier && self.listing.has(entry.counter, it));
            entry.open.1 = open.is_some() || follows_listed;
            entry.has_lapsed |= !entry.may_be_kept(model);
        }
    }

    /// Whether an adjustment was made to the account that its client has now.
    fn is_of_present_account(&self, entry: &Entry) -> bool {
        self.account(entry.counter).is_some_and(|account| account.first_serial <= entry.serial)
    }

    /// Compares a list with the adjustments of a policy that it should have.
    fn compare_adjustments(
        &self,
        model: &Model,
        (policy, listed): (PolicyId, &[Adjustment]),
        belongs: impl Fn(&Entry) -> bool,
    ) -> Checked {
        let own = self.trail.iter().filter(|((other, _), entry)| *other == policy && belongs(entry));
        let mut unknown = listed.to_vec();
        for (_, entry) in own.filter(|(_, entry)| entry.may_be_kept(model)) {
            let Some(at) = unknown.iter().position(|shown| shown.id == entry.shown.id) else {
                ensure(!entry.must_be_kept(model), "an adjustment is lost", || format!("{entry:?}"))?;
                continue;
            };
            let mut shown = unknown.swap_remove(at);
            let (client, present) =
                (shown.client.take(), self.account(entry.counter).map(|it| it.client_keys().into()));
            // A client that was deleted may have got another account since.
            let is_named = client == present || (client.is_none() && !self.is_of_present_account(entry));
            let is_right = shown == entry.expected() && is_named;
            ensure(is_right, "an adjustment is shown wrongly", || format!("{shown:?} of {client:?}, not {entry:?}"))?;
        }
        ensure(unknown.is_empty(), "other adjustments are shown", || format!("{unknown:?}"))
    }

    /// `counters` are the accounts on the page of one client.
    pub(super) fn compare_client_trail(
        &self,
        model: &Model,
        listed: (PolicyId, &[Adjustment]),
        counters: &[CounterId],
    ) -> Checked {
        self.compare_adjustments(model, listed, |it| counters.contains(&it.counter) && self.is_of_present_account(it))
    }

    /// Lists the adjustments of all clients, for each policy that has accounts.
    pub(super) fn compare_trails(&self, model: &Model, machine: &StateMachine) -> Checked {
        for (id, policy) in model.policies.iter().filter(|(_, policy)| self.listing.has_policy(&policy.name)) {
            let (mut listed, mut next) = (Vec::new(), Some(AccountPosition::default()));
            while let Some(page) = next.and_then(|from| machine.adjustments(&policy.name, from)) {
                listed.extend(page.adjustments.into_iter().map(|(_, adjustment)| adjustment));
                next = page.next;
            }
            self.compare_adjustments(model, (*id, &listed), |_| true)?;
        }
        Ok(())
    }
}
