//! Compares conditions without a request. `true` is always certain; `false` may also mean that it is unknown.
//!
//! A template reads a gateway's path as it was sent, and other conditions read its normal form. So `/a/../b` fulfils both
//! `template: /a/**` and `exact: /b`, and a template says nothing certain about another condition.

use quorate_limits::{KeyMatch, ValueMatch};

/// Whether `other` holds for every descriptor for which `one` holds.
pub(crate) fn implies(one: &KeyMatch, other: &KeyMatch) -> bool {
    let a = ConditionValues::of(one);
    let b = ConditionValues::of(other);
    one.key == other.key
        && match (a.is_negated, b.is_negated) {
            (false, false) => a.are_within(b),
            (false, true) => a.are_disjoint_from(b),
            (true, true) => b.are_within(a),
            (true, false) => false,
        }
}

/// Whether no descriptor fulfils both.
pub(crate) fn exclude_each_other(one: &KeyMatch, other: &KeyMatch) -> bool {
    let a = ConditionValues::of(one);
    let b = ConditionValues::of(other);
    one.key == other.key
        && match (a.is_negated, b.is_negated) {
            (false, false) => a.are_disjoint_from(b),
            (false, true) => a.are_within(b),
            (true, false) => b.are_within(a),
            (true, true) => false,
        }
}

/// Whether a descriptor may fulfil both lists of conditions: no condition of one excludes a condition of the other.
pub fn may_overlap(one: &[KeyMatch], other: &[KeyMatch]) -> bool {
    !one.iter().any(|one| other.iter().any(|other| exclude_each_other(one, other)))
}

/// The only value for which the condition holds.
pub(crate) fn single_value(condition: &KeyMatch) -> Option<&str> {
    let values = ConditionValues::of(condition);
    match values.listed() {
        Some([value]) if !values.is_negated => Some(value),
        _ => None,
    }
}

/// The values that a condition names, whether or not it is negated.
#[derive(Clone, Copy)]
struct ConditionValues<'a> {
    condition: &'a KeyMatch,
    named: &'a ValueMatch,
    is_negated: bool,
}

impl<'a> ConditionValues<'a> {
    fn of(condition: &'a KeyMatch) -> Self {
        match &condition.value {
            ValueMatch::Not(named) => Self { condition, named, is_negated: true },
            named => Self { condition, named, is_negated: false },
        }
    }

    fn listed(self) -> Option<&'a [String]> {
        match self.named {
            ValueMatch::Exact(value) => Some(std::slice::from_ref(value)),
            ValueMatch::In(values) => Some(values),
            _ => None,
        }
    }

    fn contain(self, value: &str) -> bool {
        self.condition.holds(Some(value)) != self.is_negated
    }

    fn are_within(self, other: Self) -> bool {
        match (self.named, other.named) {
            (_, ValueMatch::Any) => true,
            (ValueMatch::Prefix(own), ValueMatch::Prefix(other)) => own.starts_with(other),
            (ValueMatch::Suffix(own), ValueMatch::Suffix(other)) => own.ends_with(other),
            (_, ValueMatch::Template(_)) => self.named == other.named,
            (ValueMatch::Cidr(own), ValueMatch::Cidr(other)) => {
                own.iter().all(|own| other.iter().any(|it| it.covers(own)))
            }
            _ => self.listed().is_some_and(|values| values.iter().all(|value| other.contain(value))),
        }
    }

    fn are_disjoint_from(self, other: Self) -> bool {
        let lacks =
            |one: Self, other: Self| one.listed().map(|values| !values.iter().any(|value| other.contain(value)));
        match (self.named, other.named) {
            (ValueMatch::Prefix(_), ValueMatch::Prefix(_)) | (ValueMatch::Suffix(_), ValueMatch::Suffix(_)) => {
                !self.are_within(other) && !other.are_within(self)
            }
            (ValueMatch::Cidr(own), ValueMatch::Cidr(other)) => {
                !own.iter().any(|own| other.iter().any(|it| it.covers(own) || own.covers(it)))
            }
            (ValueMatch::Template(_), _) | (_, ValueMatch::Template(_)) => false,
            _ => lacks(self, other).or_else(|| lacks(other, self)).unwrap_or(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparisons_agree_with_the_matcher_for_all_pairs() {
        let text = |text: &str| text.to_owned();
        let cidr = |networks: &[&str]| ValueMatch::Cidr(networks.iter().map(|it| it.parse().unwrap()).collect());
        let named = [
            ValueMatch::Any,
            ValueMatch::Exact(text("ab")),
            ValueMatch::Exact(text("10.1.0.1")),
            ValueMatch::In(vec![text("ab"), text("b")]),
            ValueMatch::Prefix(text("a")),
            ValueMatch::Prefix(text("ab")),
            ValueMatch::Prefix(text("b")),
            ValueMatch::Suffix(text("b")),
            ValueMatch::Suffix(text("ab")),
            ValueMatch::Suffix(text("a")),
            cidr(&["10.0.0.0/8", "fd00::/8"]),
            cidr(&["10.1.0.0/16"]),
            cidr(&["11.0.0.0/8"]),
            ValueMatch::Exact(text("/A/b")),
            ValueMatch::Prefix(text("/a")),
        ];
        let negated = named.clone().map(|value| ValueMatch::Not(Box::new(value)));
        let templates = ["/a/*", "/b/*", "/**"].map(|it| ValueMatch::Template(text(it).try_into().unwrap()));
        let all: Vec<_> =
            named.into_iter().chain(negated).chain(templates).map(|value| KeyMatch { key: text("k"), value }).collect();
        let texts =
            ["", "a", "b", "ab", "aa", "aba", "abb", "ba", "bab", "10.1.0.1", "10.1.0.2", "10.2.0.1", "11.0.0.1"];
        // The last one matches two templates that seem to exclude each other.
        let paths = ["/a/b", "/A/b", "//a/b/", "/b/a", "/a/..%2Fb%2Fa"];
        let values: Vec<_> = texts.into_iter().chain(paths).map(Some).chain([Some("fd00::1"), None]).collect();
        let mut implied = 0;
        let mut excluded = 0;
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let mut holding = values.iter().copied().filter(|value| one.holds(*value));
            if implies(one, other) {
                assert!(holding.clone().all(|value| other.holds(value)), "{one:?} implies {other:?}");
                implied += 1;
            }
            if exclude_each_other(one, other) {
                assert!(!holding.any(|value| other.holds(value)), "{one:?} excludes {other:?}");
                excluded += 1;
            }
        }
        assert!(implied > 100 && excluded > 100, "{implied}, {excluded}");
    }
}
