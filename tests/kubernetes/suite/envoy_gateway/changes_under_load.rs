//! Bindings, clusters and the operator change while the routes serve requests.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_harness::client::{Client, Outcome};
use quorate_harness::cluster::{figure, pause};
use quorate_harness::load::{Pace, RunningLoad, Workload};
use quorate_kubernetes_tests::commands::kubectl;
use quorate_kubernetes_tests::lab::{HELM_UPGRADE, Lab};
use quorate_kubernetes_tests::objects::cluster_for_clients;
use serde_json::json;

use super::installation::{NAMESPACE, TIMEOUT};
use super::shop::{GUIDE, Shop, TOKENS, by_claim, token, with_costs, yearly_policy};
use crate::shell::{Shell, commands_in};

const PLENTY: u64 = 1_000_000_000;
/// Longer than the `drainTimeout` of the proxies.
const DRAINED: Duration = Duration::from_secs(8);

/// Records whether each response came with a decision, or why the request has failed.
struct Served;

impl Workload for Served {
    type Record = Result<bool, String>;

    async fn send(&self, client: &mut Client, _: u64, _: Instant) -> (Outcome, Self::Record) {
        match client.get("/").await {
            Ok(response) if response.status == 200 => {
                (Outcome::Admitted, Ok(response.headers.contains_key("x-ratelimit-decision")))
            }
            Ok(response) => (Outcome::Failed, Err(format!("{} {}", response.status, response.text()))),
            Err(error) => (Outcome::Failed, Err(error.to_string())),
        }
    }
}

/// Sends 70 requests a second.
async fn start(shop: &Shop<'_>, route: &str) -> RunningLoad<Result<bool, String>> {
    let clients = shop.clients(route, &token("load", "free"), 14);
    let load = RunningLoad::start(Served, clients.into_iter(), Pace::PerConnection(Duration::from_millis(200)));
    load.wait_for_admitted(70).await;
    load
}

async fn assert_none_failed(what: &str, load: RunningLoad<Result<bool, String>>) {
    load.wait_for_more_admitted(70).await;
    let records = load.stop().await.records;
    let undecided = records.iter().filter(|record| **record == Ok(false)).count();
    let errors: Vec<_> = records.iter().filter_map(|record| record.as_ref().err()).collect();
    figure(&format!("{what}: {} requests, {undecided} without a decision, {} failed", records.len(), errors.len()));
    assert!(errors.is_empty(), "{what}: {errors:#?}");
}

pub async fn adding_and_deleting_a_binding_fails_no_request(lab: &Lab) {
    let shop = Shop::open(lab, "removal", &["near", "far"]).await;
    let home = lab.create_namespace("home").await;
    let mut edge = cluster_for_clients("edge", 1);
    edge["spec"]["allowedNamespaces"] = json!(["removal"]);
    home.apply(&edge).await;
    shop.namespace.create_cluster(TIMEOUT, 1).await;
    home.wait_until_reconciled(TIMEOUT, "edge").await;
    for (route, cluster) in [("near", "removal"), ("far", "home")] {
        let [mut policy, mut binding] = [yearly_policy(route, PLENTY, PLENTY), by_claim(route)];
        policy["spec"]["clusterRef"]["namespace"] = cluster.into();
        binding["spec"]["clusterRef"]["namespace"] = cluster.into();
        shop.namespace.apply(&policy).await;
        let load = start(&shop, route).await;
        shop.bind(&binding).await;
        assert_none_failed(&format!("binding added, with its cluster {route}"), load).await;
    }

    let loads = [("near", start(&shop, "near").await), ("far", start(&shop, "far").await)];
    shop.namespace.kubectl("delete quotabinding near");
    // As Argo CD does.
    shop.namespace.kubectl("delete quotabinding far --cascade=foreground");
    shop.namespace.kubectl("wait envoyextensionpolicies --all --for delete --timeout 3m");
    for (route, load) in loads {
        assert_none_failed(&format!("binding deleted, with its cluster {route}"), load).await;
        shop.wait_until_unlimited(route).await;
    }
}

