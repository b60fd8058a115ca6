//! In the second run, requests with an id have a nonce, and copies of them arrive at any later time.

use std::cell::RefCell;

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{ClusterTime, Nonce};

use super::answer::Answer;
use super::step::{Line, Step};
use super::{Difference, comparison};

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
        // A copy of a denied request is decided afresh.
        if matches!(step, Step::Reserve { has_id: true, .. })
            && answer.verdict.starts_with("admitted")
            && now != Nonce::MISSING
        {
            reserved.push((step.clone(), cluster.nonce));
        }
        answer
    })
}
