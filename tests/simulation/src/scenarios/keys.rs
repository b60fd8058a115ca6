//! Long pipelines of the Redis protocol next to a single command.

use futures::future::{join, join_all};
use quorate_limits::{KEY_OPERATIONS_MAX, KeyOperation, KeyReply};

use super::cluster::{FOLLOWER, TIMEOUT, config, script};
use crate::run::Report;

/// More than a node queues at a time.
const PIPELINES: usize = 8;

/// The single command is sent last. It must pass the pipelines that wait for their turn, and none may be refused.
pub fn single_command_behind_long_pipelines(seed: u64) -> Report {
    script(seed, None, config, async |cluster| {
        let running = cluster.node(FOLLOWER);
        let limiter = running.node.limiter();
        let keyspace = limiter.keyspace("redis").unwrap();
        let long = vec![KeyOperation::Add { key: keyspace.key(b"total"), by: 1 }; KEY_OPERATIONS_MAX];
        let pipelines = join_all((0..PIPELINES).map(|_| limiter.apply_to_keys(&keyspace, &long, TIMEOUT)));
        let both = join(pipelines, limiter.apply_to_keys(&keyspace, &long[..1], TIMEOUT));
        let (pipelines, single) = running.until_crash(both).await.unwrap();
        assert!(pipelines.iter().all(Result::is_ok), "a pipeline was refused");
        let half = i64::try_from(PIPELINES / 2 * KEY_OPERATIONS_MAX).unwrap();
        assert!(matches!(single.as_deref(), Ok([KeyReply::Value(total)]) if *total <= half + 1), "{single:?}");
    })
}
