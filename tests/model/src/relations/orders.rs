//! The second run has the same steps in another order, and ends with the same bill.

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    AccountChange, AccountOptions, AccountPeriod, Algorithm, Calendar, Costs, Date, Enforcement, KeyMatch, Limit,
    OnUnavailable, Overflow, Override, Period, PeriodSpan, Policy, PolicyOptions, SpentAt, ValueMatch,
};

use super::author::named;
use super::cluster::{Cluster, DOMAIN, FIRST_DATE, request_of};
use super::step::{Line, Step};
use super::story::story;
use crate::adjusting::Adjusting;
use crate::generator::{CLIENTS, PLANS};
use crate::tests::setting;
use crate::{Generator, SECOND, client_of};

/// About how long a history is.
const LINES: u64 = 20;

/// The same allowance in every period, and then credit. The first period ends two minutes after the first date.
fn price_list(generator: &mut Generator, period: Period, grace_seconds: u32) -> Policy {
    let (limit, calendar) =
        (generator.one_of(&[0, 10, 30, 100]), Calendar { period, time_zone: "UTC".into(), starts_on: 1 });
    let (name, window_ns, algorithm) = ("plan".to_owned(), period.nominal_ns(), Algorithm::CalendarWindow);
    let plan = Limit {
        name,
        algorithm,
        limit,
        burst: limit,
        window_ns,
        calendar: Some(calendar),
        unit: None,
        soft: false,
        block_ns: 0,
    };
    let (name, algorithm, limit) = ("packs".to_owned(), Algorithm::Balance, generator.one_of(&[0, 100, 5000]));
    let packs = Limit {
        name,
        algorithm,
        limit,
        burst: limit,
        window_ns: 0,
        calendar: None,
        unit: None,
        soft: generator.happens(30),
        block_ns: 0,
    };
    let overflows = vec![Overflow { allowance: 0, credit: 1 }];
    let accounts = Some(AccountOptions { overflows, grace_seconds, ..AccountOptions::default() });
    Policy {
        name: named("p"),
        domain: DOMAIN.to_owned(),
        matches: Vec::new(),
        count_by: vec!["client_id".to_owned()],
        limits: vec![plan, packs],
        overrides: Vec::new(),
        enforcement: Enforcement::Enforce,
        on_unavailable: OnUnavailable::Deny,
        options: PolicyOptions { accounts, ..PolicyOptions::default() },
    }
}

fn client() -> Vec<(String, String)> {
    client_of(&request_of(CLIENTS[0], PLANS[0], 0).descriptors[0])
}

fn shuffled(generator: &mut Generator, mut steps: Vec<Step>) -> Vec<Step> {
    steps.sort_by_cached_key(|_| generator.below(u64::MAX));
    steps
}

/// The periods in which the client has spent anything after these steps. A late report also begins the open period.
fn bill(steps: &[Step]) -> Vec<AccountPeriod> {
    let mut cluster = Cluster::new(LATEST);
    for step in steps {
        cluster.perform(step);
    }
    let page = cluster.machine.account(&named("p"), &client()).unwrap();
    let spans = [PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }, PeriodSpan::Open];
    let periods = spans.into_iter().flat_map(|span| page.periods(span)).map(|(_, period)| period);
    periods.filter(|period| period.used + period.reserved > 0 || period.drawn() > Some(0)).collect()
}

/// `is_telling` must hold for a period of some bill, or the histories would show nothing.
fn assert_same_bills(what: &str, draw: fn(&mut Generator) -> [Vec<Step>; 2], is_telling: fn(&AccountPeriod) -> bool) {
    let (first, histories, mut telling) = (setting("FIRST", 0), setting("STEPS", 40_000).div_ceil(10 * LINES), 0);
    for seed in first..first + histories {
        let runs = draw(&mut Generator::new(seed, DOMAIN, LATEST));
        let story_of = |run: &[Step]| {
            story(&run.iter().map(|step| Line { step: step.clone(), is_extra: false }).collect::<Vec<_>>())
        };
        let [one, other] = [0, 1].map(|run| bill(&runs[run]));
        assert_eq!(
            one,
            other,
            "repeat it with FIRST={seed} STEPS=1:\n{}\n\nand\n{}",
            story_of(&runs[0]),
            story_of(&runs[1])
        );
        telling += u64::from(one.iter().any(is_telling));
    }
    assert!(telling > 0 || histories < 20, "no history of {what} shows anything");
    println!("figure: {histories} histories of {what} without a difference");
}

/// Some reservations are released, some expire, and some are older than the overflow. The month may end between any two steps.
fn settlements(generator: &mut Generator) -> [Vec<Step>; 2] {
    let request = |generator: &mut Generator| request_of(CLIENTS[0], PLANS[0], generator.hits().cast_signed());
    let change = AccountChange::Grant(generator.one_of(&[0, 0, 20, -5]));
    let (limit, id) = ("plan".to_owned(), "1".to_owned());
    let grant = Adjusting { policy: named("p"), client: client(), limit, change, id, note: None, time: None };
    let policy = price_list(generator, Period::Month, 0);
    let mut without_overflow = policy.clone();
    without_overflow.options.accounts = Some(AccountOptions::default());
    let first_with_overflow = generator.one_of(&[0, 0, 2, 4]);
    let mut start = vec![Step::Apply(without_overflow), Step::Adjust(grant)];
    let mut ends = vec![Step::Wait(150 * SECOND), Step::Restart];
    for name in 0..6 {
        start.extend((name == first_with_overflow).then(|| Step::Apply(policy.clone())));
        start.extend(generator.happens(30).then(|| Step::Check(request(generator))));
        let (request, ttl_ns) = (request(generator), 600 * SECOND);
        start.push(Step::Reserve { name, request, ttl_ns, owner: None, has_id: false, partial: false });
        let settle = |hits| Some(Step::Settle { name, hits: Some(hits), costs: Costs::default() });
        let hits = generator.hits();
        ends.extend(generator.one_of(&[settle(0), settle(hits), settle(hits), Some(Step::Release(name)), None]));
    }
    [(); 2].map(|()| [start.clone(), shuffled(generator, ends.clone()), vec![Step::Wait(900 * SECOND)]].concat())
}

