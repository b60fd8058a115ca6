//! Which addresses the endpoints have, and which of them to ask next. It opens no connections.

use std::cmp::Reverse;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::origin::Origin;

/// How old a list of addresses may be before the names are resolved again.
pub(crate) const RESOLVE_EVERY: Duration = Duration::from_secs(5);
/// The same after a node has failed. It may have been replaced by one with another address.
const RESOLVE_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// How long a node is avoided after its first failure. The time doubles with each further one.
const AVOID_MIN: Duration = Duration::from_secs(1);
const AVOID_MAX: Duration = Duration::from_secs(16);
/// The failure of a node that has answered without a decision counts as this much older. Such a node can still fail open, so
/// calls prefer it to dead ones, and try those once a second.
const HEAD_START: Duration = Duration::from_secs(1);
/// A node that has been silent for this long is overdue, and calls skip it.
const OVERDUE_AFTER: Duration = Duration::from_millis(500);
/// How often an overdue node is asked whether it is there, and how long it has to answer.
const ASK_EVERY: Duration = Duration::from_secs(1);
pub(crate) const ASK_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the result of a search for the leader holds, unless that node fails or says that it follows.
const SEARCH_EVERY: Duration = Duration::from_secs(5);
/// Addresses beyond these are ignored.
pub(crate) const NODES_MAX: usize = 256;
const NO_ADDRESS: &str = "the endpoints have no address";

pub(crate) type Resolved = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;
type Resolver = Box<dyn Fn(&Origin) -> Resolved + Send + Sync>;

/// Where to send a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// The index of its endpoint.
    pub origin: usize,
    /// `None` for a Unix socket.
    pub address: Option<SocketAddr>,
}

/// What a node is in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    Follower,
}

/// The node for an attempt.
#[derive(Debug)]
pub(crate) struct Choice {
    pub node: Node,
    /// Whether any node is overdue.
    pub has_found_overdue: bool,
    /// Overdue nodes that were skipped. The caller asks each whether it is there, and then calls [`Nodes::asked`].
    pub to_ask: Vec<Node>,
}

/// All nodes that the endpoints lead to.
pub(crate) struct Nodes {
    origins: Vec<Origin>,
    resolver: Resolver,
    table: Mutex<Table>,
    /// Held while requests wait for the first addresses.
    resolving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Table {
    /// In the order of the endpoints.
    rows: Vec<Row>,
    next: usize,
    next_to_probe: usize,
    /// Where a client that keeps the order begins; `None` is the first row.
    first: Option<Node>,
    /// The node that last said it is the leader, until it fails, is overdue or says otherwise.
    leader: Option<Node>,
    searched_leader: Option<Instant>,
    resolved: Option<Instant>,
    has_failure: bool,
}

struct Row {
    node: Node,
    failures: u32,
    /// The last of `failures`.
    failed: Option<Instant>,
    head_start: Duration,
    /// The start of the oldest request since its last response. It stays when that request times out or is cancelled,
    /// so that callers who give up early still leave a frozen node.
    silent_since: Option<Instant>,
    /// When it may be asked again whether it is there.
    next_question: Option<Instant>,
}

/// How promising a node is. The least is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Healthy,
    FailedAt(Instant),
    OverdueSince(Reverse<Instant>),
}

impl Row {
    fn health(&self, now: Instant) -> Health {
        let avoid = || AVOID_MIN.saturating_mul(1 << self.failures.saturating_sub(1).min(8)).min(AVOID_MAX);
        match (self.silent_since, self.failed) {
            (Some(since), _) if now >= since + OVERDUE_AFTER => Health::OverdueSince(Reverse(since)),
            (_, Some(at)) if now < at + avoid() => Health::FailedAt(at.checked_sub(self.head_start).unwrap_or(at)),
            _ => Health::Healthy,
        }
    }

    fn is_overdue(&self, now: Instant) -> bool {
        matches!(self.health(now), Health::OverdueSince(_))
    }
}

impl Nodes {
    /// Resolves names as the operating system does.
    pub fn new(origins: Vec<Origin>) -> Self {
        let resolver = |origin: &Origin| -> Resolved {
            let host = (origin.host.clone(), origin.port);
            Box::pin(async move { Ok(tokio::net::lookup_host(host).await?.collect()) })
        };
        Self::with_resolver(origins, Box::new(resolver))
    }

