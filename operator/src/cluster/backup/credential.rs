//! The client certificate of the Jobs. It is of the operator's kind, which has the role `member`, because a cluster may
//! have no tokens. It is in a Secret of its own, so that the Jobs get neither the nodes' key nor the gossip keys.

use std::time::SystemTime;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use quorate_certificates::{Issued, LEAF_VALID, Pair};

use super::jobs::metadata;
use crate::cluster::validate::DesiredCluster;
use crate::keys::Keys;

/// Keeps the certificate of `found` until the CAs change or a third of its time is left.
pub(super) fn secret(
    desired: &DesiredCluster,
    keys: &Keys,
    found: Option<&Secret>,
    now: SystemTime,
) -> Result<Secret, String> {
    let authorities = keys.authorities();
    let file = |name: &str| String::from_utf8(found?.data.as_ref()?.get(name)?.0.clone()).ok();
    let is_current = |pair: &Pair| {
        file("ca.crt").as_ref() == Some(&authorities)
            && Issued::read_pem(&pair.certificate).is_ok_and(|issued| now + LEAF_VALID / 3 < issued.not_after)
    };
    let existing = file("tls.crt").zip(file("tls.key")).map(|(certificate, key)| Pair { certificate, key });
    let pair = existing.filter(is_current).map_or_else(|| keys.issue_operator(&desired.key().node()), Ok);
    let pair = pair.map_err(|error| format!("cannot issue the certificate for backups: {error}"))?;
    let files = [("ca.crt", authorities), ("tls.crt", pair.certificate), ("tls.key", pair.key)];
    let data = files.map(|(name, content)| (name.to_owned(), ByteString(content.into_bytes())));
    Ok(Secret { data: Some(data.into()), ..empty_secret(desired) })
}

pub(super) fn empty_secret(desired: &DesiredCluster) -> Secret {
    Secret { metadata: metadata(desired, desired.names.backup_keys()), ..Secret::default() }
}

#[cfg(test)]
mod tests {
    use quorate_certificates::Part;
    use serde_json::json;

    use super::*;
    use crate::cluster::validate::validate;
    use crate::keys::DesiredKeys;

    #[test]
    fn certificate_is_replaced_only_before_its_expiry_or_with_the_ca() {
        let cluster = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster",
            "metadata": {"name": "edge", "namespace": "shop", "uid": "u"}, "spec": {"version": "0.3.0"},
        });
        let desired = validate(&serde_json::from_value(cluster).unwrap()).unwrap();
        let wanted = DesiredKeys { node: desired.key().node(), is_encrypted: true, rotate: None, issued: None };
        let keys = Keys::new("u", &wanted).unwrap();
        let now = SystemTime::now();
        let first = secret(&desired, &keys, None, now).unwrap();
        let certificate = String::from_utf8(first.data.as_ref().unwrap()["tls.crt"].0.clone()).unwrap();
        assert_eq!(Issued::read_pem(&certificate).unwrap().identity, Some(wanted.node.with_part(Part::Operator)));
        let key = |secret: &Secret| secret.data.as_ref().unwrap()["tls.key"].clone();
        let is_kept = |keys: &Keys, now| key(&secret(&desired, keys, Some(&first), now).unwrap()) == key(&first);
        assert!(is_kept(&keys, now + LEAF_VALID / 2));
        assert!(!is_kept(&keys, now + LEAF_VALID * 3 / 4));
        assert!(!is_kept(&Keys::new("u", &wanted).unwrap(), now));
    }
}
