//! What becomes of reservations: they are settled, released, or expire.

use std::collections::BTreeMap;

use quorate_limits::{
    Costs, CounterId, Enforcement, LimitState, OnExpiry, PolicyId, ReservationCommand, ReservationId,
    ReservationOutcome, Settled,
};

use super::figures::{Entry, Usage};
use super::statements::Origin;
use super::{Account, Accounts};
use crate::model::books::Book;
use crate::model::decisions::Line;
use crate::model::{Checked, Model, Violation, ensure};

/// What a reservation has in one counter.
#[derive(Clone, Debug)]
pub struct Part {
    policy: PolicyId,
    counter: CounterId,
    book: Book,
    /// The number of the balance that its limit has overflowed to last, since it was made.
    payer: Option<u64>,
    /// Whether it had an amount in a plain counter at a restore.
    is_restored: bool,
    /// The serial of its period; `None` if the counter was no account yet.
    serial: Option<u64>,
    unit: Option<String>,
    /// What the request has reserved, and how often that was charged to the counter.
    amount: u64,
    times: u64,
    refunds_on_expiry: bool,
    is_refunded: bool,
    /// What its expiry could not give back of the amount, at least and at most. A late settlement does not charge that again.
    unrefunded: (u64, u64),
    /// For a plain counter the end of its window, as long as the reservation is certain to count in it.
    window_end: Option<u64>,
    origin: Origin,
}

impl Part {
    pub fn of(model: &Model, line: &Line, times: usize, serial: Option<u64>, state: &LimitState) -> Self {
        let window_end = state.reset_at().map(quorate_limits::Date::seconds);
        let book = model.book_of(line).unwrap();
        Self {
            policy: line.key.0,
            counter: line.key.1,
            payer: model.books.get(&book).and_then(|life| life.payer),
            book,
            is_restored: false,
            serial,
            unit: line.limit.unit.as_deref().map(ToOwned::to_owned),
            amount: line.amount.unsigned_abs(),
            times: times as u64,
            refunds_on_expiry: model.policies[&line.key.0].options.on_expiry == OnExpiry::Refund,
            is_refunded: false,
            unrefunded: (0, 0),
            window_end,
            origin: Origin {
                policy: model.policies[&line.key.0].name.clone(),
                limit: line.limit.name.clone(),
                end: window_end.unwrap_or(0),
                at: model.now,
            },
        }
    }

    /// `None` unless it was made in a period of an account.
    pub fn origin(&self) -> Option<&Origin> {
        self.serial.map(|_| &self.origin)
    }

    /// A lease that is not returned counts as used.
    pub fn of_lease(self) -> Self {
        Self { refunds_on_expiry: false, ..self }
    }

    /// What its counter has of it.
    fn charged(&self) -> u64 {
        if self.is_refunded { 0 } else { self.amount * self.times }
    }
}

impl Accounts {
    /// A reservation outlasts the removal of an overflow, unless it is from before a restore.
    pub(super) fn follow_payers(&mut self, model: &Model) {
        for part in self.reservations.values_mut().flatten() {
            let former = part.payer.filter(|_| !part.is_restored);
            part.payer = model.books.get(&part.book).and_then(|life| life.payer.or(former));
        }
    }

    /// What a period has of the reservations whose excess the balance in this book pays.
    pub(super) fn reserved_with_payer(&self, counter: CounterId, serial: u64, payer: u64) -> u64 {
        let is_counted = |it: &&Part| (it.counter, it.serial, it.payer) == (counter, Some(serial), Some(payer));
        self.reservations.values().flatten().filter(is_counted).map(Part::charged).sum()
    }

    /// The balance that pays for the excess of a part, even if the reservation has another part in that balance.
    fn payer(&self, model: &Model, part: &Part) -> Option<CounterId> {
        let account = self.account(part.counter).filter(|_| !self.listing.lacks(part.counter))?;
        self.balance(model, &account.client, part.payer?)
    }

