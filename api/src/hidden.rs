//! Finds what takes precedence over a `QuotaOverride`: an inline override of its policy, or a *twin*, which is another
//! `QuotaOverride` of that policy with the same conditions.

use std::cmp::{Ordering, Reverse};

use quorate_limits::{Date, KeyMatch, Override, Policy, PolicyName, QuotaOverride, ValueMatch, outranks};

use crate::conditions::{implies, may_overlap};
use crate::error::{FieldError, quoted};
use crate::http::policy_ref;
use crate::replaced_limits::fields_lost_to;

/// How many twins of an override are compared with it.
pub const TWINS_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hidden {
    /// Whether the override never applies. Otherwise it loses for some requests, or for some time.
    pub is_always: bool,
    /// What takes precedence, and what to do.
    pub message: String,
}

impl Hidden {
    /// `twins` have not expired, and may include `object` itself. Unless that `is_whole`, its lists lack values.
    pub fn of<'a>(
        object: &QuotaOverride,
        policy: &Policy,
        twins: impl IntoIterator<Item = &'a QuotaOverride>,
        is_whole: bool,
    ) -> Option<Self> {
        if !may_overlap(&object.matches, &policy.matches) && is_whole {
            let message = "has no effect: its conditions exclude those of the policy; change one of them".to_owned();
            return Some(Self { is_always: true, message });
        }
        let earlier =
            twins.into_iter().filter(|twin| twin_order(twin) < twin_order(object) && twin.limits_in(policy).is_ok());
        let by_twins = earlier.take(TWINS_MAX).map(|twin| Self::by_twin(object, twin, policy));
        let by_inline = policy.overrides.iter().enumerate().filter_map(|(at, inline)| {
            let is_always = precedes(inline, object, policy)? && is_whole;
            Some((at, inline, is_always))
        });
        let winners: Vec<_> = by_inline.collect();
        let by_inline = winners.iter().min_by_key(|(.., is_always)| !is_always).map(|&(at, _, is_always)| {
            let all: Vec<_> = winners.iter().map(|(_, inline, _)| *inline).collect();
            Self::by_inline((object, policy), (at, is_always), &all)
        });
        by_twins.chain(by_inline).min_by_key(|hidden| !hidden.is_always)
    }

    pub fn into_warning(self) -> FieldError {
        FieldError::new("spec.match", self.message)
    }

    fn by_twin(object: &QuotaOverride, twin: &QuotaOverride, policy: &Policy) -> Self {
        let end = earlier_end(twin, object);
        let until = end.map_or_default(|end| format!(" until {end}"));
        let why = if twin.priority > object.priority { "a higher priority" } else { "comes first by name" };
        let remedy = if end.is_some() {
            let lost = fields_lost_to(twin, object, policy);
            lost.map_or_default(|lost| format!("; unless it repeats {lost}, the policy's values apply"))
        } else {
            format!("; delete one of the two, or give this one a priority above {}", twin.priority)
        };
        let twin = policy_ref(&twin.name);
        Self {
            is_always: end.is_none(),
            message: format!("has no effect{until}: the override {twin} has the same conditions, and {why}{remedy}"),
        }
    }

    /// `winners` are all inline overrides that take precedence, and `at` is the one to name.
    fn by_inline(
        (object, policy): (&QuotaOverride, &Policy),
        (at, is_always): (usize, bool),
        winners: &[&Override],
    ) -> Self {
        let inline = format!("spec.overrides[{at}] of {}", policy_ref(&policy.name));
        let others = if winners.len() > 1 { format!(" (as with {} more)", winners.len() - 1) } else { String::new() };
        let effect = if is_always {
            format!("has no effect: {inline} matches all its requests, and takes precedence{others}")
        } else {
            format!("has no effect on requests that also match {inline}, which takes precedence{others}")
        };
        let highest = winners.iter().map(|it| it.priority).max().unwrap_or(object.priority);
        let by_priority = format!("give it a priority above {highest}");
        if highest > object.priority {
            return Self { is_always, message: format!("{effect}; if it should win, {by_priority}") };
        }
        // One more condition wins a tie.
        let key = winners.first().and_then(|it| it.matches.first()).map(|it| &it.key).filter(|key| {
            let more =
                [object.matches.as_slice(), &[KeyMatch { key: (*key).clone(), value: ValueMatch::Any }]].concat();
            object.matches.iter().all(|own| own.key != **key)
                && winners.iter().all(|it| outranks(&it.matches, &more).is_none())
        });
        let remedy =
            key.map_or_else(|| "more conditions".to_owned(), |key| format!("{{key: {}, any: true}}", quoted(key)));
        Self { is_always, message: format!("{effect}; if it should win, add {remedy} to its match, or {by_priority}") }
    }
}

