//! Values that the generated inputs share.

use quorate_limits::{
    Algorithm, Enforcement, KeyMatch, Limit, OnUnavailable, Policy, PolicyName, PolicyOptions, Run, SessionId,
    ValueMatch,
};

pub const SESSION: SessionId = SessionId(7);
pub const RUN: Run = Run { boot: 2, name: 9 };

pub fn policy(algorithm: Algorithm) -> Policy {
    let limit = |name: &str, limit, window_ns| Limit {
        name: name.to_owned(),
        algorithm,
        limit,
        window_ns,
        burst: limit,
        calendar: None,
        soft: false,
        block_ns: 0,
        unit: None,
    };
    Policy {
        name: PolicyName { namespace: "fuzz".to_owned(), name: format!("{algorithm:?}").to_lowercase() },
        domain: "default".to_owned(),
        matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Any }],
        count_by: vec!["client_id".to_owned()],
        limits: vec![limit("second", 3, 1_000_000_000), limit("hour", 5, 3_600_000_000_000)],
        overrides: vec![],
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions::default(),
    }
}
