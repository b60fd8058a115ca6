//! `GET /v1/explain?binding=NS/NAME` and `?route=NS/NAME`: explains the request that a binding makes from given values.

use std::slice;

use axum::http::StatusCode;
use quorate_api::bindings::{ExplainedBinding, ExplainedKey};
use quorate_api::http::{CheckBody, CostsBody, Entry, ErrorCode, policy_ref};
use quorate_api::{BindingDocument, binding_warnings};
use quorate_limits::binding::{Binding, BindingLookup, BindingRef, KeySource};
use quorate_limits::{Descriptor, KeyValue, Level, Policy, PolicyName, Rules};

use super::{Question, explain_request};
use crate::access::Sender;
use crate::gateway_value::check_paths;
use crate::http::answer::{HandlerResult, bad_request};
use crate::http::check_json::bounded;
use crate::http::{DECISION_DEADLINE, HttpState, answer};
use crate::template::{self, Claim, RequestHead};

/// Marks a parameter as the value of a key, for keys such as `hits` and `domain`.
const KEY_PREFIX: &str = "key.";
/// Of a namespace and of a name.
const NAME_BYTES_MAX: usize = 253;

/// The answer if the question names a binding or a route. `None` if it does not: `binding` and `route` are keys of
/// descriptors too. They are that if policies use them, unless a binding is found and the question has no `domain`.
pub(super) async fn explain(http_state: &HttpState, sender: &Sender, question: &Question) -> Option<HandlerResult> {
    let at = question.entries.iter().position(|entry| entry.key == "binding" || entry.key == "route")?;
    let Entry { key, value } = &question.entries[at];
    let is_key =
        sender.check_domain(question.domain()).is_ok() && is_used(&http_state.node.rules(), question.domain(), key);
    if is_key && question.domain.is_some() {
        return None;
    }
    let Some(name) = object_name(value) else {
        let is_alone = !is_key && question.entries.len() == 1 && question.domain.is_none();
        return is_alone.then(|| Err(bad_request(format!("{key}: give its namespace and name, as in {key}=shop/api"))));
    };
    let wanted = if key == "route" { BindingRef::Route(name) } else { BindingRef::Name(name) };
    let subject = if key == "route" { format!("binding for the route {value}") } else { format!("binding {value}") };
    let not_found = |code, text| Some(Ok(answer::error(StatusCode::NOT_FOUND, code, text)));
    match http_state.node.limiter().binding(&wanted, DECISION_DEADLINE).await {
        Ok(BindingLookup::Found(binding)) if sender.check_domain(&binding.domain).is_ok() => {
            let given = question.entries[..at].iter().chain(&question.entries[at + 1..]).collect();
            let route = (key == "route").then_some(value.as_str());
            Some(explain_found(http_state, sender, question, &binding, &GivenValues { given, route }).await)
        }
        Ok(_) if is_key => None,
        // The same answer whether or not another domain has it.
        Ok(_) if sender.check_all_domains().is_err() => {
            not_found(ErrorCode::UnknownBinding, format!("the domains of this token have no {subject}; check its name"))
        }
        Ok(BindingLookup::Deleted) => not_found(
            ErrorCode::DeletedBinding,
            format!(
                "the {subject} was removed, so its requests are not limited. If a gateway still sends them here, they are \
             refused after a day; apply the binding again, or remove Quorate from the gateway's route"
            ),
        ),
        Ok(_) => not_found(
            ErrorCode::UnknownBinding,
            format!(
                "there is no {subject}, so nodes refuse the requests that a gateway sends for it; `kubectl get \
             quotabindings` or GET /v1/bindings lists all"
            ),
        ),
        Err(unavailable) => Some(Ok(answer::unavailable(unavailable.reason))),
    }
}

/// Whether the decisions in a domain depend on this key.
fn is_used(rules: &Rules, domain: &str, key: &str) -> bool {
    let uses = |policy: &Policy| {
        policy.count_by.iter().chain(policy.matches.iter().map(|it| &it.key)).any(|own| own == key)
            || rules.override_keys(policy).into_iter().any(|own| own == key)
    };
    rules.policies().any(|(.., policy)| policy.domain == domain && uses(policy))
}

fn object_name(text: &str) -> Option<PolicyName> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    let is_name = |part: &str| (1..=NAME_BYTES_MAX).contains(&part.len()) && part.bytes().all(is_allowed);
    let (namespace, name) = text.split_once('/').filter(|(namespace, name)| is_name(namespace) && is_name(name))?;
    Some(PolicyName { namespace: namespace.to_owned(), name: name.to_owned() })
}

async fn explain_found(
    http_state: &HttpState,
    sender: &Sender,
    question: &Question,
    binding: &Binding,
    values: &GivenValues<'_>,
) -> HandlerResult {
    let name = policy_ref(&binding.name);
    let domain = binding.domain.clone();
    if question.domain.as_ref().is_some_and(|given| *given != domain) {
        return Err(bad_request(format!("domain: binding {name} has the domain {domain:?}; leave it out")));
    }
    values.check(binding).map_err(bad_request)?;
    let Descriptor { entries, whole_paths, .. } =
        values.descriptor(binding, http_state.node.feature_level()).map_err(bad_request)?;
    // The values are bounded already, and the stand-in for a long one is longer than a check may send.
    let keys = entries.iter().map(|(key, _)| Entry { key: key.to_string(), value: String::new() }).collect();
    let hits = question.hits;
    let costs = with_reserves(binding, &question.costs);
    let check = CheckBody { hits, costs, ..CheckBody::new(domain, vec![keys]) };
    let mut request = bounded(check).map_err(bad_request)?;
    if let Some(descriptor) = request.descriptors.first_mut() {
        descriptor.entries.clone_from(&entries);
        descriptor.whole_paths = whole_paths;
    }
    check_paths(&http_state.node, &request)
        .map_err(|too_long| bad_request(format!("binding {name} denies the request: {too_long}")))?;
    explain_request(http_state, sender, request, |answer, rules| {
        answer.summary.extend(about_empty_values(&entries));
        answer.binding = Some(describe(binding, &entries, rules, sender));
    })
    .await
}

