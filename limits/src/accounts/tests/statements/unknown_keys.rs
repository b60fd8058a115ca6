//! Accounts that do not know the keys that select their plan.

use super::lag::{CLIENTS, TRIAL, soft, trial};
use super::*;
use crate::accounts::tests::terms::keys;
use crate::policy::quota_override::QuotaOverride;

/// For all who send a `code`, which no other override tests.
fn promotion(expiry: &str) -> QuotaOverride {
    QuotaOverride {
        matches: vec![KeyMatch { key: "code".to_owned(), value: ValueMatch::Any }],
        ..trial("x", TRIAL, expiry)
    }
}

/// The same as an inline override.
fn with_promotion(limit: u64) -> Policy {
    let inline =
        Override { matches: promotion("2027-05-01T00:00:00Z").matches, limits: soft(TRIAL).limits, priority: 0 };
    Policy { overrides: vec![inline], ..soft(limit) }
}

/// Adds a `code` that is too long for an account to remember.
fn with_long_code(mut request: Request) -> Request {
    request.descriptors[0].entries.push(("code".into(), "x".repeat(300).into()));
    request
}

impl World {
    fn send_long_codes(&mut self, clients: usize) -> &mut Self {
        self.send(vec![Command::SetCountersMax(100_000)]);
        self.send((0..clients).map(|id| self.command(&with_long_code(tokens(&id.to_string(), 1)))).collect());
        assert!(self.first_page().periods(PeriodSpan::Open).all(|(_, period)| keys(&period).is_none()));
        assert_eq!(self.bills(PeriodSpan::Open), [((TRIAL, 0), clients)]);
        self
    }
}

#[test]
fn account_that_does_not_know_its_keys_loses_its_plan_with_the_last_override_that_tests_them() {
    for back in [None, Some("2027-03-31T23:45:00Z"), Some("2027-04-01T01:00:00Z")] {
        let mut world = world(soft(1000));
        // The earlier expiry of another override must not end the promotion.
        world.put_overrides(vec![promotion("2027-03-31T22:00:00Z"), trial("other", TRIAL, "2027-03-31T12:00:00Z")]);
        world.send_long_codes(2);
        match back {
            Some(back) => world.set_date(back),
            None => _ = world.advance_to("2027-03-31T22:00:00Z").advance_to("2027-04-01T01:00:00Z"),
        }
        world.report_all(0..1, "2027-03-31T21:30:00Z");
        world.report_all(1..2, "2027-03-31T23:30:00Z");
        assert_eq!(world.advance(3 * DAY).bills(span(MARCH)), [((1000, 0), 1), ((1000, 4001), 1)], "{back:?}");
    }
}

#[test]
fn account_that_does_not_know_its_keys_keeps_its_plan_in_a_month_that_has_ended_before_the_override() {
    let mut world = world(soft(1000));
    world.put_overrides(vec![promotion("2027-04-01T00:30:00Z"), trial("other", TRIAL, "2027-03-31T12:00:00Z")]);
    world.send_long_codes(1).set_date("2027-04-01T01:00:00Z");
    assert_eq!(world.advance(3 * DAY).bills(span(MARCH)), [((TRIAL, 0), 1)]);
}

#[test]
fn inline_override_that_is_removed_around_the_end_of_a_month_ends_on_time_for_accounts_without_keys() {
    for (in_march, in_april, limit) in [(soft(2000), soft(3000), 2000), (with_promotion(2000), soft(3000), TRIAL)] {
        let mut world = world(with_promotion(1000));
        world.send_long_codes(CLIENTS).advance_to("2027-03-31T23:59:59Z").put(in_march);
        world.pass(2 * SECOND).put(in_april);
        assert_eq!(world.finish_pass().advance(3 * DAY).bills(span(MARCH)), [((limit, 0), CLIENTS)]);
    }
}

