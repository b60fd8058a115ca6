use std::cell::{Cell, RefCell};
use std::future::ready;

use quorate_node_replica::admission::UnavailableReason::{self, Deadline, Overloaded};

use self::Reply::{Charged, Failed, Full, Stale};
use super::*;

#[derive(Clone, Copy)]
enum Reply {
    Charged,
    Full,
    Stale(u64),
    Failed(UnavailableReason),
}

/// The result of a report whose first nonce is 1, and the nonces that it has sent. The last reply repeats.
async fn report(
    replies: &[Reply],
    remembers_since: impl Fn(Nonce, Nonce) -> Option<bool>,
) -> (Result<(), String>, Vec<u64>) {
    let nonces = RefCell::new(Vec::new());
    let send = |nonce: Option<Nonce>| {
        let mut nonces = nonces.borrow_mut();
        let reply = replies[nonces.len().min(replies.len() - 1)];
        nonces.push(nonce.unwrap().0);
        ready(match reply {
            Charged => Ok(Ok(())),
            Full => Ok(Err(ReservationOutcome::Full { bytes: 2, max: 1 })),
            Stale(current) => Ok(Err(ReservationOutcome::StaleNonce(Nonce(current)))),
            Failed(reason) => Err(reason.into()),
        })
    };
    let result = Retries::begin().until_reported(Some(Nonce(1)), send, remembers_since).await;
    (result, nonces.into_inner())
}

#[tokio::test(start_paused = true)]
async fn command_is_repeated_for_an_hour_or_while_its_key_is_kept() {
    for (begin, seconds) in [(Retries::begin as fn() -> Retries, 3600), (Retries::while_key_is_kept, 55)] {
        for (outage, expected) in [(seconds - 2, Ok(())), (seconds + 2, Err(Deadline.to_string()))] {
            let end = Instant::now() + Duration::from_secs(outage);
            let send = || ready(if Instant::now() < end { Err(Deadline.into()) } else { Ok(()) });
            assert_eq!(begin().until_answered(send).await, expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn report_gets_a_new_nonce_after_each_outage_while_accounts_remember_its_key() {
    let asked = RefCell::new(Vec::new());
    let remembers = |expired: Nonce, current: Nonce| {
        asked.borrow_mut().push((expired.0, current.0));
        Some(true)
    };
    let replies = [Failed(Deadline), Stale(70), Failed(Deadline), Stale(140), Charged];
    assert_eq!(report(&replies, remembers).await, (Ok(()), vec![1, 1, 70, 70, 140]));
    assert_eq!(*asked.borrow(), [(1, 70), (70, 140)]);
}

#[tokio::test(start_paused = true)]
async fn report_that_may_have_been_charged_is_not_sent_again_once_its_key_may_be_forgotten() {
    // The node learns of the forgotten keys only when it has caught up.
    let reads = Cell::new(0);
    let remembers = |_, _| (reads.replace(reads.get() + 1) == 3).then_some(false);
    let (result, sent) = report(&[Failed(Deadline), Failed(Overloaded), Stale(70), Charged], remembers).await;
    assert!(result.unwrap_err().contains("has forgotten its id"));
    assert_eq!(sent, [1, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn report_that_was_not_charged_needs_no_remembered_key() {
    let remembers = |expired, _| Some(expired == Nonce(70));
    let replies = [Failed(Overloaded), Stale(70), Failed(Deadline), Stale(140), Stale(210), Charged];
    assert_eq!(report(&replies, remembers).await, (Ok(()), vec![1, 1, 70, 70, 140, 210]));
}

#[tokio::test(start_paused = true)]
async fn report_waits_for_memory() {
    assert_eq!(report(&[Full, Stale(70), Full, Charged], |_, _| None).await, (Ok(()), vec![1, 1, 70, 70]));
    assert!(report(&[Full], |_, _| None).await.0.unwrap_err().contains("memory"));
}
