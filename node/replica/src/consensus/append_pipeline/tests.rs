use std::pin::pin;

use futures::FutureExt as _;
use parking_lot::Mutex;
use quorate_node_storage::{LogId, Record, Vote};
use tokio::sync::oneshot::{Sender, channel};

use super::*;
use crate::peers::raft::AppendAnswer::{Conflict, Success};

/// A follower whose answers the test gives.
#[derive(Default)]
struct Follower {
    /// The index of each append that was sent, and the number of appends ahead of it.
    received: Mutex<Vec<(u64, usize)>>,
    unanswered: Mutex<Vec<(u64, Sender<AppendAnswer>)>>,
}

impl Follower {
    /// Sends appends with the indexes from 1 on, and these sizes. Yields `None` for a lost one.
    fn send(&self, sizes: &[usize]) -> impl Stream<Item = Option<(u64, AppendAnswer)>> {
        let append = |(bytes, index): (&usize, u64)| Append {
            vote: Vote { term: 1, node: 1, committed: true },
            prev: Some(LogId { term: 1, index: index - 1 }),
            commit: None,
            records: vec![Record { id: LogId { term: 1, index }, payload: vec![0; *bytes].into() }],
        };
        let appends: Vec<_> = sizes.iter().zip(1..).map(append).collect();
        let answers = send_all(stream::iter(appends).boxed(), |append, ahead| {
            let index = append.records[0].id.index;
            let (sender, answer) = channel();
            self.received.lock().push((index, ahead.appends));
            self.unanswered.lock().push((index, sender));
            answer
        });
        answers.map(|answered| answered.ok().map(|(append, answer)| (append.records[0].id.index, answer)))
    }

    /// Answers the last append with this index, or loses it.
    fn answer(&self, index: u64, answer: Option<AppendAnswer>) {
        let mut unanswered = self.unanswered.lock();
        let at = unanswered.iter().rposition(|(sent, _)| *sent == index).unwrap();
        let (_, sender) = unanswered.remove(at);
        if let Some(answer) = answer {
            sender.send(answer).unwrap();
        }
    }

    fn take_received(&self) -> Vec<(u64, usize)> {
        std::mem::take(&mut self.received.lock())
    }
}

/// What is ready, and whether the stream has ended.
fn ready<T>(answers: &mut (impl Stream<Item = T> + Unpin)) -> (Vec<T>, bool) {
    let mut all = Vec::new();
    loop {
        match answers.next().now_or_never() {
            Some(Some(answer)) => all.push(answer),
            other => return (all, other.is_some()),
        }
    }
}

#[test]
fn small_appends_overlap_up_to_a_bound_and_are_answered_in_order() {
    let follower = Follower::default();
    let mut answers = pin!(follower.send(&[100; APPENDS_MAX + 3]));
    assert_eq!(ready(&mut answers), (vec![], false));
    assert_eq!(follower.take_received(), (1..).zip(0..APPENDS_MAX).collect::<Vec<_>>());
    follower.answer(2, Some(Success));
    assert_eq!(ready(&mut answers), (vec![], false));
    follower.answer(1, Some(Success));
    assert_eq!(ready(&mut answers), (vec![Some((1, Success)), Some((2, Success))], false));
    assert_eq!(follower.take_received().len(), 2);
}

#[test]
fn nothing_is_sent_behind_a_large_append() {
    let follower = Follower::default();
    let mut answers = pin!(follower.send(&[100, BYTES_MAX, 100]));
    ready(&mut answers);
    follower.answer(1, Some(Success));
    ready(&mut answers);
    assert_eq!(follower.take_received(), [(1, 0), (2, 1)]);
    follower.answer(2, Some(Success));
    ready(&mut answers);
    follower.answer(3, Some(Success));
    assert_eq!((ready(&mut answers), follower.take_received()), ((vec![Some((3, Success))], true), vec![(3, 0)]));
}

#[test]
fn append_that_overtook_another_is_sent_again_and_only_its_second_conflict_counts() {
    let follower = Follower::default();
    let mut answers = pin!(follower.send(&[100; 3]));
    ready(&mut answers);
    follower.take_received();
    follower.answer(2, Some(Conflict));
    follower.answer(1, Some(Success));
    assert_eq!((ready(&mut answers), follower.take_received()), ((vec![Some((1, Success))], false), vec![(2, 0)]));
    follower.answer(2, Some(Success));
    assert_eq!((ready(&mut answers), follower.take_received()), ((vec![Some((2, Success))], false), vec![(3, 0)]));
    follower.answer(3, Some(Conflict));
    assert_eq!(ready(&mut answers), (vec![Some((3, Conflict))], true));
}

#[test]
fn lost_append_ends_the_stream_whatever_the_later_ones_say() {
    let follower = Follower::default();
    let mut answers = pin!(follower.send(&[100; 2]));
    ready(&mut answers);
    follower.answer(2, Some(Success));
    follower.answer(1, None);
    assert_eq!(ready(&mut answers), (vec![None], true));
}
