//! Reads how many hits a server has stored. A load generator cannot tell: h2load takes a gRPC error for a success, and
//! redis-benchmark a denial.

use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use super::commands::Counting;
use crate::h2load;
use crate::peers::redis_benchmark::key_suffix;
use crate::rows::MANY;
use quorate_harness::redis::Connection;

/// The sum over all keys of a row of redis-benchmark.
pub async fn of_commands(server: SocketAddr, counting: Counting, pipelined: u32) -> Result<u64, String> {
    let prefix = counting.key_prefix(pipelined);
    let read = |number| counting.read(&format!("{prefix}{}", key_suffix(number))).join(" ");
    sum(server, &(0..MANY).map(read).collect::<Vec<_>>()).await
}

/// The sum over the keys that envoyproxy/ratelimit has used for h2load's client. It starts a new one at midnight UTC.
pub async fn of_ratelimit(store: SocketAddr, since: SystemTime) -> Result<u64, String> {
    const DAY_SECONDS: u64 = 86_400;
    let day = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() / DAY_SECONDS;
    let read = |day| format!("GET default_client_id_{}_{}", h2load::CLIENT, day * DAY_SECONDS);
    sum(store, &(day(since)..=day(SystemTime::now())).map(read).collect::<Vec<_>>()).await
}

async fn sum(server: SocketAddr, reads: &[String]) -> Result<u64, String> {
    let mut connection = Connection::open(server).await;
    let mut total = 0;
    // The replies to one pipeline must fit into the socket's buffers.
    for pipeline in reads.chunks(1000) {
        for (read, reply) in pipeline.iter().zip(connection.pipeline(pipeline).await) {
            total += hits(&reply).ok_or_else(|| format!("{server} answered {read} with {reply}"))?;
        }
    }
    Ok(total)
}

/// The hits of a key, from the reply to [`Counting::read`].
fn hits(reply: &str) -> Option<u64> {
    let number = |word: &str| word.trim_start_matches(':').parse::<u64>().ok();
    match reply.split(' ').collect::<Vec<_>>()[..] {
        ["$-1"] => Some(0),
        [length, value] if length.starts_with('$') => number(value),
        ["*5", _, limit, remaining, _, _] => number(limit)?.checked_sub(number(remaining)?),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hits_come_from_values_and_buckets_but_not_from_errors() {
        let replies = ["$-1", "$2 17", "*5 :0 :10001 :9998 :-1 :259200", "-ERR 17"];
        assert_eq!(replies.map(hits), [Some(0), Some(17), Some(3), None]);
    }
}
