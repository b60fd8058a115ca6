//! Certificates are renewed whatever else is wrong, and a problem with them stops nothing else.

use std::time::SystemTime;

use k8s_openapi::ByteString;
use quorate_certificates::{Authority, Issued, LEAF_VALID};

use super::keys::{MOUNTED, STORED, file, secured};
use super::*;
use crate::testing::aging::{DAY, aged};

const CERTIFICATE: &str = "/apis/cert-manager.io/v1/namespaces/shop/certificates/edge-node-certificate";
const SERVICE: &str = "/api/v1/namespaces/shop/services/edge";

fn encoded(text: &str) -> Value {
    json!(ByteString(text.into()))
}

fn expires(scene: &Scene) -> SystemTime {
    Issued::read_pem(&file(scene, MOUNTED, "tls.crt")).unwrap().not_after
}

/// Reconciles on every fifth day for 100 days, and checks that the nodes' certificate is never close to its end.
async fn stays_valid(scene: &Scene, before_each: impl Fn()) {
    let authorities = file(scene, MOUNTED, "ca.crt");
    for day in (5..=100).step_by(5) {
        let keys = aged(&serde_json::from_str(&file(scene, STORED, "keys")).unwrap(), 5 * DAY);
        scene.kubernetes.change(STORED, &json!({"data": {"keys": encoded(&json!(keys).to_string())}}));
        scene.kubernetes.change(MOUNTED, &json!({"data": {"tls.crt": encoded(&keys.files()[0])}}));
        before_each();
        // Some of the problems are errors.
        drop(scene.reconcile().await);
        assert!(expires(scene) > SystemTime::now() + 25 * DAY, "day {day}");
    }
    assert_eq!(file(scene, MOUNTED, "ca.crt"), authorities, "nodes need not agree on anything");
}

fn assert_expiry_is_reported(scene: &Scene) {
    assert_eq!(scene.status()["certificateExpiresAt"], json!(status::time(expires(scene)).unwrap()));
}

#[tokio::test]
async fn certificate_is_renewed_during_100_days_of_an_invalid_spec() {
    for invalid in [
        json!({"rollout": {"progressDeadline": 7}}),
        json!({"replicas": 0}),
        json!({"tls": {"rotate": 1}}),
        // Invalid only because the nodes encrypt.
        json!({"version": "0.1.0"}),
    ] {
        let scene = secured().await;
        let set = scene.kubernetes.get(SET);
        scene.kubernetes.change(CLUSTER, &json!({"spec": invalid}));
        assert_eq!(scene.reconcile().await.unwrap(), steady(), "{invalid}");
        stays_valid(&scene, || {}).await;
        assert_eq!(scene.condition("Degraded"), "Degraded=True InvalidSpec", "{invalid}");
        assert_eq!(scene.kubernetes.get(SET), set);
        assert_expiry_is_reported(&scene);
    }
}

#[tokio::test]
async fn certificate_is_renewed_while_another_object_is_foreign() {
    let scene = secured().await;
    scene.kubernetes.put(SERVICE, json!({"metadata": {"name": "edge", "namespace": NAMESPACE}}));
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"tls": {"rotate": "must wait"}}}));
    stays_valid(&scene, || {}).await;
    assert_eq!(scene.condition("Degraded"), "Degraded=True NotOurs");
    scene.reconcile().await.unwrap();
    assert_expiry_is_reported(&scene);
}

#[tokio::test]
async fn certificate_is_renewed_while_the_api_server_refuses_other_requests() {
    for request in ["GET /api/v1/namespaces/shop/pods?", STATUS] {
        let scene = secured().await;
        stays_valid(&scene, || scene.kubernetes.respond_once(request, 403, failure(403, "Forbidden"))).await;
    }
}

#[tokio::test]
async fn own_certificate_is_renewed_while_the_next_issuer_provides_none() {
    let scene = secured().await;
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"tls": {"issuer": "Secret", "secretName": "missing"}}}));
    stays_valid(&scene, || {}).await;
    assert_eq!(scene.condition("Encrypted"), "Encrypted=Unknown NoCertificate");
}

#[tokio::test]
async fn secret_without_an_owner_is_not_renewed_and_its_expiry_is_reported() {
    let scene = secured().await;
    scene.kubernetes.change(MOUNTED, &json!({"metadata": {"ownerReferences": []}}));
    scene.kubernetes.writes();
    for spec in [json!({}), json!({"replicas": 0})] {
        scene.kubernetes.change(CLUSTER, &json!({"spec": spec}));
        scene.reconcile().await.unwrap();
        assert_eq!(scene.kubernetes.writes(), [STATUS]);
        assert_expiry_is_reported(&scene);
    }
}

/// A cluster with a certificate of cert-manager, and a function that renews it.
async fn with_cert_manager() -> (Scene, impl Fn() -> String) {
    let scene = Scene::new_cluster().await;
    let tls = json!({"issuer": "CertManager", "issuerRef": {"name": "company"}});
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"version": "0.2.0", "tls": tls}}));
    let authority = Authority::new("company").unwrap();
    let kubernetes = scene.kubernetes.clone();
    let issue = move || {
        let pair = authority.issue(&desired().key().node(), &[], LEAF_VALID).unwrap();
        let data = json!({
            "tls.crt": encoded(&pair.certificate), "tls.key": encoded(&pair.key),
            "ca.crt": encoded(authority.certificate()),
        });
        kubernetes.put("/api/v1/namespaces/shop/secrets/edge-node-certificate", json!({"data": data}));
        pair.certificate
    };
    issue();
    scene.reconcile().await.unwrap();
    (scene, issue)
}

#[tokio::test]
async fn failing_webhook_of_cert_manager_stops_neither_repairs_nor_renewals() {
    // Status 0 is a webhook that does not respond.
    for (code, expected) in [(500, "failed calling webhook"), (0, "check the webhook")] {
        let (scene, issue) = with_cert_manager().await;
        let renewed = issue();
        scene.kubernetes.remove(CERTIFICATE);
        scene.kubernetes.remove(SERVICE);
        scene.kubernetes.respond_once(&format!("PATCH {CERTIFICATE}"), code, failure(code, "failed calling webhook"));
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Encrypted"), "Encrypted=Unknown NoCertificate");
        assert!(scene.message("Encrypted").contains(expected), "{}", scene.message("Encrypted"));
        assert!(scene.kubernetes.get(SERVICE).is_some());
        assert_eq!(file(&scene, MOUNTED, "tls.crt"), renewed);
        scene.reconcile().await.unwrap();
        assert_eq!(scene.condition("Encrypted"), "Encrypted=True KeysInUse");
    }
}

#[tokio::test]
async fn certificate_of_cert_manager_is_passed_on_while_the_spec_is_invalid() {
    let (scene, issue) = with_cert_manager().await;
    scene.kubernetes.change(CLUSTER, &json!({"spec": {"replicas": 0}}));
    let renewed = issue();
    scene.reconcile().await.unwrap();
    assert_eq!(file(&scene, MOUNTED, "tls.crt"), renewed);
}

#[tokio::test]
async fn unchanged_certificate_and_secrets_are_not_written_again() {
    let (scene, _) = with_cert_manager().await;
    scene.reconcile().await.unwrap();
    scene.kubernetes.writes();
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [""; 0]);
    scene.kubernetes.change(CERTIFICATE, &json!({"spec": {"secretName": "other"}}));
    scene.reconcile().await.unwrap();
    assert_eq!(scene.kubernetes.writes(), [format!("PATCH {CERTIFICATE}")]);
}
