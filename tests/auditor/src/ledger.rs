//! All that the customers and the seller have noted. It is cloned for a backup, and put back by a restore.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::api::Row;
use crate::calendar::{self, Cycle, DAY, Date, HOUR};
use crate::period::{Figures, Period};
use crate::price_list::{Contract, Deal, Limit, Meter, Plan, PriceList};
use crate::schedule::{Predecessor, Schedule, ZONES_APART};
use crate::sentences::{Findings, Sentence};

/// A customer: its value of the key `org`.
pub type Org = &'static str;
pub const ORGS: [Org; 2] = ["acme", "globex"];

/// An index into [`Ledger::pages`].
pub type PageNumber = usize;

/// How a row names its period.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeriodKey {
    pub org: Org,
    pub name: String,
    pub end: Date,
}

impl PeriodKey {
    pub fn names(&self, row: &Row) -> bool {
        self.end == row.end && self.is_of(&row.org, &row.name)
    }

    pub fn is_of(&self, org: &str, name: &str) -> bool {
        self.org == org && self.name == name
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Open, and nobody relies on its end yet: it is unused, or the date has just been set back.
    Planned,
    Running,
    Ended,
    /// Its customer was deleted, or has never used anything.
    Deleted,
}

/// One period of one limit of one customer.
#[derive(Clone)]
pub struct Page {
    pub key: PeriodKey,
    pub meter: Meter,
    pub stage: Stage,
    pub period: Period,
    /// Those that were in force while it was open, the present one last.
    cycles: Vec<Cycle>,
    /// The one that its end follows.
    ending_cycle: Cycle,
    /// By how much its end may be off. No request has carried the right one, so the node had to estimate it.
    slack: i64,
    /// Its end before the date was last set back.
    former_end: Option<Date>,
    /// The end that the list last showed while it was unused.
    forecast: Option<Date>,
}

/// What a reservation holds of one limit.
#[derive(Clone)]
pub struct Held {
    pub page: PageNumber,
    pub entry: usize,
    pub amount: i64,
}

#[derive(Clone)]
pub struct Reservation {
    pub id: String,
    pub expires: Date,
    pub held: Vec<Held>,
    /// The periods that its settlement can change, which includes those of units that it has not reserved.
    pub made_in: Vec<PageNumber>,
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
    /// The plan that the seller last named.
    pub plan: Plan,
    /// Until when the customer surely has an account that knows `plan`.
    pub plan_known_until: Option<Date>,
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
    /// In the order in which they began.
    pub pages: Vec<Page>,
    /// The pages that have not ended, also those of retired limits.
    pub open: Vec<PageNumber>,
    /// The forecasts that the date has passed. The node may have stored these periods, although they were unused.
    passed_forecasts: Vec<PeriodKey>,
    pub reservations: Vec<Reservation>,
    /// The pages of the reservations that have ended since the accounts were last listed.
    just_settled: Vec<PageNumber>,
    pub reports: Vec<Receipt>,
    pub adjustments: Vec<Receipt>,
    pub event_ids: BTreeSet<String>,
    /// Periods with something to invoice whose customer was deleted.
    pub deleted: BTreeSet<PeriodKey>,
    pub renaming: Option<Renaming>,
    /// How many names the limits have had.
    pub names: usize,
    /// The cluster's date. It ignores a step back of less than a day.
    pub now: Date,
    /// The latest date that the cluster has had.
    pub latest: Date,
}

impl Ledger {
    pub fn new(price_list: PriceList, now: Date) -> Self {
        let mut ledger = Self {
            price_list,
            customers: ORGS.into_iter().map(|org| (org, Customer::default())).collect(),
            pages: Vec::new(),
            open: Vec::new(),
            passed_forecasts: Vec::new(),
            reservations: Vec::new(),
            just_settled: Vec::new(),
            reports: Vec::new(),
            adjustments: Vec::new(),
            event_ids: BTreeSet::new(),
            deleted: BTreeSet::new(),
            renaming: None,
            names: 1,
            now,
            latest: now,
        };
        ledger.follow_terms();
        ledger
    }

    pub fn customer(&mut self, org: Org) -> &mut Customer {
        self.customers.get_mut(org).unwrap()
    }

