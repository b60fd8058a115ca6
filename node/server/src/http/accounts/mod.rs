//! `/v1/accounts` and `/v1/events`: what each client has used, corrections of that, and the thresholds that it has reached.

mod adjust;
mod adjustments;
mod completeness;
mod csv;
mod delete;
mod events;
mod list;
mod query;
mod scan;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use quorate_api::http::{ErrorCode, policy_ref};
use quorate_limits::{AccountPage, Completeness, PolicyName};
use quorate_node_replica::admission::UnavailableReason;
use quorate_node_replica::built_in_policies::BUCKET_DOMAIN;

use self::query::Filter;
use super::answer::{self, bad_request};
use super::audit::Audited;
use super::masked_ids::unmask;
use super::{DECISION_DEADLINE, HttpState};
use crate::access::Sender;

const PATH: &str = "/v1/accounts/{namespace}/{policy}";
/// A page ends early when the texts that clients and senders have chosen add up to this size.
const PAGE_TEXT_BYTES: usize = 512 << 10;

pub(super) fn read_routes() -> Router<Arc<HttpState>> {
    Router::new()
        .route(PATH, get(list::list))
        .route("/v1/accounts/{namespace}/{policy}/adjustments", get(adjustments::list))
        .route("/v1/events/{namespace}", get(events::list))
}

/// The router cannot match a suffix, so `adjust` finds `:adjust` in its policy's name.
pub(super) fn change_routes() -> Router<Arc<HttpState>> {
    Router::new().route(PATH, post(adjust::adjust).delete(delete::delete))
}

/// Why a request about accounts is not served.
enum Refusal {
    Invalid(String),
    /// Also for a policy of a domain that the sender may not use, which must look the same.
    NoAccounts(PolicyName),
    /// A change found that the policy has lost its accounts since the request was checked.
    AccountsGone(PolicyName),
    /// What needs feature level 5.
    OlderMembers(&'static str),
    /// The list must be complete, and waiting will make it so.
    Pending(Completeness),
    Unavailable(UnavailableReason),
}

impl From<String> for Refusal {
    fn from(error: String) -> Self {
        Self::Invalid(error)
    }
}

impl From<UnavailableReason> for Refusal {
    fn from(reason: UnavailableReason) -> Self {
        Self::Unavailable(reason)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response<Body> {
        match self {
            Self::Invalid(error) => bad_request(error).into_response(),
            Self::NoAccounts(policy) => {
                let name: String = policy_ref(&policy).chars().take(512).collect();
                let text = format!(
                    "there is no policy {name:?} with accounts; check its name, or add the field accounts to it"
                );
                answer::error(StatusCode::NOT_FOUND, ErrorCode::NoAccounts, text)
            }
            Self::AccountsGone(policy) => {
                let text = format!(
                    "{} was deleted, or no longer has the field accounts; nothing was changed. Apply it again first",
                    policy_ref(&policy)
                );
                answer::error(StatusCode::NOT_FOUND, ErrorCode::NoAccounts, text)
            }
            Self::OlderMembers(what) => {
                let text = format!(
                    "{what} needs feature level 5, but a member of this cluster runs an older release; upgrade all members first"
                );
                answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::OlderMembers, text)
            }
            Self::Pending(verdict) => {
                let text = completeness::pending_sentences(&verdict).join(". ");
                completeness::with_headers(
                    answer::error(StatusCode::CONFLICT, ErrorCode::Pending, text),
                    Some(&verdict),
                )
            }
            Self::Unavailable(reason) => answer::unavailable(reason),
        }
    }
}

/// A page, if its policy has accounts that the sender may see.
fn visible(page: Option<AccountPage>, policy: &PolicyName, sender: &Sender) -> Result<AccountPage, Refusal> {
    let page = page.filter(|page| sender.check_domain(&page.policy().domain).is_ok());
    page.ok_or_else(|| Refusal::NoAccounts(policy.clone()))
}

/// The accounts of one client, no older than this call. Without a client, the page only describes the policy.
async fn current(
    http_state: &HttpState,
    sender: &Sender,
    policy: &PolicyName,
    client: &[(String, String)],
) -> Result<AccountPage, Refusal> {
    let limiter = http_state.node.limiter();
    limiter.catch_up_accounts(DECISION_DEADLINE).await?;
    visible(limiter.account(policy, client).await?, policy, sender)
}

/// The same for the client and the limit that a reader names. Replaces the masked ids in `filter`.
async fn selected(
    http_state: &HttpState,
    sender: &Sender,
    policy: &PolicyName,
    filter: &mut Filter,
) -> Result<AccountPage, Refusal> {
    let mut page = current(http_state, sender, policy, &filter.client).await?;
    if page.policy().domain == BUCKET_DOMAIN {
        unmask(http_state, BUCKET_DOMAIN, &mut filter.client)?;
        page = current(http_state, sender, policy, &filter.client).await?;
    }
    check_keys(&page, &filter.client)?;
    let names = page.names();
    match filter.name.as_ref().filter(|name| !names.contains(name)) {
        Some(name) => Err(format!("name: no limit {name:?} has accounts; give {}", names.join(" or ")).into()),
        None => Ok(page),
    }
}

/// Adds what a change has asked for, which its line in the audit log shows.
fn audited(result: Result<Response<Body>, Refusal>, asked: String) -> Response<Body> {
    let mut response = result.into_response();
    response.extensions_mut().insert(Audited(asked));
    response
}

/// Refuses a key by which no account of the policy is counted. It would select nobody, which looks like an answer.
fn check_keys(page: &AccountPage, client: &[(String, String)]) -> Result<(), String> {
    let keys = page.keys();
    match client.iter().find(|(key, _)| !keys.contains(key)) {
        Some((key, _)) => Err(format!("the policy does not count by the key {key:?}; give {}", parameters(&keys))),
        None => Ok(()),
    }
}

fn parameters(keys: &[String]) -> String {
    keys.iter().map(|key| format!("key.{key}")).collect::<Vec<_>>().join(" and ")
}
