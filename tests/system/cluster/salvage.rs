//! The data directory of a single node is damaged, so no other member has its state.

use std::fs;

use quorate_harness::backups::{Invocation, LIMIT, charge, paid_cluster};
use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT};
use quorate_node_storage::{LogCopy, LogStore as _};

const ADVICE: &str = "--from DIR --salvage`, and run `ratelimiter restore`";

/// Replaces the node's data with a backup, and starts it. Returns what the restore has printed.
async fn restore(cluster: &Cluster, backup: &[u8]) -> String {
    let dir = cluster.node(0).data_dir();
    fs::remove_dir_all(dir).unwrap();
    let restore = format!("restore - --members 1 --data-dir {}", dir.display());
    let printed = Invocation::of(&restore).input(backup).text().await;
    cluster.start_nodes(..).await;
    printed
}

#[tokio::test(flavor = "multi_thread")]
async fn flipped_bit_in_the_log_the_salvage_has_the_hits_before_it_and_names_the_loss() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let dir = node.data_dir().display();
    charge(node, "paid-a", 7).await;
    let kept = Invocation::of(&format!("backup --dry-run --json --server {}", node.admin())).json().await;
    let first_lost = kept["index"].as_u64().unwrap() + 1;
    for _ in 0..3 {
        charge(node, "paid-a", 1).await;
    }
    node.kill();
    let dry_run = format!("backup --dry-run --json --from {dir} --salvage");
    let whole = Invocation::of(&dry_run).json().await;
    assert!(whole.get("salvaged").is_none(), "{whole}");

    let copy = LogCopy::open(node.data_dir()).unwrap().unwrap();
    let payload = copy.log.read(first_lost..u64::MAX, 0).unwrap().remove(0).payload;
    let (file, mut bytes) = node.last_log_file();
    let at = bytes.windows(payload.len()).position(|it| it == &payload[..]).unwrap();
    bytes[at] ^= 1;
    fs::write(&file, &bytes).unwrap();

    node.start();
    assert!(!node.wait_for_exit(TIMEOUT).await.success());
    assert!(node.log().contains(ADVICE), "{}", node.log());
    Invocation::of(&format!("inspect {dir}")).fails(1, ADVICE).await;
    Invocation::of(&format!("backup - --from {dir}")).fails(1, ADVICE).await;
    let into_series = format!("backup {}/ --from {dir} --salvage", cluster.dir().display());
    Invocation::of(&into_series).fails(2, "--salvage needs the name of a file").await;

    for wrong in [format!("{dir}-typo"), format!("{dir}/log"), format!("{dir}/..")] {
        Invocation::of(&format!("backup - --from {wrong} --salvage"))
            .fails(1, "give the data directory of a member")
            .await;
    }

    let loss = format!("log entries {first_lost} to {} are lost", whole["index"]);
    let salvage = format!("backup - --from {dir} --salvage");
    // It succeeds with a warning.
    Invocation::of(&salvage).fails(0, &loss).await;
    Invocation::of(&salvage).fails(0, &format!("restore FILE --members 1 --data-dir {dir}")).await;
    let backup = Invocation::of(&salvage).bytes().await;
    assert!(fs::read(&file).unwrap() == bytes, "the damaged file must stay as it is");
    for printed in [Invocation::of("inspect -").input(&backup).text().await, restore(&cluster, &backup).await] {
        assert!(printed.contains("salvaged") && printed.contains(&loss), "{printed}");
    }
    assert_eq!(charge(node, "paid-a", 1).await, LIMIT - 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn either_a_whole_log_or_a_snapshot_is_enough_for_a_salvage() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let salvage = format!("backup - --from {} --salvage", node.data_dir().display());
    let damage = |name: &str| fs::write(node.data_dir().join(name), "damaged").unwrap();
    charge(node, "paid-a", 7).await;
    node.kill();
    damage("node.json");
    damage("snapshot.bin");
    restore(&cluster, &Invocation::of(&salvage).bytes().await).await;
    assert_eq!(charge(node, "paid-a", 5).await, LIMIT - 12);

    // A restored node has a snapshot.
    node.kill();
    fs::remove_dir_all(node.data_dir().join("log")).unwrap();
    let printed = restore(&cluster, &Invocation::of(&salvage).bytes().await).await;
    assert!(printed.contains("any log entries from"), "{printed}");
    assert_eq!(charge(node, "paid-a", 1).await, LIMIT - 8);

    node.kill();
    damage("snapshot.bin");
    Invocation::of(&salvage).fails(1, "neither a valid snapshot nor the first entries").await;
}