#[test]
fn inline_override_that_begins_in_april_leaves_march_to_accounts_without_keys() {
    let mut world = world(with_promotion(1000));
    world.send_long_codes(CLIENTS).put(soft(1000));
    world.finish_pass().advance_to("2027-03-31T23:59:59Z").put(soft(2000));
    world.pass(2 * SECOND).put(with_promotion(2000));
    assert_eq!(world.finish_pass().bills(span(MARCH)), [((2000, 0), CLIENTS)]);
}

#[test]
fn pass_for_an_earlier_edit_leaves_the_plan_that_long_keys_have_selected_since() {
    let mut world = world(soft(1000));
    world.send(vec![Command::SetCountersMax(100_000)]);
    world.send((0..2 * CLIENTS).map(|id| world.command(&tokens(&format!("other-{id}"), 1))).collect());
    world.advance_to("2027-03-31T23:59:50Z").put(soft(2000));
    world.pass(2 * SECOND).put(with_promotion(2000));
    world.pass(2 * SECOND);
    world.send((0..100).map(|id| world.command(&with_long_code(tokens(&id.to_string(), 1)))).collect());
    world.pass(10 * SECOND).put(soft(2000));
    assert_eq!(world.finish_pass().bills(span(MARCH)), [((2000, 0), 2 * CLIENTS), ((TRIAL, 0), 100)]);
}

const LATER: &str = "2028-01-01T00:00:00Z";

impl World {
    /// Client 0 has the promotion and does not know its keys. Client `known` does.
    fn without_keys() -> Self {
        let mut world = world(soft(1000));
        world.put_overrides(vec![promotion(LATER)]);
        assert!(world.send_long_codes(1).admits(&tokens("known", 1)));
        world
    }

    /// Why the statement of all clients is lost, that of client 0, and that of client `known`.
    fn lost_for_each(&self, days: [&str; 2]) -> [Vec<Lost>; 3] {
        let of_client = |id: &str| {
            let page = self.machine.account(&policy_name("p"), &named(id)).unwrap();
            page.completeness(span(days), None).unwrap().lost
        };
        [self.lost(days), of_client("0"), of_client("known")]
    }

    #[track_caller]
    fn assert_keys_unknown_in(&self, days: [&str; 2]) {
        assert_eq!(self.lost_for_each(days), [vec![Lost::KeysUnknown], vec![Lost::KeysUnknown], vec![]]);
    }

    #[track_caller]
    fn assert_nothing_lost_in(&self, days: [&str; 2]) {
        assert_eq!(self.lost_for_each(days), [[], [], []]);
    }
}

#[test]
fn statement_says_so_if_plans_change_or_are_looked_up_while_keys_are_unknown() {
    let causes: [fn(&mut World); 6] = [
        |world| world.put(soft(2000)),
        |world| world.put_overrides(vec![trial("0", 5, LATER)]),
        |world| world.put_overrides(vec![QuotaOverride { limits: trial("x", 5, LATER).limits, ..promotion(LATER) }]),
        |world| _ = world.decision(&report("0", 5)),
        |world| _ = world.decision(&with_long_code(report("0", 5))),
        |world| world.grant("g", ("0", "month"), 5),
    ];
    for cause in causes {
        let mut world = World::without_keys();
        cause(&mut world);
        world.advance_to("2027-04-03T00:00:00Z").assert_keys_unknown_in(MARCH);
        // Checks bring their keys.
        assert!(world.admits(&with_long_code(tokens("0", 1))));
        world.advance_to("2027-05-03T00:00:00Z").assert_nothing_lost_in(APRIL);
    }
}

#[test]
fn override_that_expires_in_an_outage_leaves_a_month_without_keys_in_doubt() {
    for (expiry, is_in_march) in [("2027-03-31T22:00:00Z", true), ("2027-04-01T00:00:00Z", false)] {
        let mut world = world(soft(1000));
        world.put_overrides(vec![promotion(LATER), QuotaOverride { priority: 1, ..trial("0", TRIAL, expiry) }]);
        world.send_long_codes(1).set_date("2027-04-03T00:00:00Z");
        assert_eq!(world.lost(MARCH).contains(&Lost::KeysUnknown), is_in_march);
    }
}

