//! Requests that charge nothing: they find out when a silent node answers again, when an outage ends, and who leads.
//!
//! They wait in no queue, and their tasks have no caller's span.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::Check;
use crate::answer::{Answer, FULL_CODES, Failure};
use crate::check::random_id;
use crate::nodes::{ASK_TIMEOUT, Node, Role};
use crate::outage::{Outage, Timer};
use crate::request::Call;
use crate::transport::Transport;

const PROBE_HEADER: HeaderName = HeaderName::from_static("quorate-probe");
/// Longer than a node waits for a decision.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);
/// Much less than an outage takes to become known, which a source of credentials that hangs must not cause.
const CREDENTIALS_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks an overdue node whether it is there. Any response ends its silence.
pub(crate) async fn ask_overdue(transport: Arc<Transport>, node: Node) {
    let started = Instant::now();
    let call = Call::new(Method::GET, "/health");
    let end = started + ASK_TIMEOUT;
    if let Ok(identity) = transport.identities.current(end).await
        && transport.send_directly(node, &identity, &call, None, end).await.is_err()
    {
        transport.nodes.failed(node);
    }
    transport.nodes.asked(node, started);
}

/// Probes the healthy nodes until one answers as the leader, because only calls that wait at the same node are served in
/// order. Each has `patience`, and none is asked after `until`.
pub(crate) async fn find_leader(transport: &Transport, domain: &str, patience: Duration, until: Instant) {
    let Ok(Some(candidates)) = timeout_at(until, transport.nodes.leader_candidates()).await else { return };
    let Ok(call) = Call::check(&probe_check(domain)) else { return };
    for node in candidates {
        let now = Instant::now();
        if now >= until {
            return;
        }
        let Ok(identity) = transport.identities.current(now + patience).await else { return };
        let result = transport.send_directly(node, &identity, &call, Some(probe_header()), now + patience).await;
        if transport.conclude(node, &call, result).is_ok_and(|answer| answer.role == Some(Role::Leader)) {
            break;
        }
    }
    transport.nodes.searched_leader();
}

fn probe_check(domain: &str) -> Check {
    Check::by([("quorate-probe", "1")]).domain(domain).hits(0)
}

fn probe_header() -> (HeaderName, HeaderValue) {
    (PROBE_HEADER, HeaderValue::from_static("true"))
}

/// Watches for outages on behalf of a client that fails open. Its task ends with the suspicion.
pub(crate) struct Prober {
    pub outage: Outage,
    transport: Arc<Transport>,
    /// Nodes before 0.5 decide the body of a probe. An id makes them write it to their log, which needs a quorum.
    id: String,
}

/// What the result of an attempt says about the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    Decided,
    /// It cannot take this request, but still denies others.
    Full,
    /// A node has refused the request, which it can do without the others.
    Refused,
    Undecided,
}

impl Sign {
    pub fn of(result: &Result<Answer, Failure>) -> Self {
        let answer = match result {
            Ok(answer) => answer,
            Err(Failure::Undecided(_, answer) | Failure::Declined(_, answer)) => answer,
            Err(Failure::NotSent(_) | Failure::TooLate | Failure::Unknown(_) | Failure::FailedOpen(_)) => {
                return Self::Undecided;
            }
        };
        if answer.has_decision() {
            Self::Decided
        } else if answer.has_code_in(&FULL_CODES) || answer.has_code_in(&["older_members"]) {
            Self::Full
        } else if result.is_err() || answer.status == StatusCode::REQUEST_TIMEOUT {
            Self::Undecided
        } else {
            Self::Refused
        }
    }
}

impl Prober {
    pub fn new(transport: Arc<Transport>, deadline: Duration) -> Self {
        Self { outage: Outage::new(deadline), transport, id: random_id() }
    }

    /// Notes that a call in this domain has trouble, and starts probes unless they already run.
    pub fn suspect(self: &Arc<Self>, domain: &str) {
        // A future can be dropped outside of any runtime.
        if let Ok(runtime) = Handle::try_current()
            && let Some(timer) = self.outage.suspect(domain, Instant::now())
        {
            runtime.spawn(Arc::clone(self).run(timer));
        }
    }

    async fn run(self: Arc<Self>, mut timer: Timer) {
        loop {
            sleep_until(timer.due).await;
            let Some(tick) = self.outage.tick(timer, Instant::now()) else { return };
            timer = tick.next;
            if let Some(domain) = tick.probe {
                let prober = Arc::clone(&self);
                tokio::spawn(async move {
                    if prober.probe(domain).await != Sign::Undecided {
                        prober.outage.end(None);
                    }
                });
            }
        }
    }

    async fn probe(&self, domain: String) -> Sign {
        let transport = &self.transport;
        let now = Instant::now();
        let check = probe_check(&domain).id(&self.id);
        // Calls fail with the same error, which must not pass for an outage.
        let (Ok(call), Ok(identity)) =
            (Call::check(&check), transport.identities.current(now + CREDENTIALS_TIMEOUT).await)
        else {
            return Sign::Refused;
        };
        let end = now + PROBE_TIMEOUT;
        let Ok(Some(node)) = timeout_at(end, transport.nodes.next_to_probe()).await else { return Sign::Undecided };
        let result = transport.send_directly(node, &identity, &call, Some(probe_header()), end).await;
        Sign::of(&transport.conclude(node, &call, result))
    }
}
