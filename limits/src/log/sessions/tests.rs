//! Sessions and the results they keep.

use super::*;
use crate::log::outcome::{Decision, LimitState};

const S: SessionId = SessionId(7);

fn run(boot: u64) -> Run {
    Run { boot, name: 100 + boot }
}

fn opened() -> Sessions {
    let mut sessions = Sessions::default();
    assert_eq!(sessions.open(1, run(1), S), PartOutcome::Done);
    sessions
}

/// A result with this many limit states, which `remaining` distinguishes from others.
fn result(remaining: u64, limits: usize) -> NewResult {
    let limit = LimitState { remaining, ..LimitState::default() };
    let mut result = NewResult::with_capacity(1);
    result.push(&Outcome::Decided(Decision { admitted: true, limits: vec![limit; limits].into() }));
    result
}

fn keep(sessions: &mut Sessions, sequence: Sequence) {
    assert_eq!(sessions.answer(S, sequence), None, "{sequence}");
    sessions.keep(S, sequence, result(sequence, 1));
}

#[test]
fn session_not_open_is_unknown() {
    assert_eq!(opened().answer(SessionId(8), 1), Some(PartOutcome::UnknownSession));
}

#[test]
fn resent_part_gets_the_kept_result() {
    let mut sessions = opened();
    keep(&mut sessions, 1);
    assert_eq!(sessions.answer(S, 1), Some(PartOutcome::Applied(result(1, 1).outcomes.finish())));
}

#[test]
fn results_of_the_latest_64_sequences_are_kept() {
    let mut sessions = opened();
    assert_eq!(sessions.answer(S, 0), Some(PartOutcome::SequenceTooOld));
    keep(&mut sessions, 1);
    keep(&mut sessions, 100);
    assert_eq!(sessions.answer(S, 1), Some(PartOutcome::SequenceTooOld));
    assert_eq!(sessions.answer(S, 36), Some(PartOutcome::SequenceTooOld));
    assert_eq!(sessions.answer(S, 37), None, "a gap inside the window applies when it arrives");
    keep(&mut sessions, 37);
    assert_eq!(sessions.answer(S, 37), Some(PartOutcome::Applied(result(37, 1).outcomes.finish())));
    for sequence in 101..=300 {
        keep(&mut sessions, sequence);
    }
    assert_eq!(sessions.open[&S].results.len(), 64);
    keep(&mut sessions, u64::MAX);
    assert_eq!(sessions.open[&S].results.len(), 1);
}

#[test]
fn large_results_are_dropped_early_and_their_parts_refused() {
    let mut sessions = opened();
    let half = usize::try_from(KEPT_STATES_MAX / 2).unwrap() - 1;
    for sequence in [1, 3, 4] {
        sessions.keep(S, sequence, result(sequence, half));
    }
    assert_eq!(sessions.answer(S, 1), Some(PartOutcome::SequenceTooOld));
    assert_eq!(sessions.answer(S, 2), None);
    assert!(sessions.answer(S, 3).is_some_and(|outcome| matches!(outcome, PartOutcome::Applied(_))));
    sessions.keep(S, 5, result(5, 3 * half));
    assert_eq!(sessions.answer(S, 5), Some(PartOutcome::SequenceTooOld), "too large to keep at all");
    assert_eq!(sessions.open[&S].states, 0);
    keep(&mut sessions, 6);
}

#[test]
fn newer_session_of_a_node_ends_the_earlier_one() {
    let mut sessions = opened();
    keep(&mut sessions, 1);
    assert_eq!(sessions.open(1, run(2), SessionId(8)), PartOutcome::Done);
    assert_eq!(sessions.answer(S, 1), Some(PartOutcome::UnknownSession));
    assert_eq!(sessions.answer(SessionId(8), 1), None);
}

#[test]
fn session_opened_again_keeps_its_results() {
    let mut sessions = opened();
    keep(&mut sessions, 1);
    assert_eq!(sessions.open(1, run(1), S), PartOutcome::Done);
    assert_eq!(sessions.answer(S, 1), Some(PartOutcome::Applied(result(1, 1).outcomes.finish())));
}

#[test]
fn earlier_start_or_the_same_one_again_is_a_stale_disk() {
    let mut sessions = opened();
    sessions.open(1, run(5), SessionId(8));
    for older in [run(4), Run { boot: 5, name: 1 }] {
        assert_eq!(sessions.open(1, older, SessionId(9)), PartOutcome::StaleDisk { latest: run(5) });
    }
    assert_eq!(sessions.answer(SessionId(8), 1), None, "the open session stays open");
    assert_eq!(sessions.open(1, run(5), SessionId(9)), PartOutcome::Done, "the same process opens another");
    assert_eq!(sessions.runs().get(&1), Some(&run(5)));
}

#[test]
fn id_of_another_nodes_session_is_refused() {
    let mut sessions = opened();
    assert_eq!(sessions.open(2, run(1), S), PartOutcome::UnknownSession);
    assert_eq!(sessions.open[&S].node, 1);
}

