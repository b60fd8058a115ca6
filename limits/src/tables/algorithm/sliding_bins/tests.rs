//! Compares sliding windows in bins with a log of all hits: they never exceed the limit, and deny early by at most the
//! documented part.

use proptest::prelude::*;

use super::*;
use crate::base::level::{Level, SLIDING_BINS};
use crate::base::time::ClusterTime;
use crate::policy::Algorithm;
use crate::testing::{SECOND, limit};

const WINDOW: u64 = 1_000_000;

fn sliding(hits: u64) -> Limit {
    limit("l", Algorithm::SlidingWindow, hits, WINDOW)
}

/// The hits that were admitted.
#[derive(Default)]
struct Log(Vec<(u64, u64)>);

impl Log {
    /// Hits that are less than a window old.
    fn used(&self, now: u64) -> u64 {
        self.0.iter().filter(|(at, _)| now - at < WINDOW).map(|(_, hits)| hits).sum()
    }

    fn take_in(&mut self, now: u64, mut hits: i64) {
        if hits > 0 {
            self.0.push((now, hits.unsigned_abs()));
        }
        for (at, charged) in self.0.iter_mut().rev().filter(|(at, _)| now - at < WINDOW) {
            if hits < 0 {
                let taken = hits.unsigned_abs().min(*charged);
                *charged -= taken;
                hits += taken.cast_signed();
                debug_assert!(*at <= now);
            }
        }
    }
}

/// One step: time passes, then a part of the limit, in millionths, is charged or refunded.
#[derive(Clone, Copy, Debug)]
struct ChargeStep {
    after_ns: u64,
    millionths: i64,
}

fn steps() -> impl Strategy<Value = Vec<ChargeStep>> {
    let after_ns = prop_oneof![4 => Just(0), 12 => 0..WINDOW / 100, 4 => 0..WINDOW / 5, 1 => WINDOW - 2..WINDOW + 3];
    let millionths =
        prop_oneof![12 => 0..9000i64, 6 => 0..40_000i64, 1 => 0..900_000i64, 1 => -60_000..0i64, 1 => Just(0)];
    let step = (after_ns, millionths).prop_map(|(after_ns, millionths)| ChargeStep { after_ns, millionths });
    prop::collection::vec(step, 1..500)
}

/// Limits of every magnitude.
fn limits() -> impl Strategy<Value = u64> {
    (0..50u32, any::<u64>())
        .prop_map(|(bits, number)| 1 + number % (1 << bits))
        .prop_map(|hits| hits.min(Limit::LIMIT_MAX))
}

impl ChargeStep {
    /// At least one hit, unless the step only reads.
    fn hits(self, limit: u64) -> i64 {
        let part = i128::from(self.millionths) * i128::from(limit) / 1_000_000;
        i64::try_from(part).unwrap() + self.millionths.signum()
    }
}

fn bins_of(value: &CounterValue) -> usize {
    Bins::at(Some(value), value.words.0[0], u64::MAX).bins.len()
}

/// Checks an evaluation against the log and adds it there. `early` is the number of hits that may count for too long.
fn check(log: &mut Log, now: u64, limit: &Limit, hits: i64, early: u64, evaluation: &Evaluation) {
    let used = log.used(now);
    let size = hits.unsigned_abs();
    let limit_state = evaluation.limit_state;
    if hits > 0 && limit_state.exceeded {
        assert!(used + size + early > limit.limit, "{size} denied with {used} of {} used", limit.limit);
    } else {
        assert!(hits <= 0 || used + size <= limit.limit, "{size} admitted with {used} of {} used", limit.limit);
        log.take_in(now, hits);
    }
    let left = limit.limit.saturating_sub(log.used(now));
    assert!(limit_state.remaining <= left, "{} left of {left}", limit_state.remaining);
    assert!(limit_state.remaining + early >= left, "{} left of {left}", limit_state.remaining);
    if let Some(value) = &evaluation.charged {
        assert!(bins_of(value) <= BINS_MAX, "{} bins", bins_of(value));
        let CounterLayout::Bins(older) = &value.layout else { panic!("words") };
        assert!(are_older_bins(value.words, older.as_deref().unwrap_or(&[])));
        assert_eq!(older.is_some(), value.words.0[2] > 0);
    }
}

