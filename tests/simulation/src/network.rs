//! A simulated network that delays, loses, repeats and cuts. It distinguishes the incarnations of a host.
//!
//! Hosts are numbered from 0. Host `i` has the address `10.0.m.(i+1)`, where `m` is the number of its address changes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use quorate_node_network::gossip::{Contacts, Datagrams};
use quorate_node_network::transport::{Lane, Service, Transport};
use quorate_node_platform::{Platform as _, wait_until};
use quorate_node_replica::peers::raft::AppendAnswer;
use quorate_node_replica::peers::{Envelope, Kind, decode, decode_answer};
use tokio::sync::{Notify, oneshot};

use super::host::{Host, outside_hosts};
use super::{Sim, chance};

/// How many of a thousand frames are delivered twice.
const REPEATED_PERMILLE: u64 = 20;
/// How many of a thousand frames to a paused host are lost. The others wait until it continues.
const LOST_TO_PAUSED_PERMILLE: u64 = 200;
/// After this time a connection that is not opened fails.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// After this time TCP's keepalive finds that a connection was closed, if the notice was lost.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(7);

/// One run of a host, from its start to its crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incarnation {
    pub host: usize,
    /// A number that is unique among all starts of all hosts.
    pub number: u64,
}

/// What happened on the network, for the totals of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkCounts {
    pub frames: u64,
    /// The number of requests and responses that were lost, cut off, or sent to a host that was down.
    pub lost: u64,
    /// The number of frames delivered twice.
    pub repeated: u64,
    /// The number of parts forwarded to a leader.
    pub forwarded: u64,
    /// The number of appends that conflicted with a follower's log.
    pub conflicts: u64,
    /// The number of further ones that did so while another was on its way, which they may have overtaken.
    pub overtaking: u64,
}

#[derive(Default)]
pub struct Network {
    state: Mutex<NetworkState>,
    /// Notified when connections may have ended.
    closed: Notify,
    /// Notified when responses no longer wait.
    released: Notify,
}

#[derive(Default)]
struct NetworkState {
    hosts: BTreeMap<usize, NetworkHost>,
    /// The number of address changes of each host.
    address_changes: BTreeMap<usize, u8>,
    incarnations: u64,
    cut: BTreeSet<(usize, usize)>,
    /// The error with which the idle connections of a link fail.
    rejected: BTreeMap<(usize, usize), io::ErrorKind>,
    /// The longest extra delay of each link.
    slow: BTreeMap<(usize, usize), Duration>,
    /// The links whose responses wait.
    held: BTreeSet<(usize, usize)>,
    loss_permille: u64,
    keeps_frames_to_paused: bool,
    /// A host whose forwarded parts are recorded, and these parts.
    recorded: Option<(usize, Vec<(Destination, Bytes)>)>,
    /// The number of frames on their way through the log's lane of each link.
    on_log_lane: BTreeMap<(usize, usize), u32>,
    counts: NetworkCounts,
}

impl NetworkState {
    /// Whether a host still has the address to which something was sent.
    fn is_current(&self, destination: Destination) -> bool {
        self.address_changes.get(&destination.host).copied().unwrap_or(0) == destination.address_changes
    }
}

struct NetworkHost {
    incarnation: Incarnation,
    process: Arc<Host>,
    service: Option<Arc<dyn Service>>,
    inbox: Arc<Inbox>,
}

#[derive(Default)]
struct Inbox {
    packets: Mutex<VecDeque<(SocketAddr, Bytes)>>,
    filled: Notify,
}

const GOSSIP_PORT: u16 = 50011;

fn ip(host: usize, address_changes: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, address_changes, u8::try_from(host + 1).unwrap())
}

/// The host that has or had this address, and the number of its address changes at that time.
fn destination(address: SocketAddr) -> Option<Destination> {
    match address.ip() {
        IpAddr::V4(ip) => {
            Some(Destination { host: usize::from(ip.octets()[3]).checked_sub(1)?, address_changes: ip.octets()[2] })
        }
        IpAddr::V6(_) => None,
    }
}

/// The destination of a frame or packet.
#[derive(Clone, Copy)]
struct Destination {
    host: usize,
    address_changes: u8,
}

