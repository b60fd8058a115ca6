//! Simulated clients. Each sends requests to random running nodes, and reports the responses to the witness.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::feature_level::ISOLATION;
use quorate_limits::{
    ClientNameOutcome, CounterId, Owner, Policy, PolicyChange, PolicyOutcome, Request, ReservationCommand,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptOptions, AttemptVerdict, Consistency, Reservation, Unavailable, Verdict};

use super::calendar_clients::use_calendar;
use super::combining_clients::combine;
use super::hold_clients::{use_lock, use_slots};
use super::key_clients::use_keys;
use super::option_clients::use_options;
use super::oracles::names;
use super::oracles::witness::{Baseline, CounterStatus};
use super::override_clients::use_overrides;
use super::run::Run;
use super::workload::{self, Key, Kind};
use super::world::RunningNode;
use super::{Sim, chance};

/// The deadlines of requests: short for gateways, and longer than an election for other clients.
const DEADLINES: [Duration; 3] = [Duration::from_millis(15), Duration::from_millis(400), Duration::from_secs(3)];
/// How long some clients wait after the deadline. A paused node does not keep deadlines.
const GRACE: Duration = Duration::from_millis(500);

/// How often a request is sent that may be repeated.
const TRIES: usize = 4;
/// In worlds with large requests, how many of a thousand requests are large.
const LARGE_PERMILLE: u64 = 12;
/// The deadline of large requests.
pub(super) const LARGE_DEADLINE: Duration = Duration::from_secs(3);
/// The largest number of requests in one batch.
const CROWD_MAX: u64 = 12;

type Response<T> = Option<Result<T, Unavailable>>;

/// A request, and what the oracles need to check its response.
pub(super) struct SentRequest {
    keys: Vec<Key>,
    pub request: Request,
    counters: Vec<CounterId>,
    baseline: Baseline,
    deadline: Duration,
}

/// Sends requests until the run stops its clients.
pub async fn client(run: Arc<Run>) {
    while run.clients_should_run() {
        Sim::sleep(chance::millis(1, 40)).await;
        let running = run.world().all_running();
        if running.is_empty() {
            continue;
        }
        let running = &running[chance::index(running.len())];
        if run.world().config().is_large && chance::happens(LARGE_PERMILLE) {
            if chance::happens(600) {
                decide_large_batch(&run, running).await;
            } else {
                replace_policies(&run, running).await;
            }
            continue;
        }
        match chance::below(100) {
            0..54 => decide(&run, running).await,
            54..58 => combine(&run, running).await,
            58..64 => use_keys(&run).await,
            64..67 => use_options(&run).await,
            67..70 => use_leases(&run, running).await,
            70..82 => check(&run, running, Consistency::Linearizable).await,
            82..87 => create_or_delete_name(&run, running).await,
            87..89 => find_name(&run, running).await,
            89..91 => {
                let level = run.ledger().level();
                put_policy(&run, running, workload::changed_policy(level), any_deadline()).await;
            }
            91..93 => reset(&run, running).await,
            93..95 => use_lock(&run, running).await,
            95..97 => use_slots(&run, running).await,
            97..99 => reserve(&run, running).await,
            _ => check(&run, running, Consistency::Local).await,
        }
    }
}

/// Uses calendar limits and overrides until the run stops its clients.
pub async fn plan_client(run: Arc<Run>) {
    while run.clients_should_run() {
        Sim::sleep(chance::millis(1, 100)).await;
        match any_running(&run).filter(|_| run.is_upgraded()) {
            Some(running) if chance::happens(500) => use_calendar(&run, &running).await,
            Some(running) => use_overrides(&run, &running).await,
            None => {}
        }
    }
}

