//! `ratelimiter lock` without the help of Linux: nobody adopts orphans, and nothing lists the ignored signals.

use quorate_harness::cluster::{Cluster, ClusterBuilder, Signal};
use rustix::process::{Pid, kill_process};

use crate::shell::{Running, written};

/// `await FILE` waits for a file, for about a minute at most.
const AWAIT: &str = r#"await() { n=0; while [ ! -e "$1" ] && [ $((n += 1)) -lt 1200 ]; do sleep 0.05; done; }"#;
/// The command ends, and leaves a child behind. It waits first, so that the child is seen even in a terminal.
const WITH_ORPHAN: &str = "echo $PPID >supervisor; await never & echo $! >orphan; sleep 2; exit 3";

async fn with_job(script: &str) -> Cluster {
    let cluster = ClusterBuilder::new(1).portable().start().await;
    std::fs::write(cluster.dir().join("job"), format!("{AWAIT}\n{script}\n")).unwrap();
    cluster
}

async fn code(cluster: &Cluster, line: &str) -> Option<i32> {
    Running::start(cluster, line).exit().await.code()
}

async fn process(cluster: &Cluster, file: &str) -> Pid {
    Pid::from_raw(written(cluster, file, "\n").await.trim().parse().unwrap()).unwrap()
}

async fn is_orphan_alive(cluster: &Cluster) -> bool {
    code(cluster, r#"ps -o stat= -p "$(cat orphan)" | grep -qv Z"#).await == Some(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn orphan_of_the_command_keeps_the_lock_until_sigterm_ends_it() {
    const SECOND: &str = "ratelimiter lock --wait 0s job -- true 2>/dev/null";
    let cluster = with_job(WITH_ORPHAN).await;
    let lock = Running::start(&cluster, "exec ratelimiter lock job -- sh job 2>said");
    written(&cluster, "said", "waiting for the processes that it started").await;
    written(&cluster, "said", "a daemon that the command starts may outlive the lock").await;
    assert_eq!(code(&cluster, SECOND).await, Some(75));
    assert!(is_orphan_alive(&cluster).await);
    lock.signal(Signal::TERM);
    assert_eq!(lock.exit().await.code(), Some(3));
    assert!(!is_orphan_alive(&cluster).await);
    assert_eq!(code(&cluster, SECOND).await, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn supervisor_is_killed_and_the_orphan_does_not_survive() {
    let cluster = with_job(WITH_ORPHAN).await;
    let lock = Running::start(&cluster, "exec ratelimiter lock job -- sh job 2>said");
    written(&cluster, "said", "waiting for the processes that it started").await;
    kill_process(process(&cluster, "supervisor").await, Signal::KILL).unwrap();
    assert_eq!(lock.exit().await.code(), Some(137));
    assert!(!is_orphan_alive(&cluster).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn ignored_signal_stays_ignored_and_another_reaches_the_command() {
    let cluster = with_job("trap 'exit 4' USR1; echo $$ >command; await never").await;
    let lock = Running::start(&cluster, "trap '' HUP; exec ratelimiter lock job -- sh job");
    kill_process(process(&cluster, "command").await, Signal::HUP).unwrap();
    lock.signal(Signal::HUP);
    lock.signal(Signal::USR1);
    assert_eq!(lock.exit().await.code(), Some(4));
}
