//! Leader election with an API server in memory and simulated time.

use serde_json::{Value, json};
use tokio::spawn;

use super::*;
use crate::testing::{FakeKubernetes, failure, within};

const PATH: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases/operator";

fn elect(kubernetes: &FakeKubernetes, me: &str) -> Election {
    Election::new(kubernetes.client(), "shop", "operator", me.to_owned())
}

fn holder(kubernetes: &FakeKubernetes) -> Value {
    kubernetes.get(PATH).unwrap()["spec"]["holderIdentity"].clone()
}

async fn holding(kubernetes: &FakeKubernetes, me: &str) -> Election {
    let mut election = elect(kubernetes, me);
    within("the lease", election.acquire()).await;
    election
}

fn spec(holder: &str, renewed: i64) -> LeaseSpec {
    LeaseSpec {
        holder_identity: Some(holder.to_owned()),
        lease_duration_seconds: Some(15),
        renew_time: Some(MicroTime(Timestamp::from_second(renewed).unwrap())),
        ..LeaseSpec::default()
    }
}

#[test]
fn lease_of_another_is_free_after_its_duration_without_a_renewal() {
    let start = Instant::now();
    let after = |seconds| start + Duration::from_secs(seconds);
    // The times in the lease are far in the past and must not matter.
    let first = ObservedLease::new(Some(&spec("other", 0)), None, start);
    assert_eq!(first.holder("me", start), LeaseHolder::AnotherOperator);
    let same = ObservedLease::new(Some(&spec("other", 0)), Some(&first), after(14));
    assert_eq!(same.holder("me", after(14)), LeaseHolder::AnotherOperator);
    assert_eq!(same.holder("me", after(16)), LeaseHolder::Nobody);
    let renewed = ObservedLease::new(Some(&spec("other", 1)), Some(&same), after(14));
    assert_eq!(renewed.holder("me", after(16)), LeaseHolder::AnotherOperator);
}

#[test]
fn lease_without_a_holder_is_free_and_an_own_one_is_not() {
    let now = Instant::now();
    assert_eq!(ObservedLease::new(None, None, now).holder("me", now), LeaseHolder::Nobody);
    assert_eq!(ObservedLease::new(Some(&spec("", 0)), None, now).holder("me", now), LeaseHolder::Nobody);
    assert_eq!(ObservedLease::new(Some(&spec("me", 0)), None, now).holder("me", now), LeaseHolder::ThisOperator);
}

#[tokio::test(start_paused = true)]
async fn missing_lease_is_created_and_kept_while_it_is_renewed() {
    let kubernetes = FakeKubernetes::default();
    let mut first = holding(&kubernetes, "first").await;
    assert_eq!(holder(&kubernetes), "first");
    let keeping = spawn(async move { first.keep().await });
    let mut second = elect(&kubernetes, "second");
    timeout(Duration::from_mins(5), second.acquire()).await.expect_err("the first operator renews the lease");
    assert!(!keeping.is_finished());
}

#[tokio::test(start_paused = true)]
async fn lease_of_a_crashed_holder_is_acquired_after_it_expired() {
    let kubernetes = FakeKubernetes::default();
    drop(holding(&kubernetes, "first").await);
    let started = Instant::now();
    let mut second = elect(&kubernetes, "second");
    within("the lease", second.acquire()).await;
    let waited = started.elapsed();
    assert!(waited > DURATION && waited <= DURATION + 2 * INTERVAL, "{waited:?}");
    assert_eq!(
        (holder(&kubernetes), &kubernetes.get(PATH).unwrap()["spec"]["leaseTransitions"]),
        ("second".into(), &2.into())
    );
}

#[tokio::test(start_paused = true)]
async fn released_lease_is_acquired_immediately() {
    let kubernetes = FakeKubernetes::default();
    let mut first = holding(&kubernetes, "first").await;
    let mut second = elect(&kubernetes, "second");
    timeout(INTERVAL, second.acquire()).await.expect_err("the lease is held");
    let started = Instant::now();
    first.release().await;
    within("the lease", second.acquire()).await;
    assert!(started.elapsed() <= INTERVAL, "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn lease_released_by_a_former_holder_stays_with_its_holder() {
    let kubernetes = FakeKubernetes::default();
    let mut first = holding(&kubernetes, "first").await;
    kubernetes.change(PATH, &json!({ "spec": { "holderIdentity": "second" } }));
    first.release().await;
    assert_eq!(holder(&kubernetes), "second");
}

#[tokio::test(start_paused = true)]
async fn free_lease_is_acquired_by_only_one_of_two_operators() {
    let kubernetes = FakeKubernetes::default();
    drop(holding(&kubernetes, "first").await);
    let mut second = elect(&kubernetes, "second");
    // The second operator reads the state before the first one wrote: first no lease, and then a free one.
    kubernetes.respond_once(&format!("GET {PATH}"), 404, failure(404, "NotFound"));
    assert_eq!(second.acquire_or_renew().await, Ok(LeaseHolder::AnotherOperator));
    kubernetes.change(PATH, &json!({ "spec": { "holderIdentity": "" } }));
    kubernetes.respond_once(&format!("PUT {PATH}"), 409, failure(409, "Conflict"));
    assert_eq!(second.acquire_or_renew().await, Ok(LeaseHolder::AnotherOperator));
    assert_eq!(holder(&kubernetes), "");
    assert_eq!(second.acquire_or_renew().await, Ok(LeaseHolder::ThisOperator));
}

#[tokio::test(start_paused = true)]
async fn lease_lost_to_another_is_reported_to_its_former_holder() {
    let kubernetes = FakeKubernetes::default();
    let mut first = holding(&kubernetes, "first").await;
    kubernetes.change(PATH, &json!({ "spec": { "holderIdentity": "second" } }));
    let why = within("the lease to be lost", first.keep()).await;
    assert!(why.contains("second"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn lease_that_cannot_be_renewed_is_given_up_before_it_expires() {
    // 500: each renewal is rejected; 0: the API server does not respond.
    for status in [500, 0] {
        let kubernetes = FakeKubernetes::default();
        let mut first = holding(&kubernetes, "first").await;
        for _ in 0..20 {
            kubernetes.respond_once(&format!("PUT {PATH}"), status, failure(status, "InternalError"));
        }
        let started = Instant::now();
        let why = within("the lease to be lost", first.keep()).await;
        let lasted = started.elapsed();
        assert!(why.contains("was not renewed"), "{why}");
        assert!(lasted >= RENEW_WITHIN && lasted + INTERVAL < DURATION, "{status}: {lasted:?}");
    }
}
