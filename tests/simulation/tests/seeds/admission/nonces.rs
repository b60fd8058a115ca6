//! Copies of a request that arrive after its id is forgotten.

use futures::join;
use quorate_limits::{Nonce, RequestKey, ReservationOutcome};
use quorate_node_platform::Platform as _;
use quorate_simulation::Sim;
use quorate_simulation::scenarios::cluster::{FOLLOWER, OTHER_FOLLOWER};

use super::*;

fn key(cluster: &Cluster, id: &str) -> RequestKey {
    cluster.node(LEADER).node.rules().request_key("client", DOMAIN, id, b"")
}

/// Whether a check is admitted.
async fn send(cluster: &Cluster, host: usize, id: &str, nonce: Option<Nonce>) -> Result<bool, ReservationOutcome> {
    let options = AttemptOptions { key: Some(key(cluster, id)), nonce, ..AttemptOptions::default() };
    let answer = cluster.node(host).node.limiter().check_and_wait(&request(1), options, WAIT, DEADLINE).await;
    answer.unwrap().map(|it| it.verdict.admitted)
}

async fn new_nonce(cluster: &Cluster) -> Nonce {
    match send(cluster, FOLLOWER, "unused", Some(Nonce::MISSING)).await {
        Err(ReservationOutcome::StaleNonce(nonce)) => nonce,
        other => panic!("{other:?}"),
    }
}

async fn remaining(cluster: &Cluster) -> u64 {
    decide(cluster, LEADER, 0).await.limits().next().unwrap().remaining
}

#[test]
fn late_copy_is_charged_again_only_without_a_nonce() {
    with_policies(&[policy("hourly", Algorithm::FixedWindow, 10, 3600)], async |cluster| {
        let nonce = Some(new_nonce(cluster).await);
        assert_eq!(send(cluster, FOLLOWER, "order", nonce).await, Ok(true));
        cluster.world().cut_off(LEADER);
        sleep_ms(3000).await;
        cluster.world().network().heal();
        assert_eq!(send(cluster, OTHER_FOLLOWER, "order", nonce).await, Ok(true));
        sleep_ms(62_000).await;

        let late = send(cluster, FOLLOWER, "order", nonce).await;
        assert!(matches!(late, Err(ReservationOutcome::StaleNonce(later)) if Some(later) > nonce), "{late:?}");
        assert_eq!(remaining(cluster).await, 9);
        assert_eq!(send(cluster, FOLLOWER, "order", None).await, Ok(true));
        assert_eq!(remaining(cluster).await, 8);
    });
}

#[test]
fn request_without_a_nonce_is_refused_before_it_waits_behind_others() {
    with_policies(&[policy("slow", Algorithm::FixedWindow, 1, 20)], async |cluster| {
        assert!(decide(cluster, LEADER, 1).await.admitted);
        let (waiter, ()) = join!(check(cluster, FOLLOWER, 1, WAIT), async {
            sleep_ms(500).await;
            let began = Sim::now();
            new_nonce(cluster).await;
            assert!(Sim::now() < began + DEADLINE);
        });
        assert!(waiter.unwrap().admitted);
    });
}
