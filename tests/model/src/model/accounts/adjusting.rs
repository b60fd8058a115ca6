//! Grants, corrections, refunds, giving back what was not served, and forgetting a client.

use quorate_limits::{
    AccountChange, AccountCommand, AccountOutcome, AccountPeriod, Adjust, AdjustRefusal, Adjustment, Booked, CounterId,
    Date, GivenBack, Outcome, PolicyName, SpentAt, TOTAL_MAX, Trace,
};

use super::figures::Entry;
use super::period::Period;
use super::plans::Sender;
use super::{Account, Accounts};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, ensure, unexpected};

impl Accounts {
    pub(super) fn change(&mut self, model: &Model, command: &AccountCommand, outcome: &Outcome) -> Checked {
        match (command, outcome) {
            (AccountCommand::Adjust(adjust), _) => self.adjust(model, adjust, None, outcome),
            (AccountCommand::AdjustWithNote(adjust, note), _) => self.adjust(model, adjust, Some(note), outcome),
            (AccountCommand::Forget { policy, client }, Outcome::Account(outcome)) => {
                // Only the values that accounts show name a client, so an address does not name its network.
                self.forget(model, policy, outcome, |_, it| it.client_keys().iter().all(|key| client.contains(key)))
            }
            (AccountCommand::ForgetRetired { policy, accounts }, Outcome::Account(outcome)) => {
                self.forget(model, policy, outcome, |id, it| {
                    accounts.contains(&id.0) && model.books[&it.book].is_retired()
                })
            }
            (AccountCommand::GiveBack(all), Outcome::Account(AccountOutcome::GivenBack)) => {
                for given in all {
                    self.give_back(model, given);
                }
                Ok(())
            }
            (AccountCommand::Advance, Outcome::Account(AccountOutcome::Advanced)) => Ok(()),
            _ => unexpected(command, outcome),
        }
    }

    fn adjust(&mut self, model: &Model, adjust: &Adjust, note: Option<&str>, outcome: &Outcome) -> Checked {
        let charges = std::slice::from_ref(&adjust.charge);
        let outcome = match outcome {
            Outcome::Account(outcome) => outcome,
            Outcome::OtherDate(None) if model.awaits_date(&adjust.charge) => return Ok(()),
            _ => return model.check_outdated(charges, outcome),
        };
        let is = |holds: bool| ensure(holds, "an adjustment has a wrong outcome", || format!("{outcome:?}"));
        let policy = adjust.charge.policy;
        let has_books = model.books.iter().any(|(book, life)| book.policy == policy && !life.is_retired());
        if !has_books && *outcome == AccountOutcome::NoAccounts {
            return Ok(());
        }
        if let Some(checked) = self.check_repetition(model, adjust, outcome) {
            return checked;
        }
        let mut lines = model.lines_with_accounts(charges, |id| self.account(id).is_some());
        lines.retain(|line| line.has_accounts || self.account(line.key.1).is_some());
        let Some(adjusted) = lines.iter().find(|line| line.limit.name == adjust.limit) else {
            return is(*outcome == AccountOutcome::NoAccounts);
        };
        if *outcome == AccountOutcome::Full && model.is_memory_short {
            return Ok(());
        }
        let AccountOutcome::Booked(booked) = outcome else {
            return is(self.may_refuse(model, adjusted, adjust.change, outcome));
        };
        let Booked { period: Some(period), before: Some(before), is_repeated: false } = &**booked else {
            return is(false);
        };
        let id = adjusted.key.1;
        let mut serial = None;
        // The keys of the adjustment may change it.
        let reserved_credit = self.reserved_credit(model, &model.book_of(adjusted).unwrap(), &adjusted.client());
        for line in &lines {
            let (other, terms) = (line.key.1, self.terms(model, line, Sender::Adjustment));
            let is_shown = other == id && self.listing.open(id).is_some_and(|open| open.start == period.start);
            let inherited = if is_shown { before.used } else { self.listing.open(other).map_or(0, |open| open.used) };
            self.create_for(model, line, &terms, inherited)?;
            if other == id {
                self.enter(model, id, Some(&terms))?;
            }
            self.remember(model, other, &terms);
            if other == id {
                serial = self.place(model, id, &terms);
            }
        }
        self.all.get_mut(&id).unwrap().reserved_credit = reserved_credit;
        let Some(own) = self.all[&id].periods.iter().find(|it| Some(it.serial) == serial) else { return is(false) };
        is(period.start.seconds() == own.start && self.listing.has_row(id, period))?;
        is(self.refusal(model, adjusted, own, adjust.change).is_none())?;
        let (serial, expected) = (own.serial, self.all[&id].figures(model, own));
        ensure(*before == expected, "an adjustment shows wrong figures before it", || {
            format!("{before:?}, not {expected:?}")
        })?;
        self.change_and_return_credit(model, id, serial, true, |period| period.adjust(adjust.change));
        self.assign_debt(model, id);
        self.all.get_mut(&id).unwrap().is_established = true;
        let shown = Adjustment {
            id: adjust.id.clone(),
            name: adjust.limit.as_str().into(),
            change: adjust.change,
            at: Date(model.today_ns()),
            by: adjust.by.clone(),
            trace: Some(Trace { note: note.map(Into::into), before: expected, start: period.start, end: period.end }),
            client: None,
        };
        self.add_to_trail(model, (id, serial), shown, adjust.fingerprint);
        Ok(())
    }