    pub fn with_resolver(origins: Vec<Origin>, resolver: Resolver) -> Self {
        // Clients that start together should not all begin with the first node.
        let next = rand::random_range(0..NODES_MAX);
        let table = Table { next, next_to_probe: next, ..Table::default() };
        Self { origins, resolver, table: Mutex::new(table), resolving: tokio::sync::Mutex::default() }
    }

    /// The node to ask next. Unless the leader is preferred and known, the healthy ones take turns. Without any, it is
    /// the one whose failure is oldest, or else the one that became overdue last.
    ///
    /// # Errors
    /// No endpoint has an address.
    pub async fn next(self: &Arc<Self>, prefers_leader: bool) -> Result<Choice, String> {
        let reason = self.refresh().await.err();
        self.table
            .lock()
            .next(Instant::now(), prefers_leader)
            .ok_or_else(|| reason.unwrap_or_else(|| NO_ADDRESS.to_owned()))
    }

    /// Like [`next`](Self::next), if no name needs to be resolved.
    pub fn next_if_resolved(&self, now: Instant, prefers_leader: bool) -> Option<Choice> {
        let mut table = self.table.lock();
        if table.is_old(now) { None } else { table.next(now, prefers_leader) }
    }

    /// The healthy nodes, beginning with the last known leader. `None` if no search for the leader is due.
    pub async fn leader_candidates(self: &Arc<Self>) -> Option<Vec<Node>> {
        self.refresh().await.ok();
        let now = Instant::now();
        let table = self.table.lock();
        if table.searched_leader.is_some_and(|at| now < at + SEARCH_EVERY) {
            return None;
        }
        let healthy = table.rows.iter().filter(|row| row.health(now) == Health::Healthy);
        let mut nodes: Vec<_> = healthy.map(|row| row.node).collect();
        nodes.sort_by_key(|node| Some(*node) != table.leader);
        (nodes.len() > 1).then_some(nodes)
    }

    pub fn searched_leader(&self) {
        self.table.lock().searched_leader = Some(Instant::now());
    }

    /// Each node in turn, whatever its health. The names are resolved as often as after a failure.
    pub async fn next_to_probe(self: &Arc<Self>) -> Option<Node> {
        self.table.lock().has_failure = true;
        self.refresh().await.ok();
        let mut table = self.table.lock();
        table.next_to_probe = (table.next_to_probe + 1).checked_rem(table.rows.len())?;
        table.rows.get(table.next_to_probe).map(|row| row.node)
    }

    /// Whether a node is neither overdue nor has failed a moment ago.
    pub fn has_healthy(&self) -> bool {
        let now = Instant::now();
        self.table.lock().rows.iter().any(|row| row.health(now) == Health::Healthy)
    }

    pub fn count(&self) -> usize {
        self.table.lock().rows.len()
    }

    /// All nodes in the order of their endpoints, beginning with the one that answered last, or after the one that
    /// failed last. Overdue ones come last. Names that do not resolve `within` this time are left out.
    ///
    /// # Errors
    /// No endpoint has an address.
    pub async fn in_order(self: &Arc<Self>, within: Duration) -> Result<Vec<Node>, String> {
        let reason = match tokio::time::timeout(within, self.refresh()).await {
            Ok(result) => result.err().unwrap_or_else(|| NO_ADDRESS.to_owned()),
            Err(_) => format!("the names of the endpoints did not resolve within {within:?}"),
        };
        let table = self.table.lock();
        let mut rows = table.rows.iter().collect::<Vec<_>>();
        let now = Instant::now();
        let first = rows.iter().position(|row| Some(row.node) == table.first).unwrap_or(0);
        rows.rotate_left(first);
        rows.sort_by_key(|row| row.is_overdue(now));
        if rows.is_empty() { Err(reason) } else { Ok(rows.iter().map(|row| row.node).collect()) }
    }

    /// Waits for the addresses if there are none, and renews old ones in the background.
    async fn refresh(self: &Arc<Self>) -> Result<(), String> {
        let is_empty = || self.table.lock().rows.is_empty();
        if is_empty() {
            let _guard = self.resolving.lock().await;
            return if is_empty() { self.resolve().await } else { Ok(()) };
        }
        let mut table = self.table.lock();
        let now = Instant::now();
        if table.is_old(now) {
            // The task holds no lock: its runtime may pause, while others continue to use this client.
            table.resolved = Some(now);
            let nodes = Arc::clone(self);
            tokio::spawn(async move { nodes.resolve().await });
        }
        Ok(())
    }

