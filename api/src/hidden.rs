//! Finds what takes precedence over a `QuotaOverride`: an inline override of its policy, or a *twin*, which is another
//! `QuotaOverride` of that policy with the same conditions.

use quorate_limits::{KeyMatch, Policy, QuotaOverride, ValueMatch, outranks};

use crate::conditions::{implies, may_overlap};
use crate::error::{FieldError, quoted};
use crate::http::policy_ref;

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
        let earlier = twins.into_iter().filter(|twin| twin.name < object.name && twin.limits_in(policy).is_ok());
        let by_twins = earlier.take(TWINS_MAX).map(|twin| Self::by_twin(object, twin));
        let by_inline = policy.overrides.iter().enumerate().filter_map(|(at, inline)| {
            let is_always = precedes(&inline.matches, object, policy)? && is_whole;
            Some((at, &inline.matches, is_always))
        });
        let winners: Vec<_> = by_inline.collect();
        let by_inline = winners.iter().min_by_key(|(.., is_always)| !is_always).map(|&(at, _, is_always)| {
            let conditions: Vec<_> = winners.iter().map(|(_, conditions, _)| conditions.as_slice()).collect();
            Self::by_inline((object, policy), (at, is_always), &conditions)
        });
        by_twins.chain(by_inline).min_by_key(|hidden| !hidden.is_always)
    }

    pub fn into_warning(self) -> FieldError {
        FieldError::new("spec.match", self.message)
    }

    fn by_twin(object: &QuotaOverride, twin: &QuotaOverride) -> Self {
        let end = twin.expires_at.filter(|end| object.expires_at.is_none_or(|own| *end < own));
        let until = end.map(|end| format!(" until {end}")).unwrap_or_default();
        let remedy = if end.is_some() { "" } else { "; delete one of the two" };
        let twin = policy_ref(&twin.name);
        Self {
            is_always: end.is_none(),
            message: format!(
                "has no effect{until}: the override {twin} has the same conditions, and comes first by name{remedy}"
            ),
        }
    }

    /// `winners` are the conditions of all inline overrides that take precedence, and `at` is the one to name.
    fn by_inline(
        (object, policy): (&QuotaOverride, &Policy),
        (at, is_always): (usize, bool),
        winners: &[&[KeyMatch]],
    ) -> Self {
        let inline = format!("spec.overrides[{at}] of {}", policy_ref(&policy.name));
        let others = if winners.len() > 1 { format!(" (as with {} more)", winners.len() - 1) } else { String::new() };
        let effect = if is_always {
            format!("has no effect: {inline} matches all its requests, and takes precedence{others}")
        } else {
            format!("has no effect on requests that also match {inline}, which takes precedence{others}")
        };
        // One more condition wins a tie.
        let key = winners.first().and_then(|it| it.first()).map(|it| &it.key).filter(|key| {
            let more =
                [object.matches.as_slice(), &[KeyMatch { key: (*key).clone(), value: ValueMatch::Any }]].concat();
            object.matches.iter().all(|own| own.key != **key) && winners.iter().all(|it| outranks(it, &more).is_none())
        });
        let remedy =
            key.map_or_else(|| "more conditions".to_owned(), |key| format!("{{key: {}, any: true}}", quoted(key)));
        Self { is_always, message: format!("{effect}; if it should win, add {remedy} to its match") }
    }
}

/// The warning for an override whose twin comes later by name.
pub(crate) fn hides(twin: &QuotaOverride) -> FieldError {
    let twin = policy_ref(&twin.name);
    FieldError::new(
        "spec.match",
        format!("hides the override {twin}, which has the same conditions, and comes later by name"),
    )
}

/// Whether an inline override wins for all requests of `object`; `None` if it wins for none.
fn precedes(inline: &[KeyMatch], object: &QuotaOverride, policy: &Policy) -> Option<bool> {
    let is_always = outranks(inline, &object.matches)?;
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
            tie.ends_with(r#"(as with 1 more); if it should win, add {key: "plan", any: true} to its match"#),
            "{tie}"
        );
        assert!(message("{key: org, prefix: acme}").ends_with("add more conditions to its match"));
    }

    #[test]
    fn twin_hides_those_with_a_later_name_while_it_lasts_and_fits() {
        let (policy, acme) = (policy(""), "match: [{key: org, exact: acme}]");
        let own = object("m", &format!("{acme}, exempt: true, expiresAt: '2031-01-01T00:00:00Z'"));
        for (name, fields, expected) in [
            ("a", "exempt: true", Some((true, "default/a has the same conditions"))),
            ("a", "exempt: true, expiresAt: '2031-01-01T00:00:00Z'", Some((true, "delete one"))),
            ("a", "exempt: true, expiresAt: '2030-01-01T00:00:00Z'", Some((false, "until 2030-01-01T00:00:00Z"))),
            ("a", "limits: [{name: missing, limit: 1}]", None),
            ("m", "exempt: true", None),
            ("z", "exempt: true", None),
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