    /// `None` if the id is free.
    fn check_repetition(&self, model: &Model, adjust: &Adjust, outcome: &AccountOutcome) -> Option<Checked> {
        let first = self.trail.get(&(adjust.charge.policy, adjust.id.clone())).filter(|it| it.may_be_kept(model))?;
        let is_right = match outcome {
            AccountOutcome::OtherRequest => first.fingerprint != adjust.fingerprint,
            AccountOutcome::Booked(booked) if booked.is_repeated => {
                let time = adjust.charge.time().filter(|time| time.seconds() < model.today()).map(SpentAt::date);
                let open = self.listing.row_at(first.counter, time).map(AccountPeriod::figures);
                first.fingerprint == adjust.fingerprint
                    && booked.before == first.shown.trace.as_ref().map(|trace| trace.before)
                    && booked.period.is_some() == self.account(first.counter).is_some()
                    && open.is_none_or(|open| booked.period.as_ref().map(AccountPeriod::figures) == Some(open))
            }
            _ if first.must_be_kept(model) => false,
            _ => return None,
        };
        Some(ensure(is_right, "a repeated adjustment has a wrong outcome", || format!("{outcome:?}: {first:?}")))
    }

    fn may_refuse(&self, model: &Model, line: &Line, change: AccountChange, outcome: &AccountOutcome) -> bool {
        // Only the outcome shows what a new account would have taken over.
        let inherited = match outcome {
            AccountOutcome::Refused(AdjustRefusal::MoreThanSpent { spent }) if self.plain.contains(&line.key.1) => {
                *spent
            }
            _ => 0,
        };
        let open = self.account(line.key.1).and_then(Account::open).cloned().unwrap_or_default();
        let period = Period { amounts: self.standing_for(model, line, Sender::Adjustment, inherited), ..open };
        let possible = self.possible_periods(model, line, &self.terms(model, line, Sender::Adjustment), period);
        let refusal = |period: Option<Period>| match period {
            Some(period) => self.refusal(model, line, &period, change),
            None => Some(AccountOutcome::Refused(AdjustRefusal::FinalPeriod)),
        };
        possible.into_iter().filter_map(refusal).any(|refusal| refusal == *outcome)
    }

    /// The outcome of a change that a period cannot take.
    fn refusal(&self, model: &Model, line: &Line, period: &Period, change: AccountChange) -> Option<AccountOutcome> {
        let amounts = &period.amounts;
        let spent = amounts.used + period.drawn();
        let refusal = match change {
            // The figures must stay within what every JSON parser reads exactly.
            AccountChange::Grant(amount) => {
                let amounts = amounts.after(Entry::Grant(amount));
                let is_out = amounts.granted.unsigned_abs() > TOTAL_MAX
                    || (amount > 0 && amounts.limit.saturating_add_signed(amounts.granted) >= 1 << 53);
                return is_out.then_some(AccountOutcome::OutOfBounds);
            }
            AccountChange::Used(used) => {
                let (allowance, overflows) = (amounts.allowance(), line.partner.is_some() && !line.is_credit());
                (overflows && used > amounts.used && used > allowance)
                    .then_some(AdjustRefusal::UsedBeyondAllowance { allowance })
            }
            AccountChange::Refund(_) if line.is_credit() => Some(AdjustRefusal::RefundOfCredit),
            AccountChange::Refund(amount) if amount > spent => Some(AdjustRefusal::MoreThanSpent { spent }),
            AccountChange::Refund(amount) => {
                let returned = amounts.payments.latest(amount);
                (!self.can_return(model, &line.client(), &returned)).then_some(AdjustRefusal::CreditNotReturnable)
            }
        };
        refusal.map(AccountOutcome::Refused)
    }

    /// Only the period that was charged gets it, unless that is final.
    fn give_back(&mut self, model: &Model, given: &GivenBack) {
        let account = self.account(given.counter).filter(|account| account.book.policy == given.policy);
        let mut periods = account.into_iter().flat_map(|account| &account.periods);
        let Some(period) = periods.find(|it| it.end == u64::from(given.end_minute) * 60 && !it.is_final()) else {
            return;
        };
        let give_back = |period: &mut Period| period.amounts.record(Entry::GiveBack(given.amount));
        self.change_and_return_credit(model, given.counter, period.serial, false, give_back);
        self.assign_debt(model, given.counter);
    }

    fn forget(
        &mut self,
        model: &Model,
        policy: &PolicyName,
        outcome: &AccountOutcome,
        is_named: impl Fn(CounterId, &Account) -> bool,
    ) -> Checked {
        let mut has_forgotten = false;
        for (_, account) in self.all.extract_if(.., |id, account| account.policy == *policy && is_named(*id, account)) {
            has_forgotten |= !account.is_gone;
            self.statements.entry(policy.clone()).or_default().note_deletion(model, &account);
            self.deleted.push(account);
        }
        let books = || model.books.keys().filter(|book| model.policies[&book.policy].name == *policy);
        let is_right = match outcome {
            AccountOutcome::Forgotten(said) => *said == has_forgotten && books().next().is_some(),
            AccountOutcome::NoAccounts => !has_forgotten && books().all(|book| model.has_faded(book)),
            _ => false,
        };
        ensure(is_right, "a deletion has a wrong outcome", || format!("{outcome:?}"))
    }
}
