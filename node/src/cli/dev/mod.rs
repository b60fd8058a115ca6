//! `ratelimiter dev`: a cluster of local processes, to try things out.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::{join_all, select_all};
use quorate_api::bindings::{BindingList, BindingView};
use quorate_api::http::{Owner, PolicyList};
use quorate_api::read_policies;
use tokio::signal::unix::{SignalKind, signal};

use super::admin_client::{Server, read};
use super::certs::{self, CertsArgs};
use super::ports::Ports;
use super::{Failure, texts};
use crate::config::loopback;

mod banner;
mod child;
mod plan;

use banner::banner;
use child::ChildNode;
use plan::{LocalNode, SERVER_PORT, is_free, members, nodes_with_data};

/// The maximum number of nodes: with more, the ports of two nodes would be equal.
const NODES_MAX: u8 = 9;
/// The subfolder for certificates and keys.
const CERTS: &str = "certs";
const READY_PAUSE: Duration = Duration::from_millis(100);
/// How long to wait for the policies of the files before reporting that the cluster is ready without them.
const POLICIES_GRACE: Duration = Duration::from_secs(5);

#[derive(clap::Args, Clone, Debug)]
pub struct DevArgs {
    /// The number of nodes, 1 to 9
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES_MAX)))]
    pub nodes: u8,
    /// The HTTP port of the first node; each further node adds one. Their other ports are up to 600 higher
    #[arg(long, default_value_t = SERVER_PORT, value_parser = clap::value_parser!(u16).range(1..=64_900))]
    pub port: u16,
    /// Serve the Redis protocol: the port of the first node; each further node adds one. Redis uses 6379
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_500))]
    pub redis_port: Option<u16>,
    /// The folder for the nodes' data, with a subfolder for each
    #[arg(long, value_name = "DIR", default_value = "./data")]
    pub data: PathBuf,
    /// QuotaPolicy, QuotaOverride and QuotaBinding YAML for the cluster: a file, or a folder of them. They are reloaded
    /// when they change
    #[arg(long, value_name = "PATH")]
    pub policies: Option<PathBuf>,
    /// Encrypt all connections, with certificates in a subfolder of the data
    #[arg(long)]
    pub secure: bool,
    /// The log filter of the nodes
    #[arg(long, value_name = "FILTER", default_value = "warn")]
    pub log: String,
}

pub(super) async fn run(args: &DevArgs) -> Result<(), Failure> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::of)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::of)?;
    let policies = match &args.policies {
        Some(path) => {
            read_policies(&[path], false).map_err(|error| Failure::Invalid(texts(&error.into_errors())))?.policies
        }
        None => Vec::new(),
    };
    let data = std::path::absolute(&args.data).map_err(Failure::of)?;
    check_data(&data, args.nodes)?;
    if args.secure {
        certs::create(&CertsArgs::local(data.join(CERTS))).map_err(Failure::of)?;
    }
    let members = members(args, loopback(), is_free);
    check_redis_ports(&members)?;
    check_ports(&members).await?;
    let program = std::env::current_exe().map_err(Failure::of)?;
    let mut running = Vec::with_capacity(members.len());
    for member in &members {
        match ChildNode::start(&program, member) {
            Ok(node) => running.push(node),
            Err(error) => {
                join_all(running.into_iter().map(ChildNode::end)).await;
                return Err(failure!("cannot start {}: {error}", member.name));
            }
        }
    }
    let mut ended = select_all(running.iter_mut().map(|node| Box::pin(node.keep())));
    let mut is_announced = false;
    let result = loop {
        tokio::select! {
            biased;
            _ = interrupt.recv() => break Ok(()),
            _ = terminate.recv() => break Ok(()),
            (how, ..) = &mut ended => break Err(failure!("{how}; stopping the others")),
            () = announce(&members, policies.len(), &data, args.secure), if !is_announced => is_announced = true,
        }
    };
    drop(ended);
    join_all(running.into_iter().map(ChildNode::end)).await;
    result
}

/// Refuses to run only some of the nodes of an earlier run. They may be too few for a majority.
fn check_data(data: &Path, nodes: u8) -> Result<(), Failure> {
    let found = nodes_with_data(data);
    if found <= nodes {
        return Ok(());
    }
    let text = format!("{} contains the data of {found} nodes; use --nodes {found} or another --data", data.display());
    Err(Failure::Invalid(vec![text]))
}

/// Refuses a `--redis-port` that gives a node a port which the cluster uses for something else.
fn check_redis_ports(members: &[LocalNode]) -> Result<(), Failure> {
    let others = members
        .iter()
        .flat_map(|it| [it.listen.server, it.listen.admin, it.listen.raft, it.listen.grpc, it.listen.health]);
    let mut taken = others.filter(|other| members.iter().any(|member| member.listen.resp == Some(*other)));
    let Some(address) = taken.next() else { return Ok(()) };
    let text =
        format!("--redis-port: the nodes need port {} for something else; use another, such as 6379", address.port());
    Err(Failure::Invalid(vec![text]))
}

