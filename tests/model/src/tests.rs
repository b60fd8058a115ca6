use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_limits::feature_level::{LATEST, RESERVATIONS};
use quorate_limits::{
    Algorithm, Batch, Date, Enforcement, KeyMatch, Limit, LimitValues, OnUnavailable, Policy, PolicyName,
    PolicyOptions, QuotaOverride, Request, ValueMatch,
};

use crate::generator::Generator;
use crate::{Event, History, SECOND, Violation};

/// Long enough for several changes of each policy. Reservations stay in the model's lists, so longer ones are slower.
const HISTORY_STEPS: u64 = 200;

struct Finding {
    seed: u64,
    violation: Violation,
    log: Vec<Batch>,
}

pub fn setting(name: &str, unless_set: u64) -> u64 {
    std::env::var(name).map_or(unless_set, |value| value.parse().unwrap())
}

/// Returns how many steps the model has checked. A panic is a violation too, so that a long run goes on.
fn run(history: &mut History) -> Result<u64, Violation> {
    let checked_steps = AssertUnwindSafe(|| {
        for done in 0..HISTORY_STEPS {
            history.step()?;
            if !history.is_checked {
                return Ok(done);
            }
        }
        Ok(HISTORY_STEPS)
    });
    catch_unwind(checked_steps)
        .unwrap_or_else(|_| Err(Violation { class: "a panic".to_owned(), detail: "see above".to_owned() }))
}

/// Prints every seed with a violation, then the shortest history of each class, and the log of the shortest of all.
/// Returns how often each event has occurred.
fn assert_allowed(what: &str, steps: u64, prepare: fn(&mut History)) -> BTreeMap<Event, u64> {
    let mut events = BTreeMap::new();
    let (mut seed, wanted, mut steps, mut count) = (setting("FIRST", 0), setting("STEPS", steps), 0, 0);
    let mut shortest = BTreeMap::<String, Finding>::new();
    while steps < wanted {
        let mut history = History::new(seed, LATEST);
        prepare(&mut history);
        match run(&mut history) {
            Ok(checked) => steps += checked,
            Err(violation) => {
                println!("{what}, seed {seed}: {}", violation.class);
                (steps, count) = (steps + HISTORY_STEPS, count + 1);
                if shortest.get(&violation.class).is_none_or(|known| history.log.len() < known.log.len()) {
                    shortest.insert(violation.class.clone(), Finding { seed, violation, log: history.log });
                }
            }
        }
        for event in Event::OF_LOCKOUTS.into_iter().chain(Event::OF_ACCOUNTS).chain(Event::OF_PLANS) {
            *events.entry(event).or_default() += history.model.count(event);
        }
        seed += 1;
    }
    let mut text = String::new();
    for batch in shortest.values().map(|finding| &finding.log).min_by_key(|log| log.len()).into_iter().flatten() {
        writeln!(text, "{batch:?}").unwrap();
    }
    for Finding { seed, violation, .. } in shortest.values() {
        writeln!(text, "{violation}\nrepeat it with FIRST={seed} STEPS=1").unwrap();
    }
    assert!(count == 0, "{text}{count} violations");
    println!("figure: {steps} steps of {what} without a difference");
    events
}

#[test]
fn random_histories_have_only_outcomes_that_the_documentation_allows() {
    assert_allowed("the model", 25_000, |_| {});
}

#[test]
fn random_histories_with_accounts_add_up_and_have_each_event_once() {
    assert_allowed("the model of accounts", 20_000, History::favour_accounts);
}

#[test]
fn random_histories_with_changing_plans_have_the_right_limits_and_events() {
    const STEPS: u64 = 6_000;
    let events = assert_allowed("the model of plans", STEPS, History::favour_plans);
    assert_occurred(events, &Event::OF_PLANS, STEPS);
}

#[test]
fn random_histories_of_one_customer_have_the_figures_of_their_entries() {
    const STEPS: u64 = 4_000;
    let events = assert_allowed("the model of one customer", STEPS, History::favour_one_customer);
    assert_occurred(events, &Event::OF_ACCOUNTS, STEPS);
}

#[test]
fn random_histories_block_the_right_clients_and_match_the_right_paths() {
    const STEPS: u64 = 16_000;
    let mut events = assert_allowed("the model of lockouts", STEPS, History::favour_lockouts);
    *events.entry(Event::BlockOutlastsOverride).or_default() +=
        (0..200).map(run_into_an_expiring_override).sum::<u64>();
    assert_occurred(events, &Event::OF_LOCKOUTS, STEPS);
}

