//! Helpers for the tests of this crate, and tests that concern several of its modules.

mod bounds;
mod calendar_windows;
mod combinations;
mod decision_cost;
mod expiring_overrides;
pub mod history;
mod isolation;
mod kept_use;
mod known_pitfalls;
mod lockouts;
mod paths;
mod shares;
mod variants;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::date::Date;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::log::command::{Batch, Command, Part, PolicyChange, Run, Sequence, SessionId};
use crate::log::outcome::{Decision, Outcome, PolicyOutcome};
use crate::log::overrides::{OverrideChange, OverrideOutcome};
use crate::log::part_outcome::PartOutcome;
use crate::machine::StateMachine;
use crate::policy::binding::{Binding, BindingKey, KeySource};
use crate::policy::quota_override::{LimitValues, QuotaOverride};
use crate::policy::request::{Descriptor, Request};
use crate::policy::{
    Algorithm, Enforcement, KeyMatch, Limit, OnUnavailable, Owner, Policy, PolicyName, PolicyOptions, ValueMatch,
};

pub const SECOND: u64 = 1_000_000_000;
pub const SESSION: SessionId = SessionId(0xfeed);
pub const ALGORITHMS: [Algorithm; 3] = [Algorithm::FixedWindow, Algorithm::SlidingWindow, Algorithm::TokenBucket];

pub fn settings() -> Settings {
    Settings { secret: *b"a test's secret!", counters_max: 4000 }
}

pub fn limit(name: &str, algorithm: Algorithm, limit: u64, window_ns: u64) -> Limit {
    Limit {
        name: name.to_owned(),
        algorithm,
        limit,
        window_ns,
        burst: limit,
        calendar: None,
        soft: false,
        unit: None,
        block_ns: 0,
    }
}

/// Ten hits a minute for each `client_id`.
pub fn policy(name: &str) -> Policy {
    Policy {
        name: policy_name(name),
        domain: "default".to_owned(),
        matches: vec![],
        count_by: vec!["client_id".to_owned()],
        limits: vec![limit("minute", Algorithm::FixedWindow, 10, 60 * SECOND)],
        overrides: vec![],
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    }
}

/// Gives the client with the same name another limit than `policy` does.
pub fn quota_override(name: &str, policy: &str, limit: u64) -> QuotaOverride {
    QuotaOverride {
        name: policy_name(name),
        policy: policy.to_owned(),
        expires_at: None,
        limits: vec![LimitValues { name: "minute".to_owned(), limit: Some(limit), ..LimitValues::default() }],
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(name.to_owned()) }],
        priority: 0,
    }
}

/// Takes `client_id` from a header.
pub fn binding(name: &str, routes: &[&str]) -> Binding {
    Binding {
        name: policy_name(name),
        domain: "default".to_owned(),
        routes: routes.iter().map(|route| (*route).to_owned()).collect(),
        timeout: Duration::from_secs(3),
        keys: vec![BindingKey { key: "client_id".to_owned(), source: KeySource::Header("x-client-id".to_owned()) }],
        costs: Vec::new(),
    }
}

pub fn policy_name(name: &str) -> PolicyName {
    PolicyName { namespace: "test".to_owned(), name: name.to_owned() }
}

pub fn descriptor(entries: &[(&str, &str)]) -> Descriptor {
    Descriptor::of(entries.iter().copied())
}

pub fn request(hits: i64, descriptors: &[&[(&str, &str)]]) -> Request {
    Request {
        domain: "default".into(),
        descriptors: descriptors.iter().map(|entries| descriptor(entries)).collect(),
        hits,
    }
}

pub fn client(id: &str, hits: i64) -> Request {
    Request { hits, ..Request::of_client(id) }
}

/// A state machine, and one node that sends it parts, one at a time.
pub struct World {
    pub machine: StateMachine,
    pub now: u64,
    pub sequence: Sequence,
    pub session: SessionId,
}

impl World {
    pub fn new(policies: Vec<Policy>) -> Self {
        Self::with(settings(), policies)
    }

