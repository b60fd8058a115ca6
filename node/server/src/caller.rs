//! The callers of an API. All APIs get their decisions here, and all decisions are counted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_limits::{Level, Request};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::{Unavailable, Verdict};
use quorate_node_replica::node::Node;
use quorate_node_replica::span::{Span, in_span};

use crate::metrics::{DoorMetrics, Metrics};

pub(super) struct Caller {
    node: Arc<Node<Tokio>>,
    metrics: DoorMetrics,
}

impl Caller {
    /// The callers of the API that metrics name `api`.
    pub fn of(api: &'static str, node: &Arc<Node<Tokio>>, metrics: &Metrics) -> Self {
        Self { node: Arc::clone(node), metrics: metrics.door(api) }
    }

    pub fn feature_level(&self) -> Level {
        self.node.feature_level()
    }

    pub async fn decide(&self, request: &Request, deadline: Duration) -> Result<Verdict, Unavailable> {
        self.decide_since(Instant::now(), request, deadline).await
    }

    /// Decides a request that arrived at `since`, from which `deadline` counts.
    pub async fn decide_since(
        &self,
        since: Instant,
        request: &Request,
        deadline: Duration,
    ) -> Result<Verdict, Unavailable> {
        let limiter = self.node.limiter();
        let decision =
            in_span(Span::step("admission"), limiter.decide(request, deadline.saturating_sub(since.elapsed()))).await;
        self.count(since, &decision);
        decision
    }

    /// Decides requests in order.
    pub async fn decide_all(&self, requests: &[Request], deadline: Duration) -> Vec<Result<Verdict, Unavailable>> {
        let since = Instant::now();
        let decisions = in_span(Span::step("admission"), self.node.limiter().decide_all(requests, deadline)).await;
        let elapsed = since.elapsed();
        for decision in &decisions {
            self.count_after(elapsed, decision);
        }
        decisions
    }

    /// Counts the decision for a request that arrived at `since`.
    pub fn count(&self, since: Instant, decision: &Result<Verdict, Unavailable>) {
        self.count_after(since.elapsed(), decision);
    }

    fn count_after(&self, elapsed: Duration, decision: &Result<Verdict, Unavailable>) {
        match decision {
            Ok(verdict) => self.metrics.count(verdict, elapsed),
            Err(unavailable) => self.metrics.count_unavailable(unavailable, elapsed),
        }
    }
}
