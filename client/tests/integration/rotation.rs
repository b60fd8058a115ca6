//! A token and authorities that are replaced while the client is used.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_client::{Check, Client, Credentials, Error, OnUnavailable, Report};
use quorate_harness::cluster::{ClusterBuilder, TIMEOUT};
use tokio::task::JoinSet;

use crate::fake_node::FakeNode;
use crate::security::run;
use crate::{Nodes, eventually, log, warnings_with};

/// A new token for these domains, and its line for the nodes.
fn new_token(folder: &Path, domains: &str) -> (String, String) {
    let (line, shown) = run(folder, &["token", "checkout", "decide,hold", domains]);
    (shown.lines().find(|line| line.len() == 64).unwrap().to_owned(), line)
}

/// Checks until `stop` is set, and panics if one fails. Returns how many were admitted.
async fn keep_checking(client: Client, stop: Arc<AtomicBool>) -> u64 {
    let mut admitted = 0;
    while !stop.load(Ordering::Relaxed) {
        admitted += u64::from(client.check("alice").await.unwrap().admitted);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    admitted
}

#[tokio::test(flavor = "multi_thread")]
async fn token_and_authority_are_replaced_under_load_without_a_failed_check() {
    log::record();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let read = |name: &str| std::fs::read_to_string(path(name)).unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(path("next"), text).unwrap();
        std::fs::rename(path("next"), path(name)).unwrap();
    };
    let cluster = ClusterBuilder::new(1).build().await;
    for name in ["old", "new"] {
        run(folder.path(), &["certs", "--dir", name, "--host", &cluster.node(0).ip().to_string()]);
    }
    let ((old, old_line), (new, new_line)) =
        (new_token(folder.path(), "default"), new_token(folder.path(), "default,more"));
    let bundle = read("old/ca.crt") + &read("new/ca.crt");
    write("old/node/mode", "accept");
    write("old/node/ca.crt", &bundle);
    write("tokens", &(old_line + &new_line));
    write("token", &format!("{old}\n"));
    write("ca.crt", &read("old/ca.crt"));
    let (tls, tokens) = (path("old/node"), path("tokens"));
    let settings = [("SERVER_TLS_DIR", &*tls), ("TOKENS_FILE", &tokens), ("DEFAULT_LIMIT", "1000000/1h")];
    let nodes = Nodes::start_cluster(cluster, &settings).await;
    let builder = Client::builder().endpoint(nodes.urls()[0].replace("http:", "https:")).deadline(TIMEOUT);
    let client = builder.clone().token_file(path("token")).authorities_file(path("ca.crt")).build().unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let load: JoinSet<_> = (0..8).map(|_| keep_checking(client.clone(), Arc::clone(&stop))).collect();

    write("token", "");
    write("ca.crt", "half of a file");
    let are_logged = || ["token", "ca.crt"].iter().all(|name| warnings_with(&[&path(name)]) == 1);
    eventually("both files are logged", async || are_logged().then_some(())).await;

    write("ca.crt", &bundle);
    write("token", &new);
    let more = Check::client("bob").domain("more");
    eventually("the new token is sent", async || client.check(more.clone()).await.ok()).await;

    write("tokens", &new_line);
    for name in ["tls.key", "tls.crt"] {
        write(&format!("old/node/{name}"), &read(&format!("new/node/{name}")));
    }
    let outdated = builder.token(old).authorities(read("new/ca.crt")).in_order().build().unwrap();
    let is_refused = async || matches!(outdated.check("bob").await, Err(Error::Refused { status: 401, .. }));
    eventually("the node has only the new token and certificate", async || is_refused().await.then_some(())).await;

    // Another runtime needs a new connection, which meets the new certificate.
    let other = client.clone();
    let check = move || tokio::runtime::Runtime::new().unwrap().block_on(other.check("bob"));
    assert!(tokio::task::spawn_blocking(check).await.unwrap().unwrap().admitted);
    stop.store(true, Ordering::Relaxed);
    let admitted: u64 = load.join_all().await.iter().sum();
    assert_eq!(crate::remaining(&client, "alice").await, 1_000_000 - admitted);
}

#[test]
fn file_that_is_not_valid_at_the_start_is_an_error_without_its_content() {
    let folder = tempfile::tempdir().unwrap();
    let (path, builder) = (folder.path().join("secret"), Client::builder().endpoint("127.0.0.1:1"));
    for content in [None, Some(" \n"), Some("hunter2\nhunter2")] {
        if let Some(content) = content {
            std::fs::write(&path, content).unwrap();
        }
        for builder in [builder.clone().token_file(&path), builder.clone().authorities_file(&path)] {
            let Err(Error::Invalid(text)) = builder.build() else { panic!("{content:?} was accepted") };
            assert!(text.contains(path.to_str().unwrap()) && !text.contains("hunter2"), "{text}");
        }
    }
}

#[tokio::test]
async fn source_that_fails_is_an_error_even_if_the_client_fails_open() {
    let node = FakeNode::start("leader").await;
    let invalid = || {
        let mut credentials = Credentials::default();
        credentials.token = Some("hunter2\nhunter2".to_owned());
        credentials
    };
    let sources: [fn() -> Credentials; 2] = [invalid, || panic!("hunter2 has expired")];
    for source in sources {
        let client = node.builder().credentials(source).on_unavailable(OnUnavailable::Allow).build().unwrap();
        let report = client.report(Report::client("a")).await;
        for error in [client.check("a").await.err(), client.reserve("a").await.err(), report.err()] {
            assert!(matches!(&error, Some(Error::Invalid(text)) if !text.contains("hunter2")), "{error:?}");
        }
    }
}
