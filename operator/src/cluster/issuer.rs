//! The nodes' certificate from another issuer than the operator.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use quorate_certificates::{NODE_HOST, Pair};
use quorate_crds::cluster_security::{Issuer, IssuerRef};
use serde_json::json;

use super::build::owned;
use super::validate::DesiredCluster;
use crate::context::Context;
use crate::error::Error;
use crate::keys::NodeCertificate;
use crate::names::CLUSTER_FIELD_MANAGER;

/// Returns the certificate; `None` if the operator issues it. The inner error says why there is none. With `may_request` it
/// asks cert-manager for one, as the spec says.
pub(super) async fn node_certificate(
    context: &Context,
    desired: &DesiredCluster,
    may_request: bool,
) -> Result<Result<Option<NodeCertificate>, String>, Error> {
    let Some(tls) = desired.spec.tls.as_ref().filter(|_| !desired.deleting) else { return Ok(Ok(None)) };
    let secret = match (tls.issuer, &tls.secret_name, &tls.issuer_ref) {
        (Issuer::Operator, ..) => return Ok(Ok(None)),
        (Issuer::Secret, Some(name), _) => name.clone(),
        (Issuer::CertManager, _, Some(issuer)) => {
            if may_request && let Err(problem) = request_certificate(context, desired, issuer).await? {
                return Ok(Err(problem));
            }
            desired.names.node_certificate()
        }
        (Issuer::Secret | Issuer::CertManager, ..) => return Ok(Err("spec.tls names no certificate".to_owned())),
    };
    let namespace = &desired.namespace;
    let found = context.api::<Secret>(Some(namespace)).get_opt(&secret).await;
    let found = found.map_err(Error::api(format!("reading Secret {namespace}/{secret}")))?;
    Ok(match found {
        None => Err(format!("Secret {namespace}/{secret} does not exist")),
        Some(found) => certificate_of(&found.data.unwrap_or_default())
            .and_then(|certificate| certificate.check(&desired.key().node()).map(|()| Some(certificate)))
            .map_err(|error| format!("Secret {namespace}/{secret}: {error}")),
    })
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

/// Asks cert-manager for a certificate, which it renews by itself.
async fn request_certificate(
    context: &Context,
    desired: &DesiredCluster,
    issuer: &IssuerRef,
) -> Result<Result<(), String>, Error> {
    let (namespace, name) = (&desired.namespace, desired.names.node_certificate());
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
    let certificates: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), namespace, &kind);
    let certificate = json!({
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
    let params = PatchParams::apply(CLUSTER_FIELD_MANAGER);
    match certificates.patch(&name, &params, &Patch::Apply(certificate)).await {
        Ok(_) => Ok(Ok(())),
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409 | 422) => {
            let why = if status.code == 404 { "cert-manager is not installed" } else { &status.message };
            Ok(Err(format!("Certificate {namespace}/{name}: {why}")))
        }
        Err(error) => Err(Error::api(format!("applying Certificate {namespace}/{name}"))(error)),
    }
}
