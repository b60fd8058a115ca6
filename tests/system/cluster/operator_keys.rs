//! Real nodes with the keys of the operator, which arrive as the kubelet delivers a Secret: in one step for each pod, but
//! not for all pods at once.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::SystemTime;

use quorate_harness::cluster::{ADMIN_PORT, ClusterBuilder, DATA_PORT, Node, TIMEOUT, eventually};
use quorate_harness::load::Load;
use quorate_operator::keys::{DesiredKeys, FILES, Keys};
use quorate_operator::limiter::{Limiters, Ports, Target};
use quorate_operator::names::ClusterKey;

fn cluster_key() -> ClusterKey {
    ClusterKey { namespace: "shop".to_owned(), name: "edge".to_owned() }
}

fn wanted(is_encrypted: bool, rotate: &str) -> DesiredKeys {
    DesiredKeys { node: cluster_key().node(), is_encrypted, rotate: Some(rotate.to_owned()), issued: None }
}

fn target(node: &Node) -> Target {
    Target { pod: node.name().to_owned(), ip: node.ip(), secured_by: Some(cluster_key()) }
}

/// Replaces all files in this folder at once, as the kubelet does.
fn mount(folder: &Path, keys: &Keys) {
    let version = format!("..{}", fs::read_dir(folder).map_or(0, Iterator::count));
    fs::create_dir_all(folder.join(&version)).unwrap();
    for (name, content) in FILES.iter().zip(keys.files()) {
        fs::write(folder.join(&version).join(name), content).unwrap();
    }
    symlink(&version, folder.join("..next")).unwrap();
    fs::rename(folder.join("..next"), folder.join("..data")).unwrap();
    for name in FILES {
        let link = folder.join(name);
        if !link.exists() {
            symlink(Path::new("..data").join(name), link).unwrap();
        }
    }
}

fn limiters(keys: &Keys) -> Limiters {
    let limiters = Limiters::new(Ports { http: DATA_PORT, admin: ADMIN_PORT });
    limiters.set_keys(&cluster_key(), keys).unwrap();
    limiters
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_encrypts_rotates_and_returns_to_plain_under_load_without_a_failed_request() {
    let cluster = ClusterBuilder::new(3).build().await;
    let folder = |node: &Node| cluster.dir().join("keys").join(node.name());
    let mut keys = Keys::new("u", &wanted(false, "0")).unwrap();
    for node in cluster.nodes() {
        mount(&folder(node), &keys);
        for setting in ["PEER_TLS_DIR", "ADMIN_TLS_DIR"] {
            node.set(setting, folder(node).display().to_string());
        }
        node.set("GOSSIP_KEYS_FILE", folder(node).join("gossip-keys").display().to_string());
    }
    cluster.start_nodes(..).await;
    let limiters = limiters(&keys);
    let load = Load::increments(cluster.addresses(), "load").paced().start();
    load.wait_for_admitted(100).await;
    let mut phases = 0;
    for wanted in [wanted(true, "0"), wanted(true, "1"), wanted(false, "1")] {
        loop {
            let next = keys.next(&wanted, true, true, SystemTime::now()).unwrap();
            if next == keys {
                break;
            }
            (keys, phases) = (next, phases + 1);
            limiters.set_keys(&cluster_key(), &keys).unwrap();
            for node in cluster.nodes() {
                mount(&folder(node), &keys);
                eventually(TIMEOUT, "the node reports the keys", async || {
                    let answer = limiters.cluster(&target(node)).await.map_err(|error| error.to_string())?;
                    let is_loaded = answer.keys == keys.loaded();
                    if is_loaded { Ok(()) } else { Err(format!("{:?}, not {:?}", answer.keys, keys.loaded())) }
                })
                .await;
            }
        }
        assert_eq!((keys.is_encrypted(), keys.is_plain()), (wanted.is_encrypted, !wanted.is_encrypted));
        load.wait_for_admitted(load.admitted() + 100).await;
    }
    assert_eq!(phases, 12);
    let history = load.stop().await;
    assert_eq!(history.unknown(), 0, "{:?}", history.errors());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_obeys_the_operator_of_its_cluster_and_nobody_else() {
    let cluster = ClusterBuilder::new(1)
        .set("PEER_TLS_DIR", "{dir}/keys")
        .set("ADMIN_TLS_DIR", "{dir}/keys")
        .set("GOSSIP_KEYS_FILE", "{dir}/keys/gossip-keys")
        .build()
        .await;
    let [keys, foreign] = [(); 2].map(|()| Keys::new("u", &wanted(true, "0")).unwrap());
    mount(&cluster.dir().join("keys"), &keys);
    cluster.start_nodes(..).await;
    let node = cluster.node(0);
    assert_eq!(limiters(&keys).cluster(&target(node)).await.unwrap().keys, keys.loaded());
    let error = limiters(&foreign).cluster(&target(node)).await.unwrap_err();
    assert!(error.to_string().contains("certificate"), "{error}");
    let plain = Target { secured_by: None, ..target(node) };
    let admin_only = Limiters::new(Ports { http: ADMIN_PORT, admin: ADMIN_PORT });
    assert!(admin_only.cluster(&plain).await.is_err(), "the admin port accepts no plain requests");
}
