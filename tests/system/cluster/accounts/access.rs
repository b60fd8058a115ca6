//! Who may read and change accounts, and on which port.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use hyper::Method;
use quorate_harness::accounts::{ACCOUNTS, ADJUST, EVENTS, events, grant, periods, spending, until_answered};
use quorate_harness::certificates::new_token;
use quorate_harness::client::{Client, HttpResponse};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, eventually};
use quorate_harness::overrides::dated_cluster;
use serde_json::{Value, json};

use super::{assert_refused, post, tokens_and_credit};

const CLIENT: &str = "secret-customer";
const ALL_ROLES: &str = "decide,read,hold,reset,policy,member,adjust";

type Request = (Method, String, Value);

fn reads() -> Vec<Request> {
    let queries = ["", "format=csv", "top=5", "search=secret", "key.client_id=secret-customer", "key.x=y", "name=x"];
    queries.map(|query| (Method::GET, format!("{ACCOUNTS}?{query}"), Value::Null)).into()
}

fn changes() -> Vec<Request> {
    vec![
        (Method::POST, ADJUST.to_owned(), grant("pay", CLIENT, 5)),
        (Method::DELETE, format!("{ACCOUNTS}?key.client_id={CLIENT}"), Value::Null),
    ]
}

fn read_events() -> Request {
    (Method::GET, EVENTS.to_owned(), Value::Null)
}

fn report() -> Request {
    (Method::POST, "/v1/report".to_owned(), spending(CLIENT, &json!({"usd": 90})))
}

async fn send(client: &mut Client, (method, path, body): &Request) -> HttpResponse {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    client.send(method.clone(), path, body.into()).await.unwrap()
}

/// One node that requires tokens. [`CLIENT`] has an account and an event.
struct Secured {
    cluster: Cluster,
    tokens: BTreeMap<&'static str, String>,
}

