//! `/v1/bindings/{namespace}/{name}/authorize`: `/v1/authorize` with the domain, keys and timeout of a binding.

use std::time::Instant;

use axum::body::Body;
use axum::http::{HeaderMap, Response, StatusCode, Uri};
use quorate_api::http::{ErrorCode, policy_ref};
use quorate_limits::binding::{Binding, BindingCost, BindingKey, BindingLookup, BindingRef, KeySource};
use quorate_limits::{Descriptor, PolicyName, Request};

use super::head::ForwardedHead;
use super::{DEADLINE_DEFAULT, charge, deny_status, refused, split, undecided};
use crate::access::Sender;
use crate::caller::unknown_binding;
use crate::gateway_value::check_paths;
use crate::http::guard::{Callers, refuse};
use crate::http::query::parameter;
use crate::http::{HttpState, answer};
use crate::metrics::Uncounted;
use crate::template;

pub(super) const PATHS: [&str; 3] = [
    "/v1/bindings/{namespace}/{name}/authorize",
    "/v1/bindings/{namespace}/{name}/authorize/",
    "/v1/bindings/{namespace}/{name}/authorize/{*original}",
];
/// Of a namespace, and of a name.
const NAME_BYTES_MAX: usize = 253;

/// One of [`PATHS`]. It is not percent-decoded: names need no encoding, and a client's suffix may decode to any bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BindingPath<'a> {
    namespace: &'a str,
    name: &'a str,
    suffix: &'a str,
}

impl<'a> BindingPath<'a> {
    pub fn parse(path: &'a str) -> Option<Self> {
        let (namespace, rest) = path.strip_prefix("/v1/bindings/")?.split_once('/')?;
        let (name, rest) = rest.split_once('/')?;
        let suffix = rest.strip_prefix("authorize").filter(|suffix| suffix.is_empty() || suffix.starts_with('/'))?;
        Some(Self { namespace, name, suffix })
    }

    /// The status of a denial, and the original URI if the URL has it.
    pub fn parameters(self, query: Option<&'a str>) -> Result<(StatusCode, Option<&'a str>), String> {
        if self.namespace.len().max(self.name.len()) > NAME_BYTES_MAX {
            return Err(format!("the binding's namespace or name is too long; give at most {NAME_BYTES_MAX} bytes"));
        }
        let (own, original) = split(self.suffix, query);
        if let Some(name) = ["domain", "timeout"].into_iter().find(|name| parameter(Some(own), name) != Ok(None)) {
            return Err(format!("{name} comes from the binding; remove it from the URL"));
        }
        Ok((deny_status(own)?, original))
    }
}

pub(super) async fn decide(
    http_state: &HttpState,
    sender: &Sender,
    path: BindingPath<'_>,
    uri: &Uri,
    headers: &HeaderMap,
) -> Response<Body> {
    let since = Instant::now();
    let (deny_status, original) = match path.parameters(uri.query()) {
        Ok(parameters) => parameters,
        Err(error) => return answer::error(StatusCode::BAD_REQUEST, ErrorCode::Invalid, error),
    };
    let wanted = BindingRef::Name(PolicyName { namespace: path.namespace.to_owned(), name: path.name.to_owned() });
    let binding = match http_state.gateways.binding(&wanted, DEADLINE_DEFAULT).await {
        Ok(BindingLookup::Found(binding)) => binding,
        Ok(BindingLookup::Deleted) => return Response::new(Body::empty()),
        Ok(BindingLookup::Unknown) => return refused(deny_status, ErrorCode::UnknownBinding, unknown_binding(&wanted)),
        Err(unavailable) => return undecided(&unavailable, deny_status),
    };
    if let Err(denied) = sender.check_domain(&binding.domain) {
        return refuse(&denied, Callers::Gateways);
    }
    let head = ForwardedHead { headers, original };
    if let Some(key) = template::key_with_list(&binding.keys, &head) {
        http_state.gateways.list_warning.log(&binding.domain, key);
    }
    match request(http_state, &binding, &head) {
        Ok(request) => charge(http_state, &request, binding.timeout.saturating_sub(since.elapsed()), deny_status).await,
        Err(error) => {
            http_state.gateways.note_uncounted(Uncounted::Invalid, &error);
            refused(deny_status, ErrorCode::Invalid, error)
        }
    }
}

/// The request to count, or why it cannot be counted.
fn request(http_state: &HttpState, binding: &Binding, head: &ForwardedHead<'_>) -> Result<Request, String> {
    check_support(binding)?;
    let descriptor = template::descriptor(&binding.keys, head, http_state.gateways.feature_level())?;
    http_state.gateways.missing_keys.note(Some(&binding.name), &binding.keys, &descriptor);
    let costs = binding.costs.iter().map(|cost| (cost.unit.as_str(), cost.reserve)).collect();
    let request = Request::of(&binding.domain, Descriptor { costs, ..descriptor });
    check_paths(&http_state.node, &request).map_err(|error| error.to_string())?;
    Ok(request)
}

/// Refuses a binding of which a part would have no effect: these gateways send only headers and a path, and no response.
fn check_support(binding: &Binding) -> Result<(), String> {
    let is_missing = |key: &&BindingKey| {
        !matches!(
            key.source,
            KeySource::Header(_)
                | KeySource::HeaderDigest(_)
                | KeySource::AnyHeaderDigest(_)
                | KeySource::Path
                | KeySource::Constant(_)
        )
    };
    let (what, remedy) = match binding.keys.iter().find(is_missing) {
        Some(BindingKey { key, .. }) => {
            (format!("the key {key}"), "take it from Header, Path or Constant, or from HeaderDigest")
        }
        None if binding.costs.iter().any(BindingCost::is_settled) => {
            ("costs".to_owned(), "call a binding without costs, or with only Constant ones")
        }
        None => return Ok(()),
    };
    let name = policy_ref(&binding.name);
    Err(format!("the binding {name:?} has {what}, which only Envoy's external processing provides; {remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(url: &str) -> Result<(u16, Option<String>), String> {
        let uri: Uri = url.parse().unwrap();
        let (status, original) = BindingPath::parse(uri.path()).unwrap().parameters(uri.query())?;
        Ok((status.as_u16(), original.map(str::to_owned)))
    }

    #[test]
    fn only_the_gateway_sets_parameters_and_not_those_of_the_binding() {
        for (rest, status, original) in [
            ("", 429, None),
            ("?deny_status=403&uri=/a?domain=b", 403, Some("/a?domain=b")),
            ("/a/authorize?deny_status=403&timeout=1ms", 429, Some("/a/authorize")),
        ] {
            let expected = Ok((status, original.map(str::to_owned)));
            assert_eq!(parameters(&format!("/v1/bindings/shop/api/authorize{rest}")), expected);
        }
        for name in ["domain", "timeout", "deny_status"] {
            assert!(parameters(&format!("/v1/bindings/shop/api/authorize?{name}=1s")).unwrap_err().starts_with(name));
        }
        assert!(parameters(&format!("/v1/bindings/shop/{}/authorize", "x".repeat(254))).is_err());
    }

    #[test]
    fn other_paths_of_bindings_are_not_mistaken_for_this_one() {
        for path in ["/v1/bindings/shop/authorize", "/v1/bindings/shop/api/authorized", "/v1/authorize/a/b/authorize"] {
            assert_eq!(BindingPath::parse(path), None, "{path}");
        }
    }
}
