//! Plans that change, and months that end, before the pass has reached all accounts.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::*;
use crate::accounts::tests::late::at;
use crate::accounts::tests::terms::{on_plan, price_list};
use crate::log::resolved::Resolved;
use crate::policy::quota_override::QuotaOverride;
use crate::testing::quota_override;

/// The pass takes four log entries for them.
pub(super) const CLIENTS: usize = 800;
pub(super) const TRIAL: u64 = 100_000;

pub(super) fn soft(limit: u64) -> Policy {
    let mut policy = billed(vec![Limit { soft: true, limit, ..monthly() }]);
    policy.options.accounts.as_mut().unwrap().grace_seconds = 3600 * 24;
    policy
}

/// For the clients whose names begin with this.
pub(super) fn trial(prefix: &str, limit: u64, expiry: &str) -> QuotaOverride {
    let mut trial = quota_override(prefix, "p", limit);
    trial.limits[0].name = "month".to_owned();
    trial.matches[0].value = ValueMatch::Prefix(prefix.to_owned());
    QuotaOverride { expires_at: Some(Date::parse(expiry).unwrap()), ..trial }
}

fn trials_for_all(expiry: &str) -> Vec<QuotaOverride> {
    (0..10).map(|digit| trial(&digit.to_string(), TRIAL, expiry)).collect()
}

fn own_trials(expiry: &str) -> Vec<QuotaOverride> {
    let own = |id: String| {
        let mut own = trial(&id, TRIAL, expiry);
        own.matches[0].value = ValueMatch::Exact(id);
        own
    };
    (0..CLIENTS).map(|id| own(id.to_string())).collect()
}

impl World {
    /// Each client has used 1 of 1,000 in March.
    fn with_trials(trials: Vec<QuotaOverride>) -> Self {
        let mut world = world(soft(1000)).with_clients(CLIENTS);
        world.put_overrides(trials);
        world.finish_pass();
        world
    }

    /// Continues from a snapshot.
    pub(super) fn finish_pass(&mut self) -> &mut Self {
        assert!(self.machine.state.terms_pass.is_running());
        self.machine = StateMachine::decode(&self.bytes()).unwrap();
        assert!((0..20).any(|_| !self.advance(SECOND).machine.state.terms_pass.is_running()));
        self
    }

    /// One log entry in which the clients with these numbers report 5,000.
    pub(super) fn report_all(&mut self, clients: impl Iterator<Item = usize>, time: &str) {
        let mut commands: Vec<_> = clients.map(|id| self.command(&at(time, report(&id.to_string(), 5000)))).collect();
        // As a node does while more overrides expire with each entry.
        for command in &mut commands {
            let Command::Decide { charges, .. } = command else { unreachable!() };
            charges[0].resolved.overrides_revision = Resolved::RECENT_ENOUGH;
        }
        assert!(self.send(commands).iter().all(|outcome| matches!(outcome, Outcome::Decided(_))));
    }

    /// How many periods have each `planLimit` and overage.
    pub(super) fn bills(&self, span: PeriodSpan) -> Vec<((u64, u64), usize)> {
        let mut counts = BTreeMap::new();
        let mut next = Some(AccountPosition::default());
        while let Some(position) = next {
            let page = self.machine.accounts(&policy_name("p"), position).unwrap();
            for (_, period) in page.periods(span) {
                *counts.entry((period.plan_limit(), period.overage())).or_default() += 1;
            }
            next = page.next;
        }
        counts.into_iter().collect()
    }
}

#[test]
fn trials_that_expire_in_an_outage_end_on_time_for_all_clients() {
    let expiry = "2027-03-31T22:00:00Z";
    for (trials, back) in
        [(own_trials(expiry), "2027-04-01T01:00:00Z"), (trials_for_all(expiry), "2027-03-31T23:45:00Z")]
    {
        let mut world = World::with_trials(trials);
        world.set_date(back);
        // Some of these reports arrive before the pass.
        world.report_all(0..100, "2027-03-31T23:30:00Z");
        world.report_all(100..200, "2027-03-31T21:30:00Z");
        world.finish_pass().report_all(200..300, "2027-03-31T23:30:00Z");
        world.advance(3 * DAY);
        assert_eq!(world.bills(span(MARCH)), [((1000, 0), 600), ((1000, 4001), 200)], "{back}");
        assert_eq!((world.pending(MARCH), world.lost(MARCH)), (vec![], vec![]));
    }
}

