//! One run of a node: its runtime with paused time, its wall clock and its routes.
#![expect(clippy::disallowed_methods, reason = "time is paused, so sleeping takes no real time")]

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Request, Response};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use quorate_limits::Date;
use quorate_membership::ReplacementRules;
use quorate_node_platform::testing::set_wall_clock;
use quorate_node_platform::{Platform as _, Tokio};
use quorate_node_replica::built_in_policies::{DefaultLimit, bucket_policy};
use quorate_node_replica::consensus::Tuning;
use quorate_node_replica::node::{Node, NodeOptions, on_tokio, testing};
use quorate_node_server::access::Access;
use quorate_node_server::http::{HttpSettings, HttpState, LoadedKeys};
use quorate_node_server::metrics::Metrics;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use crate::disk::MemoryDisk;
use crate::network::NoNetwork;

/// Passes after each request, so that the node finishes its background work and no two requests have the same time.
const REQUEST_TIME: Duration = Duration::from_millis(1);
/// Virtual time after which a request has stalled.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The leader does not correct a date that differs from its clock by at most this.
const SKEW_NS_MAX: u64 = 1_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct Setup {
    /// The highest feature level that the node supports.
    pub level: u32,
    pub counters_max: u64,
    /// Whether the node starts a new cluster if its disk is empty.
    pub bootstraps: bool,
    pub wall_clock: Date,
}

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Data,
    Admin,
}

pub(crate) struct Process {
    node: Arc<Node<Tokio>>,
    data: Router,
    admin: Router,
    /// `None` once the node is killed.
    runtime: Option<Runtime>,
}

impl Process {
    /// Returns before the node is ready.
    pub fn start(disk: &MemoryDisk, setup: Setup) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let options = NodeOptions {
            name: "alone".to_owned(),
            gossip_address: ([127, 0, 0, 1], 1).into(),
            raft_address: "127.0.0.1:1".to_owned(),
            gossip_keys: None,
            bootstrap_expect: usize::from(setup.bootstraps),
            first_policies: vec![DefaultLimit { limit: 100, window: Duration::from_mins(1) }.policy(), bucket_policy()],
            counters_max: setup.counters_max,
            disk_reserve: 0,
            tuning: Tuning { feature_level: setup.level, ..Tuning::default() },
            replacing: ReplacementRules::default(),
            drain: Duration::ZERO,
        };
        let (node, data, admin) = runtime.block_on(async {
            set_wall_clock(setup.wall_clock.0);
            let (transport, datagrams, contacts) = (Arc::new(NoNetwork), Arc::new(NoNetwork), Arc::new(NoNetwork));
            let node = on_tokio::start(options, disk.open(), transport, datagrams, contacts).await.unwrap();
            let metrics = Arc::new(Metrics::new().unwrap());
            let http_state = HttpState::new(Arc::clone(&node), metrics, HttpSettings::default(), LoadedKeys::default());
            let access = Access::default();
            (node, http_state.data_routes(&access), http_state.admin_routes(&access))
        });
        Self { node, data, admin, runtime: Some(runtime) }
    }

    /// Ends all tasks of the node immediately.
    pub fn kill(&mut self) {
        self.runtime = None;
    }

    /// Tokio's clock is virtual only within this.
    fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.as_ref().unwrap().block_on(work)
    }

    pub fn call(&self, port: Port, method: &str, path: &str, body: Vec<u8>) -> Response<Bytes> {
        let routes = match port {
            Port::Data => self.data.clone(),
            Port::Admin => self.admin.clone(),
        };
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json");
        let request = request.body(Body::from(body)).unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        let exchange = async {
            let (head, body) = routes.oneshot(request).await.unwrap().into_parts();
            let body = body.collect().await.unwrap_or_else(|error| panic!("{method} {path} broke off: {error}"));
            sleep(REQUEST_TIME).await;
            Response::from_parts(head, body.to_bytes())
        };
        let response = self.run(async { timeout(REQUEST_TIMEOUT, exchange).await });
        response.unwrap_or_else(|_| panic!("{method} {path} got no response within {REQUEST_TIMEOUT:?}"))
    }

    pub fn level(&self) -> u32 {
        self.node.feature_level().0
    }

    pub fn date(&self) -> Date {
        self.run(async { self.node.date() }).unwrap()
    }

    pub fn wall_clock(&self) -> Date {
        self.run(async { Date(Tokio::wall_clock()) })
    }

    pub fn set_wall_clock(&self, date: Date) {
        self.run(async { set_wall_clock(date.0) });
    }

    pub fn pass(&self, span: Duration) {
        self.run(testing::pass_time(&self.node, span)).unwrap();
    }

    /// Waits until the node is ready at `level` and the cluster's date is that of the wall clock. Then skips to `until`.
    pub fn settle(&self, level: u32, until: Date) {
        let node = &self.node;
        let has_date = || node.clock_skew().is_some_and(|skew_ns| skew_ns.unsigned_abs() <= SKEW_NS_MAX);
        self.run(async {
            while node.ready().is_err() || self.level() != level || !has_date() {
                assert!(
                    Tokio::wall_clock() < until.0,
                    "the node has not settled at level {level}: it is {:?} at level {}, with a clock skew of {:?} ns",
                    node.ready(),
                    self.level(),
                    node.clock_skew()
                );
                sleep(POLL_INTERVAL).await;
            }
        });
        self.pass(Duration::from_nanos(until.0.saturating_sub(self.wall_clock().0)));
    }
}
