use super::super::Vote;
use super::super::log_codec::LogRecord::{Append, Commit, Purge, TruncateAfter};
use super::*;

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

fn append(term: u64, index: u64) -> LogRecord {
    Append(Record { id: id(term, index), payload: "payload".into() })
}

fn vote(term: u64, committed: bool) -> LogRecord {
    LogRecord::Vote(Vote { term, node: 7, committed })
}

/// Replays these records and returns the result of the last one. Those before it must be valid.
fn replay(mut actions: Vec<LogRecord>) -> Result<(), String> {
    let mut replay = Replay::default();
    let last = actions.pop().unwrap();
    for action in &actions {
        replay.step(action, false).unwrap();
    }
    replay.step(&last, false)
}

#[test]
fn records_in_a_valid_order_are_accepted() {
    let after_a_purge = vec![append(1, 0), Purge(id(2, 8)), append(2, 9)];
    let written_over = vec![append(1, 0), append(1, 1), TruncateAfter(Some(id(1, 0))), append(2, 1)];
    let votes = vec![vote(2, false), vote(2, true), vote(2, true), vote(3, false)];
    let committed = vec![append(1, 0), append(1, 1), Commit(id(1, 0)), Commit(id(1, 0)), Commit(id(1, 1))];
    for actions in [after_a_purge, written_over, votes, committed] {
        assert_eq!(replay(actions.clone()), Ok(()), "{actions:?}");
    }
}

#[test]
fn record_out_of_order_is_refused_with_the_reason() {
    for (actions, why) in [
        (vec![vote(3, false), vote(2, true)], "a vote of term 2 after one of term 3"),
        (vec![vote(3, true), vote(3, false)], "a vote of term 3 after one of term 3"),
        (vec![append(2, 0), append(2, 2)], "record 2 of term 2 after 0 of term 2"),
        (vec![append(2, 0), append(2, 0)], "record 0 of term 2 after 0 of term 2"),
        (vec![append(2, 0), append(1, 1)], "record 1 of term 1 after 0 of term 2"),
        (vec![append(2, 0), TruncateAfter(None), append(2, 0), append(2, 3)], "record 3 of term 2 after 0 of term 2"),
        (vec![append(2, 0), Commit(id(2, 1))], "a commit of 1 of term 2, which is not between nothing and 0 of term 2"),
        (
            vec![append(2, 0), append(2, 1), Commit(id(2, 1)), Commit(id(2, 0))],
            "a commit of 0 of term 2, which is not between 1 of term 2 and 1 of term 2",
        ),
        (
            vec![append(2, 0), append(2, 1), Commit(id(2, 1)), TruncateAfter(Some(id(2, 0)))],
            "a truncation to 0 of term 2 below the committed 1 of term 2",
        ),
        (vec![append(2, 0), Purge(id(2, 8)), append(2, 1)], "record 1 of term 2 after 8 of term 2"),
    ] {
        assert_eq!(replay(actions.clone()), Err(why.to_owned()), "{actions:?}");
    }
}
