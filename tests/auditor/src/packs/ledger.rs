//! What customers have bought and were served, and what they were promised about late usage. It is cloned for a backup, and put
//! back by a restore.

use std::collections::BTreeMap;

use serde_json::Value;

use super::month::Month;
use super::offer::{MONTHLY_NAMES, Name, Offer, PLANS, Plan};
use crate::calendar::{DAY, Date, NEVER};
use crate::ledger::{ORGS, Org};

/// Names a month, or with the end [`NEVER`] a balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowKey {
    pub org: Org,
    pub end: Date,
    pub name: Name,
}

/// An allowance of one customer, which beats its plan.
#[derive(Clone, Copy, Debug)]
pub struct OwnAllowance {
    pub limit: i64,
    pub expires: Date,
}

#[derive(Clone)]
pub struct Customer {
    /// Each with its first date, the oldest first.
    pub plans: Vec<(Date, Plan)>,
    pub deal: Option<OwnAllowance>,
    /// All values of `deal`, like `plans`.
    pub deals: Vec<(Date, Option<OwnAllowance>)>,
    /// For each balance, all packs less chargebacks.
    pub packs: BTreeMap<Name, i64>,
    /// It was served something, or has had an adjustment.
    pub is_established: bool,
    /// When its last reservation ended, it would have lost its plan with its account.
    pub needs_account: bool,
}

impl Customer {
    pub fn plan_at(&self, date: Date) -> Plan {
        self.plans.iter().rfind(|(since, _)| *since <= date).unwrap().1
    }

    /// What a request with this plan gets at this date.
    pub fn allowance_of(&self, plan: Plan, date: Date) -> i64 {
        self.deal.filter(|deal| date < deal.expires).map_or(plan.allowance, |deal| deal.limit)
    }

    pub fn allowance_at(&self, date: Date) -> i64 {
        self.allowance_of(self.plan_at(date), date)
    }
}

#[derive(Clone)]
pub struct Reservation {
    pub id: String,
    pub month: RowKey,
    pub amount: i64,
    pub expires: Date,
}

/// A report with an id that has counted.
#[derive(Clone)]
pub struct SentReport {
    pub body: Value,
    pub time: Option<Date>,
    /// Its id is known before this date.
    pub known_until: Date,
}

/// What the offer last said about a name of the monthly limit.
#[derive(Clone, Default)]
pub struct Promises {
    grace: i64,
    /// The balance to which it overflows.
    pub balance: Name,
    /// For the end of each month that has passed, the end of its grace.
    closings: BTreeMap<Date, Date>,
}

#[derive(Clone)]
pub struct Ledger {
    pub offer: Offer,
    /// The names of the monthly limit, each with its first date.
    names: Vec<(Date, Name)>,
    pub now: Date,
    /// The bounds of the present month.
    pub month_start: Date,
    pub month_end: Date,
    pub customers: BTreeMap<Org, Customer>,
    /// Those that have had a request.
    pub months: BTreeMap<RowKey, Month>,
    pub promises: BTreeMap<Name, Promises>,
    /// A statement may wait until then for a grace that the policy no longer has.
    pub former_grace_until: Date,
    pub reservations: Vec<Reservation>,
    pub reports: Vec<SentReport>,
    /// With the date at which it took effect.
    pub last_adjustment: Option<(Value, Date)>,
    /// The months that end by this date were in a statement that had nothing pending.
    pub invoiced_until: Date,
}

impl Ledger {
    pub fn new(offer: Offer, now: Date) -> Self {
        let plans = vec![(Date::MIN, PLANS[0])];
        let customer = Customer {
            plans,
            deal: None,
            deals: Vec::new(),
            packs: BTreeMap::new(),
            is_established: false,
            needs_account: false,
        };
        let month_start = offer.cycle.month_start(now, 0);
        let closings = BTreeMap::from([(month_start, month_start + offer.grace)]);
        Self {
            now,
            names: vec![(now, offer.monthly)],
            month_start,
            month_end: offer.cycle.month_end(now),
            customers: ORGS.into_iter().map(|org| (org, customer.clone())).collect(),
            months: BTreeMap::new(),
            promises: BTreeMap::from([(
                offer.monthly,
                Promises { grace: offer.grace, balance: offer.packs, closings },
            )]),
            former_grace_until: 0,
            reservations: Vec::new(),
            reports: Vec::new(),
            last_adjustment: None,
            invoiced_until: offer.cycle.month_start(now, -1),
            offer,
        }
    }

    pub fn customer(&mut self, org: Org) -> &mut Customer {
        self.customers.get_mut(org).unwrap()
    }

    /// The month that contains a time. The future counts as now.
    pub fn month_key(&self, org: Org, time: Option<Date>) -> RowKey {
        let earlier = time.filter(|time| *time < self.month_start);
        let end = earlier.map_or(self.month_end, |time| self.offer.cycle.month_end(time));
        RowKey { org, end, name: self.offer.monthly }
    }

    pub fn balance_key(&self, org: Org) -> RowKey {
        RowKey { org, end: NEVER, name: self.offer.packs }
    }

    /// The month of a new request. That also begins the open month.
    pub fn book(&mut self, key: RowKey) -> &mut Month {
        self.months.entry(RowKey { end: self.month_end, ..key }).or_default();
        self.note_plan(key.org, self.now);
        self.months.entry(key).or_default()
    }

