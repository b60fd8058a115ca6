//! Follows the `QuotaOverride`s, and checks that no request is decided by an outdated match.

use std::collections::BTreeMap;

use quorate_limits::{
    Algorithm, Calendar, Charge, Consistency, Date, Enforcement, Limit, LimitState, Outcome, Overridden,
    OverrideChange, OverrideId, OverrideOutcome, OverrideRefusal, Owner, Policy, PolicyId, QuotaOverride, Resolved,
};

use super::books::credit_of;
use super::decisions::Line;
use super::terms::label;
use super::{Checked, Model, ensure, unexpected};

#[derive(Clone)]
pub struct Object {
    pub definition: QuotaOverride,
    pub id: OverrideId,
    owner: Owner,
    /// The revision at which it was written.
    revision: u64,
    /// The date at which it was written, in seconds.
    pub since: u64,
    pub is_expired: bool,
}

impl Object {
    pub fn is_of(&self, policy: &Policy) -> bool {
        self.definition.policy == policy.name.name && self.definition.name.namespace == policy.name.namespace
    }
}

impl Model {
    /// Follows a change. The bounds on the number of overrides are not modelled.
    pub(super) fn change_objects(&mut self, change: &OverrideChange, outcome: &OverrideOutcome) -> Checked {
        let names = || change.delete.iter().chain(change.put.iter().map(|it| &it.name));
        let is_foreign = names().any(|name| self.objects.get(name).is_some_and(|it| it.owner != change.owner));
        let revision = match outcome {
            OverrideOutcome::Applied { revision } if !is_foreign => *revision,
            OverrideOutcome::Refused(OverrideRefusal::OwnedBy(..)) if is_foreign => return Ok(()),
            _ => return unexpected(change, outcome),
        };
        for name in &change.delete {
            self.end_object(name);
            self.objects.remove(name);
        }
        for definition in &change.put {
            if self.objects.get(&definition.name).is_some_and(|object| object.definition == *definition) {
                continue;
            }
            self.end_object(&definition.name);
            let before = self.objects.remove(&definition.name);
            let expired = before.as_ref().filter(|it| it.is_expired).and_then(|it| it.definition.expires_at);
            let is_expired = definition.expires_at.is_some() && definition.expires_at <= expired;
            let same = before.filter(|it| {
                (&it.definition.policy, &it.definition.matches) == (&definition.policy, &definition.matches)
            });
            self.object_ids += u64::from(same.is_none());
            let id = same.map_or(OverrideId(self.object_ids), |object| object.id);
            let object = Object {
                definition: definition.clone(),
                id,
                owner: change.owner,
                revision,
                since: self.reached,
                is_expired,
            };
            self.objects.insert(definition.name.clone(), object);
        }
        self.expire_objects();
        Ok(())
    }

    /// An override expires for good, whatever the date does afterwards.
    pub(super) fn expire_objects(&mut self) {
        self.expire_windows();
        let Some(date) = self.date() else { return };
        let is_due = |object: &Object| !object.is_expired && object.definition.expires_at.is_some_and(|at| at <= date);
        let due: Vec<_> = self.objects.values().filter(|it| is_due(it)).map(|it| it.definition.clone()).collect();
        for definition in due {
            self.end_object(&definition.name);
            self.objects.get_mut(&definition.name).unwrap().is_expired = true;
        }
    }

    /// Compares the overrides that have not expired.
    pub fn check_overrides(&self, in_force: &BTreeMap<OverrideId, QuotaOverride>) -> Checked {
        let own = self.objects.values().filter(|object| !object.is_expired);
        let own: BTreeMap<_, _> = own.map(|object| (object.id, object.definition.clone())).collect();
        ensure(own == *in_force, "other overrides are in force", || format!("{in_force:?}, not {own:?}"))
    }

    pub(super) fn objects_of<'a>(&'a self, policy: &'a Policy) -> impl Iterator<Item = &'a Object> {
        self.objects.values().filter(move |object| !object.is_expired && object.is_of(policy))
    }

