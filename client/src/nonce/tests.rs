use std::sync::Arc;

use axum::response::IntoResponse as _;

use super::*;
use crate::clock::tests::suspend;
use crate::{Check, Client, ClientBuilder, Error, OnUnavailable, Report};

#[derive(Clone, Copy)]
enum Reply {
    Refuse(u64),
    Admit(u64),
    Fail,
}

/// How long a request of the client `slow` takes: more than a quarter of the deadline, and less than half.
const SLOW: Duration = Duration::from_secs(15);

/// A client of a node that gives these replies and then fails, and the nonce of each request, or `-`.
async fn node(builder: ClientBuilder, replies: &[Reply]) -> (Client, Arc<Mutex<Vec<String>>>) {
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
            Reply::Fail => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        }
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let builder = builder.endpoint(format!("http://{}", listener.local_addr().unwrap()));
    let router = axum::Router::new().route("/v1/{route}", axum::routing::post(respond));
    tokio::spawn(axum::serve(listener, router).into_future());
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
