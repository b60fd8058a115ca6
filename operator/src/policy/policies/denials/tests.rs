use super::*;
use crate::testing::FakeKubernetes;
use crate::testing::policies::summary;

fn answer(count: u64, is_complete: bool) -> DeniedAnswer {
    DeniedAnswer { policies: [("shop/a".to_owned(), count)].into(), is_complete, ..DeniedAnswer::default() }
}

#[tokio::test]
async fn nodes_are_polled_immediately_and_then_at_intervals() {
    let kubernetes = FakeKubernetes::default();
    let limiters = kubernetes.limiters().await;
    let pods =
        [1, 2].map(|last| Target { pod: format!("edge-{}", last - 1), ip: [127, 0, 0, last].into(), secured_by: None });
    let a = summary("shop/a", "edge", 1);
    let mut counts = DenialCounts::default();
    let set = |count| {
        for ordinal in 0..2 {
            kubernetes.set_node(ordinal, Some(serde_json::Value::Null));
            kubernetes.set_denied(ordinal, &[("shop/a", count)]);
        }
    };
    set(2);
    counts.refresh(&limiters, &pods).await;
    assert_eq!((counts.total(&a, 0), kubernetes.reads().len()), (Some(4), 2));
    set(3);
    counts.polled = Instant::now().checked_sub(REFRESH.mul_f64(0.9));
    counts.refresh(&limiters, &pods).await;
    assert_eq!((counts.total(&a, 0), kubernetes.reads().len()), (Some(4), 0), "the interval has not passed");
    counts.polled = Instant::now().checked_sub(REFRESH);
    counts.refresh(&limiters, &pods).await;
    assert_eq!((counts.total(&a, 0), kubernetes.reads().len()), (Some(6), 2));
}

#[test]
fn restarted_pods_keep_their_denied_requests() {
    let a = summary("shop/a", "edge", 1);
    let mut counts = DenialCounts::default();
    counts.record("edge-0", answer(7, true));
    counts.record("edge-1", answer(5, true));
    assert_eq!(counts.total(&a, 0), Some(12));
    counts.record("edge-0", answer(0, true));
    assert_eq!(counts.total(&a, 0), Some(12), "the node has restarted");
    counts.record("edge-0", answer(2, true));
    counts.record("edge-1", answer(6, true));
    assert_eq!(counts.total(&a, 0), Some(15));
}

#[test]
fn count_since_start_decreases_when_a_pod_restarts_or_is_deleted() {
    let a = summary("shop/a", "edge", 1);
    let mut counts =
        DenialCounts { current_pods: vec!["edge-0".to_owned(), "edge-1".to_owned()], ..DenialCounts::default() };
    assert_eq!(counts.since_start(&a), None);
    counts.record("edge-0", answer(7, true));
    counts.record("edge-1", answer(5, true));
    assert_eq!(counts.since_start(&a), Some(12));
    counts.record("edge-0", answer(1, true));
    assert_eq!(counts.since_start(&a), Some(6));
    counts.current_pods.pop();
    assert_eq!(counts.since_start(&a), Some(1));
}

#[test]
fn new_denials_and_nearly_used_limits_are_news_once() {
    let a = summary("shop/a", "edge", 1);
    let mut counts = DenialCounts::default();
    let near = |near_limit: u64, denied| DeniedAnswer {
        near_limit: [("shop/a".to_owned(), near_limit)].into(),
        ..answer(denied, true)
    };
    counts.record("edge-0", near(5, 5));
    assert_eq!(counts.take_news(), [], "they may be old");
    for (next, news) in
        [(near(5, 5), None), (near(6, 5), Some(UseLevel::NearLimit)), (near(7, 6), Some(UseLevel::Denied))]
    {
        counts.record("edge-0", next);
        assert_eq!(counts.take_news().pop(), news.map(|news| (a.name.clone(), news)));
        assert_eq!(counts.take_news(), []);
    }
}

#[test]
fn restarted_operator_continues_from_the_reported_number() {
    let mut a = summary("shop/a", "edge", 1);
    let mut counts = DenialCounts::default();
    counts.record("edge-0", answer(3, true));
    assert_eq!(counts.total(&a, 5_000), Some(5_000));
    counts.record("edge-0", answer(10, true));
    assert_eq!(counts.total(&a, 5_000), Some(5_007));
    a.uid = Some("another".to_owned());
    assert_eq!(counts.total(&a, 0), Some(10));
    counts.forget(&a.name);
    assert!(counts.totals.is_empty());
}

#[test]
fn policy_that_a_pod_does_not_count_has_no_number() {
    let a = summary("shop/a", "edge", 1);
    let b = summary("shop/b", "edge", 1);
    let mut counts = DenialCounts::default();
    assert_eq!(counts.total(&a, 1), None);
    counts.record("edge-0", answer(2, false));
    assert_eq!((counts.total(&a, 0), counts.total(&b, 0)), (Some(2), None));
    counts.record("edge-1", answer(3, true));
    assert_eq!(
        (counts.total(&a, 0), counts.total(&b, 0)),
        (Some(2), Some(0)),
        "the first pod may have counted the policy"
    );
}
