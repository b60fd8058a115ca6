//! Measures how long the largest log entry takes to apply. Until then a node applies nothing else and serves no reads.

use std::sync::Arc;
use std::time::Instant;

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    Algorithm, Batch, ClusterTime, Command, Descriptor, Enforcement, KeyMatch, Limit, OnUnavailable, Outcome, Override,
    Owner, Part, PartOutcome, Policy, PolicyName, PolicyOptions, PolicyOutcome, Request, Run, SessionId, SetId,
    Settings, StagingCommand, StateMachine, ValueMatch,
};

use crate::Options;
use crate::report::Figure;

/// The largest size of the commands in one entry.
const BATCH_BYTES: usize = 4 << 20;
/// Each request matches 15 policies of 16 limits.
const POLICIES: usize = 15;
const LIMITS: usize = 16;
const SESSION: SessionId = SessionId(7);
const HOUR_NS: u64 = 3600 * 1_000_000_000;

/// The commands of an entry for this many clients.
type Shape = fn(&StateMachine, usize) -> Vec<Command>;

const SHAPES: [(&str, Shape); 2] = [
    ("batch", |state, count| (0..count).map(|client| command(state, client..client + 1)).collect()),
    ("command", |state, count| vec![command(state, 0..count)]),
];

pub fn figures(options: Options) -> Result<Vec<Figure>, String> {
    let mut figures = vec![];
    for algorithm in [Algorithm::FixedWindow, Algorithm::SlidingWindow] {
        for (entry, shape) in SHAPES {
            let runs = (0..options.runs).map(|_| measure(algorithm, shape)).collect::<Result<Vec<_>, _>>()?;
            let each = |what, unit, value: fn(&Applies) -> f64| {
                Figure::new(format!("largest {entry}, {algorithm:?}: {what}"), unit, runs.iter().map(value).collect())
            };
            figures.extend([
                each("counters", "counters", |run| run.counters as f64),
                each("new", "ms", |run| run.new_ms),
                each("existing", "ms", |run| run.existing_ms),
            ]);
        }
    }
    let runs = (0..options.runs).map(|_| measure_policies()).collect::<Result<Vec<_>, _>>()?;
    let (times, sizes): (_, Vec<_>) = runs.into_iter().map(|(ms, bytes)| (ms, bytes as u64)).unzip();
    figures.push(Figure::mebibytes("largest set of policies: size", &sizes));
    figures.push(Figure::new("largest set of policies: apply", "ms", times));
    Ok(figures)
}

/// The largest entries of one shape, applied to a new state machine.
struct Applies {
    /// In each entry.
    counters: usize,
    /// The entry that creates the counters, in an empty table.
    new_ms: f64,
    /// The slowest of the later ones: two that use the counters up, and one that is denied.
    existing_ms: f64,
}

fn measure(algorithm: Algorithm, shape: Shape) -> Result<Applies, String> {
    let mut state = new_state_machine(algorithm);
    let mut sequence = 0;
    let mut batch = |state: &StateMachine, count| {
        sequence += 1;
        let part = Part::Commands { session: SESSION, sequence, commands: Arc::new(shape(state, count)) };
        Batch { stamp: ClusterTime(1_000_000_000 + sequence), parts: vec![part] }
    };
    let bytes_of_ten = batch(&state, 10).encode().len();
    let count = BATCH_BYTES * 10 / bytes_of_ten - 1;
    if batch(&state, count).encode().len() > BATCH_BYTES {
        return Err("the batch is larger than the maximum".to_owned());
    }
    let counters = count * POLICIES * LIMITS;
    let mut apply = || {
        let batch = batch(&state, count);
        let started = Instant::now();
        // Freeing them is not timed.
        let _outcomes = state.apply(&batch);
        let ms = started.elapsed().as_secs_f64() * 1e3;
        match state.counters() {
            // A counter that takes more memory counts as several.
            found if found >= counters => Ok(ms),
            found => Err(format!("{found} of {counters} counters are in use")),
        }
    };
    Ok(Applies { counters, new_ms: apply()?, existing_ms: apply()?.max(apply()?).max(apply()?) })
}