    /// Updates the addresses. If a name does not resolve, its old addresses stay.
    async fn resolve(&self) -> Result<(), String> {
        let mut names = JoinSet::new();
        for (index, origin) in self.origins.iter().enumerate() {
            if origin.socket.is_some() {
                self.table.lock().replace(index, &[None]);
            } else {
                let host = origin.host.clone();
                let addresses = (self.resolver)(origin);
                let failed = move |error| format!("{host} does not resolve: {error}");
                names.spawn(async move { (index, addresses.await.map_err(failed)) });
            }
        }
        let mut result = Ok(());
        while let Some(Ok((index, addresses))) = names.join_next().await {
            match addresses {
                Ok(found) => self.table.lock().replace(index, &found.into_iter().map(Some).collect::<Vec<_>>()),
                Err(reason) => result = Err(reason),
            }
        }
        let mut table = self.table.lock();
        // Without any address, the next request tries again.
        table.resolved = (!table.rows.is_empty()).then(Instant::now);
        table.has_failure = false;
        result
    }

    /// Notes that a node gave an answer.
    pub fn succeeded(&self, node: Node, role: Option<Role>) {
        let mut table = self.table.lock();
        match role {
            Some(Role::Leader) => table.leader = Some(node),
            Some(Role::Follower) => table.forget_leader(node),
            None => {}
        }
        table.first = Some(node);
        if let Some(row) = table.row(node) {
            (row.failures, row.failed) = (0, None);
        }
    }

    /// Notes a request that the node should answer without delay.
    pub fn sent(&self, node: Node, now: Instant) {
        if let Some(row) = self.table.lock().row(node) {
            row.silent_since.get_or_insert(now);
        }
    }

    /// Notes any response, or a connection that was refused or reset.
    pub fn heard(&self, node: Node) {
        if let Some(row) = self.table.lock().row(node) {
            row.silent_since = None;
        }
    }

    /// Notes the end of the question to an overdue node that began at `start`.
    pub fn asked(&self, node: Node, start: Instant) {
        if let Some(row) = self.table.lock().row(node) {
            row.next_question = Some(start + ASK_EVERY);
        }
    }

    /// Notes that a node gave no answer, or declined the call.
    pub fn failed(&self, node: Node) {
        self.note_failure(node, Duration::ZERO);
    }

    /// Notes that a node has answered without a decision.
    pub fn undecided(&self, node: Node) {
        self.note_failure(node, HEAD_START);
    }

    fn note_failure(&self, node: Node, head_start: Duration) {
        let mut table = self.table.lock();
        table.has_failure = true;
        table.forget_leader(node);
        table.first = table.rows.iter().map(|row| row.node).skip_while(|other| *other != node).nth(1);
        if let Some(row) = table.row(node) {
            row.failures = row.failures.saturating_add(1);
            (row.failed, row.head_start) = (Some(Instant::now()), head_start);
        }
    }
}

impl Table {
    fn is_old(&self, now: Instant) -> bool {
        let age_max = if self.has_failure { RESOLVE_AFTER_FAILURE } else { RESOLVE_EVERY };
        self.resolved.is_none_or(|at| now.duration_since(at) >= age_max)
    }

    fn forget_leader(&mut self, node: Node) {
        if self.leader.take_if(|leader| *leader == node).is_some() {
            self.searched_leader = None;
        }
    }

    fn row(&mut self, node: Node) -> Option<&mut Row> {
        self.rows.iter_mut().find(|row| row.node == node)
    }

    /// Sets the addresses of an endpoint. Those that it already had keep their health.
    fn replace(&mut self, origin: usize, addresses: &[Option<SocketAddr>]) {
        self.rows.retain(|row| row.node.origin != origin || addresses.contains(&row.node.address));
        for &address in addresses {
            let node = Node { origin, address };
            if self.rows.len() < NODES_MAX && self.row(node).is_none() {
                self.rows.push(Row {
                    node,
                    failures: 0,
                    failed: None,
                    head_start: Duration::ZERO,
                    silent_since: None,
                    next_question: None,
                });
            }
        }
        self.rows.sort_by_key(|row| row.node.origin);
    }