    pub fn with(settings: Settings, policies: Vec<Policy>) -> Self {
        let mut machine = StateMachine::new(settings);
        machine.set_members(members(&[1, 2]));
        let open = Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SESSION };
        machine.apply(&Batch { stamp: ClusterTime(SECOND), parts: vec![open] });
        let mut world = Self { machine, now: SECOND, sequence: 0, session: SESSION };
        world.change(PolicyChange::Put(Owner::Api, policies));
        world
    }

    /// Continues as a new cluster from this backup, with a new session.
    pub fn restore(&mut self, backup: &[u8], restore: &crate::Restore) {
        self.machine = StateMachine::decode(backup).unwrap().restore(restore).unwrap();
        self.now = self.machine.now().0;
        let run = Run { boot: 1, name: 1 };
        let parts = vec![Part::OpenNumberedSession { node: 1, run, number: 1 }];
        self.machine.apply(&Batch { stamp: ClusterTime(self.now), parts });
        self.session = SessionId::of(1, run, 1);
        self.sequence = 0;
    }

    pub fn pass(&mut self, ns: u64) -> &mut Self {
        self.now += ns;
        self
    }

    pub fn send(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let part = self.part(commands);
        let batch = self.batch(vec![part]);
        match self.machine.apply(&batch).as_slice() {
            [PartOutcome::Applied(outcomes)] => outcomes.to_vec(),
            other => panic!("not applied: {other:?}"),
        }
    }

    pub fn part(&mut self, commands: Vec<Command>) -> Part {
        self.sequence += 1;
        Part::Commands { session: self.session, sequence: self.sequence, commands: Arc::new(commands) }
    }

    pub fn batch(&self, parts: Vec<Part>) -> Batch {
        Batch { stamp: ClusterTime(self.now), parts }
    }

    /// Applies the bytes of a batch, and returns how many of its steps were [long work](crate::LongWork).
    pub fn long_steps(&mut self, parts: Vec<Part>) -> u32 {
        thread_local!(static STEPS: Cell<u32> = const { Cell::new(0) });
        let counted: crate::LongWork = |step| {
            STEPS.set(STEPS.get() + 1);
            step();
        };
        self.machine.apply_encoded(&self.batch(parts).encode(), counted).unwrap();
        STEPS.take()
    }

    pub fn raise(&mut self, level: u32) {
        let raise = self.batch(vec![Part::RaiseFeatureLevel(level)]);
        self.machine.apply(&raise);
    }

    pub fn tick(&mut self) {
        let tick = self.batch(vec![]);
        self.machine.apply(&tick);
    }

    pub fn command(&self, request: &Request) -> Command {
        let rules = self.machine.rules();
        let mut matched = rules.match_request(request);
        rules.date(ClusterTime(self.now)).into_iter().for_each(|date| rules.resolve_periods(&mut matched, date));
        Command::Decide { revision: matched.revision, charges: matched.charges }
    }

    pub fn decide(&mut self, request: &Request) -> Outcome {
        self.send_resolved(&self.command(request))
    }

    /// Like a node, it brings the periods that the outcome asks for.
    pub fn send_resolved(&mut self, command: &Command) -> Outcome {
        let outcome = self.send(vec![command.clone()]).remove(0);
        command.with_other_calendars(&outcome).map_or(outcome, |again| self.send(vec![again]).remove(0))
    }

    pub fn decision(&mut self, request: &Request) -> Decision {
        decision(self.decide(request))
    }

    pub fn admits(&mut self, request: &Request) -> bool {
        self.decision(request).admitted
    }

    /// The hits that a client has left, read without a log entry.
    pub fn remaining(&self, id: &str) -> u64 {
        let read = self.command(&client(id, 0));
        decision(self.machine.evaluate(ClusterTime(self.now), &read)).limits[0].remaining
    }

    pub fn change(&mut self, change: PolicyChange) -> PolicyOutcome {
        match self.send(vec![Command::ChangePolicies(change)]).remove(0) {
            Outcome::Policies(outcome) => outcome,
            other => panic!("not about policies: {other:?}"),
        }
    }

    pub fn put(&mut self, policy: Policy) {
        let outcome = self.change(PolicyChange::Put(Owner::Api, vec![policy]));
        assert!(matches!(outcome, PolicyOutcome::Applied { .. }), "{outcome:?}");
    }

    pub fn change_overrides(&mut self, change: OverrideChange) -> OverrideOutcome {
        self.send(vec![Command::ChangeOverrides(change)]).remove(0).try_into().unwrap()
    }

    pub fn put_overrides(&mut self, put: Vec<QuotaOverride>) {
        let outcome = self.change_overrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() });
        assert!(matches!(outcome, OverrideOutcome::Applied { .. }), "{outcome:?}");
    }

    pub fn set_date(&mut self, text: &str) {
        let offset_ns = Date::parse(text).unwrap().offset_from(ClusterTime(self.now));
        let batch = self.batch(vec![Part::SetDate(Some(offset_ns))]);
        self.machine.apply(&batch);
    }

    pub fn bytes(&self) -> Vec<u8> {
        self.machine.freeze().encode()
    }
}

pub fn members(ids: &[u64]) -> BTreeMap<u64, String> {
    ids.iter().map(|id| (*id, format!("node-{id}"))).collect()
}

pub fn decision(outcome: Outcome) -> Decision {
    match outcome {
        Outcome::Decided(decision) => decision,
        other => panic!("not a decision: {other:?}"),
    }
}
