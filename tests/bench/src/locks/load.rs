//! Clients that acquire and release locks as fast as they can.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::task::JoinSet;

use super::etcd::EtcdSession;
use super::http::HttpOwner;
use crate::process::Process;
use quorate_harness::cluster::pause;
use quorate_harness::grpc::GrpcConnection;
use quorate_harness::lock_client::FencedServer;

/// How long the clients run before the measurement.
const WARM_UP: Duration = Duration::from_secs(1);

/// The provider of the locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockService {
    Quorate,
    Etcd,
}

/// The load to generate.
#[derive(Clone, Debug)]
pub struct LockLoad {
    pub service: LockService,
    /// The nodes. The clients are spread over them, and the first client uses the first node.
    pub targets: Vec<SocketAddr>,
    /// The processes of all nodes.
    pub processes: Vec<Process>,
    pub clients: usize,
    /// Whether all clients want the same lock. Otherwise each has its own.
    pub is_contended: bool,
    pub span: Duration,
}

/// The result of one measurement. A pair is an acquisition and a release.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pairs {
    /// Pairs per second.
    pub rate: f64,
    /// Processor time of all nodes, in seconds per million pairs.
    pub cpu: f64,
    /// The same for the clients, which are this process.
    pub load_cpu: f64,
}

enum LockSession {
    Quorate(HttpOwner),
    Etcd(EtcdSession),
}

impl LockSession {
    async fn acquire(&mut self, lock: &str) -> Result<u64, String> {
        match self {
            Self::Quorate(owner) => owner.acquire(lock).await,
            Self::Etcd(session) => session.acquire(lock).await,
        }
    }

    async fn release(&mut self, lock: &str, token: u64) -> Result<(), String> {
        match self {
            Self::Quorate(owner) => owner.release(lock, token).await,
            Self::Etcd(session) => session.release().await,
        }
    }
}

/// What all clients of one measurement share.
#[derive(Default)]
struct Progress {
    pairs: AtomicU64,
    is_ending: AtomicBool,
    /// Fails if two clients hold the contended lock at the same time.
    protected: FencedServer,
}

impl LockLoad {
    /// Runs all clients on one thread. Fails unless each gets and releases its locks.
    pub async fn run(self) -> Result<Pairs, String> {
        let run = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(|error| error.to_string())?.block_on(self.measure())
        };
        tokio::task::spawn_blocking(run).await.map_err(|error| error.to_string())?
    }

    async fn measure(self) -> Result<Pairs, String> {
        let (progress, mut clients) = (Arc::new(Progress::default()), JoinSet::new());
        for (client, session) in self.sessions().await?.into_iter().enumerate() {
            let lock = if self.is_contended { "contended".to_owned() } else { format!("lock-{client}") };
            clients.spawn(take_turns(session, lock, self.is_contended, Arc::clone(&progress)));
        }
        pause(WARM_UP).await;
        let (started, before) = (Instant::now(), self.usage(&progress)?);
        pause(self.span).await;
        let (span, after) = (started.elapsed(), self.usage(&progress)?);
        progress.is_ending.store(true, Ordering::Relaxed);
        while let Some(client) = clients.join_next().await {
            client.map_err(|error| error.to_string())??;
        }
        if after.0 == before.0 {
            return Err(format!("no client of {:?} acquired and released a lock within {span:?}", self.service));
        }
        let pairs = (after.0 - before.0) as f64;
        let per_million = |after: Duration, before| after.saturating_sub(before).as_secs_f64() / pairs * 1e6;
        Ok(Pairs {
            rate: pairs / span.as_secs_f64(),
            cpu: per_million(after.1, before.1),
            load_cpu: per_million(after.2, before.2),
        })
    }

    async fn sessions(&self) -> Result<Vec<LockSession>, String> {
        let target = |client| client % self.targets.len();
        match self.service {
            LockService::Quorate => {
                let open = |client| HttpOwner::open(self.targets[target(client)], format!("owner-{client}"));
                let owners = try_join_all((0..self.clients).map(open)).await?;
                Ok(owners.into_iter().map(LockSession::Quorate).collect())
            }
            LockService::Etcd => {
                let connections = try_join_all(self.targets.iter().map(|target| GrpcConnection::open(*target))).await?;
                let open = |client| EtcdSession::open(connections[target(client)].clone());
                let sessions = try_join_all((0..self.clients).map(open)).await?;
                Ok(sessions.into_iter().map(LockSession::Etcd).collect())
            }
        }
    }

    /// The number of pairs so far, and the processor time of the nodes and of the clients.
    fn usage(&self, progress: &Progress) -> Result<(u64, Duration, Duration), String> {
        let nodes = self.processes.iter().map(|process| process.cpu()).sum::<Result<_, _>>()?;
        Ok((progress.pairs.load(Ordering::Relaxed), nodes, Process(std::process::id()).cpu()?))
    }
}

/// Acquires and releases a lock until the measurement ends.
async fn take_turns(
    mut session: LockSession,
    lock: String,
    is_contended: bool,
    progress: Arc<Progress>,
) -> Result<(), String> {
    while !progress.is_ending.load(Ordering::Relaxed) {
        let token = session.acquire(&lock).await?;
        if is_contended {
            progress.protected.begin(token);
            // Lets any other client go on that has got the lock too.
            tokio::task::yield_now().await;
            progress.protected.end(token);
        }
        session.release(&lock, token).await?;
        progress.pairs.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
