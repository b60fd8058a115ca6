//! The operator's log, its API server and the clients of its HTTP port stall.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::Stdio;

use quorate_harness::client::Client;
use quorate_harness::cluster::{ClusterBuilder, Signal, TIMEOUT, eventually};
use quorate_harness::files::target_folder;
use rustix::process::{Pid, kill_process};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::time::timeout;

use super::{create_pipe, expect_healthy, fill_pipe};

/// Silent clients take all connections of the port. A probe then replaces the oldest.
async fn expect_healthy_behind_silent_clients(address: SocketAddr) {
    let mut silent = Vec::new();
    for _ in 0..64 {
        silent.push(TcpStream::connect(address).await.unwrap());
    }
    expect_healthy(address).await;
    assert_eq!(timeout(TIMEOUT, silent[0].read(&mut [0])).await.expect("the oldest is closed").unwrap(), 0);
    silent[1].write_all(b"GET /health HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
    assert_eq!(silent[1].read_u8().await.unwrap(), b'H', "the others stay open");
}

#[tokio::test(flavor = "multi_thread")]
async fn log_api_server_and_clients_stall_the_operator_answers_counts_and_stops() {
    // Only for its addresses and its directory.
    let cluster = ClusterBuilder::new(1).build().await;
    let api_server = TcpListener::bind((cluster.spare_address(100), 6443)).await.unwrap();
    let config = json!({
        "clusters": [{"name": "silent", "cluster": {"server": format!("http://{}", api_server.local_addr().unwrap())}}],
        "contexts": [{"name": "test", "context": {"cluster": "silent"}}],
        "current-context": "test",
    });
    let (kubeconfig, log) = (cluster.dir().join("kubeconfig"), cluster.dir().join("log.pipe"));
    fs::write(&kubeconfig, config.to_string()).unwrap();
    create_pipe(&log);
    let address = SocketAddr::from((cluster.spare_address(101), 8080));

    for has_reader in [true, false] {
        let full = fill_pipe(&log);
        let mut operator = Command::new(target_folder().join("debug/quorate-operator"))
            .env_clear()
            .env("KUBECONFIG", &kubeconfig)
            .env("BIND_HOST", address.ip().to_string())
            .stdout(Stdio::null())
            .stderr(File::options().write(true).open(&log).unwrap())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let _request = timeout(TIMEOUT, api_server.accept()).await.expect("it goes on after its first line").unwrap();
        expect_healthy_behind_silent_clients(address).await;
        if !has_reader {
            drop(full);
            eventually(TIMEOUT, "the first line is counted", async || {
                match Client::new(address).metric("quorate_operator_log_lines_dropped_total").await? {
                    0 => Err("no line was dropped".to_owned()),
                    _ => Ok(()),
                }
            })
            .await;
        }
        kill_process(Pid::from_raw(operator.id().unwrap().cast_signed()).unwrap(), Signal::TERM).unwrap();
        assert!(timeout(TIMEOUT, operator.wait()).await.expect("it stops").unwrap().success());
    }
}
