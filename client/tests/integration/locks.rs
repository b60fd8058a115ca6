//! Locks: who holds them, and what a holder notices.

use std::time::Duration;

use quorate_client::{Client, Error, LockNotice};

use crate::Nodes;
use crate::proxy::{Network, Proxy};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn lock_has_one_holder_and_each_has_a_higher_token() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let first = client.lock("report/é").owner("worker-1").await.unwrap();
    assert!(first.deadline().remaining() > 29 * SECOND && !first.deadline().has_passed());
    let held = client.lock("report/é").await.unwrap_err();
    assert!(matches!(&held, Error::Held { owner: Some(owner), .. } if owner == "worker-1"), "{held}");
    assert_eq!(held.to_string(), "the lock report/é is held by worker-1");

    let token = first.token();
    let (second, lost) = (client.lock("report/é").wait(20 * SECOND), first.lost());
    let (second, ()) = tokio::join!(second, async {
        drop(first);
        lost.await;
    });
    let second = second.unwrap();
    assert!(second.token() > token, "it was released: it would end by itself only after the wait");
    assert!(second.deadline().remaining() > 25 * SECOND, "it was renewed after the wait");
    second.release().await.unwrap();
    assert!(client.lock("report/é").await.unwrap().token() > token + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn semaphore_has_as_many_holders_as_permits() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let import = || client.lock("import").permits(2);
    let (first, _second) = (import().await.unwrap(), import().await.unwrap());
    assert!(matches!(import().await, Err(Error::Held { .. })));
    first.release().await.unwrap();
    import().await.unwrap().release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_renewed_while_it_lives() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let lock = client.lock("leader").ttl(SECOND).await.unwrap();
    let held = client.lock("leader").wait(3 * SECOND).await;
    assert!(matches!(held, Err(Error::Held { .. })), "after three times its ttl");
    lock.release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_without_a_network_notices_the_loss_before_others_get_the_lock() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let lock = Client::new(&proxy.url).unwrap().lock("leader").ttl(3 * SECOND).await.unwrap();
    let lost = tokio::spawn(lock.lost());
    let next = nodes.client().lock("leader").wait(20 * SECOND);
    proxy.set(Network::IsSilent);
    let next = next.await.unwrap();
    assert!(lost.is_finished() && lock.deadline().has_passed());
    assert!(next.token() > lock.token());
    proxy.set(Network::Works);
    assert!(matches!(lock.release().await, Err(Error::Ended(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn deadline_counts_from_the_moment_of_the_request() {
    let nodes = Nodes::start(1, &[]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::new(&proxy.url).unwrap();
    proxy.set(Network::IsSilent);
    let slow = async {
        tokio::time::sleep(SECOND).await;
        proxy.set(Network::Works);
    };
    let (lock, ()) = tokio::join!(client.lock("slow"), slow);
    let left = lock.unwrap().deadline().remaining();
    assert!(left < 29 * SECOND, "the node took a second to get the request: {left:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_notices_that_the_nodes_have_ended_its_lock() {
    let nodes = Nodes::start(1, &[]).await;
    let lock = nodes.client().lock("leader").owner("w").ttl(3 * SECOND).await.unwrap();
    let url = format!("{}/v1/owners/w", nodes.urls()[0]);
    let request = http::Request::delete(url).body(http_body_util::Empty::<bytes::Bytes>::new()).unwrap();
    let http = hyper_util::client::legacy::Client::builder(hyper_util::rt::TokioExecutor::new()).build_http();
    assert_eq!(http.request(request).await.unwrap().status(), 200);
    lock.lost().await;
    assert!(!lock.deadline().has_passed(), "the next renewal found out");
    assert!(lock.is_revoked());
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_gave_up_waiting_does_not_keep_the_lock() {
    let nodes = Nodes::start(1, &[]).await;
    let client = nodes.client();
    let first = client.lock("leader").await.unwrap();
    let waiting = client.lock("leader").wait(Duration::MAX);
    assert!(tokio::time::timeout(SECOND / 10, waiting).await.is_err());
    first.release().await.unwrap();
    // If the client that gave up had the lock, it would end only after this wait.
    client.lock("leader").wait(20 * SECOND).await.unwrap().release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_waits_reports_the_holder_or_that_no_node_answers() {
    let nodes = Nodes::start(1, &[]).await;
    let _first = nodes.client().lock("leader").owner("worker-1").await.unwrap();
    let first_notice = async |client: Client| {
        let (sender, mut notices) = tokio::sync::mpsc::unbounded_channel();
        let request =
            client.lock("leader").wait(20 * SECOND).on_notice(move |notice| drop(sender.send(notice.clone())));
        tokio::select! {
            biased;
            notice = notices.recv() => notice.unwrap(),
            result = request => panic!("no notice before {result:?}"),
        }
    };
    let notice = first_notice(nodes.client()).await;
    assert!(matches!(&notice, LockNotice::Waiting { owner: Some(owner) } if owner == "worker-1"), "{notice:?}");
    nodes.cluster.node(0).kill();
    let notice = first_notice(Client::builder().endpoints(nodes.urls()).deadline(SECOND / 10).build().unwrap()).await;
    assert!(matches!(notice, LockNotice::Unavailable(_)), "{notice:?}");
}
