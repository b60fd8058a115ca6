//! Accounts: a repeated request counts once, and nothing new reaches a member that cannot apply it.

use std::time::Duration;

use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{
    Override, OverrideChange, Owner, Policy, PolicyChange, QuotaOverride, ReservationCommand, ReservationId,
};
use quorate_node_replica::admission::{AttemptOptions, Limiter, Unavailable, UnavailableReason};
use quorate_node_replica::bugs::Bug;

use super::cluster::{COMMIT_TIME, Cluster, HOSTS, LEADER, TIMEOUT, config, script, until};
use crate::Sim;
use crate::account_clients::{self, charge, costs, grant, grant_request, keys_of, policy_name, request};
use crate::account_readers::read_from_every_node;
use crate::clients::ensure_policies;
use crate::oracles::accounts::{Amounts, CREDIT, Operation};
use crate::override_clients::{Customer, EXACT, ensure_overridden_policies};
use crate::run::{Report, run_scenario};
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
            assert!(charge(run, "a", Operation::Report, AMOUNTS).await, "a report was not charged");
        }
        read_from_every_node(run).await;
    })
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
        for operation in [Operation::Check, Operation::Reserve, Operation::Report] {
            assert!(charge(run, "a", operation, AMOUNTS).await, "{operation:?} was not charged");
        }
        assert!(grant(run, "a", CREDIT, 5).await);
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
fn assert_refused<T>(what: &str, answer: Result<T, impl Into<Unavailable>>) {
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
