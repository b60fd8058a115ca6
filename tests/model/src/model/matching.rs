//! Checks what a match takes from its request, because the rest of the model reads only commands.

use std::cmp::Reverse;

use quorate_limits::{Charge, Descriptor, Matched, Overridden, Request};

use super::precedence::{Rank, bounded, keys_of};
use super::{Checked, Model, ensure};

/// A charge, with what it was made from.
struct Source<'a> {
    position: usize,
    charge: &'a Charge,
    descriptor: &'a Descriptor,
    /// That of its override.
    rank: Option<Rank>,
}

impl Model {
    /// Checks the charges of a request that was matched against the present rules.
    pub fn check_match(&self, request: &Request, matched: &Matched) -> Checked {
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
        let remembered = self.remembered_keys(&self.policies[&charge.policy]).into_iter();
        let keys = bounded(remembered.filter_map(|key| Some((key.into(), descriptor.value(key)?.into()))).collect());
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
