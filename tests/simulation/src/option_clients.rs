//! Simulated clients that use every option of policies and requests. The reference model checks their commands in the log.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{
    Date, LockCommand, Nonce, OverrideChange, Owner, PolicyChange, Request, ReservationCommand, SentNonce,
};
use quorate_model::Generator;
use quorate_node_platform::Platform as _;
use quorate_node_replica::admission::{AttemptOptions, AttemptVerdict, PolicySelector, Reservation, Unavailable};
use quorate_node_replica::consensus::FEATURE_LEVEL;

use super::clients::{LARGE_DEADLINE, any_running, send};
use super::oracles::model::DOMAIN;
use super::run::Run;
use super::world::RunningNode;
use super::{Sim, chance};

/// Sends a few requests that refer to each other, each through any node.
pub async fn use_options(run: &Run) {
    let mut generator = Generator::new(Sim::random(), DOMAIN, FEATURE_LEVEL);
    generator.vary_keys();
    if generator.happens(40) {
        generator.favour_lockouts();
    }
    // The model knows only the present feature level.
    for _ in 0..if run.is_upgraded() { 4 } else { 0 } {
        let Some(running) = any_running(run) else { return };
        let (limiter, rules) = (running.node.limiter(), running.node.rules());
        let has_policies = rules.policies().any(|(.., policy)| policy.domain == DOMAIN);
        match if has_policies { generator.below(23) } else { 0 } {
            0 | 1 => {
                let name = generator.policy_name();
                let change = match rules.find(&name) {
                    Some(_) if generator.happens(10) => PolicyChange::Delete(Owner::Api, vec![name]),
                    Some((.., policy)) => PolicyChange::Put(Owner::Api, vec![generator.changed(policy)]),
                    None => PolicyChange::Put(Owner::Api, vec![generator.policy(name)]),
                };
                call(run, &running, "change", limiter.change_policies(change, LARGE_DEADLINE)).await;
            }
            2 if generator.happens(50) => {
                let name = generator.policy_name();
                let selector = PolicySelector { name: Some(&name), needs_lockout: generator.happens(30) };
                call(
                    run,
                    &running,
                    "reset a policy",
                    limiter.reset_policy(&generator.request(0), selector, LARGE_DEADLINE),
                )
                .await;
            }
            2 => drop(call(run, &running, "reset", limiter.reset(&generator.request(0), LARGE_DEADLINE)).await),
            3..9 => {
                // Repeated, so that nodes take leases.
                let request = generator.check();
                for _ in 0..generator.one_of(&[1, 1, 6]) {
                    call(run, &running, "check", limiter.decide(&request, LARGE_DEADLINE)).await;
                }
            }
            9 => report(run, &mut generator).await,
            10 | 11 => {
                let hits = generator.hits().cast_signed();
                let request = generator.request(hits);
                let check = limiter.check_and_wait(
                    &request,
                    AttemptOptions::default(),
                    chance::millis(1, 1000),
                    LARGE_DEADLINE,
                );
                call(run, &running, "check and wait", check).await;
            }
            20.. => {
                let policy = rules.find(&generator.policy_name()).filter(|_| generator.happens(80));
                let put = policy.map(|(.., policy)| generator.quota_override(policy, Date(run.world().date())));
                let delete = put.is_none().then(|| generator.override_name()).into_iter().collect();
                let change = OverrideChange { owner: Owner::Direct, put: put.into_iter().collect(), delete };
                call(run, &running, "change overrides", limiter.change_overrides(change, LARGE_DEADLINE)).await;
            }
            _ => attempt(run, &mut generator).await,
        }
    }
}

async fn call<T: Send>(
    run: &Run,
    running: &RunningNode,
    what: &str,
    call: impl Future<Output = Result<T, Unavailable>> + Send,
) -> Option<T> {
    send(run, running, &format!("{what} with options"), 2 * LARGE_DEADLINE, call, |_| "answered".to_owned()).await?.ok()
}

/// Half of the requests have a nonce. It is that of any node, which may be far behind, or else the request for one.
fn any_nonce(run: &Run, generator: &mut Generator) -> Option<Nonce> {
    let known = any_running(run)?.node.limiter().nonce();
    generator.one_of(&[None, None, None, known, known, Some(Nonce::MISSING)])
}

/// Sends a report twice, each time through any node. Its id is often that of another one.
async fn report(run: &Run, generator: &mut Generator) {
    let (request, id) = (generator.report(), generator.below(8).to_string());
    let nonce = any_nonce(run, generator);
    for _ in 0..2 {
        let Some(running) = any_running(run) else { return };
        let key = running.node.rules().request_key("meter", DOMAIN, &id, format!("{request:?}").as_bytes());
        call(run, &running, "report", running.node.limiter().report(&request, Some(key), nonce, LARGE_DEADLINE)).await;
    }
}

async fn attempt(run: &Run, generator: &mut Generator) {
    // Short times, so that a run sees their ends. The owner has one reservation, so that the model knows what is renewed.
    let (id, ttl) = (format!("{:x}", Sim::random()), Duration::from_nanos(generator.ttl() / 20));
    let owner: Option<Arc<str>> = generator.happens(40).then(|| id.as_str().into());
    let (slots, wait) = (generator.one_of(&[1, 1, 2]), Duration::from_nanos(generator.wait() / 20));
    let reservation = generator.happens(80).then(|| Reservation { ttl, slots, wait, owner: owner.clone() });
    let hits = if reservation.is_some() { generator.hits().cast_signed() } else { generator.signed_hits() };
    let (request, is_partial, has_key): (Request, _, _) =
        (generator.request(hits), generator.happens(25), generator.happens(50));
    let nonce = any_nonce(run, generator);
    let mut reserved = None;
    for copy in 0..=u8::from(has_key) {
        let Some(running) = any_running(run) else { return };
        let key = has_key.then(|| running.node.rules().request_key("client", DOMAIN, &id, b""));
        let options = AttemptOptions {
            is_partial,
            key,
            nonce: nonce.map(|nonce| SentNonce { nonce, is_retry: copy > 0 }),
            reservation: reservation.clone(),
            is_patient: false,
        };
        let answer =
            call(run, &running, "attempt", running.node.limiter().attempt(&request, options, LARGE_DEADLINE)).await;
        if let Some(Ok(AttemptVerdict { reservation: Some((id, _)), .. })) = answer {
            reserved = Some(id);
        }
    }
    while let Some((reservation, running)) = reserved.filter(|_| generator.happens(70)).zip(any_running(run)) {
        Sim::sleep(chance::millis(0, 100)).await;
        let (limiter, ttl_ns) = (running.node.limiter(), generator.ttl() / 20);
        let command = match (generator.below(8), owner.clone()) {
            (0 | 1, Some(owner)) => {
                let command = LockCommand::RenewOwner { domain: DOMAIN.into(), owner, ttl_ns };
                call(run, &running, "renew an owner", limiter.change_lock(command)).await;
                continue;
            }
            (2, _) => ReservationCommand::Renew { reservation, ttl_ns },
            (3, _) => ReservationCommand::Release(reservation),
            (4, _) => ReservationCommand::Settle { reservation, hits: 0 },
            _ => ReservationCommand::Settle { reservation, hits: generator.hits() },
        };
        call(run, &running, "change a reservation", limiter.change_reservation(command, LARGE_DEADLINE)).await;
    }
}
