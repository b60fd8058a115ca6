//! A cost is taken once: from the allowance of a period, and the rest from the balance that it overflows to.

use quorate_limits::{AccountChange, CounterId, Figures};

use super::figures::{Entry, Payments, Usage};
use super::period::Period;
use super::{Account, Accounts};
use crate::model::books::Book;
use crate::model::{Event, Model};

impl Account {
    /// What a row shows of a period.
    pub(super) fn figures(&self, model: &Model, period: &Period) -> Figures {
        let own = &period.amounts;
        // The balance still pays for the reservations of a retired limit.
        let overflows = model.books[&self.book].payer.is_some();
        let beyond = if overflows { own.reserved_beyond() } else { 0 };
        let has_drawn = period.has_overflow || (overflows && !period.has_ended);
        Figures {
            limit: own.limit,
            plan_limit: own.plan.limit,
            granted: own.granted,
            used: own.used,
            reserved: own.reserved - beyond + self.reserved_credit,
            drawn: has_drawn.then(|| period.drawn()),
        }
    }
}

impl Accounts {
    /// The account that a client has in the book with this number.
    pub(super) fn balance(&self, model: &Model, client: &[String], number: u64) -> Option<CounterId> {
        let is_it = |it: &Account| model.books[&it.book].number == number && it.client == client;
        self.all.iter().find(|(_, it)| is_it(it) && !it.is_gone && !it.has_faded(model)).map(|(id, _)| *id)
    }

    /// What the reservations of a client need of its balance in this book.
    pub(super) fn reserved_credit(&self, model: &Model, book: &Book, client: &[String]) -> u64 {
        let sources = self.all.iter().filter(|(_, it)| it.client == client);
        sources.map(|(id, _)| self.credit_reserved_by(model, *id, book)).sum()
    }

    /// A balance keeps what it may have to pay for a reservation, whatever has become of the overflow.
    fn credit_reserved_by(&self, model: &Model, allowance: CounterId, balance: &Book) -> u64 {
        let Some(account) = self.account(allowance) else { return 0 };
        let number = model.books[balance].number;
        let amounts = account.periods.iter().map(|period| {
            let reserved = self.reserved_with_payer(allowance, period.serial, number);
            let may_lose_allowance = period.amounts.plan.soft && model.books[&account.book].payer.is_none();
            if may_lose_allowance { reserved } else { reserved.min(period.amounts.reserved_beyond()) }
        });
        amounts.sum()
    }

    /// Notes for a request what each balance keeps for overflows that are no longer in force.
    pub(super) fn note_former_overflows(&mut self, model: &Model) {
        let of_balance = |balance: &Account| {
            let is_former = |it: &Account| it.client == balance.client && model.books[&it.book].target().is_none();
            let sources = self.all.iter().filter(|(_, it)| is_former(it));
            sources.map(|(id, _)| self.credit_reserved_by(model, *id, &balance.book)).sum()
        };
        let balances = self.all.iter().filter(|(_, it)| it.book.period.is_none() && !it.is_gone);
        self.formerly_reserved = balances.map(|(id, it)| (*id, of_balance(it))).collect();
    }

    pub(super) fn formerly_reserved(&self, id: CounterId) -> u64 {
        self.formerly_reserved.get(&id).copied().unwrap_or(0)
    }

    pub(super) fn follow_reserved_credit(&mut self, model: &Model) {
        let balances = self.all.iter().filter(|(_, it)| it.book.period.is_none());
        let reserved: Vec<_> =
            balances.map(|(id, it)| (*id, self.reserved_credit(model, &it.book, &it.client))).collect();
        for (id, amount) in reserved {
            self.all.get_mut(&id).unwrap().reserved_credit = amount;
        }
    }

    /// Adds usage to the period with this serial, and charges the balance `payer` what that draws.
    pub(super) fn spend(&mut self, model: &Model, id: CounterId, serial: u64, payer: Option<CounterId>, usage: Usage) {
        let number = payer.map(|payer| model.books[&self.all[&payer].book].number);
        let drawn = self.change_period(model, id, serial, |period| {
            let before = period.drawn();
            period.amounts.record(Entry::Spend(usage, number));
            period.has_overflow |= period.drawn() > 0;
            period.drawn() - before
        });
        if let Some((payer, drawn @ 1..)) = payer.zip(drawn) {
            self.change_period(model, payer, self.all[&payer].newest().serial, |balance| balance.amounts.charge(drawn));
            self.assign_debt(model, payer);
        }
    }

    /// Like [`Self::spend`], when reservations end. Credit that they take directly no longer covers what an allowance has drawn.
    pub(super) fn spend_reserved(
        &mut self,
        model: &Model,
        id: CounterId,
        serial: u64,
        payer: Option<CounterId>,
        usage: Usage,
    ) {
        self.spend(model, id, serial, payer, usage);
        let Some(account) = self.account(id) else { return };
        if model.books.values().any(|life| life.target() == Some(model.books[&account.book].number)) {
            self.assign_debt(model, id);
        }
    }

    /// The debt of a balance belongs to the periods that have drawn from it last. A final period keeps its part.
    pub(super) fn assign_debt(&mut self, model: &Model, id: CounterId) {
        let balance = &self.all[&id];
        let payer = model.books[&balance.book].number;
        let client = balance.client.clone();
        let credit = &balance.newest().amounts;
        let mut rest = credit.used.saturating_sub(credit.limit.saturating_add_signed(credit.granted));
        let mut periods = Vec::new();
        for account in self.all.values_mut().filter(|it| it.client == client && !it.is_gone) {
            let life = &model.books[&account.book];
            for period in &mut account.periods {
                let is_present = !period.has_ended && life.target() == Some(payer);
                periods.push(((is_present, period.end, life.number), period));
            }
        }
        periods.sort_by_key(|(order, _)| *order);
        for (_, period) in periods.into_iter().rev() {
            let paid = period.amounts.payments.by(payer);
            let can_change = !period.was_final;
            let debt = if can_change { rest.min(paid.sum()) } else { paid.overdrawn() };
            if can_change && debt + paid.overdrawn() > 0 {
                period.amounts.record(Entry::Owe { payer, debt });
                self.reached.extend((debt < paid.sum()).then_some(Event::CreditCoversPart));
            }
            rest = rest.saturating_sub(debt);
        }
    }

    /// Whether each payer still exists, and has used what it would get back.
    pub(super) fn can_return(&self, model: &Model, client: &[String], returned: &Payments) -> bool {
        returned.0.iter().all(|payment| {
            let due = returned.by(payment.payer).sum();
            self.balance(model, client, payment.payer).is_some_and(|id| self.all[&id].newest().amounts.used >= due)
        })
    }

    /// Like [`Self::change_period`]. The balances get back what the period no longer draws. Only a refund arms their thresholds.
    pub(super) fn change_and_return_credit(
        &mut self,
        model: &Model,
        id: CounterId,
        serial: u64,
        is_refund: bool,
        change: impl FnOnce(&mut Period),
    ) {
        let returned = self.change_period(model, id, serial, |period| {
            let before = period.amounts.payments.clone();
            change(period);
            before.latest(before.sum() - period.drawn())
        });
        for payment in returned.unwrap().0 {
            let Some(payer) = self.balance(model, &self.all[&id].client, payment.payer) else { continue };
            let balance = self.all.get_mut(&payer).unwrap().newest_mut();
            if is_refund {
                balance.adjust(AccountChange::Refund(payment.amount));
            } else {
                balance.amounts.record(Entry::Withdraw(payment.amount));
            }
            self.assign_debt(model, payer);
        }
    }
}
