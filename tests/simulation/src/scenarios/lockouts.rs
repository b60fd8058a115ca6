//! Guesses at a password, against a limit with `blockFor`. The reference model checks their commands too.

use std::time::Duration;

use futures::future::join_all;
use quorate_limits::feature_level::INVOICES;
use quorate_limits::{
    Consistency, Descriptor, KeyMatch, Limit, Owner, PathTemplate, Policy, PolicyChange, Request, ValueMatch,
};
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptOptions, PolicySelector, Verdict};
use quorate_node_replica::bugs::Bug;

use super::accounts::assert_refused;
use super::cluster::{COMMIT_TIME, Cluster, FOLLOWER, HOSTS, LEADER, OTHER_FOLLOWER, TIMEOUT, config, script, until};
use crate::clients::ensure_policies;
use crate::oracles::model::DOMAIN;
use crate::run::{Report, run_scenario};
use crate::wall_clock::SECOND;
use crate::workload::{Kind, policy_in};
use crate::world::WorldConfig;
use crate::{Sim, chance};

const TRIES: u64 = 5;
const GUESSES: usize = 200;
/// Longer than an election.
const WINDOW_NS: u64 = 10 * SECOND;
const BLOCK_NS: u64 = 20 * SECOND;

fn logins(block_ns: u64) -> Policy {
    let limit = Limit { window_ns: WINDOW_NS, block_ns, ..Kind::Sliding.policy(TRIES).limits.remove(0) };
    policy_in(DOMAIN, "login", limit, Consistency::Exact)
}

fn login() -> Request {
    Request { hits: 1, ..Request::of(DOMAIN, Descriptor::of([("kind", "login"), ("client_id", "bob")])) }
}

/// `None` without a decision.
async fn guess(cluster: &Cluster, host: usize) -> Option<Verdict> {
    let running = cluster.world().running(host)?;
    running.until_crash(running.node.limiter().decide(&login(), TIMEOUT)).await?.ok()
}

/// Returns how many guesses are admitted before the first denial, which must show the block.
async fn guess_until_blocked(cluster: &Cluster, host: usize) -> u64 {
    for admitted in 0..=TRIES {
        let verdict = guess(cluster, host).await.expect("the cluster decides");
        if !verdict.admitted {
            assert!(verdict.limits().all(|limit| limit.blocked.is_some()), "a denial has no block: {verdict:?}");
            return admitted;
        }
    }
    panic!("more than {TRIES} guesses in a row are admitted");
}

/// Returns when to try again.
async fn assert_blocked(cluster: &Cluster, host: usize) -> Duration {
    let verdict = guess(cluster, host).await.expect("the cluster decides");
    let retry = verdict.limits().find(|limit| limit.exceeded && limit.blocked.is_some()).and_then(|limit| limit.retry);
    retry.unwrap_or_else(|| panic!("host {host} knows no block: {verdict:?}"))
}

