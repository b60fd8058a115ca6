//! The random histories of each relation.

use std::collections::BTreeMap;

use quorate_limits::feature_level::INVOICES;
use quorate_limits::{
    Algorithm, Descriptor, Enforcement, KeyMatch, Limit, OnUnavailable, Override, Policy, PolicyOptions, QuotaOverride,
    Request,
};

use super::author::{Author, OTHER_PLAN, Who, exact, named};
use super::cluster::{DOMAIN, request_of};
use super::recovery::{JOB, SLOTS};
use super::step::{Line, Step};
use super::{Relation, accounts, form};
use crate::SECOND;
use crate::generator::{CLIENTS, PLANS};

/// About how long a history is. Later lines would mostly meet limits that are used up.
pub const LINES: usize = 50;

impl Relation {
    pub fn history(self, seed: u64, level: u32) -> Vec<Line> {
        let restrict = match self {
            Self::Isolation => count_each_client,
            Self::Memory => show_all_use,
            Self::Form => form::restrict,
            Self::Accounts => accounts::restrict,
            Self::KeptUse => |policy: &mut Policy| policy.options.keep_use_ns = Some(Limit::WINDOW_NS_MAX),
            Self::Addresses | Self::HarmlessEdits | Self::Restart | Self::Recovery | Self::Date | Self::LateCopies => {
                |_: &mut Policy| {}
            }
        };
        let mut author = Author::new(seed, level, restrict);
        // In the others it matters which keys an account remembers, or that reads show all use.
        if matches!(self, Self::HarmlessEdits | Self::Restart | Self::Recovery | Self::Date | Self::Form) {
            author.generator.vary_keys();
        }
        match self {
            Self::Isolation => isolation(&mut author, level),
            Self::Form | Self::Addresses => mix(&mut author, Who::Anybody, 0, |_| Step::ApplyAgain),
            Self::HarmlessEdits => mix(&mut author, Who::Anybody, 15, |author| {
                author.generator.one_of(&[Step::ApplyAgain, Step::ToggleOnUnavailable])
            }),
            Self::Restart => mix(&mut author, Who::Anybody, 10, |_| Step::Restart),
            Self::Date => mix(&mut author, Who::Anybody, 15, |author| {
                Step::DateGoesBack(author.generator.date_jump().unsigned_abs())
            }),
            Self::KeptUse => mix(&mut author, Who::Anybody, 20, |author| {
                author.generator.one_of(&[Step::DeleteForAWhile, Step::DeleteForAWhile, Step::Restart])
            }),
            Self::Accounts => {
                author.generator.favour_accounts();
                mix(&mut author, Who::Anybody, 0, |_| Step::ApplyAgain);
                accounts::restrict_steps(&mut author.lines);
            }
            Self::LateCopies => mix(&mut author, Who::Anybody, 20, |author| Step::LateCopy(author.lines.len())),
            Self::Recovery => recovery(&mut author),
            Self::Memory => memory(&mut author),
        }
        author.lines
    }
}

/// Fills the history with ordinary steps, and this percentage of extra ones.
fn mix(author: &mut Author, who: Who, percent: u64, extra: impl Fn(&mut Author) -> Step) {
    while author.lines.len() < LINES {
        let is_extra = author.generator.happens(percent);
        let step = if is_extra { extra(author) } else { author.step(who) };
        author.push(step, is_extra);
    }
}

fn count_each_client(policy: &mut Policy) {
    // Who is counted by plan or by network shares a quota on purpose, and is one client.
    policy.count_by = vec!["client_id".to_owned()];
    policy.options.addresses.clear();
    // A fallback asks to be displaced by any other policy.
    policy.options.fallback = false;
    // Instead of refusing a new client for space, a dry run does not count it. That would show once it is enforced.
    if policy.enforcement == Enforcement::Shadow {
        policy.enforcement = Enforcement::Enforce;
    }
}

