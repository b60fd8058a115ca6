//! `ratelimiter certs`: an authority and certificates for a cluster without Kubernetes.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_api::text::{lines, read_credentials};
use quorate_certificates::{Authority, Identity, Issued, LEAF_VALID, Pair, Part, new_gossip_key};

use super::Failure;

/// The namespace of clusters outside Kubernetes.
const NAMESPACE: &str = "default";

#[derive(clap::Args, Clone, Debug)]
pub struct CertsArgs {
    /// The folder for the files. An authority that it contains already is used again
    #[arg(long, value_name = "DIR", default_value = "./certs")]
    pub dir: PathBuf,
    /// The name of the cluster in all certificates [default: that of the last time, or quorate]
    #[arg(long, env = "CLUSTER_NAME", value_name = "NAME")]
    pub cluster_name: Option<String>,
    /// A DNS name or address at which clients reach a node, besides this machine's own; repeat it for several
    /// [default: those of the last time]
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Also create a certificate for a client with this name in TOKENS_FILE; repeat it for several. Those of the last
    /// time are renewed
    #[arg(long = "client", value_name = "NAME")]
    pub clients: Vec<String>,
}

/// At which clients on this machine reach a node.
const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

impl CertsArgs {
    /// For nodes that only clients on this machine use.
    pub(super) fn local(dir: PathBuf) -> Self {
        Self { dir, cluster_name: None, hosts: Vec::new(), clients: Vec::new() }
    }
}

pub(super) fn run(args: &CertsArgs) -> Result<(), Failure> {
    let failed = |error: io::Error| failure!("cannot create {}: {error}", args.dir.display());
    create(args).map_err(failed)?;
    let folder = std::path::absolute(&args.dir).unwrap_or_else(|_| args.dir.clone());
    let dir = folder.display();
    println!(
        "Add these settings to each node:\n\n  export PEER_TLS_DIR={dir}/node\n  export SERVER_TLS_DIR={dir}/node\n  \
         export ADMIN_TLS_DIR={dir}/node\n  export GOSSIP_KEYS_FILE={dir}/gossip.keys\n\nOn a node's machine, manage \
         the cluster with:\n\n  ratelimiter status --server https://localhost:20101 --ca {dir}/ca.crt \\\n    --cert \
         {dir}/admin/tls.crt --key {dir}/admin/tls.key\n\nThe certificates are valid for {} days. Run `ratelimiter certs \
         --dir {dir}` to renew them.\nKeep {dir}/ca.key in a safe place: nodes do not need it.",
        LEAF_VALID.as_secs() / 86_400,
    );
    for name in &args.clients {
        println!("The client {name} gets {dir}/client-{name}, and TOKENS_FILE a line like: {name} decide cert");
    }
    if let Ok(mode) = read_credentials(&folder.join("node/mode")) {
        println!("Note: nodes that get {dir}/node with the file mode use the mode {}.", mode.trim());
    }
    Ok(())
}

pub(super) fn create(args: &CertsArgs) -> io::Result<()> {
    let known = Issued::read_pem(&read_credentials(&args.dir.join("node/tls.crt")).unwrap_or_default());
    let known = known.ok().and_then(|issued| issued.identity).map(|identity| identity.cluster);
    let cluster = match (&args.cluster_name, known) {
        (Some(name), Some(known)) if *name != known => {
            let error = format!("its certificates are for the cluster {known}; use another folder for {name}");
            return Err(io::Error::other(error));
        }
        (name, known) => name.clone().or(known).unwrap_or_else(|| "quorate".to_owned()),
    };
    let identity = |part| Identity { namespace: NAMESPACE.to_owned(), cluster: cluster.clone(), part };
    let node = identity(Part::Node);
    if node.to_string().parse() != Ok(node.clone()) {
        return Err(io::Error::other("the cluster name must consist of letters, digits, '.', '_' and '-'"));
    }
    let authority = authority(&args.dir, &cluster)?;
    let issue = |folder: &str, identity: &Identity, hosts: &[String]| {
        let folder = args.dir.join(folder);
        fs::create_dir_all(&folder)?;
        let Pair { certificate, key } = authority.issue(identity, hosts, LEAF_VALID).map_err(io::Error::other)?;
        // A node that reads the files in between keeps its old ones, because they do not fit together.
        write(&folder.join("tls.key"), &key)?;
        write(&folder.join("tls.crt"), &certificate)?;
        write(&folder.join("ca.crt"), authority.certificate())
    };
    let known = args.dir.join("hosts");
    let hosts = match args.hosts.as_slice() {
        [] if known.exists() => lines(&read_credentials(&known)?).map(|(_, host)| host.to_owned()).collect(),
        hosts => hosts.to_vec(),
    };
    write(&known, &hosts.join("\n"))?;
    let all: Vec<String> = LOCAL_HOSTS.into_iter().map(str::to_owned).chain(hosts).collect();
    issue("node", &node, &all)?;
    issue("admin", &identity(Part::Operator), &[])?;
    let mut clients = clients(&args.dir)?;
    clients.extend(args.clients.iter().cloned());
    for name in clients {
        issue(&format!("client-{name}"), &identity(Part::Client(name)), &[])?;
    }
    let keys = args.dir.join("gossip.keys");
    if keys.exists() { Ok(()) } else { write(&keys, &(new_gossip_key() + "\n")) }
}

/// The clients that have a certificate in the folder.
fn clients(folder: &Path) -> io::Result<BTreeSet<String>> {
    let mut clients = BTreeSet::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        clients.extend(name.to_str().and_then(|name| name.strip_prefix("client-")).map(str::to_owned));
    }
    Ok(clients)
}

/// The authority in the folder, or a new one.
fn authority(folder: &Path, name: &str) -> io::Result<Authority> {
    let certificate = folder.join("ca.crt");
    let key = folder.join("ca.key");
    if key.exists() {
        let pair = Pair { certificate: read_credentials(&certificate)?, key: read_credentials(&key)? };
        return Authority::read(&pair).map_err(io::Error::other);
    }
    fs::create_dir_all(folder)?;
    let authority = Authority::new(name).map_err(io::Error::other)?;
    let pair = authority.pair();
    write(&certificate, &pair.certificate)?;
    write(&key, &pair.key)?;
    Ok(authority)
}

/// Replaces a file at once. Only its owner can read it.
fn write(path: &Path, content: &str) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(content.as_bytes())?;
    fs::rename(new, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_keeps_the_cluster_its_hosts_and_its_clients() {
        let folder = tempfile::tempdir().unwrap();
        let args = |cluster: Option<&str>, all: &[&str]| CertsArgs {
            cluster_name: cluster.map(str::to_owned),
            hosts: all.iter().map(|name| (*name).to_owned()).collect(),
            clients: all.iter().map(|name| (*name).to_owned()).collect(),
            dir: folder.path().to_owned(),
        };
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
        create(&args(Some("prod"), &["checkout"])).unwrap();
        let before = Issued::read_pem(&read("client-checkout/tls.crt")).unwrap();
        create(&args(None, &[])).unwrap();
        let after = Issued::read_pem(&read("client-checkout/tls.crt")).unwrap();
        assert_eq!(after.identity.unwrap().to_string(), "quorate://default/prod/client/checkout");
        assert_ne!(after.serial, before.serial);
        assert_eq!(read("hosts"), "checkout");
        let error = create(&args(Some("other"), &[])).unwrap_err().to_string();
        assert!(error.contains("its certificates are for the cluster prod"), "{error}");
    }
}
