//! Runs one seed: bootstraps a world, injects faults, repairs them, and checks the final state.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft_rt::AsyncRuntime as _;
use parking_lot::{Mutex, MutexGuard};
use quorate_membership::{ReplacementRules, voters_of};
use quorate_node_platform::Platform as _;
use quorate_node_platform::testing::SimRuntime;
use quorate_node_replica::bugs::{self, Bug};
use quorate_node_replica::consensus::{FEATURE_LEVEL, Tuning};
use quorate_node_replica::probe;

use super::history::History;
use super::hold_clients::nanos;
use super::host::TRUE_RATE;
use super::nemesis::{self, FaultCounts};
use super::network::NetworkCounts;
use super::oracles::accounts::AccountCounts;
use super::oracles::date;
use super::oracles::ledger::Ledger;
use super::oracles::witness::Witness;
use super::recovery::{RECOVERY_TIMEOUT, Recovery};
use super::totals::Totals;
use super::wall_clock::{MIDNIGHT, SECOND};
use super::workload::{self, Key, Kind};
use super::world::{POLL_INTERVAL, World, WorldConfig};
use super::{
    Sim, account_clients, account_readers, binding_clients, chance, clients, credit_clients, panics, without_traffic,
};

/// How long faults are injected.
const FAULTS_DURATION: Duration = Duration::from_secs(8);
/// How long a recovery may take if a member is being replaced. Gossip takes seconds to be sure that the old one is gone.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of events in the report of a failure.
const TAIL_LEN: usize = 120;
/// How many of a thousand worlds have requests and policy sets near the largest legal size.
const LARGE_PERMILLE: u64 = 50;
/// How many of a thousand worlds begin with builds of an older feature level.
const OLD_BUILDS_PERMILLE: u64 = 300;
/// The number of concurrent clients, and of those that use only calendar limits and overrides.
const CLIENTS: u64 = 5;
const PLAN_CLIENTS: u64 = 2;
/// How many of a thousand worlds have clients of accounts.
const ACCOUNTS_PERMILLE: u64 = 500;
/// The number of those that change accounts, and of those that read them. Together they take the place of one of the
/// [`CLIENTS`], which sends as many requests.
const ACCOUNT_CLIENTS: u64 = 3;
const ACCOUNT_READERS: u64 = 2;
/// The number of further ones, whose allowance overflows to credit.
const CREDIT_CLIENTS: u64 = 2;

/// The result of a seed.
#[derive(Clone, Debug)]
pub struct Report {
    pub seed: u64,
    /// Whether requests and policy sets were near the largest legal size.
    pub is_large: bool,
    /// A hash of all events and states.
    pub hash: u64,
    /// The first violated guarantee, if any.
    pub violation: Option<String>,
    pub events: Vec<String>,
    /// How often each event occurred.
    pub totals: Totals,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for event in &self.events[self.events.len().saturating_sub(TAIL_LEN)..] {
            writeln!(f, "{event}")?;
        }
        let violation = self.violation.as_deref().unwrap_or("all guarantees hold");
        write!(f, "seed {}: {violation}", self.seed)
    }
}

/// Runs a seed on this thread, optionally with a deliberate bug.
pub fn run(seed: u64, bug: Option<Bug>) -> Report {
    run_scenario(seed, bug, config, with_random_faults)
}

/// Runs a seed in a world with requests and policy sets near the largest legal size.
pub fn run_large(seed: u64) -> Report {
    run_scenario(seed, None, large_config, with_random_faults)
}