#[test]
fn late_report_without_keys_leaves_the_month_that_it_creates_in_doubt() {
    let mut world = world(soft(1000));
    world.put_overrides(vec![promotion(LATER)]);
    assert!(world.admits(&tokens("known", 1)));
    world.advance_to("2027-04-01T01:00:00Z").report_at("2027-03-31T12:00:00Z", with_long_code(report("0", 5)));
    world.advance_to("2027-05-03T00:00:00Z").assert_keys_unknown_in(MARCH);
    world.assert_nothing_lost_in(APRIL);
}

#[test]
fn doubt_stays_when_the_keys_become_known_or_the_month_ends_early() {
    let short_lived = |mut policy: Policy| {
        policy.options.keep_use_ns = Some(3600 * SECOND);
        policy
    };
    let retirements = [
        PolicyChange::Put(Owner::Api, vec![short_lived(billed(vec![renamed(monthly())]))]),
        PolicyChange::Delete(Owner::Api, vec![policy_name("p")]),
    ];
    for retirement in retirements {
        let mut world = World::without_keys();
        world.put(short_lived(soft(2000)));
        assert!(world.admits(&tokens("0", 1)));
        assert!(matches!(world.change(retirement), PolicyOutcome::Applied { .. }));
        world.advance_to("2027-03-30T13:30:00Z").assert_keys_unknown_in(["03-01", "03-30T13:30"]);
    }
}

#[test]
fn report_that_omits_the_unknown_keys_leaves_a_new_month_or_limit_in_doubt() {
    let mut world = World::without_keys();
    world.advance_to("2027-04-02T00:00:00Z").decision(&report("0", 5000));
    world.advance_to("2027-05-03T00:00:00Z").assert_keys_unknown_in(APRIL);
    world.assert_nothing_lost_in(MARCH);

    let mut world = World::without_keys();
    world.advance_to("2027-04-02T00:00:00Z").put(billed(vec![renamed(monthly())]));
    world.decision(&report("0", 5000));
    world.advance_to("2027-05-03T00:00:00Z").assert_keys_unknown_in(APRIL);
}

#[test]
fn report_that_names_all_tested_keys_leaves_its_month_complete_and_one_that_omits_any_does_not() {
    for (tests_region, lost) in [(false, vec![]), (true, vec![Lost::KeysUnknown])] {
        let mut world = World::without_keys();
        world.advance_to("2027-04-02T00:00:00Z").put_overrides(tests_region.then(regional).into_iter().collect());
        world.decision(&with_short_code(report("0", 5)));
        assert_eq!(world.advance_to("2027-05-03T00:00:00Z").lost(APRIL), lost);
    }
}

#[test]
fn limit_that_returns_is_in_doubt_if_its_client_has_sent_unknown_keys_meanwhile() {
    let mut world = world(soft(1000));
    world.put_overrides(vec![promotion(LATER)]);
    assert!(world.admits(&tokens("0", 1)));
    world.put(billed(vec![renamed(monthly())]));
    assert!(world.admits(&with_long_code(tokens("0", 1))));
    world.put(soft(1000));
    let verdict = world.advance(3 * DAY).first_page().completeness(span(MARCH), Some("month")).unwrap();
    assert_eq!(verdict.lost, [Lost::KeysUnknown]);
}

#[test]
fn unused_account_without_keys_stays_so_that_a_later_report_is_in_doubt() {
    let mut world = world(soft(1000));
    world.put_overrides(vec![promotion(LATER)]);
    world.hold(1, &with_long_code(tokens("0", 5)));
    world.settle_tokens(1, 0);
    world.decision(&report("0", 5000));
    assert_eq!(world.advance(3 * DAY).lost(MARCH), [Lost::KeysUnknown]);
}

