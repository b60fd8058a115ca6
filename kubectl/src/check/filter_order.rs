//! Whether a binding is charged for requests that Envoy Gateway then refuses. By default its authorization and its rate
//! limits run after external processing, and only the `filterOrder` of an `EnvoyProxy` changes that. Pure.
//!
//! The rules are those of Envoy Gateway 1.9. If an object that decides the order was not read, there is no finding.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt as _};
use serde_json::Value;

use super::finding::{Finding, name};
use crate::kubectl::printable;

const GATEWAY_API: &str = "gateway.networking.k8s.io";
const ENVOY_GATEWAY_API: &str = "gateway.envoyproxy.io";
const DEFAULT_CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";
const GUIDE: &str = "docs/guides/routes.md#charge-only-requests-that-envoy-admits";
/// How many routes, and how many policies, a finding names.
const NAMED_MAX: usize = 5;

/// Begins the name of each filter.
const PREFIX: &str = "envoy.filters.http.";
const EXT_PROC: &str = "ext_proc";
/// The filters that refuse requests after external processing.
const REFUSING: [&str; 3] = ["rbac", "local_ratelimit", "ratelimit"];
/// Filters in their default order, each with the field of a policy that adds it; `None` if every bound route has it.
const FILTERS: [(&str, Option<&str>); 13] = [
    ("fault", Some("/spec/faultInjection")),
    ("cors", Some("/spec/cors")),
    ("ext_authz", Some("/spec/extAuth")),
    ("api_key_auth", Some("/spec/apiKeyAuth")),
    ("basic_auth", Some("/spec/basicAuth")),
    ("oauth2", Some("/spec/oidc")),
    ("jwt_authn", Some("/spec/jwt")),
    ("buffer", Some("/spec/requestBuffer")),
    (EXT_PROC, None),
    ("rbac", Some("/spec/authorization")),
    ("local_ratelimit", Some("/spec/rateLimit/local")),
    ("ratelimit", Some("/spec/rateLimit/global")),
    ("router", None),
];

/// The objects of Gateway API and Envoy Gateway that could be read.
#[derive(Default)]
struct GatewayObjects {
    /// Both `SecurityPolicies` and `BackendTrafficPolicies`.
    policies: Vec<Value>,
    routes: Vec<Value>,
    listener_sets: Vec<Value>,
    gateways: Vec<Value>,
    classes: Vec<Value>,
    proxies: Vec<Value>,
}

/// How a route is attached to one Gateway.
struct Attachment<'a> {
    route: &'a Value,
    listener_set: Option<&'a Value>,
    gateway: &'a Value,
    /// The listener that the route names: of the set if there is one, otherwise of the Gateway.
    listener: Option<&'a str>,
}

/// Where the order of a Gateway's filters is set.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Proxy(String),
    GatewayWithoutProxy(String),
}

/// What one wrong order affects.
#[derive(Default)]
struct Affected {
    routes: BTreeSet<String>,
    policies: BTreeSet<String>,
}

/// One advice for each place with a wrong order. `list` returns the objects of a kind that can be read, and is called
/// only for kinds that can matter.
pub fn findings(bindings: &[Value], list: impl FnMut(&str) -> Vec<Value>) -> Vec<Finding> {
    let bound: BTreeSet<_> = bindings.iter().flat_map(route_names).collect();
    if bound.is_empty() {
        return Vec::new();
    }
    let objects = GatewayObjects::read(list);
    let mut by_place: BTreeMap<Place, Affected> = BTreeMap::new();
    let routes = objects.routes.iter().filter(|route| bound.contains(&name(route)));
    for attachment in routes.flat_map(|route| objects.attachments(route)) {
        let Some((place, entries)) = objects.filter_order(attachment.gateway) else { continue };
        let policies = attachment.policies(&objects.policies);
        let order = order(&policies, entries);
        let late: Vec<_> = order.into_iter().skip_while(|filter| *filter != EXT_PROC).collect();
        let refuses_late = |policy: &&Value| refusing(policy).any(|filter| late.contains(&filter));
        let names: Vec<_> = policies.into_iter().filter(refuses_late).map(kind_and_name).collect();
        if !names.is_empty() {
            let affected = by_place.entry(place).or_default();
            affected.routes.insert(kind_and_name(attachment.route));
            affected.policies.extend(names);
        }
    }
    by_place.iter().map(|(place, affected)| advice(place, affected)).collect()
}

impl GatewayObjects {
    fn read(mut list: impl FnMut(&str) -> Vec<Value>) -> Self {
        // With the group, because Istio has Gateways too.
        let mut list = |plural: &str, group: &str| list(&format!("{plural}.{group}"));
        let policies = ["securitypolicies", "backendtrafficpolicies"].map(|kind| list(kind, ENVOY_GATEWAY_API));
        let policies: Vec<_> = policies.into_iter().flatten().filter(|policy| !is_rejected(policy)).collect();
        if policies.iter().flat_map(refusing).next().is_none() {
            return Self::default();
        }
        Self {
            policies,
            routes: list("httproutes", GATEWAY_API),
            listener_sets: list("listenersets", GATEWAY_API),
            gateways: list("gateways", GATEWAY_API),
            classes: list("gatewayclasses", GATEWAY_API),
            proxies: list("envoyproxies", ENVOY_GATEWAY_API),
        }
    }

