//! Starts the operator's parts and runs them until the process stops.
//!
//! The HTTP port is served from the start. The operator waits until its CRDs are installed and it holds the lease. Then
//! the controllers run until SIGTERM or SIGINT; they complete their current work, and the lease is released. An
//! operator that loses its lease stops immediately, in the middle of any work, because the next holder can safely
//! repeat each step.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use kube::api::ListParams;
use kube::{Client, Config};
use quorate_crds::{QuotaPolicy, RateLimitCluster};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::cli::Cli;
use super::deadline::within_deadline;
use super::http::NotReady;
use super::lease::{Election, LeaseNote};
use super::{former_namespaces, http};
use crate::context::Context;
use crate::events::Events;
use crate::heartbeat::Heartbeats;
use crate::limiter::{Limiters, Ports};
use crate::metrics::Metrics;
use crate::write_status::Namespaced;
use crate::{cluster, policy};

/// How long controllers may take to complete their current work.
const STOP_WITHIN: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Creates the client from the inferred configuration.
pub type Connect = fn(Config) -> Result<Client, String>;

/// The operator's [`Connect`]: kube's default client. It fails if the certificates or the address are invalid.
pub fn connect(config: Config) -> Result<Client, String> {
    Client::try_from(config).map_err(|error| error.to_string())
}

/// Runs until a signal arrives. The error says why the operator could not start, or stopped without a signal.
pub async fn run(cli: Cli, connect: Connect) -> Result<(), String> {
    let signal = stop_signal().map_err(|error| format!("cannot listen for signals: {error}"))?;
    let identity = identity();
    let context = context(&cli, connect, &identity).await?;
    let metrics = Arc::clone(&context.metrics);
    let heartbeats = context.heartbeats.clone();
    let (ready, is_ready) = watch::channel(Some("starting".to_owned()));
    let address = SocketAddr::new(cli.bind_host, cli.metrics_port);
    let http = http::serve(address, Arc::clone(&metrics), is_ready, heartbeats.clone())?;
    let namespaces = if context.namespaces.is_empty() { "all".to_owned() } else { context.namespaces.join(",") };
    tracing::info!(version = env!("CARGO_PKG_VERSION"), %http, namespaces, "starting");
    let election = || Election::new(context.client.clone(), &context.own_namespace, &cli.lease_name, identity);
    let mut election = cli.leader_election.then(election);
    tokio::pin!(signal);
    tokio::select! {
        () = &mut signal => return Ok(()),
        () = wait_to_lead(&context, &ready, &mut election) => {}
    }
    metrics.leading.set(1);
    let (stop, stopping) = watch::channel(false);
    let note = election.as_ref().map(|election| Arc::clone(&election.note));
    let mut work: LeaderWork = Box::pin(async move {
        let former = report_former_namespaces(&context, &cli.former_namespaces, note).map(Ok);
        let clusters = cluster::run(context.clone(), stopping.clone()).map(Ok);
        tokio::try_join!(former, clusters, policy::run(context.clone(), stopping.clone())).map(|_| ())
    });
    tokio::select! {
        reason = lead(&mut work, election.as_mut(), &heartbeats) => return Err(reason),
        () = &mut signal => {}
    }
    tracing::info!("stopping");
    stop.send_replace(true);
    finish(work, election.as_mut()).await;
    tracing::info!("stopped");
    Ok(())
}

/// The clients and settings of this process, which Events name `identity`.
///
/// # Errors
/// Why the API server cannot be reached.
pub async fn context(cli: &Cli, connect: Connect, identity: &str) -> Result<Context, String> {
    let (client, own_namespace) = client(connect).await?;
    Ok(Context {
        events: Events::new(client.clone(), identity.to_owned()),
        client,
        limiters: Limiters::new(Ports::default()),
        namespaces: cli.namespaces(),
        own_namespace: cli.lease_namespace.clone().unwrap_or(own_namespace),
        // Kubernetes sets it in every container.
        is_in_pod: std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
        proxy_namespace: cli.gateway_api.then(|| cli.envoy_gateway_namespace.clone()),
        metrics: Arc::new(Metrics::new().map_err(|error| error.to_string())?),
        heartbeats: Heartbeats::default(),
    })
}

