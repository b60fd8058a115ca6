//! Which denials reach the log, and what a reset may touch.

use futures::join;
use quorate_limits::Enforcement;
use quorate_node_replica::admission::{LimitName, PolicySelector, ResetLimits, ResetRefusal};
use quorate_simulation::scenarios::cluster::{FOLLOWER, HOSTS};

use super::*;

fn without_lockout() -> Policy {
    policy("logins", Algorithm::FixedWindow, 2, 600)
}

fn logins() -> Policy {
    let mut policy = without_lockout();
    policy.limits[0].block_ns = 900 * SECOND;
    policy
}

fn is_blocked(verdict: &Verdict) -> bool {
    !verdict.admitted && verdict.limits().any(|limit| limit.blocked.is_some())
}

async fn with_id(cluster: &Cluster, host: usize, request: &Request, id: &str) -> Verdict {
    let running = cluster.node(host);
    let key = Some(running.node.rules().request_key("client", &request.domain, id, b""));
    let options = AttemptOptions { key, ..AttemptOptions::default() };
    running.node.limiter().attempt(request, options, DEADLINE).await.unwrap().unwrap().verdict
}

async fn reset(cluster: &Cluster, host: usize, policy: &str, needs_lockout: bool) -> Result<ResetLimits, ResetRefusal> {
    let selector = PolicySelector { name: Some(&name(policy)), needs_lockout };
    cluster.node(host).node.limiter().reset_policy(&request(1), selector, DEADLINE).await.unwrap()
}

/// Begins a request at the follower, which reaches the leader only after `faster` has ended.
async fn overtaken<T>(cluster: &Cluster, request: impl Future<Output = T>, faster: impl Future<Output = ()>) -> T {
    let network = cluster.world().network();
    network.cut(FOLLOWER, LEADER);
    let (result, ()) = join!(request, async {
        faster.await;
        network.reconnect(FOLLOWER, LEADER);
    });
    result
}

#[test]
fn blocked_client_writes_nothing_but_its_admitted_id_is_repeated() {
    with_policies(&[logins()], async |cluster| {
        assert!(with_id(cluster, LEADER, &request(2), "first").await.admitted);
        let denial = decide(cluster, LEADER, 1).await;
        assert_eq!(denial.limits().next().unwrap().blocked, Some(Duration::from_mins(15)));
        sleep_ms(200).await;
        let commands = cluster.run.ledger().counts().modelled;
        for host in HOSTS {
            assert!(is_blocked(&with_id(cluster, host, &request(1), "later").await));
            assert!(is_blocked(&decide(cluster, host, 1).await));
            assert!(is_blocked(&check(cluster, host, 1, WAIT).await.unwrap()));
            assert!(is_blocked(&reserve(cluster, host, 1, Duration::ZERO).await.unwrap().verdict));
        }
        assert_eq!(cluster.run.ledger().counts().modelled, commands);
        assert!(with_id(cluster, FOLLOWER, &request(2), "first").await.admitted);
    });
}

/// The follower knows a block. Before its read arrives, the client is reset and uses up its limit again.
#[test]
fn denial_read_from_the_leader_is_committed_if_it_starts_a_block() {
    with_policies(&[logins()], async |cluster| {
        decide(cluster, LEADER, 2).await;
        decide(cluster, LEADER, 1).await;
        sleep_ms(200).await;
        let denial = overtaken(cluster, decide(cluster, FOLLOWER, 1), async {
            reset(cluster, LEADER, "logins", true).await.unwrap();
            assert!(decide(cluster, LEADER, 2).await.admitted);
        })
        .await;
        assert!(is_blocked(&denial) && is_blocked(&decide(cluster, LEADER, 0).await));
    });
}

#[test]
fn wait_that_runs_out_starts_no_block() {
    with_policies(&[logins()], async |cluster| {
        reserve(cluster, FOLLOWER, 2, Duration::ZERO).await.unwrap();
        let wait = Duration::from_millis(300);
        assert!(!check(cluster, FOLLOWER, 1, wait).await.unwrap().admitted);
        assert!(!reserve(cluster, FOLLOWER, 1, wait).await.unwrap().verdict.admitted);
        assert!(!is_blocked(&decide(cluster, FOLLOWER, 0).await));
        assert!(is_blocked(&decide(cluster, FOLLOWER, 1).await));
    });
}

#[test]
fn counter_for_everybody_is_reset_only_by_its_name() {
    let everybody = Policy { count_by: Vec::new(), ..policy("all", Algorithm::FixedWindow, 100, 600) };
    with_policies(&[everybody, logins(), policy("slots", Algorithm::Concurrency, 3, 60)], async |cluster| {
        let of = |policy| vec![LimitName { policy: name(policy), name: "main".to_owned() }];
        let left = async || decide(cluster, FOLLOWER, 0).await.limits().map(|it| it.remaining).collect::<Vec<_>>();
        decide(cluster, FOLLOWER, 2).await;
        let matching = ["all", "logins", "slots"].map(name).to_vec();
        assert_eq!(reset(cluster, FOLLOWER, "login", true).await, Err(ResetRefusal::NotMatched { matching }));
        assert_eq!(reset(cluster, FOLLOWER, "all", true).await, Err(ResetRefusal::NoLockout));
        assert_eq!(reset(cluster, FOLLOWER, "slots", false).await.unwrap().skipped, of("slots"));
        assert_eq!(left().await, [98, 0, 3]);

        let limits = cluster.node(FOLLOWER).node.limiter().reset(&request(1), DEADLINE).await;
        assert_eq!(limits, Ok(ResetLimits { reset: of("logins"), skipped: of("all") }));
        assert_eq!(left().await, [98, 2, 3]);
        decide(cluster, FOLLOWER, 1).await;
        assert_eq!(reset(cluster, FOLLOWER, "all", false).await.unwrap().reset, of("all"));
        assert_eq!(left().await, [100, 1, 3]);
    });
}

#[test]
fn reset_is_judged_by_the_policy_that_overtakes_it() {
    with_policies(&[logins()], async |cluster| {
        decide(cluster, FOLLOWER, 2).await;
        for (policies, refusal, left) in
            [([without_lockout()], Some(ResetRefusal::NoLockout), 0), ([logins()], None, 2)]
        {
            let result = overtaken(cluster, reset(cluster, FOLLOWER, "logins", true), put(cluster, &policies)).await;
            assert_eq!(result.err(), refusal);
            assert_eq!(decide(cluster, LEADER, 0).await.limits().next().unwrap().remaining, left);
        }
    });
}

/// The stored answer of a shadow policy has no limits, just like that of no policy.
#[test]
fn repetition_is_unmatched_only_if_no_policy_matches() {
    with_policies(&[Policy { enforcement: Enforcement::Shadow, ..without_lockout() }], async |cluster| {
        let misspelt = Request { domain: "optoins".into(), ..request(1) };
        for host in HOSTS {
            assert!(!with_id(cluster, host, &request(1), "same").await.is_unmatched());
            assert!(with_id(cluster, host, &misspelt, "same").await.is_unmatched());
        }
    });
}
