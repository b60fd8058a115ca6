//! A real S3 server, SeaweedFS.
#![allow(clippy::doc_markdown, reason = "the name of a product")]

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command};

use serde_json::json;
use tempfile::TempDir;

use crate::cluster::{TIMEOUT, eventually};
use crate::files::target_folder;

pub const ACCESS_KEY: &str = "test";
pub const SECRET_KEY: &str = "only-for-tests";

/// Runs until it is dropped.
pub struct S3Server {
    process: Child,
    directory: TempDir,
    address: SocketAddr,
}

impl S3Server {
    /// Only the S3 API listens on `ip`. The other parts take the three ports below `port` on the loopback address. Each part
    /// also listens 10,000 ports higher, and on a socket in `/tmp` that is named after that port.
    pub async fn start(ip: Ipv4Addr, port: u16, bucket: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let credentials = json!([{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]);
        let identity =
            json!({"name": "test", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]});
        std::fs::write(directory.path().join("s3.json"), json!({"identities": [identity]}).to_string())
            .expect("a file");
        let path = directory.path().display();
        let process = Command::new(target_folder().join("tools/bin/weed"))
            .args(["server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"])
            .args(["-master.volumeSizeLimitMB=16", "-volume.max=32", "-volume.minFreeSpace=10MiB"])
            .args(["-s3", "-s3.port.iceberg=0", &format!("-s3.ip.bind={ip}")])
            .args([format!("-dir={path}"), format!("-s3.config={path}/s3.json")])
            .args([format!("-s3.localSocket={path}/s3.sock"), format!("-filer.localSocket={path}/filer.sock")])
            .args(ports(port).map(|(part, port)| format!("-{part}.port={port}")))
            .current_dir(&directory)
            .stderr(File::create(directory.path().join("log")).expect("a file"))
            .spawn()
            .expect("weed is installed by: tests/tools.sh seaweedfs");
        let server = Self { process, directory, address: (ip, port).into() };
        eventually(4 * TIMEOUT, "the bucket is created", async || server.request("PUT", bucket).await).await;
        server
    }

    /// The variables with which the product uses this server.
    pub fn variables(&self) -> [(&'static str, String); 3] {
        [
            ("AWS_ENDPOINT_URL", format!("http://{}", self.address)),
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
        ]
    }

    /// The keys of all objects in a bucket.
    pub async fn keys(&self, bucket: &str) -> Vec<String> {
        let list = self.request("GET", bucket).await.unwrap_or_else(|error| panic!("{error}"));
        list.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned())).collect()
    }

    async fn request(&self, method: &str, path: &str) -> Result<String, String> {
        let output = tokio::process::Command::new("curl")
            .args(["--silent", "--show-error", "--fail", "--max-time", "10", "--noproxy", "*", "--request", method])
            .args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &format!("{ACCESS_KEY}:{SECRET_KEY}")])
            .arg(format!("http://{}/{path}", self.address))
            .output();
        let (output, text) =
            (output.await.expect("curl is installed"), |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned());
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }
}

fn ports(s3: u16) -> [(&'static str, u16); 4] {
    [("master", s3 - 3), ("volume", s3 - 2), ("filer", s3 - 1), ("s3", s3)]
}

impl Drop for S3Server {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
        for (part, port) in ports(self.address.port()) {
            let _ = std::fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", port + 10_000));
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            eprintln!("== the end of the S3 server's log\n{}", lines[lines.len().saturating_sub(20)..].join("\n"));
        }
    }
}