impl Network {
    fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.state.lock()
    }

    fn ip(&self, host: usize) -> Ipv4Addr {
        ip(host, self.state().address_changes.get(&host).copied().unwrap_or(0))
    }

    /// The current gossip address of a host.
    pub fn gossip_address(&self, host: usize) -> SocketAddr {
        (self.ip(host), GOSSIP_PORT).into()
    }

    /// The current address of a host for connections between nodes.
    pub fn raft_address(&self, host: usize) -> String {
        format!("{}:50001", self.ip(host))
    }

    /// Gives a host that is down a new address. Nothing listens on the old one any more.
    pub fn relocate(&self, host: usize) {
        *self.state().address_changes.entry(host).or_default() += 1;
    }

    /// Starts a new incarnation of a host. It is not reachable until it [listens](Self::listen).
    pub fn start(&self, host: usize, process: Arc<Host>) -> Incarnation {
        let mut state = self.state();
        state.incarnations += 1;
        let incarnation = Incarnation { host, number: state.incarnations };
        state.hosts.insert(host, NetworkHost { incarnation, process, service: None, inbox: Arc::default() });
        incarnation
    }

    /// Lets the host receive frames.
    pub fn listen(&self, incarnation: Incarnation, service: Arc<dyn Service>) {
        let mut state = self.state();
        let host = state.hosts.get_mut(&incarnation.host).filter(|host| host.incarnation == incarnation);
        if let Some(host) = host {
            host.service = Some(service);
        }
    }

    /// Removes the host from the network. Whatever its old tasks still send has no effect.
    pub fn crash(&self, incarnation: Incarnation) {
        let mut state = self.state();
        if state.hosts.get(&incarnation.host).is_some_and(|host| host.incarnation == incarnation) {
            state.hosts.remove(&incarnation.host);
        }
        self.closed.notify_waiters();
    }

    /// Whether this incarnation still runs.
    pub fn is_alive(&self, incarnation: Incarnation) -> bool {
        self.state().hosts.get(&incarnation.host).is_some_and(|host| host.incarnation == incarnation)
    }

    /// Cuts a link in one direction. Requests that are on their way through it are lost too.
    pub fn cut(&self, from: usize, to: usize) {
        self.state().cut.insert((from, to));
    }

    /// Repairs a link that was [cut](Self::cut).
    pub fn reconnect(&self, from: usize, to: usize) {
        self.state().cut.remove(&(from, to));
    }

    /// Makes the connections with which one host watches another fail with this error, as a firewall could. Frames
    /// still pass, so a leader that seems to be gone continues to work.
    pub fn reject(&self, from: usize, to: usize, error: io::ErrorKind) {
        self.state().rejected.insert((from, to), error);
        self.closed.notify_waiters();
    }

    /// Ends all rejections of connections to this host.
    pub fn accept_all(&self, to: usize) {
        self.state().rejected.retain(|link, _| link.1 != to);
    }

    /// Delays everything on a link by up to `extra`.
    pub fn slow_down(&self, from: usize, to: usize, extra: Duration) {
        self.state().slow.insert((from, to), extra);
    }

    /// Lets the responses on a link wait. They arrive when they are released, even if the link has been cut since.
    pub fn hold_responses(&self, from: usize, to: usize) {
        self.state().held.insert((from, to));
    }

    pub fn release_responses(&self, from: usize, to: usize) {
        self.state().held.remove(&(from, to));
        self.released.notify_waiters();
    }

    /// Loses `permille` of a thousand frames on every link.
    pub fn lose(&self, permille: u64) {
        self.state().loss_permille = permille;
    }

    /// Lets every frame to a paused host wait until it continues, as an open TCP connection does.
    pub fn keep_frames_to_paused(&self) {
        self.state().keeps_frames_to_paused = true;
    }

    /// Removes all faults.
    pub fn heal(&self) {
        let mut state = self.state();
        state.cut.clear();
        state.rejected.clear();
        state.slow.clear();
        state.loss_permille = 0;
    }

    pub fn counts(&self) -> NetworkCounts {
        self.state().counts
    }

    /// The delay of something on a link; `None` if it is lost.
    fn delay(&self, from: usize, to: usize) -> Option<Duration> {
        let mut state = self.state();
        if state.cut.contains(&(from, to)) || chance::happens(state.loss_permille) {
            state.counts.lost += 1;
            return None;
        }
        let extra = state.slow.get(&(from, to)).copied().unwrap_or_default();
        let extra = u64::try_from(extra.as_micros()).unwrap();
        Some(chance::micros(100, 3000 + extra))
    }

    /// The incarnation that receives frames at a destination, if there is one.
    fn receiver_at(&self, to: Destination) -> Option<(Incarnation, Arc<Host>, Arc<dyn Service>)> {
        let state = self.state();
        let host = state.hosts.get(&to.host).filter(|_| state.is_current(to))?;
        Some((host.incarnation, Arc::clone(&host.process), Arc::clone(host.service.as_ref()?)))
    }

    fn count_frame(&self, from: Incarnation, to: Destination, frame: &Bytes) {
        let mut state = self.state();
        state.counts.frames += 1;
        if is_kind(Kind::Forward, frame) {
            state.counts.forwarded += 1;
            if let Some((_, parts)) = state.recorded.as_mut().filter(|(host, _)| *host == from.host) {
                parts.push((to, frame.clone()));
            }
        }
    }

    /// Records every part that this host forwards from now on.
    pub fn record_forwarded_parts(&self, host: usize) {
        self.state().recorded = Some((host, Vec::new()));
    }

    /// Delivers the recorded parts once more, in order. Returns their number.
    pub async fn deliver_recorded_parts(&self, from: Incarnation) -> usize {
        let parts = self.state().recorded.take().map_or_default(|(_, parts)| parts);
        for (to, frame) in &parts {
            // No call waits for the response.
            drop(self.deliver(from, *to, frame.clone()).await);
        }
        parts.len()
    }

    /// Keeps an idle connection open, and returns why it ended.
    async fn watch(&self, from: usize, to: Destination) -> io::ErrorKind {
        let rejection = || self.state().rejected.get(&(from, to.host)).copied();
        if let Some(error) = rejection() {
            Sim::sleep(chance::micros(100, 3000)).await;
            return error;
        }
        let Some((there, back)) = self.delay(from, to.host).zip(self.delay(to.host, from)) else {
            Sim::sleep(CONNECT_TIMEOUT).await;
            return io::ErrorKind::TimedOut;
        };
        Sim::sleep(there).await;
        let Some(receiver) = self.receiver_at(to).map(|(receiver, ..)| receiver) else {
            Sim::sleep(back).await;
            return io::ErrorKind::ConnectionRefused;
        };
        wait_until(&self.closed, || (!self.is_alive(receiver) || rejection().is_some()).then_some(())).await;
        if rejection().is_none() {
            Sim::sleep(self.delay(to.host, from).unwrap_or(KEEPALIVE_TIMEOUT)).await;
        }
        io::ErrorKind::ConnectionReset
    }

    /// Delivers a request and returns the response; `None` if one of them is lost.
    async fn deliver(&self, from: Incarnation, to: Destination, frame: Bytes) -> Option<io::Result<Bytes>> {
        Sim::sleep(self.delay(from.host, to.host)?).await;
        if self.state().cut.contains(&(from.host, to.host)) {
            self.state().counts.lost += 1;
            return None;
        }
        let Some((receiver, process, service)) = self.receiver_at(to) else {
            self.state().counts.lost += 1;
            Sim::sleep(self.delay(to.host, from.host)?).await;
            return Some(Err(io::Error::from(io::ErrorKind::ConnectionRefused)));
        };
        if process.is_paused() && !self.state().keeps_frames_to_paused && chance::happens(LOST_TO_PAUSED_PERMILLE) {
            self.state().counts.lost += 1;
            return None;
        }
        let is_append = is_kind(Kind::Append, &frame);
        let response = process.run(service.handle(frame)).await;
        if is_append && response.as_ref().is_some_and(is_conflict) {
            let mut state = self.state();
            if state.on_log_lane.get(&(from.host, to.host)).is_some_and(|frames| *frames > 1) {
                state.counts.overtaking += 1;
            } else {
                state.counts.conflicts += 1;
            }
        }
        if !self.is_alive(receiver) {
            return None;
        }
        Sim::sleep(self.delay(to.host, from.host)?).await;
        wait_until(&self.released, || (!self.state().held.contains(&(to.host, from.host))).then_some(())).await;
        self.is_alive(from).then(|| response.ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionReset)))
    }
}

