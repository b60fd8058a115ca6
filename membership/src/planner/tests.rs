//! Tests of single plans. `tests/every_state.rs` explores whole clusters.

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// `V` is a voter, `L` a learner that has caught up, `l` one that has not, `u` one that has caught up and is
/// unreachable, `X` a voter that has been silent for an hour. The first one leads.
fn members(shape: &str) -> Vec<Member> {
    let member = |(id, kind): (u64, char)| Member {
        id,
        name: format!("node-{id}"),
        voter: matches!(kind, 'V' | 'X'),
        leaving: None,
        caught_up: kind != 'l',
        silent: match kind {
            'u' => Some(Duration::ZERO),
            'X' => Some(HOUR),
            _ => None,
        },
    };
    (1..).zip(shape.chars()).map(member).collect()
}

fn candidate(name: &str, id: u64) -> Candidate {
    Candidate { name: name.to_owned(), id }
}

fn seen(shape: &str, candidates: &[Candidate]) -> Observation {
    Observation { leader: 1, members: members(shape), candidates: candidates.to_vec(), ..Observation::default() }
}

/// Changes the member with this id.
fn with(mut seen: Observation, id: u64, change: impl FnOnce(&mut Member)) -> Observation {
    change(seen.members.iter_mut().find(|member| member.id == id).unwrap());
    seen
}

fn leaving(seen: Observation, id: u64) -> Observation {
    with(seen, id, |member| member.leaving = Some(Duration::ZERO))
}

/// Three voters, the third with a lost disk, and a learner with its name.
fn replaced() -> Observation {
    with(seen("VVXL", &[]), 4, |member| member.name = "node-3".to_owned())
}

#[allow(clippy::unnecessary_wraps, reason = "as plans have it")]
fn voters(voters: &[u64], drop: &[u64]) -> Option<Change> {
    Some(Change::SetVoters { voters: voters.iter().copied().collect(), drop: drop.iter().copied().collect() })
}

fn change(seen: &Observation) -> Option<Change> {
    plan(seen).change
}

fn reasons(seen: &Observation) -> Vec<&'static str> {
    let plan = plan(seen);
    assert_eq!(plan.change, None, "{:?}", plan.waits);
    plan.waits.iter().map(WaitReason::reason).collect()
}

#[test]
fn joint_configuration_is_finished_first() {
    let joint = Observation { joint: true, ..seen("VLL", &[candidate("new", 9)]) };
    assert_eq!(change(&joint), Some(Change::FinishJoint { retain: false }));
    let demoted = Observation { outgoing: BTreeSet::from([4]), ..Observation { joint: true, ..seen("VVVV", &[]) } };
    assert_eq!(change(&demoted), Some(Change::FinishJoint { retain: true }), "it stays as a learner");
    assert_eq!(change(&leaving(demoted, 4)), Some(Change::FinishJoint { retain: false }));
}

#[test]
fn extra_voters_become_learners_but_never_the_leader() {
    for (shape, ids) in [("VV", vec![1]), ("VVVV", vec![1, 2, 3]), ("VVVVVVV", vec![1, 2, 3, 4, 5])] {
        assert_eq!(change(&seen(shape, &[])), voters(&ids, &[]), "{shape}");
    }
    let led_by_the_last = Observation { leader: 4, ..seen("VVVV", &[]) };
    assert_eq!(change(&led_by_the_last), voters(&[1, 2, 4], &[]));
    assert_eq!(change(&seen("VXVV", &[])), voters(&[1, 3, 4], &[]), "voters that are ready are kept");
    assert_eq!(change(&seen("VVV", &[])), None);
    assert_eq!(
        change(&leaving(seen("VVVVV", &[]), 5)),
        voters(&[1, 2, 3, 4], &[5]),
        "a leaving member is removed first"
    );
}

#[test]
fn learners_are_promoted_up_to_an_odd_number_of_voters() {
    for (shape, ids) in [
        ("VLL", Some(vec![1, 2, 3])),
        ("VVL", Some(vec![1, 2, 3])),
        ("VVVLL", Some(vec![1, 2, 3, 4, 5])),
        ("VVVVL", Some(vec![1, 2, 3, 4, 5])),
        ("VLLLLLL", Some(vec![1, 2, 3, 4, 5])),
        ("VLLLl", Some(vec![1, 2, 3])),
        ("lLVuL", Some(vec![2, 3, 5])),
        ("VL", None),
        ("VVVL", None),
        ("VVVLl", None),
        ("VVVLu", None),
        ("VVVVVLL", None),
        ("VVVVVVVLL", Some(vec![1, 2, 3, 4, 5])),
        ("VVVV", Some(vec![1, 2, 3])),
        ("", None),
    ] {
        assert_eq!(change(&seen(shape, &[])), ids.and_then(|ids| voters(&ids, &[])), "{shape}");
    }
}

