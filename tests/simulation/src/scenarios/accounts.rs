//! Accounts: what was served is billed once, a denial is announced, and nothing new reaches a member that cannot apply it.

use std::time::Duration;

use futures::future::{join, join3};
use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{
    Override, OverrideChange, Owner, Policy, PolicyChange, QuotaOverride, ReservationCommand, ReservationId,
    ReservationOutcome,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{
    AdjustRequest, AttemptOptions, Limiter, Reservation, Unavailable, UnavailableReason,
};
use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, TIMEOUT, config, script, sleep_ms, until};
use crate::Sim;
use crate::account_clients::{
    self, charge, check_for_gateway, costs, grant, grant_request, keys_of, policy_name, report, request, send_report,
};
use crate::account_readers::read_from_every_node;
use crate::clients::ensure_policies;
use crate::oracles::accounts::{Amounts, CREDIT, Operation, PeriodEnds};
use crate::override_clients::{Customer, EXACT, ensure_overridden_policies};
use crate::run::{Report, Run, run_scenario};
use crate::wall_clock::MIDNIGHT;
use crate::workload::{self, Key, Kind};
use crate::world::WorldConfig;

const AMOUNTS: Amounts = [1, 150, 10];
const CUSTOMER: Customer = Customer { policy: EXACT, number: 0 };

/// The network is so slow that many reports take effect after their deadline, and are sent again.
pub fn reports_are_repeated(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let run = &cluster.run;
        ensure_policies(run, &cluster.node(LEADER), vec![account_clients::policy()]).await;
        for host in HOSTS {
            cluster.world().network().slow_down(LEADER, host, Duration::from_millis(100));
        }
        while run.witness().accounts.counts().repetitions < 10 {
            assert!(report(run, "a", AMOUNTS).await.is_some(), "a report was not charged");
        }
        read_from_every_node(run).await;
    })
}

/// The sender has missed the answer, and tries again after a failover and more than a minute.
pub fn report_is_repeated_much_later(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let run = &cluster.run;
        ensure_policies(run, &cluster.node(LEADER), vec![account_clients::policy()]).await;
        let ticket = report(run, "a", AMOUNTS).await.expect("the report is charged");
        cluster.world().crash(LEADER);
        sleep_ms(70_000).await;
        cluster.start(&[LEADER]).await;
        let (answer, _) =
            send_report(run, (&policy_name(), &ticket.to_string()), &request("a", Operation::Report, AMOUNTS)).await;
        read_from_every_node(run).await;
        assert!(!run.is_passing() || answer.is_some_and(|answer| answer.is_repeated), "it was not recognized");
    })
}

/// The leader's answers reach a follower after the gateway's deadline, so the requests are denied although they were charged.
pub fn gateway_is_denied_at_its_deadline(seed: u64, bug: Option<Bug>) -> Report {
    // Nothing is given back to a period that has ended.
    let early_in_a_period = || WorldConfig { first_date: MIDNIGHT, ..config() };
    script(seed, bug, early_in_a_period, async |cluster| {
        let (run, running) = (&cluster.run, cluster.node(FOLLOWER));
        ensure_policies(run, &running, vec![account_clients::policy()]).await;
        assert!(check_for_gateway(run, &running, "a", [1, 10, 1], TIMEOUT).await.is_none(), "it got no decision");
        cluster.world().network().slow_down(LEADER, FOLLOWER, Duration::from_millis(100));
        // Each delay is random, so some answers arrive in time. The allowance has room for all of these requests.
        for _ in 0..15 {
            if let Some(ticket) = check_for_gateway(run, &running, "a", [1, 10, 1], COMMIT_TIME).await {
                // The lists must show nothing of it.
                run.witness().accounts.refused(ticket);
            }
        }
        sleep_ms(2000).await;
        assert!(running.node.limiter().refunded_denials() > 0, "no request was charged after its deadline");
        read_from_every_node(run).await;
    })
}

