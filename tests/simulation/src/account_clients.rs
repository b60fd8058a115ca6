//! Simulated clients that change accounts: checks with costs, reservations, reports and grants. Each request has an id, and is
//! sent again through any node until it is answered. Only the checks of a gateway are sent once.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::feature_level::{ACCOUNTS, INVOICES};
use quorate_limits::{
    AccountChange, AccountOptions, AccountOutcome, Algorithm, Calendar, Consistency, Costs, Descriptor, Limit, Period,
    Policy, PolicyName, Request, RequestKey, ReservationCommand, ReservationId, ReservationOutcome,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{
    AdjustRequest, AttemptOptions, AttemptVerdict, ReportVerdict, Unavailable, UnavailableReason, Verdict,
};

use super::clients::{any_deadline, any_running, describe, ensure_policies, send};
use super::hold_clients::reserve_slots;
use super::host::HostInstant;
use super::oracles::accounts::{
    Amounts, CREDIT, DOMAIN, LIMITS, Operation, PeriodEnds, ReadingStart, THRESHOLDS, TOKENS, Ticket,
};
use super::run::Run;
use super::wall_clock::TIME_ZONE;
use super::world::RunningNode;
use super::{Sim, chance, workload};

pub const CUSTOMERS: [&str; 3] = ["a", "b", "c"];
const POLICY: &str = "billed";
/// For how long a request and its settlement are repeated. The cluster remembers an id for a minute, its clock may be fast, and
/// a copy may wait on a paused node.
pub const REPEATED_FOR: Duration = Duration::from_secs(30);

/// The policy that a request matches, and its id.
type RequestId<'a> = (&'a PolicyName, &'a str);

pub fn policy_name() -> PolicyName {
    PolicyName { namespace: DOMAIN.to_owned(), name: POLICY.to_owned() }
}

pub fn policy() -> Policy {
    let limit = |at: usize| {
        let ((name, limit), is_balance) = (LIMITS[at], at == CREDIT);
        Limit {
            name: name.to_owned(),
            algorithm: if is_balance { Algorithm::Balance } else { Algorithm::CalendarWindow },
            limit,
            window_ns: if is_balance { 0 } else { Period::Minute.nominal_ns() },
            burst: limit,
            calendar: (!is_balance).then(|| Calendar {
                period: Period::Minute,
                time_zone: TIME_ZONE.into(),
                starts_on: 1,
            }),
            soft: at == TOKENS,
            block_ns: 0,
            unit: (at > 0).then(|| name.into()),
        }
    };
    let mut policy = workload::policy_in(DOMAIN, POLICY, limit(0), Consistency::Exact);
    policy.limits.extend([TOKENS, CREDIT].map(limit));
    policy.options.accounts = Some(AccountOptions {
        thresholds: THRESHOLDS.into(),
        keep_periods: AccountOptions::KEEP_PERIODS_MAX,
        ..AccountOptions::default()
    });
    policy
}

/// The `countBy` key with a customer's value.
pub fn keys_of(customer: &str) -> Vec<(String, String)> {
    vec![("client_id".to_owned(), customer.to_owned())]
}

pub fn costs(amounts: Amounts) -> Costs {
    [TOKENS, CREDIT].into_iter().map(|at| (LIMITS[at].0, amounts[at])).collect()
}

pub fn request(customer: &str, operation: Operation, amounts: Amounts) -> Request {
    let descriptor = Descriptor {
        costs: costs(amounts),
        is_report: operation == Operation::Report,
        ..Descriptor::of([("kind", POLICY), ("client_id", customer)])
    };
    Request { domain: DOMAIN.into(), descriptors: [descriptor].into(), hits: amounts[0].cast_signed() }
}

pub fn grant_request(customer: &str, limit: usize, amount: u64, id: String) -> AdjustRequest {
    AdjustRequest {
        policy: policy_name(),
        client: keys_of(customer),
        limit: LIMITS[limit].0.to_owned(),
        change: AccountChange::Grant(amount.cast_signed()),
        id,
        by: "billing".to_owned(),
        note: None,
        time: None,
    }
}

/// Changes accounts until the run stops its clients.
pub async fn client(run: Arc<Run>) {
    let run = &*run;
    while run.clients_should_run() {
        Sim::sleep(chance::millis(1, 80)).await;
        let Some(running) = any_running(run).filter(|_| run.ledger().level() >= ACCOUNTS) else { continue };
        if !ensure_policies(run, &running, vec![policy()]).await {
            continue;
        }
        let customer = CUSTOMERS[chance::index(CUSTOMERS.len())];
        match chance::below(20) {
            0..7 => _ = charge(run, customer, Operation::Check, any_amounts(1)).await,
            7..9 => {
                // The oracle for events must know what a `Balance` had used at a grant, so none of that is given back.
                let amounts = [1, 1 + chance::below(40), 0];
                check_for_gateway(run, &running, customer, amounts, any_deadline()).await;
            }
            9..12 => _ = charge(run, customer, Operation::Reserve, any_amounts(1)).await,
            12..15 => _ = report(run, customer, any_amounts(chance::below(2))).await,
            15..18 => top_up(run, &running, customer).await,
            _ => {
                let limit = chance::index(CREDIT);
                grant(run, customer, limit, 1 + chance::below(LIMITS[limit].1)).await;
            }
        }
    }
}

/// Sometimes the cost in credit is not known yet.
fn any_amounts(calls: u64) -> Amounts {
    [calls, 1 + chance::below(40), if chance::happens(150) { 0 } else { 1 + chance::below(30) }]
}

/// Sends a request until it is answered, or `until` has passed. Also returns whether an earlier copy may take effect.
async fn repeat<T: Send, F: Future<Output = Result<T, Unavailable>> + Send>(
    run: &Run,
    (what, until): (&str, HostInstant),
    call: impl Fn(RunningNode, Duration) -> F + Send,
    describe: fn(&T) -> String,
) -> (Option<T>, bool) {
    let mut has_lost_copy = false;
    while Sim::now() < until && run.is_passing() {
        if let Some(running) = any_running(run) {
            if has_lost_copy {
                run.witness().accounts.count_repetition();
            }
            let deadline = any_deadline();
            let sent = call(running.clone(), deadline);
            match send(run, &running, what, deadline, sent, describe).await {
                Some(Ok(answer)) => return (Some(answer), has_lost_copy),
                Some(Err(unavailable)) => has_lost_copy |= unavailable.reason.may_have_taken_effect(),
                None => has_lost_copy = true,
            }
        }
        Sim::sleep(chance::millis(1, 100)).await;
    }
    (None, has_lost_copy)
}

pub fn unexpected(run: &Run, what: &str, answer: &dyn std::fmt::Debug) {
    run.world().history().record_violation(format_args!("{what} has the unexpected answer {answer:?}"));
}

/// Sends a check, or a reservation that it usually settles. Returns whether the request was charged.
pub async fn charge(run: &Run, customer: &'static str, operation: Operation, amounts: Amounts) -> bool {
    let began = run.witness().accounts.begin();
    let ticket = run.witness().accounts.send(customer, operation, amounts);
    let (what, until) = (format!("{operation:?} {amounts:?} of {customer} as {ticket}"), Sim::now() + REPEATED_FOR);
    let (request, reserves) = (request(customer, operation, amounts), operation == Operation::Reserve);
    let (answer, has_lost_copy) =
        send_attempt(run, (&what, until), (&policy_name(), &ticket.to_string()), &request, reserves).await;
    match answer {
        Some(Ok(AttemptVerdict { verdict, reservation, .. })) if verdict.admitted => {
            run.verify(|witness, _| witness.accounts.charged(ticket, ends_of(&verdict)));
            if let Some((reservation, _)) = reservation.filter(|_| chance::happens(900)) {
                Sim::sleep(chance::millis(0, 800)).await;
                settle(run, (ticket, reservation), until).await;
            }
            return true;
        }
        // The lost copy has made a reservation, whose time is over.
        Some(Err(ReservationOutcome::Ended)) if has_lost_copy && reserves => {
            run.verify(|witness, _| witness.accounts.charged(ticket, PeriodEnds::default()));
            return true;
        }
        Some(Ok(AttemptVerdict { verdict, .. })) => {
            // A denial is not remembered, so a lost copy may still be admitted.
            if !has_lost_copy {
                run.witness().accounts.refused(ticket);
            }
            report_denial(run, customer, amounts, began, &verdict);
        }
        Some(Err(outcome)) => unexpected(run, &what, &outcome),
        None if has_lost_copy => {}
        None => run.witness().accounts.refused(ticket),
    }
    false
}

/// Sends a check or a reservation until it is answered. Also returns whether an earlier copy may take effect.
pub async fn send_attempt(
    run: &Run,
    (what, until): (&str, HostInstant),
    id: RequestId<'_>,
    request: &Request,
    reserves: bool,
) -> (Option<Result<AttemptVerdict, ReservationOutcome>>, bool) {
    let reservation = reserve_slots(1, chance::millis(300, 3000), Duration::ZERO).reservation.filter(|_| reserves);
    let call = |running: RunningNode, deadline| {
        let reservation = reservation.clone();
        async move {
            let options = AttemptOptions { key: Some(key_of(&running, id)?), reservation, ..AttemptOptions::default() };
            running.node.limiter().attempt(request, options, deadline).await
        }
    };
    let describe_answer = |answer: &Result<AttemptVerdict, ReservationOutcome>| match answer {
        Ok(attempt) => describe(&attempt.verdict),
        Err(outcome) => format!("{outcome:?}"),
    };
    repeat(run, (what, until), call, describe_answer).await
}

/// The ledger recognizes these requests by their policy, which a node that lags may not know yet.
fn key_of(running: &RunningNode, (policy, id): RequestId<'_>) -> Result<RequestKey, UnavailableReason> {
    let rules = running.node.rules();
    rules.find(policy).ok_or(UnavailableReason::AwaitsPolicies)?;
    Ok(rules.request_key("client", DOMAIN, id, b""))
}

fn ends_of(verdict: &Verdict) -> PeriodEnds {
    std::array::from_fn(|at| verdict.limits().nth(at).and_then(|limit| limit.reset_at))
}

/// Sends a new report. Returns its ticket if it was acknowledged.
pub async fn report(run: &Run, customer: &'static str, amounts: Amounts) -> Option<Ticket> {
    let ticket = run.witness().accounts.send(customer, Operation::Report, amounts);
    match send_report(run, (&policy_name(), &ticket.to_string()), &request(customer, Operation::Report, amounts)).await
    {
        (Some(ReportVerdict { verdict, is_repeated }), has_lost_copy) if has_lost_copy || !is_repeated => {
            // The answer to a repetition may show a later period.
            let ends = if is_repeated { PeriodEnds::default() } else { ends_of(&verdict) };
            run.verify(|witness, _| witness.accounts.charged(ticket, ends));
            return Some(ticket);
        }
        (Some(_), _) => unexpected(run, &ticket.to_string(), &"repeated"),
        (None, true) => {}
        (None, false) => run.witness().accounts.refused(ticket),
    }
    None
}

/// Sends a report until it is answered. Also returns whether an earlier copy may take effect.
pub async fn send_report(run: &Run, id: RequestId<'_>, request: &Request) -> (Option<ReportVerdict>, bool) {
    let call = |running: RunningNode, deadline| async move {
        running.node.limiter().report(request, Some(key_of(&running, id)?), None, deadline).await
    };
    let describe_answer = |answer: &Result<ReportVerdict, ReservationOutcome>| match answer {
        Ok(report) => format!("{}, repeated: {}", describe(&report.verdict), report.is_repeated),
        Err(outcome) => format!("{outcome:?}"),
    };
    let what = format!("report {}", id.1);
    match repeat(run, (&what, Sim::now() + REPEATED_FOR), call, describe_answer).await {
        (Some(Ok(report)), has_lost_copy) if report.verdict.admitted => (Some(report), has_lost_copy),
        (Some(answer), _) => {
            unexpected(run, &what, &describe_answer(&answer));
            (None, true)
        }
        (None, has_lost_copy) => (None, has_lost_copy),
    }
}

/// Sends a check without an id. Returns its ticket if it got no decision: the node then gives back what it learns was charged,
/// unless it crashes first.
pub async fn check_for_gateway(
    run: &Run,
    running: &RunningNode,
    customer: &'static str,
    amounts: Amounts,
    deadline: Duration,
) -> Option<Ticket> {
    running.node.rules().find(&policy_name())?;
    let began = run.witness().accounts.begin();
    let ticket = run.witness().accounts.send(customer, Operation::Check, amounts);
    let (request, what) =
        (request(customer, Operation::Check, amounts), format!("authorize {amounts:?} of {customer}"));
    let call = running.node.limiter().decide_for_gateway(&request, deadline);
    match send(run, running, &what, deadline, call, describe).await {
        Some(Ok(verdict)) if verdict.admitted => {
            run.verify(|witness, _| witness.accounts.charged(ticket, ends_of(&verdict)));
        }
        Some(Ok(verdict)) => {
            run.witness().accounts.refused(ticket);
            report_denial(run, customer, amounts, began, &verdict);
        }
        Some(Err(unavailable)) if !unavailable.reason.may_have_taken_effect() => run.witness().accounts.refused(ticket),
        Some(Err(_)) | None => return Some(ticket),
    }
    None
}

fn report_denial(run: &Run, customer: &str, amounts: Amounts, began: ReadingStart, verdict: &Verdict) {
    let is_exceeded = |at: usize| verdict.limits().nth(at).is_some_and(|limit| limit.exceeded);
    if is_exceeded(CREDIT) {
        run.verify(|witness, _| witness.accounts.denied_by_balance(customer, amounts[CREDIT], began));
    } else if !is_exceeded(0) {
        run.world().history().record_violation(format_args!("{customer} was denied, but not by a hard limit"));
    }
}

async fn settle(run: &Run, (ticket, reservation): (Ticket, ReservationId), until: HostInstant) {
    let used = any_amounts(chance::below(3));
    run.witness().accounts.send_settlement(ticket, used);
    let what = format!("settle {ticket} with {used:?}");
    if send_settlement(run, (&what, until), reservation, Some(used[0]), &costs(used)).await {
        run.witness().accounts.settled(ticket);
    }
}

/// Sends a settlement until it is answered. Returns whether it was.
pub async fn send_settlement(
    run: &Run,
    (what, until): (&str, HostInstant),
    reservation: ReservationId,
    hits: Option<u64>,
    costs: &Costs,
) -> bool {
    let call = |running: RunningNode, deadline| async move {
        let command = ReservationCommand::SettleCosts { reservation, hits, costs: costs.clone() };
        match running.node.limiter().change_reservation(command, deadline).await? {
            // This node is catching up with an upgrade.
            ReservationOutcome::NotYet => Err(UnavailableReason::OlderMembers.into()),
            outcome => Ok(outcome),
        }
    };
    match repeat(run, (what, until), call, |outcome| format!("{outcome:?}")).await.0 {
        Some(ReservationOutcome::SettledCosts(_)) => return true,
        Some(outcome) => unexpected(run, what, &outcome),
        None => {}
    }
    false
}

/// Sends an adjustment until it is answered. Also returns whether an earlier copy may take effect.
pub async fn send_adjustment(run: &Run, what: &str, request: &AdjustRequest) -> (Option<AccountOutcome>, bool) {
    let call = |running: RunningNode, deadline| async move {
        running.node.limiter().adjust(request, deadline).await.map_err(Unavailable::from)
    };
    repeat(run, (what, Sim::now() + REPEATED_FOR), call, |outcome| format!("{outcome:?}")).await
}

/// Adds to the limit at this position. Returns whether that was acknowledged.
pub async fn grant(run: &Run, customer: &'static str, limit: usize, amount: u64) -> bool {
    let amounts = std::array::from_fn(|at| if at == limit { amount } else { 0 });
    let ticket = run.witness().accounts.send(customer, Operation::Grant, amounts);
    let note = (run.ledger().level() >= INVOICES && chance::happens(500)).then(|| format!("top-up of {amount}"));
    let request = AdjustRequest { note, ..grant_request(customer, limit, amount, ticket.to_string()) };
    let what = format!("grant {amounts:?} to {customer} as {ticket}");
    match send_adjustment(run, &what, &request).await {
        (Some(AccountOutcome::Adjusted { period: Some(period), is_repeated }), has_lost_copy)
            if has_lost_copy || !is_repeated =>
        {
            run.witness().accounts.granted(ticket, (!is_repeated).then_some(&*period));
            return true;
        }
        (Some(AccountOutcome::Booked(booked)), has_lost_copy)
            if booked.period.is_some() && (has_lost_copy || !booked.is_repeated) =>
        {
            run.witness().accounts.granted(ticket, booked.period.as_ref().filter(|_| !booked.is_repeated));
            return true;
        }
        (Some(outcome), _) => unexpected(run, &what, &outcome),
        (None, true) => {}
        (None, false) => run.witness().accounts.refused(ticket),
    }
    false
}

/// Adds credit through any node, while this one may remember that the customer had none left.
async fn top_up(run: &Run, running: &RunningNode, customer: &'static str) {
    for _ in 0..2 {
        ask(run, running, customer).await;
    }
    grant(run, customer, CREDIT, 1 + chance::below(150)).await;
    ask(run, running, customer).await;
}

/// Asks whether any credit is left. That charges nothing and needs no id, so a node may deny it by itself.
async fn ask(run: &Run, running: &RunningNode, customer: &str) {
    let (nothing, began) = (Amounts::default(), run.witness().accounts.begin());
    let (request, deadline) = (request(customer, Operation::Check, nothing), any_deadline());
    let call = running.node.limiter().decide(&request, deadline);
    let response = send(run, running, &format!("ask for credit of {customer}"), deadline, call, describe).await;
    if let Some(verdict) = response.and_then(Result::ok).filter(|verdict| !verdict.admitted) {
        report_denial(run, customer, nothing, began, &verdict);
    }
}
