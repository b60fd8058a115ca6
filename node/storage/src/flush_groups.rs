//! Who waits for the disk. A flush that finds the disk idle begins at once, and the thread that writes answers it. Those
//! that arrive meanwhile share the next write, which the flusher begins. The flusher also takes over after an error.

use std::collections::VecDeque;
use std::io;

use parking_lot::{Condvar, Mutex};

use super::FlushDone;

#[derive(Default)]
pub(super) struct FlushGroups {
    queue: Mutex<Queue>,
    wake: Condvar,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<FlushDone>,
    /// The number of flushes before those that wait.
    answered: usize,
    /// Flushes wait, and no write for them is in progress.
    needs_flusher: bool,
    has_failed: bool,
    is_closed: bool,
}

impl FlushGroups {
    /// Adds a flush. Returns whether the caller must begin a write, or else [hand it over](Self::hand_over).
    pub fn join(&self, done: FlushDone) -> bool {
        let mut queue = self.queue.lock();
        queue.waiting.push_back(done);
        if queue.has_failed {
            self.wake_flusher(&mut queue);
        }
        queue.waiting.len() == 1 && !queue.has_failed
    }

    /// The number of all flushes so far. A write that begins now covers them.
    pub fn requested(&self) -> usize {
        let queue = self.queue.lock();
        queue.answered + queue.waiting.len()
    }

    /// Answers the first `requested` flushes, in order, unless they have their answer already.
    pub fn answer(&self, requested: usize, result: &io::Result<()>) {
        let mut queue = self.queue.lock();
        let count = requested.saturating_sub(queue.answered);
        let group: Vec<_> = queue.waiting.drain(..count).collect();
        queue.answered += count;
        queue.has_failed |= result.is_err();
        if !queue.waiting.is_empty() {
            self.wake_flusher(&mut queue);
        }
        drop(queue);
        for done in group {
            done(result.as_ref().copied().map_err(|error| io::Error::new(error.kind(), error.to_string())));
        }
    }

    /// Leaves to the flusher those of the first `requested` flushes that have no answer.
    pub fn hand_over(&self, requested: usize) {
        let mut queue = self.queue.lock();
        if queue.answered < requested {
            self.wake_flusher(&mut queue);
        }
    }

    /// Lets the flusher end once all flushes are answered.
    pub fn close(&self) {
        let mut queue = self.queue.lock();
        queue.is_closed = true;
        self.wake_flusher(&mut queue);
    }

    pub fn is_closed(&self) -> bool {
        self.queue.lock().is_closed
    }

    fn wake_flusher(&self, queue: &mut Queue) {
        queue.needs_flusher = true;
        self.wake.notify_one();
    }

    /// Calls `flush` for each group, which answers it or fails. Nothing is tried again after an error, because it is
    /// unknown what the kernel kept of a failed fsync.
    pub fn run_flusher(&self, flush: impl Fn() -> io::Result<()>) {
        let mut result = Ok(());
        loop {
            let mut queue = self.queue.lock();
            self.wake.wait_while(&mut queue, |queue| !queue.needs_flusher && !queue.is_closed);
            queue.needs_flusher = false;
            match (queue.waiting.is_empty(), queue.is_closed) {
                (true, true) => return,
                (true, false) => continue,
                (false, _) => drop(queue),
            }
            result = result.and_then(|()| flush());
            if result.is_err() {
                self.answer(self.requested(), &result);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use super::*;

    /// Adds a flush that reports its number, or its error.
    fn join(groups: &FlushGroups, number: u8, answers: &Sender<Result<u8, String>>) -> bool {
        let answers = answers.clone();
        groups.join(Box::new(move |result| answers.send(result.map(|()| number).map_err(|e| e.to_string())).unwrap()))
    }

    #[test]
    fn flushes_queued_during_a_flush_share_the_next_one() {
        let (groups, (sender, answers)) = (FlushGroups::default(), channel());
        assert!(join(&groups, 0, &sender), "the disk is idle");
        let first = groups.requested();
        assert!(!join(&groups, 1, &sender) && !join(&groups, 2, &sender));
        groups.answer(first, &Ok(()));
        assert_eq!(answers.try_iter().collect::<Vec<_>>(), [Ok(0)], "the others came after the write began");
        groups.run_flusher(|| {
            assert!(!groups.is_closed(), "one write is enough");
            groups.answer(groups.requested(), &Ok(()));
            groups.close();
            Ok(())
        });
        assert_eq!(answers.try_iter().collect::<Vec<_>>(), [Ok(1), Ok(2)]);
    }

    #[test]
    fn failed_flush_fails_all_queued_and_later_ones_without_a_retry() {
        let (groups, (sender, answers)) = (FlushGroups::default(), channel());
        let errors = Mutex::new(vec!["tried again", "bad disk"]);
        join(&groups, 0, &sender);
        groups.hand_over(groups.requested());
        let seen = std::thread::scope(|scope| {
            scope.spawn(|| groups.run_flusher(|| Err(io::Error::other(errors.lock().pop().unwrap()))));
            let first = answers.recv().unwrap();
            let begins = join(&groups, 1, &sender);
            groups.close();
            (first, begins, answers.recv().unwrap())
        });
        assert_eq!(seen, (Err("bad disk".to_owned()), false, Err("bad disk".to_owned())));
    }
}