/// A denied request learns when it will be admitted, to the nanosecond.
fn retry_comes_true(value: Option<&CounterValue>, now: u64, limit: &Limit, hits: i64, retry_ns: u64) {
    if hits.unsigned_abs() > limit.limit {
        assert_eq!(retry_ns, u64::MAX);
    } else {
        assert!(!evaluate(value, now + retry_ns, limit, hits).limit_state.exceeded, "denied after {retry_ns}");
        assert!(evaluate(value, now + retry_ns - 1, limit, hits).limit_state.exceeded, "admitted before {retry_ns}");
    }
}

proptest! {
    #[test]
    fn no_window_admits_more_than_the_limit_or_denies_early(hits in limits(), steps in steps()) {
        let limit = sliding(hits);
        let mut value = None;
        let mut log = Log::default();
        let mut now = 17;
        for step in steps {
            now += step.after_ns;
            let hits = step.hits(limit.limit);
            let evaluation = evaluate(value.as_ref(), now, &limit, hits);
            check(&mut log, now, &limit, hits, limit.limit / PART, &evaluation);
            if evaluation.limit_state.exceeded {
                retry_comes_true(value.as_ref(), now, &limit, hits, evaluation.limit_state.retry_ns);
            }
            value = evaluation.charged.or(value);
        }
    }

    /// A limit changes with a policy, with an override and with a request's own limit.
    #[test]
    fn limit_changed_the_error_stays_within_that_of_the_largest(
        all in prop::collection::vec(limits(), 1..5),
        steps in prop::collection::vec((0..5usize, steps()), 1..6),
    ) {
        let mut value = None;
        let mut log = Log::default();
        let mut now = 17;
        // When a charge was last admitted under each limit.
        let mut latest = vec![None; all.len()];
        for (which, steps) in steps {
            let which = which % all.len();
            let limit = sliding(all[which]);
            for step in steps {
                now += step.after_ns;
                let hits = step.hits(limit.limit);
                let evaluation = evaluate(value.as_ref(), now, &limit, hits);
                let recent = |at: &Option<u64>| at.is_some_and(|at| now - at < 2 * WINDOW);
                let largest = all.iter().zip(&latest).filter(|(_, at)| recent(at)).map(|(limit, _)| *limit).max();
                let early = largest.unwrap_or(0).max(limit.limit) / PART;
                check(&mut log, now, &limit, hits, early, &evaluation);
                if evaluation.charged.is_some() {
                    latest[which] = Some(now);
                }
                value = evaluation.charged.or(value);
            }
        }
    }

    /// Merging bins because of the memory limit never admits more than the limit.
    #[test]
    fn bins_merged_to_save_memory_never_admit_more_than_the_limit(
        hits in limits(),
        steps in steps(),
        weights in prop::collection::vec(prop::option::of(1..16u64), 500),
    ) {
        let limit = sliding(hits);
        let mut value = None;
        let mut log = Log::default();
        let mut now = 17;
        for (step, weight) in steps.into_iter().zip(weights) {
            now += step.after_ns;
            let hits = step.hits(limit.limit);
            let evaluation = evaluate(value.as_ref(), now, &limit, hits);
            check(&mut log, now, &limit, hits, limit.limit, &evaluation);
            let charged = evaluation.charged.is_some();
            value = evaluation.charged.or(value);
            if let (true, Some(value), Some(weight)) = (charged, &mut value, weight) {
                let read = |value: &CounterValue| evaluate(Some(value), now, &limit, 0).limit_state;
                let before = read(value);
                squeeze(value, weight);
                prop_assert!(value.weight() <= weight);
                prop_assert_eq!(read(value), before);
            }
        }
    }

    /// A counter of two windows continues in bins. The hits that it admits from then on never take a span of a window
    /// above the limit, and one window later it is as exact as any other.
    #[test]
    fn counter_of_two_windows_converted_to_bins_keeps_the_limit(
        hits in limits(),
        before in steps(),
        behind in steps(),
    ) {
        let limit = sliding(hits);
        let mut value = None;
        let mut log = Log::default();
        let mut now = 17;
        for step in before {
            now += step.after_ns;
            let hits = step.hits(limit.limit);
            let words = value.as_ref().map(|value: &CounterValue| value.words);
            let evaluation = super::super::two_windows::evaluate(words, now, &limit, hits);
            if !evaluation.limit_state.exceeded {
                log.take_in(now, hits);
            }
            value = evaluation.charged.or(value);
        }
        let mut converted = None;
        for step in behind {
            now += step.after_ns;
            let hits = step.hits(limit.limit);
            let evaluation = evaluate(value.as_ref(), now, &limit, hits);
            let exact = converted.is_some_and(|at| now - at >= WINDOW);
            check(&mut log, now, &limit, hits, if exact { limit.limit / PART } else { limit.limit }, &evaluation);
            if evaluation.charged.is_some() {
                converted.get_or_insert(now);
            }
            value = evaluation.charged.or(value);
        }
    }
}