/// Of twins, the least applies.
pub(crate) fn twin_order(object: &QuotaOverride) -> (Reverse<i32>, &PolicyName) {
    (Reverse(object.priority), &object.name)
}

/// The expiry of `one`, if `other` outlasts it.
fn earlier_end(one: &QuotaOverride, other: &QuotaOverride) -> Option<Date> {
    one.expires_at.filter(|end| other.expires_at.is_none_or(|other| *end < other))
}

/// The warning for an override that takes precedence over its twin. A higher priority for a limited time is intended.
pub(crate) fn hides(object: &QuotaOverride, twin: &QuotaOverride) -> Option<FieldError> {
    let why = match object.priority.cmp(&twin.priority) {
        Ordering::Equal if object.name < twin.name => "comes later by name",
        Ordering::Greater if earlier_end(object, twin).is_none() => "a lower priority",
        _ => return None,
    };
    let twin = policy_ref(&twin.name);
    Some(FieldError::new("spec.match", format!("hides the override {twin}, which has the same conditions, and {why}")))
}

/// Whether an inline override wins for all requests of `object`; `None` if it wins for none.
fn precedes(inline: &Override, object: &QuotaOverride, policy: &Policy) -> Option<bool> {
    let is_always = match inline.priority.cmp(&object.priority) {
        Ordering::Greater => true,
        Ordering::Equal => outranks(&inline.matches, &object.matches)?,
        Ordering::Less => return None,
    };
    let inline = &inline.matches;
    let is_implied = |condition| object.matches.iter().chain(&policy.matches).any(|own| implies(own, condition));
    let overlaps = may_overlap(inline, &object.matches) && may_overlap(inline, &policy.matches);
    overlaps.then(|| is_always && inline.iter().all(is_implied))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::{parse_override, parse_policy};

    fn policy(inline: &str) -> Policy {
        let spec = format!(
            "{{limits: [{{name: l, algorithm: FixedWindow, limit: 1, window: 1h}}], \
             overrides: [{{match: [{{key: other, exact: x}}, {{key: org, exact: none}}], exempt: true}}, {inline}]}}"
        );
        let text =
            format!("{{apiVersion: quorate.dev/v1alpha1, kind: QuotaPolicy, metadata: {{name: p}}, spec: {spec}}}");
        parse_policy(text.as_bytes(), true).unwrap()
    }

    fn object(name: &str, fields: &str) -> QuotaOverride {
        let text = format!(
            "{{apiVersion: quorate.dev/v1alpha1, kind: QuotaOverride, metadata: {{name: {name}}}, \
             spec: {{policyRef: {{name: p}}, {fields}}}}}"
        );
        parse_override(text.as_bytes(), true).unwrap()
    }

    #[test]
    fn inline_override_hides_those_that_are_not_more_specific() {
        let acme = "{key: org, exact: acme}";
        for (inline, own, expected) in [
            ("{key: plan, exact: pro}", acme, Some(false)),
            ("{key: org, in: [acme, b]}", acme, Some(true)),
            ("{key: org, exact: acme}", "{key: org, in: [acme, b]}", Some(false)),
            ("{key: org, exact: b}", acme, None),
            ("{key: plan, prefix: p}", acme, None),
            ("{key: plan, exact: pro}", "{key: org, exact: acme}, {key: plan, any: true}", None),
            ("{key: plan, exact: pro}", "{key: org, prefix: acme}", Some(false)),
            ("{key: ip, cidr: [10.0.0.0/8]}", "{key: ip, cidr: [10.1.0.0/16]}, {key: org, prefix: a}", None),
            ("{key: org, prefix: a}, {key: ip, cidr: [10.0.0.0/8]}", "{key: org, prefix: a}", Some(false)),
        ] {
            let policy = policy(&format!("{{match: [{inline}], exempt: true}}"));
            let found = Hidden::of(&object("o", &format!("match: [{own}], exempt: true")), &policy, [], true);
            assert_eq!(found.as_ref().map(|it| it.is_always), expected, "{inline} and {own}");
            assert!(found.is_none_or(|it| it.message.contains("spec.overrides[1] of default/p")));
        }
    }

    #[test]
    fn advice_is_a_condition_only_if_that_wins() {
        let policy =
            policy("{match: [{key: plan, exact: a}], exempt: true}, {match: [{key: plan, exact: b}], exempt: true}");
        let message = |own| {
            Hidden::of(&object("o", &format!("match: [{own}], exempt: true")), &policy, [], true).unwrap().message
        };
        let tie = message("{key: org, exact: acme}");
        assert!(
            tie.ends_with(r#"(as with 1 more); if it should win, add {key: "plan", any: true} to its match, or give it a priority above 0"#),
            "{tie}"
        );
        assert!(
            message("{key: org, prefix: acme}")
                .ends_with("add more conditions to its match, or give it a priority above 0")
        );
    }

    #[test]
    fn priority_decides_before_the_conditions_of_an_inline_override() {
        let acme = "{key: org, exact: acme}";
        let any = "{key: org, any: true}";
        for (inline, inline_priority, own_priority, expected) in [
            (acme, 0, 1, None),
            (acme, -1, 0, None),
            (any, 3, 3, None),
            (any, 3, 2, Some((true, "takes precedence; if it should win, give it a priority above 3"))),
            (any, 0, -1, Some((true, "takes precedence; if it should win, give it a priority above 0"))),
            ("{key: plan, any: true}", 3, 0, Some((false, "if it should win, give it a priority above 3"))),
            (acme, 3, 3, Some((true, "to its match, or give it a priority above 3"))),
            ("{key: org, exact: b}", 3, 0, None),
        ] {
            let policy = policy(&format!("{{match: [{inline}], exempt: true, priority: {inline_priority}}}"));
            let own = object("o", &format!("match: [{acme}], exempt: true, priority: {own_priority}"));
            let found = Hidden::of(&own, &policy, [], true);
            assert_eq!(found.as_ref().map(|it| it.is_always), expected.map(|it| it.0), "{inline}: {found:?}");
            assert!(found.zip(expected).is_none_or(|(found, (_, end))| found.message.ends_with(end)), "{inline}");
        }
    }

    #[test]
    fn hiding_a_twin_is_a_warning_unless_a_priority_does_it_for_a_time() {
        let twin = |name, fields| object(name, &format!("match: [{{key: org, exact: acme}}], exempt: true, {fields}"));
        let hiding = "hides the override default/m, which has the same conditions, and";
        for (name, fields, expected) in [
            ("a", "", Some("comes later by name")),
            ("z", "", None),
            ("a", "priority: -1", None),
            ("z", "priority: 1", Some("a lower priority")),
            ("z", "priority: 1, expiresAt: '2030-01-01T00:00:00Z'", None),
        ] {
            let found = hides(&twin(name, fields), &twin("m", "")).map(|warning| warning.message);
            assert_eq!(found, expected.map(|why| format!("{hiding} {why}")), "{name}: {fields}");
        }
    }

    #[test]
    fn twin_hides_those_with_a_later_name_while_it_lasts_and_fits() {
        let policy = policy("");
        let acme = "match: [{key: org, exact: acme}]";
        let own = object("m", &format!("{acme}, exempt: true, expiresAt: '2031-01-01T00:00:00Z'"));
        for (name, fields, expected) in [
            ("a", "exempt: true", Some((true, "default/a has the same conditions"))),
            ("a", "exempt: true, expiresAt: '2031-01-01T00:00:00Z'", Some((true, "delete one"))),
            ("a", "exempt: true, expiresAt: '2030-01-01T00:00:00Z'", Some((false, "until 2030-01-01T00:00:00Z"))),
            ("a", "limits: [{name: missing, limit: 1}]", None),
            ("m", "exempt: true", None),
            ("z", "exempt: true", None),
            ("a", "exempt: true, priority: -1", None),
            (
                "z",
                "exempt: true, priority: 2",
                Some((true, "a higher priority; delete one of the two, or give this one")),
            ),
            ("z", "exempt: true, priority: 2, expiresAt: '2030-01-01T00:00:00Z'", Some((false, "until 2030"))),
        ] {
            let found = Hidden::of(&own, &policy, [&object(name, &format!("{acme}, {fields}"))], true);
            assert_eq!(found.as_ref().map(|it| it.is_always), expected.map(|it| it.0), "{name}: {fields}");
            assert!(found.zip(expected).is_none_or(|(found, (_, part))| found.message.contains(part)), "{fields}");
        }
    }

    #[test]
    fn twins_may_order_and_spell_their_conditions_differently() {
        let digest = |conditions| object("o", &format!("match: [{conditions}], exempt: true")).match_digest();
        let one = digest("{key: a, exact: x}, {key: b, in: [y, z]}");
        assert_eq!(one, digest("{key: b, in: [z, y]}, {key: a, in: [x]}"));
        assert_ne!(one, digest("{key: a, exact: x}, {key: b, in: [y]}"));
    }
}