impl Secured {
    /// Each holder of a token has a name, roles and domains. `root` may do everything.
    async fn start(holders: &[(&'static str, &str, &str)]) -> Self {
        let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
        let (mut tokens, mut lines) = (BTreeMap::new(), Vec::new());
        for (name, roles, domains) in holders.iter().chain(&[("root", ALL_ROLES, "")]) {
            let (token, line) = new_token(name, roles);
            tokens.insert(*name, token);
            lines.push(format!("{} {domains}", line.trim()));
        }
        std::fs::write(cluster.dir().join("tokens"), lines.join("\n")).unwrap();
        cluster.start_nodes(..).await;
        let secured = Self { cluster, tokens };
        let [mut data, mut admin] = secured.ports().map(|port| secured.client("root", port));
        eventually(TIMEOUT, "the policy is accepted", async || admin.put_policy(&tokens_and_credit()).await).await;
        let (_, path, mut body) = report();
        body["id"] = "first".into();
        until_answered(&mut data, &path, &body).await.0.expect_status(200);
        secured
    }

    /// The data port and the admin port.
    fn ports(&self) -> [SocketAddr; 2] {
        [self.cluster.node(0).data(), self.cluster.node(0).admin()]
    }

    fn client(&self, holder: &str, port: SocketAddr) -> Client {
        Client::new(port)
            .with_timeout(TIMEOUT)
            .header("authorization", format!("Bearer {}", self.tokens[holder]).as_bytes())
    }

    async fn assert_unchanged(&self) {
        let all = periods(&mut self.client("root", self.ports()[1]), "name=credit").await;
        assert_eq!(all.iter().map(|it| (it.client_id(), it.granted, it.used)).collect::<Vec<_>>(), [(CLIENT, 0, 90)]);
    }
}

/// The answer must be the same as for a policy that does not exist.
async fn assert_hidden(client: &mut Client, request: Request) {
    let hidden = send(client, &request).await.expect_status(404).text();
    let (method, path, body) = request;
    let missing = send(client, &(method, path.replace("default/p", "default/q"), body)).await;
    assert_eq!(hidden, missing.text().replace("default/q", "default/p"), "{path}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_of_another_domain_sees_no_accounts_and_no_events() {
    let secured = Secured::start(&[("own", "read", "default"), ("other", "read", "bank")]).await;
    for port in secured.ports() {
        let [mut own, mut other] = ["own", "other"].map(|holder| secured.client(holder, port));
        for request in reads() {
            assert_hidden(&mut other, request).await;
        }
        assert_eq!(events(&mut other, "").await.events, []);
        for path in ["/v1/policies", "/v1/usage", "/v1/overrides", "/v1/denied", "/v1/holds"] {
            let answer = send(&mut other, &(Method::GET, path.to_owned(), Value::Null)).await;
            assert_refused(&answer, 403, "only their accounts");
        }
        assert_eq!((periods(&mut own, "").await.len(), events(&mut own, "").await.events.len()), (2, 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_of_another_domain_neither_changes_nor_finds_accounts() {
    let secured = Secured::start(&[("own", "adjust", "default"), ("other", "decide,adjust", "bank")]).await;
    let [data, _] = secured.ports();
    for port in secured.ports() {
        let mut other = secured.client("other", port);
        // For the own domain, the answers to these would name the policy's keys and limits.
        let misfits = [
            (Method::POST, ADJUST.to_owned(), json!({"id": "a", "client": {"x": "y"}, "name": "x", "grant": 1})),
            (Method::DELETE, format!("{ACCOUNTS}?key.x=y"), Value::Null),
        ];
        for request in changes().into_iter().chain(misfits) {
            assert_hidden(&mut other, request).await;
        }
    }
    assert_refused(&send(&mut secured.client("other", data), &report()).await, 403, "domain");
    secured.assert_unchanged().await;
    for request in changes() {
        send(&mut secured.client("own", data), &request).await.expect_status(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_route_needs_its_own_role_on_both_ports() {
    let roles = ["read", "adjust", "decide"];
    let others = roles.map(|role| ALL_ROLES.split(',').filter(|it| *it != role).collect::<Vec<_>>().join(","));
    let lacking = ["no-read", "no-adjust", "no-decide"];
    let holders = (0..3).flat_map(|at| [(roles[at], roles[at], ""), (lacking[at], others[at].as_str(), "")]);
    let secured = Secured::start(&holders.collect::<Vec<_>>()).await;
    let ports = secured.ports();
    let routes =
        [(vec![reads().remove(0), read_events()], &ports[..]), (changes(), &ports), (vec![report()], &ports[..1])];
    let cases = || {
        let of_role = routes.iter().enumerate();
        of_role.flat_map(|(role, (requests, ports))| {
            ports.iter().flat_map(move |port| requests.iter().map(move |request| (role, *port, request)))
        })
    };
    for (role, port, request) in cases() {
        let anonymous = send(&mut Client::new(port), request).await.expect_status(401);
        let refused = send(&mut secured.client(lacking[role], port), request).await;
        assert_refused(&refused, 403, &format!("lacks the role {}", roles[role]));
        assert!(!(anonymous.text() + &refused.text()).contains(CLIENT));
    }
    secured.assert_unchanged().await;
    for (role, port, request) in cases() {
        send(&mut secured.client(roles[role], port), request).await.expect_status(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_data_port_changes_no_account_and_shows_them_only_with_the_ui() {
    for (ui, read_status) in [("false", 404), ("true", 200)] {
        let cluster = dated_cluster(ClusterBuilder::new(1).set("UI", ui), &[tokens_and_credit()]).await;
        let node = cluster.node(0);
        post(node, "/v1/report", &report().2).await.expect_status(200);
        let before = periods(&mut node.admin_client(), "").await;
        for request in [reads().remove(0), read_events()] {
            let response = send(&mut node.client(), &request).await.expect_status(read_status);
            assert_eq!(response.text().contains(CLIENT), read_status == 200, "{}", response.text());
        }
        for request in changes() {
            assert_refused(&send(&mut node.client(), &request).await, 404, "admin port");
        }
        assert_refused(&send(&mut node.admin_client(), &report()).await, 404, "data port");
        assert_eq!(periods(&mut node.admin_client(), "").await, before);
    }
}