    /// The allowance that a request with this plan would have got at an earlier time. `None` if the limit had another name then,
    /// or if that is more than 40 days ago.
    pub fn allowance_then(&self, month: RowKey, plan: Plan, time: Date) -> Option<i64> {
        let (_, name) = self.names.iter().rfind(|(since, _)| *since <= time)?;
        let deal =
            self.customers[month.org].deals.iter().rfind(|(since, _)| *since <= time).and_then(|(_, deal)| *deal);
        let allowance = deal.filter(|deal| time < deal.expires).map_or(plan.allowance, |deal| deal.limit);
        (*name == month.name && (self.now - 40 * DAY..=self.now).contains(&time)).then_some(allowance)
    }

    /// Credit pays for the oldest use first, so a balance's debt goes to the months that drew last. A month that was final keeps
    /// its part.
    pub fn divide_debt(&mut self, balance: RowKey, mut debt: i64, is_final: impl Fn(RowKey) -> bool) {
        let drawing = (balance.name == self.offer.packs).then_some(self.month_key(balance.org, None));
        let mut months: Vec<_> = self.months.iter_mut().filter(|(key, _)| key.org == balance.org).collect();
        months.sort_by_key(|(key, _)| (Some(**key) == drawing, key.end, key.name != MONTHLY_NAMES[0]));
        for (key, month) in months.into_iter().rev() {
            if !is_final(*key) || month.was_open_at_settlement {
                month.overdrawn.insert(balance.name, debt.min(month.paid_by(balance.name)));
            }
            debt = (debt - month.overdrawn.get(balance.name).unwrap_or(&0)).max(0);
        }
    }

    /// Must follow whatever may change a customer's allowance.
    pub fn note_plan(&mut self, org: Org, date: Date) {
        let key = self.month_key(org, None);
        if let Some(month) = self.months.get_mut(&key) {
            month.note_plan(date, self.customers[org].allowance_at(date));
        }
    }

    /// The starting credit and all packs, less chargebacks.
    pub fn bought(&self, balance: RowKey) -> i64 {
        self.offer.starting_credit + self.customers[balance.org].packs.get(balance.name).unwrap_or(&0)
    }

    pub fn paid_by(&self, balance: RowKey) -> i64 {
        let months = self.months.iter().filter(|(key, _)| key.org == balance.org);
        months.map(|(_, month)| month.paid_by(balance.name)).sum()
    }

    pub fn reserved(&self, month: RowKey) -> i64 {
        self.reservations.iter().filter(|held| held.month == month).map(|held| held.amount).sum()
    }

    pub fn reserved_by(&self, org: Org) -> i64 {
        self.reservations.iter().filter(|held| held.month.org == org).map(|held| held.amount).sum()
    }

    /// When the grace of an ended month is over. A limit has none for the months before it got its name.
    pub fn closing(&self, name: Name, end: Date) -> Date {
        self.promises[name].closings.get(&end).copied().unwrap_or(end)
    }

    pub fn is_final(&self, month: RowKey) -> bool {
        self.closing(month.name, month.end) <= self.now && self.reserved(month) == 0
    }

    /// Whether a report with an id and this time could be one whose id need no longer be known.
    pub fn may_be_too_old(&self, time: Date) -> bool {
        self.reports.iter().any(|sent| sent.known_until <= self.now && sent.time >= Some(time))
    }

    pub fn note_report(&mut self, body: Value, time: Option<Date>) {
        let known_until = time.unwrap_or(0).max(self.now) + DAY + self.offer.grace;
        self.reports.push(SentReport { body, time, known_until });
    }

    /// Must follow an edit of the offer.
    pub fn follow_offer(&mut self) {
        self.names.push((self.now, self.offer.monthly));
        let promises = self.promises.entry(self.offer.monthly).or_default();
        if promises.grace != self.offer.grace {
            self.former_grace_until = self.former_grace_until.max(self.now + promises.grace);
        }
        promises.grace = self.offer.grace;
        promises.balance = self.offer.packs;
        for org in ORGS {
            self.note_plan(org, self.now);
        }
    }

    /// Ends the reservation with this index at `date`. It has used `amount`.
    pub fn settle(&mut self, index: usize, amount: i64, date: Date) {
        for key in self.months.keys().copied().filter(|key| !self.is_final(*key)).collect::<Vec<_>>() {
            self.months.get_mut(&key).unwrap().was_open_at_settlement = true;
        }
        let held = self.reservations.remove(index);
        let customer = self.customer(held.month.org);
        customer.is_established |= amount > 0;
        customer.needs_account =
            customer.plan_at(date) != PLANS[0] && customer.deal.is_none_or(|deal| deal.expires <= date);
        self.months.get_mut(&held.month).unwrap().serve(amount);
    }

    /// Makes a customer a new one.
    pub fn forget(&mut self, org: Org) {
        self.months.retain(|key, _| key.org != org);
        let plan = self.customers[org].plan_at(self.now);
        self.customer(org).plans = vec![(Date::MIN, plan)];
    }

    /// Lets time pass, in which trials and reservations expire and months end. No cluster runs before `running_from`,
    /// but trials end on time all the same.
    pub fn pass(&mut self, running_from: Date, date: Date) {
        for org in ORGS {
            let expiry = self.customers[org].deal.map_or(NEVER, |deal| deal.expires);
            if self.now < expiry && expiry <= date {
                self.note_plan(org, expiry);
            }
        }
        while self.month_end <= date {
            for promises in self.promises.values_mut() {
                promises.closings.insert(self.month_end, self.month_end + promises.grace);
            }
            self.month_start = self.month_end;
            self.month_end = self.offer.cycle.month_end(self.month_end);
        }
        self.now = date;
        let due = |(_, held): &(usize, &Reservation)| held.expires <= date;
        while let Some((index, held)) = self.reservations.iter().enumerate().filter(due).min_by_key(|it| it.1.expires) {
            self.settle(
                index,
                if self.offer.refunds_expired { 0 } else { held.amount },
                held.expires.max(running_from),
            );
        }
    }
}