/// The algorithm with two windows denied some of these requests.
#[test]
fn client_within_its_limit_is_never_denied() {
    let millisecond = SECOND / 1000;
    let cases = [(1, 2100, 20, 10), (2, 1050, 11, 7), (5, 420, 28, 24), (1, 2000, 20, 10), (5, 400, 100, 81)];
    for (hits, pause, requests, before) in cases {
        let limit = limit("l", Algorithm::SlidingWindow, hits, 2 * SECOND);
        let admitted = |level| {
            let mut value = None;
            let admitted = (0..requests).filter(|number| {
                let now = ClusterTime(17 + number * pause * millisecond);
                let evaluation =
                    crate::tables::algorithm::legacy::evaluate(value.as_ref(), now, &limit, 1, Level(level));
                value = evaluation.charged.or(value.take());
                !evaluation.limit_state.exceeded
            });
            admitted.count() as u64
        };
        let both = (admitted(SLIDING_BINS - 1), admitted(SLIDING_BINS));
        assert_eq!(both, (before, requests), "{hits} in 2 s, one each {pause} ms");
    }
}

#[test]
fn hits_at_one_instant_share_a_bin() {
    let limit = sliding(100);
    let mut value = None;
    for _ in 0..100 {
        value = evaluate(value.as_ref(), 5, &limit, 1).charged;
    }
    let value = value.unwrap();
    assert_eq!((value.words, &value.layout), (CounterWords([5, 100, 0]), &CounterLayout::Bins(None)));
    assert_eq!(value.weight(), 1);
    assert!(evaluate(Some(&value), 5 + WINDOW - 1, &limit, 1).limit_state.exceeded);
    assert!(!evaluate(Some(&value), 5 + WINDOW, &limit, 100).limit_state.exceeded, "a hit a window old counts no more");
}

/// The documented maximum: 28 times the memory of a plain counter.
#[test]
fn largest_counter_weighs_at_most_28() {
    let limit = Limit { limit: Limit::LIMIT_MAX, ..limit("l", Algorithm::SlidingWindow, 0, Limit::WINDOW_NS_MAX) };
    let mut value = None;
    let mut now = 17;
    for _ in 0..400 {
        now += Limit::WINDOW_NS_MAX / 130;
        let hits = i64::try_from(limit.limit / 128).unwrap() + 1;
        value = evaluate(value.as_ref(), now, &limit, hits).charged.or(value);
    }
    let value = value.unwrap();
    assert!(bins_of(&value) > 120, "{}", bins_of(&value));
    assert!(value.weight() <= 28, "{}", value.weight());
}

#[test]
fn numbers_are_decoded_as_encoded_and_invalid_bytes_refused() {
    for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX - 1, u64::MAX] {
        let mut bytes = SmallVec::new();
        write_number(number, &mut bytes);
        let mut rest = bytes.as_slice();
        assert_eq!((read_number(&mut rest), rest), (Some(number), &[][..]));
        assert_eq!(read_number(&mut &bytes[..bytes.len() - 1]), None);
    }
    assert_eq!(read_number(&mut &[0xff; 11][..]), None);
    assert_eq!(read_number(&mut &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2][..]), None);
}
