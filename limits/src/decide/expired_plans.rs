//! Finds the plans that a client had by overrides that have expired, such as a trial. They cover its late reports.

use super::terms::{TermsSource, entries_of};
use crate::base::date::Date;
use crate::log::spending::{AccountKeys, ClientValues};
use crate::policy::quota_override::Overridden;
use crate::policy::{KeyMatch, ValueMatch};
use crate::tables::accounts::{Account, Book, ExpiredPlan, PeriodId};
use crate::tables::override_table::ExpiredOverride;

impl TermsSource<'_> {
    /// Gives a new period the plans of the trials that ended before its first request.
    #[inline]
    pub fn add_expired_plans(&self, account: &mut Account, period: PeriodId, book: &Book) {
        if self.overrides.has_expired_ones()
            && self.level.remembers_former_plans()
            && let Some(tally) = account.period(period).filter(|tally| !tally.is_balance())
        {
            let expired = self.expired_plans(book, &account.client_values(), tally.keys(account.keys()), tally.start());
            account.add_expired_plans(period, expired);
        }
    }

    /// Those that expired after this second, and that no override has outranked for as long.
    pub fn expired_plans(
        &self,
        book: &Book,
        client: &ClientValues,
        keys: Option<&AccountKeys>,
        after: u64,
    ) -> Vec<ExpiredPlan> {
        let entries = entries_of(book, client, keys.unwrap_or(&AccountKeys::default()));
        // Accounts drop the keys that no override tests any more, and `not` would hold for those.
        let is_decided = |condition: &KeyMatch| {
            !matches!(condition.value, ValueMatch::Not(_))
                || entries.iter().any(|(key, _)| *key == condition.key)
                || (keys.is_some() && self.tests(&condition.key))
        };
        let matching: Vec<_> =
            (self.overrides.expired_after(self.row, &entries, Date::from_seconds(after), self.level))
                .filter(|expired| {
                    self.overrides.definition(expired.id).is_some_and(|it| it.matches.iter().all(is_decided))
                })
                .collect();
        let present = matching.first().and_then(|_| self.best_override(&entries));
        let is_outranked = |expired: &ExpiredOverride<'_>| {
            let by_present = present.is_some_and(|(rank, overridden)| {
                rank > expired.rank || (rank == expired.rank && matches!(overridden, Overridden::Inline(_)))
            });
            by_present || matching.iter().any(|other| other.rank > expired.rank && other.expiry >= expired.expiry)
        };
        let plan_of = |expired: &ExpiredOverride<'_>| {
            let limit = expired.plan.stated().iter().find(|limit| *limit.name == *book.name)?;
            Some(ExpiredPlan { until: expired.expiry.seconds(), limit: limit.limit })
        };
        matching.iter().filter(|expired| !is_outranked(expired)).filter_map(plan_of).collect()
    }

    fn tests(&self, key: &str) -> bool {
        let mut inline = self.row.policy.overrides.iter().flat_map(|inline| &inline.matches);
        inline.any(|condition| condition.key == key) || self.overrides.tests(self.row, key)
    }
}
