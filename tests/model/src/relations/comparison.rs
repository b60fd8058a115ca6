//! Runs a history with and without its extra lines, and compares all answers.

use quorate_limits::feature_level::INVOICES;
use quorate_limits::{Limit, Total};

use super::Difference;
use super::answer::{Answer, Quota};
use super::author::named;
use super::cluster::{Cluster, LEAP_NS, request_of, without_hits};
use super::step::{Line, Step};
use super::story::Asking;
use crate::generator::{CLIENTS, PLANS};

/// `perform` takes the steps of the second run.
pub fn difference(history: &[Line], level: u32, perform: impl Fn(&mut Cluster, &Step) -> Answer) -> Option<Difference> {
    let (mut first, mut second) = (Cluster::new(level), Cluster::new(level));
    // After each line, so that a wrong counter shows at the line that has caused it.
    let reads = PLANS.map(|plan| request_of(CLIENTS[0], plan, 0));
    for (line, Line { step, is_extra }) in history.iter().enumerate() {
        let differs = |what: &str, first: &Answer, second: &Answer| {
            Some(Difference { line, text: format!("{what}\n  first run:  {first}\n  second run: {second}") })
        };
        // Such a refund is a request during the wrong date, and goes to the window that is open by that date.
        if matches!(step, Step::Wait(span_ns) if second.is_date_wrong() && second.refunds_on_expiry_within(*span_ns)) {
            return None;
        }
        // So is a reservation that becomes used. Its events keep the wrong date, which also decides how long its period stays.
        if matches!(step, Step::Wait(_)) && second.is_date_wrong() && ends_a_reservation(&second, step) {
            return None;
        }
        // A period that has moved back with the date is final once it has ended there.
        if matches!(step, Step::Wait(span_ns) if second.is_date_wrong() && second.ends_a_period_within(*span_ns)) {
            return None;
        }
        // After a small step back, accounts skip the periods whose statements may have been complete. A leap marks those
        // statements as lost for good, so the periods begin again.
        if matches!(step, Step::DateGoesBack(by_ns) if *by_ns > LEAP_NS && first.is_date_behind() && level >= INVOICES)
        {
            return None;
        }
        if is_missed(&first, &second, step) {
            return None;
        }
        let answer = perform(&mut second, step);
        if !is_extra {
            // Memory is finite, so a full share may refuse a client that it does not count yet. The runs then differ for good.
            // A denial needs no room, so a blocked client gets it even after its hits are gone.
            let is_denied = || first.copy().perform(step).verdict.starts_with("denied");
            if answer.full.as_ref().is_some_and(|policy| !is_counted(&first, step, policy) && !is_denied()) {
                return None;
            }
            // For the same reason its node may get no lease, and its report to an account may skip another policy. These answers
            // do not name the full policy.
            let is_crowded = history[..line].iter().any(|line| matches!(line.step, Step::Crowd));
            let is_new = |quota: &Quota| !is_counted(&first, step, &quota.policy);
            let is_report =
                matches!(step, Step::Check(request) if request.descriptors[0].is_report) && level >= INVOICES;
            if is_crowded && (is_report || matches!(step, Step::Lease { .. })) && answer.limits.iter().any(is_new) {
                return None;
            }
            let mut expected = first.perform(step);
            // Nor need a denial open an account for its running counter, or for a new limit.
            if is_crowded && answer.verdict.starts_with("denied") && lacks_an_account(&first, &second) {
                return None;
            }
            // An account measures it against its period's limit, and a plain counter against that of the reservation.
            if second.hides_accounts {
                expected.overdrawn.clone_from(&answer.overdrawn);
            }
            if expected != answer {
                return differs("the answer differs", &expected, &answer);
            }
        }
        // A deleted policy denies nobody, so its events say so, and a later denial gets an event of its own.
        if second.lacks_policies() && cut_offs(&second) < cut_offs(&first) {
            return None;
        }
        // A read is a request too.
        for read in reads.iter().filter(|_| !second.is_date_wrong() && !second.lacks_policies()) {
            let (expected, answer) = (first.read(read), second.read(read));
            if expected != answer {
                return differs(&format!("then a check of {} differs", Asking(read)), &expected, &answer);
            }
        }
        let is_readable = !second.is_date_wrong() && !second.lacks_policies();
        if let Some(text) = is_readable.then(|| other_statement(&first, &second)).flatten() {
            return Some(Difference { line, text });
        }
    }
    None
}

/// Whether time does something in the first run that the accounts of the second cannot follow: they keep their plan while their
/// policy is deleted or the date is wrong, and their periods end once they have been retired for a year.
fn is_missed(first: &Cluster, second: &Cluster, step: &Step) -> bool {
    let span_ns = match *step {
        Step::Wait(span_ns) if second.lacks_policies() || second.is_date_wrong() => span_ns,
        Step::MoveDate(by_ns) if second.lacks_policies() => by_ns.max(0).unsigned_abs(),
        _ => return false,
    };
    let may_close = span_ns > Limit::WINDOW_NS_MAX / 2 && !first.machine.account_memory().is_empty();
    first.changes_a_plan_within(span_ns) || may_close
}

fn ends_a_reservation(cluster: &Cluster, step: &Step) -> bool {
    let mut after = cluster.copy();
    after.perform(step);
    after.reserved() < cluster.reserved()
}

/// How many events say that their client is cut off.
fn cut_offs(cluster: &Cluster) -> usize {
    cluster.events().iter().filter(|event| event.is_cut_off == Some(true)).count()
}

/// Whether the first client has an account only in the first run.
fn lacks_an_account(first: &Cluster, second: &Cluster) -> bool {
    let request = request_of(CLIENTS[0], PLANS[0], 0);
    ["p", "q"].map(named).iter().any(|name| first.accounts(name, &request) > second.accounts(name, &request))
}

/// Compares the accounts and events of the first client.
pub fn other_statement(first: &Cluster, second: &Cluster) -> Option<String> {
    let client = &crate::client_of(&request_of(CLIENTS[0], PLANS[0], 0).descriptors[0]);
    ["p", "q"].into_iter().find_map(|policy| {
        let [expected, found] = [first, second].map(|cluster| cluster.statement(&named(policy), client));
        // Two events can read the same, so a line of the other run cancels only one of them.
        let only = |one: &[String], other: &[String]| {
            let mut rest = one.to_vec();
            for line in other {
                if let Some(at) = rest.iter().position(|it| it == line) {
                    rest.remove(at);
                }
            }
            rest
        };
        (expected != found).then(|| {
            let (first, second) = (only(&expected, &found).join("; "), only(&found, &expected).join("; "));
            format!("then the accounts of {policy} differ\n  first run:  {first}\n  second run: {second}")
        })
    })
}

fn is_counted(cluster: &Cluster, step: &Step, policy: &str) -> bool {
    let (Step::Check(request)
    | Step::CheckWaiting(request)
    | Step::Reserve { request, .. }
    | Step::Lease { request, .. }) = step
    else {
        // An adjustment needs room for its id.
        return !matches!(step, Step::Adjust(_));
    };
    // A block would hide whether hits still count.
    let mut limits = cluster.without_lockouts().read(&without_hits(request)).limits;
    limits.retain(|quota| quota.policy == policy);
    // A client pays for its account when it gets it.
    if limits.iter().any(|quota| matches!(quota.state.total, Total::OfAccount { .. })) {
        return cluster.accounts(&named(policy), request) > 0;
    }
    limits.iter().any(Quota::is_in_use)
}
