//! Draws steps that meet: overrides for the policies so far, and settlements for recent reservations.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_limits::{ClusterTime, Costs, Date, KeyMatch, Policy, PolicyName, QuotaOverride, Request, ValueMatch};

use super::cluster::{DOMAIN, FIRST_DATE};
use super::step::{Line, Name, Step};
use crate::Generator;
use crate::adjusting::Adjusting;
use crate::client_of;
use crate::generator::{CLIENTS, PATH_KEY};

/// No client of the generator has this plan.
pub const OTHER_PLAN: &str = "pro";

/// Whose requests a step has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Who {
    Anybody,
    Observed,
    Other,
}

pub struct Author {
    pub generator: Generator,
    pub lines: Vec<Line>,
    /// Applied to each policy that is drawn.
    restrict: fn(&mut Policy),
    policies: BTreeMap<PolicyName, Policy>,
    /// The steps that ask for a grant.
    asks: BTreeMap<Who, Vec<Step>>,
    /// The percentage of client steps that change an account.
    account_steps: u64,
    offset_ns: i64,
    now: u64,
}

pub fn exact(key: &str, value: &str) -> KeyMatch {
    KeyMatch { key: key.to_owned(), value: ValueMatch::Exact(value.to_owned()) }
}

pub fn named(name: &str) -> PolicyName {
    PolicyName { namespace: DOMAIN.to_owned(), name: name.to_owned() }
}

impl Author {
    /// The history starts with a policy.
    pub fn new(seed: u64, level: u32, restrict: fn(&mut Policy)) -> Self {
        let mut author = Self {
            generator: Generator::new(seed, DOMAIN, level),
            lines: Vec::new(),
            restrict,
            policies: BTreeMap::new(),
            asks: BTreeMap::new(),
            account_steps: 2,
            offset_ns: Date::parse(FIRST_DATE).unwrap().offset_from(ClusterTime(0)),
            now: 0,
        };
        if author.generator.happens_with_accounts(40) {
            author.generator.favour_accounts();
            author.account_steps = 12;
        } else if author.generator.happens_with_lockouts(30) {
            author.generator.favour_lockouts();
        }
        let step = author.policy_edit();
        author.push(step, false);
        author
    }

    pub fn push(&mut self, step: Step, is_extra: bool) {
        match step {
            Step::Wait(span_ns) => self.now += span_ns,
            Step::MoveDate(by_ns) => self.offset_ns += by_ns,
            _ => {}
        }
        self.lines.push(Line { step, is_extra });
    }

    /// Any step of clients, administrators or time.
    pub fn step(&mut self, who: Who) -> Step {
        match self.generator.below(100) {
            0..6 => self.policy_edit(),
            6 => Step::Delete(self.policy().name),
            7..12 => Step::Write(self.object()),
            12 => Step::Remove(self.generator.override_name()),
            13 => Step::MoveDate(self.generator.date_jump()),
            14..34 => Step::Wait(self.generator.span()),
            _ => self.client_step(who),
        }
    }

    pub fn client_step(&mut self, who: Who) -> Step {
        if self.generator.happens_with_accounts(self.account_steps) {
            return self.account_step(who);
        }
        let name = self.next_name();
        let mut ask = match self.generator.below(100) {
            0..30 if self.generator.happens_with_lockouts(10) => {
                return Step::CheckWaiting(self.request(who, with_hits));
            }
            30..34 if self.generator.happens_with_lockouts(40) => {
                return Step::ResetPolicy(self.policy().name, self.request(who, |generator| generator.request(0)));
            }
            0..30 => return Step::Check(self.request(who, Generator::check)),
            30..34 => return Step::Reset(self.request(who, |generator| generator.request(0))),
            34..36 => return Step::RenewOwner { owner: self.owner(who), ttl_ns: self.generator.ttl() },
            36..68 if let Some(step) = self.follow_up(who) => return step,
            68..76 => Step::Lease { name, request: self.request(who, with_hits) },
            76..80 => {
                let lock = if who == Who::Other { "other" } else { "l" }.into();
                Step::Lock { name, lock, permits: 2, owner: self.owner(who), ttl_ns: self.generator.ttl() }
            }
            _ => Step::Reserve {
                name,
                request: self.request(who, with_hits),
                ttl_ns: self.generator.ttl(),
                owner: self.generator.happens(30).then(|| self.owner(who)),
                has_id: self.generator.happens(30),
                partial: self.generator.happens(20),
            },
        };
        if let Step::Reserve { request, partial: false, .. } = &mut ask {
            self.generator.spend(request, false);
        }
        self.asks.entry(who).or_default().push(ask.clone());
        ask
    }

