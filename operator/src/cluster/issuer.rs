//! The nodes' certificate from another issuer than the operator.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use quorate_certificates::{NODE_HOST, Pair};
use quorate_crds::cluster_security::{Issuer, IssuerRef};
use serde_json::json;
use tokio::time::timeout;

use super::applied::Intent;
use super::build::owned;
use super::records::Records;
use super::validate::DesiredCluster;
use crate::context::Context;
use crate::error::Error;
use crate::keys::NodeCertificate;
use crate::names::CLUSTER_FIELD_MANAGER;

/// How long a request for a certificate may take. A webhook that does not respond would use up a whole reconciliation.
const REQUEST_MAX: Duration = Duration::from_secs(5);

/// Returns the certificate; `None` if the operator issues it. The error says why there is none.
pub(super) async fn node_certificate(
    context: &Context,
    desired: &DesiredCluster,
) -> Result<Option<NodeCertificate>, String> {
    let Some(tls) = desired.spec.tls.as_ref().filter(|_| !desired.deleting) else { return Ok(None) };
    let secret = match (tls.issuer, &tls.secret_name, &tls.issuer_ref) {
        (Issuer::Operator, ..) => return Ok(None),
        (Issuer::Secret, Some(name), _) => name.clone(),
        (Issuer::CertManager, _, Some(_)) => desired.names.node_certificate(),
        (Issuer::Secret | Issuer::CertManager, ..) => return Err("spec.tls names no certificate".to_owned()),
    };
    let namespace = &desired.namespace;
    let found = context.api::<Secret>(Some(namespace)).get_opt(&secret).await;
    let found =
        found.map_err(|error| Error::api(format!("reading Secret {namespace}/{secret}"))(error).short_message())?;
    let found = found.ok_or_else(|| format!("Secret {namespace}/{secret} does not exist"))?;
    certificate_of(&found.data.unwrap_or_default())
        .and_then(|certificate| certificate.check(&desired.key().node()).map(|()| Some(certificate)))
        .map_err(|error| format!("Secret {namespace}/{secret}: {error}"))
}

fn certificate_of(data: &BTreeMap<String, ByteString>) -> Result<NodeCertificate, String> {
    let file = |name: &str| {
        let bytes = data.get(name).ok_or_else(|| format!("{name} is missing"))?;
        String::from_utf8(bytes.0.clone()).map_err(|_| format!("{name} is not text"))
    };
    Ok(NodeCertificate {
        pair: Pair { certificate: file("tls.crt")?, key: file("tls.key")? },
        authorities: file("ca.crt")?,
    })
}

/// If the spec says so, asks cert-manager for a certificate, which it renews by itself. The error is only reported:
/// nothing else depends on the request, not even the use of a certificate that was issued before.
pub(super) async fn request_certificate(
    context: &Context,
    records: &Records,
    desired: &DesiredCluster,
) -> Result<(), String> {
    let tls = desired.spec.tls.as_ref().filter(|tls| tls.issuer == Issuer::CertManager && !desired.deleting);
    let Some(issuer) = tls.and_then(|tls| tls.issuer_ref.as_ref()) else { return Ok(()) };
    let why = match timeout(REQUEST_MAX, apply_certificate(context, records, desired, issuer)).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(kube::Error::Api(status))) if status.code == 404 => "cert-manager is not installed".to_owned(),
        Ok(Err(kube::Error::Api(status))) => status.message,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response within {} s; check the webhook of cert-manager", REQUEST_MAX.as_secs()),
    };
    Err(format!("Certificate {}/{}: {why}", desired.namespace, desired.names.node_certificate()))
}

async fn apply_certificate(
    context: &Context,
    records: &Records,
    desired: &DesiredCluster,
    issuer: &IssuerRef,
) -> kube::Result<()> {
    let namespace = &desired.namespace;
    let name = desired.names.node_certificate();
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
    let certificates: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), namespace, &kind);
    let mut certificate = json!({
        "apiVersion": kind.api_version, "kind": kind.kind, "metadata": owned(desired, name.clone()),
        "spec": {
            "secretName": name,
            "issuerRef": issuer,
            // Vault's default role refuses a request without one.
            "commonName": NODE_HOST,
            "uris": [desired.key().node().to_string()],
            "dnsNames": [NODE_HOST],
            "usages": ["digital signature", "client auth", "server auth"],
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
        },
    });
    if !desired.spec.inherited_metadata.is_empty() {
        certificate["spec"]["secretTemplate"] = json!(desired.spec.inherited_metadata);
    }
    let intent = Intent::of(&kind.kind, &name, &certificate);
    // If reading fails, the apply reports why, or succeeds with the permissions of an older chart.
    let observed = certificates.get_metadata(&name).await.ok().map(|found| found.metadata);
    if records.with(&desired.key(), |record| record.applied.is_current(&intent, observed.as_ref())) {
        return Ok(());
    }
    let params = PatchParams::apply(CLUSTER_FIELD_MANAGER);
    let applied = certificates.patch(&name, &params, &Patch::Apply(certificate)).await?;
    records.with(&desired.key(), |record| record.applied.insert(intent, &applied.metadata));
    Ok(())
}