fn isolation(author: &mut Author, level: u32) {
    let (has_crowds, has_shadows) = (author.generator.happens(25), author.generator.happens(25));
    mix(author, Who::Observed, 35, |author| match author.generator.below(20) {
        0..2 if has_crowds => Step::Crowd,
        2..4 if has_shadows => {
            Step::Apply(Policy { enforcement: Enforcement::Shadow, ..author.generator.policy(named("shadow")) })
        }
        4 => Step::Apply(Policy { matches: of_others(author), ..author.generator.policy(named("unrelated")) }),
        5 => Step::Delete(named(author.generator.one_of(&["shadow", "unrelated"]))),
        6..10 => Step::Write(object_of_others(author)),
        10 => Step::Remove(object_of_others(author).name),
        11..13 => {
            let policy = Policy { overrides: Vec::new(), ..author.policy() };
            let Some(mut inline) = (0..8).find_map(|_| author.generator.changed(&policy).overrides.pop()) else {
                return Step::ApplyAgain;
            };
            inline.matches = of_others(author);
            Step::AddInline(policy.name, inline)
        }
        _ => author.client_step(Who::Other),
    });
    // An account remembers its plan only if some override tests that key, even one for another client.
    for line in author.lines.iter_mut().filter(|_| level >= INVOICES) {
        if let Step::Apply(policy) = &mut line.step {
            policy.overrides.push(Override { matches: vec![exact("plan", "unused")], limits: Vec::new(), priority: 0 });
        }
    }
    // A dry run must see each request, so nodes take no leases for those that it matches. No client asks for a lease.
    if has_shadows {
        author.lines.retain(|line| !matches!(line.step, Step::Lease { .. }));
        // A client that no policy matches is not counted, and reserves for at most a minute.
        for line in &mut author.lines {
            if let Step::Reserve { ttl_ns, .. } | Step::Renew { ttl_ns, .. } | Step::RenewOwner { ttl_ns, .. } =
                &mut line.step
            {
                *ttl_ns = (*ttl_ns).min(60 * SECOND);
            }
        }
        // It also reserves 0 hits, so only for such a client does a settlement without hits repeat one with 0.
        let mut first_hits = BTreeMap::new();
        for line in &mut author.lines {
            if let Step::Settle { name, hits, .. } = &mut line.step {
                let first = *first_hits.entry(*name).or_insert(*hits);
                if first.is_some() != hits.is_some() {
                    *hits = first;
                }
            }
        }
    }
}

/// Conditions that no request of the observed client meets.
fn of_others(author: &mut Author) -> Vec<KeyMatch> {
    vec![author.generator.one_of(&[exact("client_id", CLIENTS[1]), exact("plan", OTHER_PLAN)])]
}

fn object_of_others(author: &mut Author) -> QuotaOverride {
    let object = author.object();
    QuotaOverride { name: named(&format!("other-{}", object.name.name)), matches: of_others(author), ..object }
}

/// Use that no answer shows may still have to be kept, so each client has to see all of its own.
fn show_all_use(policy: &mut Policy) {
    policy.enforcement = Enforcement::Enforce;
    policy.overrides.retain(|inline| !inline.is_exempt());
}

/// Policies are not edited, because the use of a limit that was renamed or removed is kept, and no answer shows it.
fn memory(author: &mut Author) {
    while author.lines.len() < LINES {
        let step = match author.generator.below(20) {
            0 => Step::Write(author.object()),
            1 => Step::Write(object_of_others(author)),
            2..7 => Step::Wait(author.generator.span()),
            _ => author.client_step(Who::Anybody),
        };
        if !matches!(&step, Step::Write(object) if object.is_exempt()) {
            author.push(step, false);
        }
    }
}