    fn next(&mut self, now: Instant, prefers_leader: bool) -> Option<Choice> {
        let has_found_overdue = self.rows.iter().any(|row| row.is_overdue(now));
        if has_found_overdue {
            self.has_failure = true;
            self.leader.take_if(|leader| self.rows.iter().any(|row| row.node == *leader && row.is_overdue(now)));
        }
        let (before, after) = self.rows.split_at(self.next.checked_rem(self.rows.len())?);
        // Of several equal rows, `min_by_key` returns the first.
        let in_turn = || after.iter().chain(before).min_by_key(|row| row.health(now));
        let node = self.rows.iter().find(|row| prefers_leader && Some(row.node) == self.leader).or_else(in_turn)?.node;
        self.next = self.rows.iter().position(|row| row.node == node)? + 1;
        let to_ask = if has_found_overdue { self.begin_questions(node, now) } else { vec![] };
        Some(Choice { node, has_found_overdue, to_ask })
    }

    /// The overdue nodes, other than `chosen`, that are due for a question.
    fn begin_questions(&mut self, chosen: Node, now: Instant) -> Vec<Node> {
        let mut nodes = vec![];
        for row in &mut self.rows {
            if row.node != chosen && row.is_overdue(now) && row.next_question.is_none_or(|at| now >= at) {
                // This also ends a question whose runtime has stopped.
                row.next_question = Some(now + ASK_TIMEOUT + ASK_EVERY);
                nodes.push(row.node);
            }
        }
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> SocketAddr {
        ([10, 0, 0, last], 80).into()
    }

    /// The name resolves to the addresses in the returned list.
    fn nodes(addresses: &[u8]) -> (Arc<Nodes>, Arc<Mutex<Vec<u8>>>) {
        let list = Arc::new(Mutex::new(addresses.to_vec()));
        let answers = Arc::clone(&list);
        let resolver = move |_: &Origin| -> Resolved {
            let addresses: Vec<_> = answers.lock().iter().copied().map(address).collect();
            let nothing = io::Error::new(io::ErrorKind::NotFound, "no such name");
            Box::pin(async move { if addresses.is_empty() { Err(nothing) } else { Ok(addresses) } })
        };
        let origins = vec![Origin::parse("http://quorate").unwrap()];
        (Arc::new(Nodes::with_resolver(origins, Box::new(resolver))), list)
    }

    async fn next(nodes: &Arc<Nodes>) -> Node {
        nodes.next(true).await.unwrap().node
    }

    #[tokio::test]
    async fn nodes_take_turns_and_failed_ones_are_avoided() {
        let (nodes, _) = nodes(&[1, 2, 3]);
        let mut turn = [next(&nodes).await, next(&nodes).await, next(&nodes).await];
        assert_eq!(next(&nodes).await, turn[0]);
        nodes.failed(turn[1]);
        for expected in [2, 0, 2, 0] {
            assert_eq!(next(&nodes).await, turn[expected]);
        }
        nodes.failed(turn[0]);
        nodes.failed(turn[2]);
        assert_eq!(next(&nodes).await, turn[1], "the one that failed first");
        nodes.succeeded(turn[0], None);
        assert_eq!([next(&nodes).await, next(&nodes).await], [turn[0]; 2]);
        turn.sort_by_key(|node| node.address);
        assert_eq!(turn.map(|node| node.address), [1, 2, 3].map(address).map(Some));
    }

    #[tokio::test]
    async fn node_that_can_fail_open_is_preferred_to_dead_ones_for_a_second() {
        let (nodes, _) = nodes(&[1, 2]);
        let [dead, alive] = [next(&nodes).await, next(&nodes).await];
        for _ in 0..8 {
            nodes.failed(dead);
            nodes.undecided(alive);
        }
        let failed = nodes.table.lock().row(dead).unwrap().failed.unwrap();
        for (later, expected) in [(HEAD_START / 2, alive), (HEAD_START * 2, dead)] {
            let mut table = nodes.table.lock();
            table.row(alive).unwrap().failed = Some(failed + later);
            assert_eq!(table.next(failed + later, true).unwrap().node, expected);
        }
    }

    #[tokio::test]
    async fn leader_gets_all_requests_until_it_follows_fails_or_is_gone() {
        let (nodes, list) = nodes(&[1, 2, 3]);
        let all = nodes.in_order(Duration::from_mins(1)).await.unwrap();
        let next_two = async || [next(&nodes).await, next(&nodes).await];
        nodes.succeeded(all[0], Some(Role::Leader));
        nodes.succeeded(all[0], None);
        nodes.succeeded(all[1], Some(Role::Follower));
        assert_eq!(next_two().await, [all[0]; 2]);
        nodes.succeeded(all[0], Some(Role::Follower));
        assert_eq!(next_two().await, [all[1], all[2]]);
        nodes.succeeded(all[2], Some(Role::Leader));
        nodes.failed(all[2]);
        assert_eq!(next_two().await, [all[0], all[1]]);
        nodes.succeeded(all[0], Some(Role::Leader));
        *list.lock() = vec![2];
        nodes.resolve().await.unwrap();
        assert_eq!(next_two().await, [all[1]; 2]);
    }

    #[tokio::test]
    async fn overdue_node_is_the_last_choice_and_is_asked_while_it_is_skipped() {
        let (nodes, _) = nodes(&[1, 2, 3]);
        let all = nodes.in_order(Duration::from_mins(1)).await.unwrap();
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let choose = |millis| nodes.table.lock().next(at(millis), true).map(|it| (it.node, it.to_ask)).unwrap();
        nodes.succeeded(all[0], Some(Role::Leader));
        nodes.sent(all[0], at(0));
        nodes.sent(all[0], at(400));
        assert_eq!(choose(499), (all[0], vec![]));
        assert_eq!(choose(500), (all[1], vec![all[0]]));
        assert_eq!([choose(2000), choose(2000)], [(all[2], vec![]), (all[1], vec![])], "one question at a time");
        nodes.asked(all[0], at(1500));
        assert_eq!([choose(2499).1, choose(2500).1], [vec![], vec![all[0]]]);

        nodes.sent(all[1], at(100));
        nodes.table.lock().rows[2].failed = Some(at(2500));
        assert_eq!(choose(2500).0, all[2], "a failure is better than silence");
        nodes.sent(all[2], at(50));
        assert_eq!(choose(2500).0, all[1], "it became overdue last");
        nodes.heard(all[0]);
        nodes.heard(all[1]);
        assert_eq!([choose(2500).0, choose(2500).0], [all[0], all[1]], "the old leader only takes its turn");
    }

    #[tokio::test]
    async fn order_begins_with_the_node_that_answered_or_after_the_one_that_failed() {
        let (nodes, _) = nodes(&[1, 2, 3]);
        let order = async || nodes.in_order(Duration::from_mins(1)).await.unwrap();
        let all = order().await;
        assert_eq!(all.iter().map(|node| node.address.unwrap()).collect::<Vec<_>>(), [1, 2, 3].map(address));
        nodes.failed(all[0]);
        assert_eq!(order().await, [all[1], all[2], all[0]]);
        nodes.succeeded(all[2], None);
        assert_eq!(order().await, [all[2], all[0], all[1]]);
        nodes.failed(all[2]);
        assert_eq!(order().await, all);
        nodes.sent(all[0], Instant::now() - OVERDUE_AFTER);
        assert_eq!(order().await, [all[1], all[2], all[0]]);
    }

    #[tokio::test]
    async fn name_that_never_resolves_does_not_hide_the_others() {
        let resolver = |origin: &Origin| -> Resolved {
            if origin.host == "silent" {
                Box::pin(std::future::pending())
            } else {
                Box::pin(async { Ok(vec![address(2)]) })
            }
        };
        let origins = ["silent", "quorate"].map(|name| Origin::parse(name).unwrap()).to_vec();
        let nodes = Arc::new(Nodes::with_resolver(origins, Box::new(resolver)));
        let found = nodes.in_order(Duration::from_millis(200)).await.unwrap();
        assert_eq!(found, [Node { origin: 1, address: Some(address(2)) }]);
    }

    #[tokio::test]
    async fn name_is_resolved_again_and_its_old_addresses_survive_an_error() {
        let (nodes, list) = nodes(&[]);
        assert_eq!(nodes.next(true).await.unwrap_err(), "quorate does not resolve: no such name");
        *list.lock() = vec![1];
        assert_eq!(next(&nodes).await.address, Some(address(1)));
        *list.lock() = vec![2];
        nodes.table.lock().resolved = None;
        nodes.resolve().await.unwrap();
        assert_eq!(next(&nodes).await.address, Some(address(2)));
        list.lock().clear();
        nodes.table.lock().resolved = None;
        assert!(nodes.resolve().await.is_err());
        assert_eq!(next(&nodes).await.address, Some(address(2)));
    }
}
