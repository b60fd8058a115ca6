//! Converts a `QuotaBinding`. Whether policies match it is not checked here, because either may change later.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration as StdDuration;

use quorate_limits::binding::{Binding, BindingCost, BindingKey, CostSource, KeySource};
use quorate_limits::{Costs, Limit};

use super::checks::{Errors, TEXT_BYTES_MAX, check_dns_subdomain, check_unit, metadata, object_name};
use super::limits::hits_spec;
use crate::duration::Duration;
use crate::error::{InvalidPolicy, quoted};
use crate::spec::{
    BindingDocument, CostFrom, CostSpec, DOMAIN_BYTES_MAX, ENTRIES_MAX, KeyFrom, KeySpec, NO_NAMESPACE, NO_SECTION,
    QuotaBindingSpec, ROUTE_GROUP, ROUTE_KIND, TIMEOUT_BOUNDS, TargetRef,
};

const TIMEOUTS: RangeInclusive<StdDuration> = StdDuration::from_millis(10)..=StdDuration::from_secs(10);

impl TryFrom<&BindingDocument> for Binding {
    type Error = InvalidPolicy;

    fn try_from(resource: &BindingDocument) -> Result<Self, InvalidPolicy> {
        let mut errors = Errors::default();
        let spec = &resource.spec;
        let name = object_name(&resource.metadata, "binding", &mut errors);
        let routes = routes(&spec.target_refs, &mut errors);
        errors.check_text("spec.domain", &spec.domain, 1, DOMAIN_BYTES_MAX);
        let timeout = StdDuration::from_nanos(spec.timeout.as_nanos());
        if !TIMEOUTS.contains(&timeout) {
            errors.add("spec.timeout", format!("{} is out of bounds; {TIMEOUT_BOUNDS}", spec.timeout));
        }
        let keys = keys(&spec.keys, &mut errors);
        let costs = costs(&spec.costs, &mut errors);
        errors.finish()?;
        Ok(Self { name, domain: spec.domain.clone(), routes, timeout, keys, costs })
    }
}

fn routes(targets: &[TargetRef], errors: &mut Errors) -> Vec<String> {
    errors.check_count("spec.targetRefs", targets.len(), 0, Binding::ROUTES_MAX);
    let mut seen = BTreeSet::new();
    for (i, target) in targets.iter().enumerate() {
        let path = |field: &str| format!("spec.targetRefs[{i}].{field}");
        for (field, given, wanted) in [("group", &target.group, ROUTE_GROUP), ("kind", &target.kind, ROUTE_KIND)] {
            if given != wanted {
                let message =
                    format!("{} is not supported: a binding targets HTTPRoutes; write {wanted}", quoted(given));
                errors.add(&path(field), message);
            }
        }
        let name = quoted(&target.name);
        if target.name.contains('/') {
            let remedy = "give only the name, and use the route's namespace for the binding";
            errors.add(&path("name"), format!("{name} has a namespace; {remedy}"));
        } else if seen.insert(&target.name) {
            check_dns_subdomain(&path("name"), &target.name, errors);
        } else {
            errors.add(&path("name"), format!("{name} is a duplicate; name each route once"));
        }
        if target.namespace.is_some() {
            errors.add(&path("namespace"), NO_NAMESPACE);
        }
        if target.section_name.is_some() {
            errors.add(&path("sectionName"), NO_SECTION);
        }
    }
    targets.iter().map(|target| target.name.clone()).collect()
}

fn keys(given: &[KeySpec], errors: &mut Errors) -> Vec<BindingKey> {
    errors.check_count("spec.keys", given.len(), 1, ENTRIES_MAX);
    let mut seen = BTreeSet::new();
    let key = |(i, spec): (usize, &KeySpec)| {
        let path = format!("spec.keys[{i}]");
        errors.check_text(&format!("{path}.key"), &spec.key, 1, TEXT_BYTES_MAX);
        if !seen.insert(spec.key.clone()) {
            errors.add(&format!("{path}.key"), format!("{} is a duplicate; name each key once", quoted(&spec.key)));
        }
        BindingKey { key: spec.key.clone(), source: key_source(&path, spec, errors) }
    };
    given.iter().enumerate().map(key).collect()
}

fn key_source(path: &str, spec: &KeySpec, errors: &mut Errors) -> KeySource {
    let (name_path, value_path) = (format!("{path}.name"), format!("{path}.value"));
    let mut required = |path: &str, given: Option<&String>, remedy: &str| {
        match given {
            Some(text) => errors.check_text(path, text, 1, TEXT_BYTES_MAX),
            None => errors.add(path, format!("is missing; {remedy}")),
        }
        given.cloned().unwrap_or_default()
    };
    let source = match spec.from {
        KeyFrom::Claim => KeySource::Claim(required(&name_path, spec.name.as_ref(), "name the claim, as in name: sub")),
        KeyFrom::Header => {
            let name = required(&name_path, spec.name.as_ref(), "name the header, as in name: X-Client-Id");
            let remedy = match name.as_str() {
                ":path" => "write from: Path, without a name",
                ":method" => "write from: Method, without a name",
                ":authority" => "write from: Host, without a name",
                _ => "write it like X-Client-Id",
            };
            KeySource::Header(header_name(&name_path, &name, remedy, errors))
        }
        KeyFrom::Address => KeySource::Address,
        KeyFrom::Path => KeySource::Path,
        KeyFrom::Method => KeySource::Method,
        KeyFrom::Host => KeySource::Host,
        KeyFrom::Route => KeySource::Route,
        KeyFrom::Constant => {
            KeySource::Constant(required(&value_path, spec.value.as_ref(), "give the value of the Constant"))
        }
    };
    let from = spec.from;
    if spec.name.is_some() && !matches!(from, KeyFrom::Claim | KeyFrom::Header) {
        errors.add(&name_path, format!("is only valid for Claim and Header; leave it out of a key from {from:?}"));
    }
    if spec.value.is_some() && from != KeyFrom::Constant {
        let remedy = format!("leave it out of a key from {from:?}; a policy's match selects values");
        errors.add(&value_path, format!("is only valid for Constant; {remedy}"));
    }
    source
}

