//! Counts how often each event occurred in all seeds of a campaign. An oracle proves nothing about events that never
//! occurred.

use std::fmt;

use super::nemesis::FaultCounts;
use super::network::NetworkCounts;
use super::oracles::accounts::AccountCounts;
use super::oracles::ledger::LogCounts;

/// The name and the count of each event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals([(&'static str, u64); EVENTS]);

const EVENTS: usize = 78;

impl Default for Totals {
    fn default() -> Self {
        Self([("", 0); EVENTS])
    }
}

impl Totals {
    /// The totals of one run.
    pub fn of(faults: FaultCounts, network: NetworkCounts, log: LogCounts, accounts: AccountCounts) -> Self {
        Self([
            ("crashes", faults.crashes),
            ("partitions", faults.partitions),
            ("false refusals", faults.false_refusals),
            ("elections after false refusals", faults.false_elections),
            ("leadership transfers", faults.leader_transfers),
            ("full disks", faults.full_disks),
            ("failed flushes", faults.failed_flushes),
            ("stale disks", faults.stale_disks),
            ("refused stale disks", faults.refused_stale_disks),
            ("lost disks", faults.lost_disks),
            ("decommissions", faults.decommissions),
            ("replaced members", log.replaced_members),
            ("removed members", log.removed_members),
            ("paused nodes", faults.pauses),
            ("changed addresses", faults.address_changes),
            ("wall clocks off by seconds", faults.small_clock_jumps),
            ("wall clocks off by years", faults.large_clock_jumps),
            ("outages across the end of a period", faults.outages),
            ("confirmed dates", log.dates),
            ("disagreements of clocks", log.disagreements),
            ("elections", log.terms),
            ("seeds with drifting clocks", log.drifting),
            ("installed snapshots", log.installed),
            ("forwarded parts", network.forwarded),
            ("lost frames", network.lost),
            ("repeated frames", network.repeated),
            ("log conflicts", network.conflicts),
            ("overtaking appends", network.overtaking),
            ("resent parts", log.resent),
            ("admissions", log.admissions),
            ("denials", log.denials),
            ("policy changes", log.policy_changes),
            ("names", log.names),
            ("locks", log.locks),
            ("waits for locks", log.lock_waits),
            ("slots", log.slots),
            ("waits for slots", log.slot_waits),
            ("reservations", log.reservations),
            ("leases", log.leases),
            ("leased requests", log.leased_requests),
            ("recalled leases", log.recalled_leases),
            ("repeated requests", log.repeated_requests),
            ("commands with any options", log.modelled),
            ("blocks", log.blocks),
            ("attempts of waiting checks", log.waiting_checks),
            ("operations on keys", log.key_operations),
            ("rematches", log.rematches),
            ("requests for another period", log.other_dates),
            ("leases of calendar limits", log.calendar_leases),
            ("override changes", log.override_changes),
            ("imports", log.imports),
            ("expired overrides", log.expired_overrides),
            ("leases under overrides", log.override_leases),
            ("requests matched before an override changed", log.override_rematches),
            ("checks with costs", accounts.checks),
            ("reports", accounts.reports),
            ("settlements with costs", accounts.settlements),
            ("grants", accounts.grants),
            ("denials by a balance", accounts.balance_denials),
            ("repeated requests to accounts", accounts.repetitions),
            ("unanswered requests to accounts", accounts.unanswered),
            ("lists of accounts", accounts.lists),
            ("accounts listed with an exact sum", accounts.exact_sums),
            ("final periods", accounts.final_periods),
            ("threshold events", accounts.events),
            ("events of denials", accounts.denial_events),
            ("complete statements", accounts.statements),
            ("admissions on credit", accounts.credit.on_credit),
            ("denials by allowance and credit", accounts.credit.denials),
            ("refunds", accounts.credit.refunds),
            ("reports within a grace", accounts.credit.in_grace),
            ("late reports", accounts.credit.late),
            ("repeated reports with a time", accounts.credit.repeated),
            ("binding changes", log.binding_changes),
            ("pieces of policy sets", log.staged_pieces),
            ("large entries", log.large_entries),
            ("upgraded clusters", log.upgraded),
            ("frames", network.frames),
        ])
    }

    /// Adds the totals of another run.
    pub fn add(&mut self, other: &Self) {
        for ((name, sum), (other_name, value)) in self.0.iter_mut().zip(other.0) {
            *name = other_name;
            *sum += value;
        }
    }

    /// The names of the events that never occurred.
    pub fn missing(&self) -> Vec<&'static str> {
        self.0.iter().filter(|(_, value)| *value == 0).map(|(name, _)| *name).collect()
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.0.iter().enumerate() {
            write!(f, "{}{value} {name}", if index == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}