    /// Ids are few, so that some are repeated, or come with another body.
    fn account_step(&mut self, who: Who) -> Step {
        let policy = self.policy();
        let client = client_of(&self.request(who, |generator| generator.request(0)).descriptors[0]);
        if self.generator.happens(10) {
            return Step::Forget(policy.name, client);
        }
        let id = format!("{}-{}", u8::from(who == Who::Other), self.generator.below(12));
        let is_same = |line: &&Line| matches!(&line.step, Step::Adjust(earlier) if earlier.id == id);
        if let Some(earlier) = self.lines.iter().find(is_same).filter(|_| self.generator.happens(70)) {
            return earlier.step.clone();
        }
        let (limit, change) = (self.generator.one_of(&policy.limits).name, self.generator.account_change());
        Step::Adjust(Adjusting { policy: policy.name, client, limit, change, id, note: None, time: None })
    }

    pub fn next_name(&self) -> Name {
        self.lines.len() as u64
    }

    fn follow_up(&mut self, who: Who) -> Option<Step> {
        let (asks, generator) = (self.asks.get(&who)?, &mut self.generator);
        let ask = generator.one_of(&asks[asks.len().saturating_sub(3)..]);
        Some(match (&ask, generator.below(10)) {
            (&Step::Lease { name, .. }, _) => Step::Return { name, used_percent: generator.one_of(&[0, 50, 100]) },
            (&Step::Reserve { name, .. }, 0..3) => Step::Settle { name, hits: Some(0), costs: Costs::default() },
            (&Step::Reserve { name, .. }, 3..7) => {
                let hits = (!generator.happens_with_accounts(20)).then(|| generator.hits());
                Step::Settle { name, hits, costs: generator.costs() }
            }
            (&(Step::Reserve { name, .. } | Step::Lock { name, .. }), 0..3 | 7) => Step::Release(name),
            (&(Step::Reserve { name, .. } | Step::Lock { name, .. }), 3..9) => {
                Step::Renew { name, ttl_ns: generator.ttl() }
            }
            _ => ask,
        })
    }

    fn request(&mut self, who: Who, draw: fn(&mut Generator) -> Request) -> Request {
        let mut request = draw(&mut self.generator);
        for (key, value) in request.descriptors.iter_mut().flat_map(|descriptor| &mut descriptor.entries) {
            match (who, key.as_str()) {
                (Who::Observed, "client_id") => *value = CLIENTS[0].into(),
                (Who::Other, "client_id") => *value = CLIENTS[1].into(),
                (Who::Other, key) if key != PATH_KEY && self.generator.happens(40) => *value = OTHER_PLAN.into(),
                _ => {}
            }
        }
        request
    }

    fn owner(&mut self, who: Who) -> Arc<str> {
        if who == Who::Other { "other".into() } else { self.generator.owner() }
    }

    /// One that was applied, and may have been deleted since.
    pub fn policy(&mut self) -> Policy {
        self.generator.one_of(&self.policies.values().collect::<Vec<_>>()).clone()
    }

    fn policy_edit(&mut self) -> Step {
        let name = named(self.generator.one_of(&["p", "p", "p", "p", "q"]));
        let mut policy = match self.policies.get(&name) {
            Some(policy) => self.generator.changed(policy),
            None => self.generator.policy(name.clone()),
        };
        if let Some(inline) = policy.overrides.first_mut().filter(|inline| inline.matches.len() == 1)
            && self.generator.happens(10)
        {
            inline.matches.push(exact("client_id", CLIENTS[0]));
        }
        (self.restrict)(&mut policy);
        self.policies.insert(name, policy.clone());
        Step::Apply(policy)
    }

    pub fn object(&mut self) -> QuotaOverride {
        let policy = self.policy();
        self.generator.quota_override(&policy, Date(self.now.saturating_add_signed(self.offset_ns)))
    }
}

fn with_hits(generator: &mut Generator) -> Request {
    let hits = generator.hits().cast_signed();
    generator.request(hits)
}