#[test]
fn trial_that_expires_behind_many_others_leaves_a_month_without_keys_in_doubt() {
    let mut world = world(soft(1000));
    let of_other_policy = |id: usize| QuotaOverride {
        policy: "other".to_owned(),
        ..trial(&format!("other-{id}"), 5, "2027-03-31T21:00:00Z")
    };
    world.put_overrides(vec![promotion(LATER), trial("0", TRIAL, "2027-03-31T22:00:00Z")]);
    world.put_overrides((0..300).map(of_other_policy).collect());
    world.send_long_codes(1).set_date("2027-04-03T00:00:00Z");
    assert_eq!(world.pending(MARCH), [Pending::NotFinal]);
    assert_eq!(world.advance(SECOND).advance(SECOND).lost(MARCH), [Lost::KeysUnknown]);
    assert_eq!(world.pending(MARCH), []);
}

#[test]
fn changes_that_cannot_concern_an_account_without_keys_leave_its_statement_complete() {
    let mut world = World::without_keys();
    let mut deal = trial("known", 5, "2027-03-31T01:00:00Z");
    deal.matches[0].value = ValueMatch::Exact("known".to_owned());
    world.put_overrides(vec![deal]);
    for limit in [5, 6] {
        world.put(Policy { name: policy_name("other"), domain: "other".to_owned(), ..soft(limit) });
    }
    // With the last override on a key, the need for keys ends.
    world.advance_to("2027-03-31T02:00:00Z").put_overrides(vec![trial("x", 5, LATER)]);
    world.advance(SECOND).put(soft(2000));
    world.advance_to("2027-04-03T00:00:00Z").assert_nothing_lost_in(MARCH);
    assert_eq!(world.bills(span(MARCH)), [((2000, 0), 2)]);
}

#[test]
fn override_on_a_key_that_comes_and_goes_during_the_pass_leaves_no_old_plan_unnoticed() {
    let mut world = world(with_promotion(1000));
    world.send_long_codes(CLIENTS).put(soft(1000));
    world.finish_pass().advance_to("2027-03-31T23:59:58Z").put(soft(2000));
    world.pass(SECOND).put(with_promotion(2000));
    world.pass(2 * SECOND).put(soft(2000));
    assert_eq!(world.finish_pass().lost(MARCH), [Lost::KeysUnknown]);
}

fn with_short_code(mut request: Request) -> Request {
    request.descriptors[0].entries.push(("code".into(), "short".into()));
    request
}

/// For all who send a `region`.
fn regional() -> QuotaOverride {
    let mut regional = QuotaOverride { name: trial("y", 5, LATER).name, ..promotion(LATER) };
    regional.matches[0].key = "region".to_owned();
    regional
}

#[test]
fn reports_that_omit_lost_keys_leave_every_month_in_doubt_until_a_check_brings_them() {
    let edits: [fn(&mut World); 3] = [
        |_| (),
        |world| world.put(billed(vec![renamed(monthly())])),
        |world| {
            assert!(world.admits(&with_short_code(tokens("0", 1))));
            world.put(billed(vec![renamed(monthly())]));
            assert!(world.admits(&with_long_code(tokens("0", 1))));
            world.put(soft(1000));
        },
    ];
    for (index, edit) in edits.into_iter().enumerate() {
        for incomplete in [report("0", 5), with_short_code(report("0", 5))] {
            let mut world = World::without_keys();
            world.put_overrides(vec![regional()]);
            edit(&mut world);
            world.advance_to("2027-04-02T00:00:00Z").decision(&incomplete);
            world.advance_to("2027-05-02T00:00:00Z").decision(&incomplete);
            assert!(world.advance_to("2027-06-02T00:00:00Z").admits(&tokens("0", 1)));
            world.decision(&incomplete);
            world.advance_to("2027-07-03T00:00:00Z");
            assert_eq!([world.lost(MAY), world.lost(["06-01", "07-01"])], [vec![Lost::KeysUnknown], vec![]], "{index}");
        }
    }
}

