//! An allowance that overflows to credit, with refunds and late reports.

use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{Date, Owner, PolicyChange, SpentAt};
use quorate_node_replica::admission::AdjustRequest;
use quorate_node_replica::bugs::Bug;

use super::accounts::assert_refused;
use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, TIMEOUT, config, script, sleep_ms, until};
use crate::account_readers::read_from_every_node;
use crate::clients::ensure_policies;
use crate::credit_clients::{GRACE_SECONDS, adjust, adjustment, charge, policy, report, report_again, request};
use crate::oracles::accounts::credit::{ALLOWANCE, Movement, STARTING_CREDIT};
use crate::run::{Report, run_scenario};
use crate::wall_clock::{MIDNIGHT, SECOND};
use crate::world::WorldConfig;

fn last_second() -> SpentAt {
    SpentAt::of(Date(MIDNIGHT - SECOND))
}

/// A report arrives within the grace of its period, and again after a failover, when that period is final.
pub fn report_is_repeated_after_its_grace(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let run = &cluster.run;
        ensure_policies(run, &cluster.node(LEADER), vec![policy()]).await;
        assert!(charge(run, "a", Movement::Check, ALLOWANCE - 10).await);
        until("the period has ended", COMMIT_TIME, || cluster.world().date() > MIDNIGHT + SECOND).await;
        let receipt = report(run, "a", 40, last_second()).await.expect("the report is charged");
        assert!(adjust(run, "a", Movement::Refund, 5, Some(last_second())).await);
        // The ended period has drawn 25.
        let left = ALLOWANCE + STARTING_CREDIT - 25;
        assert!(!charge(run, "a", Movement::Check, left + 1).await);
        assert!(charge(run, "a", Movement::Check, left).await);

        cluster.world().crash(LEADER);
        sleep_ms(1000 * u64::from(GRACE_SECONDS)).await;
        cluster.start(&[LEADER]).await;
        report_again(run, receipt, &request("a", 40, Some(last_second()))).await;
        if run.is_passing() {
            // The oracle learns that a report is late only from its first answer, which a short deadline may lose.
            for _ in (0..5).take_while(|_| run.witness().accounts.credit.counts().late == 0) {
                report(run, "a", 7, last_second()).await.expect("a late report is charged");
            }
            assert!(!adjust(run, "a", Movement::Refund, 5, Some(last_second())).await, "a final period has changed");
            read_from_every_node(run).await;
            let counts = run.witness().accounts.credit.counts();
            assert_eq!((counts.in_grace, counts.late), (1, 1));
        }
    })
}

/// One member has feature level 4: the leader with even seeds, a follower with odd ones. The others refuse what it could not
/// apply, until its upgrade.
pub fn older_member(seed: u64, bug: Option<Bug>) -> Report {
    let old_builds = || WorldConfig { first_feature_level: ACCOUNTS, ..config() };
    run_scenario(seed, bug, old_builds, |run| async move {
        let (cluster, old) = (Cluster { run }, HOSTS[usize::from(seed % 2 == 1)]);
        let (run, upgraded) = (&cluster.run, HOSTS.into_iter().filter(|host| *host != old));
        upgraded.clone().for_each(|host| cluster.world().upgrade(host));
        cluster.bootstrap_at(ACCOUNTS).await;
        for host in upgraded {
            let (running, time) = (cluster.node(host), Some(last_second()));
            let limiter = running.node.limiter();
            let refusals = async {
                let put = PolicyChange::Put(Owner::Api, vec![policy()]);
                assert_refused("the policy", limiter.change_policies(put, TIMEOUT).await);
                assert_refused(
                    "a report with a time",
                    limiter.report(&request("a", 1, time), None, None, TIMEOUT).await,
                );
                let [refund, pack] =
                    [Movement::Refund, Movement::Pack].map(|it| adjustment("a", it, 1, "early".to_owned()));
                assert_refused("a refund", limiter.adjust(&refund, TIMEOUT).await);
                assert_refused("a pack with a time", limiter.adjust(&AdjustRequest { time, ..pack }, TIMEOUT).await);
            };
            running.until_crash(refusals).await.unwrap();
        }

        cluster.world().crash(old);
        cluster.world().upgrade(old);
        cluster.start(&[old]).await;
        until("the cluster is upgraded", COMMIT_TIME, || run.is_upgraded()).await;
        run.repair().await;
        ensure_policies(run, &cluster.node(FOLLOWER), vec![policy()]).await;
        assert!(charge(run, "a", Movement::Reserve, ALLOWANCE + STARTING_CREDIT).await);
        read_from_every_node(run).await;
        run.check_final_state().await;
    })
}
