//! Matches an adjustment: it names its policy, so only the policy's overrides are matched.

use std::sync::Arc;

use super::{IndexedPolicy, Rules};
use crate::base::date::Date;
use crate::log::command::Charge;
use crate::log::resolved::Resolved;
use crate::log::spending::{ClientValues, Spending};
use crate::policy::PolicyName;
use crate::policy::quota_override::Overridden;
use crate::policy::request::Descriptor;

impl Rules {
    /// The revision and the charge for an [`Adjust`](crate::Adjust) of a client. The policy may be disabled, and an exemption is
    /// ignored. `None` if there is no such policy, or if the client lacks one of its `countBy` keys.
    pub fn match_account(
        &self,
        name: &PolicyName,
        client: &[(String, String)],
        date: Option<Date>,
    ) -> Option<(u64, Charge)> {
        let (id, row) = self.table.find(name)?;
        let indexed = IndexedPolicy::new(&self.settings.secret, id, &row.policy);
        let client = &Descriptor::of(client.iter().map(|(key, value)| (key.as_str(), value.as_str()))).entries;
        let (values, (resolved, is_exempt)) = (indexed.values(client, self)?, indexed.resolve(client, self));
        let resolved = Resolved {
            overridden: if is_exempt { Overridden::None } else { resolved.overridden },
            spending: Some(Arc::new(Spending { client: ClientValues::of(&values), ..Spending::default() })),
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
