//! An auditor that keeps a ledger from the customer's side, and compares it with the accounts of a real node.
//!
//! It lives through seeded random years, notes what it was served under which terms, and checks
//! `sentences` that any customer or seller would agree to. It knows only the HTTP API, and must
//! not copy the rules of the state machine: a mistake in those rules would then pass.
//!
//! A `year` has a seller of plans, and one with `packs` a seller of an allowance that overflows to credit.
//!
//! For both, `YEARS` (default 100 and 60) and `FIRST` (default 0) choose the seeds. A failure prints all failing seeds,
//! and for each sentence `STORIES` (default 1) shortened stories.
#![cfg(test)]

mod api;
mod calendar;
mod ledger;
mod packs;
mod period;
mod price_list;
mod rows;
mod schedule;
mod script;
mod sentences;
mod year;
mod years;
