//! The keys that an account remembers, and the plan that they select.

use std::collections::BTreeMap;

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{Calendar, CounterId, Date};

use super::figures::Plan;
use super::{Account, Accounts};
use crate::model::Model;
use crate::model::books::Book;
use crate::model::decisions::Line;
use crate::model::precedence::{Keys, Selected, bounded, keys_of};

/// Keys up to this encoded length need no more memory.
const PREPAID_KEY_BYTES: usize = 32;

/// The keys of an account, and the revision of its policy at the request that gave them.
#[derive(Clone)]
pub struct Remembered {
    keys: Option<Keys>,
    are_lost: bool,
    revision: u64,
    since: u64,
    /// By how many keys the account is counted.
    counted_by: usize,
}

/// Under what a request reaches one account.
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct RequestTerms {
    /// What the account remembers afterwards; `None` if it is unsure.
    pub keys: Option<Keys>,
    /// Whether those replace lost keys, and do not come from a check.
    pub are_keys_guessed: bool,
    /// False if the account is unsure and the request has no keys either, or if the request is older than the keys.
    gives_keys: bool,
    /// Whether it brings new keys that the account has no room for. They are a change of keys nevertheless.
    lacks_room: bool,
    /// Whether it is a report or an adjustment that may omit a key, and finds or leaves its account unsure of its keys.
    is_guessed: bool,
    pub plan: Plan,
    pub calendar: Option<Calendar>,
    /// Whether the bounds of that calendar's present period are known. They are not if no keys select it.
    pub has_bounds: bool,
    /// That of a report or an adjustment in seconds, but no later than today.
    pub time: Option<u64>,
    /// From when the keys hold in a new account.
    pub since: u64,
    /// Whether they hold from its time on in any account, because it has named some.
    dates_keys: bool,
    /// If that time precedes the account's keys and it names others: those, and the plan that they select.
    pub older: Option<(Keys, Plan)>,
    /// Those of its keys that only overrides from its time or later have tested. `None` if it names no keys at all.
    pub past_keys: Option<Keys>,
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

impl RequestTerms {
    fn precedes(&self, model: &Model, date: u64) -> bool {
        self.time.is_some_and(|time| time < date.min(model.today()))
    }
}

/// See [`RequestTerms::older`].
fn older(
    model: &Model,
    (book, client): (&Book, &[String]),
    keys: Option<Keys>,
    present: &Keys,
) -> Option<(Keys, Plan)> {
    let keys = keys.filter(|keys| keys != present)?;
    let selected = model.select(book, client, Some(&keys))?;
    Some((keys, Plan::of(&selected.limit)))
}

impl Account {
    fn set_keys(&mut self, model: &Model, keys: Option<&Keys>) {
        if self.keys.as_ref() != keys && self.keys.iter().chain(keys).any(|keys| !keys.is_empty()) {
            self.keys_since = model.today();
        }
        self.keys = keys.cloned();
    }

    pub(super) fn selected(&self, model: &Model) -> Option<Selected> {
        model.select(&self.book, &self.client, self.keys.as_ref())
    }

    /// The plan that would decide now.
    pub(super) fn plan(&self, model: &Model) -> Plan {
        let stored = &self.newest().amounts;
        self.selected(model).map_or(stored.plan, |selected| stored.under(Plan::of(&selected.limit)))
    }

    /// The plan that would decide after each expiry of an override of its policy. One that is still in force cannot end earlier than
    /// at the latest date so far.
    fn plans_after_expiries(&self, model: &Model) -> BTreeMap<u64, Plan> {
        let plan_after = |expiry: Date| {
            let second = expiry.seconds().max(model.reached);
            let its_end = Date(Date::from_seconds(second + 1).0 - 1);
            let selected = model.select_after(&self.book, &self.client, self.keys.as_ref(), Some(its_end))?;
            Some((second, Plan::of(&selected.limit)))
        };
        let objects = model.objects_of(&model.policies[&self.book.policy]);
        objects.filter_map(|object| object.definition.expires_at).filter_map(plan_after).collect()
    }
}

impl Accounts {
    /// Gives every open period the plan that would decide now. Only an expiry can change that if it ends before the next log entry.
    pub(super) fn follow_plans(&mut self, model: &Model) {
        for account in self.all.values_mut().filter(|account| account.open().is_some()) {
            let plan = account.plan(model);
            account.newest_mut().change_plan(plan, model.today());
            account.newest_mut().plans_after_expiries = account.plans_after_expiries(model);
        }
    }

    pub(super) fn terms(&self, model: &Model, line: &Line, sender: Sender) -> RequestTerms {
        let terms = self.terms_with_room(model, line, sender);
        let lacks_room = terms.keys.as_ref().is_some_and(|keys| self.lacks_room_for(model, line.key.1, keys));
        let named = line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).map_or_default(keys_of);
        let omits_any = model.remembered_keys(&model.policies[&line.key.0]).iter().any(|key| !named.contains_key(*key));
        let is_unsure = |account: &Account| account.keys.is_none() || terms.keys.is_none();
        let may_guess = sender != Sender::Check && model.feature_level >= EVERYDAY;
        let guesses_keys = may_guess && self.has_lost_keys(model, line);
        let is_guessed = (guesses_keys && (omits_any || terms.time.is_some()))
            || (may_guess && omits_any && self.account(line.key.1).is_some_and(is_unsure));
        let keys = terms.keys.filter(|_| !lacks_room);
        RequestTerms { are_keys_guessed: guesses_keys && keys.is_some(), keys, lacks_room, is_guessed, ..terms }
    }

    /// Whether the keys that a client has sent last could not be stored.
    fn has_lost_keys(&self, model: &Model, line: &Line) -> bool {
        let account = self.account(line.key.1);
        let latest = model.book_of(line).and_then(|book| self.latest_keys(model, &book, &line.client()));
        account.is_some_and(Account::has_lost_keys)
            || latest
                .is_some_and(|latest| latest.are_lost && account.is_none_or(|it| it.keys_revision < latest.revision))
    }

    fn terms_with_room(&self, model: &Model, line: &Line, sender: Sender) -> RequestTerms {
        let time = line.charge.time().map(|time| time.seconds().min(model.today()));
        let own = RequestTerms {
            time,
            since: time.unwrap_or(model.today()),
            dates_keys: line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).is_some_and(|keys| !keys.is_empty()),
            older: None,
            past_keys: line.terms.as_ref().map(|terms| terms.past_keys.as_deref().map_or_default(keys_of)),
            keys: line.terms.as_ref().and_then(|terms| terms.keys.as_ref()).map(keys_of),
            gives_keys: line.terms.is_some(),
            lacks_room: false,
            is_guessed: false,
            are_keys_guessed: false,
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
        let is_older = account.keys.is_some() && own.precedes(model, account.keys_since);
        let mut own = RequestTerms { dates_keys: own.dates_keys && !is_older, ..own };
        let keys = if let Some(remembered) = &account.keys {
            let merged = bounded(remembered.clone().into_iter().chain(named).collect());
            if is_older {
                own.older = older(model, (&account.book, &account.client), merged, remembered);
                Some(remembered.clone())
            } else if merged.is_none() {
                return RequestTerms { keys: None, dates_keys: false, ..own };
            } else {
                merged
            }
        } else {
            // Otherwise a client that only reports would keep its stored plan for ever.
            let begins_period = sender == Sender::Report && account.open().is_none();
            (!named.is_empty() || begins_period).then_some(named)
        };
        let Some(Selected { limit, .. }) = model.select(&account.book, &account.client, keys.as_ref()) else {
            let calendar = account.newest().calendar.clone();
            let (gives_keys, has_bounds) = (keys.is_some() && !is_older, calendar == own.calendar);
            return RequestTerms { keys, gives_keys, plan: stored.plan, calendar, has_bounds, ..own };
        };
        let plan = stored.under(Plan::of(&limit));
        RequestTerms { gives_keys: keys.is_some() && !is_older, keys, plan, calendar: limit.calendar, ..own }
    }

    /// A limit that was added or renamed takes the keys that a report or an adjustment lacks from the client's other accounts.
    fn terms_of_new_account(&self, model: &Model, line: &Line, own: RequestTerms) -> RequestTerms {
        let (book, client) = (model.book_of(line).unwrap(), line.client());
        let latest = self.latest_keys(model, &book, &client).and_then(|latest| Some((latest.keys?, latest.since)));
        let Some(((remembered, since), named)) = latest.zip(own.keys.clone()) else { return own };
        let (mut keys, mut own) = (bounded(remembered.clone().into_iter().chain(named).collect()), own);
        if own.precedes(model, since) {
            own = RequestTerms {
                since,
                dates_keys: false,
                older: older(model, (&book, &client), keys, &remembered),
                ..own
            };
            keys = Some(remembered);
        } else if keys == Some(remembered) && !(own.dates_keys && own.time.is_some()) {
            own.since = since;
        }
        let Some(Selected { limit, .. }) = keys.as_ref().and_then(|keys| model.select(&book, &client, Some(keys)))
        else {
            return RequestTerms { keys, ..own };
        };
        RequestTerms { keys, plan: Plan::of(&limit), calendar: limit.calendar, ..own }
    }

    /// Whether a client lacks this account, and has sent other keys than its own latest account remembers. That may be retired, so
    /// even a request that charges nothing creates this one, if there is room.
    pub(super) fn has_new_keys(&self, model: &Model, line: &Line, sender: Sender) -> bool {
        let has_room = !model.is_memory_short || !self.listing.lacks(line.key.1);
        let book = model.book_of(line).filter(|_| line.has_accounts && has_room && self.account(line.key.1).is_none());
        book.is_some_and(|book| {
            let latest = self.latest_keys(model, &book, &line.client()).filter(|it| it.counted_by == book.keys.len());
            latest.is_some_and(|latest| {
                let keys = self.terms(model, line, sender).keys;
                latest.keys != keys || (latest.are_lost && sender == Sender::Check && keys.is_some())
            })
        })
    }

    /// What the latest request of a client has left in its accounts with other limits, retired or not.
    fn latest_keys(&self, model: &Model, book: &Book, client: &[String]) -> Option<Remembered> {
        let named = || book.keys.iter().zip(client);
        let is_of_client = |other: &Account| {
            other.book.policy == book.policy
                && other.book != *book
                && other.book.keys.iter().zip(&other.client).all(|entry| named().any(|own| own == entry))
        };
        let others = self.keys_before.iter().filter(|(id, _)| self.all.get(id).is_some_and(is_of_client));
        let mut latest = others
            .map(|(_, it)| it)
            .rev()
            .max_by_key(|it| (it.revision, it.keys.as_ref().map(Keys::len), it.counted_by, it.since))?
            .clone();
        let addresses = &model.policies[&book.policy].options.addresses;
        if let Some(keys) = &mut latest.keys {
            keys.retain(|key, _| !book.keys.contains(key) || addresses.iter().any(|address| address.key == *key));
        }
        Some(latest)
    }

    /// An account whose limit has come back gets the keys that its client has sent meanwhile.
    pub(super) fn pass_keys_on(&mut self, model: &Model, is_applied: bool) {
        self.note_keys_before(is_applied);
        let existing = self.all.iter().filter(|(id, _)| self.keys_before.contains_key(id));
        let present = existing.filter(|(_, it)| !model.books[&it.book].is_retired());
        let newer = present.filter_map(|(id, account)| {
            let latest = self.latest_keys(model, &account.book, &account.client)?;
            let is_informed = latest.keys.as_ref().is_some_and(|keys| !keys.is_empty() || account.keys.is_some());
            (latest.revision > account.keys_revision && is_informed).then_some((*id, latest))
        });
        for (id, latest) in newer.collect::<Vec<_>>() {
            let account = self.all.get_mut(&id).unwrap();
            account.set_keys(model, latest.keys.as_ref());
            account.are_keys_guessed = latest.are_lost;
            account.keys_since = account.keys_since.max(latest.since);
            account.keys_revision = latest.revision;
            self.keys_before
                .insert(id, Remembered { counted_by: account.book.keys.len(), since: account.keys_since, ..latest });
        }
    }

    fn note_keys_before(&mut self, is_applied: bool) {
        // An edit that keeps accounts for longer brings back an idle one that the sweep has not reached. Until the entry's
        // command is applied, the listed account may instead be a new one that the command creates.
        let is_back = |id: CounterId| is_applied && !self.listing.lacks(id);
        let listed = self.all.iter().filter(|(id, account)| !account.is_gone || is_back(**id));
        let remembered = |it: &Account| Remembered {
            keys: it.keys.clone(),
            are_lost: it.has_lost_keys(),
            revision: it.keys_revision,
            since: it.keys_since,
            counted_by: it.book.keys.len(),
        };
        self.keys_before = listed.map(|(id, it)| (*id, remembered(it))).collect();
    }

    /// While memory is short, an account may be unable to remember new keys that are long.
    fn lacks_room_for(&self, model: &Model, id: CounterId, keys: &Keys) -> bool {
        let encoded = |text: &String| text.len() + text.len().to_string().len() + 1;
        model.is_memory_short
            && keys.iter().map(|(key, value)| encoded(key) + encoded(value)).sum::<usize>() > PREPAID_KEY_BYTES
            && self.keys_before.get(&id).is_some_and(|before| before.keys.as_ref() != Some(keys))
            && self.listing.open(id).and_then(|open| open.terms.as_ref()).is_some_and(|terms| terms.keys.is_none())
    }

    /// Stores the keys in an account that exists, and the plan if its period is open. Returns the serial of that period.
    pub(super) fn remember(&mut self, model: &Model, id: CounterId, terms: &RequestTerms) -> Option<u64> {
        let account = self.all.get_mut(&id).filter(|account| !account.is_gone)?;
        let changed_at = terms.time.filter(|_| account.keys != terms.keys).map_or(model.today(), |time| time - 1);
        account.set_keys(model, terms.keys.as_ref());
        account.are_keys_guessed = terms.are_keys_guessed;
        account.keys_since = terms.time.filter(|_| terms.dates_keys).unwrap_or(account.keys_since);
        if terms.lacks_room {
            account.keys_since = model.today();
        }
        if terms.gives_keys {
            account.keys_revision = self.revisions[&account.book.policy];
        }
        let is_guessed = terms.is_guessed && account.depends_on_keys(model);
        let open = Some(account.newest_mut()).filter(|period| !period.has_ended)?;
        open.may_have_wrong_plan |= is_guessed;
        open.change_plan(terms.plan, changed_at);
        open.confirm_end(model);
        Some(open.serial)
    }
}
