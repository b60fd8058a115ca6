//! `ratelimiter` without a command: runs a node.
//!
//! It reads the settings and the policies, binds the ports, starts the node and opens its APIs. Then it runs until it
//! receives a signal or the node fails. Invalid settings are reported before the disk is touched.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;

use quorate_api::SET_BYTES_MAX;
use quorate_node_network::security::ConnectionLimiter;
use quorate_node_platform::Tokio;
use quorate_node_platform::os::os;
use quorate_node_replica::node::{End, Node, on_tokio};
use quorate_node_replica::peers::travel_time;
use quorate_node_server::connections::{Bounds, Routes};
use quorate_node_server::ext_proc::ExternalProcessor;
use quorate_node_server::http::{CHECK_BODY_BYTES_MAX, HttpState, Shortcut};
use quorate_node_server::metrics::Metrics;
use quorate_node_server::open_files::ConnectionBudget;
use quorate_node_server::{Listener, resp, rls};
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

use super::ports::Ports;
use super::{Failure, texts};
use crate::config::{Host, ServeArgs, Settings};
use crate::telemetry;
use crate::traces::Traces;

pub(super) mod admin_socket;
mod client_threads;
mod cluster_log;
mod drain;
mod former_data;
mod panics;
mod policy_files;
mod saved_addresses;
mod security;
mod servers;
mod signals;
mod start;

use client_threads::ClientThreads;
use panics::Panics;
use policy_files::Reloads;
use security::Security;
use servers::Servers;
use signals::{SignalAction, Signals};
use start::RunningNode;

pub(super) async fn run(args: &ServeArgs) -> Result<(), Failure> {
    let no_signals = |error| failure!("cannot listen for signals: {error}");
    // Reading the policies can take seconds. A reload waits for that, while the other signals still end the process.
    let hang_up = signal(SignalKind::hangup()).map_err(no_signals)?;
    // Private keys are in memory. If the limit cannot be set, there is no better answer than to continue.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    let settings = Settings::read(args, &Host::find()).map_err(|errors| Failure::Invalid(texts(&errors)))?;
    telemetry::start(&settings.log).map_err(Failure::Failed)?;
    // Reported now, so that the person who starts the node sees invalid files immediately.
    let policies = settings.policies.as_deref().map_or(Ok(None), policy_files::check);
    let policies = policies.map_err(|errors| Failure::Invalid(texts(&errors)))?;
    let mut signals = Signals::listen(hang_up, settings.stop_with_stdin).map_err(no_signals)?;
    let ports = Ports::bind(&settings.listen).await.map_err(Failure::of)?;
    tracing::info!(
        node = settings.node_name,
        version = env!("CARGO_PKG_VERSION"),
        server = %settings.listen.server,
        admin = %settings.listen.admin,
        raft = %settings.listen.raft,
        discovery = %settings.listen.discovery,
        grpc = %settings.listen.grpc,
        health = %settings.listen.health,
        resp = settings.listen.resp.map(tracing::field::display),
        data_dir = %settings.data_dir.display(),
        "starting"
    );
    let Ports { server, admin, raft, grpc, health, resp, discovery } = ports;
    let traces = Traces::start(&settings.traces, &settings.node_name);
    let panics = Panics::watch();
    let metrics = Arc::new(Metrics::new().map_err(Failure::of)?);
    let security =
        Security::load(&settings.security, &metrics).map_err(|error| Failure::Invalid(vec![error.to_string()]))?;
    let threads =
        ClientThreads::start(settings.client_threads).map_err(|error| failure!("cannot start threads: {error}"))?;
    metrics.client_threads.set(threads.handle.metrics().num_workers().try_into().unwrap_or(i64::MAX));
    let budget = ConnectionBudget::reserve(settings.connections_max);
    let running = RunningNode::start(&settings, &security, raft, budget.peers, discovery).await?;
    let node = &running.node;
    if let Some(policies) = policies {
        policy_files::await_in_force(node, policies);
    }
    let reloads = settings.policies.as_deref().map(|path| Reloads {
        node,
        path,
        is_watched: settings.policies_watch,
        status: metrics.policy_reload(),
        requested: Notify::new(),
    });
    let on_client_threads = threads.handle.enter();
    let ports = ClientPorts { server, admin, grpc, health, resp };
    let servers = start_servers(&settings, node, metrics, security, ports, budget)?;
    drop(on_client_threads);
    let ended = serve_until_ended(node, &servers, reloads, &mut signals, &panics).await;
    let result = end(&settings, running, servers, signals, ended).await;
    if let Some(traces) = traces {
        traces.stop().await;
    }
    result
}

/// The sockets that are not for other nodes.
struct ClientPorts {
    server: TcpListener,
    admin: TcpListener,
    grpc: TcpListener,
    health: TcpListener,
    resp: Option<TcpListener>,
}

