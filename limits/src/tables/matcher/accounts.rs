//! What matching adds for accounts: the keys that they remember, and the lead of the charges that share them.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{IndexedPolicy, Matched, Rules};
use crate::base::date::{Date, SpentAt};
use crate::log::accounts::GivenBack;
use crate::log::command::Charge;
use crate::log::outcome::{Decision, Total};
use crate::log::resolved::Resolved;
use crate::log::spending::{AccountKeys, ChargeTerms, ClientValues, Spending};
use crate::policy::PolicyName;
use crate::policy::conditions::{KeyValue, Specificity, value_of};
use crate::policy::long_value::{self, COUNTED_BYTES_MAX};
use crate::policy::quota_override::Overridden;
use crate::policy::request::{Descriptor, Request};

impl IndexedPolicy {
    /// The name for the accounts of a client with these counted values. A long value keeps its end, which overrides may test.
    pub(super) fn client(&self, entries: &[KeyValue], counted: &[Cow<'_, str>], rules: &Rules) -> ClientValues {
        if self.policy.options.accounts.is_none() {
            return ClientValues::default();
        }
        let is_long = |value: &str| value.len() > COUNTED_BYTES_MAX;
        if !rules.level.remembers_terms() || !entries.iter().any(|(_, value)| is_long(value)) {
            return ClientValues::of(counted);
        }
        let values = self.policy.count_by.iter().zip(counted).map(|(key, counted)| {
            let is_stand_in = |whole: &&str| is_long(whole) && long_value::counted(whole) == counted;
            value_of(entries, key).filter(is_stand_in).unwrap_or(counted)
        });
        ClientValues::of(&values.collect::<Vec<_>>())
    }

    /// The terms of a charge that shares its accounts with no other.
    pub(super) fn terms(&self, entries: &[KeyValue], time: Option<SpentAt>, rules: &Rules) -> Option<ChargeTerms> {
        let inline = self.account_keys.as_ref().filter(|_| rules.level.remembers_terms())?;
        let row = (!rules.overrides.is_empty() || time.is_some()).then(|| rules.table.row(self.id)).flatten();
        if inline.is_empty() && row.is_none() {
            return Some(ChargeTerms { keys: Some(AccountKeys::default()), time, ..ChargeTerms::default() });
        }
        let uncounted = || {
            let all = entries.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            all.filter(|(key, _)| !self.policy.counts_each_value(key))
        };
        let is_tested = |key: &str| inline.contains(key) || row.is_some_and(|row| rules.overrides.tests(row, key));
        let keys = AccountKeys::of(uncounted().filter(|(key, _)| is_tested(key)));
        let past_keys = row.zip(time).and_then(|(row, time)| {
            let past =
                uncounted().filter(|(key, _)| !is_tested(key) && rules.overrides.has_tested(row, key, time.seconds()));
            AccountKeys::of(past).filter(|keys| !keys.is_empty()).map(Box::new)
        });
        Some(ChargeTerms { keys, time, past_keys, ..ChargeTerms::default() })
    }
}

impl Rules {
    /// Chooses a lead among the charges that name the same client of a policy with accounts.
    pub(super) fn share_accounts(&self, matched: &mut Matched, request: &Request) {
        if !matched.charges.iter().any(|charge| charge.terms().is_some()) {
            return;
        }
        let mut clients = BTreeMap::<_, Vec<(usize, &Descriptor)>>::new();
        for (at, (charge, number)) in matched.charges.iter().zip(&matched.descriptors).enumerate() {
            if let Some((first, descriptor)) = charge.counters.first().zip(request.descriptors.get(*number)) {
                clients.entry(*first).or_default().push((at, descriptor));
            }
        }
        for sharing in clients.values().filter(|sharing| sharing.len() > 1) {
            if sharing.iter().any(|(at, _)| matched.charges[*at].terms().is_some()) {
                self.choose_lead(&mut matched.charges, sharing, request);
            }
        }
    }

