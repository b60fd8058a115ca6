//! Random policies and requests with every option.
//!
//! Each struct is built with all of its fields, and each choice lists all variants of its enum. So a new field or variant
//! does not compile until it is generated. There are few names and values, so that requests meet.

mod accounts;
mod credit;
mod everyday;
mod keys;
mod late;
mod tested_keys;

use std::sync::Arc;

use quorate_limits::feature_level::{ACCOUNTS, CLIENT_QUOTAS, EVERYDAY, INVOICES, ISOLATION, RESERVATIONS};
use quorate_limits::{
    Acquire, AddressKey, Algorithm, Calendar, Consistency, Costs, Date, Descriptor, Enforcement, GivenLimit, KeyMatch,
    Limit, LimitValues, LockName, OnExpiry, OnUnavailable, Overdraft, Override, Period, Policy, PolicyName,
    PolicyOptions, QuotaOverride, Request, ValueMatch, Wait, WholePaths,
};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};

pub use self::accounts::{UNITS, make_valid, rename_first_limit};
pub use self::everyday::{PATH_KEY, PLAIN_PATH};
#[cfg(test)]
pub use self::everyday::{make_everyday_valid, remove_everyday};
use crate::SECOND;

pub const LONGEST_WINDOW: u64 = 3600 * SECOND;
const WINDOWS: [u64; 4] = [2 * SECOND, 10 * SECOND, 60 * SECOND, LONGEST_WINDOW];
pub const CLIENTS: [&str; 2] = ["10.0.0.1", "10.0.0.2"];
const ZONES: [&str; 3] = ["UTC", "Asia/Kathmandu", "Australia/Lord_Howe"];
pub const PLANS: [&str; 3] = ["none", "gold", "trial"];

/// Chooses a variant of an enum by its weight.
macro_rules! variant {
    ($generator:expr, $kind:ident: $($variant:ident => $weight:expr),+) => {{
        let weight = |variant: &$kind| match variant { $($kind::$variant => $weight),+ };
        $generator.weighted(&[$($kind::$variant),+], weight)
    }};
}

#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Generator {
    random: Xoshiro256PlusPlus,
    domain: &'static str,
    /// 1 if the cluster's feature level has reservations and the options that came with them, otherwise 0.
    newer: u64,
    /// The same for calendar windows, exemptions, addresses and the conditions that came with them.
    newest: u64,
    has_kept_use: bool,
    has_accounts: bool,
    has_invoices: bool,
    has_lockouts: bool,
    favours_lockouts: bool,
    favours_accounts: bool,
    varies_keys: bool,
}

impl Generator {
    pub fn new(seed: u64, domain: &'static str, feature_level: u32) -> Self {
        Self {
            random: Xoshiro256PlusPlus::seed_from_u64(seed),
            domain,
            newer: u64::from(feature_level >= RESERVATIONS),
            newest: u64::from(feature_level >= CLIENT_QUOTAS),
            has_kept_use: feature_level >= ISOLATION,
            has_accounts: feature_level >= ACCOUNTS,
            has_invoices: feature_level >= INVOICES,
            has_lockouts: feature_level >= EVERYDAY,
            favours_lockouts: false,
            favours_accounts: false,
            varies_keys: false,
        }
    }

    pub fn below(&mut self, end: u64) -> u64 {
        self.random.random_range(0..end)
    }