    pub(super) fn settle(
        &mut self,
        model: &Model,
        command: &ReservationCommand,
        outcome: &ReservationOutcome,
    ) -> Checked {
        let none = Costs::default();
        let (id, hits, costs) = match (command, outcome) {
            (ReservationCommand::GiveUp { reservation, .. }, ReservationOutcome::Released(true)) => {
                let parts = self.reservations.remove(reservation).unwrap_or_default();
                return parts
                    .iter()
                    .try_for_each(|part| self.settle_part(model, *reservation, (part, None), 0).map(drop));
            }
            (
                ReservationCommand::Settle { reservation, hits }
                | ReservationCommand::ReturnLease { reservation, used: hits },
                _,
            ) => (*reservation, Some(*hits), &none),
            (ReservationCommand::SettleCosts { reservation, hits, costs }, _) => (*reservation, *hits, costs),
            _ => return Ok(()),
        };
        let mut parts = self.reservations.get(&id).cloned().unwrap_or_default();
        // A balance pays for its own part before it pays for an excess.
        parts.sort_by_key(|part| part.book.period.is_some());
        for part in &parts {
            let used = part.unit.as_ref().map_or(hits, |unit| costs.get(unit)).unwrap_or(part.amount);
            let Some(least) = self.settle_part(model, id, (part, self.payer(model, part)), used)? else {
                continue;
            };
            let said = match (outcome, &part.unit) {
                (ReservationOutcome::Settled(settled), None) => Some(*settled),
                (ReservationOutcome::SettledCosts(all), None) => Some(all.hits),
                (ReservationOutcome::SettledCosts(all), Some(unit)) => {
                    all.costs.iter().find(|(name, _)| **name == **unit).map(|(_, settled)| *settled)
                }
                _ => None,
            };
            // The answer has the largest values of all enforced limits.
            let is_shown = model.policies[&part.policy].enforcement == Enforcement::Enforce;
            let covers = |said: Settled| said.refunded >= least.refunded && said.overdrawn >= least.overdrawn;
            let is_right = said.is_some_and(|said| said.charged == used && (covers(said) || !is_shown));
            ensure(is_right, "the settlement of an account reports too little", || format!("{outcome:?}: {least:?}"))?;
        }
        self.reservations.remove(&id);
        Ok(())
    }

    /// Returns what the answer would be with this limit alone; `None` if the part has no period.
    fn settle_part(
        &mut self,
        model: &Model,
        id: ReservationId,
        (part, payer): (&Part, Option<CounterId>),
        used: u64,
    ) -> Result<Option<Settled>, Violation> {
        let (before, after) = (part.charged(), used * part.times);
        let Some(serial) = part.serial else {
            return self.settle_earlier(model, part, self.beyond_unrefunded(part, used)).map(|_| None);
        };
        let credit = payer.map(|payer| &self.all[&payer]).map_or(0, |balance| {
            let reserved = self.reserved_credit(model, &balance.book, &balance.client);
            (balance.newest().amounts.left() - reserved.cast_signed()).max(0).unsigned_abs()
        });
        self.note_former_overflows(model);
        let reserved = self.formerly_reserved(part.counter).cast_signed();
        let Some(period) = self.period_mut(part.counter, serial) else { return Ok(None) };
        let without_credit = period.amounts.after(Entry::Spend(Usage::Settle(id, after), None));
        let beyond = (without_credit.left() - reserved).min(0).unsigned_abs();
        let overdrawn = beyond.min(after.saturating_sub(before)).saturating_sub(credit).div_ceil(part.times);
        self.spend_reserved(model, part.counter, serial, payer, Usage::Settle(id, after));
        self.reservations.entry(id).and_modify(|parts| parts.retain(|it| it.counter != part.counter));
        self.ended_in.push((part.counter, serial));
        Ok(Some(Settled { charged: used, refunded: before.saturating_sub(after) / part.times, overdrawn }))
    }

    /// What a settlement leaves in the counter, apart from what the expiry has left there.
    fn beyond_unrefunded(&self, part: &Part, used: u64) -> u64 {
        let beyond = |unrefunded: u64| used.saturating_sub(unrefunded) * part.times;
        let before = self.account(part.counter).and_then(Account::open).map_or(0, |it| it.amounts.used + it.drawn());
        let listed = self.listing.open(part.counter).map(|open| open.used + open.drawn().unwrap_or(0));
        let listed = listed.map_or(u64::MAX, |spent| spent.saturating_sub(before));
        listed.clamp(beyond(part.unrefunded.1), beyond(part.unrefunded.0))
    }

    /// Gives back a reservation from before its counter became an account. Returns its [`Part::unrefunded`].
    fn expire_earlier(&mut self, model: &Model, part: &Part) -> Result<(u64, u64), Violation> {
        let left = part.amount - self.settle_earlier(model, part, 0)?.div_ceil(part.times);
        Ok(match self.account(part.counter) {
            Some(_) => (left, left),
            None if part.window_end > Some(model.today()) => (0, 0),
            None => (0, part.amount),
        })
    }