    /// The limits of a policy with an override; `None` if there is no such override, or it has no effect.
    pub(super) fn limits(&self, policy: &Policy, overridden: Overridden) -> Option<Vec<Limit>> {
        match overridden {
            Overridden::None => Some(policy.limits.clone()),
            Overridden::Inline(at) => Some(policy.overrides.get(usize::from(at))?.limits.clone()),
            Overridden::Object(id) => {
                applied(&self.objects_of(policy).find(|object| object.id == id)?.definition, policy)
            }
        }
    }

    /// Checks that a request may be decided as it was matched.
    pub(super) fn check_current(&self, charges: &[Charge]) -> Checked {
        for charge in charges {
            let (policy, Resolved { overridden, overrides_revision, .. }) =
                (&self.policies[&charge.policy], &charge.resolved);
            let is_deleted = self.kept_until.contains_key(&charge.policy);
            ensure(!is_deleted, "a request is decided by a deleted policy", || format!("{charge:?}"))?;
            let has_missed = self.objects_of(policy).any(|object| object.revision > *overrides_revision);
            let has_limits = self.limits(policy, *overridden).is_some_and(|it| it.len() == charge.counters.len());
            ensure(has_limits && !has_missed, "a request is decided by outdated overrides", || format!("{charge:?}"))?;
            ensure(!self.needs_other_date(charge), "a request is decided by a wrong date", || format!("{charge:?}"))?;
        }
        Ok(())
    }

    /// Checks an outcome that sends a request back to its node.
    pub(super) fn check_outdated(&self, charges: &[Charge], outcome: &Outcome) -> Checked {
        match outcome {
            // The model of accounts checks the last two.
            Outcome::OverridesChanged { .. } | Outcome::OtherCalendars(_) | Outcome::PlanForgotten(_) => Ok(()),
            Outcome::CountersFull(policy) => self.check_full(charges, *policy),
            Outcome::OtherDate(date) if *date == self.date() && charges.iter().any(|it| self.needs_other_date(it)) => {
                Ok(())
            }
            _ => unexpected(&charges, outcome),
        }
    }

    /// Whether a charge has a calendar limit or an override that may have expired, while the date is unknown.
    pub(super) fn awaits_date(&self, charge: &Charge) -> bool {
        let mut limits = self.policies[&charge.policy].limits.iter().take(charge.counters.len());
        // Accounts show dates, so a `Balance` waits until there has been one.
        let has_accounts = !charge.counters.is_empty() && self.books.keys().any(|book| book.policy == charge.policy);
        let needs_date = self.expiry_of(charge).is_some() || limits.any(|it| it.calendar.is_some());
        self.date().is_none() && (needs_date || (has_accounts && self.offset.is_none()))
    }

    pub(crate) fn expiry_of(&self, charge: &Charge) -> Option<Date> {
        let mut objects = self.objects_of(&self.policies[&charge.policy]);
        objects.find(|it| Overridden::Object(it.id) == charge.resolved.overridden)?.definition.expires_at
    }

    pub(super) fn expires_in(&self, charge: &Charge) -> Option<u64> {
        Some(self.expiry_of(charge)?.0 - self.date()?.0)
    }

