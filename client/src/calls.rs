//! Sends requests until one node answers. It decides which requests may be repeated.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::activity::{Activity, Flood};
use crate::answer::{Answer, FULL_CODES, Failure};
use crate::clock::Deadline;
use crate::connection::announced_time;
use crate::hook::Hook;
use crate::nodes::Node;
use crate::nonce::{self, LatestNonce, NonceUse};
use crate::probes::{Prober, Sign, ask_overdue, find_leader};
use crate::request::{Call, Purpose};
use crate::request_body::{SentNonce, TooLate};
use crate::throttle::Throttle;
use crate::transport::{Attempt, Progress, Transport};
use crate::{CodedError, Error, OnUnavailable};

/// The pause after a failure. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A node has at least this long to answer before the next one is asked.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// An announced time is rounded down to a millisecond, and so are the timers of nodes.
const ROUNDING: Duration = Duration::from_millis(2);
/// Nodes remember the id of a check or report for a minute, so a later repetition could be charged again.
const ID_KEPT: Duration = Duration::from_secs(55);
/// A call that waits for quota leaves a silent node in time to ask another one while its nonce is valid.
const WAITING_ATTEMPT_MAX: Duration = Duration::from_secs(45);
/// A process that reads a response so long after its timeout was paused, which must not make a call fail open.
const PAUSED_MIN: Duration = Duration::from_millis(50);
const KNOWN_OUTAGE: &str = "the cluster has an outage";
const FLOODED: &str = "this process has too many calls in flight to tell whether the cluster is unavailable";

/// The codes which say that a request may have taken effect.
const UNCERTAIN_CODES: [&str; 4] = ["deadline_exceeded", "outcome_unknown", "internal", DENIAL_UNCONFIRMED];
const DENIAL_UNCONFIRMED: &str = "denial_unconfirmed";

/// Sends calls to the nodes.
pub(crate) struct Caller {
    pub transport: Arc<Transport>,
    /// Only a client that fails open has one.
    pub prober: Option<Arc<Prober>>,
    pub activity: Arc<Activity>,
    pub flood: Flood,
    /// Permits for the refunds and settlements that are repeated in the background.
    pub backlog: Semaphore,
    pub nonce: LatestNonce,
    pub throttle: Throttle,
    pub hook: Option<Hook>,
    pub deadline: Duration,
    /// See [`ClientBuilder::in_order`](crate::ClientBuilder::in_order).
    pub is_in_order: bool,
    /// See [`ClientBuilder::combine`](crate::ClientBuilder::combine).
    pub combines: bool,
    pub on_unavailable: OnUnavailable,
}

impl std::fmt::Debug for Caller {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Caller").field("deadline", &self.deadline).finish_non_exhaustive()
    }
}

impl Drop for Caller {
    /// Stops the probes, whose tasks outlive the client.
    fn drop(&mut self) {
        self.close();
    }
}

impl Caller {
    /// Sends a request until a node answers. A request that is not repeatable is sent again only if it certainly did
    /// not arrive. All statuses but server errors, such as 409, are answers.
    pub async fn call(&self, call: &Call) -> Result<Answer, CodedError> {
        let _work = self.activity.begin();
        self.ask(call, "").await
    }

    /// Like [`call`](Self::call), for a decision in this domain. The caller counts it as work.
    pub async fn ask(&self, call: &Call, domain: &str) -> Result<Answer, CodedError> {
        self.ask_and_keep_nonce(call, domain).await.0
    }

    /// Like [`ask`](Self::ask). It also returns the nonce with which a later call can repeat this one.
    pub async fn ask_and_keep_nonce(&self, call: &Call, domain: &str) -> (Result<Answer, CodedError>, NonceUse) {
        let mut attempts = Attempts::new(self, call, domain);
        let ending = attempts.run().await;
        let nonce = attempts.nonce.map_or(call.nonce, NonceUse::Inherited);
        (ending.map_err(CodedError::from).and_then(|answer| Ok(answer.ok_or(attempts.unanswered)?)), nonce)
    }

