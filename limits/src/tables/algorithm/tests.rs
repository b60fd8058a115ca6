//! Compares every algorithm with a slow, obvious reference, and checks the properties that all share.

use proptest::prelude::*;

use super::*;
use crate::base::level::{LATEST, Level, SLIDING_BINS};
use crate::testing::{SECOND, limit};

/// Each algorithm, with a feature level at which it has its own rules.
const RULES: [(Algorithm, u32); 5] = [
    (Algorithm::FixedWindow, LATEST),
    (Algorithm::SlidingWindow, SLIDING_BINS - 1),
    (Algorithm::SlidingWindow, LATEST),
    (Algorithm::TokenBucket, SLIDING_BINS),
    (Algorithm::TokenBucket, LATEST),
];

fn evaluate(counter: Option<&CounterValue>, now: ClusterTime, limit: &Limit, hits: i64, level: u32) -> Evaluation {
    if level < LATEST {
        legacy::evaluate(counter, now, limit, hits, Level(level))
    } else {
        super::evaluate(counter, now, limit, hits)
    }
}

/// One step on a counter, this long after the previous one.
#[derive(Clone, Copy, Debug)]
struct Step {
    after_ns: u64,
    hits: i64,
}

/// Windows last 1000 ns here, so that steps hit their edges.
const WINDOW: u64 = 1000;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let after_ns =
        prop_oneof![0..5u64, 0..WINDOW, WINDOW - 2..WINDOW + 3, 2 * WINDOW - 2..2 * WINDOW + 3, 0..20_000u64];
    let hits = prop_oneof![4 => 1..4i64, 1 => 0..1i64, 1 => -3..0i64, 1 => 4..15i64];
    prop::collection::vec((after_ns, hits).prop_map(|(after_ns, hits)| Step { after_ns, hits }), 1..60)
}

fn any_limit(algorithm: Algorithm) -> impl Strategy<Value = Limit> {
    (0..12u64, 0..15u64, prop_oneof![Just(WINDOW), 1..3 * WINDOW]).prop_map(move |(hits, burst, window_ns)| {
        let burst = if algorithm == Algorithm::TokenBucket { burst } else { hits };
        Limit { window_ns, burst, ..limit("l", algorithm, hits, window_ns) }
    })
}

/// A counter in its simplest implementation. It is checked before it is charged.
trait Reference {
    /// Hits used at `now`, rounded up.
    fn used(&mut self, now: u64) -> u64;
    fn add(&mut self, now: u64, hits: u64);
    fn refund(&mut self, now: u64, hits: u64);
}

/// The hits of one window, forgotten when it ends.
struct FixedLog {
    window: u64,
    start: Option<u64>,
    hits: u64,
}

impl Reference for FixedLog {
    fn used(&mut self, now: u64) -> u64 {
        if self.start.is_some_and(|start| now >= start + self.window) {
            self.start = None;
            self.hits = 0;
        }
        self.hits
    }

    fn add(&mut self, now: u64, hits: u64) {
        self.start.get_or_insert(now);
        self.hits += hits;
    }

    fn refund(&mut self, _: u64, hits: u64) {
        self.hits = self.hits.saturating_sub(hits);
    }
}

/// Every hit with the number of its window, counted from an anchor.
struct SlidingLog {
    window: u64,
    anchor: Option<u64>,
    /// The window last charged.
    last: u64,
    hits: Vec<u64>,
}

impl SlidingLog {
    fn number(&self, now: u64) -> Option<u64> {
        let number = (now - self.anchor?) / self.window;
        // A whole window passed without a charge, so the next charge starts a new first window.
        (number <= self.last + 1).then_some(number)
    }

    fn of(&self, number: u64) -> u64 {
        self.hits.iter().filter(|hit| **hit == number).count() as u64
    }
}