    /// Checks a retry time that reaches the expiry of the override; `None` for any other. All limits of the next override, or of
    /// the policy, must admit the request then. `charges` end with that of the line.
    pub(super) fn check_retry_after_expiry(
        &self,
        line: &Line,
        needed: u64,
        charges: &[Charge],
        state: &LimitState,
    ) -> Option<Checked> {
        let expires_in = self.expires_in(&line.charge)?;
        let retry = state.retry_ns;
        if retry < expires_in || !line.is_enforced {
            return None;
        }
        let mut charges = charges.to_vec();
        for charge in charges.iter_mut().filter(|charge| self.expiry_of(charge).is_some()) {
            charge.resolved.overridden = charge.resolved.after_expiry;
        }
        let mut later = self.lines(&charges);
        later.retain(|it| it.view.terms.algorithm != Algorithm::Concurrency);
        if later.iter().any(|it| it.position == line.position && self.is_left_to_accounts(it)) {
            return Some(Ok(()));
        }
        let all_fit = |span: u64, used: &dyn Fn(&Line) -> u64| {
            let mut own = later.iter().enumerate().filter(|(_, it)| it.position == line.position);
            own.all(|(at, it)| self.admits_after(it, self.needed(&later[..=at]), span, used(it)))
        };
        let is_right = if retry == u64::MAX {
            !all_fit(retry, &|_| 0)
        } else {
            let is_late = retry > expires_in && all_fit(retry - 1, &|it| self.used(it, retry - 1).1);
            all_fit(retry, &|it| self.used(it, retry).0) && !is_late
        };
        let last_moment = expires_in.saturating_sub(1);
        let has_fit = self.admits_after(line, needed, last_moment, self.used(line, last_moment).1);
        Some(ensure(is_right && !has_fit, "a retry ignores the expiry of an override", || {
            format!("{state:?}, {expires_in}")
        }))
    }

    pub(super) fn calendar_of(&self, line: &Line) -> Option<Calendar> {
        let limits = self.limits(&self.policies[&line.key.0], line.charge.resolved.overridden)?;
        limits.into_iter().find(|limit| label(limit) == line.name)?.calendar
    }

    /// The calendars of the limit with this label, without an override and with each.
    pub(super) fn calendars(&self, policy: PolicyId, name: &str) -> Vec<Calendar> {
        let Some(policy) = self.policies.get(&policy) else { return Vec::new() };
        let stated = policy.limits.iter().chain(policy.overrides.iter().flat_map(|it| &it.limits)).cloned();
        let of_objects = self.objects_of(policy).filter_map(|object| applied(&object.definition, policy)).flatten();
        stated.chain(of_objects).filter(|limit| label(limit) == name).filter_map(|limit| limit.calendar).collect()
    }

    fn needs_other_date(&self, charge: &Charge) -> bool {
        let (policy, periods) = (&self.policies[&charge.policy], &charge.resolved.periods);
        if self.awaits_date(charge) {
            return policy.enforcement == Enforcement::Enforce || charge.is_report();
        }
        let calendars = policy.limits.iter().take(charge.counters.len()).filter(|it| it.calendar.is_some()).count();
        let today = self.date().map(quorate_limits::Date::seconds);
        periods.len() != calendars
            || periods.iter().any(|it| today.is_none_or(|today| today < it.start || it.end <= today))
    }
}

/// `None` if an override names a limit that the policy lacks, or a value that the limit cannot have.
pub fn applied(definition: &QuotaOverride, policy: &Policy) -> Option<Vec<Limit>> {
    let mut limits = if definition.limits.is_empty() { Vec::new() } else { policy.limits.clone() };
    for values in &definition.limits {
        let (at, limit) = limits.iter_mut().enumerate().find(|(_, limit)| limit.name == values.name)?;
        if let Some(hits) = values.limit {
            (limit.limit, limit.burst) = (hits, hits);
        }
        if let Some(burst) = values.burst {
            limit.burst =
                (limit.algorithm == Algorithm::TokenBucket && (burst > 0 || limit.limit == 0)).then_some(burst)?;
        }
        if let Some(soft) = values.soft {
            let may_be_soft = limit.has_periods()
                && policy.options.consistency != Consistency::Leased
                && credit_of(policy, at).is_none();
            limit.soft = (may_be_soft || !soft).then_some(soft)?;
        }
        if let Some(zone) = &values.time_zone {
            limit.calendar.as_mut()?.time_zone.clone_from(zone);
        }
        if let Some(day) = values.starts_on {
            let calendar = limit.calendar.as_mut()?;
            calendar.starts_on = (day <= calendar.period.starts_on_max()?).then_some(day)?;
        }
    }
    Some(limits)
}