/// The name in lower case, as HTTP/2 has it. Its length is checked already.
fn header_name(path: &str, name: &str, remedy: &str, errors: &mut Errors) -> String {
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-!#$%&'*+.^_`|~".contains(&byte)) {
        errors.add(path, format!("{} is not a valid header name; {remedy}", quoted(name)));
    }
    name.to_ascii_lowercase()
}

fn costs(given: &[CostSpec], errors: &mut Errors) -> Vec<BindingCost> {
    errors.check_count("spec.costs", given.len(), 0, Costs::UNITS_MAX);
    let mut seen = BTreeSet::new();
    let cost = |(i, spec): (usize, &CostSpec)| {
        let path = |field: &str| format!("spec.costs[{i}].{field}");
        check_unit(&path("unit"), &spec.unit, errors);
        if !seen.insert(spec.unit.clone()) {
            errors.add(&path("unit"), format!("{} is a duplicate; name each unit once", quoted(&spec.unit)));
        }
        let reserve = u64::try_from(spec.reserve).unwrap_or(0);
        if !(1..=Limit::LIMIT_MAX).contains(&reserve) {
            let (given, max) = (spec.reserve, Limit::LIMIT_MAX);
            let remedy = format!("give 1 to {max}: what a request is charged if its cost cannot be read");
            errors.add(&path("reserve"), format!("{given} is out of bounds; {remedy}"));
        }
        errors.check_text(&path("name"), &spec.name, 1, TEXT_BYTES_MAX);
        let source = match spec.from {
            CostFrom::ResponseJson => CostSource::ResponseJson(json_pointer(&path("name"), &spec.name, errors)),
            CostFrom::ResponseHeader => CostSource::ResponseHeader(header_name(
                &path("name"),
                &spec.name,
                "write it like X-Tokens-Used",
                errors,
            )),
        };
        BindingCost { unit: spec.unit.clone(), reserve, source }
    };
    given.iter().enumerate().map(cost).collect()
}

/// A pointer of RFC 6901. Its length is checked already.
fn json_pointer(path: &str, pointer: &str, errors: &mut Errors) -> String {
    let remedy = if !pointer.is_empty() && !pointer.starts_with('/') {
        Some("put a slash before each field, as in /usage/total_tokens")
    } else if pointer.split('~').skip(1).any(|rest| !rest.starts_with(['0', '1'])) {
        Some("within the name of a field, write ~0 for ~ and ~1 for /")
    } else {
        None
    };
    if let Some(remedy) = remedy {
        errors.add(path, format!("{} is not a JSON pointer; {remedy}", quoted(pointer)));
    }
    pointer.to_owned()
}

/// The resource that parses to this binding. Nodes know neither `clusterRef` nor `failOpen`.
impl From<&Binding> for BindingDocument {
    fn from(binding: &Binding) -> Self {
        let timeout = u64::try_from(binding.timeout.as_nanos()).ok().and_then(Duration::from_nanos);
        let spec = QuotaBindingSpec {
            cluster_ref: None,
            target_refs: binding.routes.iter().map(TargetRef::route).collect(),
            domain: binding.domain.clone(),
            fail_open: false,
            timeout: timeout.unwrap_or(Duration::MAX),
            keys: binding.keys.iter().map(key_spec).collect(),
            costs: binding.costs.iter().map(cost_spec).collect(),
        };
        Self::new(metadata(&binding.name), spec)
    }
}

fn key_spec(key: &BindingKey) -> KeySpec {
    let (from, name, value) = match &key.source {
        KeySource::Claim(name) => (KeyFrom::Claim, Some(name), None),
        KeySource::Header(name) => (KeyFrom::Header, Some(name), None),
        KeySource::Address => (KeyFrom::Address, None, None),
        KeySource::Path => (KeyFrom::Path, None, None),
        KeySource::Method => (KeyFrom::Method, None, None),
        KeySource::Host => (KeyFrom::Host, None, None),
        KeySource::Route => (KeyFrom::Route, None, None),
        KeySource::Constant(value) => (KeyFrom::Constant, None, Some(value)),
    };
    KeySpec { key: key.key.clone(), from, name: name.cloned(), value: value.cloned() }
}

fn cost_spec(cost: &BindingCost) -> CostSpec {
    let (from, name) = match &cost.source {
        CostSource::ResponseJson(pointer) => (CostFrom::ResponseJson, pointer),
        CostSource::ResponseHeader(name) => (CostFrom::ResponseHeader, name),
    };
    CostSpec { unit: cost.unit.clone(), reserve: hits_spec(cost.reserve), from, name: name.clone() }
}
