//! Which binding has a route: the oldest that targets it, whatever its cluster and its state. So a slip in a binding does
//! not hand its routes to another. Pure.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;

use crate::policy::cache::binding_summary::BindingSummary;

pub struct RouteOwners(HashMap<PolicyName, Arc<BindingSummary>>);

impl RouteOwners {
    /// Of two bindings with the same age, the first by name wins, as Gateway API specifies.
    pub fn of<'a>(bindings: impl IntoIterator<Item = &'a Arc<BindingSummary>>) -> Self {
        let mut owners: HashMap<_, Arc<BindingSummary>> = HashMap::new();
        for binding in bindings {
            for route in &binding.routes {
                let owner = owners.entry(binding.route(route)).or_insert_with(|| Arc::clone(binding));
                if (binding.created, &binding.name) < (owner.created, &owner.name) {
                    *owner = Arc::clone(binding);
                }
            }
        }
        Self(owners)
    }

    /// Whether any binding targets the route.
    pub fn has(&self, route: &PolicyName) -> bool {
        self.0.contains_key(route)
    }

    pub fn get(&self, route: &PolicyName) -> Option<&BindingSummary> {
        self.0.get(route).map(Arc::as_ref)
    }

    /// Why the binding does not have this route; `None` if it has.
    pub fn conflict(&self, binding: &BindingSummary, route: &str) -> Option<String> {
        let owner = self.0.get(&binding.route(route)).filter(|owner| owner.name != binding.name)?;
        Some(format!(
            "HTTPRoute {route} belongs to the older QuotaBinding {}; remove the route from one of the two",
            policy_ref(&owner.name)
        ))
    }
}
