//! Random histories of a cluster.

use std::sync::Arc;

use proptest::prelude::*;

use super::{ALGORITHMS, SECOND, SESSION, World, descriptor, limit, policy, policy_name, settings};
use crate::base::settings::Settings;
use crate::client_names::{ClientNameCommand, ClientNameId};
use crate::log::command::{Batch, Command, Part, PolicyChange, Run, SessionId};
use crate::policy::request::Request;
use crate::policy::{Algorithm, Enforcement, KeyMatch, Owner, Policy, ValueMatch};

/// What happens to a cluster.
#[derive(Clone, Debug)]
pub enum Event {
    Pass(u64),
    Tick,
    /// Requests are matched when their turn comes.
    Send(Vec<Request>),
    Reset(Request),
    Change(PolicyChange),
    /// Registers the name with this number, or removes it.
    ClientName(u8, bool),
    /// Sends an earlier part again, this many places back.
    Resend(usize),
    OpenSession,
}

pub fn requests() -> impl Strategy<Value = Request> {
    let id = prop::sample::select(&["a", "b", "c", "d", "e"]);
    let plan = prop::option::of(prop::sample::select(&["gold", "trial"]));
    let descriptor = (id, plan).prop_map(|(id, plan)| {
        let mut entries = vec![("client_id", id)];
        entries.extend(plan.map(|plan| ("plan", plan)));
        descriptor(&entries)
    });
    let hits = prop_oneof![5 => 1..3i64, 1 => Just(0), 1 => -2..0i64, 1 => 3..9i64];
    (prop::collection::vec(descriptor, 1..4), hits).prop_map(|(descriptors, hits)| Request {
        domain: "default".into(),
        descriptors: descriptors.into(),
        hits,
    })
}

/// Windows are short, so that counters expire while others live.
pub fn policies() -> impl Strategy<Value = Vec<Policy>> {
    let algorithm = prop::sample::select(&ALGORITHMS);
    let limits = (algorithm, 1..8u64, 1..4u64);
    let one = (limits, any::<bool>(), prop_oneof![3 => Just(Enforcement::Enforce), 1 => Just(Enforcement::Shadow)]);
    let all = prop::collection::vec(one, 1..4);
    (all, any::<bool>()).prop_map(|(all, fallback)| {
        let mut policies = vec![];
        for (number, ((algorithm, hits, seconds), alone, enforcement)) in all.into_iter().enumerate() {
            let mut policy = Policy { enforcement, ..policy(&format!("p{number}")) };
            policy.limits = vec![limit("l", algorithm, hits, seconds * SECOND)];
            policy.limits.push(limit("wide", Algorithm::FixedWindow, 2 * hits, 5 * SECOND));
            if alone {
                policy.count_by = vec![];
            }
            if number == 1 {
                policy.matches = vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Any }];
            }
            policy.options.fallback = fallback && number == 0;
            policies.push(policy);
        }
        policies
    })
}

pub fn events() -> impl Strategy<Value = Vec<Event>> {
    let pass = prop_oneof![0..10u64, 0..SECOND, 0..10 * SECOND];
    let change = prop_oneof![
        policies().prop_map(|policies| PolicyChange::ReplaceAll(Owner::Api, policies)),
        policies().prop_map(|policies| PolicyChange::Put(Owner::Api, policies)),
        policies().prop_map(|policies| PolicyChange::Put(Owner::Files, policies)),
        Just(PolicyChange::Delete(Owner::Api, vec![policy_name("p0")])),
    ];
    let event = prop_oneof![
        6 => pass.prop_map(Event::Pass),
        2 => Just(Event::Tick),
        12 => prop::collection::vec(requests(), 1..5).prop_map(Event::Send),
        1 => requests().prop_map(Event::Reset),
        1 => (0..4u8, any::<bool>()).prop_map(|(name, creates)| Event::ClientName(name, creates)),
        2 => change.prop_map(Event::Change),
        2 => (0..70usize).prop_map(Event::Resend),
        1 => Just(Event::OpenSession),
    ];
    prop::collection::vec(event, 1..80)
}

/// Turns events into batches as a node would: it matches requests at that time, against the machine's rules.
pub struct History {
    pub world: World,
    parts: Vec<Part>,
    session: SessionId,
}

impl History {
    pub fn new(policies: Vec<Policy>) -> Self {
        // A share of four counters, so that it fills up.
        let settings = Settings { counters_max: 16, ..settings() };
        Self { world: World::with(settings, policies), parts: vec![], session: SESSION }
    }

    fn commands(&mut self, commands: Vec<Command>) -> Batch {
        self.world.sequence += 1;
        let session = self.session;
        let sequence = self.world.sequence;
        let part = Part::Commands { session, sequence, commands: Arc::new(commands) };
        self.parts.push(part.clone());
        self.world.batch(vec![part])
    }

    pub fn batch(&mut self, event: &Event) -> Batch {
        match event {
            Event::Pass(ns) => {
                self.world.pass(*ns);
                self.world.batch(vec![Part::RaiseFeatureLevel(u32::try_from(ns % 7).unwrap())])
            }
            Event::Tick => self.world.batch(vec![]),
            Event::Send(requests) => {
                let commands = requests.iter().map(|request| self.world.command(request)).collect();
                self.commands(commands)
            }
            Event::Reset(request) => {
                let matched = self.world.machine.rules().match_request(request);
                self.commands(vec![Command::Reset { revision: matched.revision, charges: matched.charges }])
            }
            Event::Change(change) => self.commands(vec![Command::ChangePolicies(change.clone())]),
            Event::ClientName(name, creates) => {
                let name = format!("name-{name}");
                let id = ClientNameId(self.world.now.into());
                let change =
                    if *creates { ClientNameCommand::Create { name, id } } else { ClientNameCommand::Delete { name } };
                self.commands(vec![Command::ClientName(change), Command::ClientName(ClientNameCommand::Find { id })])
            }
            Event::Resend(back) => {
                let part = self.parts.iter().rev().nth(*back).cloned();
                self.world.batch(part.into_iter().collect())
            }
            Event::OpenSession => {
                self.session = SessionId(self.session.0 + 1);
                self.world.sequence = 0;
                self.world.batch(vec![Part::OpenSession {
                    node: 1,
                    run: Run { boot: self.session.0, name: 1 },
                    session: self.session,
                }])
            }
        }
    }
}
