use std::sync::Arc;

use axum::response::IntoResponse as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::clock::tests::suspend;
use crate::{Check, Client, ClientBuilder, Error, OnUnavailable, Report};

#[derive(Clone, Copy)]
enum Reply {
    Refuse(u64),
    Admit(u64),
    Fail,
    FailOpen,
    Unconfirmed,
    ProxyDenial,
    Deny,
    DiskFull,
}

/// How long a request of the client `slow` takes: more than a quarter of the deadline, and less than half.
const SLOW: Duration = Duration::from_secs(15);

/// A client of a node with two addresses that gives these replies and then fails, and the nonce of each request, or `-`.
async fn node(mut builder: ClientBuilder, replies: &[Reply]) -> (Client, Arc<Mutex<Vec<String>>>) {
    let (replies, sent) = (Arc::<[Reply]>::from(replies), Arc::new(Mutex::new(Vec::new())));
    let noted = Arc::clone(&sent);
    let respond = async move |headers: HeaderMap, body: String| {
        if body.contains("slow") {
            tokio::time::pause();
            tokio::time::advance(SLOW).await;
            tokio::time::resume();
        }
        if headers.contains_key("quorate-probe") {
            return StatusCode::SERVICE_UNAVAILABLE.into_response();
        }
        let mut sent = noted.lock();
        sent.push(headers.get(&NONCE_HEADER).map_or("-", |it| it.to_str().unwrap()).to_owned());
        match replies.get(sent.len() - 1).unwrap_or(&Reply::Fail) {
            Reply::Refuse(nonce) => {
                (StatusCode::CONFLICT, format!(r#"{{"code":"stale_nonce","nonce":{nonce}}}"#)).into_response()
            }
            Reply::Admit(nonce) => {
                let body = r#"{"admitted":true,"limits":[],"revision":1,"recorded":true,"repeated":false}"#;
                ([(NONCE_HEADER.clone(), nonce.to_string())], body).into_response()
            }
            Reply::FailOpen => r#"{"admitted":true,"limits":[],"unavailable":true}"#.into_response(),
            Reply::Unconfirmed => (StatusCode::SERVICE_UNAVAILABLE, r#"{"code":"denial_unconfirmed"}"#).into_response(),
            Reply::ProxyDenial => StatusCode::TOO_MANY_REQUESTS.into_response(),
            Reply::Deny => {
                let body = r#"{"admitted":false,"limits":[],"revision":1,"retryAfterMs":1}"#;
                (StatusCode::TOO_MANY_REQUESTS, body).into_response()
            }
            Reply::DiskFull => (StatusCode::SERVICE_UNAVAILABLE, r#"{"code":"disk_full"}"#).into_response(),
            Reply::Fail => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        }
    };
    let router = axum::Router::new().route("/v1/{route}", axum::routing::post(respond));
    for _ in 0..2 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        builder = builder.endpoint(format!("http://{}", listener.local_addr().unwrap()));
        tokio::spawn(axum::serve(listener, router.clone()).into_future());
    }
    (builder.deadline(Duration::from_secs(40)).build().unwrap(), sent)
}

fn once() -> Check {
    Check::client("a").exactly_once()
}

#[tokio::test]
async fn calls_with_an_id_send_the_latest_nonce_while_it_is_fresh() {
    use Reply::{Admit, Refuse};
    for builder in [Client::builder(), Client::builder().in_order()] {
        let replies = [Refuse(500), Admit(700), Admit(600), Admit(1), Admit(1), Refuse(200), Admit(1), Admit(1)];
        let (client, sent) = node(builder, &replies).await;
        client.check(once()).await.unwrap();
        client.report(Report::client("a")).await.unwrap();
        client.check(Check::client("a")).await.unwrap();
        client.check(once()).await.unwrap();
        suspend(10);
        client.check(once()).await.unwrap();
        client.check(once()).await.unwrap();
        assert_eq!(*sent.lock(), ["0", "500", "700", "-", "700", "0", "200", "200"]);
    }
}

#[tokio::test]
async fn request_after_a_refusal_has_as_much_time_as_the_first() {
    let (client, sent) = node(Client::builder(), &[Reply::Refuse(500), Reply::Admit(1)]).await;
    assert!(client.check(Check::client("slow").exactly_once()).await.unwrap().admitted);
    assert_eq!(*sent.lock(), ["0", "500"]);
}

#[tokio::test]
async fn retry_keeps_its_nonce_and_is_not_admitted_once_that_is_stale() {
    use Reply::{Fail, Refuse};
    let replies = [Fail, Refuse(500), Fail, Refuse(600)];
    let (client, sent) = node(Client::builder().on_unavailable(OnUnavailable::Allow), &replies).await;
    let error = client.check(once()).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { may_have_happened: true, .. }), "{error}");
    assert_eq!(*sent.lock(), ["0", "0", "500;retry", "500;retry"]);
}

#[tokio::test]
async fn refund_of_an_unanswered_reservation_has_its_nonce_and_ends_with_a_refusal() {
    use Reply::{Fail, Refuse};
    let (client, sent) = node(Client::builder(), &[Refuse(500), Fail, Refuse(70_000), Refuse(70_001)]).await;
    client.reserve(Check::client("a")).await.unwrap_err();
    assert!(client.drain(Duration::from_secs(30)).await);
    assert_eq!(*sent.lock(), ["0", "500", "500;retry", "500;retry"]);
}

#[tokio::test]
async fn admission_by_a_policy_that_fails_open_does_not_outlast_a_refused_retry() {
    use Reply::{FailOpen, Refuse};
    let (client, sent) = node(Client::builder(), &[Refuse(500), FailOpen, Refuse(600)]).await;
    client.check(once()).await.unwrap_err();
    assert_eq!(*sent.lock(), ["0", "500", "500;retry"]);
}

#[tokio::test]
async fn only_a_decision_admits_a_check_after_an_unconfirmed_denial() {
    use Reply::{Admit, ProxyDenial, Refuse, Unconfirmed};
    let replies = [Refuse(500), Unconfirmed, ProxyDenial, Admit(1)];
    let (client, _) = node(Client::builder().on_unavailable(OnUnavailable::Allow), &replies).await;
    assert!(!client.check(once()).await.unwrap().is_unavailable);
}

#[tokio::test]
async fn unconfirmed_denial_holds_for_later_rounds_of_a_wait() {
    use Reply::{Deny, DiskFull, Fail, Refuse, Unconfirmed};
    for (first, fails_open) in [(Unconfirmed, false), (Fail, true)] {
        let replies = [Refuse(500), first, Deny, DiskFull];
        let open_client = async || node(Client::builder().on_unavailable(OnUnavailable::Allow), &replies).await.0;
        let waiting = || Check::client("a").wait(Duration::from_hours(1));
        let checked = open_client().await.check(waiting()).await;
        let reserved = open_client().await.reserve(waiting()).await;
        assert_eq!([checked.is_ok_and(|it| it.admitted), reserved.is_ok()], [fails_open; 2]);
    }
}

#[tokio::test]
async fn check_is_not_admitted_if_a_pause_of_the_process_leaves_no_time_for_a_new_nonce() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let builder = Client::builder().endpoint(format!("http://{}", listener.local_addr().unwrap()));
    let client = builder.on_unavailable(OnUnavailable::Allow).deadline(2 * SLOW).build().unwrap();
    let refuse_and_pause = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        while stream.read_u8().await.unwrap() != b'}' {}
        let body = r#"{"code":"stale_nonce","nonce":500}"#;
        let response = format!("HTTP/1.1 409 Conflict\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
        tokio::time::pause();
        tokio::time::advance(3 * SLOW).await;
        tokio::time::resume();
        stream
    };
    let (result, _stream) = tokio::join!(client.check(once()), refuse_and_pause);
    assert!(matches!(result, Err(Error::Unavailable { may_have_happened: false, .. })), "{result:?}");
}
