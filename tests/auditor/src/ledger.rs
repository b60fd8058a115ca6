//! All that the customers and the seller have noted. It is cloned for a backup, and put back by a restore.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::api::Row;
use crate::calendar::{self, Date};
use crate::period::Period;
use crate::price_list::{Deal, Limit, Meter, Plan, PriceList, Terms};

/// A customer: its value of the key `org`.
pub type Org = &'static str;
pub const ORGS: [Org; 2] = ["acme", "globex"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeriodKey {
    pub org: String,
    pub name: String,
    pub end: Date,
}

impl PeriodKey {
    pub fn of(row: &Row) -> Self {
        Self { org: row.org.clone(), name: row.name.clone(), end: row.end }
    }

    pub fn names(&self, row: &Row) -> bool {
        self.org == row.org && self.name == row.name && self.end == row.end
    }
}

/// What a reservation holds of one limit.
#[derive(Clone)]
pub struct Held {
    pub meter: Meter,
    pub period: PeriodKey,
    pub entry: usize,
    pub amount: i64,
}

#[derive(Clone)]
pub struct Reservation {
    pub id: String,
    pub expires: Date,
    pub held: Vec<Held>,
}

/// A report or an adjustment with an `id`, which its sender may send again.
#[derive(Clone)]
pub struct Receipt {
    pub body: Value,
    pub sent: Date,
}

#[derive(Clone, Default)]
pub struct Customer {
    pub deal: Option<Deal>,
    /// The plan that the seller last named, for each name that the monthly limit has had.
    pub plans: BTreeMap<String, Plan>,
    /// When a request last named the plan and was charged to the present monthly limit.
    pub plan_stored: Option<Date>,
}

/// The latest change of a limit's name.
#[derive(Clone)]
pub struct Renaming {
    pub former: Limit,
    pub date: Date,
}

#[derive(Clone)]
pub struct Ledger {
    pub price_list: PriceList,
    pub customers: BTreeMap<Org, Customer>,
    pub periods: BTreeMap<PeriodKey, Period>,
    pub reservations: Vec<Reservation>,
    pub reports: Vec<Receipt>,
    pub adjustments: Vec<Receipt>,
    pub event_ids: BTreeSet<String>,
    /// Ended periods with figures whose customer was deleted.
    pub deleted: BTreeSet<PeriodKey>,
    pub renaming: Option<Renaming>,
    /// How many names the limits have had.
    pub names: usize,
    /// The latest date that the cluster has had.
    pub now: Date,
}

impl Ledger {
    pub fn new(price_list: PriceList, now: Date) -> Self {
        let mut ledger = Self {
            price_list,
            customers: ORGS.into_iter().map(|org| (org, Customer::default())).collect(),
            periods: BTreeMap::new(),
            reservations: Vec::new(),
            reports: Vec::new(),
            adjustments: Vec::new(),
            event_ids: BTreeSet::new(),
            deleted: BTreeSet::new(),
            renaming: None,
            names: 1,
            now,
        };
        ledger.follow_terms();
        ledger
    }

    pub fn customer(&mut self, org: Org) -> &mut Customer {
        self.customers.get_mut(org).unwrap()
    }

    pub fn plan(&self, org: Org) -> Plan {
        self.customers[org].plans.get(self.price_list.monthly()).copied().unwrap_or_default()
    }

    pub fn set_plan(&mut self, org: Org, plan: Plan) {
        let name = self.price_list.monthly().to_owned();
        self.customer(org).plans.insert(name, plan);
        self.follow_terms();
    }

    /// Whether the customer surely has an account that knows its plan. An idle one is deleted after a month at the
    /// earliest.
    pub fn may_omit_plan(&self, org: Org) -> bool {
        self.customers[org].plan_stored.is_some_and(|date| self.now < calendar::month_start(date, 2))
    }

    pub fn terms(&self, org: Org, meter: Meter, date: Date) -> Terms {
        self.price_list.terms(meter, self.plan(org), self.customers[org].deal, date)
    }

    pub fn open_key(&self, org: Org, limit: &Limit) -> PeriodKey {
        PeriodKey { org: org.to_owned(), name: limit.name.clone(), end: limit.meter.end(self.now) }
    }

    pub fn period(&mut self, key: &PeriodKey) -> &mut Period {
        self.periods.get_mut(key).unwrap()
    }

    /// Gives the open periods the terms in force.
    pub fn follow_terms(&mut self) {
        self.follow_terms_until(self.now);
    }

    /// Gives the open periods the terms that they have at `date`, or at their end if that is earlier.
    fn follow_terms_until(&mut self, date: Date) {
        for org in ORGS {
            for limit in &self.price_list.limits {
                let key = self.open_key(org, limit);
                let terms = self.terms(org, limit.meter, date.min(key.end - 1));
                self.periods.entry(key).or_insert_with(|| Period::new(terms)).set_terms(terms);
            }
        }
    }

    /// Lets time pass, in which deals and reservations expire and periods end.
    pub fn pass(&mut self, date: Date) {
        self.follow_terms_until(date);
        self.now = date;
        self.follow_terms();
        let percent = if self.price_list.refunds_expired { 0 } else { 100 };
        while let Some(expired) = self.reservations.iter().position(|reservation| reservation.expires < date) {
            self.settle(expired, percent);
        }
    }

    /// Ends the reservation with this index, of which `percent` were used.
    pub fn settle(&mut self, index: usize, percent: i64) {
        for held in self.reservations.remove(index).held {
            self.period(&held.period).settle(held.entry, held.amount * percent / 100);
        }
    }

    pub fn delete_customer(&mut self, org: Org) {
        let has_ended = |key: &PeriodKey, period: &Period| key.end <= self.now && !period.figures.are_zero();
        let ended = self.periods.iter().filter(|(key, period)| key.org == org && has_ended(key, period));
        self.deleted.extend(ended.map(|(key, _)| key.clone()));
        self.periods.retain(|key, _| key.org != org);
        let customer = self.customer(org);
        *customer = Customer { deal: customer.deal, ..Customer::default() };
        self.follow_terms();
    }
}