/// Runs a scenario in a world with this configuration, on this thread.
pub fn run_scenario<F: Future<Output = ()>>(
    seed: u64,
    bug: Option<Bug>,
    config: fn() -> WorldConfig,
    scenario: impl FnOnce(Arc<Run>) -> F,
) -> Report {
    bugs::set(bug);
    let mut runtime = SimRuntime::with_seed(seed);
    let history = Arc::new(Mutex::new(runtime.block_on(async { History::begin() })));
    let ledger = Arc::new(Mutex::new(Ledger::default()));
    let counts = Arc::new(Mutex::new(FaultCounts::default()));
    let (network, is_large) = (Mutex::new(NetworkCounts::default()), AtomicBool::new(false));
    let accounts = Mutex::new(AccountCounts::default());
    let panicked = panics::caught(|| {
        std::panic::catch_unwind(AssertUnwindSafe(|| {
            runtime.block_on(async {
                watch(&history, &ledger);
                let config = config();
                is_large.store(config.is_large, Ordering::Relaxed);
                let run = Run::new(config, Arc::clone(&history), Arc::clone(&ledger), Arc::clone(&counts));
                scenario(Arc::clone(&run)).await;
                *network.lock() = run.world.network().counts();
                *accounts.lock() = run.witness().accounts.counts();
                run.world.stop_all();
            });
        }))
    });
    probe::watch(None);
    drop(runtime);
    bugs::set(None);
    let mut history = history.lock();
    let ledger = ledger.lock().counts();
    let (nemesis, network) = (*counts.lock(), *network.lock());
    Report {
        seed,
        is_large: is_large.into_inner(),
        hash: history.hash(),
        violation: violation(history.violation(), panicked),
        events: history.take_events(),
        totals: Totals::of(nemesis, network, ledger, accounts.into_inner()),
    }
}

/// A panic violates a guarantee. It is also reported next to another violation, because it may explain it.
fn violation(broken: Option<&str>, panicked: Option<String>) -> Option<String> {
    match (broken, panicked) {
        (Some(broken), Some(panicked)) => Some(format!("{broken}; {panicked}")),
        (broken, panicked) => broken.map(ToOwned::to_owned).or(panicked),
    }
}

/// Passes every step of every state machine to the ledger.
fn watch(history: &Arc<Mutex<History>>, ledger: &Arc<Mutex<Ledger>>) {
    let (history, ledger) = (Arc::clone(history), Arc::clone(ledger));
    probe::watch(Some(Box::new(move |step, state| {
        let mut history = history.lock();
        let elapsed_ns = u64::try_from(history.elapsed().as_nanos()).unwrap();
        match ledger.lock().observe(step, state, elapsed_ns) {
            Ok(Some(hash)) => history.add_to_hash(&hash.to_le_bytes()),
            Ok(None) => {}
            Err(what) => history.record_violation(format_args!("{what}")),
        }
    })));
}

/// The state that all parts of a run share.
pub struct Run {
    world: Arc<World>,
    ledger: Arc<Mutex<Ledger>>,
    witness: Mutex<Witness>,
    counts: Arc<Mutex<FaultCounts>>,
    /// False once clients must stop sending requests.
    has_clients: Mutex<bool>,
    /// False while a change of the members by the nemesis is in progress.
    may_change_members: Mutex<bool>,
}

/// Permission to lose a disk or to decommission a member. Only one exists at a time.
pub struct MemberChange(());

impl Run {
    fn new(
        config: WorldConfig,
        history: Arc<Mutex<History>>,
        ledger: Arc<Mutex<Ledger>>,
        counts: Arc<Mutex<FaultCounts>>,
    ) -> Arc<Self> {
        let world = World::new(config, history);
        ledger.lock().set_clocks(&world.config().clock_rates, world.config().first_date);
        Arc::new(Self {
            world,
            ledger,
            witness: Mutex::default(),
            counts,
            has_clients: Mutex::new(true),
            may_change_members: Mutex::new(true),
        })
    }

    pub fn world(&self) -> &World {
        &self.world
    }

    /// The world, as a handle to keep.
    pub fn world_handle(&self) -> Arc<World> {
        Arc::clone(&self.world)
    }

    /// What clients know from their responses.
    pub fn witness(&self) -> MutexGuard<'_, Witness> {
        self.witness.lock()
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    /// Runs a check of the witness against the ledger, and records a violation if it fails.
    pub fn verify(&self, check: impl FnOnce(&mut Witness, &Ledger) -> Result<(), String>) {
        let result = check(&mut self.witness(), &self.ledger());
        if let Err(what) = result {
            self.world.history().record_violation(format_args!("{what}"));
        }
    }

    /// Sets how far a host's wall clock is ahead of the true date, in nanoseconds.
    pub fn set_wall_clock(&self, host: usize, error: i64) {
        self.world.history().record(format_args!("the wall clock of {host} is {} ms ahead", error / 1_000_000));
        self.world.wall_clock(host).set_error(error);
        self.ledger().dates_mut().clock_set(
            host,
            error.unsigned_abs() > date::RIGHT_CLOCK_ERROR_MAX,
            self.world.date(),
        );
    }

