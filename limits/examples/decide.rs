//! Decides requests in one process: `decide REQUESTS CLIENTS`. `make instructions` counts what a decision costs.
//!
//! Each request is matched, encoded, sealed into a batch, decoded and applied, as on the nodes of a cluster.

use std::error::Error;

use quorate_limits::{
    Algorithm, Batch, ClusterTime, Command, EncodedCommands, EncodedPart, Enforcement, Limit, Matched, OnUnavailable,
    Owner, Part, PartOutcome, PartPacker, Policy, PolicyChange, PolicyName, PolicyOptions, Request, Run, SessionId,
    Settings, StateMachine, feature_level,
};

/// The session of the one node.
const SESSION: SessionId = SessionId(1);
/// Commands in a batch.
const BATCH: u64 = 100;

fn policy() -> Policy {
    let (limit, window_ns) = (1 << 40, 86_400_000_000_000);
    Policy {
        name: PolicyName { namespace: "example".to_owned(), name: "clients".to_owned() },
        domain: "default".to_owned(),
        matches: vec![],
        count_by: vec!["client_id".to_owned()],
        limits: vec![Limit {
            name: "day".to_owned(),
            algorithm: Algorithm::FixedWindow,
            limit,
            window_ns,
            burst: 0,
            calendar: None,
            soft: false,
            unit: None,
        }],
        overrides: vec![],
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    }
}

/// Applies a part, as every node does with the bytes in its log.
fn apply(machine: &mut StateMachine, part: EncodedPart, stamp: u64) -> Result<(), Box<dyn Error>> {
    let mut packer = PartPacker::default();
    packer.add(part).map_err(|_| "the first part always fits")?;
    let outcomes = machine.apply(&Batch::decode(&packer.seal(ClusterTime(stamp)).into_bytes())?);
    if matches!(outcomes[..], [PartOutcome::Applied(_) | PartOutcome::Done]) {
        Ok(())
    } else {
        Err(format!("{outcomes:?}").into())
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|number| number.parse()).collect();
    let &[requests, clients] = numbers?.as_slice() else { return Err("usage: decide REQUESTS CLIENTS".into()) };
    let mut machine = StateMachine::new(Settings { secret: *b"an example's key", counters_max: 1 << 30 });
    machine.set_members([(1, "node-1".to_owned())].into());
    let open = Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SESSION };
    apply(&mut machine, EncodedPart::new(&open)?, 1)?;
    apply(&mut machine, EncodedPart::new(&Part::RaiseFeatureLevel(feature_level::LATEST))?, 1)?;
    let put = Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy()]));
    let mut commands = EncodedCommands::from_iter([put]);
    for batch in 0..=requests / BATCH {
        apply(&mut machine, EncodedPart::of_commands(SESSION, batch + 1, &commands)?, 2 + batch)?;
        let rules = machine.rules();
        let of_client = |number| Request::of_client(&format!("client-{}", number % clients));
        let matched = (batch * BATCH..(batch + 1) * BATCH).map(|number| rules.match_request(&of_client(number)));
        let decide = |Matched { revision, charges, .. }| Command::Decide { revision, charges };
        commands = matched.map(decide).collect();
    }
    println!("{requests} requests of {clients} clients decided");
    Ok(())
}