    /// Like [`call`](Self::call), but if no node answers, the last server error counts as the answer.
    pub async fn last_response(&self, call: Call) -> Result<Answer, CodedError> {
        // Anything else would become a part of the address.
        if !call.path.starts_with('/') {
            return Err(Error::Invalid("the path of a call must begin with /".to_owned()).into());
        }
        let _work = self.activity.begin();
        let call = call.purpose(Purpose::Custom);
        let mut attempts = Attempts::new(self, &call, "");
        let answer = attempts.run().await?.or_else(|| attempts.unanswered.server_error.take().map(|answer| *answer));
        Ok(answer.ok_or(attempts.unanswered)?)
    }

    /// The deadline of a call that should have reached a second node after half of this time.
    pub fn deadline_for(&self, time: Duration) -> Duration {
        if self.is_in_order { (time / 2).min(self.deadline) } else { time }
    }

    /// Refuses further calls, stops the probes, and closes the connections that no call uses.
    pub fn close(&self) {
        self.activity.close();
        if let Some(prober) = &self.prober {
            prober.outage.close();
        }
        for connections in &self.transport.connections {
            connections.retire();
        }
    }
}

/// How the attempts of a call end. Without an answer, its [`Unanswered`] says why.
type Ending = Result<Option<Answer>, Error>;

/// The attempts of one call.
struct Attempts<'a> {
    caller: &'a Caller,
    call: &'a Call,
    /// Empty unless the call asks for a decision.
    domain: &'a str,
    unanswered: Unanswered,
    /// Of the last attempt. Its `may_be_sent` holds only while that runs.
    progress: Progress,
    /// A combined request announces the time of its most patient check, so the next attempt would time out again.
    has_timed_out: bool,
    /// A node has ended the call, because the cluster has no space for it.
    is_cluster_full: bool,
    /// [`ID_KEPT`] after the first attempt that may take effect, if the call has a short-lived id.
    send_by: Option<Deadline>,
    /// That of the last attempt.
    nonce: Option<u64>,
    start: Instant,
}

/// A step of an attempt. It raises a suspicion if it is dropped unfinished, also because its caller has given up:
/// otherwise a client whose callers are all impatient would never learn of an outage.
struct Awaited<'a> {
    /// `None` once the step has finished.
    prober: Option<&'a Arc<Prober>>,
    domain: &'a str,
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        if let Some(prober) = self.prober {
            prober.suspect(self.domain);
        }
    }
}

impl<'a> Attempts<'a> {
    fn new(caller: &'a Caller, call: &'a Call, domain: &'a str) -> Self {
        Self {
            caller,
            call,
            domain,
            unanswered: Unanswered { may_be_denied: call.was_denial_unconfirmed, ..Unanswered::default() },
            progress: Progress::default(),
            has_timed_out: false,
            is_cluster_full: false,
            send_by: None,
            nonce: None,
            start: Instant::now(),
        }
    }

