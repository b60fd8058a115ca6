//! Backups in a real S3 server, and on disks that are full.

use std::fs;
use std::net::Ipv4Addr;

use quorate_harness::backups::{Invocation, charge, charge_thousands, paid_cluster};
use quorate_harness::cluster::{ClusterBuilder, Node, TIMEOUT, eventually};
use quorate_harness::s3::S3Server;

use quorate_harness::file_system::TestFileSystem;

async fn start_empty(node: &Node) {
    node.set("BOOTSTRAP_EXPECT", "0");
    node.start();
    eventually(TIMEOUT, "it responds", async || node.admin_client().cluster_status().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_backup_goes_through_s3_in_parts_and_failures_of_s3_are_named() {
    let s3 = S3Server::start(Ipv4Addr::LOCALHOST, 7433, "backups").await;
    let variables = s3.variables();
    let run = |arguments: &str| Invocation::of(arguments).variables(&variables);
    let cluster = paid_cluster(ClusterBuilder::new(1).under_load()).await;
    let node = cluster.node(0);
    let backup = format!("backup s3://backups/edge/ --keep 2 --json --server {}", node.admin());
    run(&backup).json().await;
    let small = run(&backup).json().await;
    charge_thousands(node, 200).await;
    let large = run(&backup).json().await;
    assert!(large["bytes"].as_u64() > Some(8 << 20), "more than one part: {large}");
    let kept = [&small, &large].map(|saved| saved["file"].as_str().unwrap().replace("s3://backups/", ""));
    assert_eq!(s3.keys("backups").await, kept);

    run(&backup).variables(&[("AWS_SECRET_ACCESS_KEY", "wrong".to_owned())]).fails(1, "403").await;
    run(&backup).variables(&[("AWS_ACCESS_KEY_ID", "te\nst".to_owned())]).fails(2, "a line break").await;
    run("inspect s3://backups/edge/missing").fails(1, "cannot read s3://backups/edge/missing").await;
    run("inspect s3://backups/other/").fails(1, "has no file with a name like").await;
    assert_eq!(s3.keys("backups").await, kept);
    assert_eq!(run("inspect s3://backups/edge/ --json").json().await["checksum"], large["checksum"]);

    node.kill();
    fs::remove_dir_all(node.data_dir()).unwrap();
    start_empty(node).await;
    run(&format!("restore s3://backups/edge/ --members 1 --server {}", node.admin())).text().await;
    node.wait_until_ready().await;
    assert_eq!(
        (charge(node, "paid-199999", 1).await, node.client().metric("quorate_counters").await),
        (98, Ok(200_000))
    );

    drop(s3);
    run(&backup).fails(1, "Connection refused").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_is_full_older_backup_stays_and_a_restore_leaves_nothing_behind() {
    let cluster = paid_cluster(ClusterBuilder::new(1)).await;
    let (node, disk) = (cluster.node(0), TestFileSystem::in_memory(&cluster.dir().join("small"), 8));
    let (file, empty, absent) = (disk.0.join("state.backup"), disk.0.join("empty"), disk.0.join("absent"));
    charge_thousands(node, 5).await;
    let backup = format!("backup {} --server {}", file.display(), node.admin());
    Invocation::of(&backup).text().await;
    let before = fs::read(&file).unwrap();
    fs::create_dir(&empty).unwrap();
    // Space for the first files, but not for the state.
    let exhaust_disk = || {
        fs::write(disk.0.join("spare"), vec![0; 64 << 10]).unwrap();
        disk.fill();
        fs::remove_file(disk.0.join("spare")).unwrap();
    };
    exhaust_disk();
    Invocation::of(&backup).fails(1, "No space left on device").await;
    for dir in [&empty, &absent] {
        let restore = format!("restore {} --members 1 --data-dir {}", file.display(), dir.display());
        Invocation::of(&restore).fails(1, "No space left on device").await;
    }
    let entries = [&disk.0, &empty].map(|dir| fs::read_dir(dir).unwrap().count());
    assert_eq!((entries, fs::read(&file).unwrap() == before), ([3, 0], true), "the backup, the filler and `empty`");

    node.kill();
    disk.free_space();
    node.set("DATA_DIR", empty.display().to_string());
    node.set("DISK_RESERVE", "0");
    start_empty(node).await;
    exhaust_disk();
    let restore = format!("restore {} --members 1 --server {}", file.display(), node.admin());
    Invocation::of(&restore).fails(1, "507").await;
    disk.free_space();
    Invocation::of(&restore).text().await;
    node.wait_until_ready().await;
    assert_eq!(charge(node, "paid-4999", 1).await, 98);
    node.kill();
}