impl Reference for SlidingLog {
    fn used(&mut self, now: u64) -> u64 {
        let Some(number) = self.number(now) else { return 0 };
        let elapsed = (now - self.anchor.unwrap()) % self.window;
        let previous = number.checked_sub(1).map_or(0, |number| self.of(number));
        self.of(number) + (previous * (self.window - elapsed)).div_ceil(self.window)
    }

    fn add(&mut self, now: u64, hits: u64) {
        if self.number(now).is_none() {
            self.anchor = Some(now);
            self.hits.clear();
        }
        self.last = (now - self.anchor.unwrap()) / self.window;
        self.hits.extend((0..hits).map(|_| self.last));
    }

    fn refund(&mut self, now: u64, hits: u64) {
        let Some(number) = self.number(now) else { return };
        self.last = number;
        for _ in 0..hits {
            let newest = self.hits.iter().rposition(|hit| *hit == number);
            let newest = newest.or_else(|| self.hits.iter().rposition(|hit| *hit + 1 == number));
            if let Some(place) = newest {
                self.hits.remove(place);
            }
        }
    }
}

/// Every single hit.
struct HitLog {
    window: u64,
    hits: Vec<u64>,
}

impl Reference for HitLog {
    fn used(&mut self, now: u64) -> u64 {
        self.hits.retain(|hit| now - hit < self.window);
        self.hits.len() as u64
    }

    fn add(&mut self, now: u64, hits: u64) {
        self.hits.extend((0..hits).map(|_| now));
    }

    fn refund(&mut self, now: u64, hits: u64) {
        let left = self.used(now).saturating_sub(hits);
        self.hits.truncate(usize::try_from(left).unwrap());
    }
}

/// The level in hits × nanoseconds of the window, updated at every step.
struct Leaky {
    window: u64,
    limit: u64,
    level: u128,
    at: u64,
}

impl Reference for Leaky {
    fn used(&mut self, now: u64) -> u64 {
        let drained = u128::from(now - self.at) * u128::from(self.limit);
        self.level = self.level.saturating_sub(drained);
        self.at = now;
        saturate(self.level.div_ceil(u128::from(self.window)))
    }

    fn add(&mut self, now: u64, hits: u64) {
        self.used(now);
        self.level += u128::from(hits) * u128::from(self.window);
    }

    fn refund(&mut self, now: u64, hits: u64) {
        self.used(now);
        self.level = self.level.saturating_sub(u128::from(hits) * u128::from(self.window));
    }
}

fn reference(limit: &Limit, level: u32) -> Box<dyn Reference> {
    let window = limit.window_ns;
    match limit.algorithm {
        Algorithm::FixedWindow => Box::new(FixedLog { window, start: None, hits: 0 }),
        Algorithm::SlidingWindow if level >= SLIDING_BINS => Box::new(HitLog { window, hits: vec![] }),
        Algorithm::SlidingWindow => Box::new(SlidingLog { window, anchor: None, last: 0, hits: vec![] }),
        Algorithm::TokenBucket => Box::new(Leaky { window, limit: limit.limit, level: 0, at: 0 }),
        Algorithm::Concurrency | Algorithm::CalendarWindow | Algorithm::Balance => {
            unreachable!("it is not counted here")
        }
    }
}

fn capacity(limit: &Limit) -> u64 {
    match limit.algorithm {
        Algorithm::TokenBucket if limit.limit == 0 => 0,
        Algorithm::TokenBucket => limit.burst,
        _ => limit.limit,
    }
}

/// Runs the steps. `each` receives the counter before each step, and its evaluation.
fn run(limit: &Limit, level: u32, steps: &[Step], mut each: impl FnMut(Option<&CounterValue>, u64, i64, &Evaluation)) {
    let mut counter = None;
    let mut now = 17;
    for step in steps {
        now += step.after_ns;
        let evaluation = evaluate(counter.as_ref(), ClusterTime(now), limit, step.hits, level);
        each(counter.as_ref(), now, step.hits, &evaluation);
        counter = evaluation.charged.or(counter);
    }
}

