//! What a charge asks of one of its limits.

use super::DecisionContext;
use crate::log::command::Charge;
use crate::policy::{Limit, Overdraft};
use crate::tables::policy_table::PolicyRow;

/// How a counter takes the hits of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// With [`Overdraft::Allow`] it denies only when nothing is left, and then even 0 hits.
    Checked(Overdraft),
    /// It counts them, and denies nothing.
    Unchecked,
}

#[derive(Clone, Copy)]
pub(super) struct Demand {
    /// The charge's hits, or its cost in the limit's unit.
    pub hits: i64,
    pub admission: Admission,
}

impl DecisionContext<'_> {
    /// `at` is the position of the limit in its policy. An account may be soft under another override than the charge's.
    pub(super) fn demand(
        &self,
        row: &PolicyRow,
        charge: &Charge,
        (limit, at): (&Limit, usize),
        is_soft: bool,
    ) -> Demand {
        let mut overdraft = if self.forgoes_overdraft { Overdraft::Deny } else { row.policy.options.overdraft };
        let hits = charge.amount(limit, at);
        // A request that does not know its cost yet is admitted while something is left. A refund is no such request.
        if limit.unit.is_some() && hits == 0 && (charge.hits != 0 || charge.names_costs()) {
            overdraft = if charge.hits < 0 { Overdraft::Deny } else { Overdraft::Allow };
        }
        let is_unchecked = is_soft || charge.is_report();
        Demand { hits, admission: if is_unchecked { Admission::Unchecked } else { Admission::Checked(overdraft) } }
    }
}
