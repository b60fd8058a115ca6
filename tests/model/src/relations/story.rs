//! A history in words.

use std::fmt::{self, Display, Formatter};

use quorate_limits::{
    Algorithm, Consistency, Costs, Enforcement, KeyMatch, Limit, OnExpiry, OnUnavailable, Overdraft, Override, Policy,
    QuotaOverride, Request, ValueMatch,
};

use super::step::{Line, Step};
use crate::SECOND;
use crate::adjusting::Adjusting;
use crate::client_of;

/// Nanoseconds.
pub struct Span(pub u64);

impl Display for Span {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match (self.0 / SECOND, self.0 % SECOND) {
            _ if self.0 == u64::MAX => write!(f, "for ever"),
            (seconds, 0) => write!(f, "{seconds} s"),
            (seconds, rest) => write!(f, "{seconds}.{} s", format!("{rest:09}").trim_end_matches('0')),
        }
    }
}

pub struct Asking<'a>(pub &'a Request);

impl Display for Asking<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let descriptors = self.0.descriptors.iter().map(|descriptor| {
            let values = client(&client_of(descriptor));
            let given =
                descriptor.limit.map(|it| format!(" with its own limit of {} in {}", it.hits, Span(it.window_ns)));
            let (hits, costs) = (descriptor.hits.unwrap_or(self.0.hits), costs(&descriptor.costs));
            let report = if descriptor.is_report { " as a report" } else { "" };
            let time = descriptor.time.map_or_default(|time| format!(" of {}", time.date()));
            format!("{hits} hits{costs} for {values}{}{report}{time}", given.unwrap_or_default())
        });
        f.write_str(&joined(descriptors, " and "))
    }
}

/// Extra lines start with a plus.
pub fn story(history: &[Line]) -> String {
    joined(
        history.iter().map(|line| format!("{} {}", if line.is_extra { '+' } else { ' ' }, sentence(&line.step))),
        "\n",
    )
}

fn joined(parts: impl IntoIterator<Item = String>, separator: &str) -> String {
    parts.into_iter().collect::<Vec<_>>().join(separator)
}

fn costs(costs: &Costs) -> String {
    joined(costs.iter().map(|(unit, cost)| format!(", {cost} {unit}")), "")
}

fn client(keys: &[(String, String)]) -> String {
    joined(keys.iter().map(|(_, value)| value.clone()), "/")
}

fn sentence(step: &Step) -> String {
    match step {
        Step::Apply(it) => format!("apply {}", policy(it)),
        Step::Delete(name) => format!("delete policy {}", name.name),
        Step::AddInline(name, it) => format!("add to policy {}: {}", name.name, inline(it)),
        Step::Write(it) => format!("write {}", object(it)),
        Step::Remove(name) => format!("delete override {}", name.name),
        Step::ApplyAgain => "apply the same set again".to_owned(),
        Step::DeleteForAWhile => "all policies are deleted, until the next step that needs them".to_owned(),
        Step::ToggleOnUnavailable => "change onUnavailable, and change it back".to_owned(),
        Step::Check(request) => format!("check {}", Asking(request)),
        Step::CheckWaiting(request) => format!("check {}, with wait", Asking(request)),
        Step::ResetPolicy(name, request) => {
            format!("{} in policy {}", sentence(&Step::Reset(request.clone())), name.name)
        }
        Step::Report(name, request) => format!("report #{name}: {}", Asking(request)),
        Step::Reset(request) => format!("reset {}", Asking(request).to_string().replace("0 hits for ", "")),
        Step::Reserve { name, request, ttl_ns, owner, has_id, partial } => {
            let owner = owner.as_ref().map_or_default(|owner| format!(", owner {owner}"));
            let (id, partial) = (if *has_id { ", with id" } else { "" }, if *partial { ", partial" } else { "" });
            format!("reserve #{name}: {}, ttl {}{owner}{id}{partial}", Asking(request), Span(*ttl_ns))
        }
        Step::Settle { name, hits, costs: named } => {
            format!("settle #{name} with {} hits{}", hits.map_or("its".to_owned(), |it| it.to_string()), costs(named))
        }
        Step::Adjust(Adjusting { policy, client: keys, limit, change, id, .. }) => {
            format!("adjust {}/{limit} of {} with id {id}: {change:?}", policy.name, client(keys))
        }
        Step::Forget(policy, keys) => format!("delete the accounts of {} in {}", client(keys), policy.name),
        Step::Lease { name, request } => format!("lease #{name}: up to {}", Asking(request)),
        Step::Return { name, used_percent } => format!("return #{name}, {used_percent} % used"),
        Step::Lock { name, lock, permits, owner, ttl_ns } => {
            format!("lock #{name}: {lock} with {permits} permits, ttl {}, owner {owner}", Span(*ttl_ns))
        }
        Step::Renew { name, ttl_ns } => format!("renew #{name} for {}", Span(*ttl_ns)),
        Step::Release(name) => format!("release #{name}"),
        Step::RenewOwner { owner, ttl_ns } => format!("renew owner {owner} for {}", Span(*ttl_ns)),
        Step::Crowd => "new clients fill the share".to_owned(),
        Step::Wait(span_ns) => format!("wait {}", Span(*span_ns)),
        Step::MoveDate(by_ns) => {
            format!("move the date {} by {}", if *by_ns < 0 { "back" } else { "ahead" }, Span(by_ns.unsigned_abs()))
        }
        Step::DateGoesBack(by_ns) => format!("the date is {} behind, until the next request", Span(*by_ns)),
        Step::LateCopy(choice) => format!("a copy of decided reservation {choice}, modulo their number, arrives"),
        Step::Restart => "restart from a snapshot".to_owned(),
        Step::Backup => "back up".to_owned(),
        Step::Restore { clock_error_ns: 0 } => "restore".to_owned(),
        Step::Restore { clock_error_ns: error } => {
            format!(
                "restore, with a clock {} {}",
                Span(error.unsigned_abs()),
                if *error < 0 { "behind" } else { "ahead" }
            )
        }
    }
}