/// A follower charges three responses, and is then cut off until the cluster has forgotten their reservations. The leader has
/// applied one settlement and one report, whose answers are lost. The other settlement reaches it too late.
pub fn responses_are_charged_across_an_outage(seed: u64, bug: Option<Bug>) -> Report {
    const USED: Amounts = [1, 70, 4];
    const DEADLINE: Duration = Duration::from_hours(1);
    script(seed, bug, config, async |cluster| {
        let run = &cluster.run;
        let running = cluster.node(FOLLOWER);
        let limiter = running.node.limiter();
        ensure_policies(run, &running, vec![account_clients::policy()]).await;
        let own = [account_clients::policy_name()];
        let wanted = Reservation { ttl: Duration::from_secs(3), slots: 1, wait: Duration::ZERO, owner: None };
        // The witness gets no ticket for these, so the lists must show nothing of them.
        let spared = request("d", Operation::Reserve, AMOUNTS);
        limiter.reserve_for_response(&spared, Some(&[]), wanted.clone(), DEADLINE).await.unwrap().unwrap();
        limiter.report_response(&request("d", Operation::Report, USED), Some(&[]), DEADLINE).await.unwrap();
        let reserve = async |customer| {
            let ticket = run.witness().accounts.send(customer, Operation::Reserve, AMOUNTS);
            let request = request(customer, Operation::Reserve, AMOUNTS);
            let attempted =
                limiter.reserve_for_response(&request, Some(&own), wanted.clone(), DEADLINE).await.unwrap().unwrap();
            run.verify(|witness, _| witness.accounts.charged(ticket, PeriodEnds::default()));
            (ticket, attempted.reservation.expect("it is admitted").0)
        };
        let (settled_ticket, in_time) = reserve("a").await;
        let (_, too_late) = reserve("b").await;
        run.witness().accounts.send_settlement(settled_ticket, USED);
        let report_ticket = run.witness().accounts.send("c", Operation::Report, USED);
        let report = request("c", Operation::Report, USED);

        cluster.world().network().cut(LEADER, FOLLOWER);
        let outage = async {
            Sim::sleep(COMMIT_TIME).await;
            cluster.world().cut_off(FOLLOWER);
            let end = async {
                sleep_ms(70_000).await;
                cluster.world().network().heal();
            };
            join(limiter.settle_response(too_late, costs(USED), DEADLINE), end).await.0
        };
        let (settled, reported, forgotten) = join3(
            limiter.settle_response(in_time, costs(USED), DEADLINE),
            limiter.report_response(&report, Some(&own), DEADLINE),
            outage,
        )
        .await;

        assert!(matches!(settled, Ok(ReservationOutcome::SettledCosts(_))), "the first outcome is lost: {settled:?}");
        assert_eq!(forgotten, Ok(ReservationOutcome::Unknown));
        assert!(reported.is_ok_and(|verdict| verdict.admitted), "the report has no answer");
        run.witness().accounts.settled(settled_ticket);
        run.verify(|witness, _| witness.accounts.charged(report_ticket, PeriodEnds::default()));
        read_from_every_node(run).await;
    })
}

/// A follower has learned to deny a client by itself. The first request that a fresh balance would have admitted must still
/// reach the log, and no later one may be announced.
pub fn follower_repeats_a_denial(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let (run, running) = (&cluster.run, cluster.node(FOLLOWER));
        ensure_policies(run, &running, vec![account_clients::policy()]).await;
        assert!(charge(run, "a", Operation::Check, [1, 1, 55]).await);
        for (cost, events) in [(100, 0), (10, 1), (20, 1)] {
            for _ in 0..4 {
                assert!(check_for_gateway(run, &running, "a", [1, 1, cost], TIMEOUT).await.is_none());
            }
            read_from_every_node(run).await;
            assert_eq!(run.witness().accounts.counts().denial_events, events, "after requests for {cost}");
        }
    })
}

/// One member has feature level 4: the leader with even seeds, a follower with odd ones. Accounts work without what is new,
/// and go on after its upgrade.
pub fn member_without_invoices(seed: u64, bug: Option<Bug>) -> Report {
    let old_builds = || WorldConfig { first_feature_level: ACCOUNTS, ..config() };
    run_scenario(seed, bug, old_builds, |run| async move {
        let (cluster, old) = (Cluster { run }, HOSTS[usize::from(seed % 2 == 1)]);
        let (run, upgraded) = (&cluster.run, HOSTS.into_iter().filter(|host| *host != old));
        upgraded.clone().for_each(|host| cluster.world().upgrade(host));
        cluster.bootstrap_at(ACCOUNTS).await;
        ensure_policies(run, &cluster.node(old), vec![account_clients::policy()]).await;
        use_accounts(run).await;
        let ticket = report(run, "a", AMOUNTS).await.expect("the report is charged");
        for host in upgraded {
            let (running, plain) = (cluster.node(host), || grant_request("a", CREDIT, 5, "early".to_owned()));
            let with_note = AdjustRequest { note: Some("refund".to_owned()), ..plain() };
            for (what, request) in
                [("a note", with_note), ("a long id", AdjustRequest { id: "x".repeat(65), ..plain() })]
            {
                assert_refused(
                    what,
                    running.until_crash(running.node.limiter().adjust(&request, TIMEOUT)).await.unwrap(),
                );
            }
        }

        cluster.world().crash(old);
        cluster.world().upgrade(old);
        cluster.start(&[old]).await;
        until("the cluster is upgraded", COMMIT_TIME, || run.is_upgraded()).await;
        run.repair().await;
        let (answer, _) =
            send_report(run, (&policy_name(), &ticket.to_string()), &request("a", Operation::Report, AMOUNTS)).await;
        assert!(answer.is_some_and(|answer| answer.is_repeated), "a report from before the upgrade was not recognized");
        use_accounts(run).await;
        read_from_every_node(run).await;
        run.check_final_state().await;
    })
}

