//! Finds limits that no client can reach, because another policy applies to the same requests and denies earlier. All
//! matching policies apply, so a second policy can lower a client's quota but never raise it.
//!
//! Only certain cases are reported. One other limit must explain the whole effect.

use std::collections::BTreeMap;

use quorate_limits::{Enforcement, KeyMatch, Limit, OnExpiry, Overdraft, Policy, ValueMatch};

use self::tightness::{describe, is_tighter};
use crate::conditions::{implies, may_overlap, single_value};
use crate::error::FieldError;
use crate::http::policy_ref;

mod tightness;

/// How many policies of each group [`PolicyIndex`] compares with one policy.
const CANDIDATES_MAX: usize = 256;

/// The limits of `policy` and of its inline overrides that one of `others` makes unreachable. `others` may contain any
/// policies, including `policy`. `raises` says whether a `QuotaOverride` of such a policy may apply to the clients of
/// `policy` (see [`may_overlap`]); it is called only for policies that would otherwise be reported.
pub fn unreachable_limits<'a>(
    policy: &Policy,
    others: impl Iterator<Item = &'a Policy>,
    raises: impl Fn(&Policy) -> bool,
) -> Vec<FieldError> {
    if policy.enforcement == Enforcement::Disabled || policy.options.fallback {
        return Vec::new();
    }
    let mut found = BTreeMap::new();
    for general in others.filter(|other| binds(other, policy)) {
        let mut is_raised = None;
        let inline = policy.overrides.iter().map(|it| (&it.matches[..], &it.limits[..]));
        for (number, (matches, limits)) in [(&[][..], &policy.limits[..])].into_iter().chain(inline).enumerate() {
            let requests = MatchedRequests { policy, matches };
            if !requests.all_count_for(general) {
                continue;
            }
            let own =
                limits.iter().enumerate().filter(|(i, limit)| number == 0 || policy.limits.get(*i) != Some(limit));
            for (i, limit) in own {
                if !found.contains_key(&(number, i))
                    && let Some(tighter) = requests.tighter_limit(general, limit)
                    && !*is_raised.get_or_insert_with(|| raises(general))
                {
                    let path = match number.checked_sub(1) {
                        None => format!("spec.limits[{i}]"),
                        Some(inline) => format!("spec.overrides[{inline}].limits"),
                    };
                    found.insert((number, i), FieldError::new(path, message(policy, limit, general, tighter)));
                }
            }
        }
    }
    found.into_values().collect()
}

fn message(policy: &Policy, limit: &Limit, general: &Policy, tighter: &Limit) -> String {
    let name = policy_ref(&general.name);
    // An override has no templates, and gives nobody a part of a shared counter.
    let remedy = if general.count_by.is_empty() || policy.count_by.is_empty() || policy.templates().next().is_some() {
        "lower this limit, or raise that one".to_owned()
    } else {
        format!("to give these clients more, create a QuotaOverride for {name}")
    };
    format!(
        "the limit {} ({}) can never be reached: policy {name} also applies to these requests, and its limit {} is {}; \
         {remedy}",
        limit.name,
        describe(limit),
        tighter.name,
        describe(tighter)
    )
}

/// Whether `general` denies requests in the domain of `policy`, and keeps what it has counted as long as `policy` does.
/// A lockout does not, because each successful login resets it.
fn binds(general: &Policy, policy: &Policy) -> bool {
    general.domain == policy.domain
        && general.name != policy.name
        && general.enforcement == Enforcement::Enforce
        && !general.options.fallback
        && !general.has_lockout()
        && general.options.overdraft == Overdraft::Deny
        && (general.options.on_expiry == OnExpiry::Keep || policy.options.on_expiry == OnExpiry::Refund)
}

/// The requests that match a policy, and the further conditions of one of its inline overrides.
#[derive(Clone, Copy)]
struct MatchedRequests<'a> {
    policy: &'a Policy,
    matches: &'a [KeyMatch],
}