    /// The prober, if the client admits this call during an outage.
    fn prober(&self) -> Option<&'a Arc<Prober>> {
        self.caller.prober.as_ref().filter(|_| self.call.purpose.may_fail_open())
    }

    fn suspect(&self) {
        if let Some(prober) = self.prober() {
            prober.suspect(self.domain);
        }
    }

    async fn run(&mut self) -> Ending {
        if self.caller.activity.is_closed() && self.call.purpose != Purpose::FollowUp {
            return Err(Error::Closed);
        }
        let now = self.start;
        let _in_flight = self.call.purpose.is_decided().then(|| self.caller.flood.begin());
        let outage = self.prober().map(|prober| prober.outage.begin_call(now));
        let ending = match outage {
            Some(None) => None,
            Some(Some(became_known)) => tokio::select! {
                biased;
                ending = self.ask_nodes(now) => Some(ending),
                () = became_known => None,
            },
            None => Some(self.ask_nodes(now).await),
        };
        if matches!(ending, Some(Ok(None))) && self.is_own_overload(now) {
            self.unanswered.is_own_overload = true;
            self.unanswered.reasons.push(FLOODED.to_owned());
        }
        let ending = ending.unwrap_or_else(|| {
            self.unanswered.is_own_overload = false;
            let failure = if self.progress.may_be_sent { Failure::Unknown } else { Failure::NotSent };
            self.unanswered.note(failure(KNOWN_OUTAGE.to_owned()));
            Ok(None)
        });
        match (ending, self.unanswered.failed_open.take()) {
            (Ok(Some(answer)), Some(_)) if answer.has_decision() => Ok(Some(answer)),
            (_, Some(failed_open)) if !self.unanswered.may_be_denied => Ok(Some(*failed_open)),
            (ending, _) => ending,
        }
    }

    /// Whether this client's other calls may be why a call that began at `start` has no decision. Then only a known
    /// outage admits it. A flood can cause any failure but a full cluster.
    fn is_own_overload(&self, start: Instant) -> bool {
        let Some(prober) = self.prober() else { return false };
        let was_crowded_out = self.progress.was_queued_long && prober.outage.has_decision_since(start);
        was_crowded_out || (!self.is_cluster_full && self.caller.flood.has_affected(start))
    }

    async fn ask_nodes(&mut self, now: Instant) -> Ending {
        let within = self.call.deadline.unwrap_or(self.caller.deadline);
        let flow = if self.caller.is_in_order {
            // Boxed, so that the future of each check is not as large as both ways together.
            Box::pin(self.each_once(within)).await
        } else {
            self.in_turns(now, within).await
        };
        flow.break_value().unwrap_or(Ok(None))
    }

    /// Asks the nodes in turns, for at most `within` and the call's own wait.
    async fn in_turns(&mut self, mut now: Instant, within: Duration) -> ControlFlow<Ending> {
        let call = self.call;
        let transport = &self.caller.transport;
        let end = now + within + call.wait.unwrap_or_default();
        let left = || end.saturating_duration_since(Instant::now());
        let mut pause = PAUSE_MIN;
        let mut failures = 0;
        while now < end {
            if call.waits_for_quota() {
                Box::pin(find_leader(transport, self.domain, within / 4, end - within)).await;
                now = Instant::now();
            }
            let failure = match self.next_node(now, end).await {
                Ok(node) => {
                    let left = left();
                    // A node that began the whole wait again would outlast the call, and so count as unavailable.
                    let wait = left.saturating_sub(within);
                    self.attempt(node, wait, patience_for(call, left, wait), end).await?
                }
                Err(failure) => failure,
            };
            // These attempts are followed by another only if that is promising.
            let skips_pause = match failure {
                Failure::FailedOpen(_) => true,
                Failure::Declined(..) => !call.is_repeatable,
                _ => false,
            };
            // The same nodes fail again and again.
            self.unanswered.reasons.clear();
            self.unanswered.note(failure);
            if self.unanswered.may_have_happened && !call.is_repeatable {
                break;
            }
            failures += 1;
            // It pauses only after it has had a try for each node.
            if !skips_pause && failures >= transport.nodes.count() {
                tokio::time::sleep(pause.min(left())).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
            now = Instant::now();
        }
        Continue(())
    }

    /// Asks one node after the other. Each has `within` and the call's own wait.
    async fn each_once(&mut self, within: Duration) -> ControlFlow<Ending> {
        let nodes = self.caller.transport.nodes.in_order(within).await.unwrap_or_else(|reason| {
            self.suspect();
            self.unanswered.note(Failure::NotSent(reason));
            vec![]
        });
        let wait = self.call.wait.unwrap_or_default();
        let start = Instant::now();
        for node in nodes {
            let wait = if self.call.waits_for_quota() { wait.saturating_sub(start.elapsed()) } else { wait };
            let failure = self.attempt(node, wait, within + wait, Instant::now() + 2 * within + wait).await?;
            self.unanswered.note(failure);
            // The next node would begin the whole wait again. The caller knows how much of it is left.
            if self.unanswered.may_have_happened && !(self.call.is_repeatable && wait.is_zero()) {
                break;
            }
        }
        Continue(())
    }

    /// The node to ask next, as soon as the names of the endpoints are resolved.
    async fn next_node(&self, now: Instant, end: Instant) -> Result<Node, Failure> {
        let transport = &self.caller.transport;
        let prefers_leader = transport.prefers_leader || self.call.waits_for_quota();
        let choice = if let Some(choice) = transport.nodes.next_if_resolved(now, prefers_leader) {
            choice
        } else {
            let mut awaited = Awaited { prober: self.prober(), domain: self.domain };
            let choice = timeout_at(end, transport.nodes.next(prefers_leader)).await;
            let choice =
                choice.unwrap_or_else(|_| Err("the names of the endpoints did not resolve in time".to_owned()));
            let choice = choice.map_err(Failure::NotSent)?;
            awaited.prober = None;
            choice
        };
        if choice.has_found_overdue {
            self.suspect();
        }
        for node in choice.to_ask {
            tokio::spawn(ask_overdue(Arc::clone(transport), node));
        }
        Ok(choice.node)
    }

    /// Sends the call to one node. It continues with a failure after which another attempt may help.
    ///
    /// If the node refuses the nonce, the next request gets the same `patience` again, but no time after `last`.
    async fn attempt(
        &mut self,
        node: Node,
        mut wait: Duration,
        patience: Duration,
        last: Instant,
    ) -> ControlFlow<Ending, Failure> {
        if self.call.has_short_lived_id() && !self.unanswered.may_have_happened {
            self.send_by = Some(Deadline::now().after(ID_KEPT));
        } else if self.send_by.is_some_and(Deadline::has_passed) {
            // Only a suspension lets the id expire before the timers say so, and the nodes are not to blame for that.
            if self.start.elapsed() < ID_KEPT {
                self.unanswered.note(Failure::TooLate);
            }
            return Break(Ok(None));
        }
        let transport = &self.caller.transport;
        let mut start = Instant::now();
        let mut end = start + patience;
        let identity = match transport.identities.current(end).await {
            Ok(identity) => identity,
            Err(reason) => return self.without_credentials(reason, end),
        };
        self.nonce = match self.call.nonce {
            NonceUse::Nothing => None,
            // With a later nonce, a retry could be charged after its first charge is forgotten.
            NonceUse::Latest if self.is_retry() => self.nonce,
            NonceUse::Latest => Some(self.caller.nonce.get()),
            NonceUse::Inherited(nonce) => Some(nonce),
        };
        let besides_wait = patience.saturating_sub(wait);
        let result = loop {
            let call = self.call.with_wait(wait);
            let is_retry = self.is_retry();
            let nonce = self.nonce.map(|number| SentNonce { number, is_retry });
            let may_combine = self.caller.combines && !self.has_timed_out && !is_retry && self.call.is_prompt();
            let mut awaited = Awaited { prober: self.prober(), domain: self.domain };
            self.progress = Progress::default();
            let Self { send_by, ref mut progress, .. } = *self;
            let attempt = Attempt {
                node,
                call: &call,
                identity: &identity,
                start,
                end,
                wait,
                send_by,
                nonce,
                may_combine,
                progress,
            };
            let result = transport.attempt(attempt).await;
            (awaited.prober, self.progress.may_be_sent) = (None, false);
            let Some(current) = result.as_ref().ok().and_then(|answer| self.learn_nonce(answer)) else { break result };
            let now = Instant::now();
            if is_retry {
                // The response to a denied retry may have been lost.
                self.unanswered.may_be_denied = true;
                self.unanswered.note(Failure::TooLate);
                return Break(Ok(None));
            }
            if now >= last.max(end + PAUSED_MIN) {
                return Continue(Failure::TooLate);
            }
            if now >= last {
                return Continue(Failure::NotSent("no time was left for a new nonce".to_owned()));
            }
            self.nonce = Some(current);
            wait = wait.saturating_sub(now - start);
            start = now;
            end = last.min(now + wait + besides_wait);
        };
        self.note_sign(&result);
        // The announced time does not include the wait.
        let patience = (end - start).saturating_sub(wait);
        match result {
            // The caller would fail open for a response that it cannot read, such as a proxy's 429.
            Ok(answer) if self.unanswered.may_be_denied && answer.has_decision() && !answer.has_limits() => {
                Continue(Failure::Unknown("a response has no decision, and the request was denied before".to_owned()))
            }
            Ok(answer) => Break(Ok(Some(Answer {
                is_repeated: self.unanswered.may_have_happened,
                was_denial_unconfirmed: self.unanswered.may_be_denied,
                ..answer
            }))),
            Err(Failure::FailedOpen(_)) if self.unanswered.may_be_denied => {
                Continue(Failure::Unknown("a node has no decision, and the request was denied before".to_owned()))
            }
            Err(Failure::FailedOpen(_)) if lacked_time(start, patience) && self.caller.flood.has_affected(start) => {
                Continue(Failure::Unknown("a node has not decided in time during a flood of calls".to_owned()))
            }
            Err(Failure::FailedOpen(answer)) if !self.may_get_decision(start, patience) => Break(Ok(Some(*answer))),
            Err(Failure::Declined(reason, answer)) if self.ends_with(&answer) => {
                self.is_cluster_full = answer.has_code_in(&FULL_CODES);
                self.unanswered.note(Failure::Declined(reason, answer));
                Break(Ok(None))
            }
            Err(failure) => {
                self.has_timed_out |= Instant::now() >= end;
                Continue(failure)
            }
        }
    }

    /// Whether an earlier copy with the present nonce may have been charged.
    fn is_retry(&self) -> bool {
        let follows_a_copy = self.unanswered.may_have_happened || matches!(self.call.nonce, NonceUse::Inherited(_));
        follows_a_copy && self.nonce.is_some_and(|nonce| nonce != nonce::MISSING)
    }

    /// Gives the nonce of an answer to the client. Returns it if the answer refuses the call's own, which may be replaced.
    fn learn_nonce(&self, answer: &Answer) -> Option<u64> {
        self.nonce?;
        let Some(current) = nonce::of_refusal(answer) else {
            if let Some(later) = answer.nonce {
                self.caller.nonce.raise(later);
            }
            return None;
        };
        self.caller.nonce.replace(current);
        (self.call.nonce == NonceUse::Latest).then_some(current)
    }

    /// Whether the call ends after a node has declined it. Repeatable calls wait for better times, unless the whole
    /// cluster is full and they can fail open.
    fn ends_with(&self, declined: &Answer) -> bool {
        if declined.has_code_in(&FULL_CODES) {
            !self.call.is_repeatable || self.prober().is_some()
        } else {
            !self.call.is_repeatable && !self.caller.transport.nodes.has_healthy()
        }
    }

    /// Credentials that cannot be used are the service's own error, which must not fail open like an outage.
    fn without_credentials(&self, reason: String, end: Instant) -> ControlFlow<Ending, Failure> {
        // After other failures, the source may have had only the last moment of the call.
        let lacked_time = !self.unanswered.reasons.is_empty() && Instant::now() >= end;
        if self.call.purpose.is_decided() && !self.unanswered.may_have_happened && !lacked_time {
            Break(Err(Error::Invalid(reason)))
        } else {
            Continue(Failure::NotSent(reason))
        }
    }

    /// Raises or ends the suspicion of an outage.
    fn note_sign(&self, result: &Result<Answer, Failure>) {
        let Some(prober) = &self.caller.prober else { return };
        match Sign::of(result) {
            Sign::Decided if self.call.purpose.is_decided() => prober.outage.end(Some((self.domain, Instant::now()))),
            Sign::Full => prober.outage.end(None),
            Sign::Undecided => self.suspect(),
            Sign::Decided | Sign::Refused => {}
        }
    }

    /// Whether another attempt is worth its time after a policy has failed open: that node alone may be cut off, or it
    /// had too little time for an election.
    fn may_get_decision(&self, start: Instant, patience: Duration) -> bool {
        let may_repeat = self.call.purpose == Purpose::Check && self.call.is_repeatable;
        may_repeat && (lacked_time(start, patience) || self.caller.transport.nodes.has_healthy())
    }
}