    pub fn happens(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn happens_in_newest(&mut self, percent: u64) -> bool {
        self.newest == 1 && self.happens(percent)
    }

    pub fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.random.random_range(0..all.len())].clone()
    }

    pub fn weighted<T: Clone>(&mut self, all: &[T], weight: impl Fn(&T) -> u64) -> T {
        let mut left = self.below(all.iter().map(&weight).sum());
        all.iter().find(|it| left.checked_sub(weight(it)).map(|rest| left = rest).is_none()).unwrap().clone()
    }

    pub fn policy_name(&mut self) -> PolicyName {
        PolicyName { namespace: self.domain.to_owned(), name: self.weighted(&["p", "p", "q", "r"], |_| 1).to_owned() }
    }

    pub fn policy(&mut self, name: PolicyName) -> Policy {
        let newer = self.newer;
        let has_two = self.happens(if self.favours_accounts { 50 } else { 25 });
        let limits: Vec<_> = ["one", "two"][..=usize::from(has_two)].iter().map(|it| self.limit(it)).collect();
        let mut policy = Policy {
            name,
            domain: self.domain.to_owned(),
            matches: self.happens(10).then(|| self.condition()).into_iter().collect(),
            count_by: vec![if self.happens(90) { "client_id" } else { "plan" }.to_owned()],
            overrides: (0..self.one_of(&[0, 0, 1, 1, 2])).map(|_| self.overriding(&limits)).collect(),
            limits,
            enforcement: variant!(self, Enforcement: Enforce => 16, Shadow => 3, Disabled => 1),
            on_unavailable: variant!(self, OnUnavailable: Deny => 3, Allow => 1),
            options: PolicyOptions {
                fallback: self.happens(10),
                overdraft: variant!(self, Overdraft: Deny => 3, Allow => newer),
                on_expiry: variant!(self, OnExpiry: Keep => 2, Refund => newer),
                consistency: variant!(self, Consistency: Exact => 2, Leased => newer),
                // Both clients are in one network.
                addresses: (self.happens_in_newest(10).then(|| "client_id".to_owned()).into_iter())
                    .map(|key| AddressKey { key, ipv4_prefix: 24, ipv6_prefix: 64 })
                    .collect(),
                keep_use_ns: (self.has_kept_use && self.happens(50))
                    .then(|| self.one_of(&[0, 10 * SECOND, 3600 * SECOND, Limit::WINDOW_NS_MAX])),
                accounts: self.account_options(),
            },
        };
        self.may_add_overflow(&mut policy);
        self.add_everyday(&mut policy);
        make_valid(policy)
    }

    /// The policy with one of its parts taken from another random one.
    pub fn changed(&mut self, policy: &Policy) -> Policy {
        let (other, mut policy) = (self.policy(policy.name.clone()), policy.clone());
        match self.below(10) {
            _ if self.changes_lockout(&mut policy) => {}
            _ if self.happens_with_accounts(if self.favours_accounts { 35 } else { 15 }) => {
                self.change_accounting(&mut policy);
            }
            0 => return other,
            1 => policy.options = other.options,
            2 => (policy.enforcement, policy.on_unavailable) = (other.enforcement, other.on_unavailable),
            3 => policy.overrides.insert(0, self.overriding(&policy.limits)),
            4 => policy.overrides.push(self.overriding(&policy.limits)),
            5 => drop(policy.overrides.pop()),
            6 => (policy.overrides.iter_mut().filter_map(|over| over.limits.first_mut()))
                .for_each(|limit| *limit = self.other_values(limit)),
            _ => policy.limits[0] = self.other_values(&policy.limits[0]),
        }
        policy.overrides.truncate(3);
        make_valid(policy)
    }

    fn limit(&mut self, name: &str) -> Limit {
        let (newer, newest) = (self.newer, self.newest);
        let favoured = u64::from(self.favours_accounts);
        let algorithm = variant!(self, Algorithm:
            FixedWindow => 2, SlidingWindow => 2, TokenBucket => 3, Concurrency => newer,
            CalendarWindow => 2 * newest + 14 * favoured, Balance => 4 * favoured);
        let (name, unit, soft) = (name.to_owned(), self.unit(algorithm), self.soft(algorithm));
        if algorithm == Algorithm::CalendarWindow {
            let period = variant!(self, Period: Minute => 10, Hour => 3, Day => 1, Week => 1, Month => 2, Year => 1);
            let (limit, calendar) = (self.amount(), Some(self.calendar(period)));
            return Limit {
                name,
                algorithm,
                limit,
                window_ns: period.nominal_ns(),
                burst: limit,
                calendar,
                soft,
                unit,
                block_ns: 0,
            };
        }
        if algorithm == Algorithm::Balance {
            let limit = if self.happens(20) { 0 } else { self.amount() };
            return Limit {
                name,
                algorithm,
                limit,
                window_ns: 0,
                burst: limit,
                calendar: None,
                soft,
                unit,
                block_ns: 0,
            };
        }
        let limit = if algorithm == Algorithm::Concurrency { self.below(4) } else { self.amount() };
        let burst = if self.happens(70) { limit } else { self.amount().max(1) };
        Limit {
            name,
            algorithm,
            limit,
            window_ns: self.one_of(&WINDOWS),
            burst,
            calendar: None,
            soft,
            unit,
            block_ns: 0,
        }
    }

    fn calendar(&mut self, period: Period) -> Calendar {
        let starts_on = self.one_of(&[1, 1, 7, 31]).min(period.starts_on_max().unwrap_or(1));
        Calendar { period, time_zone: self.one_of(&ZONES).into(), starts_on }
    }

    fn amount(&mut self) -> u64 {
        if self.happens(2) { 0 } else { self.one_of(&[3, 10, 10, 30, 100, 100, 400]) }
    }

    fn other_values(&mut self, limit: &Limit) -> Limit {
        let amount = if limit.algorithm == Algorithm::Concurrency { self.below(4) } else { self.amount() };
        match self.below(5) {
            _ if limit.has_periods() && self.happens_with_accounts(15) => Limit { soft: !limit.soft, ..limit.clone() },
            _ if limit.algorithm == Algorithm::Balance => Limit { limit: amount, burst: amount, ..limit.clone() },
            0..3 if let Some(calendar) = &limit.calendar => {
                Limit { calendar: Some(self.calendar(calendar.period)), ..limit.clone() }
            }
            0 | 1 => Limit { window_ns: self.one_of(&WINDOWS), ..limit.clone() },
            2 => Limit { burst: amount.max(1), ..limit.clone() },
            _ => Limit { limit: amount, burst: amount, ..limit.clone() },
        }
    }

    fn overriding(&mut self, limits: &[Limit]) -> Override {
        let limits = if self.happens_in_newest(10) { &[] } else { limits };
        Override {
            matches: vec![self.condition()],
            limits: limits.iter().map(|it| self.other_values(it)).collect(),
            priority: self.priority(),
        }
    }

    pub fn override_name(&mut self) -> PolicyName {
        PolicyName { namespace: self.domain.to_owned(), name: self.one_of(&["k", "l", "m"]).to_owned() }
    }

    /// An override that fits this policy, and may not fit the next one with its name. It may expire soon after `date`.
    pub fn quota_override(&mut self, policy: &Policy, date: Date) -> QuotaOverride {
        let mut limits: Vec<_> = policy.limits.iter().map(|limit| self.limit_values(limit)).collect();
        limits.truncate(self.one_of(&[0, 1, 1, 1, 2, 2, 2, 2]));
        let mut matches = vec![self.positive_condition()];
        matches.extend(self.happens(15).then(|| self.condition()));
        let expires_at = self.happens(25).then(|| Date::from_seconds(Date(date.0 + 5 * self.span()).seconds()));
        QuotaOverride {
            name: self.override_name(),
            policy: policy.name.name.clone(),
            expires_at,
            limits,
            matches,
            priority: self.priority(),
        }
    }

    fn limit_values(&mut self, plain: &Limit) -> LimitValues {
        let Limit { name, limit, burst, calendar, algorithm, soft, .. } = self.other_values(plain);
        let has_burst = algorithm == Algorithm::TokenBucket && burst > 0 && self.happens(40);
        let (time_zone, starts_on) =
            calendar.map(|it| (it.time_zone, it.period.starts_on_max().map(|_| it.starts_on))).unzip();
        let limit = if limit == plain.limit && self.happens(70) { self.amount() } else { limit };
        LimitValues {
            name,
            limit: (!has_burst || self.happens(50)).then_some(limit),
            burst: has_burst.then_some(burst),
            time_zone,
            starts_on: starts_on.flatten(),
            soft: (soft != plain.soft).then_some(soft),
        }
    }

    fn condition(&mut self) -> KeyMatch {
        let KeyMatch { key, value } = self.positive_condition();
        KeyMatch { key, value: if self.happens_in_newest(10) { ValueMatch::Not(Box::new(value)) } else { value } }
    }

    fn positive_condition(&mut self) -> KeyMatch {
        let (key, text) = match self.tested_region() {
            Some(region) => region,
            None if self.happens(60) => ("plan", self.one_of(&PLANS)),
            None => ("client_id", self.one_of(&CLIENTS)),
        };
        let values = [
            ValueMatch::Exact(text.to_owned()),
            ValueMatch::Prefix(text.to_owned()),
            ValueMatch::Any,
            ValueMatch::In(vec![text.to_owned(), "trial".to_owned()]),
            ValueMatch::Suffix(text[text.len() - 1..].to_owned()),
            ValueMatch::Cidr(vec![text.parse().unwrap_or_else(|_| "fd00::/8".parse().unwrap())]),
        ];
        let newest = self.newest;
        let value = self.weighted(&values, |value| match value {
            ValueMatch::Exact(_) => 8,
            ValueMatch::Prefix(_) | ValueMatch::Any => 1,
            ValueMatch::In(_) | ValueMatch::Suffix(_) | ValueMatch::Cidr(_) | ValueMatch::Not(_) => newest,
            // Only `add_everyday` draws them, because no override and no negation has one.
            ValueMatch::Template(_) => 0,
        });
        KeyMatch { key: key.to_owned(), value }
    }

    /// How far a date is corrected, in nanoseconds and in either direction: by seconds, hours or years.
    pub fn date_jump(&mut self) -> i64 {
        let end = self.one_of(&[3, 3, 90, 90, 600, 3 * 3600, 70 * 86_400, 900 * 86_400]);
        self.below(end * SECOND).cast_signed() * self.one_of(&[1, -1])
    }

    /// A positive number of hits, sometimes far more than any limit.
    pub fn hits(&mut self) -> u64 {
        let end = self.one_of(&[1, 3, 3, 10, 10, 10, 50, 100, 1000]);
        1 + self.below(end)
    }

    /// Hits for a check: also none, or a refund.
    pub fn signed_hits(&mut self) -> i64 {
        self.hits().cast_signed() * self.one_of(&[1, 1, 1, 1, 1, 1, 0, -1])
    }

    /// A request whose descriptors all have these hits. [`Self::spend`] gives it costs.
    pub fn request(&mut self, hits: i64) -> Request {
        let limit = self.happens(10).then(|| GivenLimit { hits: self.amount(), window_ns: self.one_of(&WINDOWS) });
        let count = self.one_of(&[1, 1, 1, 1, 1, 1, 2, 3]);
        let descriptors = (0..count).map(|_| {
            let client = self.weighted(&CLIENTS, |client| if *client == CLIENTS[0] { 4 } else { 1 });
            let plan = self.weighted(&PLANS, |plan| if *plan == "none" { 3 } else { 1 });
            let mut entries = self.keys(client, plan).entries;
            entries.extend(self.path().map(|path| (PATH_KEY.into(), path.into())));
            Descriptor {
                entries,
                hits: None,
                limit,
                costs: Costs::default(),
                has_own_costs: false,
                is_report: false,
                time: None,
                whole_paths: WholePaths::default(),
            }
        });
        Request { descriptors: descriptors.collect(), domain: self.domain.into(), hits }
    }

    /// A check whose descriptors may have hits of their own, as those of Envoy.
    pub fn check(&mut self) -> Request {
        let hits = self.signed_hits();
        let mut request = self.request(hits);
        request.descriptors.iter_mut().for_each(|it| it.hits = self.happens(10).then(|| self.signed_hits()));
        self.spend(&mut request, true);
        if self.happens_with_accounts(10) && request.spends() && request.descriptors[0].hits.is_none() {
            request.descriptors[0].costs = self.costs();
            let own = if self.happens_with_invoices(50) { usize::MAX } else { 1 };
            request.descriptors.iter_mut().take(own).for_each(|it| it.has_own_costs = true);
        }
        request
    }

    /// How long a reservation or a lock lasts.
    pub fn ttl(&mut self) -> u64 {
        self.one_of(&[1, 1, 3, 10, 30, 120]) * SECOND
    }

    /// How long a reservation lasts.
    pub fn reservation_ttl(&mut self) -> u64 {
        self.long_ttl().unwrap_or_else(|| self.ttl())
    }

    pub fn wait(&mut self) -> u64 {
        self.one_of(&[0, 0, SECOND / 2, 3 * SECOND, 20 * SECOND])
    }

    pub fn owner(&mut self) -> Arc<str> {
        self.one_of(&["x", "y", "z"]).into()
    }

    pub fn acquire(&mut self, ask: u64) -> Acquire {
        Acquire {
            lock: LockName { domain: self.domain.into(), name: self.one_of(&["l", "l", "m"]).into() },
            owner: self.owner(),
            id: self.one_of(&["", "", "1"]).into(),
            ttl_ns: self.ttl(),
            permits: self.one_of(&[1, 2, 1000, 1000]),
            delay_ns: if self.happens(20) { 2 * SECOND } else { 0 },
            wait: self.happens(90).then(|| Wait { ask, for_ns: self.wait() }),
        }
    }

    /// How far time jumps. Whole seconds often hit the end of a window or a reservation exactly.
    pub fn span(&mut self) -> u64 {
        let end = self.one_of(&[SECOND / 10, SECOND, SECOND, 3 * SECOND, 3 * SECOND, 12 * SECOND, 70 * SECOND]);
        match self.below(40) {
            1..6 if self.favours_accounts => self.below(90 * SECOND),
            6 if self.favours_accounts && self.happens(10) => self.below(50 * 86_400 * SECOND),
            0 => self.below(20_000 * SECOND),
            1..20 => self.below(end).next_multiple_of(SECOND),
            _ => self.below(end),
        }
    }
}