fn recovery(author: &mut Author) {
    let (limit, window_ns) = (SLOTS.into(), 3600 * SECOND);
    let slots = Limit {
        name: "slots".to_owned(),
        algorithm: Algorithm::Concurrency,
        limit,
        window_ns,
        burst: limit,
        calendar: None,
        soft: false,
        block_ns: 0,
        unit: None,
    };
    let policy = Policy {
        name: named("jobs"),
        domain: DOMAIN.to_owned(),
        matches: Vec::new(),
        count_by: vec![JOB.to_owned()],
        limits: vec![slots],
        overrides: Vec::new(),
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    };
    author.push(Step::Apply(policy), false);
    let mut asks = Vec::new();
    let mut go_on = |author: &mut Author, lines_max: u64| {
        for _ in 0..author.generator.below(lines_max) {
            let step = holder_step(author, &mut asks);
            author.push(step, false);
        }
        asks.clone()
    };
    go_on(author, 30);
    // The few requests so far have hardly ever used up a limit.
    if author.lines.iter().any(|line| matches!(&line.step, Step::Apply(policy) if policy.has_lockout())) {
        for hits in [100, 100, 30, 30, 10, 10, 3, 3] {
            author.push(Step::Check(request_of(CLIENTS[1], PLANS[0], hits)), false);
        }
    }
    author.push(Step::Backup, false);
    let old = go_on(author, 16);
    // Now and then twice from the same backup.
    for _ in 0..author.generator.one_of(&[1, 1, 1, 2]) {
        let seconds = author.generator.one_of(&[0, 0, 0, -3, -20, -60, 20, -1_700_000_000, 400 * 86_400]);
        author.push(Step::Restore { clock_error_ns: seconds * SECOND.cast_signed() }, false);
        for ask in &old {
            let first = author.generator.below(3);
            for way in first..first + 3 {
                let step = extension(author, ask, way % 3);
                author.push(step, false);
            }
        }
        go_on(author, 24);
    }
}

/// The pause after a restore covers the longest grant before the backup, and at least a minute. Nothing can tell it of longer
/// ones afterwards.
fn short_ttl(author: &mut Author) -> u64 {
    author.generator.one_of(&[3, 10, 30, 60]) * SECOND
}

fn holder_step(author: &mut Author, asks: &mut Vec<Step>) -> Step {
    let (name, owner, ttl_ns) = (author.next_name(), author.generator.owner(), short_ttl(author));
    let earlier = (!asks.is_empty()).then(|| author.generator.one_of(&asks[asks.len().saturating_sub(4)..]));
    let ask = match (author.generator.below(20), earlier) {
        (0..5, _) => {
            // The date stays right here, and moves on by the age of the backup.
            return Some(author.step(Who::Other))
                .filter(|step| !matches!(step, Step::MoveDate(_)))
                .unwrap_or(Step::Restart);
        }
        (5..8, _) => return Step::Wait(author.generator.span()),
        (8..11, Some(Step::Lock { name, .. } | Step::Reserve { name, .. })) => return Step::Release(name),
        (11..13, Some(ask)) => {
            let way = author.generator.below(3);
            return extension(author, &ask, way);
        }
        (13..17, _) => {
            let (lock, permits) = author.generator.one_of(&[("mutex", 1), ("pair", 2)]);
            Step::Lock { name, lock: lock.into(), permits, owner, ttl_ns }
        }
        _ => {
            let request =
                Request { domain: DOMAIN.into(), descriptors: [Descriptor::of([(JOB, "1")])].into(), hits: 1 };
            Step::Reserve { name, request, ttl_ns, owner: Some(owner), has_id: true, partial: false }
        }
    };
    asks.push(ask.clone());
    ask
}

/// A holder renews by its token or by its owner, or repeats its id.
fn extension(author: &mut Author, ask: &Step, way: u64) -> Step {
    match (ask.clone(), way, short_ttl(author)) {
        (Step::Lock { name, .. } | Step::Reserve { name, .. }, 0, ttl_ns) => Step::Renew { name, ttl_ns },
        (Step::Lock { owner, .. } | Step::Reserve { owner: Some(owner), .. }, 1, ttl_ns) => {
            Step::RenewOwner { owner, ttl_ns }
        }
        (ask, ..) => ask,
    }
}
