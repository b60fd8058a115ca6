//! Requests that are repeated, late, or sent to a former leader: each counts once, in its own window, and reads see it.

use std::io::ErrorKind;
use std::time::Duration;

use quorate_limits::{ReservationCommand, ReservationOutcome};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptOptions, AttemptVerdict, Consistency};
use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script, sleep_ms};
use crate::clients::{self, SentRequest};
use crate::hold_clients::reserve_slots;
use crate::run::Report;
use crate::workload::{self, Key, Kind};
use crate::{Sim, chance};

const COUNTER: Key = Key { kind: Kind::Long, client: "a" };

/// A leader is cut off. Its successor admits a request, and then a client reads the counter from the former leader.
pub fn read_from_a_former_leader(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        cluster.world().cut_off(LEADER);
        cluster.admit(FOLLOWER, COUNTER, 1).await;

        let former = cluster.node(LEADER);
        let read = SentRequest::new(&cluster.run, &former, vec![COUNTER], 0).with_deadline(COMMIT_TIME);
        clients::send_check(&cluster.run, &former, &read, Consistency::Linearizable).await;
    })
}

/// The followers' answers to an append are delayed, and meanwhile a successor admits a request. Then a client reads the counter from
/// the former leader. The first answer commits the entry, and the second arrives after the leader has created its commit notice.
pub fn old_answers_reach_a_former_leader(seed: u64, bug: Option<Bug>) -> Report {
    const OTHER_COUNTER: Key = Key { kind: Kind::Long, client: "b" };
    script(seed, bug, config, async |cluster| {
        let (network, followers) = (cluster.world().network(), [FOLLOWER, OTHER_FOLLOWER]);
        for host in [LEADER, FOLLOWER] {
            cluster.admit(host, OTHER_COUNTER, 1).await;
        }
        Sim::sleep(COMMIT_TIME).await;

        for follower in followers {
            network.hold_responses(follower, LEADER);
        }
        futures::join!(cluster.decide(LEADER, OTHER_COUNTER, 1, Duration::from_secs(1)), async {
            sleep_ms(15).await;
            cluster.world().cut_off(LEADER);
            // An early election, because the append times out before the followers' election timers do.
            for follower in followers {
                network.reject(follower, LEADER, ErrorKind::ConnectionRefused);
            }
            cluster.admit(FOLLOWER, COUNTER, 1).await;

            let former = cluster.node(LEADER);
            let read = SentRequest::new(&cluster.run, &former, vec![COUNTER], 0).with_deadline(COMMIT_TIME);
            futures::join!(clients::send_check(&cluster.run, &former, &read, Consistency::Linearizable), async {
                for follower in followers {
                    sleep_ms(10).await;
                    network.release_responses(follower, LEADER);
                }
            });
        });
    })
}

/// A follower's first opening of a session is lost, and it charges a counter in its second session. Then copies of both
/// openings and of the charge reach the leader, in order.
pub fn late_copy_of_an_ended_session(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        // Sessions are numbered only if the follower's disk shows that the feature level is committed.
        for _ in 0..3 {
            cluster.admit(FOLLOWER, COUNTER, 1).await;
            Sim::sleep(COMMIT_TIME).await;
        }
        let network = cluster.world().network();
        cluster.world().crash(FOLLOWER);
        network.record_forwarded_parts(FOLLOWER);
        network.cut(FOLLOWER, LEADER);
        network.cut(FOLLOWER, OTHER_FOLLOWER);
        cluster.start(&[FOLLOWER]).await;
        // A node gives up an opening after 5 s.
        sleep_ms(6500).await;

        network.heal();
        cluster.admit(FOLLOWER, COUNTER, 1).await;
        network.deliver_recorded_parts(cluster.node(FOLLOWER).incarnation).await;
    })
}

