//! Checks what must happen when no client sends anything: what has ended is passed on, and then forgotten.

use std::time::Duration;

use quorate_limits::LockOutcome;

use super::chance;
use super::hold_clients::{acquire, reserve_slots};
use super::run::Run;
use super::workload::{SLOTS, slot_request};

/// The time of a holder that vanishes.
const TTL: Duration = Duration::from_millis(500);
/// Longer than any earlier client keeps a lock or a slot, or waits for one.
const WAIT: Duration = Duration::from_secs(20);
/// A reservation is kept for a minute after its end.
const FORGOTTEN_WITHIN: Duration = Duration::from_secs(90);
/// How many of a thousand seeds wait for that. It takes as long as the rest of a seed.
const FORGETTING_PERMILLE: u64 = 100;

pub async fn check(run: &Run) {
    if !run.is_passing() {
        return;
    }
    let nodes = run.world().all_running();
    // Each of them vanishes, so the second gets its turn only when the time of the first has ended.
    for _ in 0..2 {
        let limiter = nodes[chance::index(nodes.len())].node.limiter();
        let (request, all) = (slot_request(), reserve_slots(SLOTS, TTL, WAIT));
        let lock = limiter.acquire_lock(acquire("x", TTL), WAIT);
        let (lock, slots) = futures::join!(lock, limiter.attempt(&request, all, WAIT));
        if matches!(lock, Ok(LockOutcome::Held(_))) || matches!(&slots, Ok(Ok(slots)) if slots.reservation.is_none()) {
            let what = format_args!("a client waited in vain without traffic: {lock:?}, {slots:?}");
            return run.world().history().record_violation(what);
        }
    }
    if chance::happens(FORGETTING_PERMILLE) {
        let is_empty = |_: &_| (run.ledger().in_memory() == 0).then_some(());
        if run.world().eventually(FORGOTTEN_WITHIN, is_empty).await.is_err() {
            let left = run.ledger().in_memory();
            run.world().history().record_violation(format_args!("{left} locks and reservations stay in memory"));
        }
    }
}
