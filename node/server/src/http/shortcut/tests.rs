use quorate_node_network::security::Tokens;
use tokio::sync::watch;

use super::*;
use crate::access::PeerAddress;
use crate::http::testing::SingleNode;

#[tokio::test(flavor = "multi_thread")]
async fn shortcut_takes_the_requests_that_the_router_would_let_pass_and_no_others() {
    let alone = SingleNode::ready().await;
    let lines = [
        Tokens::line("all", "decide", "all-token", &[]),
        Tokens::line("shop", "decide", "shop-token", &["shop".to_owned()]),
        Tokens::line("reader", "read", "reader-token", &[]),
    ];
    let tokens = watch::channel(Arc::new(Tokens::parse(&lines.join("\n")).unwrap())).1;
    let shortcut = Shortcut::new(&alone.http_state, &Access::new(Some(tokens), true));
    let origin = Origin { place: PeerAddress::Remote(([127, 0, 0, 1], 1).into()), certificate: None };
    let increment = "/rate/increment?client_id=a";
    let authorize = "/v1/authorize?domain=default";
    let bearer = "authorization";
    let gateway = "x-quorate-token";
    let request = |path, header, token| Request::post(path).header(header, token).body(Body::empty()).unwrap();
    for (path, header, token, status) in [
        (increment, bearer, "Bearer all-token", Some(200)),
        (increment, bearer, "Bearer shop-token", Some(403)),
        ("/rate/increment?client_id=a&domain=mail", bearer, "Bearer shop-token", Some(403)),
        (increment, bearer, "Bearer reader-token", None),
        (increment, bearer, "Bearer wrong", None),
        (increment, gateway, "all-token", None),
        (authorize, gateway, "all-token", Some(200)),
        (authorize, gateway, "shop-token", Some(500)),
        (authorize, gateway, "reader-token", None),
        (authorize, bearer, "Bearer all-token", None),
    ] {
        let request = request(path, header, token);
        let answer = futures::future::OptionFuture::from(shortcut.answer(&request, &origin)).await;
        assert_eq!(answer.map(|answer| answer.status().as_u16()), status, "{path} with {header}: {token}");
    }
    for (token, sender) in [("Bearer shop-token", Some("shop")), ("Bearer reader-token", None), ("", None)] {
        let found = shortcut.for_check(&request("/v1/check", bearer, token), &origin);
        assert_eq!(found.as_ref().map(|(_, sender)| sender.name()), sender, "{token}");
    }
}
