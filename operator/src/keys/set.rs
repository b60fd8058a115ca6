//! One set of keys, and what the spec demands of it.

use std::time::SystemTime;

use quorate_certificates::{Authority, Identity, IssueError, Issued, LEAF_VALID, Pair, Part, new_gossip_key};
use serde::{Deserialize, Serialize};

/// The line in a `GOSSIP_KEYS_FILE` that stands for no key.
const PLAIN: &str = "plain";

/// The keys that the spec demands.
#[derive(Clone, PartialEq)]
pub struct DesiredKeys {
    pub node: Identity,
    /// Whether nodes encrypt what they send to each other.
    pub is_encrypted: bool,
    /// `spec.tls.rotate`. When it changes, all keys are replaced.
    pub rotate: Option<String>,
    /// The certificate for the nodes from another issuer than the operator.
    pub issued: Option<NodeCertificate>,
}

/// A certificate for the nodes, and the authorities that prove it, in PEM.
#[derive(Clone, PartialEq)]
pub struct NodeCertificate {
    pub pair: Pair,
    pub authorities: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KeySet {
    /// The operator's authority for this cluster. With another issuer it issues only the operator's own certificate.
    authority: Pair,
    /// The authorities of another issuer, or those whose keys were lost, in PEM.
    other_authorities: Option<String>,
    pub node: Pair,
    /// Lines of a `GOSSIP_KEYS_FILE`.
    gossip_keys: String,
    pub is_encrypted: bool,
    /// The value of `spec.tls.rotate` for which the set was created.
    rotate: Option<String>,
}

impl KeySet {
    pub fn new(wanted: &DesiredKeys) -> Result<Self, IssueError> {
        let authority = new_authority(&wanted.node)?;
        Ok(Self {
            node: match &wanted.issued {
                Some(issued) => issued.pair.clone(),
                None => authority.issue(&wanted.node, &[], LEAF_VALID)?,
            },
            authority: authority.pair(),
            other_authorities: wanted.issued.as_ref().map(|issued| issued.authorities.clone()),
            gossip_keys: if wanted.is_encrypted { new_gossip_key() } else { PLAIN.to_owned() },
            is_encrypted: wanted.is_encrypted,
            rotate: wanted.rotate.clone(),
        })
    }

    pub fn recover(
        node: &Identity,
        file: impl Fn(&str) -> Option<String>,
        is_encrypted: bool,
    ) -> Result<Option<Self>, IssueError> {
        let files = [file("ca.crt"), file("tls.crt"), file("tls.key"), file(super::GOSSIP_KEYS)];
        let [Some(authorities), Some(certificate), Some(key), Some(gossip_keys)] = files else { return Ok(None) };
        Ok(Some(Self {
            authority: new_authority(node)?.pair(),
            other_authorities: Some(authorities),
            node: Pair { certificate, key },
            gossip_keys,
            is_encrypted,
            rotate: None,
        }))
    }

    pub fn as_plain(&self) -> Self {
        Self { is_encrypted: false, gossip_keys: PLAIN.to_owned(), ..self.clone() }
    }

    /// Whether another set must replace this one.
    pub fn is_outdated(&self, wanted: &DesiredKeys, now: SystemTime) -> bool {
        let authorities = wanted.issued.as_ref().map(|issued| &issued.authorities);
        self.is_encrypted != wanted.is_encrypted
            || self.other_authorities.as_ref() != authorities
            || (wanted.rotate.is_some() && wanted.rotate != self.rotate)
            || is_due(&self.authority, now)
    }

    /// Replaces the nodes' certificate when two thirds of its time are over, or when the other issuer has. The
    /// authorities stay the same, so nodes need not agree on this.
    pub fn renew(
        &mut self,
        node: &Identity,
        issued: Option<&NodeCertificate>,
        now: SystemTime,
    ) -> Result<(), IssueError> {
        match issued {
            Some(issued) if self.other_authorities.as_ref() == Some(&issued.authorities) => {
                self.node = issued.pair.clone();
            }
            _ if self.other_authorities.is_none() && is_due(&self.node, now) => {
                self.node = Authority::read(&self.authority)?.issue(node, &[], LEAF_VALID)?;
            }
            _ => {}
        }
        Ok(())
    }

    pub fn issue_operator(&self, node: &Identity) -> Result<Pair, IssueError> {
        Authority::read(&self.authority)?.issue(&node.with_part(Part::Operator), &[], LEAF_VALID)
    }

    pub fn authorities(&self) -> impl Iterator<Item = &str> {
        [self.authority.certificate.as_str()].into_iter().chain(self.other_authorities.as_deref())
    }

    pub fn gossip_keys(&self) -> impl Iterator<Item = &str> {
        self.gossip_keys.lines()
    }

    /// Whether the set expires soon, although its renewal was due earlier: five sixths of its time are over.
    pub fn is_overdue(&self, now: SystemTime) -> bool {
        has_used(&self.node, (5, 6), now) || has_used(&self.authority, (5, 6), now)
    }

    pub fn is_expired(&self, now: SystemTime) -> bool {
        has_used(&self.node, (1, 1), now)
    }
}

fn new_authority(node: &Identity) -> Result<Authority, IssueError> {
    Authority::new(&format!("{}/{}", node.namespace, node.cluster))
}

/// Whether two thirds of the certificate's time are over.
fn is_due(pair: &Pair, now: SystemTime) -> bool {
    has_used(pair, (2, 3), now)
}

/// Whether this fraction of the certificate's time is over.
fn has_used(pair: &Pair, (numerator, denominator): (u32, u32), now: SystemTime) -> bool {
    Issued::read_pem(&pair.certificate).map_or(true, |issued| {
        let life = issued.not_after.duration_since(issued.not_before).unwrap_or_default();
        issued.not_before + life * numerator / denominator <= now
    })
}