#[test]
fn learner_that_would_vote_must_catch_up_first() {
    assert_eq!(reasons(&seen("VVl", &[])), ["CatchingUp"]);
    assert_eq!(reasons(&seen("VVVl", &[])), Vec::<&str>::new());
}

#[test]
fn new_node_joins_as_a_learner() {
    let new = [candidate("node-9", 9), candidate("node-8", 8)];
    let add = Change::AddLearner { id: 8, name: "node-8".to_owned() };
    assert_eq!(change(&seen("VVV", &new)), Some(add));
}

#[test]
fn removed_id_never_joins_again() {
    let removed = Observation { removed: BTreeSet::from([8]), ..seen("VVV", &[candidate("node-8", 8)]) };
    assert_eq!(plan(&removed), Plan::default());
}

#[test]
fn candidate_that_is_already_a_member_is_ignored() {
    assert_eq!(plan(&seen("VVV", &[candidate("renamed", 2)])), Plan::default());
}

#[test]
fn two_live_nodes_with_one_name_change_nothing_and_are_reported() {
    assert_eq!(reasons(&seen("VVV", &[candidate("node-2", 77)])), ["NameTwice"]);
    let twice = [candidate("node-8", 8), candidate("node-8", 88)];
    assert_eq!(reasons(&seen("VVV", &twice)), ["NameTwice"]);
    let same = [candidate("node-8", 8), candidate("node-8", 8)];
    assert!(change(&seen("VVV", &same)).is_some());
    let came_back = with(replaced(), 3, |old| old.silent = None);
    assert_eq!(reasons(&came_back), ["NameTwice"]);
}

#[test]
fn node_with_an_empty_disk_joins_once_its_old_member_counts_as_lost() {
    let back = seen("VVX", &[candidate("node-3", 77)]);
    let add = Some(Change::AddLearner { id: 77, name: "node-3".to_owned() });
    assert_eq!(change(&back), add);
    let soon = with(back.clone(), 3, |old| old.silent = Some(Duration::from_secs(9)));
    assert_eq!(reasons(&soon), ["Silence"]);
    assert_eq!(change(&leaving(soon, 3)), add, "an operator decommissioned it");
    let without_quorum = with(back, 2, |other| other.caught_up = false);
    assert_eq!(reasons(&without_quorum), ["Quorum"]);
}

#[test]
fn lost_disk_is_replaced_in_one_change_once_its_successor_caught_up() {
    assert_eq!(change(&replaced()), voters(&[1, 2, 4], &[3]));
    assert_eq!(reasons(&with(replaced(), 4, |new| new.caught_up = false)), ["CatchingUp"]);
    assert_eq!(reasons(&with(replaced(), 3, |old| old.silent = Some(Duration::from_secs(9)))), ["Silence"]);
    assert_eq!(reasons(&with(replaced(), 2, |other| other.silent = Some(Duration::ZERO))), ["Quorum"]);
    let even = with(seen("VVVXL", &[]), 5, |new| new.name = "node-4".to_owned());
    assert_eq!(change(&even), voters(&[1, 2, 3, 5], &[4]), "it takes over the vote, even of an even number");
}

#[test]
fn second_lost_disk_waits_for_the_interval_unless_decommissioned() {
    let early = Observation { since_replacement: Some(HOUR / 2), ..replaced() };
    assert_eq!(reasons(&early), ["Interval"]);
    assert_eq!(change(&leaving(early.clone(), 3)), voters(&[1, 2, 4], &[3]));
    assert_eq!(change(&Observation { since_replacement: Some(HOUR), ..early }), voters(&[1, 2, 4], &[3]));
}

#[test]
fn learner_with_a_lost_disk_is_replaced_without_interval() {
    let mut lost = with(seen("VVVuL", &[]), 5, |new| new.name = "node-4".to_owned());
    lost.since_replacement = Some(Duration::ZERO);
    let lost = with(lost, 4, |old| old.silent = Some(HOUR));
    assert_eq!(change(&lost), voters(&[1, 2, 3], &[4]));
}

#[test]
fn disk_lost_twice_both_old_members_are_removed_together() {
    let mut again = replaced();
    again.members.push(Member { id: 5, ..again.members[3].clone() });
    let again = with(again, 4, |first| first.silent = Some(HOUR));
    assert_eq!(change(&again), voters(&[1, 2, 5], &[3, 4]));
}

#[test]
fn successor_does_not_vote_while_its_old_member_does() {
    let early = Observation { since_replacement: Some(Duration::ZERO), ..replaced() };
    let mut early = early;
    early.members.push(Member { id: 5, name: "node-5".to_owned(), ..early.members[3].clone() });
    assert_eq!(reasons(&early), ["Interval"], "four names: three voters");
}

