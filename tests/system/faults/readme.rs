//! Runs the README's `make run` literally. It uses fixed ports, which are only certain to be free in a new network
//! namespace.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};

use quorate_harness::client::Client;
use quorate_harness::cluster::{ClusterBuilder, HEALTH_PORT, Signal, TIMEOUT, binary, eventually};
use quorate_harness::files::repository_path;
use quorate_harness::readme::{PROTOCOLS, TRY_IT, send_requests};
use rustix::process::{Pid, kill_process_group};

/// A process with all processes that it started. Dropping this terminates them.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = Pid::from_raw(self.0.id().cast_signed()) {
            let _ = kill_process_group(group, Signal::TERM);
        }
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn make_run_starts_the_cluster_of_the_readme() {
    // This cluster starts no nodes. It provides a folder, and the exclusive use of the host.
    let reserved = ClusterBuilder::new(1).exclusive().build().await;
    // The program is already built. So `make` gets it where a release build would put it, and a cargo that does
    // nothing.
    let target = reserved.dir().join("target");
    std::fs::create_dir_all(target.join("release")).unwrap();
    std::fs::copy(binary(), target.join("release/ratelimiter")).unwrap();
    let log = std::fs::File::create(reserved.dir().join("make.log")).unwrap();
    let mut make = Command::new("make");
    make.args(["run", "CARGO=true", "--file"]).arg(repository_path("Makefile")).current_dir(reserved.dir());
    make.env("CARGO_TARGET_DIR", &target).env_remove("MAKEFLAGS").env_remove("MAKELEVEL");
    make.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    let _processes = ProcessGroup(std::os::unix::process::CommandExt::process_group(&mut make, 0).spawn().unwrap());

    let local = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    for port in HEALTH_PORT..HEALTH_PORT + 3 {
        eventually(TIMEOUT, "the node is ready", async || match Client::new(local(port)).get("/ready").await {
            Ok(response) if response.status == 200 => Ok(()),
            other => Err(format!("{other:?}\n{}", std::fs::read_to_string(reserved.dir().join("make.log")).unwrap())),
        })
        .await;
    }
    for heading in [TRY_IT, PROTOCOLS] {
        send_requests(&repository_path("README.md"), heading, local).await;
    }
}
