//! A report or an adjustment may lack the keys that select its client's calendar. Only the account knows them, and only the node
//! that matches the request may look up a time zone. So before such a request begins a period, apply asks that node for the bounds.
//! It does the same before it creates the ended period of a request's `time`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::date::{Date, SpentAt};
use crate::log::command::{Charge, CounterId};
use crate::policy::calendar::{Bounds, Calendar};

/// The calendars that the keys of some accounts select, where the request's own keys select another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherCalendars {
    /// The date whose periods are needed.
    pub date: Date,
    pub by_account: BTreeMap<CounterId, Calendar>,
}

impl OtherCalendars {
    /// Adds what a later outcome asks for.
    pub fn merge(&mut self, later: &Self) {
        self.date = later.date;
        self.by_account.extend(later.by_account.clone());
    }

    /// Gives a charge the periods that its accounts need. It keeps those that it has of other calendars.
    pub fn resolve(&self, charge: &mut Charge) {
        for calendar in charge.counters.iter().filter_map(|id| self.by_account.get(id)) {
            if let Some(terms) = charge.resolved.spending.as_mut().and_then(|it| Arc::make_mut(it).terms.as_mut()) {
                let others = terms.other_periods.iter().filter(|(other, _)| other != calendar).cloned();
                let dates = [self.date].into_iter().chain(terms.time.map(SpentAt::date).filter(|it| *it < self.date));
                terms.other_periods = others.chain(dates.map(|it| (calendar.clone(), calendar.bounds(it)))).collect();
            }
        }
    }
}

impl Charge {
    /// The period of another calendar than its own that contains this date, if it has brought that.
    pub(crate) fn other_period(&self, calendar: &Calendar, date: Date) -> Option<Bounds> {
        let mut periods = self.terms()?.other_periods.iter();
        periods.find(|(other, bounds)| other == calendar && bounds.contains(date)).map(|(_, bounds)| *bounds)
    }
}

#[cfg(any(test, feature = "testing"))]
impl crate::Command {
    /// The command that a node sends next, if this outcome asks for other calendars.
    pub fn with_other_calendars(&self, outcome: &crate::Outcome) -> Option<Self> {
        use crate::{AccountCommand, Outcome, ReservationCommand};

        let (Outcome::OtherCalendars(calendars), mut again) = (outcome, self.clone()) else { return None };
        let charges = match &mut again {
            Self::Decide { charges, .. } => &mut charges[..],
            Self::Reservation(
                ReservationCommand::Attempt(it)
                | ReservationCommand::WaitingAttempt(it)
                | ReservationCommand::Report(it)
                | ReservationCommand::AttemptWithNonce(it, ..),
            ) => &mut it.charges[..],
            Self::Account(AccountCommand::Adjust(it) | AccountCommand::AdjustWithNote(it, _)) => {
                std::slice::from_mut(&mut it.charge)
            }
            _ => return None,
        };
        for charge in charges {
            calendars.resolve(charge);
        }
        Some(again)
    }
}