/// Reports the namespaces of the previous holder of the lease, or of the settings, that are no longer managed.
async fn report_former_namespaces(context: &Context, former: &[String], note: Option<LeaseNote>) {
    let before = note.as_ref().and_then(|note| note.lock().clone()).unwrap_or_default();
    let next = former_namespaces::report(context, &before, former).await;
    if let Some(note) = note {
        *note.lock() = Some(next);
    }
}

/// All work of the lease's holder. It ends only with an error, or after a request to stop.
type LeaderWork = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// Works until the lease is lost or a loop hangs. The lease is then not released but expires, so that a loop that hangs
/// may still finish its current request before another operator starts.
async fn lead(work: &mut LeaderWork, election: Option<&mut Election>, heartbeats: &Heartbeats) -> String {
    let lost = async {
        match election {
            Some(election) => election.keep().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        why = lost => format!("{why}; stopping immediately"),
        why = heartbeats.until_hanging() => format!("{why}; stopping immediately"),
        ended = work => ended.err().unwrap_or_else(|| "the controllers stopped unexpectedly".to_owned()),
    }
}

/// Lets the controllers complete their work and releases the lease. Then another operator may act.
async fn finish(mut work: LeaderWork, election: Option<&mut Election>) {
    match timeout(STOP_WITHIN, &mut work).await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => tracing::error!("{why}"),
        Err(_) => tracing::warn!("stopped before the current work was complete; the next operator continues it"),
    }
    drop(work);
    if let Some(election) = election {
        election.release().await;
    }
}

async fn wait_to_lead(context: &Context, ready: &watch::Sender<NotReady>, election: &mut Option<Election>) {
    while let Err(why) = check_crds(context).await {
        if ready.borrow().as_ref() != Some(&why) {
            tracing::warn!("not ready: {why}");
            ready.send_replace(Some(why));
        }
        sleep(CHECK_INTERVAL).await;
    }
    // An operator that waits for its lease counts as ready, because it can take over.
    ready.send_replace(None);
    if let Some(election) = election {
        election.acquire().await;
        tracing::info!("acquired the lease");
    }
}

/// Whether the resources can be listed in at least one namespace. The permissions in a deleted one may be gone.
pub async fn check_crds(context: &Context) -> Result<(), String> {
    check_crd::<RateLimitCluster>(context, "RateLimitClusters").await?;
    check_crd::<QuotaPolicy>(context, "QuotaPolicies").await
}

async fn check_crd<K: Namespaced>(context: &Context, name: &str) -> Result<(), String> {
    let mut forbidden = None;
    let mut is_listed = false;
    for api in context.apis::<K>() {
        match api.list(&ListParams::default().limit(1)).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {
                return Err(format!(
                    "{name} are not installed; apply manifests/crds, or set crds.install in the chart"
                ));
            }
            // An object that cannot be parsed also proves that the CRD exists.
            Ok(_) | Err(kube::Error::SerdeError(_)) => is_listed = true,
            Err(kube::Error::Api(status)) if status.is_forbidden() => forbidden = Some(status),
            Err(error) => return Err(format!("cannot list {name}: {error}")),
        }
    }
    match forbidden.filter(|_| !is_listed) {
        Some(status) => Err(format!("cannot list {name}: {status}")),
        None => Ok(()),
    }
}

/// The client, and the namespace of the configuration.
async fn client(connect: Connect) -> Result<(Client, String), String> {
    let advice = "; set KUBECONFIG, or run the operator in a pod with a service account";
    let mut config = Config::infer().await.map_err(|error| format!("{error}{advice}"))?;
    // See `Context::client`.
    config.default_retry = false;
    let namespace = config.default_namespace.clone();
    let client = connect(config).map_err(|error| format!("cannot create a client of the API server: {error}"))?;
    Ok((within_deadline(client), namespace))
}