    /// Records a violation unless every running node has the true date, give or take 2 s, before `timeout` ends.
    pub async fn check_dates(&self, timeout: Duration) {
        let wrong = |world: &World| {
            let is_right = |shown: u64| shown.abs_diff(world.date()) <= 2 * SECOND;
            world.all_running().into_iter().find(|running| !running.date().is_some_and(is_right))
        };
        self.world.eventually(timeout, |world| wrong(world).is_none().then_some(())).await.ok();
        if let Some(running) = wrong(&self.world).filter(|_| self.is_passing()) {
            let (host, shown, now) = (running.incarnation.host, running.date(), self.world.date());
            self.world.history().record_violation(format_args!("node {host} has the date {shown:?} at {now}"));
        }
    }

    /// Updates the counts of injected faults.
    pub fn count(&self, count: impl FnOnce(&mut FaultCounts)) {
        count(&mut self.counts.lock());
    }

    /// Begins a change of the members. Returns `None` if another change is in progress or if not every host is a member
    /// yet, because a majority must never lose its disks or be decommissioned.
    pub fn begin_change(&self) -> Option<MemberChange> {
        let mut may_change_members = self.may_change_members.lock();
        let may = *may_change_members && self.has_all_members() && self.has_all_voters();
        *may_change_members &= !may;
        may.then_some(MemberChange(()))
    }

    /// Waits until every host is a member again, and then allows the next change.
    pub async fn end_change(&self, _: MemberChange) {
        while self.is_passing() && !self.has_all_members() {
            Sim::sleep(Duration::from_millis(20)).await;
        }
        *self.may_change_members.lock() = true;
    }

    /// Whether the members are exactly the nodes on the hosts' disks.
    fn has_all_members(&self) -> bool {
        let node = |host| self.world.disk(host).identity().filter(|identity| !identity.removed).map(|it| it.node);
        let hosts = 0..self.world.config().hosts();
        let ids: Option<BTreeSet<u64>> = hosts.map(node).collect();
        ids.is_some_and(|ids| self.ledger().has_exactly(&ids))
    }

    /// Whether the cluster has its full number of voters. While the successor of a voter is still a learner, only two
    /// voters may be left, and losing one of them would lose the majority.
    fn has_all_voters(&self) -> bool {
        let voters = self.world.leader().map(|leader| leader.status().members.iter().filter(|it| it.voter).count());
        voters == Some(voters_of(self.world.config().hosts()))
    }

    /// Whether the cluster has reached the feature level of this release.
    pub fn is_upgraded(&self) -> bool {
        self.ledger().level() == FEATURE_LEVEL
    }

    pub fn has_member(&self, id: u64) -> bool {
        self.ledger().has_member(id)
    }

    /// Whether no guarantee has been violated yet.
    pub fn is_passing(&self) -> bool {
        self.world.history().violation().is_none()
    }

    pub fn clients_should_run(&self) -> bool {
        *self.has_clients.lock() && self.is_passing()
    }

    /// Bootstraps the cluster, waits for `events` while clients send requests, and then checks the final state.
    pub async fn with_clients(self: &Arc<Self>, events: impl Future<Output = ()>) {
        self.with_clients_of(false, events).await;
    }

    /// The same, optionally with clients of accounts.
    async fn with_clients_of(self: &Arc<Self>, has_accounts: bool, events: impl Future<Output = ()>) {
        self.bootstrap();
        let count = CLIENTS - u64::from(has_accounts);
        let mut clients: Vec<_> = (0..count).map(|_| SimRuntime::spawn(clients::client(Arc::clone(self)))).collect();
        if has_accounts {
            clients.extend((0..ACCOUNT_CLIENTS).map(|_| SimRuntime::spawn(account_clients::client(Arc::clone(self)))));
            clients.extend((0..ACCOUNT_READERS).map(|_| SimRuntime::spawn(account_readers::client(Arc::clone(self)))));
            clients.extend((0..CREDIT_CLIENTS).map(|_| SimRuntime::spawn(credit_clients::client(Arc::clone(self)))));
        }
        clients.extend((0..PLAN_CLIENTS).map(|_| SimRuntime::spawn(clients::plan_client(Arc::clone(self)))));
        events.await;
        *self.has_clients.lock() = false;
        for client in clients {
            client.await.ok();
        }
        self.check_final_state().await;
    }