/// Measures how many milliseconds it takes to apply the largest set of policies once all of its pieces are staged. Also
/// returns the size of the set in bytes.
fn measure_policies() -> Result<(f64, usize), String> {
    let mut state = new_state_machine(Algorithm::FixedWindow);
    let matches = vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(String::new()) }];
    let one = Override { matches, limits: policy(Algorithm::FixedWindow, 0).limits, priority: 0 };
    let large = |name: usize| {
        let mut overrides = vec![one.clone(); 256];
        for (at, over) in overrides.iter_mut().enumerate() {
            over.matches[0].value = ValueMatch::Exact(format!("client-{name}-{at}"));
        }
        Policy { overrides, ..policy(Algorithm::FixedWindow, name) }
    };
    let bytes_of_one = large(1000).encoded_bytes();
    let count = usize::try_from(Policy::TABLE_BYTES_MAX).map_err(|error| error.to_string())? / bytes_of_one;
    let mut send = |sequence: usize, command| {
        let part =
            Part::Commands { session: SESSION, sequence: sequence as u64 + 1, commands: Arc::new(vec![command]) };
        state.apply(&Batch { stamp: ClusterTime(1_000_000_000), parts: vec![part] })
    };
    for piece in 0..count {
        let policies = vec![large(1000 + piece)];
        send(piece, Command::Staging(StagingCommand::Stage { set: SetId(1), piece: piece as u32, policies }));
    }
    let replace = StagingCommand::ReplaceAll { owner: Owner::Api, set: SetId(1), pieces: count as u32 };
    let started = Instant::now();
    let outcomes = send(count, Command::Staging(replace));
    let ms = started.elapsed().as_secs_f64() * 1e3;
    match outcomes.first() {
        Some(PartOutcome::Applied(outcomes))
            if matches!(outcomes.to_vec()[..], [Outcome::Policies(PolicyOutcome::Applied { .. })]) =>
        {
            Ok((ms, count * bytes_of_one))
        }
        other => Err(format!("the set of policies was not applied: {other:?}")),
    }
}

fn policy(algorithm: Algorithm, name: usize) -> Policy {
    let limit = |name| Limit {
        block_ns: 0,
        name: format!("l{name}"),
        algorithm,
        limit: 3,
        window_ns: HOUR_NS,
        burst: 3,
        calendar: None,
        soft: false,
        unit: None,
    };
    Policy {
        name: PolicyName { namespace: "bench".to_owned(), name: format!("p{name}") },
        domain: "default".to_owned(),
        matches: vec![],
        count_by: vec!["client_id".to_owned()],
        limits: (0..LIMITS).map(limit).collect(),
        overrides: vec![],
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    }
}

/// A state machine whose policies allow each client three hits per limit.
fn new_state_machine(algorithm: Algorithm) -> StateMachine {
    let mut state = StateMachine::new(Settings { secret: [1; 16], counters_max: Settings::COUNTERS_MAX_DEFAULT });
    let put =
        quorate_limits::PolicyChange::Put(Owner::Api, (0..POLICIES).map(|name| policy(algorithm, name)).collect());
    let open = Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SessionId(1) };
    let change = Command::ChangePolicies(put);
    let put = Part::Commands { session: SessionId(1), sequence: 1, commands: Arc::new(vec![change]) };
    let session = Part::OpenSession { node: 2, run: Run { boot: 1, name: 2 }, session: SESSION };
    let parts = vec![open, session, Part::RaiseFeatureLevel(LATEST), put];
    state.apply(&Batch { stamp: ClusterTime(1_000_000_000), parts });
    assert_eq!(state.feature_level(), LATEST);
    state
}

/// A request with one descriptor for each of these clients.
fn command(state: &StateMachine, clients: std::ops::Range<usize>) -> Command {
    let descriptors = clients.map(|client| Descriptor::of([("client_id", format!("client-{client}").as_str())]));
    let request = Request { domain: "default".into(), descriptors: descriptors.collect(), hits: 1 };
    let matched = state.rules().match_request(&request);
    Command::Decide { revision: matched.revision, charges: matched.charges }
}