    pub fn plan(&self, org: Org) -> Plan {
        self.customers[org].plan
    }

    pub fn set_plan(&mut self, org: Org, plan: Plan) {
        if std::mem::replace(&mut self.customer(org).plan, plan) != plan {
            self.follow_terms();
        }
    }

    /// Whether the policy leaves the customer's requests on this plan alone.
    pub fn is_exempt(&self, org: Org, plan: Plan) -> bool {
        self.price_list.contract(Meter::Monthly, plan, self.customers[org].deal, self.now).is_none()
    }

    pub fn find_open(&self, org: &str, name: &str) -> Option<PageNumber> {
        self.open.iter().copied().find(|&page| self.pages[page].key.is_of(org, name))
    }

    pub fn find(&self, row: &Row) -> Option<PageNumber> {
        self.pages.iter().rposition(|page| page.key.names(row) && page.stage != Stage::Deleted)
    }

    /// The period of an event, which may have the forecast end of an unused one.
    pub fn find_announced(&self, row: &Row) -> Option<PageNumber> {
        let unused = self.find_open(&row.org, &row.name).filter(|&page| !self.pages[page].period.is_used);
        self.find(row).or(unused)
    }

    /// The open page of the limit that has this meter now.
    pub fn open_page(&self, org: Org, meter: Meter) -> PageNumber {
        self.find_open(org, &self.price_list.limit(meter).unwrap().name).unwrap()
    }

    pub fn open_pages(&self) -> impl Iterator<Item = &Page> {
        self.open.iter().map(|&page| &self.pages[page])
    }

    pub fn period(&mut self, page: PageNumber) -> &mut Period {
        &mut self.pages[page].period
    }

    /// Gives the open periods the terms in force, and opens those that are missing.
    pub fn follow_terms(&mut self) {
        for org in ORGS {
            for index in 0..self.price_list.limits.len() {
                let Limit { meter, ref name } = self.price_list.limits[index];
                let contract = self.contract(org, meter, self.now);
                match (self.find_open(org, name), contract) {
                    (None, _) => self.open_period(org, meter, contract),
                    (Some(page), Some(contract)) => self.follow_contract(page, contract),
                    (Some(_), None) => {}
                }
            }
        }
    }

    fn contract(&self, org: Org, meter: Meter, date: Date) -> Option<Contract> {
        let Customer { plan, deal, .. } = self.customers[org];
        self.price_list.contract(meter, plan, deal, date)
    }

    fn open_period(&mut self, org: Org, meter: Meter, contract: Option<Contract>) {
        let Contract { terms, cycle } = contract.unwrap_or(self.price_list.standard(meter));
        let key = PeriodKey { org, name: self.price_list.limit(meter).unwrap().name.clone(), end: 0 };
        let previous = self.pages.iter().rfind(|page| page.key.is_of(org, &key.name));
        // An unused one may have kept the end with which it began, and still be open.
        let unused = previous.filter(|page| !page.period.is_used);
        let mut cycles: Vec<_> = unused.iter().flat_map(|page| page.cycles.iter().rev().take(2)).copied().collect();
        cycles.push(cycle);
        self.open.push(self.pages.len());
        self.pages.push(Page {
            key,
            meter,
            stage: Stage::Planned,
            period: Period::new(terms),
            cycles,
            ending_cycle: cycle,
            slack: 0,
            former_end: None,
            forecast: None,
        });
        self.plan_end(self.pages.len() - 1);
    }

    fn follow_contract(&mut self, number: PageNumber, contract: Contract) {
        let page = &mut self.pages[number];
        page.period.set_terms(contract.terms);
        if page.cycles.last() != Some(&contract.cycle) {
            page.cycles.push(contract.cycle);
            self.plan_end(number);
        }
    }

    /// An unused period follows the present billing day.
    fn plan_end(&mut self, number: PageNumber) {
        if !self.pages[number].period.is_used {
            let schedule = self.schedule(number);
            let page = &mut self.pages[number];
            page.ending_cycle = *page.cycles.last().unwrap();
            page.key.end = schedule.planned_end(page.ending_cycle);
        }
    }