    /// Starts the bootstrap hosts in random order at random times, and the other hosts once the cluster exists.
    fn bootstrap(&self) {
        let config = self.world.config();
        for host in 0..config.hosts() {
            let (world, bootstraps) = (Arc::clone(&self.world), host < config.bootstrap_hosts);
            Sim::spawn(async move {
                if bootstraps {
                    Sim::sleep(chance::millis(0, 1500)).await;
                } else {
                    world.bootstrapped().await;
                    Sim::sleep(chance::millis(0, 3000)).await;
                }
                world.start(host).await;
            });
        }
    }

    /// Installs the current build on the remaining hosts, one after the other. Then the cluster must reach its feature
    /// level.
    async fn upgrade(&self) {
        for host in 0..self.world.config().hosts() {
            if !self.is_passing() || self.world.is_upgraded(host) {
                continue;
            }
            self.world.history().record(format_args!("upgrade {host}"));
            self.world.crash(host);
            self.world.upgrade(host);
            self.world.start(host).await;
            self.must_decide_in_time(host, Recovery::begin(&self.world)).await;
        }
        let upgraded = self.world.eventually(REPLACEMENT_TIMEOUT, |_| self.is_upgraded().then_some(())).await;
        if upgraded.is_err() && self.is_passing() {
            let level = self.ledger().level();
            self.world.history().record_violation(format_args!("the cluster stays at feature level {level}"));
        }
    }

    /// Repairs all faults. Then every node must decide again, the bootstrap hosts first.
    pub async fn repair(&self) {
        self.world.network().heal();
        self.world.resume_all();
        self.world.history().record(format_args!("all faults are repaired"));
        let config = self.world.config();
        for host in 0..config.hosts() {
            self.world.disk(host).set_full(false);
        }
        for hosts in [0..config.bootstrap_hosts, config.bootstrap_hosts..config.hosts()] {
            for host in hosts.clone() {
                self.world.start(host).await;
            }
            let recovery = Recovery::begin(&self.world);
            for host in hosts {
                self.must_decide_in_time(host, recovery).await;
            }
        }
    }

    /// Records a violation if the node takes too long to decide a request.
    async fn must_decide_in_time(&self, host: usize, mut recovery: Recovery) {
        // A new member first installs a snapshot while the log keeps growing, so its time begins when every host is a
        // member.
        let started = recovery.started;
        while self.is_passing() && !self.decides(host).await {
            let waited = Sim::now() - started;
            if !self.has_all_members() {
                recovery = Recovery::begin(&self.world);
            }
            if waited > REPLACEMENT_TIMEOUT || recovery.is_overdue(&self.world) {
                let status = self.world.running(host).map(|running| running.status());
                let what = format_args!("node {host} decides no request {waited:?} after the repair: {status:?}");
                self.world.history().record_violation(what);
            }
        }
    }

    async fn decides(&self, host: usize) -> bool {
        let Some(running) = self.world.running(host) else {
            Sim::sleep(Duration::from_millis(10)).await;
            return false;
        };
        // A request with 0 hits charges nothing, so the witness need not know of it.
        let request = workload::request(&[Key::any(Kind::Long)], 0);
        let verdict = running.until_crash(running.node.limiter().decide(&request, Duration::from_secs(1))).await;
        Sim::sleep(Duration::from_millis(10)).await;
        matches!(verdict, Some(Ok(_)))
    }

