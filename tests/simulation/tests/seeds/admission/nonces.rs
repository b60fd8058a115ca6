//! Copies of a request that arrive after its id is forgotten, or after its retry was denied.

use futures::join;
use quorate_limits::{Nonce, OnUnavailable, RequestKey, ReservationOutcome, SentNonce};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::UnavailableReason;
use quorate_simulation::Sim;
use quorate_simulation::scenarios::cluster::{FOLLOWER, OTHER_FOLLOWER};

use super::*;

fn key(cluster: &Cluster, id: &str) -> RequestKey {
    cluster.node(LEADER).node.rules().request_key("client", DOMAIN, id, b"")
}

/// Whether a check is admitted.
async fn send(cluster: &Cluster, host: usize, id: &str, nonce: Option<Nonce>) -> Result<bool, ReservationOutcome> {
    let nonce = nonce.map(SentNonce::first);
    let options = AttemptOptions { key: Some(key(cluster, id)), nonce, ..AttemptOptions::default() };
    let answer = cluster.node(host).node.limiter().check_and_wait(&request(1), options, WAIT, DEADLINE).await;
    answer.unwrap().map(|it| it.verdict.admitted)
}

/// Whether the retry of a check is admitted.
async fn retry(cluster: &Cluster, id: &str, nonce: Option<Nonce>, wait: Duration) -> Result<bool, Unavailable> {
    let nonce = nonce.map(SentNonce::retry);
    let options = AttemptOptions { key: Some(key(cluster, id)), nonce, ..AttemptOptions::default() };
    let answer = cluster.node(FOLLOWER).node.limiter().check_and_wait(&request(1), options, wait, DEADLINE).await?;
    Ok(answer.unwrap().verdict.admitted)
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

#[test]
fn first_copy_is_not_charged_after_its_retry_was_denied() {
    with_policies(&[policy("hourly", Algorithm::FixedWindow, 1, 3600)], async |cluster| {
        let nonce = Some(new_nonce(cluster).await);
        assert!(decide(cluster, LEADER, 1).await.admitted);
        assert_eq!(retry(cluster, "retried", nonce, Duration::ZERO).await, Ok(false));
        assert_eq!(send(cluster, FOLLOWER, "sent once", nonce).await, Ok(false));
        decide(cluster, LEADER, -1).await;

        let late = send(cluster, OTHER_FOLLOWER, "retried", nonce).await;
        let Err(ReservationOutcome::StaleNonce(later)) = late else { panic!("{late:?}") };
        assert_eq!(remaining(cluster).await, 1);
        for (id, nonce) in [("retried", Some(later)), ("sent once", nonce)] {
            assert_eq!(send(cluster, FOLLOWER, id, nonce).await, Ok(true), "{id}");
            decide(cluster, LEADER, -1).await;
        }
    });
}

/// The limit has 1 of 2 hits left for 20 s. A check for both waits in front of the retry, which waits for a second.
async fn retry_behind_others(
    cluster: &Cluster,
    nonce: Option<Nonce>,
    meanwhile: impl Future<Output = ()>,
) -> Result<bool, Unavailable> {
    assert!(decide(cluster, LEADER, 1).await.admitted);
    let retried = async {
        sleep_ms(500).await;
        retry(cluster, "order", nonce, Duration::from_secs(1)).await
    };
    let meanwhile = async {
        sleep_ms(700).await;
        meanwhile.await;
    };
    join!(check(cluster, FOLLOWER, 2, WAIT), retried, meanwhile).1
}

#[test]
fn retry_that_is_denied_behind_others_is_withdrawn_too() {
    with_policies(&[policy("slow", Algorithm::FixedWindow, 2, 20)], async |cluster| {
        let nonce = Some(new_nonce(cluster).await);
        assert_eq!(retry_behind_others(cluster, nonce, async {}).await, Ok(false));
        let late = send(cluster, OTHER_FOLLOWER, "order", nonce).await;
        assert!(matches!(late, Err(ReservationOutcome::StaleNonce(_))), "{late:?}");
    });
}

#[test]
fn retry_gets_the_admission_of_a_copy_that_its_node_has_not_seen() {
    with_policies(&[policy("slow", Algorithm::FixedWindow, 2, 20)], async |cluster| {
        let nonce = Some(new_nonce(cluster).await);
        let first_copy = async {
            cluster.world().cut_off(FOLLOWER);
            assert_eq!(send(cluster, OTHER_FOLLOWER, "order", nonce).await, Ok(true));
            sleep_ms(1000).await;
            cluster.world().network().heal();
        };
        assert_eq!(retry_behind_others(cluster, nonce, first_copy).await, Ok(true));
    });
}

#[test]
fn retry_that_cannot_be_withdrawn_is_neither_denied_nor_admitted() {
    let open = Policy { on_unavailable: OnUnavailable::Allow, ..policy("slow", Algorithm::FixedWindow, 2, 20) };
    with_policies(&[open], async |cluster| {
        let nonce = Some(new_nonce(cluster).await);
        let result = retry_behind_others(cluster, nonce, async { cluster.world().cut_off(FOLLOWER) }).await;
        assert_eq!(result, Err(UnavailableReason::DenialUnconfirmed.into()));
    });
}