fn policy(policy: &Policy) -> String {
    let options = &policy.options;
    let unusual = [
        (!policy.matches.is_empty(), format!("if {}", conditions(&policy.matches))),
        (policy.count_by != ["client_id"], format!("by [{}]", policy.count_by.join(", "))),
        (!options.addresses.is_empty(), "by network".to_owned()),
        (policy.enforcement != Enforcement::Enforce, format!("{:?}", policy.enforcement)),
        (policy.on_unavailable == OnUnavailable::Allow, "fails open".to_owned()),
        (options.fallback, "fallback".to_owned()),
        (options.overdraft == Overdraft::Allow, "overdraft".to_owned()),
        (options.on_expiry == OnExpiry::Refund, "refunds on expiry".to_owned()),
        (options.consistency == Consistency::Leased, "Leased".to_owned()),
        (options.accounts.is_some(), joined(options.accounts.iter().map(|it| format!("{it:?}")), "")),
        (options.keep_use_ns.is_some(), format!("keeps use for {}", Span(options.keep_use_ns.unwrap_or(0)))),
    ];
    let unusual = unusual.into_iter().filter_map(|(is_set, text)| is_set.then_some(text));
    let parts = [limits(&policy.limits)].into_iter().chain(unusual).chain(policy.overrides.iter().map(inline));
    format!("policy {}: {}", policy.name.name, joined(parts, "; "))
}

fn inline(inline: &Override) -> String {
    let values = if inline.is_exempt() { "exempt".to_owned() } else { limits(&inline.limits) };
    format!("inline for {}{}: {values}", conditions(&inline.matches), priority(inline.priority))
}

fn priority(priority: i32) -> String {
    if priority == 0 { String::new() } else { format!(" with priority {priority}") }
}

fn limits(limits: &[Limit]) -> String {
    let limit = |Limit { name, algorithm, limit, window_ns, burst, calendar, .. }: &Limit| match calendar {
        Some(it) => format!("{name} = {limit} per {:?} in {} from day {}", it.period, it.time_zone, it.starts_on),
        None if *algorithm == Algorithm::TokenBucket => {
            format!("{name} = bucket of {burst}, {limit} in {}", Span(*window_ns))
        }
        None => format!("{name} = {algorithm:?} {limit} in {}", Span(*window_ns)),
    };
    let unit = |it: &Limit| it.unit.as_ref().map_or_default(|unit| format!(" of {unit}"));
    let block =
        |it: &Limit| if it.block_ns > 0 { format!(" blocking for {}", Span(it.block_ns)) } else { String::new() };
    joined(
        limits.iter().map(|it| format!("{}{}{}{}", limit(it), unit(it), block(it), if it.soft { " soft" } else { "" })),
        ", ",
    )
}

fn object(object: &QuotaOverride) -> String {
    let values = object.limits.iter().map(|it| {
        let fields = [
            it.limit.map(|limit| format!("limit {limit}")),
            it.burst.map(|burst| format!("burst {burst}")),
            it.time_zone.as_ref().map(|zone| format!("in {zone}")),
            it.starts_on.map(|day| format!("from day {day}")),
            it.soft.map(|soft| format!("soft {soft}")),
        ];
        format!("{} = {}", it.name, joined(fields.into_iter().flatten(), " "))
    });
    let parts = values.chain(object.is_exempt().then(|| "exempt".to_owned()));
    let values = joined(parts.chain(object.expires_at.map(|date| format!("until {date}"))), ", ");
    let whom = conditions(&object.matches) + &priority(object.priority);
    format!("override {} of {} for {whom}: {values}", object.name.name, object.policy)
}

fn conditions(all: &[KeyMatch]) -> String {
    let condition = |KeyMatch { key, value }: &KeyMatch| match value {
        ValueMatch::Exact(value) => format!("{key}={value}"),
        other => format!("{key} {other:?}"),
    };
    joined(all.iter().map(condition), " and ")
}