/// How much of the time that is `left` an attempt gets, including its `wait`.
fn patience_for(call: &Call, left: Duration, wait: Duration) -> Duration {
    if !call.is_repeatable {
        return left;
    }
    // The other half is for the next node.
    let half = (left.saturating_sub(wait) / 2).max(PATIENCE_MIN);
    let patience = left.min(wait + half);
    if call.waits_for_quota() { patience.min(WAITING_ATTEMPT_MAX) } else { patience }
}

/// Whether the node has used all the time that an attempt has announced to it.
fn lacked_time(start: Instant, patience: Duration) -> bool {
    announced_time(patience).is_some_and(|time| start.elapsed() + ROUNDING >= time)
}

/// What is known about a call that no node has answered.
#[derive(Debug, Default)]
struct Unanswered {
    reasons: Vec<String>,
    may_have_happened: bool,
    is_own_overload: bool,
    /// The cluster has denied an attempt, or may have. Not even a known outage admits the call.
    may_be_denied: bool,
    /// It holds for all attempts that may have arrived.
    code: Option<String>,
    /// The last response with a server error.
    server_error: Option<Box<Answer>>,
    /// The last admission by a policy that fails open. The call ends with it unless a decision follows.
    failed_open: Option<Box<Answer>>,
}

impl Unanswered {
    fn note(&mut self, failure: Failure) {
        let reason = match failure {
            Failure::NotSent(reason) => reason,
            Failure::TooLate => {
                self.is_own_overload = true;
                TooLate.to_string()
            }
            Failure::Unknown(reason) => {
                self.note_arrival(None);
                reason
            }
            Failure::Undecided(reason, answer) => {
                self.may_be_denied |= answer.has_code_in(&[DENIAL_UNCONFIRMED]);
                self.note_arrival(answer.error_code());
                self.server_error = Some(answer);
                reason
            }
            Failure::Declined(reason, answer) => {
                let may_have_happened = self.may_have_happened;
                self.note_arrival(answer.error_code());
                self.may_have_happened = may_have_happened;
                reason
            }
            Failure::FailedOpen(answer) => {
                self.note_arrival(None);
                self.failed_open = Some(answer);
                return;
            }
        };
        self.reasons.push(reason);
    }

    /// Most codes promise that nothing was changed, which one attempt cannot promise for the others.
    fn note_arrival(&mut self, code: Option<String>) {
        let is_uncertain = |code: &Option<String>| code.as_deref().is_some_and(|code| UNCERTAIN_CODES.contains(&code));
        if !self.may_have_happened || is_uncertain(&code) {
            self.code = code;
        } else if !is_uncertain(&self.code) && self.code != code {
            self.code = None;
        }
        self.may_have_happened = true;
    }
}

impl From<Unanswered> for CodedError {
    fn from(Unanswered { reasons, may_have_happened, code, is_own_overload, may_be_denied, .. }: Unanswered) -> Self {
        let reason = if reasons.is_empty() { "the deadline is too short".to_owned() } else { reasons.join("; ") };
        let never_fails_open = is_own_overload || may_be_denied;
        Self { error: Error::Unavailable { reason, may_have_happened }, code, never_fails_open }
    }
}

#[cfg(test)]
mod tests;
