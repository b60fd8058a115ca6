use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::http::Method;
use axum::routing::get;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use quorate_certificates::{Identity, Part};
use quorate_node_network::security::Tokens;
use tokio::sync::watch;

use super::*;
use crate::access::{Origin, PeerAddress};
use crate::http::testing::whole;

const TCP: PeerAddress = PeerAddress::Remote(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1));

fn access() -> Access {
    let lines = [
        Tokens::line("shop", "decide", "shop-token", &["shop".to_owned()]),
        Tokens::line("boss", "decide,policy", "boss-token", &[]),
        "gate decide cert".to_owned(),
    ];
    Access::new(Some(watch::channel(Arc::new(Tokens::parse(&lines.join("\n")).unwrap())).1), true)
}

fn certificate(part: Part) -> Identity {
    Identity { namespace: "default".to_owned(), cluster: "quorate".to_owned(), part }
}

/// The status and the text of a route for this role.
async fn ask(role: Role, callers: Callers, header: Option<(&str, &str)>, origin: Origin) -> (u16, String) {
    let routes = guard(&access(), role, callers, Router::new().route("/", get(|| async { "done" })));
    let mut request = Request::builder().method(Method::GET).uri("/").extension(Arc::new(origin));
    if let Some((name, value)) = header {
        request = request.header(name, value);
    }
    let answer = TowerToHyperService::new(routes).call(request.body(Body::empty()).unwrap()).await.unwrap();
    let answer = whole(answer).await;
    (answer.status.as_u16(), String::from_utf8(answer.body.to_vec()).unwrap())
}

#[tokio::test]
async fn route_is_open_only_for_clients_with_its_role_and_domain() {
    let shop = Callers::ClientsOf("shop");
    let bearer = "authorization";
    let header = |token| Some(("authorization", token));
    for (role, callers, header, part, status, text) in [
        (Role::Decide, shop, header("Bearer shop-token"), None, 200, "done"),
        (Role::Decide, shop, header("Bearer boss-token"), None, 200, "done"),
        (Role::Decide, Callers::ClientsOf("other"), header("Bearer shop-token"), None, 403, "may not use domain"),
        (Role::Policy, Callers::Clients, header("Bearer shop-token"), None, 403, "shop lacks the role policy"),
        (Role::Policy, Callers::Clients, header("Bearer boss-token"), None, 200, "done"),
        (Role::Decide, shop, header("Bearer wrong"), None, 401, "the token is unknown"),
        (Role::Decide, shop, Some((bearer, "")), None, 401, "the token is unknown"),
        (Role::Decide, shop, None, None, 401, "send a token"),
        (Role::Decide, shop, None, Some(Part::Client("gate".to_owned())), 200, "done"),
        (Role::Decide, shop, None, Some(Part::Client("other".to_owned())), 401, "not in TOKENS_FILE"),
        (Role::Member, Callers::Clients, None, Some(Part::Operator), 200, "done"),
        (Role::Decide, shop, None, Some(Part::Operator), 403, "operator lacks the role decide"),
        (Role::Read, Callers::Clients, None, Some(Part::Node), 401, "send a token"),
    ] {
        let origin = Origin { place: TCP, certificate: part.clone().map(certificate) };
        let (answered, body) = ask(role, callers, header, origin).await;
        assert!(answered == status && body.contains(text), "{role} {header:?} {part:?}: {answered} {body}");
        assert_eq!(body.contains(r#""code":"unauthenticated""#), status == 401, "{body}");
        assert_eq!(body.contains(r#""code":"forbidden""#), status == 403, "{body}");
    }
}

#[tokio::test]
async fn gateway_sends_its_token_in_its_own_header_and_a_wrong_one_never_looks_like_a_decision() {
    let origin = || Origin { place: TCP, certificate: None };
    for (header, status) in [
        (Some(("x-quorate-token", "boss-token")), 200),
        (Some(("x-quorate-token", "wrong")), 500),
        (Some(("authorization", "Bearer boss-token")), 500),
        (None, 500),
    ] {
        assert_eq!(ask(Role::Decide, Callers::Gateways, header, origin()).await.0, status, "{header:?}");
    }
}

#[tokio::test]
async fn unix_socket_needs_no_credentials() {
    let origin = Origin { place: PeerAddress::Socket, certificate: None };
    assert_eq!(ask(Role::Member, Callers::Clients, None, origin).await.0, 200);
}
