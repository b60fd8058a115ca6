//! `/v1/overrides`: the `QuotaOverride`s that this node has applied. [`changes`] writes them.

pub(super) mod changes;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use quorate_api::http::{ENTRIES_MAX, ErrorCode, policy_ref};
use quorate_api::overrides::{NamespaceDigest, OverrideDigests, OverrideList, OverrideView};
use quorate_limits::{KeyMatch, OverrideFilter, Owner, PolicyName, Rules, StoredOverride};
use quorate_node_platform::long_work;

use super::answer::{HandlerResult, PathParts, bad_request};
use super::query::{BadEncoding, parameter, parameters};
use super::{SharedHttpState, answer};

const LISTED_DEFAULT: usize = 100;
const LISTED_MAX: usize = 1000;
/// A page ends with the override that takes it beyond this size, as encoded. Its JSON is a few times larger.
const PAGE_BYTES_MAX: usize = 256 << 10;
/// A page also ends when it has compared so many overrides with the entries of its query.
const COMPARED_MAX: usize = 10_000;

/// `GET /v1/overrides/{ns}/{name}`
pub(super) async fn get(
    State(http_state): SharedHttpState,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let rules = http_state.node.rules();
    let name = PolicyName { namespace, name };
    if let Some(stored) = rules.overrides().find(&name) {
        return answer::json(StatusCode::OK, &view(&rules, &stored));
    }
    let text = format!("there is no override {}; GET /v1/overrides lists all", policy_ref(&name));
    answer::error(StatusCode::NOT_FOUND, ErrorCode::UnknownOverride, text)
}

/// `GET /v1/overrides`: one page, ordered by name.
pub(super) async fn list(State(http_state): SharedHttpState, RawQuery(query): RawQuery) -> HandlerResult {
    let query = ListQuery::parse(query.as_deref()).map_err(bad_request)?;
    // A filter may pass over all overrides.
    Ok(long_work(|| answer::json(StatusCode::OK, &page(&http_state.node.rules(), &query))))
}

/// `GET /v1/overrides:digests`: what an owner has in each namespace, so that it can find differences without a list.
pub(super) async fn digests(State(http_state): SharedHttpState, RawQuery(query): RawQuery) -> HandlerResult {
    let owner = owner(query.as_deref()).map_err(bad_request)?.unwrap_or(Owner::Direct);
    let rules = http_state.node.rules();
    let namespaces = rules.overrides().digests(owner).map(|(namespace, digest)| {
        let count = digest.count;
        let expired = digest.expired;
        let digest = format!("{:016x}", digest.sum);
        (namespace.to_owned(), NamespaceDigest { count, expired, digest })
    });
    let digests = OverrideDigests {
        cluster_id: http_state.cluster_id(),
        revision: rules.overrides().revision(),
        namespaces: namespaces.collect(),
    };
    Ok(answer::json(StatusCode::OK, &digests))
}

fn view(rules: &Rules, stored: &StoredOverride) -> OverrideView {
    let policy = rules.find(&stored.definition.policy_name()).map(|(.., policy)| policy);
    OverrideView::of(stored, policy, &rules.overrides().twins(&stored.definition))
}

fn page(rules: &Rules, query: &ListQuery) -> OverrideList {
    let filter = OverrideFilter {
        namespace: query.namespace.as_deref(),
        policy: query.policy.as_deref(),
        owner: query.owner,
        after: query.after.as_ref(),
    };
    let mut page = OverrideList { revision: rules.overrides().revision(), overrides: Vec::new(), next: None };
    let mut bytes = 0;
    let mut last = None;
    for (compared, stored) in rules.overrides().list(&filter).enumerate() {
        if page.overrides.len() == query.limit || bytes >= PAGE_BYTES_MAX || compared == COMPARED_MAX {
            page.next = last.as_ref().map(policy_ref);
            break;
        }
        if query.selects(&stored.definition.matches) {
            bytes += stored.definition.encoded_bytes();
            page.overrides.push(view(rules, &stored));
        }
        last = Some(stored.definition.name);
    }
    page
}

#[derive(Debug, PartialEq, Eq)]
struct ListQuery {
    namespace: Option<String>,
    /// The name of a policy in `namespace`.
    policy: Option<String>,
    owner: Option<Owner>,
    after: Option<PolicyName>,
    limit: usize,
    /// The entries of a descriptor that the overrides must match. Empty for all overrides.
    entries: Vec<(String, String)>,
}

