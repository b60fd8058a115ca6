//! The codes of the calls that the cases in `tests/clients` do not make, and the errors of a client without codes.

use http::StatusCode;
use quorate_client::{Client, Error};
use serde_json::{Value, json};

use crate::fake_node::FakeNode;

/// The result of a call whose one request gets this response.
async fn answered<T>(node: &mut FakeNode, call: impl IntoFuture<Output = T>, status: u16, body: Value) -> T {
    let respond = async { node.next().await.respond(StatusCode::from_u16(status).unwrap(), &body) };
    tokio::join!(call.into_future(), respond).0
}

#[tokio::test]
async fn client_without_codes_returns_the_released_variant_with_the_same_text() {
    let mut node = FakeNode::start("leader").await;
    let client = Client::new(&node.url).unwrap();
    let body = json!({ "error": "no role", "code": "forbidden" });
    let coded = answered(&mut node, client.with_error_codes().check("alice"), 403, body.clone()).await.unwrap_err();
    let plain = answered(&mut node, client.check("alice"), 403, body).await.unwrap_err();

    assert_eq!(coded.code.as_deref(), Some("forbidden"));
    assert_eq!(coded.to_string(), plain.to_string());
    for error in [plain, coded.error] {
        assert!(matches!(&error, Error::Refused { status: 403, reason } if reason == "no role"), "{error:?}");
    }
}

#[tokio::test]
async fn lock_and_settlement_fail_with_their_codes() {
    let mut node = FakeNode::start("leader").await;
    let client = Client::new(&node.url).unwrap().with_error_codes();
    let refusal = |code| json!({ "error": "no", "code": code });

    let error = answered(&mut node, client.lock("job"), 507, refusal("too_many")).await.unwrap_err();
    assert!(matches!(error.error, Error::Refused { status: 507, .. }), "{error:?}");
    assert_eq!(error.code.as_deref(), Some("too_many"));

    let granted = json!({ "admitted": true, "limits": [], "hold": { "id": "1", "expiresInSeconds": 60 } });
    let reservation = answered(&mut node, client.reserve("alice"), 200, granted).await.unwrap();
    let error = answered(&mut node, reservation.settle(), 404, refusal("unknown_reservation")).await.unwrap_err();
    assert!(matches!(error.error, Error::Ended(_)), "{error:?}");
    assert_eq!(error.code.as_deref(), Some("unknown_reservation"));
}
