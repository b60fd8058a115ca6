//! A cluster that has counted by feature level 4 or 5 is upgraded, or restored from its backup. Nobody's bill changes.

use std::collections::BTreeMap;

use quorate_limits::feature_level::{ACCOUNTS, INVOICES, LATEST};
use quorate_limits::{
    AccountPeriod, AccountPosition, Batch, Date, Part, PeriodSpan, PolicyName, ReservationCommand, Restore,
    StateMachine,
};

use crate::History;
use crate::tests::setting;

const HISTORY_STEPS: u64 = 200;

/// A row as a program of release 0.4.0 reads it, with its overage.
type Row = (AccountPeriod, u64);

/// By position, and by whether the period has ended.
type Rows = BTreeMap<(AccountPosition, bool), Row>;

/// An unused period is not stored.
fn is_stored(row: &AccountPeriod) -> bool {
    row.end.is_none() || (row.used, row.reserved, row.granted) != (0, 0, 0)
}

/// An open period gets the plan that would decide now, so its limit may change.
fn rows(machine: &StateMachine) -> Rows {
    let names = ["p", "q", "r"].map(|name| PolicyName { namespace: "default".to_owned(), name: name.to_owned() });
    let mut rows = BTreeMap::new();
    for page in names.iter().filter_map(|name| machine.accounts(name, AccountPosition::default())) {
        assert_eq!(page.next, None);
        for (position, row) in page.periods(PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }) {
            let overage = row.overage();
            rows.insert((position, true), (row, overage));
        }
        for (position, row) in page.periods(PeriodSpan::Open).filter(|(_, row)| is_stored(row)) {
            let limit = if row.end.is_some() { 0 } else { row.limit };
            rows.insert((position, false), (AccountPeriod { limit, terms: None, overridden: None, ..row }, 0));
        }
    }
    rows
}

/// From level 6 on, credit stays reserved although its limit is retired or no longer overflows. So a raise from level 5 can
/// move what is reserved.
fn rows_without_reservations(machine: &StateMachine) -> Rows {
    let mut rows = rows(machine);
    for (row, _) in rows.values_mut() {
        row.reserved = 0;
    }
    rows.retain(|(_, has_ended), (row, _)| *has_ended || is_stored(row));
    rows
}

/// A node sends a report as an attempt until it has applied the raise, so the first one and its retry can differ.
fn assert_retries_change_nothing(mut history: History, seed: u64) {
    use ReservationCommand::{Attempt, Report};
    // A share that is full at level 4 refuses more reports than at level 5.
    if history.machine.settings().counters_max < 1000 {
        return;
    }
    let ids = [3 * seed, 3 * seed + 1, 3 * seed + 2];
    let earlier = ids.map(|id| history.fixed_report(id));
    history.send(Attempt(earlier[0].clone()));
    history.raise(LATEST);
    let later = ids.map(|id| history.fixed_report(id));
    history.send(Attempt(earlier[1].clone()));
    history.send(Report(later[2].clone()));
    let before = rows(&history.machine);
    for retry in earlier.map(Attempt).into_iter().chain(later.map(Report)) {
        history.send(retry.clone());
        assert_eq!(rows(&history.machine), before, "after {retry:?}; repeat it with FIRST={seed} STEPS=1");
    }
}

/// Returns how many periods it has compared.
fn assert_rows_are_kept(history: &History, seed: u64) -> usize {
    let rows = if history.machine.feature_level() == INVOICES { rows_without_reservations } else { rows };
    let before = rows(&history.machine);
    let now = history.machine.now();
    let saved = history.machine.freeze().encode();

    let mut upgraded = StateMachine::decode(&saved).unwrap();
    upgraded.apply(&Batch { stamp: now, parts: vec![Part::RaiseFeatureLevel(LATEST)] });
    assert_eq!(rows(&upgraded), before, "after an upgrade; repeat it with FIRST={seed} STEPS=1");
    let restarted = StateMachine::decode(&upgraded.freeze().encode()).unwrap();
    assert_eq!(upgraded.stale_index(&restarted), None, "repeat it with FIRST={seed} STEPS=1");
    assert_eq!(rows(&restarted), before, "after a restart; repeat it with FIRST={seed} STEPS=1");

    let wall_clock_us = history.machine.last_date().map_or(0, |date| date.0 / 1000);
    let restore = Restore { backup: 1, age_ns: 0, wall_clock_us, pause_ns: None, voters: 1 };
    let restored = StateMachine::decode(&saved).unwrap().restore(&restore).unwrap();
    assert_eq!(rows(&restored), before, "after a restore; repeat it with FIRST={seed} STEPS=1");
    before.len()
}

/// Runs random histories at an earlier feature level, upgrades each, and hands it on to `then` with its seed.
fn assert_upgrades(level: u32, steps: u64, prepare: fn(&mut History), then: fn(History, u64)) {
    let first = setting("FIRST", 0);
    let steps = setting("STEPS", steps);
    let mut compared = 0;
    for seed in first..first + steps.div_ceil(HISTORY_STEPS) {
        let mut history = History::new(seed, level);
        history.is_checked = false;
        prepare(&mut history);
        (0..HISTORY_STEPS).try_for_each(|_| history.step()).unwrap();
        compared += assert_rows_are_kept(&history, seed);
        then(history, seed);
    }
    assert!(compared > 0 || steps < 10 * HISTORY_STEPS, "no history had an account");
    println!("figure: {compared} periods of level {level} without a difference");
}

#[test]
fn upgrade_and_restore_keep_use_balances_and_ended_periods_of_level_4() {
    assert_upgrades(ACCOUNTS, 20_000, History::favour_accounts, assert_retries_change_nothing);
}

#[test]
fn upgrade_and_restore_keep_use_balances_and_ended_periods_of_level_5() {
    assert_upgrades(INVOICES, 4_000, History::favour_plans, |mut history, seed| {
        history.raise(LATEST);
        // The raise starts a pass over the accounts, which these steps meet.
        (0..HISTORY_STEPS / 4).try_for_each(|_| history.step()).unwrap();
        assert_rows_are_kept(&history, seed);
    });
}
