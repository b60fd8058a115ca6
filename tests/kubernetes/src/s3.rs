//! A real S3 server, SeaweedFS, that pods reach as `http://s3.storage.svc:8333`.
//!
//! The scenarios run in the network of `node1`, and so does the server. Only its S3 API listens on that node's address.
#![allow(clippy::doc_markdown, reason = "the name of a product")]

use std::fs::File;
use std::process::{Child, Command};

use serde_json::json;
use tempfile::TempDir;

use super::commands::{apply, try_run_shell};
use super::lab::{Lab, TIMEOUT};
use crate::eventually;

pub const ACCESS_KEY: &str = "test";
pub const SECRET_KEY: &str = "only-for-tests";
/// The address of `node1`; see `lib/network.sh`.
const ADDRESS: &str = "172.30.0.11";
const S3_PORT: u16 = 7333;
/// Each part also listens 10,000 ports higher, and on a socket in `/tmp` that is named after that port.
const PORTS: [(&str, u16); 4] = [("master", 7330), ("volume", 7331), ("filer", 7332), ("s3", S3_PORT)];

/// Runs until it is dropped. There can be only one at a time.
pub struct S3Server {
    process: Child,
    directory: TempDir,
}

impl S3Server {
    pub async fn start(lab: &Lab, bucket: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let credentials = json!([{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]);
        let identity =
            json!({"name": "test", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]});
        std::fs::write(directory.path().join("s3.json"), json!({"identities": [identity]}).to_string())
            .expect("a file");
        let path = directory.path().display();
        let process = Command::new("weed")
            .args(["server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"])
            .args(["-master.volumeSizeLimitMB=16", "-volume.max=32", "-volume.minFreeSpace=10MiB"])
            .args(["-s3", "-s3.port.iceberg=0", &format!("-s3.ip.bind={ADDRESS}")])
            .args([format!("-dir={path}"), format!("-s3.config={path}/s3.json")])
            .args([format!("-s3.localSocket={path}/s3.sock"), format!("-filer.localSocket={path}/filer.sock")])
            .args(PORTS.map(|(part, port)| format!("-{part}.port={port}")))
            .current_dir(&directory)
            .stderr(File::create(directory.path().join("log")).expect("a file"))
            .spawn()
            .expect("weed is installed by: tests/tools.sh seaweedfs");
        let server = Self { process, directory };
        eventually(TIMEOUT, "the bucket is created", async || request("PUT", bucket)).await;

        lab.create_namespace("storage").await;
        let metadata = json!({"name": "s3", "namespace": "storage", "labels": {"kubernetes.io/service-name": "s3"}});
        let spec = json!({"ports": [{"name": "s3", "port": 8333}]});
        apply(&json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}).to_string());
        let endpoints = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
            "ports": [{"name": "s3", "port": S3_PORT}], "endpoints": [{"addresses": [ADDRESS]}],
        });
        apply(&endpoints.to_string());
        server
    }

    /// The keys of all objects in a bucket.
    pub fn keys(&self, bucket: &str) -> Vec<String> {
        let list = request("GET", bucket).unwrap_or_else(|error| panic!("{error}"));
        list.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned())).collect()
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
        for (part, port) in PORTS {
            let _ = std::fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", port + 10_000));
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("== the end of the S3 server's log\n{}", lines[lines.len().saturating_sub(20)..].join("\n"));
        }
    }
}

fn request(method: &str, path: &str) -> Result<String, String> {
    try_run_shell(&format!(
        "curl --silent --show-error --fail --max-time 10 --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 \
         --user {ACCESS_KEY}:{SECRET_KEY} --request {method} http://{ADDRESS}:{S3_PORT}/{path}"
    ))
}