#[test]
fn leaving_voter_is_replaced_by_a_learner_in_one_change() {
    assert_eq!(change(&leaving(seen("VVV", &[]), 2)), voters(&[1, 3], &[2]));
    assert_eq!(change(&leaving(seen("VVX", &[]), 3)), voters(&[1, 2], &[3]));
    assert_eq!(change(&leaving(seen("VVVL", &[]), 2)), voters(&[1, 3, 4], &[2]));
    assert_eq!(change(&leaving(seen("VVVVVL", &[]), 2)), voters(&[1, 3, 4, 5, 6], &[2]));
    assert_eq!(change(&leaving(seen("VVVL", &[]), 4)), voters(&[1, 2, 3], &[4]));
}

#[test]
fn leaving_members_are_removed_one_by_one_unreachable_ones_first() {
    assert_eq!(change(&leaving(leaving(seen("VVVVX", &[]), 2), 5)), voters(&[1, 2, 3, 4], &[5]));
}

#[test]
fn reachable_leaving_member_drains_first() {
    let draining = |shape, id| Observation { drain: Duration::from_secs(10), ..leaving(seen(shape, &[]), id) };
    let since = |seen, id, seconds| with(seen, id, |member| member.leaving = Some(Duration::from_secs(seconds)));
    for shape in ["VV", "VVV", "VL"] {
        assert_eq!(reasons(&since(draining(shape, 2), 2, 9)), ["Draining"], "{shape}");
    }
    assert_eq!(reasons(&since(draining("VV", 1), 1, 9)), ["Draining"], "the leader too");
    assert_eq!(change(&since(draining("VV", 2), 2, 10)), voters(&[1], &[2]));
    assert_eq!(change(&draining("VVX", 3)), voters(&[1, 2], &[3]), "an unreachable member has no clients");
    let both = leaving(draining("VVVVX", 2), 5);
    assert_eq!(change(&both), voters(&[1, 2, 3, 4], &[5]), "no member waits for another to drain");
}

#[test]
fn removal_that_would_cost_the_quorum_waits() {
    assert_eq!(reasons(&leaving(seen("VVX", &[]), 2)), ["Quorum"]);
    assert_eq!(reasons(&leaving(seen("V", &[]), 1)), ["NobodyLeft"]);
    assert_eq!(reasons(&leaving(seen("Vl", &[]), 1)), ["NobodyLeft"]);
}

#[test]
fn leaving_leader_transfers_leadership_first() {
    assert_eq!(change(&leaving(seen("VVV", &[]), 1)), Some(Change::TransferLeadership { to: 2 }));
    assert_eq!(change(&leaving(seen("VXV", &[]), 1)), None, "two of three voters are not enough without it");
    assert_eq!(change(&leaving(seen("VXVV", &[]), 1)), Some(Change::TransferLeadership { to: 3 }));
    assert_eq!(change(&leaving(seen("VL", &[]), 1)), voters(&[1, 2], &[]), "only a voter can lead");
}

#[test]
fn wait_reasons_say_what_to_do() {
    let first = |seen: &Observation| plan(seen).waits[0].to_string();
    assert_eq!(
        first(&with(seen("VVX", &[candidate("node-3", 77)]), 3, |old| old.silent = Some(Duration::from_millis(6500)))),
        "node-3 is back with an empty disk; its old member 0000000000000003 must be silent for 4s more before it is \
         replaced (or decommission 0000000000000003)"
    );
    assert_eq!(
        first(&Observation { drain: Duration::from_millis(6500), ..leaving(seen("VVV", &[]), 2) }),
        "node-2 is leaving and serves for 7s more while its clients connect to other nodes"
    );
    assert_eq!(
        first(&leaving(seen("VVX", &[]), 2)),
        "1 of 2 voters are reachable and have caught up, but 2 are needed; restore the others"
    );
    assert_eq!(
        first(&seen("VVV", &[candidate("node-2", 0x77)])),
        "several live nodes have the NODE_ID node-2: 0000000000000002 0000000000000077; give each its own NODE_ID"
    );
}

#[test]
fn two_members_both_vote_only_during_a_vacancy() {
    let vacant = |shape| Observation { keeps_two_voters: true, ..seen(shape, &[]) };
    assert_eq!(change(&seen("VV", &[])), voters(&[1], &[]));
    assert_eq!(plan(&vacant("VV")), Plan::default());
    assert_eq!(change(&vacant("VL")), voters(&[1, 2], &[]));
    assert_eq!(change(&leaving(vacant("VVL"), 2)), voters(&[1, 3], &[2]));
    assert_eq!(reasons(&leaving(vacant("VVl"), 2)), ["SecondVoter"]);
}

#[test]
fn learner_takes_the_place_of_one_of_two_leaving_voters() {
    let vacant = Observation { keeps_two_voters: true, leader: 2, ..seen("VVL", &[]) };
    assert_eq!(change(&leaving(leaving(vacant, 1), 2)), voters(&[2, 3], &[1]));
}
