//! The examples work, and the pages show no other code.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::body::Body;
use axum::extract::ConnectInfo;
use http::Request;
use quorate_client::{Check, Client, Error, hashed_key};
use tower::ServiceExt as _;

use crate::{Nodes, remaining};

#[path = "../../examples/accounts.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod accounts;
#[path = "../../examples/check.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod check;
#[path = "../../examples/layer.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod layer;
#[path = "../../examples/lock.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod lock;
#[path = "../../examples/production.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod production;
#[path = "../../examples/tokens.rs"]
#[allow(dead_code, reason = "its `main` is not used")]
mod tokens;

const GUIDE: &str = "../docs/guides/rust.md";
const BILLING: &str = "../docs/guides/billing-rust.md";

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// The code blocks of a page in one language.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = read(page);
    let opened = text.split("```").skip(1).step_by(2);
    opened.filter_map(|block| Some(block.strip_prefix(language)?.strip_prefix('\n')?.to_owned())).collect()
}

/// The pages break lines where readers expect it, and the sources where rustfmt does.
fn without_spaces(code: &str) -> String {
    code.split_whitespace().collect()
}

/// It connects with its first request, so this needs no nodes.
fn direct() -> Result<Client, Error> {
    let client = Client::builder().endpoint("http://edge-ready--peers:20001").prefer_leader().build()?;
    Ok(client)
}

async fn wait_and_reset(client: &Client) -> Result<(), Error> {
    let turn = client.check(Check::client("crawler").wait(Duration::from_secs(30))).await?;
    println!("it is our turn: {}", turn.admitted);

    let login = Check::by([("user", "bob")]).domain("login");
    let decision = client.check(login.clone()).await?;
    if let Some(time) = decision.blocked_for() {
        println!("blocked for {time:?}");
    } else if decision.admitted && password_is_right() {
        client.reset(login, "default/logins").await?;
    }
    Ok(())
}

fn password_is_right() -> bool {
    true
}

#[test]
fn pages_show_only_code_that_is_tested() {
    let sources =
        ["accounts", "check", "layer", "lock", "production", "tokens"].map(|name| format!("examples/{name}.rs"));
    let sources = sources.iter().map(String::as_str).chain(["tests/integration/documentation.rs"]);
    let tested: String = sources.map(|source| without_spaces(&read(source))).collect();
    for (page, count) in [("README.md", 2), (GUIDE, 15), (BILLING, 7)] {
        let shown = blocks(page, "rust");
        assert_eq!(shown.len(), count, "{page}");
        for block in shown {
            assert!(tested.contains(&without_spaces(&block)), "{page} has code that is in no example:\n{block}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn examples_work() {
    assert!(direct().is_ok());
    let secrets = tempfile::tempdir().unwrap();
    crate::security::run(secrets.path(), &["certs", "--dir", "."]);
    std::fs::write(secrets.path().join("token"), "3b1f\n").unwrap();
    production::secured(secrets.path()).unwrap();
    let policies = tempfile::tempdir().unwrap();
    let shown = [blocks(GUIDE, "yaml"), blocks(BILLING, "yaml")].concat();
    std::fs::write(policies.path().join("guide.yaml"), shown.join("---\n")).unwrap();
    let nodes = Nodes::start(1, &[("POLICIES", policies.path().to_str().unwrap())]).await;
    let client = nodes.client();

    check::run(&client).await.unwrap();
    assert_eq!(remaining(&client, "alice").await, 7);
    check::pay(&client, Check::client("alice").hits(2).id("request-81723")).await.unwrap();
    let invalid = check::pay(&client, Check::client("alice").hits(i64::MAX)).await;
    assert!(matches!(invalid, Err(Error::Refused { status: 400, .. })), "{invalid:?}");

    wait_and_reset(&client).await.unwrap();
    let tries = client.check(Check::by([("user", "bob")]).domain("login").hits(0)).await.unwrap();
    assert_eq!(tries.remaining(), Some(5));

    let service = layer::service(client.clone());
    for status in [vec![200; 10], vec![429]].concat() {
        let request = Request::get("/").header("x-api-key", "bob").body(Body::empty()).unwrap();
        assert_eq!(service.clone().oneshot(request).await.unwrap().status(), status);
    }
    assert_eq!([remaining(&client, &hashed_key("bob")).await, remaining(&client, "bob").await], [0, 10]);
    let request = Request::get("/").header("x-api-key", &b"cl\xe9"[..]).body(Body::empty()).unwrap();
    assert_eq!(service.oneshot(request).await.unwrap().status(), 200);
    assert_eq!(remaining(&client, &hashed_key(b"cl\xe9")).await, 9, "a key that is not ASCII has its own counter");

    let peer = ConnectInfo("[2001:db8:1:2::7]:4711".parse::<SocketAddr>().unwrap());
    let request = Request::get("/login").extension(peer).body(Body::empty()).unwrap();
    assert_eq!(layer::login(client.clone()).oneshot(request).await.unwrap().status(), 200);
    assert_eq!(remaining(&client, "2001:db8:1:2::").await, 9);

    let builder = production::observed(Client::builder().endpoint(crate::closed_endpoint(&nodes.cluster)));
    let open = production::failing_open(builder).unwrap();
    assert!(open.check("alice").await.unwrap().admitted);
    production::shut_down(&open).await;
    assert!(matches!(open.check("alice").await, Err(Error::Closed)));

    assert_eq!(tokens::answer(&client, "How many?").await.unwrap(), "It depends on the limit.");
    let left = client.check(Check::by([("team", "search")]).domain("llm").hits(0)).await.unwrap();
    assert_eq!(left.remaining(), Some(1_000_000 - 1730));

    let admin = crate::accounts::admin(&nodes);
    accounts::spend(&client).await.unwrap();
    let day = Duration::from_hours(24);
    accounts::bill(&admin, UNIX_EPOCH, SystemTime::now() - day).await.unwrap();
    let too_early = accounts::bill(&admin, UNIX_EPOCH, SystemTime::now() + day).await;
    assert!(matches!(too_early, Err(Error::Refused { status: 409, .. })), "{too_early:?}");
    let account = admin.accounts("plan").get([("team", "search")]).await.unwrap();
    let periods: Vec<_> = account.periods.iter().map(|period| (period.used, period.remaining())).collect();
    assert_eq!(periods, [(8700, 1300), (1300, 13_700)]);
    let (sender, mut saved) = tokio::sync::mpsc::unbounded_channel();
    let newest = admin.events("default").next().await.unwrap().cursor;
    tokio::select! {
        ended = accounts::alert(&admin, crate::accounts::STALE_CURSOR, |cursor| drop(sender.send(cursor))) => panic!("{ended:?}"),
        cursor = saved.recv() => assert_eq!(cursor, Some(newest)),
    }

    let storage = lock::Storage::default();
    lock::run(&client, &storage).await.unwrap();
    assert!(!storage.write(0, "late").await, "the report was written with a higher token");
}