/// Checks that the ports of all nodes are free. Otherwise each node would report its own, with settings that this
/// command ignores.
async fn check_ports(members: &[LocalNode]) -> Result<(), Failure> {
    for member in members {
        // The ports are free again once this is dropped. The nodes report any other error.
        let Err(error) = Ports::bind(&member.listen).await else { continue };
        if let Some(port) = error.port_in_use() {
            if error.is_of_redis_protocol() {
                let text = format!("{port} is in use: Redis may be running; choose another port with --redis-port");
                return Err(Failure::Failed(text));
            }
            return Err(failure!(
                "{port} is in use: another `ratelimiter dev` may be running; stop it first, or choose other ports \
                 with --port"
            ));
        }
    }
    Ok(())
}

async fn announce(members: &[LocalNode], policies: usize, data: &Path, is_secure: bool) {
    all_ready(members, policies).await;
    let list = policies_of(&members[0]).await.map_or_else(Vec::new, |list| list.policies);
    let bindings = bindings_of(&members[0]).await.unwrap_or_default();
    println!("{}", banner(members, &list, &bindings, data, is_secure));
}

/// Waits until all nodes are ready, and for a limited time until the policies of the files are in force. They never are
/// if another owner has one of them, which the nodes log.
async fn all_ready(members: &[LocalNode], policies: usize) {
    for member in members {
        let health = Server::at(member.listen.health);
        while !health.get("/ready").await.is_ok_and(|(status, _)| status == StatusCode::OK) {
            tokio::time::sleep(READY_PAUSE).await;
        }
    }
    let of_files = |list: PolicyList| list.policies.iter().filter(|view| view.owner == Owner::Files).count();
    let in_force = async {
        for member in members {
            while policies_of(member).await.is_none_or(|list| of_files(list) < policies) {
                tokio::time::sleep(READY_PAUSE).await;
            }
        }
    };
    let _ = tokio::time::timeout(POLICIES_GRACE, in_force).await;
}

async fn policies_of(member: &LocalNode) -> Option<PolicyList> {
    // It needs no certificate.
    let server = Server::of_data_dir(&member.data_dir);
    read(&server, server.get("/v1/policies").await.ok()?).ok()
}

async fn bindings_of(member: &LocalNode) -> Option<Vec<BindingView>> {
    let server = Server::of_data_dir(&member.data_dir);
    read::<BindingList>(&server, server.get("/v1/bindings").await.ok()?).ok().map(|list| list.bindings)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::config::Listen;

    pub(super) fn args(nodes: u8) -> DevArgs {
        DevArgs {
            nodes,
            port: SERVER_PORT,
            redis_port: None,
            data: "./data".into(),
            policies: None,
            secure: false,
            log: "warn".to_owned(),
        }
    }

    #[tokio::test]
    async fn port_in_use_is_reported_once_with_the_likely_cause() {
        let free = SocketAddr::new(loopback(), 0);
        let listen =
            Listen { server: free, admin: free, raft: free, discovery: free, grpc: free, health: free, resp: None };
        let member = LocalNode { name: "node-1".to_owned(), data_dir: PathBuf::new(), listen, settings: Vec::new() };
        let mut members = [member.clone(), member];
        check_ports(&members).await.unwrap();
        let taken = tokio::net::TcpListener::bind((loopback(), 0)).await.unwrap();
        members[1].listen.health = taken.local_addr().unwrap();
        let Err(Failure::Failed(error)) = check_ports(&members).await else { panic!("the port is in use") };
        let port = taken.local_addr().unwrap().port();
        assert!(error.starts_with(&format!("TCP port {port} of ")), "{error}");
        assert!(
            error.contains("another `ratelimiter dev` may be running") && !error.contains("HEALTH_PORT"),
            "{error}"
        );
    }

    #[test]
    fn redis_ports_that_overlap_other_ports_are_refused() {
        let check =
            |port| check_redis_ports(&members(&DevArgs { redis_port: Some(port), ..args(3) }, loopback(), |_| true));
        assert_eq!((check(6379), check(20098)), (Ok(()), Ok(())));
        let expected = "--redis-port: the nodes need port 20101 for something else; use another, such as 6379";
        assert_eq!(check(20099), Err(Failure::Invalid(vec![expected.to_owned()])));
    }

    #[test]
    fn fewer_nodes_than_the_data_folder_contains_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["node-1", "node-2", "node-3"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
            // Damaged data is data too.
            std::fs::write(folder.path().join(name).join("node.json"), "{").unwrap();
        }
        assert_eq!((check_data(folder.path(), 3), check_data(folder.path(), 4)), (Ok(()), Ok(())));
        let expected =
            format!("{} contains the data of 3 nodes; use --nodes 3 or another --data", folder.path().display());
        assert_eq!(check_data(folder.path(), 1), Err(Failure::Invalid(vec![expected])));
    }
}