/// The leader crashes among parallel guesses, and then all nodes do. The block outlasts that and its hits, and ends on time.
pub fn guesses_through_crashes(seed: u64, bug: Option<Bug>) -> Report {
    script(seed, bug, config, async |cluster| {
        let policy = logins(BLOCK_NS);
        ensure_policies(&cluster.run, &cluster.node(LEADER), vec![policy.clone()]).await;
        let guesses = HOSTS.into_iter().cycle().take(GUESSES).map(|host| async move {
            Sim::sleep(chance::millis(0, 100)).await;
            u64::from(guess(cluster, host).await.is_some_and(|verdict| verdict.admitted))
        });
        let crash = async {
            Sim::sleep(chance::millis(1, 15)).await;
            cluster.world().crash(LEADER);
        };
        let (admitted, ()) = futures::join!(join_all(guesses), crash);
        assert!(admitted.iter().sum::<u64>() <= TRIES, "too many guesses are admitted: {admitted:?}");
        let mut left = assert_blocked(cluster, FOLLOWER).await;

        cluster.world().crash(FOLLOWER);
        cluster.world().crash(OTHER_FOLLOWER);
        cluster.start(&HOSTS).await;
        until("all nodes are ready", COMMIT_TIME, || HOSTS.iter().all(|host| cluster.node(*host).is_ready())).await;
        assert!(left <= Duration::from_nanos(BLOCK_NS), "the block lasts {left:?}");
        for host in HOSTS {
            left = assert_blocked(cluster, host).await;
        }
        let end = Sim::now() + left;
        Sim::sleep(left.saturating_sub(10 * COMMIT_TIME)).await;
        for host in HOSTS {
            assert_blocked(cluster, host).await;
        }
        until("the block has ended", COMMIT_TIME, || Sim::now() >= end + COMMIT_TIME).await;
        assert_eq!(guess_until_blocked(cluster, FOLLOWER).await, TRIES, "after the block");

        // That follower now remembers a denial.
        let running = cluster.node(OTHER_FOLLOWER);
        let selector = PolicySelector { name: Some(&policy.name), needs_lockout: true };
        let reset = running.until_crash(running.node.limiter().reset_policy(&login(), selector, TIMEOUT)).await;
        assert!(matches!(reset, Some(Ok(Ok(_)))), "the reset has failed");
        assert_eq!(guess_until_blocked(cluster, FOLLOWER).await, TRIES, "after a reset");
        assert_eq!(cluster.run.ledger().counts().blocks, 3);
    })
}

/// One member has feature level 5: the leader with even seeds, a follower with odd ones. The others refuse what it could not
/// apply, until its upgrade.
pub fn older_member(seed: u64, bug: Option<Bug>) -> Report {
    let old_builds = || WorldConfig { first_feature_level: INVOICES, ..config() };
    run_scenario(seed, bug, old_builds, |run| async move {
        let cluster = Cluster { run };
        let old = HOSTS[usize::from(seed % 2 == 1)];
        let upgraded = HOSTS.into_iter().filter(|host| *host != old);
        upgraded.clone().for_each(|host| cluster.world().upgrade(host));
        cluster.bootstrap_at(INVOICES).await;
        ensure_policies(&cluster.run, &cluster.node(LEADER), vec![logins(0)]).await;
        for host in upgraded {
            assert_refusals(&cluster, host).await;
        }
        assert!(guess(&cluster, OTHER_FOLLOWER).await.is_some_and(|verdict| verdict.admitted));

        cluster.world().crash(old);
        cluster.world().upgrade(old);
        cluster.start(&[old]).await;
        until("the cluster is upgraded", COMMIT_TIME, || cluster.run.is_upgraded()).await;
        cluster.run.repair().await;
        let running = cluster.node(old);
        let put = PolicyChange::Put(Owner::Api, vec![logins(BLOCK_NS)]);
        running
            .until_crash(running.node.limiter().change_policies(put, TIMEOUT))
            .await
            .unwrap()
            .expect("a lockout is accepted");
        assert_eq!(guess_until_blocked(&cluster, old).await, TRIES - 1, "only the earlier guess counts");
        cluster.run.check_final_state().await;
    })
}

async fn assert_refusals(cluster: &Cluster, host: usize) {
    let running = cluster.node(host);
    let limiter = running.node.limiter();
    let value = ValueMatch::Template(PathTemplate::parse("/users/{id}").unwrap());
    let policies = [
        ("a lockout", logins(BLOCK_NS)),
        ("a template", Policy { matches: vec![KeyMatch { key: "path".to_owned(), value }], ..logins(0) }),
        ("a policy without keys", Policy { count_by: Vec::new(), ..logins(0) }),
    ];
    let refusals = async {
        for (what, policy) in policies {
            assert_refused(what, limiter.change_policies(PolicyChange::Put(Owner::Api, vec![policy]), TIMEOUT).await);
        }
        assert_refused(
            "a wait",
            limiter.check_and_wait(&login(), AttemptOptions::default(), COMMIT_TIME, TIMEOUT).await,
        );
    };
    running.until_crash(refusals).await.unwrap();
}