#[test]
fn guessed_keys_still_choose_the_plan() {
    let mut world = World::without_keys();
    world.put_overrides(vec![regional()]);
    world.decision(&with_short_code(report("0", 5)));
    world.advance_to("2027-04-02T00:00:00Z").decision(&report("0", 5));
    assert_eq!(world.advance_to("2027-05-03T00:00:00Z").bills(span(APRIL)), [((TRIAL, 0), 1)]);
    world.assert_keys_unknown_in(APRIL);
}

#[test]
fn late_report_may_be_older_than_the_lost_keys_and_ends_no_doubt() {
    let mut world = World::without_keys();
    world.advance(SECOND).report_at("2027-03-30T11:00:00Z", with_short_code(report("0", 5)));
    world.advance_to("2027-04-02T00:00:00Z").decision(&report("0", 5));
    world.advance_to("2027-05-03T00:00:00Z").assert_keys_unknown_in(MARCH);
    world.assert_keys_unknown_in(APRIL);
}

#[test]
fn report_while_no_override_tests_a_lost_key_ends_no_doubt() {
    let mut world = World::without_keys();
    world.put_overrides(vec![trial("x", 5, LATER)]);
    // Only a report that begins a month gives the account its empty keys.
    world.advance_to("2027-04-02T00:00:00Z").decision(&report("0", 5));
    world.put_overrides(vec![promotion(LATER)]);
    world.advance_to("2027-05-02T00:00:00Z").decision(&report("0", 5));
    world.advance_to("2027-06-03T00:00:00Z").assert_keys_unknown_in(APRIL);
    world.assert_keys_unknown_in(MAY);
}

#[test]
fn check_ends_the_doubt_of_later_months_even_if_it_charges_nothing_or_is_denied() {
    let cases = [(0, true), (2000, false)].into_iter().flat_map(|case| [(case, monthly()), (case, renamed(monthly()))]);
    for ((amount, is_admitted), limit) in cases {
        let mut world = world(billed(vec![monthly()]));
        world.put_overrides(vec![promotion(LATER)]);
        assert!(world.admits(&with_long_code(tokens("0", 1))));
        world.advance_to("2027-04-02T00:00:00Z").decision(&report("0", 5));
        world.advance_to("2027-04-30T00:00:00Z").put(billed(vec![limit]));
        assert_eq!(world.advance_to("2027-05-02T00:00:00Z").admits(&tokens("0", amount)), is_admitted);
        world.decision(&report("0", 5));
        world.advance_to("2027-06-03T00:00:00Z");
        assert_eq!([world.lost(APRIL), world.lost(MAY)], [vec![Lost::KeysUnknown], vec![]], "{amount}");
    }
}

#[test]
fn client_from_before_keys_that_only_reports_is_in_doubt_only_at_first() {
    let mut world = world_of_level(INVOICES - 1, with_promotion(1000));
    assert!(world.admits(&report("0", 5)));
    world.raise(LATEST);
    assert_eq!(world.advance_to("2027-04-03T00:00:00Z").lost(MARCH), []);
    assert!(world.admits(&report("0", 5)));
    assert!(world.advance_to("2027-05-02T00:00:00Z").admits(&report("0", 5)));
    world.advance_to("2027-06-03T00:00:00Z");
    assert_eq!([world.lost(APRIL), world.lost(MAY)], [vec![Lost::KeysUnknown], vec![]]);
}

#[test]
fn raise_leaves_an_open_month_without_keys_in_doubt_because_its_plan_may_have_changed_before() {
    let mut world = world_of_level(INVOICES, soft(1000));
    world.put_overrides(vec![promotion(LATER)]);
    assert!(world.send_long_codes(1).admits(&tokens("known", 1)));
    world.put_overrides(vec![QuotaOverride { limits: trial("x", 5, LATER).limits, ..promotion(LATER) }]);
    world.advance(3600 * SECOND).raise(LATEST);
    world.advance_to("2027-04-03T00:00:00Z").assert_keys_unknown_in(MARCH);
}