    /// Checks the final state after all clients have stopped. All nodes must reach the same state, and it must agree
    /// with the responses that clients received.
    pub async fn check_final_state(&self) {
        let complete = self.world.eventually(REPLACEMENT_TIMEOUT, |_| self.has_all_members().then_some(())).await;
        if complete.is_err() && self.is_passing() {
            let leader = self.world.leader().map(|leader| leader.status());
            let what =
                format_args!("not every host became a member {REPLACEMENT_TIMEOUT:?} after the repair: {leader:?}");
            self.world.history().record_violation(what);
        }
        let target = self.ledger().len().saturating_sub(1);
        let behind = |world: &World| {
            let behind = |host: &usize| {
                let running = world.running(*host);
                running.is_none_or(|running| running.status().applied.is_none_or(|applied| applied < target))
            };
            (0..world.config().hosts()).find(behind)
        };
        let recovery = Recovery::begin(&self.world);
        while behind(&self.world).is_some() && !recovery.is_overdue(&self.world) {
            Sim::sleep(POLL_INTERVAL).await;
        }
        if behind(&self.world).is_some() && self.is_passing() {
            let host = behind(&self.world);
            let status = host.and_then(|host| self.world.running(host)).map(|running| running.status());
            let what = format_args!("{host:?} never applied entry {target}: {status:?}");
            self.world.history().record_violation(what);
        }
        if self.is_passing() && self.is_upgraded() {
            // Wrong wall clocks are not repaired.
            self.check_dates(RECOVERY_TIMEOUT).await;
        }
        if self.is_passing() {
            self.verify(|witness, ledger| witness.check_final_state(ledger));
        }
        let clusters: BTreeSet<_> =
            self.world.all_running().iter().map(|running| running.node.identity().cluster).collect();
        if clusters.len() != 1 || clusters.contains(&None) {
            self.world.history().record_violation(format_args!("the nodes are in clusters {clusters:?}"));
        }
    }
}

/// The scenario of most seeds: random faults, repairs, an upgrade, and sometimes a stale disk.
async fn with_random_faults(run: Arc<Run>) {
    let events = async {
        Sim::sleep(chance::millis(0, 3000)).await;
        nemesis::inject_faults(&run, FAULTS_DURATION).await;
        run.repair().await;
        run.upgrade().await;
        // Among the faults, few large sets get through.
        if let Some(running) = clients::any_running(&run).filter(|_| run.world.config().is_large) {
            clients::replace_policies(&run, &running).await;
        }
        if chance::happens(400) && run.is_passing() {
            nemesis::restart_on_stale_disk(&run).await;
            run.repair().await;
        }
    };
    let has_accounts = chance::happens(ACCOUNTS_PERMILLE);
    let bindings = SimRuntime::spawn(binding_clients::client(Arc::clone(&run)));
    run.with_clients_of(has_accounts, events).await;
    bindings.await.ok();
    without_traffic::check(&run).await;
    if has_accounts {
        account_readers::read_from_every_node(&run).await;
    }
}

fn config() -> WorldConfig {
    random_config(false)
}

/// The configuration that [`config`] returns for the same seed, but large.
fn large_config() -> WorldConfig {
    random_config(true)
}

/// Usually three nodes; sometimes five, or three and one or two that join later.
fn random_config(is_large: bool) -> WorldConfig {
    let (bootstrap_hosts, later_hosts) = match chance::below(20) {
        0..2 => (5, 0),
        2 => (3, 1),
        3 => (3, 2),
        _ => (3, 0),
    };
    let is_large = chance::happens(LARGE_PERMILLE) || is_large;
    let tuning = Tuning {
        snapshot_every: 30 + chance::below(200),
        keep_behind_snapshot: 5 + chance::below(40),
        // A snapshot has tens of kilobytes, or a few megabytes in a large world. So it usually has many pieces, and
        // sometimes one.
        snapshot_piece_bytes: 1 << (if is_large { 16 } else { 6 } + chance::below(9)),
        ..Tuning::default()
    };
    let first_feature_level =
        if chance::happens(OLD_BUILDS_PERMILLE) { [1, 2, 3, 4, 5][chance::index(5)] } else { FEATURE_LEVEL };
    let slow_disks_permille = if chance::happens(500) { 0 } else { 500 };
    let are_accurate = chance::happens(500);
    // Real clocks drift by a ten-thousandth at most. Guarantees that hold with a drift of a tenth hold for them too.
    let rate = |_| if are_accurate { TRUE_RATE } else { 900 + chance::below(201) };
    let clock_rates = (0..bootstrap_hosts + later_hosts).map(rate).collect();
    let replacing = ReplacementRules { lost_after: Duration::from_secs(1), interval: Duration::from_millis(500) };
    let policies = workload::first_policies(is_large);
    WorldConfig {
        bootstrap_hosts,
        later_hosts,
        clock_rates,
        first_date: MIDNIGHT - nanos(chance::millis(3000, 12_000)),
        policies,
        tuning,
        replacing,
        counters_max: quorate_limits::Settings::COUNTERS_MAX_DEFAULT,
        slow_disks_permille,
        first_feature_level,
        is_large,
    }
}
