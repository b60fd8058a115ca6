//! The guarantees that a run must keep under all faults.
//!
//! The [`ledger`] observes every step of every state machine. It compares them with the simple [`mod@reference`]
//! implementation of the counters, and cluster [`time`] with true time. The [`witness`] compares the responses that
//! clients received with the ledger. [`names`] does the same for names of buckets, and
//! [`locks`] checks that a lock never has two holders, and [`slots`] the same for limits on slots. [`leases`] checks what
//! nodes admit by themselves. [`model`] follows the clients that combine all options. [`date`] and [`calendar`]
//! compare the cluster's date and its calendar windows with the true date, and [`overrides`] checks which limit decides.
//! [`increments`] checks the replies about one key. [`accounts`] compares periods and events with what clients were answered.

pub mod accounts;
pub mod calendar;
pub mod date;
pub mod increments;
pub mod leases;
pub mod ledger;
pub mod locks;
pub mod model;
pub mod names;
pub mod overrides;
pub mod reference;
pub mod slots;
pub mod time;
pub mod witness;
