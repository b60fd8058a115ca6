//! Verifies what a node has matched: the policies, the overrides and the periods must still be those of the log.

use super::DecisionContext;
use crate::log::accounts::Adjust;
use crate::log::command::{Charge, CounterId};
use crate::log::other_calendars::OtherCalendars;
use crate::log::outcome::Outcome;
use crate::policy::Enforcement;
use crate::policy::calendar::Calendar;
use crate::policy::quota_override::Overridden;
use crate::tables::override_table::PlanRef;
use crate::tables::policy_table::PolicyRow;

impl<'a> DecisionContext<'a> {
    /// The outcome of a request that must be matched again. Before the bootstrap every request has one.
    pub fn outdated(&self, revision: u64, charges: &[Charge]) -> Option<Outcome> {
        let mut domain = None;
        let verify = |charge| self.verified_row(revision, charge, &mut domain).map(drop);
        self.verify_revision(revision, charges).and_then(|()| charges.iter().try_for_each(verify)).err().map(|it| *it)
    }

    /// The part of [`outdated`](Self::outdated) that concerns no charge.
    pub(super) fn verify_revision(&self, revision: u64, charges: &[Charge]) -> Result<(), Box<Outcome>> {
        let is_outdated = self.counters_max == 0 || (charges.is_empty() && self.table.revision() != revision);
        if is_outdated { Err(Box::new(Outcome::Rematch)) } else { Ok(()) }
    }

    /// The policy of a charge and the plan of its override object, unless the charge is outdated.
    /// `domain` is that of the earlier charges of its request.
    #[inline(always)]
    pub(super) fn verified_row(
        &self,
        revision: u64,
        charge: &Charge,
        domain: &mut Option<&'a str>,
    ) -> Result<(&'a PolicyRow, Option<PlanRef<'a>>), Box<Outcome>> {
        let row = self.table.row(charge.policy).filter(|row| {
            row.domain_revision == revision
                && domain.replace(&row.policy.domain).is_none_or(|earlier| earlier == row.policy.domain)
                && row.policy.enforcement != Enforcement::Disabled
        });
        let row = row.ok_or_else(|| Box::new(Outcome::Rematch))?;
        let is_plain = matches!(charge.resolved.overridden, Overridden::None)
            && row.calendars == 0
            && row.books.is_empty()
            && charge.resolved.overrides_revision >= self.overrides.revision_of(row)
            && charge.counters.len() == row.policy.limits.len();
        if is_plain {
            return Ok((row, None));
        }
        let object = self.verified_override(row, charge)?;
        self.other_date(row, charge).map_or(Ok((row, object)), |it| Err(Box::new(it)))
    }

    /// The same for an adjustment. Its policy may be disabled, and it waits for the date in any policy.
    pub fn outdated_adjustment(&self, Adjust { revision, charge, .. }: &Adjust) -> Option<Outcome> {
        let row = self.table.row(charge.policy).filter(|row| row.domain_revision == *revision);
        let Some(row) = row.filter(|_| !self.table.is_kept(charge.policy)) else { return Some(Outcome::Rematch) };
        let without_date = || self.awaits_date(row, charge).then_some(Outcome::OtherDate(None));
        let other_override = self.verified_override(row, charge).err().map(|it| *it);
        other_override.or_else(without_date).or_else(|| self.other_date(row, charge))
    }

    /// The outcome of a request that would begin periods of these accounts, and lacks their bounds.
    #[cold]
    pub fn ask_for_calendars(&self, unresolved: Vec<(CounterId, Calendar)>) -> Outcome {
        let date = self.account_clock().today;
        let by_account = unresolved.into_iter().collect();
        Outcome::OtherCalendars(Box::new(OtherCalendars { date, by_account }))
    }

    fn verified_override(&self, row: &PolicyRow, charge: &Charge) -> Result<Option<PlanRef<'a>>, Box<Outcome>> {
        let changed = || Err(Box::new(Outcome::OverridesChanged { revision: self.overrides.revision() }));
        // The first comparison saves a lookup: no policy's revision is above the table's.
        let matched = charge.resolved.overrides_revision;
        if matched < self.overrides.revision() && matched < self.overrides.revision_of(row) {
            return changed();
        }
        let Overridden::Object(id) = charge.resolved.overridden else {
            let limits = row.limits(charge.resolved.overridden.inline());
            let fits = limits.is_some_and(|limits| limits.len() == charge.counters.len());
            return if fits { Ok(None) } else { Err(Box::new(Outcome::Rematch)) };
        };
        let Some(object) = self.overrides.in_force_for(row, id) else { return changed() };
        if charge.counters.len() != object.plan.stated().len() {
            return changed();
        }
        let is_doubted = object.expires_at.is_some() && self.date.is_doubted();
        if is_doubted && !self.level.has_one_rule_without_date() {
            return Err(Box::new(Outcome::OtherDate(None)));
        }
        Ok(Some(object.plan))
    }

    fn other_date(&self, row: &PolicyRow, charge: &Charge) -> Option<Outcome> {
        if self.awaits_date(row, charge) {
            return (row.policy.enforcement != Enforcement::Shadow || charge.is_report())
                .then_some(Outcome::OtherDate(None));
        }
        if row.calendars == 0 || charge.counters.is_empty() {
            return None;
        }
        let date = self.date.at(self.now);
        let periods = &charge.resolved.periods;
        let is_present = date.is_some_and(|date| periods.iter().all(|period| period.contains(date)));
        (!is_present || periods.len() != row.calendars).then_some(Outcome::OtherDate(date))
    }

    /// Whether a charge depends on the date, and there is no confirmed one: its period is unknown, or its override may have
    /// expired. An enforced policy then waits, like a report. Of a shadow policy only the accounts are charged.
    pub(super) fn awaits_date(&self, row: &PolicyRow, charge: &Charge) -> bool {
        let expires = || match charge.resolved.overridden {
            Overridden::Object(id) => self.overrides.in_force_for(row, id).is_some_and(|it| it.expires_at.is_some()),
            _ => false,
        };
        // A `Balance` needs the date only to show it, so any will do.
        let needs_date = row.calendars > 0 || (!row.books.is_empty() && self.date.offset_ns.is_none());
        self.date.at(self.now).is_none()
            && self.level.has_one_rule_without_date()
            && ((needs_date && !charge.counters.is_empty()) || expires())
    }
}
