//! What Redis would execute and Quorate does not reaches the operator, even if the client ignores the error.

use quorate_harness::cluster::{ClusterBuilder, TIMEOUT, eventually};

use super::{connect, start_cluster};

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_counted_and_logged_once_with_the_address_but_probes_are_not() {
    let cluster = start_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let probes = ["CLUSTER NODES", "SENTINEL MASTERS", "CLIENT MAINT_NOTIFICATIONS ON", "INCRBY a x"];
    assert!(connect(node).await.pipeline(&probes).await.iter().all(|reply| reply.starts_with("-ERR ")));
    let long_key = format!("INCR {}", "k".repeat(65_537));
    let refused = [
        ("script", "EVAL secret 0"),
        ("value", "SET secret secret"),
        ("database", "SELECT 16"),
        ("size", &long_key),
        ("command", "HSET secret a 1"),
    ];
    for (feature, command) in refused {
        for _ in 0..3 {
            let reply = connect(node).await.call(command).await;
            assert!(reply.starts_with("-UNSUPPORTED "), "{reply}");
        }
        let metric = format!("quorate_resp_unsupported_total{{feature=\"{feature}\"}}");
        assert_eq!(node.client().metric(&metric).await, Ok(3), "{feature}");
    }
    let log = eventually(TIMEOUT, "the last refusal is logged", async || match node.log() {
        log if log.contains("'HSET'") => Ok(log),
        log => Err(log),
    });
    let log = log.await;
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("refused a command of a Redis client")).collect();
    assert_eq!(warnings.len(), refused.len(), "{log}");
    for (warning, (feature, _)) in warnings.iter().zip(refused) {
        assert!(["WARN", "127.", feature].iter().all(|word| warning.contains(word)), "{warning}");
        assert!(!warning.contains("secret"), "{warning}");
    }
}
