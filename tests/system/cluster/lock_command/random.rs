//! Random jobs, signals and failures of nodes. `SEED` chooses others.
//!
//! The judge is a lock of the kernel: each command takes it on a descriptor that all of its processes inherit, so it is
//! free exactly when none of them lives.

use std::cell::{Cell, RefCell};
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::cluster::{ClusterBuilder, Signal, TIMEOUT, figure, pause, runs};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rustix::process::{Pid, kill_process, kill_process_group};
use tokio::time::timeout;

use super::{Scene, pid, state};

/// How many programs want the lock at a time.
const RIVALS: usize = 3;
/// The arguments are the number of the run, and its work.
const JOB: &str = r#"ulimit -c 0; exec 9>>judge; flock --nonblock --conflict-exit-code 42 9
[ $? = 42 ] && echo "run $1: $2" >>overlaps
echo $PPID >began-$1; eval "$2""#;
const WORK: [&str; 7] = [
    "sleep 0.3",
    "sleep 0.4 &",
    "sh -c 'sleep 0.4 & sleep 0.1' & sleep 0.1",
    "setsid -f sh -c 'sleep 0.4; true'; sleep 0.1",
    "timeout 5 sh -c 'sleep 0.4; true'",
    r#"sh -c 'trap "sleep 0.3; exit" TERM INT HUP; sleep 0.3'; true"#,
    "(trap '' TERM INT HUP QUIT USR1; sleep 0.2; sleep 0.2 &) & wait",
];
const SIGNALS: [Signal; 9] = [
    Signal::TERM,
    Signal::TERM,
    Signal::INT,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::TSTP,
    Signal::STOP,
    Signal::KILL,
];

#[derive(Clone, Copy, Debug)]
enum Target {
    Program,
    Group,
    /// The parent of the command.
    Supervisor,
}

#[derive(Debug)]
struct Run {
    number: u64,
    work: &'static str,
    signal: Signal,
    target: Target,
    /// Whether the delay counts from the start of the program, instead of the start of the command.
    is_early: bool,
    delay: Duration,
}

impl Run {
    fn new(number: u64, random: &mut StdRng) -> Self {
        let is_early = random.random_ratio(1, 8);
        let targets = [Target::Program, Target::Group, Target::Program, Target::Supervisor];
        Self {
            number,
            work: WORK.choose(random).unwrap(),
            signal: *SIGNALS.choose(random).unwrap(),
            target: *targets.choose(random).unwrap(),
            is_early,
            delay: Duration::from_millis(random.random_range(0..200)),
        }
    }

    /// Returns whether the command has begun.
    async fn perform(&self, scene: &Scene) -> bool {
        let line = r#"exec ratelimiter lock --server $SERVERS --ttl 3s job -- sh job "$@""#;
        let mut program = scene.command(&["sh", "-c", line, "sh", &self.number.to_string(), self.work]);
        let mut program = program.process_group(0).stderr(Stdio::null()).spawn().unwrap();
        // Its id stays reserved until the wait below.
        let id = pid(&program);
        let parent = || scene.read(&format!("began-{}", self.number)).trim().parse().ok().and_then(Pid::from_raw);
        while !self.is_early && parent().is_none() && state(id).is_some() {
            pause(Duration::from_millis(10)).await;
        }
        pause(self.delay).await;
        // Looked up once, so that CONT reaches the process that was stopped, even if the command has begun in between.
        let supervisor = parent().filter(|parent| state(*parent).is_some_and(|(_, above)| above == id.to_string()));
        let send = |signal| {
            // It may have ended in this moment.
            let _ = match (self.target, supervisor) {
                (Target::Supervisor, Some(supervisor)) => kill_process(supervisor, signal),
                (Target::Group, _) => kill_process_group(id, signal),
                _ => kill_process(id, signal),
            };
        };
        send(self.signal);
        if [Signal::STOP, Signal::TSTP].contains(&self.signal) {
            pause(Duration::from_secs(1)).await;
            send(Signal::CONT);
        }
        program.wait().await.unwrap();
        parent().is_some()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn random_jobs_get_random_signals_while_nodes_are_killed_and_never_run_together() {
    let (seed, count) = (std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap()), 10 * runs());
    let mut random = StdRng::seed_from_u64(seed);
    let plan: Vec<_> = (0..count).map(|number| Run::new(number, &mut random)).collect();
    let scene = Scene { cluster: crate::locks::start(ClusterBuilder::new(3)).await };
    scene.write("job", JOB);
    let (plan, begun, kills) = (RefCell::new(plan.iter()), Cell::new(0), Cell::new(0));
    let next = || plan.borrow_mut().next();
    let rivals = join_all((0..RIVALS).map(async |_| {
        while let Some(run) = next() {
            let has_begun = timeout(2 * TIMEOUT, run.perform(&scene)).await;
            let has_begun = has_begun.unwrap_or_else(|_| panic!("seed {seed}: {run:?} does not end"));
            begun.set(begun.get() + u64::from(has_begun));
        }
    }));
    let failures = async {
        loop {
            let node = scene.cluster.node(random.random_range(0..3));
            node.kill();
            kills.set(kills.get() + 1);
            pause(Duration::from_millis(500)).await;
            node.start();
            node.wait_until_ready().await;
            pause(Duration::from_millis(random.random_range(500..3000))).await;
        }
    };
    tokio::select! {
        _ = rivals => {}
        () = failures => {}
    }
    let (begun, kills, overlaps) = (begun.get(), kills.get(), scene.read("overlaps"));
    let together = overlaps.lines().count();
    figure(&format!(
        "{count} runs of `ratelimiter lock`, seed {seed}: {begun} commands began, {kills} nodes killed, {together} overlaps"
    ));
    assert_eq!(overlaps, "", "seed {seed}: these began while a process of another command lived");
    assert!(begun >= count / 2, "seed {seed}: only {begun} of {count} commands began");
}