impl<'a> MatchedRequests<'a> {
    fn conditions(self) -> impl Iterator<Item = &'a KeyMatch> {
        self.policy.matches.iter().chain(self.matches)
    }

    fn have_one_value(self, key: &str) -> bool {
        self.conditions().any(|it| it.key == key && single_value(it).is_some())
    }

    /// Whether `general` matches all of them, and those that share a counter of their policy share one of `general`.
    fn all_count_for(self, general: &Policy) -> bool {
        let holds = |wanted: &KeyMatch| {
            self.conditions().any(|own| implies(own, wanted))
                || (wanted.value == ValueMatch::Any && self.policy.count_by.contains(&wanted.key))
        };
        let is_shared = |key: &String| {
            let (own_v4, own_v6) = prefixes(self.policy, key);
            let (v4, v6) = prefixes(general, key);
            self.policy.count_by.contains(key) && v4 <= own_v4 && v6 <= own_v6
        };
        // The counters of a policy also count its requests that an inline override does not match.
        let whole = Self { matches: &[], ..self };
        let matches_whole = |wanted: &KeyMatch| {
            whole.conditions().any(|own| implies(own, wanted)) || (self.is_counted_alone(&wanted.key) && holds(wanted))
        };
        general.matches.iter().all(matches_whole)
            && general.count_by.iter().all(|key| is_shared(key) || whole.have_one_value(key))
    }

    /// Whether each value of this key has its own counters.
    fn is_counted_alone(self, key: &String) -> bool {
        self.policy.count_by.contains(key) && prefixes(self.policy, key) == AS_TEXT
    }

    /// Whether a counter of `general` counts nothing but the requests of one counter of their policy.
    fn are_all_of(self, general: &Policy) -> bool {
        let of_general = MatchedRequests { policy: general, matches: &[] };
        let is_implied = |own: &KeyMatch| general.matches.iter().any(|it| implies(it, own));
        let is_same =
            |key: &String| general.count_by.contains(key) && prefixes(general, key) == prefixes(self.policy, key);
        self.policy.matches.iter().all(|own| of_general.is_counted_alone(&own.key) || is_implied(own))
            && self.policy.count_by.iter().all(is_same)
    }

    /// A limit of `general` that is tighter than `limit`, whichever inline override applies to these requests.
    fn tighter_limit<'g>(self, general: &'g Policy, limit: &Limit) -> Option<&'g Limit> {
        let same_requests = self.are_all_of(general);
        let applying = general.overrides.iter().filter(|inline| {
            may_overlap(&inline.matches, &self.policy.matches) && may_overlap(&inline.matches, self.matches)
        });
        // A grant can raise the limit of an account.
        let is_fixed = |it: &Limit| general.options.accounts.is_none() || !it.has_periods();
        let mut tighter =
            general.limits.iter().enumerate().filter(|(_, it)| is_fixed(it) && is_tighter(it, limit, same_requests));
        let stays = |i: usize| {
            applying.clone().all(|it| it.limits.get(i).is_some_and(|it| is_tighter(it, limit, same_requests)))
        };
        tighter.find(|(i, _)| stays(*i)).map(|(_, tighter)| tighter)
    }
}

/// Finer than any network: each spelling of an address is counted separately.
const AS_TEXT: (u8, u8) = (u8::MAX, u8::MAX);

/// The lengths of the IPv4 and IPv6 networks by which a policy counts a key.
fn prefixes(policy: &Policy, key: &str) -> (u8, u8) {
    policy.options.addresses.iter().find(|it| it.key == key).map_or(AS_TEXT, |it| (it.ipv4_prefix, it.ipv6_prefix))
}

/// A domain, and a key with the only value that a policy matches.
type Group<'a> = (&'a str, Option<(&'a str, &'a str)>);

/// Selects the `others` of [`unreachable_limits`], so that checking all policies does not compare all pairs.
pub struct PolicyIndex<'a> {
    /// Each policy is in the smallest of its groups, those with the fewest conditions first.
    groups: BTreeMap<Group<'a>, Vec<&'a Policy>>,
}

impl<'a> PolicyIndex<'a> {
    pub fn new(policies: impl Iterator<Item = &'a Policy>) -> Self {
        let mut policies: Vec<_> = policies.filter(|policy| policy.enforcement == Enforcement::Enforce).collect();
        policies.sort_by_key(|policy| policy.matches.len());
        let mut sizes = BTreeMap::<_, usize>::new();
        for group in policies.iter().flat_map(|policy| value_groups(policy)) {
            *sizes.entry(group).or_default() += 1;
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for policy in policies {
            let group = value_groups(policy).min_by_key(|group| sizes.get(group));
            groups.entry(group.unwrap_or((&policy.domain, None))).or_default().push(policy);
        }
        Self { groups }
    }

    /// Policies that may apply to all requests of `policy`. Of very many similar ones, only the most general.
    pub fn candidates(&self, policy: &'a Policy) -> impl Iterator<Item = &'a Policy> {
        let groups = [(policy.domain.as_str(), None)].into_iter().chain(value_groups(policy));
        groups.filter_map(|group| self.groups.get(&group)).flat_map(|found| found.iter().take(CANDIDATES_MAX).copied())
    }
}

fn value_groups(policy: &Policy) -> impl Iterator<Item = Group<'_>> {
    policy.matches.iter().filter_map(|it| Some((policy.domain.as_str(), Some((it.key.as_str(), single_value(it)?)))))
}

#[cfg(test)]
mod tests;