/// The pod's name and a random suffix, because a pod may have several processes one after another.
fn identity() -> String {
    let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "quorate-operator".to_owned());
    format!("{host}_{:016x}", rand::random::<u64>())
}

/// Completes at the first SIGTERM or SIGINT.
fn stop_signal() -> std::io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use serde_json::Value;

    use super::*;
    use crate::testing::{FakeKubernetes, failure, within};

    const RESOURCES: [&str; 2] = ["ratelimitclusters", "quotapolicies"];

    fn forbid(kubernetes: &FakeKubernetes, namespace: &str) {
        for resource in RESOURCES {
            let list = format!("GET /apis/quorate.dev/v1alpha1/namespaces/{namespace}/{resource}?");
            kubernetes.respond_once(&list, 403, failure(403, "Forbidden"));
        }
    }

    #[tokio::test]
    async fn forbidden_namespace_does_not_delay_the_others() {
        let kubernetes = FakeKubernetes::default();
        let context = Context { namespaces: vec!["gone".to_owned(), "shop".to_owned()], ..kubernetes.context().await };
        forbid(&kubernetes, "gone");
        assert_eq!(check_crds(&context).await, Ok(()));
        forbid(&kubernetes, "shop");
        forbid(&kubernetes, "gone");
        let why = check_crds(&context).await.unwrap_err();
        assert!(why.contains("cannot list RateLimitClusters: Forbidden"), "{why}");
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_controller_loses_its_lease_to_another_operator() {
        let kubernetes = FakeKubernetes::default();
        let mut first = Election::new(kubernetes.client(), "shop", "operator", "first".to_owned());
        within("the lease", first.acquire()).await;
        let heartbeats = Heartbeats::default();
        let heartbeat = heartbeats.start("the controller");
        let mut work: LeaderWork = Box::pin(async move {
            for _ in 0..100 {
                heartbeat.while_waiting(sleep(Duration::from_mins(1))).await;
            }
            // This loop hangs on purpose. Its heartbeat exists as long as the future.
            std::future::pending().await
        });
        let mut second = Election::new(kubernetes.client(), "shop", "operator", "second".to_owned());
        tokio::select! {
            () = second.acquire() => panic!("the first operator leads while it works"),
            reason = lead(&mut work, Some(&mut first), &heartbeats) => {
                assert!(reason.contains("hangs"), "{reason}");
            }
        }
        within("the other operator to acquire the lease", second.acquire()).await;
    }

    #[tokio::test(start_paused = true)]
    async fn lease_is_released_only_after_unfinished_work_was_dropped() {
        struct Working(FakeKubernetes, Arc<Mutex<Value>>);
        impl Drop for Working {
            fn drop(&mut self) {
                *self.1.lock() = holder(&self.0);
            }
        }
        fn holder(kubernetes: &FakeKubernetes) -> Value {
            let lease = kubernetes.get("/apis/coordination.k8s.io/v1/namespaces/shop/leases/operator").unwrap();
            lease["spec"]["holderIdentity"].clone()
        }
        let kubernetes = FakeKubernetes::default();
        let mut election = Election::new(kubernetes.client(), "shop", "operator", "me".to_owned());
        within("the lease", election.acquire()).await;
        let holder_at_the_end = Arc::new(Mutex::new(Value::Null));
        let working = Working(kubernetes.clone(), Arc::clone(&holder_at_the_end));
        let work: LeaderWork = Box::pin(async move {
            let _working = working;
            std::future::pending().await
        });
        within("the operator to stop", finish(work, Some(&mut election))).await;
        assert_eq!((holder_at_the_end.lock().as_str(), holder(&kubernetes)), (Some("me"), "".into()));
    }
}
