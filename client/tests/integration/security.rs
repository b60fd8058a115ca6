//! Nodes that encrypt connections and ask for a token.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_client::{Client, Credentials, Error, LockNotice};
use quorate_harness::cluster::{ClusterBuilder, binary};

use crate::{Nodes, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn client_needs_the_authority_the_name_and_the_token() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let cluster = ClusterBuilder::new(1).build().await;
    let ip = cluster.node(0).ip().to_string();
    run(folder.path(), &["certs", "--dir", ".", "--host", "quorate.example", "--host", &ip]);
    let authorities = std::fs::read(path("ca.crt")).unwrap();
    // The plain requests by which this test waits for the node must work too.
    std::fs::write(path("node/mode"), "accept").unwrap();
    let (line, shown) = run(folder.path(), &["token", "checkout", "decide,hold", "default"]);
    std::fs::write(path("tokens"), line).unwrap();
    let token = shown.lines().find(|line| line.len() == 64).unwrap();
    let settings = [("SERVER_TLS_DIR", &*path("node")), ("TOKENS_FILE", &path("tokens"))];
    let nodes = Nodes::start_cluster(cluster, &settings).await;

    let url = nodes.urls()[0].replace("http:", "https:");
    let builder = Client::builder().endpoint(&url);
    assert!(matches!(builder.clone().build(), Err(Error::Invalid(_))), "without authorities");
    let builder = builder.authorities(authorities);
    let client = builder.clone().token(token).server_name("node.quorate.internal").build().unwrap();
    client.lock("job").await.unwrap().release().await.unwrap();
    assert!(client.check("alice").await.unwrap().admitted);

    let other_name = builder.clone().server_name("other.example");
    let error = other_name.build().unwrap().check("alice").await.unwrap_err();
    assert!(matches!(&error, Error::Unavailable { may_have_happened: false, .. }), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");
    // The certificate is valid for the endpoint's address, and for the local host without being asked.
    for builder in [builder.clone(), builder.server_name("127.0.0.1")] {
        let error = builder.build().unwrap().check("alice").await.unwrap_err();
        assert!(matches!(error, Error::Refused { status: 401, .. }), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_is_refused_while_the_token_is_replaced_and_the_lock_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let (line, shown) = run(folder.path(), &["token", "cron", "hold"]);
    let (tokens, valid) = (folder.path().join("tokens"), shown.lines().find(|line| line.len() == 64).unwrap());
    std::fs::write(&tokens, line).unwrap();
    let nodes = Nodes::start(1, &[("TOKENS_FILE", tokens.to_str().unwrap())]).await;
    let token = Arc::new(Mutex::new(valid.to_owned()));
    let current = Arc::clone(&token);
    let client = Client::builder().endpoints(nodes.urls()).credentials(move || {
        let mut credentials = Credentials::default();
        credentials.token = Some(current.lock().clone());
        credentials
    });
    let (sender, mut notices) = tokio::sync::mpsc::unbounded_channel();
    let request = client.deadline(Duration::from_secs(20)).build().unwrap().lock("job").ttl(Duration::from_secs(6));
    let lock = request.on_notice(move |notice| drop(sender.send(notice.clone()))).await.unwrap();
    *token.lock() = "unknown".to_owned();
    let notice = eventually("a renewal fails", async || notices.try_recv().ok()).await;
    assert!(matches!(notice, LockNotice::NotRenewed(Error::Refused { status: 401, .. })), "{notice:?}");
    let end = lock.deadline();
    *token.lock() = valid.to_owned();
    eventually("the lock is renewed", async || (lock.deadline() > end).then_some(())).await;
    lock.release().await.unwrap();
}

/// What the program prints to its standard output, and to its standard error.
pub fn run(folder: &Path, arguments: &[&str]) -> (String, String) {
    let output = Command::new(binary()).args(arguments).current_dir(folder).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(output.status.success(), "{err}");
    (out, err)
}