    /// A reservation from before its counter became an account counts as used. Its excess goes to the open period, and it is
    /// refunded only while its own period is open. Returns what an account gets back.
    fn settle_earlier(&mut self, model: &Model, part: &Part, used: u64) -> Result<u64, Violation> {
        let id = part.counter;
        let Some(account) = self.account(id).filter(|account| account.book.policy == part.policy) else {
            if used > part.charged() {
                self.note_plain(model, (part.policy, id));
            }
            return Ok(0);
        };
        if used > part.charged() {
            let serial = self.enter(model, id, None)?;
            let payer = self.payer(model, part);
            self.spend(model, id, serial, payer, Usage::Charge(used - part.charged()));
        } else if let Some(open) = account.open().filter(|open| open.is_inherited) {
            // After the date has gone back, a period with the same end may have taken over nothing.
            let refund = (part.charged() - used).min(open.amounts.used).min(open.inherited);
            let is_certain = part.window_end == Some(open.end);
            let is_refunded = is_certain || self.listing.open(id).is_some_and(|listed| listed.used < open.amounts.used);
            if is_refunded && refund > 0 {
                self.change_period(model, id, open.serial, |period| period.amounts.record(Entry::Withdraw(refund)));
                return Ok(refund);
            }
        }
        Ok(0)
    }

    /// After a refund or a reset it is open what a plain counter still has of its reservations.
    pub(super) fn doubt_refunds(&mut self, counter: CounterId) {
        let parts = self.reservations.values_mut().flatten();
        parts.filter(|part| part.counter == counter).for_each(|part| part.window_end = None);
    }

    /// Clients of a restored cluster may have settled after the backup, so a plain counter refunds nothing at an expiry.
    pub(super) fn restore_reservations(&mut self) {
        for part in self.reservations.values_mut().flatten().filter(|part| part.serial.is_none()) {
            (part.refunds_on_expiry, part.window_end) = (false, None);
            part.is_restored |= part.charged() > 0;
        }
    }

    /// Frees what has expired with `Refund`. What can no longer be settled is used; after a command it `is_released`.
    /// Returns how many reservations have expired or ended.
    pub(super) fn follow_reservations(&mut self, model: &Model, is_released: bool) -> Result<usize, Violation> {
        let mut ended = BTreeMap::<_, Vec<_>>::new();
        let mut changes = 0;
        for (id, mut parts) in std::mem::take(&mut self.reservations) {
            // A restore ends a reservation of slots before its time.
            let has_expired = model.expired.contains(&id) || !(is_released || model.can_be_settled(id));
            changes += usize::from(has_expired || !model.can_be_settled(id));
            for part in parts.iter_mut().filter(|part| part.refunds_on_expiry && has_expired) {
                match part.serial {
                    // Giving back nothing is no change of the period.
                    Some(_) if part.amount == 0 => {}
                    Some(serial) => self.free(part.counter, serial, id),
                    None if part.is_refunded => {}
                    None => part.unrefunded = self.expire_earlier(model, part)?,
                }
                part.is_refunded = true;
            }
            if model.can_be_settled(id) {
                self.reservations.insert(id, parts);
                continue;
            }
            for (part, serial) in parts.iter().filter_map(|part| Some((part, part.serial?))) {
                ended.entry((self.payer(model, part), part.counter, serial)).or_default().push(id);
            }
        }
        // Those without a payer come first, because they are older than the overflow.
        while let Some(((payer, counter, serial), ids)) = ended.pop_first() {
            // They end at one moment, so only the result is announced.
            if payer.is_none()
                && ended.keys().any(|(_, other, its_serial)| (*other, *its_serial) == (counter, serial))
                && let Some(period) = self.period_mut(counter, serial)
            {
                period.marks.follow_plan(&period.amounts);
                period.amounts.record(Entry::Spend(Usage::Keep(ids), None));
                continue;
            }
            // A retired balance may go with what has just ended.
            let payer = payer.filter(|payer| !self.all[payer].has_faded(model));
            self.spend_reserved(model, counter, serial, payer, Usage::Keep(ids));
            self.ended_in.extend((!is_released).then_some((counter, serial)));
        }
        Ok(changes)
    }

    fn free(&mut self, counter: CounterId, serial: u64, id: ReservationId) {
        let periods = self.all.get_mut(&counter).into_iter().flat_map(|account| &mut account.periods);
        for period in periods.filter(|period| period.serial == serial) {
            period.marks.follow_plan(&period.amounts);
            period.amounts.record(Entry::Expire(id));
        }
    }
}
