//! Certificates for test clusters, as `ratelimiter certs` creates them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use crate::cluster::{Cluster, ClusterBuilder, binary, run_command};

/// Runs the program, which must succeed, and returns all that it prints.
pub fn ratelimiter(arguments: &[&str]) -> String {
    let (succeeded, text) = run_command(arguments);
    assert!(succeeded, "{arguments:?}: {text}");
    text
}

/// Creates a token for a client. Returns it, and its line for `TOKENS_FILE`.
pub fn new_token(name: &str, roles: &str) -> (String, String) {
    let output = Command::new(binary()).args(["token", name, roles]).output().expect("the program is built");
    assert!(output.status.success(), "{output:?}");
    let [line, shown] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("text"));
    (shown.lines().nth(1).expect("the token").to_owned(), line)
}

/// Creates certificates for a cluster in this folder, or renews them.
pub fn create_certificates(folder: &Path, cluster: &Cluster) {
    let hosts: Vec<String> = cluster.nodes().iter().map(|node| node.ip().to_string()).collect();
    let mut arguments = vec!["certs", "--dir", folder.to_str().expect("a path in UTF-8")];
    arguments.extend(hosts.iter().flat_map(|host| ["--host", host]));
    ratelimiter(&arguments);
}

/// Builds a cluster whose nodes encrypt what they send to each other, with the files in its folder `certs`.
pub async fn build_encrypted(builder: ClusterBuilder) -> Cluster {
    let builder = builder.set("PEER_TLS_DIR", "{dir}/certs/node").set("GOSSIP_KEYS_FILE", "{dir}/certs/gossip.keys");
    let cluster = builder.build().await;
    create_certificates(&cluster.dir().join("certs"), &cluster);
    cluster
}

/// Creates a folder with the same certificates for another port, which also accepts plain connections.
pub fn accept_plain(certificates: &Path, folder: &Path) {
    fs::create_dir(folder).expect("a new folder");
    for file in ["tls.crt", "tls.key", "ca.crt"] {
        symlink(certificates.join(file), folder.join(file)).expect("a new link");
    }
    fs::write(folder.join("mode"), "accept").expect("a new file");
}
