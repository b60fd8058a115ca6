//! Signals, and the processes that a command starts.

use std::os::unix::process::ExitStatusExt as _;

use quorate_harness::cluster::{Signal, TIMEOUT, eventually};
use rustix::process::kill_process;

use super::{Scene, ended, exit, signal, state};

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_ends_the_shell_and_the_lock_is_kept_until_its_script_has_stopped() {
    let scene = Scene::new(1).await;
    scene.script("report", "trap 'echo >stopping; await go; exit' TERM; echo $PPID >shell; await never");
    let mut lock = scene.start("exec ratelimiter lock --server $SERVERS job -- sh -c 'sh report; true'");
    let shell = scene.process("shell").await;
    signal(&lock, Signal::TERM);
    scene.written("stopping").await;
    ended(shell).await;
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS --wait 1s job -- true").await.0, Some(75));
    scene.write("go", "");
    assert_eq!(exit(&mut lock).await.code(), Some(143));
    assert_eq!(scene.lock().await["held"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn daemon_of_a_command_keeps_the_lock_unless_it_is_left_running() {
    let scene = Scene::new(1).await;
    scene.script("daemon", r#"echo $$ >"$1"; await never"#);
    let mut lock =
        scene.start("exec ratelimiter lock --server $SERVERS job -- sh -c 'setsid sh daemon first & exit 3' 2>said");
    let daemon = scene.process("first").await;
    assert!(scene.written("said").await.contains("waiting for the processes that it started"));
    assert_eq!(scene.lock().await["held"], true);
    signal(&lock, Signal::TERM);
    assert_eq!((exit(&mut lock).await.code(), state(daemon)), (Some(3), None));

    let mut lock =
        scene.start("exec ratelimiter lock --server $SERVERS --leave-running job -- setsid -f sh daemon second");
    assert!(exit(&mut lock).await.success());
    assert_eq!(scene.lock().await["held"], false);
    assert!(state(scene.process("second").await).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_lost_and_a_grandchild_that_ignores_sigterm_is_killed_although_nobody_reads_warnings() {
    let scene = Scene::new(1).await;
    scene.script("stubborn", "trap '' TERM; echo $$ >grandchild; await never");
    // The pipe is full, and its reader sleeps.
    scene.script("job", "setsid sh stubborn & cat /dev/zero >&2");
    scene
        .script("all", "{ ratelimiter lock --server $SERVERS --ttl 6s job -- sh job; echo $? >code; } 2>&1 | await go");
    let mut all = scene.start("exec sh all");
    let grandchild = scene.process("grandchild").await;
    scene.cluster.node(0).kill();
    ended(grandchild).await;
    scene.write("go", "");
    exit(&mut all).await;
    assert_eq!(scene.written("code").await, "143");
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_released_by_somebody_else_and_the_job_does_not_count_as_a_success() {
    let scene = Scene::new(1).await;
    scene.script("job", "await never & echo $! >child");
    let mut lock = scene.start("exec ratelimiter lock --server $SERVERS --ttl 6s --owner me job -- sh job 2>said");
    let child = scene.process("child").await;
    let mut client = scene.cluster.node(0).client();
    client.send(hyper::Method::DELETE, "/v1/owners/me", "".into()).await.unwrap().expect_status(200);
    assert_eq!((exit(&mut lock).await.code(), state(child)), (Some(137), None));
    assert!(scene.read("said").contains("the lock is lost"), "{}", scene.read("said"));
}

#[tokio::test(flavor = "multi_thread")]
async fn either_process_of_the_program_is_killed_and_no_process_of_the_command_survives() {
    let scene = Scene::new(1).await;
    scene.script("daemon", r#"echo $$ >"$1"; await never"#);
    scene.script("job", r#"echo $PPID >"$1-parent"; setsid -f sh daemon "$1"; await never"#);
    let mut lock = scene.start("exec ratelimiter lock --server $SERVERS a -- sh job a");
    let daemon = scene.process("a").await;
    lock.kill().await.unwrap();
    ended(daemon).await;

    let mut lock = scene.start("sh daemon other & exec ratelimiter lock --server $SERVERS b -- sh job b");
    let (daemon, other) = (scene.process("b").await, scene.process("other").await);
    kill_process(scene.process("b-parent").await, Signal::KILL).unwrap();
    assert_eq!((exit(&mut lock).await.code(), state(daemon)), (Some(137), None));
    assert!(state(other).is_some(), "it is a child of the program, but not of the command");
}

#[tokio::test(flavor = "multi_thread")]
async fn program_is_stopped_and_its_command_keeps_the_lock() {
    let scene = Scene::new(1).await;
    scene.script("job", "echo >began; await go");
    let mut lock = scene.start("exec ratelimiter lock --server $SERVERS --ttl 6s job -- sh job");
    scene.written("began").await;
    signal(&lock, Signal::STOP);
    assert_eq!(scene.run("ratelimiter lock --server $SERVERS --wait 7s job -- true").await.0, Some(75));
    signal(&lock, Signal::CONT);
    scene.write("go", "");
    assert!(exit(&mut lock).await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn ignored_signals_stay_ignored_and_others_reach_the_command_but_not_its_children() {
    let scene = Scene::new(1).await;
    scene.script("job", "trap 'echo >got' USR1; (await go; exit 4) & echo $$ >command; wait $!; wait $!");
    let mut lock = scene.start("exec nohup ratelimiter lock --server $SERVERS job -- sh job >/dev/null 2>&1");
    let command = scene.process("command").await;
    signal(&lock, Signal::HUP);
    kill_process(command, Signal::HUP).unwrap();
    signal(&lock, Signal::USR1);
    scene.written("got").await;
    scene.write("go", "");
    assert_eq!(exit(&mut lock).await.code(), Some(4));
    // The kernel discards the exit codes of children then.
    let line = "env --ignore-signal=CHLD ratelimiter lock --server $SERVERS job -- sh -c 'exit 5'";
    assert_eq!(scene.run(line).await.0, Some(5));
}

#[tokio::test(flavor = "multi_thread")]
async fn signal_ends_the_wait_for_a_lock_and_the_command_never_runs() {
    let scene = Scene::new(1).await;
    scene.script("job", "echo >began; await never");
    let _holder = scene.start("exec ratelimiter lock --server $SERVERS job -- sh job");
    scene.written("began").await;
    let waiting = async |count: u64| {
        eventually(TIMEOUT, "the queue changes", async || match scene.lock().await {
            lock if lock["waiting"] == count => Ok(()),
            lock => Err(lock.to_string()),
        })
        .await;
    };
    for ending in [Signal::TERM, Signal::KILL] {
        let mut waiter = scene.start("exec nohup ratelimiter lock --server $SERVERS job -- true >/dev/null 2>&1");
        waiting(1).await;
        signal(&waiter, Signal::HUP);
        signal(&waiter, ending);
        assert_eq!(exit(&mut waiter).await.signal(), Some(ending.as_raw()));
        waiting(0).await;
    }
}