fn is_kind(kind: Kind, frame: &Bytes) -> bool {
    Envelope::open(frame.clone()).is_some_and(|(envelope, _)| envelope.kind == kind)
}

/// Whether the response to an append reports a conflict of the logs.
fn is_conflict(response: &Bytes) -> bool {
    let Ok((_, Ok(response))) = decode_answer(response.clone()) else { return false };
    matches!(decode(&response), Ok(AppendAnswer::Conflict))
}

/// The transport of one incarnation.
pub struct SimTransport {
    network: Arc<Network>,
    from: Incarnation,
}

impl SimTransport {
    /// Creates the transport of `from`.
    pub fn new(network: Arc<Network>, from: Incarnation) -> Self {
        Self { network, from }
    }
}

impl Transport for SimTransport {
    fn call(&self, address: &str, lane: Lane, frame: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let (network, from, to) = (Arc::clone(&self.network), self.from, address.parse().ok().and_then(destination));
        async move {
            let to = to.ok_or(io::ErrorKind::AddrNotAvailable)?;
            if !network.is_alive(from) {
                return std::future::pending().await;
            }
            network.count_frame(from, to, &frame);
            if chance::happens(REPEATED_PERMILLE) {
                network.state().counts.repeated += 1;
                let (network, frame) = (Arc::clone(&network), frame.clone());
                let repeat = async move {
                    Sim::sleep(chance::millis(0, 20)).await;
                    // No call waits for the response to a repeated frame.
                    drop(network.deliver(from, to, frame).await);
                };
                outside_hosts(|| Sim::spawn(repeat));
            }
            // A caller that stops waiting does not cancel its request, so a separate task delivers it.
            let (response, received) = oneshot::channel();
            let delivery = async move {
                let (link, frames) = ((from.host, to.host), u32::from(lane == Lane::Log));
                *network.state().on_log_lane.entry(link).or_default() += frames;
                let delivered = network.deliver(from, to, frame).await;
                *network.state().on_log_lane.entry(link).or_default() -= frames;
                match delivered {
                    Some(result) => drop(response.send(result)),
                    // Usually a lost frame causes no error, and the caller just gets no response.
                    None if chance::happens(700) => drop(response),
                    None => drop(response.send(Err(io::Error::from(io::ErrorKind::ConnectionReset)))),
                }
            };
            outside_hosts(|| Sim::spawn(delivery));
            match received.await {
                Ok(result) => result,
                Err(_) => std::future::pending().await,
            }
        }
        .boxed()
    }

