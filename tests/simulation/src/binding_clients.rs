//! A simulated client that writes and deletes bindings, and looks them up through any node. The ledger compares the states.
//!
//! Each round has its own name and route, so a write without a response that takes effect late disturbs no other round. What
//! such rounds leave behind stays in the state, until a set prunes it.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::binding::{
    Binding, BindingChange, BindingKey, BindingLookup, BindingOutcome, BindingRef, BindingRefusal, KeySource,
};
use quorate_limits::{OverrideChange, Owner, PolicyName, PolicyOutcome};
use quorate_node_platform::Platform as _;

use super::clients::{LARGE_DEADLINE, any_deadline, any_running, send};
use super::run::Run;
use super::{Sim, chance};

const OWNER: Owner = Owner::Operator;

fn name(name: String) -> PolicyName {
    PolicyName { namespace: "gateway".to_owned(), name }
}

fn binding(round: u64) -> Binding {
    Binding {
        name: name(format!("binding-{round}")),
        domain: "default".to_owned(),
        routes: vec![format!("route-{round}")],
        timeout: Duration::from_secs(3),
        keys: vec![BindingKey { key: "client_id".to_owned(), source: KeySource::Address }],
        costs: Vec::new(),
    }
}

/// It also writes while the cluster has older members, whose log must not get a binding.
pub async fn client(run: Arc<Run>) {
    for round in 0.. {
        Sim::sleep(chance::millis(100, 1500)).await;
        if !run.clients_should_run() {
            return;
        }
        use_binding(&run, round).await;
    }
}

/// Ends at the first write without a response.
async fn use_binding(run: &Run, round: u64) -> Option<()> {
    let binding = binding(round);
    let none = BindingChange::none(OWNER);
    if chance::happens(300) {
        apply_set(run, binding.clone()).await?;
    } else {
        let outcome = change(run, BindingChange { put: vec![binding.clone()], ..none.clone() }).await?;
        expect(run, "a new binding", &outcome, matches!(outcome, BindingOutcome::Applied { .. }));
    }
    let found = BindingLookup::Found(Arc::new(binding.clone()));
    look_up(run, &binding, |lookup| *lookup == found).await;
    let second = Binding { name: name(format!("second-{round}")), ..binding.clone() };
    let outcome = change(run, BindingChange { put: vec![second], ..none.clone() }).await?;
    let is_refused = matches!(outcome, BindingOutcome::Refused(BindingRefusal::RouteTaken { .. }));
    expect(run, "a second binding for a route", &outcome, is_refused);
    if chance::happens(600) {
        change(run, BindingChange { delete: vec![binding.name.clone()], ..none }).await?;
        // A node that lags behind still has it.
        look_up(run, &binding, |lookup| *lookup == BindingLookup::Deleted || *lookup == found).await;
    }
    Some(())
}

async fn change(run: &Run, change: BindingChange) -> Option<BindingOutcome> {
    let running = any_running(run)?;
    let what = format!("write {} bindings and delete {}", change.put.len(), change.delete.len());
    let call = running.node.limiter().change_bindings(change, LARGE_DEADLINE);
    send(run, &running, &what, LARGE_DEADLINE, call, |outcome| format!("{outcome:?}")).await?.ok()
}

/// Replaces all bindings with this one.
async fn apply_set(run: &Run, binding: Binding) -> Option<()> {
    let running = any_running(run)?;
    let limiter = running.node.limiter();
    let call = async {
        let bindings = limiter.plan_bindings(OWNER, vec![binding], true, LARGE_DEADLINE).await?;
        let overrides = OverrideChange { owner: OWNER, put: Vec::new(), delete: Vec::new() };
        limiter.change_set(Vec::new(), false, overrides, bindings, LARGE_DEADLINE).await
    };
    let described = |outcome: &_| format!("{outcome:?}");
    let outcome = send(run, &running, "replace the bindings", LARGE_DEADLINE, call, described).await?.ok()?;
    expect(run, "a set of bindings", &outcome, matches!(outcome, Ok(PolicyOutcome::Applied { .. })));
    Some(())
}

/// Asks every node at the same time, by name or by route.
async fn look_up(run: &Run, binding: &Binding, is_right: impl Fn(&BindingLookup) -> bool + Sync) {
    let (nodes, is_right) = (run.world().all_running(), &is_right);
    let lookups = nodes.iter().map(|running| async move {
        let route = binding.route_names().next().filter(|_| chance::happens(500));
        let wanted = route.map_or_else(|| BindingRef::Name(binding.name.clone()), BindingRef::Route);
        let (what, deadline) = (format!("the lookup of {wanted:?}"), any_deadline());
        let call = running.node.limiter().binding(&wanted, deadline);
        if let Some(Ok(lookup)) = send(run, running, &what, deadline, call, |lookup| format!("{lookup:?}")).await {
            expect(run, &what, &lookup, is_right(&lookup));
        }
    });
    futures::future::join_all(lookups).await;
}

fn expect(run: &Run, what: &str, answer: &impl std::fmt::Debug, is_right: bool) {
    run.verify(|_, _| if is_right { Ok(()) } else { Err(format!("{what} was answered with {answer:?}")) });
}
