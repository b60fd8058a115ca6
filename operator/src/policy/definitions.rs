//! Tells the deletion of a resource from the removal of its definition, which deletes all resources of the kind. Whoever
//! uninstalls Quorate has not asked to reset any client.
//!
//! The API server's discovery shows it, and needs no permission: a definition that is being deleted lacks the verb `create`.

use kube::Client;
use quorate_api::spec::API_VERSION;

use crate::error::Error;

/// The definitions whose removal deletes policies, or leaves nobody to manage them.
pub const OF_POLICIES: &[&str] = &["ratelimitclusters", "quotapolicies"];
pub const OF_OVERRIDES: &[&str] = &["ratelimitclusters", "quotapolicies", "quotaoverrides"];
pub const OF_BINDINGS: &[&str] = &["ratelimitclusters", "quotabindings"];

/// Whether any of these definitions is being deleted, or is gone. The error says why that is not known.
pub async fn are_being_removed(client: &Client, plurals: &[&str]) -> Result<bool, String> {
    match client.list_api_group_resources(API_VERSION).await {
        Ok(served) => Ok(!plurals.iter().all(|plural| {
            served.resources.iter().any(|it| it.name == *plural && it.verbs.iter().any(|verb| verb == "create"))
        })),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(true),
        Err(error) => Err(Error::api("checking that the CRDs are installed, before a deletion")(error).short_message()),
    }
}