/// The given costs, and what the binding reserves in its other units.
fn with_reserves(binding: &Binding, CostsBody(given): &CostsBody) -> CostsBody {
    let reserves = binding.costs.iter().map(|cost| (cost.unit.as_str(), cost.reserve));
    CostsBody(given.iter().chain(reserves.filter(|(unit, _)| given.get(unit).is_none())).collect())
}

fn about_empty_values(entries: &[KeyValue]) -> Option<String> {
    let keys: Vec<_> = entries.iter().filter(|(_, value)| value.is_empty()).map(|(key, _)| key.as_str()).collect();
    let first = keys.first()?;
    Some(format!(" This request has no value for {}; give a client's, as in {first}=VALUE.", keys.join(", ")))
}

fn describe(binding: &Binding, entries: &[KeyValue], rules: &Rules, sender: &Sender) -> ExplainedBinding {
    let spec = BindingDocument::from(binding).spec;
    let keys = spec.keys.into_iter().zip(entries).map(|(key, (_, value))| ExplainedKey {
        key: key.key,
        from: key.from,
        name: key.name.or(key.names.map(|names| names.join(", "))),
        value: value.to_string(),
    });
    let visible = rules.policies().map(|(.., policy)| policy).filter(|policy| sender.may_use(|it| it == policy.domain));
    let warnings = binding_warnings(binding, visible);
    ExplainedBinding {
        name: policy_ref(&binding.name),
        routes: binding.route_names().map(|route| policy_ref(&route)).collect(),
        keys: keys.collect(),
        costs: spec.costs,
        warnings: warnings.iter().map(ToString::to_string).collect(),
    }
}

/// What the caller says about a request.
struct GivenValues<'a> {
    given: Vec<&'a Entry>,
    /// The route by which the binding was found.
    route: Option<&'a str>,
}

impl GivenValues<'_> {
    fn key(entry: &Entry) -> &str {
        entry.key.strip_prefix(KEY_PREFIX).unwrap_or(&entry.key)
    }

    /// Refuses values that no request through the binding can have.
    fn check(&self, binding: &Binding) -> Result<(), String> {
        let name = policy_ref(&binding.name);
        for (at, entry) in self.given.iter().enumerate() {
            let key = Self::key(entry);
            match binding.keys.iter().find(|own| own.key == key).map(|own| &own.source) {
                None => {
                    let keys: Vec<_> = binding.keys.iter().map(|own| own.key.as_str()).collect();
                    return Err(format!("binding {name} has no key {key:?}; give values for {}", keys.join(", ")));
                }
                Some(KeySource::Constant(value)) if *value != entry.value => {
                    return Err(format!("{key}: binding {name} always sets it to {value:?}; leave it out"));
                }
                Some(source) if source.digested_headers().is_some() && !KeySource::is_digest(&entry.value) => {
                    let remedy =
                        "give its 32 hex digits in lower case, as the accounts list them, and never the secret";
                    return Err(format!("{key}: binding {name} counts by the digest of a header; {remedy}"));
                }
                Some(_) if self.given[..at].iter().any(|earlier| Self::key(earlier) == key) => {
                    return Err(format!("{key} is given twice; ask for one request at a time"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// The descriptor, by the rules that hold for a gateway's requests.
    fn descriptor(&self, binding: &Binding, level: Level) -> Result<Descriptor, String> {
        let only_route = binding.route_names().next().filter(|_| binding.routes.len() == 1).map(|it| policy_ref(&it));
        let route = self.route.or(only_route.as_deref());
        let mut descriptor = Descriptor::default();
        for key in &binding.keys {
            let given = self.given.iter().find(|entry| Self::key(entry) == key.key).map(|entry| entry.value.as_str());
            let value = given.or(route.filter(|_| key.source == KeySource::Route)).unwrap_or_default();
            if key.source.digested_headers().is_some() {
                descriptor.entries.push((key.key.as_str().into(), value.into()));
                continue;
            }
            let Descriptor { entries, whole_paths, .. } =
                template::descriptor(slice::from_ref(key), &OneValue(value), level)?;
            descriptor.entries.extend(entries);
            whole_paths.iter().for_each(|(key, path)| descriptor.whole_paths.add(key, path));
        }
        Ok(descriptor)
    }
}

/// A request that has the same value in every source.
struct OneValue<'a>(&'a str);

impl RequestHead for OneValue<'_> {
    fn header(&self, _name: &str) -> impl DoubleEndedIterator<Item = &[u8]> {
        std::iter::once(self.0.as_bytes())
    }

    fn uri(&self) -> Result<&[u8], String> {
        Ok(self.0.as_bytes())
    }

    fn method(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn host(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn address(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn route(&self) -> &str {
        self.0
    }

    fn claim(&self, _name: &str) -> impl Iterator<Item = Claim<'_>> {
        std::iter::once(Claim::Text(self.0.as_bytes()))
    }
}
