//! The period that a report or an adjustment with a time belongs to.

use quorate_limits::{Charge, CounterId, Date, Enforcement, PlanForgotten, SpentAt};

use super::amounts::Amounts;
use super::figures::Plan;
use super::period::Period;
use super::plans::{RequestTerms, Sender};
use super::{Account, Accounts};
use crate::model::books::Book;
use crate::model::decisions::Line;
use crate::model::precedence::{Keys, bounded, keys_of};
use crate::model::{Checked, Event, Model, Violation, ensure};

impl Account {
    /// Whether a period with this end would still take late usage.
    pub(super) fn is_in_grace(&self, model: &Model, end: u64) -> bool {
        self.book.period.is_some() && model.reached.max(end) < model.books[&self.book].end_of_grace(end)
    }

    /// The period that takes a request, while the account has an open one. It has the serial 0 if it must be created. `None` if it
    /// is final, or can no longer be created.
    pub(super) fn period_for(&self, model: &Model, terms: &RequestTerms) -> Option<Period> {
        let open = self.newest();
        let Some(time) = terms.time.filter(|time| open.end > 0 && *time < open.start.min(model.today())) else {
            return Some(open.clone());
        };
        match self.periods.iter().find(|period| period.contains(time)) {
            Some(stored) => Some(stored.clone()).filter(|period| !period.is_final()),
            None => self.missing_period(model, time, terms),
        }
    }

    /// A customer pays no more because a report is late. So one with a time gets the plan of that time, or the one that it names,
    /// if that is higher than the plan of the period with this serial.
    /// Nobody is billed by a guess: while that plan is forgotten, the known ones must include the `amount`.
    pub(super) fn higher_plan(
        &self,
        model: &Model,
        serial: u64,
        line: &Line,
        amount: u64,
    ) -> Result<Option<(u64, Event)>, Violation> {
        let period = self.periods.iter().find(|period| period.serial == serial && period.end > 0);
        let Some((time, period)) = line.charge.time().map(SpentAt::seconds).zip(period) else { return Ok(None) };
        let known = if period.has_ended { &period.last_keys } else { &self.keys };
        let named = line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).filter(|keys| !keys.is_empty());
        let keys = named.and_then(|named| bounded(known.clone().into_iter().flatten().chain(keys_of(named)).collect()));
        let other = keys.filter(|keys| Some(keys) != known.as_ref());
        let is_forgotten = (other.is_some() || known.is_some()) && time < model.horizon(self.book.policy);
        let of_rules = other.as_ref().or(known.as_ref()).filter(|_| !is_forgotten).and_then(|keys| {
            let past = line.terms.iter().filter_map(|terms| terms.past_keys.as_deref()).flat_map(keys_of);
            let all = bounded(keys.clone().into_iter().chain(past).collect());
            model.limit_at(&self.book, &self.client, all.as_ref().unwrap_or(keys), time).map(|it| it.limit)
        });
        let limit_of = |keys: Keys| model.select(&self.book, &self.client, Some(&keys)).map(|it| it.limit.limit);
        // A deal that the client has today, whatever it names, says nothing about that time.
        let of_keys =
            other.and_then(limit_of).filter(|limit| Some(*limit) > limit_of(known.clone().unwrap_or_default()));
        let of_time = period.former_plans.highest_at(time, model.reached);
        let event =
            if of_rules > of_keys.max(of_time) { Event::PlanBeforeFirstRequest } else { Event::ReportUnderHigherPlan };
        let higher = of_keys.max(of_rules).max(of_time).filter(|limit| *limit > period.amounts.plan.limit);
        let is_beyond = amount > 0 && period.amounts.may_exceed(higher, amount);
        let is_guessed = is_forgotten && is_beyond && is_enforced(model, line);
        ensure(!is_guessed, "a report is billed without the plan of its time", || format!("{time}: {period:?}"))?;
        Ok(higher.zip(Some(event)))
    }

    /// The period just before the open one, if the client was idle in it.
    fn missing_period(&self, model: &Model, time: u64, terms: &RequestTerms) -> Option<Period> {
        let (open, previous, life) = (self.newest(), self.periods.iter().nth_back(1), &model.books[&self.book]);
        let is_missing = open.earlier > previous.map_or(0, |previous| previous.earlier + 1);
        let stated = || model.policies[&self.book.policy].limits.iter().find(|it| it.name == self.book.name).cloned();
        let selected = model.select(&self.book, &self.client, terms.keys.as_ref());
        let bounds = selected.map(|it| it.limit).or_else(stated)?.calendar?.bounds(Date::from_seconds(time));
        // It overlaps neither the one before, nor a time at which its limit was closed.
        let closings = life.closed_at.iter().copied().filter(|date| *date < open.start);
        let start = closings.chain(previous.map(|previous| previous.end)).fold(bounds.start, u64::max);
        let (keys, plan) = last_terms(model, (&self.book, &self.client), terms, open.start);
        let is_open = open.start <= model.reached && self.is_in_grace(model, open.start);
        (is_missing && is_open && start <= time && bounds.end >= open.start).then(|| Period {
            earlier: open.earlier - 1,
            start,
            end: open.start,
            has_ended: true,
            last_keys: keys,
            amounts: Amounts::new(plan, false, 0),
            ..Period::default()
        })
    }
}

