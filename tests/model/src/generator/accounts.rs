//! Units, costs, soft limits, priorities and accounts. Below their feature level nothing here draws a random number.

use std::sync::Arc;

use quorate_limits::{AccountChange, AccountOptions, Algorithm, Consistency, Costs, Limit, Policy, Request, TOTAL_MAX};

use super::credit::make_overflows_valid;
use super::everyday::make_everyday_valid;
use super::late::shorten_grace;
use super::{CLIENTS, Generator, PLANS, ZONES};
use crate::SECOND;
use crate::client_of;

pub const UNITS: [&str; 2] = ["tokens", "usd"];
/// No limit has it.
const OTHER_UNIT: &str = "tokns";

impl Generator {
    /// From now on most policies have accounts, and some reservations last for hours.
    pub fn favour_accounts(&mut self) {
        self.favours_accounts = self.has_accounts;
    }

    pub fn happens_with_accounts(&mut self, percent: u64) -> bool {
        self.has_accounts && self.happens(percent)
    }

    pub fn happens_with_invoices(&mut self, percent: u64) -> bool {
        self.has_invoices && self.happens(percent)
    }

    /// For what only a generator of the latest level draws, if it favours accounts.
    pub fn happens_in_billing(&mut self, percent: u64) -> bool {
        self.favours_accounts && self.happens_with_invoices(percent)
    }

    pub(super) fn unit(&mut self, algorithm: Algorithm) -> Option<Arc<str>> {
        (algorithm != Algorithm::Concurrency && self.happens_with_accounts(25)).then(|| self.one_of(&UNITS).into())
    }

    pub(super) fn soft(&mut self, algorithm: Algorithm) -> bool {
        matches!(algorithm, Algorithm::CalendarWindow | Algorithm::Balance) && self.happens_with_accounts(25)
    }

    pub(super) fn priority(&mut self) -> i32 {
        if self.happens_with_accounts(30) { self.one_of(&[-1, 1, 1, 2, i32::MAX, i32::MIN]) } else { 0 }
    }

    pub(super) fn account_options(&mut self) -> Option<AccountOptions> {
        self.happens_with_accounts(if self.favours_accounts { 85 } else { 10 }).then(|| AccountOptions {
            thresholds: self.one_of(&[&[][..], &[80, 100], &[80, 100], &[1, 50, 100, 150, 1000]]).to_vec(),
            keep_periods: self.one_of(&[1, 1, 2, 3, 13]),
            grace_seconds: self.grace_seconds(),
            overflows: Vec::new(),
        })
    }

    /// Changes what only a policy of this feature level has.
    pub(super) fn change_accounting(&mut self, policy: &mut Policy) {
        let first = policy.limits[0].clone();
        match self.below(6) {
            _ if self.happens_in_billing(25) => self.change_overflow(policy),
            _ if self.happens_in_billing(15) => {
                policy.options.accounts.iter_mut().for_each(|it| it.grace_seconds = self.grace_seconds());
            }
            _ if self.happens_with_invoices(25) => rename_first_limit(policy),
            0 => {
                let unit = self.unit(first.algorithm);
                limits_mut(policy).filter(|it| it.name == first.name).for_each(|it| it.unit.clone_from(&unit));
            }
            1 => policy.limits[0].soft = self.soft(first.algorithm),
            2 => policy.overrides.iter_mut().for_each(|inline| inline.priority = self.priority()),
            3 => policy.options.accounts = None,
            _ => policy.options.accounts = self.account_options(),
        }
    }

    pub fn change_time_zone(&mut self, policy: &mut Policy) {
        let zone = self.one_of(&ZONES);
        limits_mut(policy).filter_map(|limit| limit.calendar.as_mut()).for_each(|it| it.time_zone = zone.into());
    }

    /// Costs for a request or a settlement: none, some that are 0, and some in a unit that no limit has.
    pub fn costs(&mut self) -> Costs {
        if !self.happens_with_accounts(50) {
            return Costs::default();
        }
        let mut costs = Vec::new();
        for (unit, percent) in [(UNITS[0], 80), (UNITS[1], 80), (OTHER_UNIT, 10)] {
            if self.happens(percent) {
                costs.push((unit, self.cost()));
            }
        }
        costs.into_iter().collect()
    }

