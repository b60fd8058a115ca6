//! Simulated clients of the Redis protocol. The reference model checks their commands in the log.

use quorate_limits::{KeyOperation, KeyReply};
use quorate_model::Generator;
use quorate_node_platform::Platform as _;
use quorate_node_replica::consensus::FEATURE_LEVEL;

use super::clients::{LARGE_DEADLINE, any_running, send};
use super::oracles::model::DOMAIN;
use super::run::Run;
use super::{Sim, chance};

/// Sends a pipeline of random operations, or an increment of the key that the witness follows.
pub async fn use_keys(run: &Run) {
    let Some(running) = any_running(run) else { return };
    let (limiter, is_witnessed) = (running.node.limiter(), chance::happens(500));
    let others = [("redis", 0), ("redis", 15), (DOMAIN, 0), (DOMAIN, 1)];
    let (domain, database) = if is_witnessed { ("witnessed", 0) } else { others[chance::index(others.len())] };
    let Ok(keyspace) = limiter.keyspace(domain).map(|keyspace| keyspace.in_database(database)) else { return };
    let mut generator = Generator::new(Sim::random(), domain, FEATURE_LEVEL);
    let operations: Vec<KeyOperation> = if is_witnessed {
        vec![KeyOperation::Add { key: keyspace.key(b"total"), by: 1 }; 2]
    } else {
        (0..=chance::below(8)).map(|_| generator.key_operation(&keyspace, running.node.date())).collect()
    };
    let sent = is_witnessed.then(|| run.witness().increments.send());
    // Some deadlines pass during a failover, which leaves the outcome unknown.
    let deadline = if chance::happens(300) { chance::millis(5, 500) } else { LARGE_DEADLINE };
    let call = async { Ok(limiter.apply_to_keys(&keyspace, &operations, deadline).await?) };
    let describe = |replies: &Vec<KeyReply>| format!("{replies:?}");
    let replies = send(run, &running, &format!("use keys of {domain}"), 2 * LARGE_DEADLINE, call, describe).await;
    match (sent, replies) {
        (Some(sent), Some(Ok(replies))) => run.verify(|witness, _| witness.increments.answered(sent, &replies)),
        (Some(_), Some(Err(error))) if !error.reason.may_have_taken_effect() => run.witness().increments.refused(),
        _ => {}
    }
}
