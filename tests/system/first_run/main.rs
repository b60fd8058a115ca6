//! Runs the README's `make run` literally, with its build. It uses fixed ports, which are only certain to be free in a
//! new network namespace.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quorate_harness::client::Client;
use quorate_harness::cluster::{HEALTH_PORT, Signal, figure, poll_every};
use quorate_harness::files::repository_path;
use quorate_harness::readme::{PROTOCOLS, TRY_IT, Terminal};
use rustix::process::{Pid, kill_process_group};

/// The gate builds with the CPU time that other tests leave.
const BUILD_TIMEOUT: Duration = Duration::from_mins(90);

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
    let checkout = PathBuf::from(std::env::var_os("CHECKOUT").expect("run this test with `make test-first-run`"));
    let mut make = Command::new("make");
    make.arg("run").current_dir(&checkout).stdin(Stdio::null()).process_group(0);
    for inherited in ["MAKEFLAGS", "MAKELEVEL", "PROFILE"] {
        make.env_remove(inherited);
    }
    let (started, mut make) = (Instant::now(), ProcessGroup(make.spawn().unwrap()));

    let local = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    for port in HEALTH_PORT..HEALTH_PORT + 3 {
        poll_every(Duration::from_secs(1), BUILD_TIMEOUT, "the node is ready", async || {
            assert_eq!(make.0.try_wait().unwrap(), None, "`make run` has exited");
            match Client::new(local(port)).get("/ready").await {
                Ok(response) if response.status == 200 => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }
    figure(&format!("make run: three nodes are ready after {:.0?}", started.elapsed()));
    let terminal = Terminal::new(checkout.join("ratelimiter"), checkout, local);
    terminal.run_section(&repository_path("README.md"), TRY_IT).await;
    terminal.run_section(&repository_path("docs/which-api.md"), PROTOCOLS).await;
}
