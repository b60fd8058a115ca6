//! Checks what a match takes from its request, because the rest of the model reads only commands.

use quorate_limits::{Charge, KeyMatch, Overridden, Policy, Request};

use super::{Checked, Model, ensure};

impl Model {
    /// Checks the charges of a request with one descriptor that was matched against the present rules.
    pub fn check_match(&self, request: &Request, charges: &[Charge]) -> Checked {
        let [descriptor] = &request.descriptors[..] else { return Ok(()) };
        let hold = |all: &[KeyMatch]| all.iter().all(|condition| condition.holds(descriptor.value(&condition.key)));
        for charge in charges {
            let policy = &self.policies[&charge.policy];
            let matching = self.priorities(policy).into_iter().filter(|(_, matches, _)| hold(matches));
            let matching: Vec<_> = matching.map(|(overridden, _, priority)| (overridden, priority)).collect();
            let winner = matching.iter().find(|(overridden, _)| *overridden == charge.resolved.overridden);
            let is_highest = winner.map(|(_, own)| own) == matching.iter().map(|(_, priority)| priority).max();
            ensure(is_highest, "an override of a lower priority applies", || format!("{charge:?} of {matching:?}"))?;
            for line in self.lines(std::slice::from_ref(charge)) {
                let cost = |unit: &str| descriptor.costs.get(unit).unwrap_or(0).cast_signed();
                let amount = line.limit.unit.as_deref().map_or(descriptor.hits.unwrap_or(request.hits), cost);
                let is_right = line.amount == amount && charge.is_report() == descriptor.is_report;
                ensure(is_right, "a limit gets a wrong amount", || format!("{charge:?} for {request:?}"))?;
            }
        }
        Ok(())
    }

    /// The overrides that have an effect, with their conditions and priorities.
    fn priorities<'a>(&'a self, policy: &'a Policy) -> Vec<(Overridden, &'a [KeyMatch], i32)> {
        let inline = (0..).zip(&policy.overrides).map(|(at, it)| (Overridden::Inline(at), &*it.matches, it.priority));
        let objects = self.objects_of(policy);
        let objects = objects.map(|it| (Overridden::Object(it.id), &*it.definition.matches, it.definition.priority));
        inline.chain(objects).filter(|(overridden, ..)| self.limits(policy, *overridden).is_some()).collect()
    }
}