    fn cost(&mut self) -> u64 {
        match self.below(200) {
            // No history adds up enough of these to saturate a total.
            0 => Limit::LIMIT_MAX / 100,
            1..30 => 0,
            _ => self.hits(),
        }
    }

    /// May give a request costs, or make it a report. A refund has neither, and neither has a partial request.
    pub fn spend(&mut self, request: &mut Request, may_report: bool) {
        if request.hits < 0 || request.descriptors.iter().any(|it| it.hits.is_some_and(|hits| hits < 0)) {
            return;
        }
        let (costs, is_report) = (self.costs(), may_report && self.happens_with_accounts(20));
        if !costs.is_empty() && self.happens(30) {
            request.hits = 0;
        }
        for descriptor in &mut request.descriptors {
            (descriptor.costs, descriptor.is_report) = (costs.clone(), is_report);
        }
    }

    /// What was spent already. Some reports have nothing to charge.
    pub fn report(&mut self) -> Request {
        let hits = if self.happens(30) { 0 } else { self.hits().cast_signed() };
        let (mut request, costs) = (self.request(hits), self.costs());
        for descriptor in &mut request.descriptors {
            (descriptor.costs, descriptor.is_report) = (costs.clone(), true);
        }
        request
    }

    /// The keys of a client as an administrator names them.
    pub fn client(&mut self) -> Vec<(String, String)> {
        let client = self.one_of(&[CLIENTS[0], CLIENTS[0], CLIENTS[1]]);
        let plan = self.one_of(&PLANS);
        client_of(&self.keys(client, plan))
    }

    pub fn account_change(&mut self) -> AccountChange {
        if self.happens_with_invoices(6) {
            // The second one in the same direction is out of bounds.
            return AccountChange::Grant(TOTAL_MAX.cast_signed() / 5 * self.one_of(&[3, -3]));
        }
        if self.happens_with_invoices(25) {
            return AccountChange::Refund(self.hits());
        }
        let amount = if self.happens(15) { 0 } else { self.hits() };
        let changes =
            [AccountChange::Grant(amount.cast_signed() * self.one_of(&[1, 1, -1])), AccountChange::Used(amount)];
        self.weighted(&changes, |change| match change {
            AccountChange::Grant(_) => 2,
            AccountChange::Used(_) | AccountChange::Refund(_) => 1,
        })
    }

    /// A time that reaches the end of renewals, a day after the end of a period.
    pub(super) fn long_ttl(&mut self) -> Option<u64> {
        (self.favours_accounts && self.happens(20)).then(|| self.one_of(&[600, 86_400]) * SECOND)
    }
}

pub(super) fn limits_mut(policy: &mut Policy) -> impl Iterator<Item = &mut Limit> {
    policy.limits.iter_mut().chain(policy.overrides.iter_mut().flat_map(|inline| &mut inline.limits))
}

/// Retires its accounts. A second call brings them back.
pub fn rename_first_limit(policy: &mut Policy) {
    let before = policy.limits[0].name.clone();
    let after = if before == "one" { "first" } else { "one" };
    limits_mut(policy).filter(|it| it.name == before).for_each(|it| after.clone_into(&mut it.name));
}

/// A `Balance` needs accounts, and a leased policy has nothing that is billed.
pub fn make_valid(mut policy: Policy) -> Policy {
    if policy.limits.iter().any(|limit| limit.algorithm == Algorithm::Balance) {
        policy.options.accounts.get_or_insert_default();
    }
    if policy.options.accounts.is_some() || limits_mut(&mut policy).any(|limit| limit.soft || limit.unit.is_some()) {
        policy.options.consistency = Consistency::Exact;
    }
    make_overflows_valid(&mut policy);
    shorten_grace(&mut policy);
    make_everyday_valid(&mut policy);
    policy
}
