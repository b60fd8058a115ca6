//! The certificates and gossip keys of one cluster, and how they are replaced without an interruption. Pure, except that
//! new keys are random.
//!
//! Every change takes three phases, and each begins only when all running nodes have loaded the files of the one before:
//! trust the next set, use the next set, stop trusting the previous set. To use no encryption is a set like any other.
//! Only a certificate that is about to expire ends the wait for a node.

mod set;
mod verifier;

use std::time::{Duration, SystemTime};

use quorate_api::http::KeysAnswer;
use quorate_certificates::{Identity, IssueError, Issued, Pair, fingerprint};
use serde::{Deserialize, Serialize};

use set::KeySet;
pub use set::{DesiredKeys, NodeCertificate};
pub use verifier::NodeVerifier;

/// The files of the Secret that nodes mount: those of a `PEER_TLS_DIR`, and a `GOSSIP_KEYS_FILE`.
pub const FILES: [&str; 5] = ["tls.crt", "tls.key", "ca.crt", "mode", GOSSIP_KEYS];
pub const GOSSIP_KEYS: &str = "gossip-keys";
const END_OF_CERTIFICATE: &str = "-----END CERTIFICATE-----";
/// How long a phase lasts if it cannot wait for every node. Kubernetes passes new files to a pod within two minutes.
const OVERDUE_PHASE: Duration = Duration::from_mins(5);

/// What the operator stores about a cluster's keys.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Keys {
    /// The uid of the `RateLimitCluster`.
    pub cluster_uid: String,
    /// The set that nodes use.
    current: KeySet,
    /// The set that nodes trust, too.
    other: Option<OtherKeySet>,
    /// When the current phase began; `None` without one, and in keys that operator 0.2 has stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    phase_began: Option<SystemTime>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
enum OtherKeySet {
    /// Not used yet.
    Next(KeySet),
    /// No longer used.
    Previous(KeySet),
    /// The previous set was removed, but some nodes may still trust it.
    Removed,
}

impl OtherKeySet {
    fn set(&self) -> Option<&KeySet> {
        match self {
            Self::Next(set) | Self::Previous(set) => Some(set),
            Self::Removed => None,
        }
    }
}

impl Keys {
    /// The first keys of a cluster.
    pub fn new(cluster_uid: &str, wanted: &DesiredKeys) -> Result<Self, IssueError> {
        Ok(Self { cluster_uid: cluster_uid.to_owned(), current: KeySet::new(wanted)?, other: None, phase_began: None })
    }