#[test]
fn month_that_ends_during_the_pass_has_the_plan_of_its_last_second_and_is_final_only_then() {
    let of_limit = |limit| billed(vec![Limit { limit, ..monthly() }]);
    let afterwards: [fn(&mut World); 3] = [
        |world| world.put(billed(vec![Limit { limit: 3000, ..monthly() }])),
        |world| world.put(billed(vec![renamed(monthly())])),
        |world| world.put_overrides(trials_for_all("2027-05-01T00:00:00Z")),
    ];
    for change in afterwards {
        let mut world = world(of_limit(1000)).with_clients(CLIENTS);
        world.advance_to("2027-03-31T23:59:59Z").put(of_limit(2000));
        assert_eq!(world.advance(SECOND).pending(MARCH), [Pending::NotFinal]);
        assert!(world.first_page().periods(span(MARCH)).all(|(_, period)| !period.is_final));
        change(&mut world);
        assert_eq!(world.finish_pass().bills(span(MARCH)), [((2000, 0), CLIENTS)]);
        assert_eq!((world.pending(MARCH), world.lost(MARCH)), (vec![], vec![]));
    }
}

#[test]
fn edits_that_never_let_the_pass_end_do_not_hold_up_a_statement() {
    let mut world = world(billed(vec![monthly()])).with_clients(CLIENTS);
    world.advance_to("2027-03-31T23:59:59Z");
    for limit in 2000..2010 {
        world.put(billed(vec![Limit { limit, ..monthly() }]));
        world.pass(SECOND);
    }
    assert!(world.machine.state.terms_pass.is_running());
    assert_eq!((world.pending(MARCH), world.bills(span(MARCH))), (vec![], vec![((2000, 0), CLIENTS)]));
}

#[test]
fn trial_that_expires_while_the_clocks_disagree_does_not_outlast_its_month() {
    let mut world = World::with_trials(trials_for_all("2027-03-31T23:59:00Z"));
    world.advance_to("2027-03-31T23:58:00Z").machine.begin_term();
    world.advance(180 * SECOND).finish_pass();
    assert_eq!(world.bills(span(MARCH)), [((1000, 0), CLIENTS)]);
}

#[test]
fn statement_says_so_if_the_last_plans_are_forgotten_before_the_pass_has_stored_them() {
    // The history keeps 40 days.
    for (back, lost) in [("2027-05-11T00:00:00Z", vec![]), ("2027-05-13T00:00:00Z", vec![Lost::PlanForgotten])] {
        let mut trials = trials_for_all("2027-04-02T00:00:00Z");
        trials[0].expires_at = Date::parse("2027-03-31T22:00:00Z");
        let mut world = World::with_trials(trials);
        world.set_date(back);
        assert_eq!((world.finish_pass().pending(MARCH), world.lost(MARCH)), (vec![], lost.clone()));
        if lost.is_empty() {
            assert_eq!(world.bills(span(MARCH)), [((1000, 0), 1), ((TRIAL, 0), CLIENTS - 1)]);
        }
    }
}

#[test]
fn trial_between_an_exemption_and_the_former_plan_counts_after_an_outage_too() {
    let exemption = QuotaOverride { limits: Vec::new(), priority: 1, ..trial("0", 0, "2027-03-31T20:00:00Z") };
    let mut hidden = trial("0", TRIAL, "2027-03-31T21:00:00Z");
    hidden.name.name = "hidden".to_owned();
    let mut world = world(soft(1000)).with_clients(1);
    world.put_overrides(vec![exemption, hidden]);
    world.set_date("2027-04-01T01:00:00Z");
    // A plan also covers the hour before it.
    world.report_all(0..1, "2027-03-31T19:30:00Z");
    assert_eq!(world.bills(span(MARCH)), [((1000, 0), 1)]);
}

/// The clients whose bills are compared.
const WATCHED: usize = 4;

/// One log entry.
#[derive(Clone, Debug)]
enum Action {
    Tick,
    Outage {
        hours: u64,
    },
    SetFree(u64),
    /// For all watched clients if `is_shared`. One with the same number replaces it. A limit of 0 stands for an exemption.
    Offer {
        number: usize,
        is_shared: bool,
        limit: u64,
        minutes: u64,
    },
    Check {
        client: usize,
        plan: &'static str,
        amount: u64,
    },
    Report {
        client: usize,
        minutes_ago: u64,
        amount: u64,
    },
}