/// The keys and the plan of a period that is created after its `end`. Its row must not depend on whether it had earlier usage.
fn last_terms(
    model: &Model,
    (book, client): (&Book, &[String]),
    terms: &RequestTerms,
    end: u64,
) -> (Option<Keys>, Plan) {
    let (keys, present) =
        terms.older.clone().map_or((terms.keys.clone(), terms.plan), |(keys, plan)| (Some(keys), plan));
    let known = keys.as_ref().zip(terms.past_keys.clone()).filter(|_| model.horizon(book.policy) < end);
    let last = known.and_then(|(keys, past)| {
        let all = bounded(keys.clone().into_iter().chain(past).collect());
        model.limit_at(book, client, all.as_ref().unwrap_or(keys), end - 1)
    });
    (keys, last.map_or(present, |limit| Plan::of(&limit)))
}

fn is_enforced(model: &Model, line: &Line) -> bool {
    model.policies[&line.key.0].enforcement == Enforcement::Enforce
}

impl Accounts {
    /// Only a report from before its policy's horizon may be refused, and only if it may exceed the plan of its period.
    pub(super) fn forgotten(&mut self, model: &Model, charges: &[Charge], refusal: PlanForgotten) -> Checked {
        let horizon = refusal.horizon.seconds();
        let lines = self.lines(model, charges);
        let is_early = |line: &&Line| {
            model.horizon(line.key.0) == horizon && line.charge.time().is_some_and(|time| time.seconds() < horizon)
        };
        let may_exceed = |line: &Line| {
            let own = lines.iter().filter(|other| other.key == line.key);
            let amount: u64 = own.map(|it| it.amount.unsigned_abs()).sum();
            let open = Period { amounts: self.standing_for(model, line, Sender::Report, 0), ..Period::default() };
            let periods = self.possible_periods(model, line, &self.terms(model, line, Sender::Report), open);
            // A refusal does not show what a new account would have taken over.
            self.plain.contains(&line.key.1) || periods.iter().flatten().any(|it| it.amounts.may_exceed(None, amount))
        };
        let has_account = |line: &Line| line.has_accounts || self.account(line.key.1).is_some();
        let billing =
            lines.iter().filter(|it| has_account(it) && it.limit.calendar.is_some() && is_enforced(model, it));
        let is_right = billing.filter(is_early).any(may_exceed);
        self.reached.extend([Event::PlanForgotten]);
        ensure(is_right, "a report is refused for its plan", || format!("{refusal:?} for {charges:?}"))
    }

    /// Like [`Account::period_for`], but it creates the period and returns its serial.
    pub(super) fn place(&mut self, model: &Model, id: CounterId, terms: &RequestTerms) -> Option<u64> {
        let account = self.all.get_mut(&id).unwrap();
        if terms.time.is_none() {
            return Some(account.newest().serial);
        }
        let period = account.period_for(model, terms)?;
        if period.serial > 0 {
            return Some(period.serial);
        }
        self.periods += 1;
        account.periods.insert(account.periods.len() - 1, Period { serial: self.periods, ..period });
        Some(self.periods)
    }

    /// The periods that a request may find, with `None` for a final one. There are several if it would begin the open period,
    /// because a refusal does not show the bounds of that. `open` is the period for the present time.
    pub(super) fn possible_periods(
        &self,
        model: &Model,
        line: &Line,
        terms: &RequestTerms,
        open: Period,
    ) -> Vec<Option<Period>> {
        let (account, today) = (self.account(line.key.1), model.today());
        let Some((time, calendar)) =
            terms.time.filter(|time| *time < today).zip(terms.calendar.as_ref().or(line.limit.calendar.as_ref()))
        else {
            return vec![Some(open)];
        };
        if let Some(account) = account.filter(|it| it.open().is_some() || it.periods.iter().any(|it| it.contains(time)))
        {
            let found = match account.periods.iter().find(|it| it.has_ended && it.contains(time)) {
                Some(ended) => Some(ended.clone()).filter(|period| !period.is_final()),
                None => account.period_for(model, terms).map(|it| if it.has_ended { it } else { open }),
            };
            return vec![found];
        }
        let name = model.book_of(line).unwrap();
        let book = &model.books[&name];
        let is_regular = (model.reached, model.leaps.len(), book.closed_at.len()) == (today, 0, 0)
            && terms.calendar.is_some()
            && account.map_or(!self.plain.contains(&line.key.1), |it| it.newest().calendar == terms.calendar);
        let [then, present] = [time, today].map(|date| calendar.bounds(Date::from_seconds(date)));
        let (is_present, is_previous) =
            (then == present, then.end == present.start && today < book.end_of_grace(then.end));
        let (_, plan) = last_terms(model, (&name, &line.client()), terms, then.end);
        let previous = Period { amounts: Amounts::new(plan, false, 0), ..Period::default() };
        let all = [(is_present, Some(open)), (is_previous, Some(previous)), (!is_present && !is_previous, None)];
        all.into_iter().filter(|(applies, _)| *applies || !is_regular).map(|(_, period)| period).collect()
    }
}
