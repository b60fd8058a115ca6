//! Decides requests in one process: `decide CASE REQUESTS CLIENTS`. `make instructions` counts what a decision costs.
//!
//! Each request is matched, encoded, sealed into a batch, decoded and applied, as on the nodes of a cluster. Then its policy
//! and its limits are read, as on the node that responds.

use std::error::Error;
use std::hint::black_box;

use quorate_limits::{
    AccountOptions, Algorithm, Calendar, ClusterTime, Command, Date, EncodedCommands, EncodedPart, Enforcement,
    KeyMatch, Limit, LimitValues, Matched, OnUnavailable, Outcome, OverrideChange, Owner, Part, PartOutcome,
    PartPacker, Period, Policy, PolicyChange, PolicyName, PolicyOptions, QuotaOverride, Request, Rules, Run, SessionId,
    Settings, StateMachine, ValueMatch, feature_level,
};

const USAGE: &str = "usage: decide single|batch|calendar|override|fixed-override|account REQUESTS CLIENTS";
/// The session of the one node.
const SESSION: SessionId = SessionId(1);
/// Commands in a batch.
const BATCH: usize = 100;
/// A node reads the limits of a decision for its headers, its body and its metrics.
const READS: usize = 3;
/// No request is denied.
const LIMIT: u64 = 1 << 40;

#[derive(Clone, Copy, PartialEq)]
enum Case {
    /// A `FixedWindow`, and a log entry for each request. All other cases have [`BATCH`] requests in an entry.
    Single,
    /// A `FixedWindow`.
    Batch,
    /// A `CalendarWindow`.
    Calendar,
    /// A `CalendarWindow`, and an override for each client.
    Override,
    /// A `FixedWindow`, and an override for each client. Unlike a calendar window, its counters then have variants.
    FixedOverride,
    /// A `CalendarWindow` with accounts.
    Account,
}

impl Case {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "single" => Self::Single,
            "batch" => Self::Batch,
            "calendar" => Self::Calendar,
            "override" => Self::Override,
            "fixed-override" => Self::FixedOverride,
            "account" => Self::Account,
            _ => return None,
        })
    }

    fn has_overrides(self) -> bool {
        matches!(self, Self::Override | Self::FixedOverride)
    }
}

fn name(name: &str) -> PolicyName {
    PolicyName { namespace: "example".to_owned(), name: name.to_owned() }
}

fn policy(case: Case) -> Policy {
    let month = Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on: 1 };
    let (algorithm, window_ns, calendar) = match case {
        Case::Single | Case::Batch | Case::FixedOverride => (Algorithm::FixedWindow, Period::Day.nominal_ns(), None),
        _ => (Algorithm::CalendarWindow, Period::Month.nominal_ns(), Some(month)),
    };
    Policy {
        name: name("clients"),
        domain: "default".to_owned(),
        matches: vec![],
        count_by: vec!["client_id".to_owned()],
        limits: vec![Limit {
            name: "quota".to_owned(),
            algorithm,
            limit: LIMIT,
            window_ns,
            burst: 0,
            calendar,
            soft: false,
            block_ns: 0,
            unit: None,
        }],
        overrides: vec![],
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions {
            accounts: (case == Case::Account).then(AccountOptions::default),
            ..PolicyOptions::default()
        },
    }
}

fn quota_override(client: &str) -> QuotaOverride {
    QuotaOverride {
        name: name(client),
        policy: "clients".to_owned(),
        expires_at: None,
        priority: 0,
        limits: vec![LimitValues { name: "quota".to_owned(), limit: Some(2 * LIMIT), ..LimitValues::default() }],
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(client.to_owned()) }],
    }
}

/// Applies a part, as every node does with the bytes in its log.
fn apply(machine: &mut StateMachine, part: EncodedPart, stamp: u64) -> Result<(), Box<dyn Error>> {
    let mut packer = PartPacker::default();
    packer.add(part).map_err(|_| "the first part always fits")?;
    let outcomes = machine.apply_encoded(&packer.seal(ClusterTime(stamp)).into_bytes(), |step| step())?;
    if matches!(outcomes[..], [PartOutcome::Applied(_) | PartOutcome::Done]) {
        Ok(())
    } else {
        Err(format!("{outcomes:?}").into())
    }
}

