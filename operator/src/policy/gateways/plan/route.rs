//! Plans the extension policy of one route, and its outcome under each of the route's parents.

use quorate_api::http::policy_ref;
use quorate_crds::{ConditionType, Reason, StatusWarning};
use quorate_limits::PolicyName;

use super::bound_route::BoundRoute;
use super::{GatewayPlanner, PlannedBinding, is_excluded, is_of};
use crate::policy::cache::binding_summary::BindingSummary;
use crate::policy::cache::delivery::Delivery;
use crate::policy::cache::foreign::extension_policy::ExtensionPolicy;
use crate::policy::cache::foreign::kinds::{HttpRoute, Reference, RouteParent};
use crate::policy::cache::foreign::object::{ForeignKind as _, ObjectSummary};
use crate::policy::gateways::notices::Notice;
use crate::policy::gateways::precedence::Precedence;
use crate::policy::gateways::render;
use crate::policy::gateways::status::Outcome;
use crate::policy::gateways::traffic::Traffic;

impl<'a> GatewayPlanner<'a> {
    /// Returns an outcome for each parent, or for the route itself if it has none.
    pub(super) fn plan_route(
        &mut self,
        binding: PlannedBinding<'_>,
        name: &PolicyName,
        warnings: &mut Vec<StatusWarning>,
    ) -> Vec<(Reference, Outcome)> {
        let PlannedBinding { summary, delivery } = binding;
        let older_binding = self.owners.conflict(summary, &name.name);
        let own = render::extension_policy_name(name);
        let existing = self.inputs.objects.extension_policies.index.get(&own);
        // A binding that can be enforced also keeps its predecessor's policy, until the nodes know of the change.
        let is_successor = summary.content.is_ok() && self.admitting_cluster(summary).is_some();
        let is_kept = existing.is_some_and(|it| (is_successor || is_of(summary, it)) && self.may_keep(summary, it));
        if older_binding.is_none() && !is_excluded(delivery) && is_kept {
            self.plan.needed.insert((ExtensionPolicy::NAME, own));
        }
        let conflict = older_binding.or_else(|| match delivery {
            Some(Delivery::Stored { conflicts, .. }) => conflicts.get(&name.name).cloned(),
            _ => None,
        });
        let conflict = conflict.map(|why| Outcome::new(Reason::Conflicted, why));
        let rejected = delivery.filter(|it| matches!(it, Delivery::Rejected { .. }));
        let rejected = rejected.map(|delivery| Outcome::of_delivery(summary, delivery));
        let route = match self.attached_route(name) {
            Ok(route) => route,
            Err(outcome) => {
                return vec![(Reference::to(HttpRoute::NAME, name), rejected.or(conflict).unwrap_or(outcome))];
            }
        };
        let policies = Precedence::of(route, self.inputs.objects, &self.extensions);
        let mut outcomes = match &conflict {
            Some(conflict) => vec![conflict.clone(); route.content.parents.len()],
            None => self.plan_owned_route(binding, &policies, warnings),
        };
        let mut problem = None;
        for (parent, outcome) in route.content.parents.iter().zip(&mut outcomes) {
            let traffic = self.traffic(binding, &policies, parent);
            *outcome = self.with_traffic(rejected.as_ref().unwrap_or(outcome), traffic, route, parent);
            // A cluster without a ready pod may recover by itself, but its routes suffer meanwhile.
            let is_disturbed = traffic >= Some(Traffic::NotLimited) && policies.is_sent_to_a_cluster();
            if problem.is_none() && (outcome.is_problem() || is_disturbed) {
                problem = Some(outcome.message.clone());
            }
        }
        if conflict.is_none() && delivery.is_some() {
            self.notify_route(summary, route, problem, &outcomes);
        }
        route.content.parents.iter().map(|parent| parent.reference.clone()).zip(outcomes).collect()
    }

    /// Returns an outcome for each parent, or none if the delivery is unknown.
    fn plan_owned_route(
        &mut self,
        binding: PlannedBinding<'_>,
        policies: &Precedence<'a>,
        warnings: &mut Vec<StatusWarning>,
    ) -> Vec<Outcome> {
        let PlannedBinding { summary, delivery } = binding;
        let name = &policies.route.name;
        let parents = &policies.route.content.parents;
        let (Ok(binding), Some(cluster)) = (&summary.content, self.admitting_cluster(summary)) else {
            self.follow_without_cluster(summary, policies);
            return delivery.map_or_default(|it| vec![Outcome::of_delivery(summary, it); parents.len()]);
        };
        let bound = BoundRoute::new(summary, binding, delivery, cluster, policies);
        warnings.extend(self.unverified(&bound));
        let planned = (!self.envoy_parents(policies.route).is_empty()).then(|| self.plan_carrier(&bound, warnings));
        let outcome = |parent: &RouteParent| match (self.obstacle(name, parent), &planned) {
            (Some(outcome), _) => outcome,
            (None, Some(Err(outcome))) => outcome.clone(),
            (None, _) => self.outcome(&bound, &parent.reference),
        };
        parents.iter().map(outcome).collect()
    }

    /// After a cluster is deleted, `failOpen` is the way to let its routes' requests pass.
    fn follow_without_cluster(&mut self, summary: &BindingSummary, policies: &Precedence<'a>) {
        let (Ok(binding), Some(key)) = (&summary.content, &summary.cluster) else { return };
        if !self.inputs.clusters.contains_key(key) && policies.own.is_some_and(|it| it.content.entry_for(key).is_some())
        {
            let processor = render::processor(key, binding.timeout, summary.fail_open);
            // The binding reports the missing cluster, not this write.
            let _ = self.ensure_own(summary, policies, (key, processor), |_| false);
        }
    }

    /// The outcome as the binding reports it: enforced only if the route works, and otherwise with what its requests get.
    fn with_traffic(
        &self,
        outcome: &Outcome,
        traffic: Option<Traffic>,
        route: &ObjectSummary<HttpRoute>,
        parent: &RouteParent,
    ) -> Outcome {
        let name = &route.name.name;
        let Some(traffic) = traffic else { return outcome.clone() };
        if outcome.reason != Reason::OnEveryMember {
            return traffic.describe(name, outcome);
        }
        self.breakage(route, parent).map_or_else(
            || outcome.clone(),
            |why| Traffic::MayFail.describe(name, &Outcome::new(Reason::RouteBroken, why)),
        )
    }

    fn notify_route(
        &mut self,
        summary: &BindingSummary,
        route: &ObjectSummary<HttpRoute>,
        problem: Option<String>,
        outcomes: &[Outcome],
    ) {
        let binding = policy_ref(&summary.name);
        if let Some(problem) = problem {
            let note = format!("QuotaBinding {binding} is not enforced: {problem}");
            self.plan.notices.insert(Notice::warning(route, "QuotaNotEnforced", note));
        } else if outcomes.iter().all(|outcome| outcome.reason == Reason::OnEveryMember)
            // So a restarted operator publishes nothing.
            && summary.reported(ConditionType::Enforced).is_none_or(|it| it.status != "True")
        {
            let note = format!("QuotaBinding {binding} limits the requests on this route");
            self.plan.notices.insert(Notice::normal(route, "QuotaEnforced", note));
        }
    }
}