impl ListQuery {
    fn parse(query: Option<&str>) -> Result<Self, String> {
        let namespace = text(query, "namespace")?;
        let policy = name(query, "policy", namespace.as_deref())?;
        let (namespace, policy) = match (namespace, policy) {
            (Some(namespace), Some(policy)) if namespace != policy.namespace => {
                return Err("namespace: is not the namespace of policy; give only policy".to_owned());
            }
            (_, Some(policy)) => (Some(policy.namespace), Some(policy.name)),
            (namespace, None) => (namespace, None),
        };
        let limit = text(query, "limit")?.map_or(Some(LISTED_DEFAULT), |limit| limit.parse().ok());
        let limit = limit.filter(|limit| (1..=LISTED_MAX).contains(limit));
        Ok(Self {
            after: name(query, "after", namespace.as_deref())?,
            limit: limit.ok_or_else(|| format!("limit: give a number from 1 to {LISTED_MAX}"))?,
            owner: owner(query)?,
            entries: entries(query)?,
            namespace,
            policy,
        })
    }

    fn selects(&self, conditions: &[KeyMatch]) -> bool {
        let value_of = |key: &str| self.entries.iter().find(|(own, _)| own == key).map(|(_, value)| value.as_str());
        self.entries.is_empty() || conditions.iter().all(|condition| condition.holds(value_of(&condition.key)))
    }
}

/// The parameters `key.KEY`.
fn entries(query: Option<&str>) -> Result<Vec<(String, String)>, String> {
    let all = parameters(query).map_err(|BadEncoding| "the query is not percent-encoded UTF-8")?;
    let entries: Vec<_> =
        all.into_iter().filter_map(|(name, value)| Some((name.strip_prefix("key.")?.to_owned(), value))).collect();
    if entries.len() > ENTRIES_MAX {
        return Err(format!("the query has too many parameters key.KEY; give at most {ENTRIES_MAX}"));
    }
    Ok(entries)
}

/// An empty parameter is absent, so that a loop over pages can begin with `after=`.
fn text(query: Option<&str>, key: &str) -> Result<Option<String>, String> {
    let value = parameter(query, key).map_err(|BadEncoding| format!("{key}: is not percent-encoded UTF-8"))?;
    Ok(value.filter(|value| !value.is_empty()).map(Into::into))
}

/// A parameter of the form `namespace/name`, or a bare name if the namespace is known.
fn name(query: Option<&str>, key: &str, namespace: Option<&str>) -> Result<Option<PolicyName>, String> {
    let Some(text) = text(query, key)? else { return Ok(None) };
    match text.split_once('/').or(namespace.map(|namespace| (namespace, text.as_str()))) {
        Some((namespace, name)) => Ok(Some(PolicyName { namespace: namespace.to_owned(), name: name.to_owned() })),
        None => Err(format!("{key}: has no namespace; write it as in {key}=shop/search")),
    }
}

fn owner(query: Option<&str>) -> Result<Option<Owner>, String> {
    let owner = text(query, "owner")?.map(|owner| serde_json::from_value(owner.into()));
    owner.transpose().map_err(|_| "owner: give direct, api, files or operator".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(query: &str) -> Result<ListQuery, String> {
        ListQuery::parse(Some(query))
    }

    #[test]
    fn bare_names_are_in_the_namespace_of_the_query() {
        let expected = ListQuery {
            namespace: Some("shop".to_owned()),
            policy: Some("search".to_owned()),
            owner: None,
            after: Some(PolicyName { namespace: "shop".to_owned(), name: "acme".to_owned() }),
            limit: LISTED_DEFAULT,
            entries: Vec::new(),
        };
        for query in [
            "policy=shop/search&after=acme",
            "policy=shop%2Fsearch&after=shop/acme&owner=&limit=",
            "namespace=shop&policy=search&after=acme",
        ] {
            assert_eq!(parsed(query).as_ref(), Ok(&expected), "{query}");
        }
    }

    #[test]
    fn invalid_parameter_is_named_with_the_remedy() {
        for (query, error) in [
            ("policy=search", "policy: has no namespace; write it as in policy=shop/search"),
            ("after=acme", "after: has no namespace; write it as in after=shop/search"),
            ("namespace=a&policy=b/c", "namespace: is not the namespace of policy; give only policy"),
            ("limit=0", "limit: give a number from 1 to 1000"),
            ("limit=1001", "limit: give a number from 1 to 1000"),
            ("limit=all", "limit: give a number from 1 to 1000"),
            ("owner=me", "owner: give direct, api, files or operator"),
            ("after=%ff", "after: is not percent-encoded UTF-8"),
        ] {
            assert_eq!(parsed(query), Err(error.to_owned()), "{query}");
        }
    }
}