pub async fn guide_secures_the_cluster_and_fails_no_request(lab: &Lab) {
    let shop = Shop::open(lab, "shop", &["api", "other"]).await;
    let (namespace, shell) = (&shop.namespace, Shell::new(&shop.namespace));
    let forget_certificate = || {
        kubectl(&format!(
            r#"--namespace {NAMESPACE} patch gateway public --type merge --patch {{"spec":{{"tls":null}}}}"#
        ));
        kubectl(&format!("--namespace {NAMESPACE} delete secret quorate-client --ignore-not-found"));
    };
    forget_certificate();
    namespace.apply(&cluster_for_clients("edge", 3)).await;
    namespace.apply(&yearly_policy("api", PLENTY, PLENTY)).await;
    namespace.apply(&yearly_policy("other", 10, 100_000)).await;
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    shop.bind(&by_claim("api")).await;
    shop.bind(&with_costs(by_claim("other"))).await;

    let load = start(&shop, "api").await;
    let steps = commands_in::<5>(GUIDE, "## A secured cluster");
    for (number, step) in steps.iter().enumerate() {
        shell.run(step);
        namespace.kubectl("wait quotabindings --all --for condition=Enforced --timeout 2m");
        let binding = namespace.get("QuotaBinding", "api").await.unwrap();
        assert!(number != 1 || binding["status"]["warnings"].to_string().contains("PlainConnections"), "{binding}");
    }
    assert_none_failed("cluster secured", load).await;
    assert_eq!(shop.statuses("other", &token("acme", "free"), 30).await, BTreeMap::from([(200, 10), (429, 20)]));
    assert_eq!(shop.used("other", "acme", "tokens").await, 10 * TOKENS);

    // Each certificate that does not fit is named, and so is each missing step, with what the requests get.
    shell.run("ratelimiter certs --dir other --cluster-name edge --host edge.shop.svc --client envoy");
    shell.run("ratelimiter certs --dir certs --cluster-name edge --host edge.shop.svc --client stranger");
    let replace = "--dry-run=client --output yaml | kubectl apply --filename -";
    let hostname = |name| {
        let patch = json!({ "spec": { "validation": { "hostname": name } } });
        format!("kubectl patch backendtlspolicy edge --type merge --patch '{patch}'")
    };
    let trust = |dir| format!("kubectl create configmap edge-ca --from-file {dir}/ca.crt {replace}");
    // Open connections keep their certificate. Another of the nodes' names makes the proxies open new ones.
    let present = |dir, host| {
        let files = format!("--cert {dir}/tls.crt --key {dir}/tls.key");
        let secret = format!("kubectl --namespace {NAMESPACE} create secret tls quorate-client {files} {replace}");
        format!("{secret}\n{}", hostname(host))
    };
    let (own_host, other_host) = ("edge.shop.svc", "node.quorate.internal");
    for (mistake, text, remedy) in [
        (hostname("edge"), "not for the hostname edge", hostname(own_host)),
        (trust("other"), "no CA in caCertificateRefs", trust("certs")),
        (present("other/client-envoy", other_host), "no CA in the ca.crt", present("certs/client-envoy", own_host)),
        (
            present("certs/client-stranger", other_host),
            "`stranger decide,hold cert",
            present("certs/client-envoy", own_host),
        ),
    ] {
        shell.run(&mistake);
        let texts = ["fail: RateLimitCluster shop/edge", text];
        crate::bindings::wait_for_problem(namespace, "api", "ClientCertificateNeeded", &texts).await;
        shop.wait_until("api", "fail", |response| response.status == 503).await;
        shell.run(&remedy);
        namespace.kubectl("wait quotabindings --all --for condition=Enforced --timeout 2m");
        shop.wait_until("api", "work", |response| response.status == 200).await;
    }
    namespace.kubectl("wait quotabindings --all --for condition=Verified --timeout 2m");

    // Without tokens a Gateway needs no TLS settings, but then an EnvoyProxy may have some.
    shell.run(r#"kubectl patch ratelimitcluster edge --type merge --patch '{"spec": {"clients": {"tokensSecretName": null}}}'"#);
    namespace.wait_until_reconciled(TIMEOUT, "edge").await;
    forget_certificate();
    let reason = r#"'jsonpath={.status.conditions[?(@.type=="Verified")].reason}=Unverified'"#;
    shell.run(&format!("kubectl wait quotabinding api --for {reason} --timeout 2m"));
    shell.run(&steps[1]);
    namespace.kubectl("wait quotabindings --all --for condition=Verified --timeout 2m");
    shop.wait_until("api", "work", |response| response.status == 200).await;

    namespace.kubectl("delete backendtlspolicy edge");
    let texts = ["requests on HTTPRoute api fail", "create a BackendTLSPolicy"];
    crate::bindings::wait_for_problem(namespace, "api", "ClientCertificateNeeded", &texts).await;
    shop.wait_until("api", "fail", |response| response.status == 503).await;
    forget_certificate();
}

pub async fn upgrade_of_the_operator_cuts_no_stream(lab: &Lab) {
    let shop = Shop::open(lab, "upgrade", &["plain", "named"]).await;
    let namespace = &shop.namespace;
    namespace.kubectl(
        r#"patch httproute named --type json --patch [{"op":"add","path":"/spec/rules/0/name","value":"all"}]"#,
    );
    namespace.create_cluster(TIMEOUT, 1).await;
    let previous = std::env::var("QUORATE_PREVIOUS_CHART").expect("tests/kubernetes/scenarios sets it");
    let downgrade = format!("{} --set crds.install=false", HELM_UPGRADE.replace("helm/quorate", &previous));
    lab.run_revoking_permissions(&downgrade).await;
    lab.operator_pod().await;
    for route in ["plain", "named"] {
        namespace.apply(&yearly_policy(route, PLENTY, PLENTY)).await;
        shop.bind(&with_costs(by_claim(route))).await;
    }
    pause(DRAINED).await;
    let streams = ["plain", "named"].map(|route| shop.start_streams(route, &token("held", "free"), 4));
    shop.wait_for_streams(8).await;

    lab.run_revoking_permissions(HELM_UPGRADE).await;
    let second_owner = r#"jsonpath={.metadata.ownerReferences[?(@.kind=="RateLimitCluster")].name}=edge"#;
    namespace.kubectl(&format!("wait envoyextensionpolicies --all --for {second_owner} --timeout 2m"));
    pause(DRAINED).await;
    namespace.kubectl("wait quotabindings --all --for condition=Enforced --timeout 2m");
    let generations = namespace.kubectl("get envoyextensionpolicies --output jsonpath={.items[*].metadata.generation}");
    if std::env::var("QUORATE_PREVIOUS_VERSION").as_deref() == Ok("0.4.0") {
        assert_eq!(generations, "2 1", "only the policy of the route with a named rule gains a target");
    } else {
        assert_eq!(generations, "1 1", "no policy changes");
    }
    shop.finish_streams().await;
    for streams in streams {
        assert_eq!(streams.join_all().await, [Some(200); 4]);
    }
}
