//! What a denied request changes: nothing, unless it cuts a client off, changes its keys or plan, or finds a running counter.

use quorate_limits::LimitState;

use super::events::Due;
use super::plans::Sender;
use super::states::{Stated, needed};
use super::{Accounts, thresholds};
use crate::model::decisions::Line;
use crate::model::{Checked, Model, ensure};

impl Accounts {
    /// `counters` are those that are accounts or would be, each with its lines. Balances of overflows come first.
    pub(super) fn denied(
        &mut self,
        model: &Model,
        mut counters: Vec<Vec<(&Line, &LimitState)>>,
        is_partial: bool,
    ) -> Checked {
        counters.retain(|own| own.iter().any(|(line, _)| line.wants_service()));
        let running = counters.iter().filter(|own| self.is_adopted(model, own)).map(|own| own[0].0);
        let running: Vec<&Line> = running.collect();
        let is_cut_off = |accounts: &Self, own: &Stated<'_>| accounts.is_cut_off(model, own, &counters, is_partial);
        let has_event = |own: &Stated<'_>| is_cut_off(self, own) && self.is_denial_due(model, own[0].0);
        let writes =
            !running.is_empty() || counters.iter().any(|own| self.changes_terms(model, own[0].0) || has_event(own));
        if let Some(said) = self.denial_is_said_to_write.take() {
            // A node that denies by itself must miss nothing. A full share may have refused an account.
            let is_right = said == writes || (said && model.is_memory_short);
            ensure(is_right, "a node is wrong about whether a denial needs the log", || {
                format!("{said}, not {writes}")
            })?;
        }
        for own in counters.iter().filter(|_| writes) {
            let (line, state) = own[0];
            let (id, terms) = (line.key.1, self.terms(model, line, Sender::Check));
            if line.has_accounts && running.iter().any(|other| other.client_is(line)) {
                self.create(model, own, &terms, self.inherited(id, state, None))?;
            }
            let Some(serial) = self.remember(model, id, &terms) else { continue };
            let is_cut_off = is_cut_off(self, own);
            let period = self.all.get_mut(&id).unwrap().newest_mut();
            period.marks.follow_plan(&period.amounts);
            let is_due = is_cut_off && period.marks.announce_denial(&period.amounts, thresholds(model, line.key.0));
            // The balance of an overflow comes first, and its event counts for both.
            if is_due && self.due.iter().all(|due| Some(due.counter) != line.partner) {
                self.due.push(Due { counter: id, serial, threshold: 100, is_denied: true });
            }
        }
        Ok(())
    }

    /// Whether a counter gets its account now, because it has hits from before its policy had accounts, or its client has new keys.
    fn is_adopted(&self, model: &Model, own: &Stated<'_>) -> bool {
        let (line, state) = own[0];
        let id = line.key.1;
        let has_room = !model.is_memory_short || !self.listing.lacks(id);
        let is_running = line.has_accounts && self.account(id).is_none() && self.inherited(id, state, None) > 0;
        let mut served = own.iter().filter(|(line, _)| line.wants_service());
        has_room && (is_running || served.any(|(line, _)| self.has_new_keys(model, line, Sender::Check)))
    }

    fn changes_terms(&self, model: &Model, line: &Line) -> bool {
        let terms = self.terms(model, line, Sender::Check);
        // An account whose period has ended stores only the keys.
        self.account(line.key.1).is_some_and(|it| {
            it.keys != terms.keys || it.are_keys_guessed || (it.open().is_some() && it.plan(model) != terms.plan)
        })
    }

    /// Whether the denial cuts the client off by this account. A balance that never had credit is no part of its overflow here.
    fn is_cut_off(&self, model: &Model, own: &Stated<'_>, all: &[Vec<(&Line, &LimitState)>], is_partial: bool) -> bool {
        let Some(needed) = lacking(model, own, is_partial) else { return false };
        let room = |first: (&Line, &LimitState)| {
            let amounts = self.standing_of(model, first);
            let had_credit = self.account(first.0.key.1).is_some() && amounts.limit.cast_signed() + amounts.granted > 0;
            (had_credit || !first.0.is_credit()).then(|| amounts.room())
        };
        let partner = all.iter().find(|other| Some(other[0].0.key.1) == own[0].0.partner).and_then(|it| room(it[0]));
        room(own[0]).is_some_and(|room| room.with(partner.unwrap_or_default()).cuts_off(needed))
    }

    /// Whether the account of a line has yet to announce that.
    fn is_denial_due(&self, model: &Model, line: &Line) -> bool {
        let Some(open) = self.account(line.key.1).and_then(|account| account.open()) else { return false };
        let (mut amounts, mut marks) = (open.amounts.clone(), open.marks);
        amounts.follow(self.terms(model, line, Sender::Check).plan);
        marks.follow_plan(&amounts);
        marks.announce_denial(&amounts, thresholds(model, line.key.0))
    }
}

/// What a request needed of an account that has denied it; `None` if this one has not.
fn lacking(model: &Model, own: &Stated<'_>, is_partial: bool) -> Option<u64> {
    let exceeded = (0..own.len()).filter(|at| own[*at].1.exceeded && own[*at].0.is_enforced);
    exceeded.map(|at| needed(model, &own[..=at], is_partial)).max()
}