fn equals_reference(limit: &Limit, level: u32, steps: &[Step]) {
    let mut slow = reference(limit, level);
    run(limit, level, steps, |_, now, hits, evaluation| {
        let size = hits.unsigned_abs();
        let admitted = hits <= 0 || slow.used(now) + size <= capacity(limit);
        assert_eq!(!evaluation.limit_state.exceeded, admitted, "{hits} hits at {now}");
        if admitted && hits > 0 {
            slow.add(now, size);
        } else if hits < 0 {
            slow.refund(now, size);
        }
        assert_eq!(evaluation.limit_state.remaining, capacity(limit).saturating_sub(slow.used(now)), "at {now}");
        assert_eq!(evaluation.charged.is_some() && hits > 0, admitted && hits > 0);
    });
}

proptest! {
    #[test]
    fn fixed_window_equals_a_log(limit in any_limit(Algorithm::FixedWindow), steps in steps()) {
        equals_reference(&limit, SLIDING_BINS, &steps);
    }

    #[test]
    fn sliding_window_of_a_small_limit_equals_a_log_of_all_hits(
        limit in any_limit(Algorithm::SlidingWindow),
        larger in prop_oneof![Just(0), 0..116u64],
        steps in steps(),
    ) {
        let limit = Limit { limit: limit.limit + larger, ..limit };
        let steps = steps.repeat(1 + usize::try_from(larger / 20).unwrap());
        equals_reference(&limit, SLIDING_BINS, &steps);
    }

    #[test]
    fn sliding_window_before_bins_equals_a_log_by_windows(
        limit in any_limit(Algorithm::SlidingWindow),
        steps in steps(),
    ) {
        equals_reference(&limit, SLIDING_BINS - 1, &steps);
    }

    #[test]
    fn token_bucket_equals_a_level_of_exact_fractions(limit in any_limit(Algorithm::TokenBucket), steps in steps()) {
        equals_reference(&limit, SLIDING_BINS, &steps);
    }

    /// The reported times are exact to the nanosecond: one nanosecond earlier the state is still the old one.
    #[test]
    fn reset_and_retry_times_are_exact_to_the_nanosecond(
        (algorithm, level) in prop::sample::select(&RULES),
        seed in any::<u64>(),
        steps in steps(),
    ) {
        let window = 1 + seed % 3000;
        let limit = Limit { burst: seed % 11, ..limit("l", algorithm, seed % 9, window) };
        run(&limit, level, &steps, |before, now, hits, evaluation| {
            let limit_state = evaluation.limit_state;
            let after = evaluation.charged.as_ref().or(before);
            let at = |ns: u64, hits: i64| evaluate(after, ClusterTime(now + ns), &limit, hits, level).limit_state;
            assert_eq!(at(limit_state.reset_ns, 0).remaining, capacity(&limit));
            assert_eq!(at(limit_state.reset_ns, 0).reset_ns, 0);
            if limit_state.reset_ns > 0 {
                assert_ne!(at(limit_state.reset_ns - 1, 0).reset_ns, 0);
            }
            match limit_state.retry_ns {
                0 => assert!(!limit_state.exceeded),
                u64::MAX => assert!(hits.unsigned_abs() > capacity(&limit)),
                retry => {
                    assert!(!at(retry, hits).exceeded, "denied after {retry}");
                    assert!(at(retry - 1, hits).exceeded, "admitted before {retry}");
                }
            }
        });
    }

    #[test]
    fn a_counter_at_the_end_of_its_life_equals_none(
        (algorithm, level) in prop::sample::select(&RULES),
        (hits, burst, window) in (0..20u64, 0..20u64, 1..5000u64),
        words in [0..5000u64, 0..40u64, 0..5000u64],
        later in 0..3u64,
        charge in -5..30i64,
    ) {
        let limit = Limit { burst, ..limit("l", algorithm, hits, window) };
        let bins = algorithm == Algorithm::SlidingWindow && level >= SLIDING_BINS;
        let may_owe = limit.algorithm == Algorithm::TokenBucket && level == LATEST && words[1] > limit.burst;
        let life_ns = if bins { life_ns(&limit) / 2 } else { life_ns(&limit) * (1 + u64::from(may_owe)) };
        let layout = if bins { CounterLayout::Bins(None) } else { CounterLayout::Words };
        let now = ClusterTime(words[0] + life_ns + later);
        let old = evaluate(Some(&CounterValue { words: CounterWords(words), layout }), now, &limit, charge, level);
        let none = evaluate(None, now, &limit, charge, level);
        if limit.limit == 0 && algorithm == Algorithm::TokenBucket {
            // Both deny, and the old counter may keep what was used before the limit was set to 0.
            prop_assert_eq!(old.limit_state, none.limit_state);
        } else {
            prop_assert_eq!(old, none);
        }
    }

    /// No values from a snapshot or a policy cause an overflow or a panic.
    #[test]
    fn any_values_are_evaluated_without_a_panic(
        (algorithm, level) in prop::sample::select(&RULES),
        words in any::<[u64; 3]>(),
        bins in prop::option::of(prop::collection::vec(any::<u8>(), 0..40)),
        figures in any::<[u64; 3]>(),
        now in any::<u64>(),
        hits in any::<i64>(),
    ) {
        let pick = |value: u64| match value % 4 { 0 => 0, 1 => u64::MAX, _ => value };
        let limit = Limit { burst: pick(figures[1]), ..limit("l", algorithm, pick(figures[0]), pick(figures[2])) };
        let words = words.map(pick);
        let layout = bins.map_or(CounterLayout::Words, |bins| CounterLayout::Bins(Some(bins.into())));
        let mut value = CounterValue { words: CounterWords(words), layout };
        let evaluation = evaluate(Some(&value), ClusterTime(pick(now)), &limit, hits, level);
        let _ = (life_ns(&limit), evaluate(None, ClusterTime(pick(now)), &limit, hits, level));
        if let Some(charged) = evaluation.charged {
            let _ = evaluate(Some(&charged), ClusterTime(u64::MAX), &limit, hits, level);
        }
        sliding_bins::squeeze(&mut value, 1);
    }

    #[test]
    fn zero_hits_change_nothing((algorithm, level) in prop::sample::select(&RULES), steps in steps()) {
        let limit = limit("l", algorithm, 5, WINDOW);
        run(&limit, level, &steps, |before, now, _, _| {
            let read = evaluate(before, ClusterTime(now), &limit, 0, level);
            assert_eq!(read.charged, None);
            assert!(!read.limit_state.exceeded);
        });
    }

    /// The documented bound of sliding windows without bins.
    #[test]
    fn no_span_of_a_window_sees_twice_the_limit(hits in 1..10u64, steps in steps()) {
        let limit = limit("l", Algorithm::SlidingWindow, hits, WINDOW);
        let steps: Vec<Step> = steps.into_iter().filter(|step| step.hits >= 0).collect();
        let mut log: Vec<u64> = vec![];
        run(&limit, SLIDING_BINS - 1, &steps, |before, now, hits, evaluation| {
            if hits <= 0 {
                return;
            }
            let within = |log: &[u64]| log.iter().filter(|hit| now - **hit < WINDOW).count() as u64;
            let after = evaluation.charged.as_ref().or(before).map(|value| value.words);
            let CounterWords([start, _, previous]) = after.unwrap_or(CounterWords([now, 0, 0]));
            if evaluation.charged.is_some() {
                log.extend((0..hits).map(|_| now));
                let measure = limit.limit - evaluation.limit_state.remaining;
                let faded = previous * (now - start) / WINDOW;
                assert!(within(&log) <= measure + faded, "{} over {measure} + {faded}", within(&log));
            }
            assert!(within(&log) < 2 * limit.limit);
        });
    }
}