    fn attachments<'a>(&'a self, route: &'a Value) -> impl Iterator<Item = Attachment<'a>> {
        items(&route["spec"]["parentRefs"]).iter().filter_map(move |parent| {
            let (listener_set, gateway) = match parent["kind"].as_str().unwrap_or("Gateway") {
                "Gateway" => (None, find(&self.gateways, parent, route)?),
                "ListenerSet" => {
                    let set = find(&self.listener_sets, parent, route)?;
                    (Some(set), find(&self.gateways, &set["spec"]["parentRef"], set)?)
                }
                _ => return None,
            };
            Some(Attachment { route, listener_set, gateway, listener: parent["sectionName"].as_str() })
        })
    }

    /// The effective `filterOrder`. `None` if the Gateway is another controller's, or if an object was not read.
    fn filter_order(&self, gateway: &Value) -> Option<(Place, &[Value])> {
        let class = self.classes.iter().find(|it| it["metadata"]["name"] == gateway["spec"]["gatewayClassName"])?;
        // An installation can choose another name, which it then writes into the status of its policies.
        let controller = &class["spec"]["controllerName"];
        let mut ancestors = self.policies.iter().flat_map(ancestors);
        if controller != DEFAULT_CONTROLLER && !ancestors.any(|it| it["controllerName"] == *controller) {
            return None;
        }
        let is_proxy = |reference: &Value| reference["kind"] == "EnvoyProxy";
        let reference = &class["spec"]["parametersRef"];
        let of_class = if is_proxy(reference) { Some(find(&self.proxies, reference, class)?) } else { None };
        let reference = &gateway["spec"]["infrastructure"]["parametersRef"];
        let has_own = is_proxy(reference) && of_class.is_none_or(|proxy| proxy["spec"]["mergeGateways"] != true);
        let own = if has_own { Some(find(&self.proxies, reference, gateway)?) } else { None };
        // Merging does not combine two lists: the Gateway's replaces that of the class.
        let inherits = |own: &Value| merges(own) && entries(own).is_empty();
        let inherited = of_class.filter(|proxy| own.is_some_and(inherits) && !entries(proxy).is_empty());
        Some(match inherited.or(own).or(of_class) {
            Some(proxy) => (Place::Proxy(name(proxy)), entries(proxy)),
            None => (Place::GatewayWithoutProxy(name(gateway)), &[]),
        })
    }
}

impl Attachment<'_> {
    /// The policies that apply to some requests. One for the whole route hides those of its kind above it, unless it merges.
    fn policies<'a>(&self, all: &'a [Value]) -> Vec<&'a Value> {
        let replacing = all.iter().filter(|it| !merges(it) && self.targets(it, self.route, |_| false));
        let hidden_kinds: Vec<_> = replacing.map(|policy| &policy["kind"]).collect();
        let is_own_listener = |section: &str| self.listener.is_none_or(|listener| listener == section);
        let is_above = |policy: &Value| match self.listener_set {
            Some(set) => self.targets(policy, set, is_own_listener) || self.targets(policy, self.gateway, |_| false),
            None => self.targets(policy, self.gateway, is_own_listener),
        };
        let applies = |policy: &&Value| {
            self.targets(policy, self.route, |_| true) || (is_above(policy) && !hidden_kinds.contains(&&policy["kind"]))
        };
        all.iter().filter(applies).collect()
    }

    /// Whether a policy targets the whole object, or one of the sections that count.
    fn targets(&self, policy: &Value, object: &Value, counts: impl Fn(&str) -> bool) -> bool {
        let spec = &policy["spec"];
        let is_local = namespace(policy) == namespace(object);
        let is_named = items(&spec["targetRefs"]).iter().chain([&spec["targetRef"]]).any(|target| {
            target["kind"] == object["kind"]
                && target["name"] == object["metadata"]["name"]
                && target["sectionName"].as_str().is_none_or(&counts)
        });
        let is_selected = items(&spec["targetSelectors"]).iter().any(|selector| {
            // Other namespaces depend on their labels and on ReferenceGrants. The status shows the result.
            let is_in_reach = match selector["namespaces"]["from"].as_str().unwrap_or("Same") {
                "Same" => is_local,
                "All" if is_local => true,
                _ => self.is_ancestor_of(policy),
            };
            selector["kind"] == object["kind"] && is_in_reach && has_labels(object, selector)
        });
        (is_local && is_named) || is_selected
    }

    fn is_ancestor_of(&self, policy: &Value) -> bool {
        let mut parents = self.listener_set.into_iter().chain([self.gateway]);
        parents.any(|parent| ancestors(policy).iter().any(|it| refers_to(&it["ancestorRef"], policy, parent)))
    }
}