    /// `sharing` has the position and the descriptor of each charge of one client.
    fn choose_lead(&self, charges: &mut [Charge], sharing: &[(usize, &Descriptor)], request: &Request) {
        for &(at, descriptor) in sharing {
            if charges[at].terms().is_none() {
                charges[at].resolved.spending = self.spending_of_read(&charges[at], descriptor, request);
            }
        }
        // Among equals the one with the most keys leads, so that the account still knows its plan when an override ends.
        let lead = sharing.iter().max_by_key(|&&(at, descriptor)| {
            let keys = charges[at].terms().and_then(|terms| terms.keys.as_ref());
            (self.precedence(&charges[at], descriptor), keys.map_or(0, |keys| keys.iter().count()), Reverse(at))
        });
        let lead = lead.map(|(at, _)| *at);
        let mut has_costs = false;
        for &(at, descriptor) in sharing {
            let spending = charges[at].resolved.spending.as_mut().map(Arc::make_mut);
            if let Some(terms) = spending.and_then(|spending| spending.terms.as_mut()) {
                terms.lead = lead.filter(|lead| *lead != at).and_then(|lead| lead.try_into().ok());
                terms.repeats_costs = has_costs && !descriptor.has_own_costs;
            }
            has_costs |= !descriptor.has_own_costs;
        }
    }

    /// A charge that only reads or refunds needs one only if it shares its accounts.
    fn spending_of_read(&self, charge: &Charge, descriptor: &Descriptor, request: &Request) -> Option<Arc<Spending>> {
        let policies = &self.domains.get(request.domain.as_str())?.policies;
        let indexed = policies.get(policies.binary_search_by_key(&charge.policy, |indexed| indexed.id).ok()?)?;
        Some(indexed.spending(descriptor, &indexed.values(&descriptor.entries, self)?, self))
    }

    /// `None`, which is the lowest, without an override.
    fn precedence(&self, charge: &Charge, Descriptor { entries, .. }: &Descriptor) -> Option<Specificity> {
        match charge.resolved.overridden {
            Overridden::None => None,
            Overridden::Inline(index) => {
                let inline = self.policy(charge.policy)?.overrides.get(usize::from(index))?;
                Specificity::of(&inline.matches, inline.priority, entries, self.level)
            }
            Overridden::Object(id) => self.overrides.specificity(id, entries, self.level),
        }
    }

    /// What an admitted decision has added to accounts, without its reports. These rules must have matched its charges.
    pub fn charged_to_accounts(&self, charges: &[Charge], decision: &Decision) -> Vec<GivenBack> {
        let mut added = BTreeMap::new();
        let mut states = decision.limits.iter();
        for charge in charges.iter().filter(|_| decision.admitted) {
            let policy = self.policy(charge.policy);
            let limits = policy.map_or(&[][..], |policy| &policy.limits);
            for (at, (&counter, state)) in charge.counters.iter().zip(states.by_ref()).enumerate() {
                let limit = limits.get(at).filter(|limit| !charge.is_report() && !charge.repeats_cost(limit));
                let amount = limit.map_or(0, |limit| charge.amount(limit, at).max(0).unsigned_abs());
                // Its state does not say so if a shadow policy has lacked the date.
                let is_credit = policy.and_then(|it| it.overflow_at(at)).is_some_and(|overflow| overflow.is_credit(at));
                if amount > 0 && matches!(state.total, Total::OfAccount { .. }) && !is_credit {
                    let none = GivenBack { policy: charge.policy, counter, end_minute: state.end_minute, amount: 0 };
                    let sum = added.entry(counter).or_insert(none);
                    sum.amount = sum.amount.saturating_add(amount);
                }
            }
        }
        added.into_values().collect()
    }

    /// The revision and the charge for an [`Adjust`](crate::Adjust) of a client. It names its policy, so only the policy's
    /// overrides are matched. The policy may be disabled, and an exemption is ignored. `None` if there is no such policy, or if
    /// the client lacks one of its `countBy` keys.
    pub fn match_account(
        &self,
        name: &PolicyName,
        client: &[(String, String)],
        date: Option<Date>,
    ) -> Option<(u64, Charge)> {
        let (id, row) = self.table.find(name)?;
        let indexed = IndexedPolicy::new(&self.settings.secret, id, row);
        let client = &Descriptor::of(client.iter().map(|(key, value)| (key.as_str(), value.as_str()))).entries;
        let values = indexed.values(client, self)?;
        let (resolved, is_exempt) = indexed.resolve(client, self);
        let terms = indexed.terms(client, None, self);
        let client = ClientValues::of(&values);
        let resolved = Resolved {
            overridden: if is_exempt { Overridden::None } else { resolved.overridden },
            spending: Some(Arc::new(Spending { client, terms, ..Spending::default() })),
            ..resolved
        };
        let counters = indexed.identities.iter().map(|identity| identity.with(&values)).collect();
        let mut charge = Charge { policy: id, resolved, hits: 0, counters, given: None };
        if let Some(date) = date {
            self.resolve_period(&mut charge, date);
        }
        Some((row.domain_revision, charge))
    }
}