fn action() -> impl Strategy<Value = Action> {
    let amount = || prop::sample::select(vec![0, 700, 2500, 9000]);
    prop_oneof![
        1 => Just(Action::Tick),
        1 => (1..12_u64).prop_map(|hours| Action::Outage { hours }),
        1 => (1..4_u64).prop_map(|thousands| Action::SetFree(thousands * 1000)),
        3 => (0..WATCHED, any::<bool>(), 0..4_u64, 1..900_u64).prop_map(|(number, is_shared, limit, minutes)| {
            Action::Offer { number, is_shared, limit: limit * 6000, minutes }
        }),
        2 => (0..WATCHED, prop::sample::select(vec!["free", "pro"]), amount())
            .prop_map(|(client, plan, amount)| Action::Check { client, plan, amount }),
        4 => (0..WATCHED, 0..900_u64, amount())
            .prop_map(|(client, minutes_ago, amount)| Action::Report { client, minutes_ago, amount }),
    ]
}

fn with_free(limit: u64) -> Policy {
    Policy { overrides: price_list(true).overrides, ..soft(limit) }
}

impl World {
    fn act(&mut self, action: &Action) {
        let today = self.machine.state.date.at(ClusterTime(self.now)).unwrap().seconds();
        let text = |seconds: u64| Date::from_seconds(seconds).to_string();
        match *action {
            Action::Tick => self.tick(),
            Action::Outage { hours } => self.set_date(&text(today + hours * 3600)),
            Action::SetFree(limit) => self.put(with_free(limit)),
            Action::Offer { number, is_shared, limit, minutes } => {
                let mut offer = trial(&number.to_string(), limit, &text(today + minutes * 60));
                let names = (0..WATCHED).filter(|id| is_shared || *id == number).map(|id| id.to_string());
                offer.matches[0].value =
                    if is_shared { ValueMatch::In(names.collect()) } else { ValueMatch::Exact(number.to_string()) };
                offer.limits.retain(|_| limit > 0);
                self.put_overrides(vec![offer]);
            }
            Action::Check { client, plan, amount } => {
                self.tick();
                self.decision(&on_plan(plan, tokens(&client.to_string(), amount)));
            }
            Action::Report { client, minutes_ago, amount } => {
                self.tick();
                self.report_at(&text(today - minutes_ago * 60), report(&client.to_string(), amount));
            }
        }
    }
}

/// The watched clients' rows for March, and their last plans in April, in a cluster with this many clients.
///
/// April's overage can differ in the client's favour. If its first request comes during the pass, a period also learns of plans that
/// have ended before that request, and each of them covers the hour before it.
fn rows_after(history: &[(u64, Action)], clients: usize) -> (Vec<AccountPeriod>, Vec<u64>) {
    let mut world = world(with_free(1000)).with_clients(clients);
    world.advance_to("2027-03-31T00:00:00Z");
    for (seconds, action) in history {
        world.pass(seconds * SECOND).act(action);
    }
    world.advance_to("2027-05-03T00:00:00Z");
    while world.machine.state.terms_pass.is_running() {
        world.tick();
    }
    let rows = |month| (0..WATCHED).flat_map(|id| world.periods(&id.to_string(), span(month))).collect::<Vec<_>>();
    (rows(MARCH), rows(APRIL).iter().map(AccountPeriod::plan_limit).collect())
}

/// The log entries are up to two hours apart, so that the pass of the larger cluster takes hours.
#[test]
fn bill_does_not_depend_on_the_number_of_other_clients() {
    // A case takes most of a second, so this runs fewer than `PROPTEST_CASES`.
    let usual = ProptestConfig::default();
    let config = ProptestConfig { cases: usual.cases.div_ceil(16), failure_persistence: None, ..usual };
    let histories = prop::collection::vec((prop_oneof![1..3_u64, 1..7200_u64], action()), 30);
    let result = TestRunner::new(config).run(&histories, |history| {
        prop_assert_eq!(rows_after(&history, WATCHED), rows_after(&history, 2 * CLIENTS));
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{failure}");
    }
}
