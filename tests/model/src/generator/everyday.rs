//! Lockouts, path templates and policies without keys. Below their feature level nothing here draws a random number.

use quorate_limits::{Algorithm, Consistency, KeyMatch, Limit, Overdraft, PathTemplate, Policy, ValueMatch};

use super::accounts::limits_mut;
use super::{Generator, LONGEST_WINDOW};
use crate::SECOND;

pub const PATH_KEY: &str = "path";
/// Every template matches it.
pub const PLAIN_PATH: &str = "/users/1/export";
const TEMPLATES: [&str; 5] = ["/users/{id}/export", "/Users/*/export/", "/users/**", "/*/1/**", PLAIN_PATH];
/// Each has at most one oddity about which servers disagree.
const ODD_PATHS: [&str; 14] = [
    "//USERS/1/Export/",
    "/users/2/export?to=/a/b",
    "/%75sers/1/%45xport",
    "/users/a%2Fb/export",
    "/users%2f1/export",
    "/users/1%252Fexport",
    "/users;v=1/1/export",
    "/users/../export",
    "/teams/../users/1/export",
    "/users/%2e/1/export",
    "/users",
    "/users/1/export/all",
    "/teams/1",
    "/?/users/1/export",
];

impl Generator {
    /// From now on most policies have a lockout, and many a template.
    pub fn favour_lockouts(&mut self) {
        self.favours_lockouts = self.has_lockouts;
    }

    pub fn happens_with_lockouts(&mut self, percent: u64) -> bool {
        self.has_lockouts && self.happens(percent)
    }

    /// Four times as often if lockouts are favoured.
    fn happens_everyday(&mut self, percent: u64) -> bool {
        self.happens_with_lockouts(if self.favours_lockouts { 4 * percent } else { percent })
    }

    /// [`make_everyday_valid`] removes what the policy cannot have.
    pub(super) fn add_everyday(&mut self, policy: &mut Policy) {
        if self.happens_everyday(8) {
            let template = PathTemplate::parse(self.one_of(&TEMPLATES)).unwrap();
            policy.matches.push(KeyMatch { key: PATH_KEY.to_owned(), value: ValueMatch::Template(template) });
        } else if self.favours_lockouts && self.happens(30) {
            policy.options.fallback = true;
        }
        if self.happens_with_lockouts(6) {
            policy.count_by.clear();
        } else if policy.options.accounts.is_none() && self.happens_everyday(20) {
            policy.options.overdraft = Overdraft::Deny;
            policy.options.consistency = Consistency::Exact;
            policy.limits.iter_mut().for_each(|limit| limit.block_ns = self.block_ns(limit));
        }
    }

    /// Sometimes adds, changes or removes a `blockFor`, and returns whether it has.
    pub(super) fn changes_lockout(&mut self, policy: &mut Policy) -> bool {
        let changes = can_block(&policy.limits[0]) && self.happens_everyday(8);
        if changes {
            policy.limits[0].block_ns = self.block_ns(&policy.limits[0]);
        }
        changes
    }

    fn block_ns(&mut self, limit: &Limit) -> u64 {
        let window = limit.window_ns;
        self.one_of(&[0, window, window + SECOND / 2, 3 * window, 90 * SECOND, LONGEST_WINDOW])
    }

    pub(super) fn path(&mut self) -> Option<&'static str> {
        self.happens_with_lockouts(85).then(|| if self.happens(50) { PLAIN_PATH } else { self.one_of(&ODD_PATHS) })
    }
}

fn can_block(limit: &Limit) -> bool {
    matches!(limit.algorithm, Algorithm::FixedWindow | Algorithm::SlidingWindow | Algorithm::TokenBucket)
        && limit.unit.is_none()
}

/// Removes what is refused together with accounts.
pub fn remove_everyday(policy: &mut Policy) {
    policy.matches.retain(|condition| condition.template().is_none());
    limits_mut(policy).for_each(|limit| limit.block_ns = 0);
    if policy.count_by.is_empty() {
        policy.count_by.push("client_id".to_owned());
    }
}

/// A block lasts at least a window, and is the same under each override.
pub fn make_everyday_valid(policy: &mut Policy) {
    if policy.options.accounts.is_some() {
        return remove_everyday(policy);
    }
    let may_block = policy.options.overdraft == Overdraft::Deny
        && policy.options.consistency == Consistency::Exact
        && !policy.count_by.is_empty();
    for plain in policy.limits.clone() {
        let blocks = may_block && can_block(&plain) && plain.block_ns > 0;
        let block_ns = if blocks { plain.block_ns.max(plain.window_ns) } else { 0 };
        limits_mut(policy).filter(|limit| limit.name == plain.name).for_each(|limit| limit.block_ns = block_ns);
    }
}