    /// Continues with the files of nodes whose keys were lost, and with a new authority for the operator's certificate.
    /// Nodes accept that as soon as they have loaded it. Then [`Self::next`] replaces everything. `None` if a file is
    /// missing.
    pub fn recover(
        cluster_uid: &str,
        node: &Identity,
        file: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, IssueError> {
        let Some(mode) = file("mode") else { return Ok(None) };
        let Some(current) = KeySet::recover(node, &file, mode != "accept")? else { return Ok(None) };
        let other = (mode == "send").then(|| OtherKeySet::Previous(current.as_plain()));
        Ok(Some(Self { cluster_uid: cluster_uid.to_owned(), current, other, phase_began: None }))
    }

    /// Renews the certificates that need no phases, of the set in use and of the one that waits.
    pub fn renewed(
        &self,
        node: &Identity,
        issued: Option<&NodeCertificate>,
        now: SystemTime,
    ) -> Result<Self, IssueError> {
        let mut keys = self.clone();
        keys.current.renew(node, issued, now)?;
        if let Some(OtherKeySet::Next(next)) = &mut keys.other {
            next.renew(node, issued, now)?;
        }
        Ok(keys)
    }

    /// Renews certificates that expire, and moves to the next phase. `is_loaded` means that every running node has
    /// loaded these keys; without `may_begin` a new replacement is started only if the certificate expires soon.
    pub fn next(
        &self,
        wanted: &DesiredKeys,
        is_loaded: bool,
        may_begin: bool,
        now: SystemTime,
    ) -> Result<Self, IssueError> {
        let mut keys = self.renewed(&wanted.node, wanted.issued.as_ref(), now)?;
        // The certificate cannot be renewed, so only another set keeps the nodes connected.
        let is_overdue = keys.current.is_overdue(now);
        let had_time = self.phase_began.is_none_or(|began| began + OVERDUE_PHASE <= now);
        // Nodes with an expired certificate reach nobody, so there is nothing to wait for.
        let may_continue = is_loaded || (is_overdue && had_time) || keys.current.is_expired(now);
        let may_replace = may_begin || is_overdue;
        keys.other = match keys.other.take() {
            // The user has changed the spec again, or the issuer its authority.
            Some(OtherKeySet::Next(next)) if (may_replace || next.is_overdue(now)) && next.is_outdated(wanted, now) => {
                None
            }
            Some(OtherKeySet::Next(next)) if may_continue => {
                Some(OtherKeySet::Previous(std::mem::replace(&mut keys.current, next)))
            }
            Some(OtherKeySet::Previous(_)) if may_continue => Some(OtherKeySet::Removed),
            Some(OtherKeySet::Removed) if may_continue => None,
            None if may_replace && keys.current.is_outdated(wanted, now) => {
                Some(OtherKeySet::Next(KeySet::new(wanted)?))
            }
            other => other,
        };
        let phase = |keys: &Self| keys.other.as_ref().map(std::mem::discriminant);
        if phase(&keys) != phase(self) {
            keys.phase_began = keys.is_rotating().then_some(now);
        }
        Ok(keys)
    }

    fn sets(&self) -> impl Iterator<Item = &KeySet> {
        [&self.current].into_iter().chain(self.other.as_ref().and_then(OtherKeySet::set))
    }

    /// The contents of [`FILES`], in their order.
    pub fn files(&self) -> [String; 5] {
        let mode = match (self.current.is_encrypted, self.is_encrypted()) {
            (true, true) => "require",
            (true, false) => "send",
            (false, _) => "accept",
        };
        let mut gossip_keys: Vec<&str> = Vec::new();
        for key in self.sets().flat_map(KeySet::gossip_keys) {
            if !gossip_keys.contains(&key) {
                gossip_keys.push(key);
            }
        }
        let Pair { certificate, key } = self.current.node.clone();
        [certificate, key, self.authorities(), mode.to_owned(), gossip_keys.join("\n") + "\n"]
    }

    /// What a node reports once it has loaded [`Self::files`].
    pub fn loaded(&self) -> KeysAnswer {
        let files = self.files();
        let [tls @ .., gossip_keys] = files.each_ref().map(|file| Some(file.as_bytes()));
        let tls = Some(fingerprint(tls));
        KeysAnswer { peers: tls.clone(), admin: tls, gossip: Some(fingerprint([gossip_keys])) }
    }

    /// The certificates of all trusted authorities, in PEM, each once.
    pub fn authorities(&self) -> String {
        let files = self.sets().flat_map(KeySet::authorities);
        let mut all: Vec<&str> = Vec::new();
        for certificate in files.flat_map(|file| file.split_inclusive(END_OF_CERTIFICATE)).map(str::trim) {
            if certificate.ends_with(END_OF_CERTIFICATE) && !all.contains(&certificate) {
                all.push(certificate);
            }
        }
        all.join("\n") + "\n"
    }

    /// A certificate for the operator that all nodes trust.
    pub fn issue_operator(&self, node: &Identity) -> Result<Pair, IssueError> {
        self.current.issue_operator(node)
    }

    /// Whether nodes refuse unencrypted connections.
    pub fn is_encrypted(&self) -> bool {
        self.sets().all(|set| set.is_encrypted)
    }

    /// Whether nodes send and expect no encrypted data, so that nodes without keys can join them.
    pub fn is_plain(&self) -> bool {
        !self.sets().any(|set| set.is_encrypted)
    }

    /// Whether nodes encrypt once all phases are over.
    pub fn will_encrypt(&self) -> bool {
        match &self.other {
            Some(OtherKeySet::Next(next)) => next.is_encrypted,
            _ => self.current.is_encrypted,
        }
    }

    pub fn is_rotating(&self) -> bool {
        self.other.is_some()
    }

    /// When the certificate that nodes use expires.
    pub fn expires(&self) -> Option<SystemTime> {
        Issued::read_pem(&self.current.node.certificate).ok().map(|issued| issued.not_after)
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "keys of {}", self.cluster_uid)
    }
}

#[cfg(test)]
mod tests;
