//! Reads the bindings of a cluster, and compares those of files with what else the cluster will have.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use quorate_api::bindings::{BindingList, BindingView};
use quorate_api::files::{misfits, new_misfits};
use quorate_api::http::{PolicyView, policy_ref};
use quorate_api::{BindingDocument, PolicyDocument, PolicyFiles};
use quorate_limits::Policy;
use quorate_limits::binding::{Binding, BindingRefusal};

use super::diff::Changes;
use crate::cli::admin_client::{Server, read};
use crate::cli::{Failure, object_name, texts};

/// The bindings of a node that is ready.
pub(in crate::cli) async fn in_force(server: &Server) -> Result<Vec<BindingView>, Failure> {
    server.find_ready().await?;
    match server.get("/v1/bindings").await? {
        (StatusCode::NOT_FOUND, _) => {
            Err(failure!("a QuotaBinding needs a node of version 0.4, and {server} is older"))
        }
        answer => read::<BindingList>(server, answer).map(|list| list.bindings),
    }
}

/// Warnings for bindings that do not fit the policies which the cluster will have: those of the files, and stored ones that
/// stay. `before` is `None` if its present policies could not be read.
pub(super) fn warnings(
    files: &PolicyFiles,
    (before, changes): (Option<&[PolicyView]>, &Changes<'_, PolicyDocument>),
    (stored, binding_changes): (&[BindingView], &Changes<'_, BindingDocument>),
) -> Vec<String> {
    let Some(before) = before.filter(|_| !files.bindings.is_empty() || !stored.is_empty()) else {
        return texts(&files.binding_misfits);
    };
    let before: Vec<_> = before.iter().filter_map(|view| Policy::try_from(&view.policy).ok()).collect();
    let written = files.policies.iter().map(|policy| policy_ref(&policy.name));
    let replaced: BTreeSet<_> = written.chain(changes.deleted().map(str::to_owned)).collect();
    let after = || files.policies.iter().chain(before.iter().filter(|it| !replaced.contains(&policy_ref(&it.name))));
    let staying = staying(&files.bindings, stored, binding_changes);
    let found = misfits(&files.bindings, after()).chain(new_misfits(&staying, &before, after()));
    found.map(|(binding, warning)| format!("binding {}: {warning}", policy_ref(&binding.name))).collect()
}

/// Why a cluster refuses the `wanted` bindings, if one that stays has a route of theirs.
pub(super) fn taken_route(
    wanted: &[Binding],
    before: &[BindingView],
    changes: &Changes<'_, BindingDocument>,
) -> Option<String> {
    let staying = staying(wanted, before, changes);
    let holders: BTreeMap<_, _> =
        staying.iter().flat_map(|holder| holder.route_names().map(|route| (route, &holder.name.name))).collect();
    let mut routes = wanted.iter().flat_map(|binding| binding.route_names().map(|route| (&binding.name.name, route)));
    routes.find_map(|(binding, route)| {
        let binding = binding.clone();
        let holder = (*holders.get(&route)?).clone();
        Some(BindingRefusal::RouteTaken { namespace: route.namespace, binding, route: route.name, holder }.to_string())
    })
}

/// The stored bindings that are neither replaced nor deleted.
fn staying(wanted: &[Binding], before: &[BindingView], changes: &Changes<'_, BindingDocument>) -> Vec<Binding> {
    let written = wanted.iter().map(|binding| policy_ref(&binding.name));
    let replaced: BTreeSet<_> = written.chain(changes.deleted().map(str::to_owned)).collect();
    let staying = before.iter().filter(|view| !replaced.contains(&object_name(&view.document.metadata)));
    staying.filter_map(|view| Binding::try_from(&view.document).ok()).collect()
}