/// Uses 6 of 10 hits, changes the limit, and returns how many are left.
fn after_using_6((algorithm, level): (Algorithm, u32), change: impl Fn(&mut Limit)) -> u64 {
    let mut limit = limit("l", algorithm, 10, 60 * SECOND);
    let used = evaluate(None, ClusterTime(5), &limit, 6, level).charged;
    change(&mut limit);
    evaluate(used.as_ref(), ClusterTime(5), &limit, 0, level).limit_state.remaining
}

#[test]
fn limit_or_window_changed_keeps_what_was_used() {
    for algorithm in RULES {
        let raised = after_using_6(algorithm, |limit| (limit.limit, limit.burst) = (100, 100));
        assert_eq!(raised, 94, "{algorithm:?} raised");
        let lowered = after_using_6(algorithm, |limit| (limit.limit, limit.burst) = (5, 5));
        assert_eq!(lowered, 0, "{algorithm:?} lowered");
        let longer = after_using_6(algorithm, |limit| limit.window_ns *= 60);
        assert_eq!(longer, 4, "{algorithm:?} with a longer window");
        let shorter = after_using_6(algorithm, |limit| limit.window_ns /= 60);
        assert_eq!(shorter, 4, "{algorithm:?} with a shorter window");
    }
    assert_eq!(after_using_6((Algorithm::TokenBucket, SLIDING_BINS), |limit| limit.burst = 50), 44);
}