#[test]
fn late_copy_of_a_numbered_opening_opens_nothing() {
    let mut sessions = Sessions::default();
    assert_eq!(sessions.open_numbered(1, run(1), 1), PartOutcome::Done);
    assert_eq!(sessions.open_numbered(1, run(1), 1), PartOutcome::Done, "the same part again");
    assert_eq!(sessions.open_numbered(1, run(1), 3), PartOutcome::Done);
    for late in [1, 2] {
        assert_eq!(sessions.open_numbered(1, run(1), late), PartOutcome::UnknownSession);
    }
    assert_eq!(sessions.answer(SessionId::of(1, run(1), 3), 1), None, "the latest stays open");
    assert_eq!(sessions.open_numbered(1, run(2), 1), PartOutcome::Done, "another process starts at 1 again");
    assert_eq!(sessions.open_numbered(1, run(1), 4), PartOutcome::StaleDisk { latest: run(2) });
    assert_eq!(sessions.answer(SessionId::of(1, run(1), 3), 1), Some(PartOutcome::UnknownSession));
}

#[test]
fn random_session_id_opens_nothing_once_sessions_are_numbered() {
    let mut sessions = opened();
    assert_eq!(sessions.refuse_unnumbered(1, S), PartOutcome::Done, "it is open");
    assert_eq!(sessions.refuse_unnumbered(2, S), PartOutcome::UnknownSession);
    assert_eq!(sessions.open_numbered(1, run(1), 1), PartOutcome::Done);
    assert_eq!(sessions.refuse_unnumbered(1, S), PartOutcome::UnknownSession);
    assert_eq!(sessions.answer(SessionId::of(1, run(1), 1), 1), None);
}

#[test]
fn numbers_are_in_the_hash() {
    let hash = |numbers: &[u64]| {
        let mut sessions = opened();
        for number in numbers {
            sessions.open_numbered(1, run(1), *number);
        }
        sessions.open.clear();
        let mut hasher = SipHasher13::new();
        sessions.hash(&mut hasher);
        hasher.finish128().as_u128()
    };
    assert_ne!(hash(&[1]), hash(&[1, 2]));
}

#[test]
fn removed_member_loses_its_session_and_its_run() {
    let mut sessions = opened();
    sessions.open(2, run(9), SessionId(8));
    sessions.retain(&BTreeSet::from([1]));
    assert_eq!(sessions.answer(S, 1), None);
    assert_eq!(sessions.answer(SessionId(8), 1), Some(PartOutcome::UnknownSession));
    assert_eq!(sessions.open(2, run(1), SessionId(9)), PartOutcome::Done);
}

#[test]
fn sessions_beyond_the_maximum_are_refused() {
    let mut sessions = Sessions::default();
    for node in 0..SESSIONS_MAX as u64 {
        assert_eq!(sessions.open(node, run(1), SessionId(node)), PartOutcome::Done);
    }
    assert_eq!(sessions.open(5000, run(1), SessionId(5000)), PartOutcome::UnknownSession);
    assert_eq!(sessions.open(7, run(2), SessionId(5001)), PartOutcome::Done);
}

#[test]
fn different_results_have_different_hashes() {
    let hash = |remaining| {
        let mut sessions = opened();
        sessions.keep(S, 1, result(remaining, 1));
        let mut hasher = SipHasher13::new();
        sessions.hash(&mut hasher);
        hasher.finish128().as_u128()
    };
    assert_eq!(hash(1), hash(1));
    assert_ne!(hash(1), hash(2));
}

#[test]
fn stored_sessions_beyond_a_bound_are_refused() {
    let mut sessions = opened();
    keep(&mut sessions, 1);
    let refusal = |spoil: fn(&mut StoredSessions)| {
        let mut stored = sessions.to_stored();
        spoil(&mut stored);
        Sessions::from_stored(stored, BTreeMap::new()).err()
    };
    assert_eq!(refusal(|_| ()), None);
    let runs = |stored: &mut StoredSessions| {
        stored.runs = Arc::new((0..=SESSIONS_MAX as u64).map(|node| (node, run(1))).collect());
    };
    assert_eq!(refusal(runs), Some("too many sessions"));
    let results = |stored: &mut StoredSessions| {
        stored.open[0].results =
            (0..=RESULTS_KEPT).map(|sequence| (sequence, result(1, 1).outcomes.finish())).collect();
    };
    assert_eq!(refusal(results), Some("more results than a session keeps"));
    let large = |stored: &mut StoredSessions| {
        stored.open[0].results = vec![(1, result(1, usize::try_from(KEPT_STATES_MAX).unwrap()).outcomes.finish())];
    };
    assert_eq!(refusal(large), Some("more results than a session keeps"));
}

#[test]
fn names_in_the_outcome_of_a_lock_count_against_the_bound() {
    let holder = Some(crate::HolderStatus { owner: "o".repeat(256).into(), token: 1, left_ns: 1 });
    let status = crate::LockStatus { name: "l".repeat(256).into(), holder, holders: 1, waiting: 0, delay_ns: 0 };
    assert_eq!(states_of(&Outcome::Lock(crate::LockOutcome::Held(status))), 1 + 512 / 32);
}