async fn use_accounts(run: &Run) {
    assert!(grant(run, "a", CREDIT, 100).await);
    for operation in [Operation::Check, Operation::Reserve] {
        assert!(charge(run, "a", operation, AMOUNTS).await, "{operation:?} was not charged");
    }
    assert!(report(run, "a", AMOUNTS).await.is_some(), "the report was not charged");
}

/// One member has an older build: the leader with even seeds, a follower with odd ones. The others refuse everything that it could
/// not apply, and the ledger checks that none of it reaches the log. After its upgrade they accept it.
pub fn older_member(seed: u64, bug: Option<Bug>) -> Report {
    let old_builds = || WorldConfig { first_feature_level: ACCOUNTS - 1, ..config() };
    run_scenario(seed, bug, old_builds, |run| async move {
        let (cluster, old) = (Cluster { run }, HOSTS[usize::from(seed % 2 == 1)]);
        let (run, upgraded) = (&cluster.run, HOSTS.into_iter().filter(|host| *host != old));
        upgraded.clone().for_each(|host| cluster.world().upgrade(host));
        cluster.bootstrap_at(ACCOUNTS - 1).await;
        for host in upgraded {
            let running = cluster.node(host);
            running.until_crash(assert_refusals(running.node.limiter())).await.unwrap();
        }
        for host in HOSTS {
            cluster.admit(host, Key::any(Kind::Long), 1).await;
        }
        assert_eq!(run.ledger().level(), ACCOUNTS - 1);

        cluster.world().crash(old);
        cluster.world().upgrade(old);
        cluster.start(&[old]).await;
        until("the cluster is upgraded", COMMIT_TIME, || run.is_upgraded()).await;
        run.repair().await;
        let running = cluster.node(old);
        ensure_policies(run, &running, vec![account_clients::policy(), policy_with_priority()]).await;
        ensure_overridden_policies(run, &running).await;
        assert!(CUSTOMER.write(run, &running, Some(override_with_priority())).await);
        use_accounts(run).await;
        // The refused requests were for the same customer, and the oracle does not know of them.
        read_from_every_node(run).await;
        run.check_final_state().await;
    })
}

fn override_with_priority() -> QuotaOverride {
    QuotaOverride { priority: 1, ..CUSTOMER.with_limit(Some(100)) }
}

/// Only its override needs the new level. No request of this scenario matches it.
fn policy_with_priority() -> Policy {
    let policy = Kind::Short.policy(5);
    let raise = Override { matches: policy.matches.clone(), limits: policy.limits.clone(), priority: 1 };
    Policy { overrides: vec![raise], ..policy }
}

#[track_caller]
pub(super) fn assert_refused<T>(what: &str, answer: Result<T, impl Into<Unavailable>>) {
    assert_eq!(answer.err().map(|error| error.into().reason), Some(UnavailableReason::OlderMembers), "{what}");
}

async fn assert_refusals(limiter: &Limiter<Sim>) {
    for (what, policy) in [("accounts", account_clients::policy()), ("an inline priority", policy_with_priority())] {
        assert_refused(what, limiter.change_policies(PolicyChange::Put(Owner::Api, vec![policy]), TIMEOUT).await);
    }
    let change = OverrideChange { owner: Owner::Direct, put: vec![override_with_priority()], delete: Vec::new() };
    assert_refused("a priority", limiter.change_overrides(change, TIMEOUT).await);

    // These match a policy that the cluster has.
    let plain = workload::request(&[Key::any(Kind::Long)], 1);
    let (mut with_costs, mut report) = (plain.clone(), plain);
    with_costs.descriptors[0].costs = costs(AMOUNTS);
    report.descriptors[0].is_report = true;
    let unmatched = request("a", Operation::Check, AMOUNTS);
    for (what, request) in [("costs", with_costs), ("a report", report), ("costs without a policy", unmatched)] {
        assert_refused(what, limiter.decide(&request, TIMEOUT).await);
        assert_refused(what, limiter.attempt(&request, AttemptOptions::default(), TIMEOUT).await);
    }
    let settlement =
        ReservationCommand::SettleCosts { reservation: ReservationId(1), hits: None, costs: costs(AMOUNTS) };
    assert_refused("a settlement", limiter.change_reservation(settlement, TIMEOUT).await);

    assert_refused("a grant", limiter.adjust(&grant_request("a", CREDIT, 5, "early".to_owned()), TIMEOUT).await);
    assert_refused("a deletion", limiter.forget_account(policy_name(), keys_of("a"), TIMEOUT).await);
    assert_refused("a list", limiter.catch_up_accounts(TIMEOUT).await);
}