#[test]
fn more_hits_than_the_limit_are_never_admitted() {
    for (algorithm, level) in RULES {
        let limit = limit("l", algorithm, 10, SECOND);
        let limit_state = evaluate(None, ClusterTime(0), &limit, 11, level).limit_state;
        assert!(limit_state.exceeded);
        assert_eq!((limit_state.retry_ns, limit_state.remaining, limit_state.reset_ns), (u64::MAX, 10, 0));
    }
}

#[test]
fn limit_of_0_denies_everything() {
    for (algorithm, level) in RULES {
        let limit = Limit { burst: 5, ..limit("l", algorithm, 0, SECOND) };
        for now in [0, SECOND, 1000 * SECOND] {
            let limit_state = evaluate(None, ClusterTime(now), &limit, 1, level).limit_state;
            assert!(limit_state.exceeded, "{algorithm:?}");
            assert_eq!(limit_state.retry_ns, u64::MAX);
        }
    }
}

#[test]
fn refund_never_takes_the_use_below_zero() {
    for (algorithm, level) in RULES {
        let limit = limit("l", algorithm, 10, SECOND);
        let at_1 = |counter: Option<&CounterValue>, hits| evaluate(counter, ClusterTime(1), &limit, hits, level);
        assert_eq!(at_1(None, -5).charged, None, "{algorithm:?}");
        let used = at_1(None, 3).charged;
        let refunded = at_1(used.as_ref(), i64::MIN);
        assert_eq!(refunded.limit_state.remaining, 10);
        assert_eq!(at_1(refunded.charged.as_ref(), 10).limit_state.remaining, 0);
    }
}

#[test]
fn largest_limit_and_window_stay_exact() {
    let limit = Limit {
        limit: Limit::LIMIT_MAX,
        burst: Limit::LIMIT_MAX,
        ..limit("l", Algorithm::TokenBucket, 0, Limit::WINDOW_NS_MAX)
    };
    let hits = i64::try_from(Limit::LIMIT_MAX).unwrap();
    let full = evaluate(None, ClusterTime(0), &limit, hits, 0);
    assert_eq!(full.limit_state.reset_ns, Limit::WINDOW_NS_MAX);
    // One hit takes 31.6 ns, so the first is back after 32.
    let one = evaluate(full.charged.as_ref(), ClusterTime(31), &limit, 1, 0).limit_state;
    assert_eq!((one.exceeded, one.retry_ns), (true, 1));
    assert!(!evaluate(full.charged.as_ref(), ClusterTime(32), &limit, 1, 0).limit_state.exceeded);
}