/// A run of fewer `steps` may miss some.
fn assert_occurred(mut events: BTreeMap<Event, u64>, wanted: &[Event], steps: u64) {
    events.retain(|event, _| wanted.contains(event));
    println!("figure: {events:?}");
    assert!(setting("STEPS", steps) < steps || events.values().all(|count| *count > 0), "some never occur: {events:?}");
}

/// A client that is blocked shortly before its override expires is too rare in the other histories. Returns how often it was.
fn run_into_an_expiring_override(seed: u64) -> u64 {
    let start = Date::from_seconds(1_800_000_000);
    let mut generator = Generator::new(seed, "default", LATEST);
    generator.favour_lockouts();
    let name = generator.policy_name();
    let policy = generator.policy(name);
    if !policy.has_lockout() {
        return 0;
    }
    let mut expiring = generator.quota_override(&policy, start);
    expiring.expires_at = Some(Date::from_seconds(start.seconds() + 2));
    let mut history = History::given(vec![policy], vec![expiring], start).unwrap();
    for _ in 0..30 {
        let hits = generator.hits().try_into().unwrap();
        history.decide(&generator.request(hits)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        history.wait(SECOND / 10).unwrap();
    }
    history.model.count(Event::BlockOutlastsOverride)
}

#[test]
fn request_that_fits_only_under_an_expiring_override_starts_a_block_and_has_no_retry_time() {
    let start = Date::from_seconds(1_800_000_000);
    let name = PolicyName { namespace: "default".to_owned(), name: "p".to_owned() };
    let limit = Limit {
        name: "one".to_owned(),
        algorithm: Algorithm::FixedWindow,
        limit: 10,
        window_ns: 60 * SECOND,
        burst: 10,
        calendar: None,
        soft: false,
        unit: None,
        block_ns: 600 * SECOND,
    };
    let expiring = QuotaOverride {
        name: name.clone(),
        policy: name.name.clone(),
        expires_at: Some(Date::from_seconds(start.seconds() + 120)),
        limits: vec![LimitValues { name: limit.name.clone(), limit: Some(100), ..LimitValues::default() }],
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Any }],
        priority: 0,
    };
    let policy = Policy {
        name,
        domain: "default".to_owned(),
        matches: Vec::new(),
        count_by: vec!["client_id".to_owned()],
        limits: vec![limit],
        overrides: Vec::new(),
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    };
    let request = |hits| Request { hits, ..Request::of_client("a") };
    let mut history = History::given(vec![policy], vec![expiring], start).unwrap();
    assert!(history.decide(&request(80)).unwrap().admitted);
    let state = history.decide(&request(50)).unwrap().policies[0].limits[0];
    assert_eq!((state.blocked_seconds, state.retry_ns), (600, u64::MAX));
}

/// Feature level 2 has known defects, so it shows that the model and its generator find them.
#[test]
fn defects_of_feature_level_2_are_found_in_random_histories() {
    let mut wanted = BTreeSet::from([
        // A bucket forgets its debt, from an overdraft or from a settlement.
        "TokenBucket with overdraft asks for a retry too early, at a check",
        "TokenBucket reports a wrong reset, at a settlement",
        "SlidingWindow leased with a given limit admits too much, at a check",
        // A refund under an override erases what was used without it.
        "TokenBucket shared by overrides has too much left, at a check",
        // A settlement leaves fewer hits than were used.
        "SlidingWindow has too much left, at a settlement",
        "TokenBucket has too much left, at a settlement",
        "a lock has too many holders, at a lock command",
        "a repeated request gets another answer, at an attempt",
        // An override with a short window erases what was used in the long one.
        "FixedWindow shared by overrides has too much left, at a check",
    ]);
    for seed in 0..5000 {
        let mut history = History::new(seed, RESERVATIONS);
        if let Some(violation) = (0..HISTORY_STEPS).find_map(|_| history.step().err())
            && wanted.remove(violation.class.as_str())
        {
            println!("figure: seed {seed} finds: {}", violation.class);
        }
        if wanted.is_empty() {
            return;
        }
    }
    panic!("not found: {wanted:?}");
}