    fn schedule(&self, number: PageNumber) -> Schedule {
        let Page { ref key, meter, .. } = self.pages[number];
        let is_recent = |page: &&Page| page.key.end > self.now - 2 * DAY && page.stage == Stage::Ended;
        let earlier = self.pages.iter().filter(is_recent).filter(|page| page.key.is_of(key.org, &key.name));
        let predecessor = |page: &Page| Predecessor {
            end: page.key.end,
            starts_on: page.ending_cycle.starts_on,
            is_used: page.period.is_used && !page.period.is_unnamed,
        };
        let forecasts =
            self.passed_forecasts.iter().filter(|it| it.end > self.now - 2 * DAY && it.is_of(key.org, &key.name));
        let unused = forecasts.map(|it| Predecessor { end: it.end, starts_on: 0, is_used: false });
        Schedule { meter, now: self.now, predecessors: earlier.map(predecessor).chain(unused).collect() }
    }

    /// Notes an adjustment. An exempt customer has no billing day of its own, and may keep a former one.
    pub fn expect_estimate_if_exempt(&mut self, org: Org) {
        let number = self.open_page(org, Meter::Monthly);
        if !self.pages[number].period.is_used && self.is_exempt(org, self.plan(org)) {
            let own = self.pages.iter().filter(|page| page.key.org == org).flat_map(|page| page.cycles.clone());
            let former: BTreeSet<_> = own.chain([self.price_list.cycle]).collect();
            self.pages[number].cycles.splice(..0, former);
            self.pages[number].slack = ZONES_APART;
        }
    }

    /// Notes that the date was set back. Requests then cannot carry the ends of periods that begin later.
    pub fn expect_estimates(&mut self) {
        for &number in &self.open {
            let page = &mut self.pages[number];
            page.slack = if page.meter == Meter::Monthly { ZONES_APART } else { HOUR };
        }
    }

    /// Checks the end that the list shows for an open period, and adopts it. An unused one is only a forecast.
    pub fn see_end(&mut self, number: PageNumber, row: &Row, findings: &mut Findings) {
        let page = &self.pages[number];
        let planned = page.key.end;
        if page.meter == Meter::Credit || (page.stage == Stage::Running && row.end == planned) {
            return;
        }
        let schedule = self.schedule(number);
        let may_be_joined = page.period.is_used && page.cycles.iter().any(|&cycle| schedule.may_join(cycle));
        let slack = if may_be_joined { schedule.sliver() } else { page.slack };
        let is_near = |end: Date| (row.end - end).abs() <= slack;
        let cycle = if !page.period.is_used || is_near(planned) {
            (self.now < row.end && !schedule.is_too_late(row.end)).then_some(page.ending_cycle)
        } else {
            let cycles = page.cycles.iter().copied().filter(|_| page.stage == Stage::Planned);
            cycles.rev().find(|&cycle| schedule.possible_ends(cycle, page.slack > 0).into_iter().any(is_near))
        };
        findings.require(Sentence::BillingDayIsKept, cycle.is_some(), || {
            format!("{row} until {}, but the ledger has {}", row.json["end"], calendar::format(planned))
        });
        let page = &mut self.pages[number];
        page.forecast = (!page.period.is_used).then_some(row.end);
        if page.period.is_used {
            (page.key.end, page.stage, page.slack) = (row.end, Stage::Running, slack);
            page.ending_cycle = cycle.unwrap_or(page.ending_cycle);
        }
    }

    /// Lets time pass, in which deals and reservations expire and periods end.
    pub fn pass(&mut self, date: Date) {
        for number in std::mem::take(&mut self.open) {
            let Page { ref key, meter, forecast, .. } = self.pages[number];
            self.passed_forecasts
                .extend(forecast.filter(|&end| end <= date).map(|end| PeriodKey { end, ..key.clone() }));
            if date < key.end {
                self.open.push(number);
                continue;
            }
            let last = self.contract(key.org, meter, key.end - 1).filter(|_| self.price_list.has(&key.name));
            if let Some(contract) = last {
                self.period(number).set_terms(contract.terms);
            }
            self.pages[number].stage = Stage::Ended;
        }
        (self.now, self.latest) = (date, self.latest.max(date));
        for customer in self.customers.values_mut() {
            customer.plan_known_until.take_if(|until| *until <= date);
            if let Some(deal) = &mut customer.deal {
                deal.has_expired |= deal.expires <= date;
            }
        }
        self.follow_terms();
        let percent = if self.price_list.refunds_expired { 0 } else { 100 };
        while let Some(expired) = self.reservations.iter().position(|reservation| reservation.expires < date) {
            self.settle(expired, percent);
        }
    }

