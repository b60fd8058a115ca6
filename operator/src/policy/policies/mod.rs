//! The stages by which the `QuotaPolicies` of one cluster are reconciled. They do not depend on those of the overrides.
//!
//! The reconciler makes a [`plan`] from the [`stored`] and [`retained`] policies (all pure). [`push`] sends each [`change`],
//! and [`report`] and [`status`] compute the result. [`denials`] and [`use_events`] report how clients use the policies,
//! [`lost_use`] what a deletion has reset, and [`account_edits`] which accounts a change has retired.

pub mod account_edits;
pub mod change;
pub mod cluster_view;
pub mod denials;
pub mod documents;
pub mod lost_use;
pub mod outlines;
pub mod plan;
pub mod push;
pub mod report;
pub mod retained;
pub mod status;
pub mod stored;
pub mod tally;
pub mod unreachable;
pub mod use_events;
