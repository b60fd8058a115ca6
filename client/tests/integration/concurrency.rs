//! One client for thousands of tasks, and for several runtimes.

use std::time::Duration;

use quorate_client::Client;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use crate::{Nodes, remaining};

/// It runs only during `block_on`.
fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_tasks_check_at_once_and_all_are_decided_over_few_connections() {
    let nodes = Nodes::start(1, &[("DEFAULT_LIMIT", "2000/1h"), ("CONNECTIONS_MAX", "500")]).await;
    // Without combining, each check in flight takes a connection.
    let client = Client::builder().endpoints(nodes.urls()).combine(false);
    let client = client.deadline(Duration::from_secs(50)).build().unwrap();
    let mut checks = JoinSet::new();
    for _ in 0..3000 {
        let client = client.clone();
        checks.spawn(async move { client.check("alice").await });
    }
    let decisions = checks.join_all().await.into_iter().map(Result::unwrap);
    assert_eq!(decisions.filter(|decision| decision.admitted).count(), 2000);
}

#[test]
fn client_works_in_one_runtime_while_another_has_paused_or_ended() {
    let (first, second) = (runtime(), runtime());
    let nodes = first.block_on(Nodes::start(1, &[]));
    let client = nodes.client();
    for runtime in [&first, &second, &first] {
        assert!(runtime.block_on(client.check("alice")).unwrap().admitted);
    }
    drop(first);
    assert_eq!(second.block_on(remaining(&client, "alice")), 7);
}

#[test]
fn lock_is_reported_lost_when_the_runtime_that_renews_it_pauses_or_ends() {
    let (first, second) = (runtime(), runtime());
    let nodes = first.block_on(Nodes::start(1, &[]));
    let client = nodes.client();
    let lock = |name, ttl| first.block_on(client.lock(name).ttl(ttl).into_future()).unwrap();
    let (long, short) = (lock("long", Duration::from_hours(1)), lock("short", Duration::from_secs(2)));
    let is_lost = |lost| second.block_on(async { tokio::time::timeout(Duration::from_secs(20), lost).await.is_ok() });
    assert!(is_lost(short.lost()));
    drop(first);
    assert!(is_lost(long.lost()));
}