/// A client gets no response, and sends its request again under the same id, through another node.
pub fn retry_through_another_node(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let first = cluster.node(FOLLOWER);
        let key = Some(first.node.rules().request_key("client", "default", "order-1", b""));
        let options = AttemptOptions { key, ..reservation() };
        let sent = SentRequest::new(&cluster.run, &first, vec![COUNTER], 3);

        attempt(cluster, FOLLOWER, COUNTER, 3, options.clone()).await;
        let answer = attempt(cluster, OTHER_FOLLOWER, COUNTER, 3, options).await;
        sent.report_decision(&cluster.run, Some(Ok(answer.verdict)));
    })
}

/// A client reserves hits and uses none. When it settles, other hits are counted in the next window.
pub fn settlement_in_the_next_window(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let (leader, counter) = (cluster.node(LEADER), Key { kind: Kind::Short, client: "a" });
        let sent = SentRequest::new(&cluster.run, &leader, vec![counter], 3);
        let AttemptVerdict { verdict, reservation, .. } = attempt(cluster, LEADER, counter, 3, reservation()).await;
        sent.report_decision(&cluster.run, Some(Ok(verdict)));

        // The window is 400 ms long.
        sleep_ms(500).await;
        cluster.admit(LEADER, counter, 3).await;
        let settle = ReservationCommand::Settle { reservation: reservation.expect("the hits are reserved").0, hits: 0 };
        leader.until_crash(leader.node.limiter().change_reservation(settle, TIMEOUT)).await.unwrap().unwrap();
    })
}

fn reservation() -> AttemptOptions {
    reserve_slots(1, TIMEOUT, Duration::ZERO)
}

async fn attempt(cluster: &Cluster, host: usize, key: Key, hits: i64, options: AttemptOptions) -> AttemptVerdict {
    let (running, request) = (cluster.node(host), workload::request(&[key], hits));
    let response = running.until_crash(running.node.limiter().attempt(&request, options, TIMEOUT)).await;
    response.unwrap().expect("the cluster decides").expect("the outcome is a verdict")
}

/// A token bucket becomes faster and slower while clients reserve, settle and reset. Random clients rarely do that to one
/// counter before it has refilled.
pub fn reservations_across_edits_of_a_bucket(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let (run, leader) = (&cluster.run, &cluster.node(LEADER));
        let counter = Key { kind: Kind::Bucket, client: "a" };
        clients::put_policy(run, leader, Kind::Bucket.policy(2), TIMEOUT).await;
        let sent = SentRequest::new(run, leader, vec![counter], 8);
        let AttemptVerdict { verdict, reservation, .. } = attempt(cluster, LEADER, counter, 8, reservation()).await;
        sent.report_decision(run, Some(Ok(verdict)));
        let settle = ReservationCommand::Settle { reservation: reservation.expect("the hits are reserved").0, hits: 0 };
        let settling = async {
            // The edit takes effect long before it is answered.
            Sim::sleep(COMMIT_TIME).await;
            leader.until_crash(leader.node.limiter().change_reservation(settle, TIMEOUT)).await
        };
        let slowing = clients::put_policy(run, leader, Kind::Bucket.policy(1), TIMEOUT);
        let ((), settled) = futures::future::join(slowing, settling).await;
        // Less than a hit has refilled at each of the two rates. The ledger checks the exact refund.
        assert!(matches!(settled, Some(Ok(ReservationOutcome::Settled(it))) if it.refunded >= 6), "{settled:?}");

        let clients = (0..60).map(|_| async {
            sleep_ms(chance::below(6000)).await;
            let key = Key::any(Kind::Bucket);
            if chance::happens(150) {
                clients::reset_counter(run, leader, key).await;
            } else {
                clients::reserve_and_settle(run, leader, key, 8).await;
            }
        });
        let edits = async {
            for _ in 0..14 {
                sleep_ms(chance::below(800)).await;
                clients::put_policy(run, leader, workload::changed_bucket(), TIMEOUT).await;
            }
        };
        futures::future::join(futures::future::join_all(clients), edits).await;
    })
}