/// A cluster with the policy and the overrides of a case. Its session has sent one part.
fn cluster(case: Case, clients: &[String]) -> Result<StateMachine, Box<dyn Error>> {
    let mut machine = StateMachine::new(Settings { secret: *b"an example's key", counters_max: 1 << 30 });
    machine.set_members([(1, "node-1".to_owned())].into());
    let date = Date::parse("2027-01-15T00:00:00Z").map(|date| date.offset_from(ClusterTime(1)));
    let open = Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SESSION };
    for part in [open, Part::RaiseFeatureLevel(feature_level::LATEST), Part::SetDate(date)] {
        apply(&mut machine, EncodedPart::new(&part)?, 1)?;
    }
    let put = clients.iter().filter(|_| case.has_overrides()).map(|client| quota_override(client)).collect();
    let commands = EncodedCommands::from_iter([
        Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy(case)])),
        Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() }),
    ]);
    apply(&mut machine, EncodedPart::of_commands(SESSION, 1, &commands)?, 1)?;
    Ok(machine)
}

fn matched(rules: &Rules, request: &Request, now: ClusterTime) -> Matched {
    let mut matched = rules.match_request(request);
    if matched.needs_date
        && let Some(date) = rules.date(now)
    {
        rules.resolve_periods(&mut matched, date);
    }
    matched
}

fn command(matched: &Matched) -> Command {
    Command::Decide { revision: matched.revision, charges: matched.charges.clone() }
}

fn respond(rules: &Rules, request: &Request, matched: &Matched) {
    black_box(rules.invalid_addresses(request, matched));
    for charge in &matched.charges {
        for _ in 0..READS {
            black_box((rules.policy(charge.policy), rules.limits(black_box(charge))));
        }
    }
}

/// Fails unless the requests of a client were charged under the limit of the case, because a refusal costs less.
fn verify(machine: &StateMachine, case: Case, request: &Request, charged: usize) -> Result<(), Box<dyn Error>> {
    let read = matched(&machine.rules(), &Request { hits: 0, ..request.clone() }, machine.now());
    let limit = if case.has_overrides() { 2 * LIMIT } else { LIMIT };
    match machine.evaluate(machine.now(), &command(&read)) {
        Outcome::Decided(it) if it.limits.iter().map(|it| it.remaining).eq([limit - charged as u64]) => Ok(()),
        other => Err(format!("after {charged} requests of the first client: {other:?}").into()),
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [case, count, clients] = arguments.as_slice() else { return Err(USAGE.into()) };
    let (case, count) = (Case::parse(case).ok_or(USAGE)?, count.parse::<usize>()?);
    let clients: Vec<_> = (0..clients.parse::<u64>()?).map(|number| format!("client-{number}")).collect();
    let requests: Vec<_> = clients.iter().map(|client| Request::of_client(client)).collect();
    let (mut machine, mut pending) = (cluster(case, &clients)?, requests.iter().cycle().take(count).peekable());
    let (mut sequence, mut batch) = (1, Vec::new());
    while pending.peek().is_some() {
        let (rules, next) = (machine.rules(), pending.by_ref().take(if case == Case::Single { 1 } else { BATCH }));
        batch.extend(next.map(|request| (request, matched(&rules, request, machine.now()))));
        sequence += 1;
        let commands: EncodedCommands = batch.iter().map(|(_, matched)| command(matched)).collect();
        apply(&mut machine, EncodedPart::of_commands(SESSION, sequence, &commands)?, sequence)?;
        for (request, matched) in &batch {
            respond(&rules, request, matched);
        }
        batch.clear();
    }
    verify(&machine, case, requests.first().ok_or(USAGE)?, count.div_ceil(clients.len()))?;
    println!("{count} requests of {} clients decided", clients.len());
    Ok(())
}