/// The filters of a route with these policies. As in Envoy Gateway, the entries of `filterOrder` apply one after the
/// other, and one that names an absent filter does nothing.
fn order(policies: &[&Value], entries: &[Value]) -> Vec<&'static str> {
    let is_present = |filter: &&str| *filter == EXT_PROC || policies.iter().any(|it| filters(it).any(|f| f == *filter));
    let mut order: Vec<_> = FILTERS.iter().map(|(filter, _)| *filter).filter(is_present).collect();
    for entry in entries {
        let [moved, before, after] = ["name", "before", "after"].map(|field| {
            let filter = entry[field].as_str()?.strip_prefix(PREFIX)?;
            order.iter().position(|it| *it == filter)
        });
        if let Some((from, to)) = moved.zip(before.or(after.map(|at| at + 1))) {
            let filter = order.remove(from);
            order.insert(to - usize::from(from < to), filter);
        }
    }
    order
}

/// The filters that a bound route with this policy has.
fn filters(policy: &Value) -> impl Iterator<Item = &'static str> {
    // The deprecated `type` selects one of the two limits.
    let unused = match policy["spec"]["rateLimit"]["type"].as_str() {
        Some("Global") => "local_ratelimit",
        Some("Local") => "ratelimit",
        _ => "",
    };
    FILTERS.into_iter().filter_map(move |(filter, field)| {
        (filter != unused && field.is_none_or(|field| policy.pointer(field).is_some())).then_some(filter)
    })
}

fn refusing(policy: &Value) -> impl Iterator<Item = &'static str> {
    filters(policy).filter(|filter| REFUSING.contains(filter))
}

/// Whether Envoy Gateway applies it nowhere. With several targets, `Conflicted` may concern only one of them.
fn is_rejected(policy: &Value) -> bool {
    let is_refusal = |it: &Value| it["type"] == "Accepted" && it["status"] == "False";
    let has_one_target =
        items(&policy["spec"]["targetRefs"]).len() <= 1 && items(&policy["spec"]["targetSelectors"]).is_empty();
    let ancestors = ancestors(policy);
    has_one_target
        && !ancestors.is_empty()
        && ancestors.iter().all(|it| items(&it["conditions"]).iter().any(is_refusal))
}

fn advice(place: &Place, affected: &Affected) -> Finding {
    let what = format!(
        "requests to {} are charged even if Envoy then refuses them because of {}",
        some_of(&affected.routes),
        some_of(&affected.policies)
    );
    let action = match place {
        Place::Proxy(proxy) => {
            format!(
                "end spec.filterOrder of EnvoyProxy {proxy} with these entries, and remove others for these filters"
            )
        }
        Place::GatewayWithoutProxy(gateway) => format!(
            "create an EnvoyProxy with this spec.filterOrder, and name it in spec.infrastructure.parametersRef of \
             Gateway {gateway}"
        ),
    };
    // Always all of them, because each change drains the listeners. Authorization by location needs geoip before it.
    let entry = |filter| format!("- {{name: {PREFIX}{filter}, before: {PREFIX}{EXT_PROC}}}");
    let entries: Vec<_> = ["geoip"].into_iter().chain(REFUSING).map(entry).collect();
    Finding::advice(printable(&what), printable(&format!("{action}:\n{}\nsee {GUIDE}", entries.join("\n"))))
}

fn some_of(names: &BTreeSet<String>) -> String {
    let first = names.iter().take(NAMED_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(NAMED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

fn route_names(binding: &Value) -> impl Iterator<Item = String> {
    let names = items(&binding["spec"]["targetRefs"]).iter().filter_map(|target| target["name"].as_str());
    names.map(|route| format!("{}/{route}", namespace(binding)))
}

fn find<'a>(objects: &'a [Value], reference: &Value, owner: &Value) -> Option<&'a Value> {
    objects.iter().find(|object| refers_to(reference, owner, object))
}

/// A reference without a namespace means that of its owner.
fn refers_to(reference: &Value, owner: &Value, object: &Value) -> bool {
    reference["name"] == object["metadata"]["name"]
        && reference["namespace"].as_str().unwrap_or(namespace(owner)) == namespace(object)
}

fn has_labels(object: &Value, selector: &Value) -> bool {
    let labels = serde_json::from_value(object["metadata"]["labels"].clone()).unwrap_or_default();
    let selector = serde_json::from_value::<LabelSelector>(selector.clone()).ok();
    selector.and_then(|it| Selector::try_from(it).ok()).is_some_and(|it| it.matches(&labels))
}

fn merges(object: &Value) -> bool {
    object["spec"]["mergeType"].as_str().is_some_and(|type_| type_ != "Replace")
}

fn entries(proxy: &Value) -> &[Value] {
    items(&proxy["spec"]["filterOrder"])
}

fn ancestors(policy: &Value) -> &[Value] {
    items(&policy["status"]["ancestors"])
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn namespace(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}

fn kind_and_name(object: &Value) -> String {
    format!("{} {}", object["kind"].as_str().unwrap_or_default(), name(object))
}

#[cfg(test)]
mod tests;
