//! Computes the condition `ClocksSynchronized` from the leader's response. Pure. The message has no figures, so it does
//! not change with each reading.

use quorate_api::http::ClusterAnswer;
use quorate_crds::conditions::Finding;
use quorate_crds::{ConditionStatus, ConditionType, Reason};

/// A clock is reported once it differs from the cluster's date by this many seconds.
const DIFFERS_FROM: u64 = 5;
/// It is reported until it differs by less than this, so that a skew around one bound does not change the status.
const DIFFERS_UNTIL: u64 = 3;

/// `None` if the leader knows nothing about clocks: just after its election, or with members before 0.3. `reported` is the
/// condition's current message.
pub fn finding(cluster: &str, leader: &ClusterAnswer, reported: &str) -> Option<Finding> {
    let agree = leader.clocks_agree.filter(|agree| !agree || leader.date.is_some())?;
    let differing = leader.members.iter().filter_map(|member| {
        let skew = member.clock_skew_seconds?;
        let text = format!("the clock of pod {} is {}", member.name, if skew > 0 { "ahead" } else { "behind" });
        let bound = if reported.contains(&text) { DIFFERS_UNTIL } else { DIFFERS_FROM };
        (skew.unsigned_abs() >= bound).then_some(text)
    });
    let mut problems: Vec<_> = differing.collect();
    problems.sort();
    let (status, reason) = match (agree, problems.is_empty()) {
        (true, true) => (ConditionStatus::True, Reason::ClocksAgree),
        (true, false) => (ConditionStatus::False, Reason::ClockDiffers),
        (false, _) => {
            problems.insert(0, "no majority of the voters has the same date".to_owned());
            (ConditionStatus::False, Reason::ClocksDisagree)
        }
    };
    let message = if problems.is_empty() {
        format!("{cluster}: {}", reason.meaning().trim_end_matches('.'))
    } else {
        format!("{cluster}: {}. {}", problems.join("; "), reason.remedy())
    };
    Some(Finding { condition: ConditionType::ClocksSynchronized, status, reason, message })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::policies::node;

    fn answer(agree: bool, skews: [i64; 3]) -> ClusterAnswer {
        let mut answer = node(0);
        (answer["date"], answer["clocksAgree"]) = (json!("2027-01-01T00:00:00Z"), json!(agree));
        for (member, skew) in skews.into_iter().enumerate() {
            answer["members"][member]["clockSkewSeconds"] = skew.into();
        }
        serde_json::from_value(answer).unwrap()
    }

    #[test]
    fn wrong_clock_is_named_with_the_same_message_until_it_is_right() {
        let mut reported = String::new();
        let messages = [4, 5, 3_000_000, 4, 3, 2].map(|skew| {
            reported = finding("edge", &answer(true, [0, skew, -1]), &reported).unwrap().message;
            reported.clone()
        });
        assert!(messages[1].starts_with("edge: the clock of pod edge-1 is ahead. Repair"), "{}", messages[1]);
        assert!(messages[1..5].iter().all(|message| *message == messages[1]), "{messages:?}");
        assert!(messages[0] == messages[5] && !messages[0].contains("edge-1"), "{messages:?}");
    }

    #[test]
    fn clocks_that_disagree_are_reported_even_without_a_date() {
        let found = finding("edge", &answer(false, [0, 60, -60]), "").unwrap();
        assert_eq!(found.reason, Reason::ClocksDisagree);
        assert!(found.message.contains("edge-1 is ahead; the clock of pod edge-2 is behind"), "{}", found.message);
        let reason =
            |agree| finding("edge", &ClusterAnswer { date: None, ..answer(agree, [0; 3]) }, "").map(|it| it.reason);
        assert_eq!([reason(false), reason(true)], [Some(Reason::ClocksDisagree), None]);
    }

    #[test]
    fn older_nodes_have_no_such_condition() {
        assert_eq!(finding("edge", &serde_json::from_value(node(0)).unwrap(), ""), None);
    }
}
