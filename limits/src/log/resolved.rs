//! What the node that matches a request has found out for one charge, and apply only verifies.

use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::log::spending::{AccountKeys, ChargeTerms, Spending};
use crate::policy::calendar::Bounds;
use crate::policy::quota_override::Overridden;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "DecodedResolved")]
pub struct Resolved {
    pub overridden: Overridden,
    /// The revision of the policy's [`QuotaOverride`](crate::QuotaOverride)s against which it was matched; 0 if there are none.
    pub overrides_revision: u64,
    /// The present period of each calendar limit, in the policy's order.
    pub periods: Box<[Bounds]>,
    /// The override that applies when `overridden` has expired. It only times retries, so apply does not verify it.
    pub after_expiry: Overridden,
    pub spending: Option<Arc<Spending>>,
}

impl Resolved {
    /// An `overrides_revision` that apply accepts whatever was written since. A request may use it once it is matched against
    /// all overrides that were written before it arrived. So no stream of writes keeps it from being decided.
    pub const RECENT_ENOUGH: u64 = u64::MAX;
}

/// The first two variants are the `Option<u16>` of releases before [`CLIENT_QUOTAS`](crate::base::level::CLIENT_QUOTAS).
#[derive(Serialize, Deserialize)]
enum StoredResolved<Periods, Spent, Terms> {
    Plain,
    Inline(u16),
    Whole(Overridden, u64, Periods),
    /// Since [`ISOLATION`](crate::base::level::ISOLATION).
    Extended(Overridden, u64, Periods, Overridden, Option<Spent>),
    /// Since [`INVOICES`](crate::base::level::INVOICES).
    WithTerms(Overridden, u64, Periods, Overridden, Spent, Terms),
    /// Since [`EVERYDAY`](crate::base::level::EVERYDAY).
    WithPastKeys(Overridden, u64, Periods, Overridden, Spent, Terms, Box<AccountKeys>),
}

type DecodedResolved = StoredResolved<Box<[Bounds]>, Arc<Spending>, ChargeTerms>;

impl Serialize for Resolved {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.overridden, self.overrides_revision, &*self.periods, self.spending.as_deref()) {
            (Overridden::None, 0, [], None) => StoredResolved::Plain,
            (Overridden::Inline(index), 0, [], None) => StoredResolved::Inline(index),
            (overridden, revision, periods, None) if self.after_expiry == Overridden::None => {
                StoredResolved::Whole(overridden, revision, periods)
            }
            (overridden, revision, periods, Some(spending @ Spending { terms: Some(terms), .. })) => {
                let after = self.after_expiry;
                match terms.past_keys.clone() {
                    None => StoredResolved::WithTerms(overridden, revision, periods, after, spending, terms),
                    Some(keys) => {
                        StoredResolved::WithPastKeys(overridden, revision, periods, after, spending, terms, keys)
                    }
                }
            }
            (overridden, revision, periods, spending) => {
                StoredResolved::Extended(overridden, revision, periods, self.after_expiry, spending)
            }
        }
        .serialize(serializer)
    }
}

impl From<DecodedResolved> for Resolved {
    fn from(stored: DecodedResolved) -> Self {
        match stored {
            StoredResolved::Plain => Self::default(),
            StoredResolved::Inline(index) => Self { overridden: Overridden::Inline(index), ..Self::default() },
            StoredResolved::Whole(overridden, overrides_revision, periods) => {
                Self { overridden, overrides_revision, periods, after_expiry: Overridden::None, spending: None }
            }
            StoredResolved::Extended(overridden, overrides_revision, periods, after_expiry, spending) => {
                Self { overridden, overrides_revision, periods, after_expiry, spending }
            }
            StoredResolved::WithTerms(overridden, overrides_revision, periods, after_expiry, mut spending, terms) => {
                Arc::make_mut(&mut spending).terms = Some(terms);
                Self { overridden, overrides_revision, periods, after_expiry, spending: Some(spending) }
            }
            StoredResolved::WithPastKeys(overridden, revision, periods, after_expiry, spending, terms, keys) => {
                let terms = ChargeTerms { past_keys: Some(keys), ..terms };
                Self::from(StoredResolved::WithTerms(overridden, revision, periods, after_expiry, spending, terms))
            }
        }
    }
}