    /// Changes the date while no time passes. A step back must be longer than a day. `shown` is listed afterwards, open or ended.
    pub fn leap(&mut self, date: Date, shown: &[Row]) {
        let step = date - self.now;
        let expiries = self.reservations.iter_mut().map(|reservation| &mut reservation.expires);
        let receipts = self.reports.iter_mut().chain(&mut self.adjustments).map(|receipt| &mut receipt.sent);
        for moment in expiries.chain(receipts).chain(self.renaming.as_mut().map(|renaming| &mut renaming.date)) {
            *moment += step;
        }
        if step > 0 {
            self.follow_returns(shown);
            return self.pass(date);
        }
        self.expect_estimates();
        self.now = date;
        for number in self.open.clone() {
            let page = &mut self.pages[number];
            (page.stage, page.former_end) = (Stage::Planned, Some(page.key.end));
            self.plan_end(number);
        }
        // A period that moves back becomes idle sooner.
        self.know_plans_until(date + 27 * DAY);
    }

    /// A period that has moved back may return when the date jumps forward. `shown` is listed afterwards, open or ended.
    pub fn follow_returns(&mut self, shown: &[Row]) {
        for &number in &self.open {
            let Page { key, period, former_end, .. } = &mut self.pages[number];
            if shown.iter().any(|row| key.names(row)) {
                continue;
            }
            let has_returned = |row: &&Row| Some(row.end) == *former_end && Figures::of(row) == period.figures;
            if let Some(row) = shown.iter().filter(has_returned).find(|row| key.is_of(&row.org, &row.name)) {
                key.end = row.end;
            }
        }
    }

    /// Says that the accounts that know the customers' plans may be gone at `date`.
    pub fn know_plans_until(&mut self, date: Date) {
        for customer in self.customers.values_mut() {
            customer.plan_known_until = customer.plan_known_until.map(|until| until.min(date));
        }
    }

    /// Ends the reservation with this index, of which `percent` were used.
    pub fn settle(&mut self, index: usize, percent: i64) {
        let reservation = self.reservations.remove(index);
        self.just_settled.extend(reservation.made_in);
        for held in reservation.held {
            self.period(held.page).settle(held.entry, held.amount * percent / 100);
        }
    }

    /// A customer whose reservations have cost nothing, and that is no longer `shown`, begins anew.
    pub fn forget_unused(&mut self, shown: &[Row]) {
        let settled = std::mem::take(&mut self.just_settled);
        for org in ORGS {
            let is_own = |page: &PageNumber| self.pages[*page].key.org == org;
            if !settled.iter().any(is_own) || shown.iter().any(|row| row.org == org) {
                continue;
            }
            let pages: Vec<_> = settled.iter().chain(&self.open).copied().filter(is_own).collect();
            if pages.iter().all(|&page| self.pages[page].period.figures.are_zero()) {
                for &page in &pages {
                    self.pages[page].stage = Stage::Deleted;
                }
                self.open.retain(|page| !pages.contains(page));
                self.customer(org).plan_known_until = None;
                self.follow_terms();
            }
        }
    }

    pub fn delete_customer(&mut self, org: Org) {
        for page in self.pages.iter_mut().filter(|page| page.key.org == org) {
            let figures = page.period.figures;
            if page.stage != Stage::Deleted && (figures.used > 0 || (page.stage == Stage::Ended && !figures.are_zero()))
            {
                self.deleted.insert(page.key.clone());
            }
            page.stage = Stage::Deleted;
        }
        self.open.retain(|&page| self.pages[page].key.org != org);
        let customer = self.customer(org);
        *customer = Customer { deal: customer.deal, ..Customer::default() };
        self.follow_terms();
    }

    /// The periods that should have a row with figures.
    pub fn billed(&self) -> impl Iterator<Item = &Page> {
        self.pages.iter().filter(|page| page.stage != Stage::Deleted && !page.period.figures.are_zero())
    }
}
