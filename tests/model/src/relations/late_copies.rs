//! In the second run, requests with an id have a nonce, and copies of them arrive at any later time. Those that are
//! denied are withdrawn, as retries are.

use std::cell::RefCell;

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{ClusterTime, Nonce, RequestKey, ReservationCommand};

use super::answer::Answer;
use super::cluster::{Cluster, DOMAIN};
use super::step::{Line, Name, Step};
use super::{Difference, comparison};

/// The idempotency key of a reservation.
pub fn key_of(cluster: &Cluster, name: Name) -> RequestKey {
    RequestKey { id: cluster.machine.rules().id_in(DOMAIN, name | 1 << 63), fingerprint: 0 }
}

/// After a withdrawal, the same id needs a later nonce, and a history can repeat it within a millisecond.
fn is_sent_once(history: &[Line], id: Name) -> bool {
    history.iter().filter(|line| matches!(line.step, Step::Reserve { name, .. } if name == id)).count() == 1
}

pub fn difference(history: &[Line], level: u32) -> Option<Difference> {
    let reserved = RefCell::new(Vec::<(Step, Option<Nonce>)>::new());
    comparison::difference(history, level, |cluster, step| {
        let mut reserved = reserved.borrow_mut();
        if let Step::LateCopy(choice) = step {
            let Some((copy, nonce)) = choice.checked_rem(reserved.len()).map(|at| &reserved[at]) else {
                return Answer::default();
            };
            cluster.nonce = *nonce;
            return cluster.perform(copy);
        }
        let now = Nonce::at(ClusterTime(cluster.now()));
        cluster.nonce = Some(now).filter(|now| level >= EVERYDAY && *now != Nonce::MISSING);
        let answer = cluster.perform(step);
        if let Step::Reserve { has_id: true, name, .. } = *step
            && now != Nonce::MISSING
        {
            // Without a nonce, a copy of a denied request is decided afresh.
            let withdrawn =
                cluster.nonce.filter(|_| answer.verdict.starts_with("denied") && is_sent_once(history, name));
            if let Some(nonce) = withdrawn {
                cluster.send(vec![ReservationCommand::Withdraw(key_of(cluster, name), nonce).into()]);
            }
            if withdrawn.is_some() || answer.verdict.starts_with("admitted") {
                reserved.push((step.clone(), cluster.nonce));
            }
        }
        answer
    })
}
