//! States with more counters than one log entry may visit.

use std::ops::Range;

use super::*;

impl World {
    fn charge_clients(&mut self, clients: Range<usize>) {
        let commands = clients.map(|id| self.command(&tokens(&id.to_string(), 1))).collect();
        self.send(commands);
    }

    pub(super) fn with_clients(mut self, count: usize) -> Self {
        self.send(vec![Command::SetCountersMax(1_000_000)]);
        self.charge_clients(0..count);
        self
    }

    fn is_surveying(&self) -> bool {
        self.machine.state.statements.survey.is_running()
    }

    /// Continues from a snapshot, with the entries that the machine asks for.
    fn finish_survey(&mut self) {
        assert!(self.is_surveying() && self.machine.next_expiry().is_some());
        self.machine = StateMachine::decode(&self.bytes()).unwrap();
        assert!((0..5).any(|_| !self.advance(SECOND).is_surveying()));
    }
}

#[test]
fn statement_is_pending_until_the_accounts_from_level_4_are_known() {
    let mut world = world_of_level_4(billed(vec![monthly()])).with_clients(600);
    world.advance(2 * DAY).raise(LATEST);
    assert_eq!(world.pending(MARCH), [Pending::NotFinal]);
    world.finish_survey();
    assert_eq!((world.pending(MARCH), world.lost(MARCH)), (vec![], vec![]));
    assert_eq!(world.advance(62 * DAY).lost(MARCH), [Lost::Dropped]);
}

#[test]
fn counters_are_unnamed_unless_adopted_before_or_after_their_visit() {
    for (returning, lost) in [(4500, vec![]), (4499, vec![Lost::Unnamed])] {
        let mut world = world(plain(vec![monthly()])).with_clients(4500);
        world.put(billed(vec![monthly()]));
        assert!(world.is_surveying());
        world.charge_clients(0..returning);
        assert!((0..5).any(|_| !world.advance(SECOND).is_surveying()));
        assert_eq!(world.lost(MARCH), lost);
    }
}

#[test]
fn counter_that_followed_a_corrected_date_is_unnamed_in_its_new_period() {
    let mut world = world(plain(vec![monthly()]));
    world.set_date("2027-09-10T12:00:00Z");
    assert!(world.admits(&tokens("a", 1)));
    world.set_date("2027-03-30T12:00:10Z");
    assert_eq!(world.remaining("a"), 999);
    world.put(billed(vec![monthly()]));
    world.advance_to("2027-05-02T00:00:00Z");
    assert_eq!((world.lost(MARCH), world.lost(APRIL)), (vec![Lost::Unnamed], vec![]));
}

#[test]
fn month_that_ends_during_the_survey_is_unnamed() {
    // Only the counters of the other policy keep the survey busy.
    let mut world = world(Policy { name: policy_name("q"), ..plain(vec![yearly()]) }).with_clients(9000);
    world.put(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 1)));
    world.advance_to("2027-03-31T23:59:59Z").put(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 1)) && world.is_surveying());
    assert_eq!((world.advance(2 * SECOND).lost(MARCH), world.lost(APRIL)), (vec![Lost::Unnamed], vec![]));
}

#[test]
fn limit_that_comes_back_takes_over_no_billed_use_before_its_visit() {
    let mut world = world(billed(vec![yearly()])).with_clients(600);
    world.put(billed(vec![renamed(yearly())]));
    world.advance(71 * DAY).put(billed(vec![yearly()]));
    assert!(world.is_surveying());
    world.charge_clients(0..600);
    assert!((0..600).all(|id| world.remaining(&id.to_string()) == 999));
}

#[test]
fn limit_that_has_come_back_without_accounts_takes_over_no_billed_use() {
    for keep_use_ns in [None, Some(0)] {
        let mut world = world(billed(vec![yearly()]));
        assert!(world.admits(&tokens("a", 700)) && world.admits(&tokens("b", 700)));
        world.put(billed(vec![renamed(yearly())]));
        world.advance(36 * DAY).put(billed(vec![yearly()]));
        assert!(world.admits(&tokens("b", 5)));
        world.put(Policy {
            options: PolicyOptions { keep_use_ns, ..PolicyOptions::default() },
            ..plain(vec![yearly()])
        });
        world.advance(36 * DAY);
        assert_eq!(["a", "b"].map(|id| world.remaining(id)), [1000, 995]);
        world.put(billed(vec![yearly()]));
        assert!(world.admits(&tokens("a", 1)) && world.admits(&tokens("b", 1)));
        assert_eq!(["a", "b"].map(|id| world.open(id)), [[(1, 0)], [(6, 0)]]);
    }
}

#[test]
fn only_an_override_for_many_clients_starts_the_pass_when_it_expires() {
    for (is_for_all, policy, starts_pass) in [(false, "p", false), (true, "q", false), (true, "p", true)] {
        let mut world = world(billed(vec![monthly()])).with_clients(600);
        world.put(Policy { name: policy_name("q"), domain: "other".to_owned(), ..plain(vec![monthly()]) });
        let mut trial = crate::testing::quota_override("0", policy, 5000);
        (trial.limits[0].name, trial.expires_at) = ("month".to_owned(), Date::parse("2027-03-31T00:00:00Z"));
        if is_for_all {
            trial.matches[0].value = ValueMatch::Prefix("0".to_owned());
        }
        world.put_overrides(vec![trial]);
        assert!((0..5).any(|_| !world.advance(SECOND).machine.state.terms_pass.is_running()));
        assert_eq!(world.advance(DAY).machine.state.terms_pass.is_running(), starts_pass);
        assert!((0..5).any(|_| !world.advance(SECOND).machine.state.terms_pass.is_running()));
        let ended = world.advance(DAY).periods("0", span(MARCH));
        assert_eq!(ended.iter().map(|period| period.limit).collect::<Vec<_>>(), [1000]);
    }
}
