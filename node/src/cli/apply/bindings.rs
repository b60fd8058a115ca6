//! Reads the bindings of a cluster, and compares those of files with what else the cluster will have.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use quorate_api::bindings::{BindingList, BindingView};
use quorate_api::files::misfits;
use quorate_api::http::{PolicyView, policy_ref};
use quorate_api::{BindingDocument, PolicyDocument, PolicyFiles};
use quorate_limits::Policy;
use quorate_limits::binding::{Binding, BindingRefusal};

use super::diff::Changes;
use crate::cli::admin_client::{Server, read};
use crate::cli::{Failure, object_name, texts};

/// The bindings of a node that is ready.
pub(super) async fn in_force(server: &Server) -> Result<Vec<BindingView>, Failure> {
    server.find_ready().await.map_err(Failure::Failed)?;
    match server.get("/v1/bindings").await.map_err(Failure::Failed)? {
        (StatusCode::NOT_FOUND, _) => {
            Err(Failure::Failed(format!("a QuotaBinding needs a node of version 0.4, and {server} is older")))
        }
        answer => read::<BindingList>(server, answer).map(|list| list.bindings),
    }
}

/// Warnings for bindings that do not fit the policies which the cluster will have. `before` is `None` if its present ones
/// could not be read.
pub(super) fn warnings(
    files: &PolicyFiles,
    before: Option<&[PolicyView]>,
    changes: &Changes<'_, PolicyDocument>,
) -> Vec<String> {
    let Some(before) = before.filter(|_| !files.bindings.is_empty()) else { return texts(&files.binding_misfits) };
    let written = files.policies.iter().map(|policy| policy_ref(&policy.name));
    let replaced: BTreeSet<_> = written.chain(changes.deleted().map(str::to_owned)).collect();
    let staying = before.iter().filter(|view| !replaced.contains(&object_name(&view.policy.metadata)));
    let staying: Vec<_> = staying.filter_map(|view| Policy::try_from(&view.policy).ok()).collect();
    let found = misfits(&files.bindings, files.policies.iter().chain(&staying));
    found.map(|(binding, warning)| format!("binding {}: {warning}", policy_ref(&binding.name))).collect()
}

/// Why a cluster refuses the `wanted` bindings, if one that stays has a route of theirs.
pub(super) fn taken_route(
    wanted: &[Binding],
    before: &[BindingView],
    changes: &Changes<'_, BindingDocument>,
) -> Option<String> {
    let written = wanted.iter().map(|binding| policy_ref(&binding.name));
    let replaced: BTreeSet<_> = written.chain(changes.deleted().map(str::to_owned)).collect();
    let staying = before.iter().filter(|view| !replaced.contains(&object_name(&view.document.metadata)));
    let staying: Vec<_> = staying.filter_map(|view| Binding::try_from(&view.document).ok()).collect();
    let holders: BTreeMap<_, _> =
        staying.iter().flat_map(|holder| holder.route_names().map(|route| (route, &holder.name.name))).collect();
    let mut routes = wanted.iter().flat_map(|binding| binding.route_names().map(|route| (&binding.name.name, route)));
    routes.find_map(|(binding, route)| {
        let (binding, holder) = (binding.clone(), (*holders.get(&route)?).clone());
        Some(BindingRefusal::RouteTaken { namespace: route.namespace, binding, route: route.name, holder }.to_string())
    })
}