fn start_servers(
    settings: &Settings,
    node: &Arc<Node<Tokio>>,
    metrics: Arc<Metrics>,
    security: Security,
    ports: ClientPorts,
    budget: ConnectionBudget,
) -> Result<Servers, Failure> {
    let loaded_keys = security.loaded_keys();
    let Security { server: server_tls, admin: admin_tls, clients, administrators, .. } = security;
    let data_bounds = Bounds::of(budget.data, CHECK_BODY_BYTES_MAX);
    let grpc_bounds = Bounds::grpc().lowered_to(budget.grpc);
    let [admin_bounds, health_bounds] = [admin_bounds(), Bounds::health()].map(|it| it.lowered_to(budget.internal));
    let client_connections = ConnectionLimiter::new(budget.clients, usize::MAX);
    let [data_connections, grpc_connections] =
        [data_bounds, grpc_bounds].map(|it| client_connections.part(it.connections_max, it.address_connections_max));
    let mut servers = Vec::new();
    if let Some(port) = ports.resp {
        let service = resp::RespService::new(node, &metrics, &clients).map_err(Failure::of)?;
        servers.push(service.start(Listener::Tcp(port, server_tls.clone()), Arc::clone(&data_connections)));
    }
    let rate_limits = Some(rls::RateLimits::new(node, &metrics, &clients));
    let processor = ExternalProcessor::new(node, &metrics, &clients, settings.processor).map_err(Failure::of)?;
    let standard = rls::routes(node, &clients).map_err(Failure::of)?;
    let grpc = Routes { rate_limits, processor: Some(Arc::clone(&processor)), ..standard.into() };
    let failed_handshakes = Some(metrics.refused_clients.with_label_values(&["handshake"]));
    let counted = |routes| Routes { failed_handshakes: failed_handshakes.clone(), ..routes };
    let http_state = HttpState::new(Arc::clone(node), metrics, settings.http_state.clone(), loaded_keys);
    let data =
        counted(Routes { shortcut: Shortcut::new(&http_state, &clients), ..http_state.data_routes(&clients).into() });
    servers.extend([
        data.start_with_limiter(Listener::Tcp(ports.server, server_tls.clone()), data_bounds, data_connections),
        counted(http_state.admin_routes(&administrators).into())
            .start(Listener::Tcp(ports.admin, admin_tls), admin_bounds),
        Routes::from(http_state.health_routes()).start(Listener::Tcp(ports.health, None), health_bounds),
    ]);
    let grpc = counted(grpc).start_with_limiter(Listener::Tcp(ports.grpc, server_tls), grpc_bounds, grpc_connections);
    match admin_socket::bind(&settings.data_dir) {
        Ok(socket) => {
            servers.push(
                Routes::from(http_state.socket_routes(&administrators)).start(Listener::Unix(socket), admin_bounds),
            );
        }
        // It is only a second way to the admin API.
        Err(error) => tracing::warn!("the admin API is not available through a Unix socket: {error}"),
    }
    Ok(Servers { grpc, processor, others: servers })
}

/// The largest policy set may arrive over a slow link.
fn admin_bounds() -> Bounds {
    let bounds = Bounds::internal(SET_BYTES_MAX);
    Bounds { body: bounds.body + travel_time(SET_BYTES_MAX), ..bounds }
}

/// Serves until a signal asks the node to stop.
///
/// # Errors
/// Why the node cannot continue.
async fn serve_until_ended(
    node: &Arc<Node<Tokio>>,
    servers: &Servers,
    reloads: Option<Reloads<'_>>,
    signals: &mut Signals,
    panics: &Panics,
) -> Result<SignalAction, End> {
    let mut reloading = std::pin::pin!(async {
        match &reloads {
            Some(reloads) => reloads.run().await,
            None => std::future::pending().await,
        }
    });
    let mut stays = true;
    let mut cluster_log = std::pin::pin!(cluster_log::follow(node));
    loop {
        let action = tokio::select! {
            biased;
            end = on_tokio::ended(node) => return Err(end),
            reason = panics.happened() => return Err(End::Failed(reason)),
            action = signals.next() => action,
            never = &mut reloading => match never {},
            never = &mut cluster_log => match never {},
            () = node.leaving(), if stays => {
                tracing::info!("this node is leaving its cluster; asking its clients to connect to other nodes");
                servers.leave();
                stays = false;
                continue;
            }
        };
        match (action, &reloads) {
            (SignalAction::Reload, Some(reloads)) => reloads.requested.notify_one(),
            (SignalAction::Reload, None) => tracing::info!("nothing to reload: POLICIES is not set"),
            (stop, _) => return Ok(stop),
        }
    }
}

async fn end(
    settings: &Settings,
    running: RunningNode,
    servers: Servers,
    mut signals: Signals,
    ended: Result<SignalAction, End>,
) -> Result<(), Failure> {
    let action = match ended {
        Ok(action) => action,
        Err(end) => {
            match &end {
                End::Failed(reason) => tracing::error!("the node stops: {reason}"),
                End::Removed => {
                    tracing::warn!(
                        "this node was removed from its cluster while it was down; restarting as a new node"
                    );
                }
            }
            servers.cut().await;
            running.stop().await;
            return Err(match end {
                End::Failed(reason) => Failure::Failed(reason),
                End::Removed => restart(),
            });
        }
    };
    let delay = (action == SignalAction::Drain).then_some(settings.drain_delay);
    drain::run(&running.node, servers, &mut signals, delay).await;
    running.stop().await;
    tracing::info!("stopped");
    Ok(())
}

/// Replaces this process with a new run of the same program. The sockets, locks and threads of the old run are gone, as
/// after any restart. Returns only if that fails.
fn restart() -> Failure {
    quorate_logging::flush();
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    let error = match os().own_program() {
        Ok(program) => Command::new(program).arg0(name).args(arguments).exec(),
        Err(error) => error,
    };
    failure!("the node could not restart itself: {error}; start it again")
}