/// Returns whether the node knows these policies, and creates them if not. Old builds could not bootstrap with them.
pub(super) async fn ensure_policies(run: &Run, running: &RunningNode, policies: Vec<Policy>) -> bool {
    if running.node.rules().find(&policies[0].name).is_some() {
        return true;
    }
    let what = format!("create the policies of {}", policies[0].domain);
    let call = running.node.limiter().change_policies(PolicyChange::Put(Owner::Api, policies), LARGE_DEADLINE);
    send(run, running, &what, LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
    false
}

impl SentRequest {
    pub(super) fn new(run: &Run, running: &RunningNode, keys: Vec<Key>, hits: i64) -> Self {
        let request = workload::request(&keys, hits);
        let counters = matched_counters(running, &request);
        let baseline = run.witness().begin(&counters);
        Self { keys, request, counters, baseline, deadline: any_deadline() }
    }

    pub(super) fn with_deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    /// The status of each counter in the response.
    fn statuses(&self, verdict: &Verdict) -> Vec<CounterStatus> {
        let counters = self.keys.iter().zip(&self.counters);
        let remaining = verdict.limits().map(|limit| limit.remaining);
        let status =
            |((key, id), remaining): ((&Key, &CounterId), u64)| CounterStatus { key: *key, counter: *id, remaining };
        counters.zip(remaining).map(status).collect()
    }

    /// Reports the response to a request that charged nothing.
    pub(super) fn report_check(&self, run: &Run, verdict: &Verdict) {
        let limit = verdict.limits().next().map_or(0, |limit| limit.limit);
        let statuses = self.statuses(verdict);
        run.verify(|witness, ledger| witness.checked(ledger, &self.baseline, &statuses, limit, verdict.revision));
    }

    /// Reports the response to a request that charges counters.
    pub(super) fn report_decision(&self, run: &Run, response: Response<Verdict>) {
        let hits = self.request.hits;
        match response {
            Some(Ok(verdict)) => {
                let (statuses, decision) = (self.statuses(&verdict), (hits, verdict.admitted, verdict.revision));
                run.verify(|witness, ledger| witness.decided(ledger, &self.baseline, &statuses, decision));
                if !verdict.admitted {
                    // Instead of a log entry, it may come from the leader's state.
                    self.report_check(run, &verdict);
                }
            }
            _ => run.witness().record_unknown(&self.counters, hits),
        }
    }
}

fn matched_counters(running: &RunningNode, request: &Request) -> Vec<CounterId> {
    let matched = running.node.rules().match_request(request);
    matched.charges.into_iter().flat_map(|charge| charge.counters).collect()
}

pub(super) fn any_deadline() -> Duration {
    DEADLINES[chance::index(DEADLINES.len())]
}

pub(super) fn any_keys() -> Vec<Key> {
    let one = Key::any(workload::KINDS[chance::index(workload::KINDS.len())]);
    if one.kind != Kind::Bucket && chance::happens(150) { vec![one, Key::any(Kind::Bucket)] } else { vec![one] }
}

fn names_of(keys: &[Key]) -> String {
    keys.iter().map(ToString::to_string).collect::<Vec<_>>().join("+")
}

/// Waits for the response to a call of a node, and records it. Some clients wait as long as it takes, the others until
/// shortly after the deadline. Returns `None` if there is no response, for example because the node crashed.
pub(super) async fn send<T: Send>(
    run: &Run,
    running: &RunningNode,
    what: &str,
    deadline: Duration,
    call: impl Future<Output = Result<T, Unavailable>> + Send,
    describe: impl Fn(&T) -> String + Send,
) -> Response<T> {
    let response = running.until_crash(call);
    let response =
        if chance::happens(300) { response.await } else { Sim::timeout(deadline + GRACE, response).await.flatten() };
    record(run, running, what, response.as_ref(), describe);
    response
}

pub(super) fn record<T>(
    run: &Run,
    running: &RunningNode,
    what: &str,
    response: Option<&Result<T, Unavailable>>,
    describe: impl Fn(&T) -> String,
) {
    let host = running.incarnation.host;
    let response = match response {
        Some(Ok(value)) => describe(value),
        Some(Err(unavailable)) => format!("unavailable, {:?}", unavailable.reason),
        None => "no response".to_owned(),
    };
    run.world().history().record(format_args!("{what} on {host}: {response}"));
}

pub(super) fn describe(verdict: &Verdict) -> String {
    let remaining: Vec<u64> = verdict.limits().map(|limit| limit.remaining).collect();
    let decision = if verdict.admitted { "admitted" } else { "denied" };
    format!("{decision} by revision {}, remaining {remaining:?}", verdict.revision)
}

async fn decide(run: &Run, running: &RunningNode) {
    let keys = any_keys();
    let is_refund = keys.len() == 1 && keys[0].kind == Kind::Loose && chance::happens(100);
    let hits = if is_refund { -1 } else { 1 + i64::try_from(chance::below(3)).unwrap() };
    send_decision(run, running, &SentRequest::new(run, running, keys, hits)).await;
}

/// Returns whether the request was admitted; `None` without a decision.
pub(super) async fn send_decision(run: &Run, running: &RunningNode, sent: &SentRequest) -> Option<bool> {
    let what = format!("decide {} {}", names_of(&sent.keys), sent.request.hits);
    let call = running.node.limiter().decide(&sent.request, sent.deadline);
    let response = send(run, running, &what, sent.deadline, call, describe).await;
    let admitted = response.as_ref().and_then(|it| it.as_ref().ok()).map(|verdict| verdict.admitted);
    sent.report_decision(run, response);
    admitted
}

async fn check(run: &Run, running: &RunningNode, consistency: Consistency) {
    let mut sent = SentRequest::new(run, running, any_keys(), 0);
    if consistency == Consistency::Local {
        // A local read may be stale, so it is not compared with what clients knew before.
        sent.baseline = Baseline::default();
    }
    send_check(run, running, &sent, consistency).await;
}

pub(super) async fn send_check(run: &Run, running: &RunningNode, sent: &SentRequest, consistency: Consistency) {
    let what = format!("{consistency:?} check {}", names_of(&sent.keys));
    let call = running.node.limiter().check(&sent.request, consistency, sent.deadline);
    let response = send(run, running, &what, sent.deadline, call, describe).await;
    if let Some(Ok(verdict)) = response {
        sent.report_check(run, &verdict);
    }
}

async fn reset(run: &Run, running: &RunningNode) {
    let kinds = [Kind::Loose, Kind::Reserved, Kind::Short, Kind::Sliding, Kind::Bucket];
    reset_counter(run, running, Key::any(kinds[chance::index(kinds.len())])).await;
}

pub async fn reset_counter(run: &Run, running: &RunningNode, key: Key) {
    let sent = SentRequest::new(run, running, vec![key], 1);
    let what = format!("reset {}", names_of(&sent.keys));
    let call = running.node.limiter().reset(&sent.request, sent.deadline);
    send(run, running, &what, sent.deadline, call, |_| "done".to_owned()).await;
}

async fn create_or_delete_name(run: &Run, running: &RunningNode) {
    let deadline = any_deadline();
    if chance::happens(200) {
        let name = names::any_deletable();
        let call = running.node.limiter().delete_bucket(name.clone(), deadline);
        send(run, running, &format!("delete name {name}"), deadline, call, |()| "done".to_owned()).await;
        return;
    }
    let name = names::any();
    let call = running.node.limiter().create_bucket(&name, deadline);
    let what = format!("create name {name}");
    let response = send(run, running, &what, deadline, call, |outcome| format!("{outcome:?}")).await;
    if let Some(Ok(ClientNameOutcome::Created(id))) = response {
        run.verify(|witness, _| witness.names.created(&name, id));
    }
}

/// Queries any node for an id that a client has received.
async fn find_name(run: &Run, running: &RunningNode) {
    let Some(id) = run.witness().names.any_id() else { return };
    let deadline = any_deadline();
    let call = running.node.limiter().find_bucket(id, deadline);
    let response = send(run, running, &format!("find {id}"), deadline, call, |found| format!("{found:?}")).await;
    if let Some(Ok(found)) = response {
        run.verify(|witness, _| witness.names.found(id, found.as_deref()));
    }
}

async fn reserve(run: &Run, running: &RunningNode) {
    let hits = 1 + i64::try_from(chance::below(8)).unwrap();
    let kind = workload::KINDS[chance::index(workload::KINDS.len())];
    let kind = if kind == Kind::Long { Kind::Reserved } else { kind };
    let reserving = reserve_and_settle(run, running, Key::any(kind), hits);
    if kind == Kind::Bucket && run.ledger().level() >= ISOLATION {
        // The edits of other clients hardly ever come before the reserved hits have refilled.
        let editing = async {
            Sim::sleep(chance::millis(0, 50)).await;
            put_policy(run, running, workload::changed_bucket(), any_deadline()).await;
        };
        futures::future::join(reserving, editing).await;
    } else {
        reserving.await;
    }
}

/// Reserves hits under an id, and settles them later. Each request is sent again, through any node, until it is answered.
pub async fn reserve_and_settle(run: &Run, running: &RunningNode, key: Key, hits: i64) {
    let mut sent = SentRequest::new(run, running, vec![key], hits);
    if sent.counters.is_empty() {
        // This node has not joined yet, so it does not know the policies.
        return;
    }
    // The answer to a repetition can be from older policies.
    sent.baseline = sent.baseline.of_unchanged_domain();
    let id = format!("{:x}", Sim::random());
    let mut running = running.clone();
    let mut verdict = None;
    for earlier_tries in 0..TRIES {
        let key = running.node.rules().request_key("client", "default", &id, b"");
        let reservation = Reservation { ttl: chance::millis(500, 5000), slots: 1, wait: Duration::ZERO, owner: None };
        let options = AttemptOptions { key: Some(key), reservation: Some(reservation), ..AttemptOptions::default() };
        let call = running.node.limiter().attempt(&sent.request, options, sent.deadline);
        let what = format!("reserve {} {hits} as {id}", names_of(&sent.keys));
        match send(run, &running, &what, sent.deadline, call, |answer| format!("{answer:?}").chars().take(90).collect())
            .await
        {
            Some(Ok(Ok(answer))) => {
                verdict = Some(answer);
                break;
            }
            // An earlier request may have been admitted. If the outcome is `Ended`, it was.
            Some(Ok(Err(_))) if earlier_tries > 0 => break,
            // Nothing was sent to the cluster.
            Some(Ok(Err(_))) => return,
            // It may have been denied, which is not kept.
            _ => run.witness().record_unknown(&sent.counters, 0),
        }
        let Some(next) = any_running(run) else { break };
        running = next;
    }
    let Some(AttemptVerdict { verdict, reservation, .. }) = verdict else {
        return run.witness().record_unknown(&sent.counters, hits);
    };
    let status = |(key, counter): (&Key, &CounterId)| CounterStatus { key: *key, counter: *counter, remaining: 0 };
    let statuses: Vec<_> = sent.keys.iter().zip(&sent.counters).map(status).collect();
    let decision = (hits, verdict.admitted, verdict.revision);
    run.verify(|witness, ledger| witness.decided(ledger, &sent.baseline, &statuses, decision));
    let Some((reservation, _)) = reservation else { return };
    Sim::sleep(chance::millis(0, if chance::happens(500) { 600 } else { 3000 })).await;
    let used = chance::below(hits.unsigned_abs() + 2);
    for _ in 0..TRIES {
        let Some(running) = any_running(run) else { return };
        let call = running
            .node
            .limiter()
            .change_reservation(ReservationCommand::Settle { reservation, hits: used }, sent.deadline);
        let what = format!("settle {id} with {used}");
        if let Some(Ok(_)) = send(run, &running, &what, sent.deadline, call, |answer| format!("{answer:?}")).await {
            return;
        }
    }
}

pub(super) fn any_running(run: &Run) -> Option<RunningNode> {
    let running = run.world().all_running();
    (!running.is_empty()).then(|| running[chance::index(running.len())].clone())
}

/// Sends many requests for the same counter to one node, which then takes leases.
pub async fn use_leases(run: &Run, running: &RunningNode) {
    if chance::happens(100) {
        return change_leased_policies(run, running).await;
    }
    let name = workload::LEASED[chance::index(workload::LEASED.len() - 1)];
    if chance::happens(60) {
        let request = workload::leased_request(name, 1);
        let call = running.node.limiter().reset(&request, LARGE_DEADLINE);
        let what = format!("reset leased {name}");
        send(run, running, &what, LARGE_DEADLINE, call, |_| "done".to_owned()).await;
    }
    for _ in 0..10 + chance::below(40) {
        let request = workload::leased_request(name, 1 + i64::try_from(chance::below(3)).unwrap());
        let Some(counter) = matched_counters(running, &request).first().copied() else { return };
        let (baseline, deadline) = (run.witness().leases.revision, any_deadline());
        let call = running.node.limiter().decide(&request, deadline);
        let what = format!("decide leased {name} {}", request.hits);
        let response = send(run, running, &what, deadline, call, describe).await;
        let Some(Ok(verdict)) = response else { return };
        let (admitted, revisions) =
            (if verdict.admitted { request.hits.unsigned_abs() } else { 0 }, (verdict.revision, baseline));
        run.verify(|witness, ledger| witness.leases.decided(ledger.leases(), counter, admitted, revisions));
        Sim::sleep(chance::millis(0, 10)).await;
    }
}

async fn change_leased_policies(run: &Run, running: &RunningNode) {
    let policy = workload::leased_policy("unmatched", 1 + chance::below(1000));
    let change = PolicyChange::Put(Owner::Api, vec![policy.clone()]);
    let call = running.node.limiter().change_policies(change, LARGE_DEADLINE);
    let response =
        send(run, running, "change leased policies", LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await;
    if let Some(Ok(PolicyOutcome::Applied { revision })) = response {
        let known = &mut run.witness().leases.revision;
        *known = changed_at(running, &policy, revision).max(*known);
    }
}

/// The revision of an acknowledged change. The answer has a later one if the change had no effect.
fn changed_at(running: &RunningNode, policy: &Policy, answered: u64) -> u64 {
    running.node.rules().find(&policy.name).map_or(0, |(_, _, revision, _)| revision.min(answered))
}

pub async fn put_policy(run: &Run, running: &RunningNode, policy: Policy, deadline: Duration) {
    let change = PolicyChange::Put(Owner::Api, vec![policy.clone()]);
    let call = running.node.limiter().change_policies(change, deadline);
    let what = format!("change the limit of {} to {}", policy.name.name, policy.limits[0].limit);
    let response = send(run, running, &what, deadline, call, |outcome| format!("{outcome:?}")).await;
    if let Some(Ok(PolicyOutcome::Applied { revision })) = response {
        run.witness().changed(changed_at(running, &policy, revision));
    }
}

/// Sends a batch of requests, each of which matches very many counters.
async fn decide_large_batch(run: &Run, running: &RunningNode) {
    let requests: Vec<Request> = (0..=chance::below(CROWD_MAX)).map(|_| workload::crowd_request()).collect();
    let key = Key { kind: Kind::Crowd, client: "crowd" };
    let sent = requests.iter().map(|request| {
        let counters = matched_counters(running, request);
        let baseline = run.witness().begin(&counters).of_unchanged_domain();
        let keys = vec![key; counters.len()];
        SentRequest { keys, request: request.clone(), counters, baseline, deadline: LARGE_DEADLINE }
    });
    let sent: Vec<SentRequest> = sent.collect();
    let mut responses = vec![None; requests.len()];
    let done = |at: usize, response: &Result<Verdict, Unavailable>| {
        assert!(responses[at].replace(response.clone()).is_none(), "request {at} has two responses");
    };
    let has_ended = running.until_crash(running.node.limiter().decide_all(&requests, LARGE_DEADLINE, done)).await;
    assert!(has_ended.is_none() || responses.iter().all(Option::is_some), "a request has no response");
    for (sent, response) in sent.iter().zip(responses) {
        let what = format!("decide {} counters", sent.counters.len());
        record(run, running, &what, response.as_ref(), |verdict| {
            format!("{} by revision {}", verdict.admitted, verdict.revision)
        });
        sent.report_decision(run, response);
    }
}

/// Replaces all policies of one owner.
pub(super) async fn replace_policies(run: &Run, running: &RunningNode) {
    let policies = workload::large_set();
    let (count, bytes) = (policies.len(), policies.iter().map(Policy::encoded_bytes).sum::<usize>());
    let change = PolicyChange::ReplaceAll(Owner::Files, policies);
    let response = running.until_crash(running.node.limiter().change_policies(change, LARGE_DEADLINE)).await;
    let what = format!("replace the policies with {count} of {bytes} bytes");
    // No request matches these policies, so clients need not see the new revision.
    record(run, running, &what, response.as_ref(), |outcome| format!("{outcome:?}"));
}