    fn watch(&self, address: &str) -> BoxFuture<'static, io::Error> {
        let (network, from, to) = (Arc::clone(&self.network), self.from, address.parse().ok().and_then(destination));
        async move {
            let Some(to) = to else { return io::ErrorKind::AddrNotAvailable.into() };
            if !network.is_alive(from) {
                return std::future::pending().await;
            }
            network.watch(from.host, to).await.into()
        }
        .boxed()
    }
}

/// The gossip packets of one incarnation.
pub struct SimDatagrams {
    network: Arc<Network>,
    from: Incarnation,
    inbox: Arc<Inbox>,
}

impl SimDatagrams {
    /// Creates the packet socket of `from`, which must have started.
    pub fn new(network: Arc<Network>, from: Incarnation) -> Self {
        let inbox = Arc::clone(&network.state().hosts[&from.host].inbox);
        Self { network, from, inbox }
    }
}

impl Datagrams for SimDatagrams {
    fn send(&self, to: SocketAddr, packet: Bytes) {
        let Some(to) = destination(to) else { return };
        let Some(delay) = self.network.delay(self.from.host, to.host).filter(|_| self.network.is_alive(self.from))
        else {
            return;
        };
        let (network, from) = (Arc::clone(&self.network), self.network.gossip_address(self.from.host));
        let delivery = async move {
            Sim::sleep(delay).await;
            let state = network.state();
            if let Some(host) = state.hosts.get(&to.host).filter(|_| state.is_current(to)) {
                host.inbox.packets.lock().push_back((from, packet));
                host.inbox.filled.notify_one();
            }
        };
        outside_hosts(|| Sim::spawn(delivery));
    }

    fn receive(&self) -> BoxFuture<'_, io::Result<(SocketAddr, Bytes)>> {
        async move {
            loop {
                if let Some(packet) = self.inbox.packets.lock().pop_front() {
                    return Ok(packet);
                }
                self.inbox.filled.notified().await;
            }
        }
        .boxed()
    }
}

/// Resolves to the first gossip addresses of the bootstrap hosts, except that one of these, chosen at random, has its
/// current address. Nodes must learn all other addresses through gossip.
pub struct SimContacts {
    network: Arc<Network>,
    bootstrap_hosts: usize,
}

impl SimContacts {
    /// Contacts for the first `bootstrap_hosts` hosts.
    pub fn new(network: Arc<Network>, bootstrap_hosts: usize) -> Self {
        Self { network, bootstrap_hosts }
    }
}

impl Contacts for SimContacts {
    fn resolve(&self) -> BoxFuture<'static, Vec<SocketAddr>> {
        let mut addresses: Vec<_> = (0..self.bootstrap_hosts).map(|host| (ip(host, 0), GOSSIP_PORT).into()).collect();
        let known = chance::index(self.bootstrap_hosts);
        addresses[known] = self.network.gossip_address(known);
        async move {
            Sim::sleep(chance::micros(100, 5000)).await;
            addresses
        }
        .boxed()
    }
}
