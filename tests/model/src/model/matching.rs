//! Checks what a match takes from its request, because the rest of the model reads only commands.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{Charge, Descriptor, Enforcement, KeyMatch, Matched, Overridden, Policy, Request};

use super::paths::readings_match;
use super::precedence::{Rank, bounded, keys_of};
use super::{Checked, Event, Model, ensure};

/// A charge, with what it was made from.
struct Source<'a> {
    position: usize,
    charge: &'a Charge,
    descriptor: &'a Descriptor,
    /// That of its override.
    rank: Option<Rank>,
}

/// Whether a policy matches a descriptor, by each reading of its path.
fn matches(policy: &Policy, descriptor: &Descriptor) -> [bool; 2] {
    let holds = |condition: &KeyMatch, reading: usize| match (condition.template(), descriptor.value(&condition.key)) {
        (Some(template), path) => path.is_some_and(|path| readings_match(template.as_str(), path)[reading]),
        (None, value) => condition.holds(value),
    };
    let applies = policy.enforcement != Enforcement::Disabled
        && policy.count_by.iter().all(|key| descriptor.value(key).is_some());
    [0, 1].map(|reading| applies && policy.matches.iter().all(|condition| holds(condition, reading)))
}

impl Model {
    /// Checks the charges of a request that was matched against the present rules.
    pub fn check_match(&mut self, request: &Request, matched: &Matched) -> Checked {
        self.check_policies(request, matched)?;
        self.check_shared_counters(matched)?;
        let mut sources = Vec::new();
        for (position, (charge, at)) in matched.charges.iter().zip(&matched.descriptors).enumerate() {
            let descriptor = &request.descriptors[*at];
            let winner = self.winner(&self.policies[&charge.policy], None, |key| descriptor.value(key));
            let expected = winner.as_ref().map_or(Overridden::None, |(_, winner)| winner.overridden);
            let is_right = charge.resolved.overridden == expected;
            ensure(is_right, "another override applies", || format!("{charge:?}, not {expected:?}"))?;
            for line in self.own_lines(std::slice::from_ref(charge)) {
                let cost = |unit: &str| descriptor.costs.get(unit).unwrap_or(0).cast_signed();
                let amount = line.limit.unit.as_deref().map_or(descriptor.hits.unwrap_or(request.hits), cost);
                let is_right = line.amount == amount && charge.is_report() == descriptor.is_report;
                ensure(is_right, "a limit gets a wrong amount", || format!("{charge:?} for {request:?}"))?;
            }
            sources.push(Source { position, charge, descriptor, rank: winner.map(|(rank, _)| rank) });
        }
        sources.retain(|source| !source.charge.counters.is_empty());
        sources.iter().try_for_each(|source| self.check_terms(source, &sources))
    }

    /// Checks which policies apply to each descriptor.
    fn check_policies(&mut self, request: &Request, matched: &Matched) -> Checked {
        let mut expected = Vec::new();
        let mut displacing = Vec::new();
        for (at, descriptor) in request.descriptors.iter().enumerate() {
            for (id, policy) in self.policies.iter().filter(|(id, _)| !self.kept_until.contains_key(id)) {
                let readings = matches(policy, descriptor);
                expected.extend(readings.contains(&true).then_some((at, *id)));
                displacing.extend((readings == [true; 2] && !policy.options.fallback).then_some(policy));
            }
        }
        let has_template = |policy: &Policy| policy.templates().next().is_some();
        let policies = || expected.iter().map(|(_, id)| &self.policies[id]);
        let event = if !policies().any(|policy| has_template(policy) && !policy.options.fallback) {
            None
        } else if !policies().any(|policy| policy.options.fallback) || !displacing.iter().copied().all(has_template) {
            Some(Event::TemplateMatch)
        } else if displacing.is_empty() {
            Some(Event::TemplateWithFallback)
        } else {
            Some(Event::TemplateDisplacesFallback)
        };
        expected.retain(|(_, id)| displacing.is_empty() || !self.policies[id].options.fallback);
        if let Some(event) = event {
            self.note(event);
        }
        let found: Vec<_> =
            matched.descriptors.iter().copied().zip(matched.charges.iter().map(|it| it.policy)).collect();
        ensure(found == expected, "other policies apply", || format!("{found:?}, not {expected:?} for {request:?}"))
    }

    /// Checks that a policy without keys has the same counters for all descriptors.
    fn check_shared_counters(&mut self, matched: &Matched) -> Checked {
        let counted = || matched.charges.iter().filter(|charge| !charge.counters.is_empty());
        for charge in counted() {
            if self.policies[&charge.policy].count_by.is_empty() {
                self.note(Event::KeylessMatch);
                let is_shared = counted().all(|it| (it.policy == charge.policy) == (it.counters == charge.counters));
                ensure(is_shared, "a policy without keys has wrong counters", || format!("{matched:?}"))?;
            }
        }
        Ok(())
    }

    /// Checks what a charge has for its accounts: its keys, which descriptor leads, and whether it repeats the costs.
    fn check_terms(&self, source: &Source<'_>, all: &[Source<'_>]) -> Checked {
        let Source { position, charge, descriptor, .. } = *source;
        let sharing = || all.iter().filter(|other| other.charge.counters == charge.counters);
        let Some(terms) = charge.terms() else {
            let has_accounts = self.books.iter().any(|(book, life)| book.policy == charge.policy && !life.is_retired());
            let spends =
                |it: &Source<'_>| it.charge.hits > 0 || it.descriptor.is_report || !it.descriptor.costs.is_empty();
            let is_needed = has_accounts && sharing().any(spends);
            return ensure(!is_needed, "a charge to accounts has no terms", || format!("{charge:?}"));
        };
        let policy = &self.policies[&charge.policy];
        let values_of = |keys: BTreeSet<&str>| {
            bounded(keys.into_iter().filter_map(|key| Some((key.into(), descriptor.value(key)?.into()))).collect())
        };
        let time = descriptor.time.filter(|_| self.feature_level >= EVERYDAY).map(quorate_limits::SpentAt::seconds);
        let past =
            values_of(&self.keys_to_send(policy, time) - &self.remembered_keys(policy)).filter(|it| !it.is_empty());
        let is_right = terms.past_keys.as_deref().map(keys_of) == past;
        ensure(is_right, "a report has wrong keys of its time", || format!("{terms:?}, not {past:?}"))?;
        let keys = values_of(self.remembered_keys(policy));
        let is_right = terms.keys.as_ref().map(keys_of) == keys;
        ensure(is_right, "a charge has wrong keys", || format!("{terms:?}, not {keys:?}"))?;

        let count =
            |it: &Source<'_>| it.charge.terms().and_then(|it| it.keys.as_ref()).map_or(0, |it| it.iter().count());
        let lead = sharing().max_by_key(|it| (it.rank, count(it), Reverse(it.position))).unwrap().position;
        let is_right = terms.lead.map(|at| at as usize) == (lead != position).then_some(lead);
        ensure(is_right, "another descriptor leads", || format!("{terms:?} at {position}, not {lead}"))?;

        let repeats = !descriptor.has_own_costs
            && sharing().any(|other| other.position < position && !other.descriptor.has_own_costs);
        ensure(terms.repeats_costs == repeats, "costs do not reach an account once", || {
            format!("{terms:?} at {position}")
        })
    }
}