#[test]
fn reservations_settle_to_the_same_bill_in_any_order() {
    assert_same_bills("settlements in two orders", settlements, |period| period.is_final && period.drawn() > Some(0));
}

/// The first run reports each use when it happens. In the second, all reports arrive after the end of the hour, and twice in any
/// order. Both get them once more when their ids may be forgotten.
fn timed_reports(generator: &mut Generator) -> [Vec<Step>; 2] {
    let (first, mut waited) = (Date::parse(FIRST_DATE).unwrap().seconds(), 0);
    let policy = price_list(generator, Period::Hour, 600);
    // A balance begins when it is first used, so both runs begin with a grant.
    let (limit, change, id) = ("packs".to_owned(), AccountChange::Grant(50), "1".to_owned());
    let grant = Adjusting { policy: named("p"), client: client(), limit, change, id, note: None, time: None };
    // After an idle hour, the period of the first reports is missing when they arrive.
    let idle_ns = 3600 * SECOND * generator.below(3);
    let start = vec![Step::Apply(policy), Step::Adjust(grant), Step::Wait(idle_ns)];
    let (mut punctual, mut reports) = (Vec::new(), Vec::new());
    for name in 0..8 {
        let (pause, mut request) =
            (generator.below(60), request_of(CLIENTS[0], PLANS[0], generator.hits().cast_signed()));
        waited += pause;
        let time = SpentAt::of(Date::from_seconds(first + idle_ns / SECOND + waited));
        (request.descriptors[0].is_report, request.descriptors[0].time) = (true, Some(time));
        reports.push(Step::Report(name, request));
        punctual.extend([Step::Wait(pause * SECOND), reports[reports.len() - 1].clone()]);
    }
    let mut late = shuffled(generator, [reports.clone(), reports.clone(), vec![Step::Restart]].concat());
    punctual.push(Step::Wait((500 - waited) * SECOND));
    late.insert(0, Step::Wait(500 * SECOND));
    let pause = Step::Wait(generator.one_of(&[600, 86_400 + 300, 3 * 86_400]) * SECOND);
    [punctual, late].map(|run| [start.clone(), run, vec![pause.clone()], reports.clone()].concat())
}

#[test]
fn reports_with_a_time_give_the_same_bill_in_any_order_and_however_often() {
    assert_same_bills("timed reports in two orders", timed_reports, |period| {
        period.is_final && period.drawn() > Some(0)
    });
}

/// The customer moves from a large plan to a small one. In the second run, the reports of the large plan arrive after that, maybe
/// in the next period, and some do not name the plan.
fn reports_around_a_downgrade(generator: &mut Generator) -> [Vec<Step>; 2] {
    let first = Date::parse(FIRST_DATE).unwrap().seconds();
    let mut policy = price_list(generator, Period::Hour, 600);
    let mut limits = policy.limits.clone();
    limits[0] = Limit { limit: 150, burst: 150, ..limits[0].clone() };
    let matches = vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact(PLANS[1].to_owned()) }];
    policy.overrides.push(Override { matches, limits, priority: 0 });
    let change_of_plan = Adjusting {
        policy: named("p"),
        client: client(),
        limit: "packs".to_owned(),
        change: AccountChange::Grant(-1),
        id: "1".to_owned(),
        note: None,
        time: None,
    };
    let start = vec![Step::Apply(policy), Step::Check(request_of(CLIENTS[0], PLANS[1], 1)), Step::Wait(20 * SECOND)];
    let downgrade = vec![Step::Adjust(change_of_plan), Step::Wait(generator.one_of(&[1, 300]) * SECOND)];
    let mut reports = Vec::new();
    for name in 0..6 {
        let mut request = request_of(CLIENTS[0], PLANS[1], generator.hits().cast_signed());
        let descriptor = &mut request.descriptors[0];
        descriptor.is_report = true;
        descriptor.time = Some(SpentAt::of(Date::from_seconds(first + generator.below(20))));
        descriptor.entries.retain(|(key, _)| key != "plan" || generator.happens(50));
        reports.push(Step::Report(name, request));
    }
    let punctual = [start.clone(), reports.clone(), downgrade.clone()].concat();
    [punctual, [start, downgrade, shuffled(generator, reports)].concat()]
}

#[test]
fn reports_from_before_a_downgrade_cost_the_same_when_they_arrive_after_it() {
    assert_same_bills("reports around a downgrade", reports_around_a_downgrade, |period| {
        period.end.is_some() && period.limit > period.figures().plan_limit
    });
}
