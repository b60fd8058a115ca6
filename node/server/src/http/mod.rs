//! The HTTP APIs, with a file for each concern. [`HttpState`] is the state that all of them share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, delete, get, post, put};
use quorate_api::http::CHECKS_MAX;
use quorate_node_network::security::Role;
use quorate_node_platform::Tokio;
use quorate_node_replica::built_in_policies::BUCKET_DOMAIN;
use quorate_node_replica::node::{ClusterUsage, Node};

use self::guard::{Callers, guard};
use self::rendered_list::RenderedList;
use self::scrapes::Scrapes;
use super::access::Access;
use super::caller::Caller;
use super::request_bounds::{DESCRIPTORS_MAX, DOMAIN_BYTES_MAX, ENTRIES_MAX, ENTRY_BYTES_MAX};
use crate::headers;
use crate::metrics::Metrics;
pub use crate::template::{DescriptorTemplate, TemplateError};

mod accounts;
mod admin;
mod admin_requests;
mod answer;
mod audit;
pub(crate) mod authorize;
mod backup;
mod batch_results;
mod bindings;
mod bucket;
mod check;
mod check_headers;
mod check_json;
mod cluster;
mod combined;
mod csv_cell;
mod error_codes;
mod explain;
mod guard;
mod health;
mod holds;
mod idempotency_key;
mod json_writer;
mod locks;
mod masked_ids;
mod nonce;
mod not_found;
mod older_members;
mod overrides;
mod policies;
mod query;
mod rate;
mod rendered_list;
mod report;
mod reset;
mod restore;
mod scrapes;
mod settings;
mod shortcut;
mod stats;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod ui;
mod usage;

pub use admin::conflict_text;
pub(crate) use answer::{error, too_long, too_many_unread};
#[cfg(feature = "testing")]
pub use authorize::parse as parse_authorize;
#[cfg(feature = "testing")]
pub use bucket::parse_body as parse_bucket;
pub use check_json::{bounded, denied_by};
pub use cluster::LoadedKeys;
pub use explain::{counted_entries, explain_verdict};
pub use not_found::with_methods;
#[cfg(feature = "testing")]
pub use rate::parse_query;
pub use shortcut::Shortcut;
pub(super) use shortcut::answer_check;

/// The default deadline of a decision.
pub const DECISION_DEADLINE: Duration = Duration::from_secs(3);

/// Whether a `GET` of this path is a probe or a decision.
pub(super) fn is_urgent_read(path: &str) -> bool {
    matches!(path, "/health" | "/ready" | "/rate/check" | "/example")
        || path.starts_with("/v1/authorize")
        || authorize::has_shortcut(path)
}
/// How long a change of policies or members waits to take effect.
pub const CHANGE_DEADLINE: Duration = Duration::from_secs(10);
/// The maximum size of a body on the data port, in bytes, except for `POST /v1/check`.
pub const BODY_BYTES_MAX: usize = 256 * 1024;
/// The most bytes that one byte of text takes in JSON: `\u0001`.
const ESCAPE_BYTES: usize = 6;
/// The JSON of a check with one entry, apart from its texts: the field names, the hits, and the comma after it.
const CHECK_FRAME_BYTES: usize = 128;
/// The JSON of an entry, apart from its texts.
const ENTRY_FRAME_BYTES: usize = 24;
/// The maximum size of a body of `POST /v1/check`, in bytes: [`CHECKS_MAX`] checks of one entry, whose domain, key and
/// value have their maximum length and consist of escaped characters only.
pub const CHECK_BODY_BYTES_MAX: usize =
    CHECKS_MAX * (ESCAPE_BYTES * (DOMAIN_BYTES_MAX + 2 * ENTRY_BYTES_MAX) + CHECK_FRAME_BYTES);
// A single check with the maximum number of entries fits too.
const _: () = assert!(
    ESCAPE_BYTES * DOMAIN_BYTES_MAX
        + DESCRIPTORS_MAX * ENTRIES_MAX * (ESCAPE_BYTES * 2 * ENTRY_BYTES_MAX + ENTRY_FRAME_BYTES)
        + CHECK_FRAME_BYTES
        <= CHECK_BODY_BYTES_MAX
);

type SharedHttpState = State<Arc<HttpState>>;

/// The state that all routes share.
pub struct HttpState {
    node: Arc<Node<Tokio>>,
    metrics: Arc<Metrics>,
    /// The callers of the simple API and of `/v1/check`.
    callers: Caller,
    gateways: Caller,
    bucket_callers: Caller,
    policy_list: RenderedList,
    binding_list: RenderedList,
    /// Locked while policies, overrides or bindings are parsed.
    parsing: tokio::sync::Mutex<()>,
    /// Locked while a backup is sent.
    backing_up: Arc<tokio::sync::Mutex<()>>,
    /// Locked while a page of accounts is read.
    scanning: tokio::sync::Mutex<()>,
    upload: restore::Upload,
    scrapes: Scrapes,
    /// The last answer about the use of all policies.
    recent_usage: tokio::sync::Mutex<Option<(Instant, Arc<ClusterUsage>)>>,
    settings: HttpSettings,
    keys: LoadedKeys,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpSettings {
    /// Whether the data port resets any policy. Otherwise it resets only those with `blockFor`, at `/v1/reset`.
    pub rate_reset: bool,
    /// Whether the page at `/ui` is served.
    pub ui: bool,
    /// How `/v1/authorize` derives descriptors from requests.
    pub authorize: DescriptorTemplate,
}

impl Default for HttpSettings {
    fn default() -> Self {
        Self { rate_reset: true, ui: true, authorize: DescriptorTemplate::default() }
    }
}

impl HttpState {
    pub fn new(node: Arc<Node<Tokio>>, metrics: Arc<Metrics>, settings: HttpSettings, keys: LoadedKeys) -> Arc<Self> {
        node.report_decision_times(metrics.seconds.clone());
        let caller = |api| Caller::of(api, &node, &metrics);
        Arc::new(Self {
            callers: caller("http"),
            gateways: caller("authorize"),
            bucket_callers: caller("bucket"),
            node,
            metrics,
            policy_list: RenderedList::default(),
            binding_list: RenderedList::default(),
            parsing: tokio::sync::Mutex::default(),
            backing_up: Arc::default(),
            scanning: tokio::sync::Mutex::default(),
            upload: restore::Upload::default(),
            scrapes: Scrapes::default(),
            recent_usage: tokio::sync::Mutex::default(),
            settings,
            keys,
        })
    }

    /// Empty until the node has joined a cluster.
    fn cluster_id(&self) -> String {
        self.node.identity().cluster.map_or_default(|id| id.to_string())
    }

    /// Adds the header by which a client that knows several nodes finds the leader.
    fn with_role(&self, response: impl IntoResponse) -> Response {
        let mut response = response.into_response();
        headers::add_role(response.headers_mut(), self.node.leads());
        response
    }

    /// The routes of the data port.
    pub fn data_routes(self: &Arc<Self>, access: &Access) -> Router {
        let decide = |callers, routes| guard(access, Role::Decide, callers, routes);
        // Metrics name clients and policies.
        let reads = state_routes().route("/raft/stats", get(stats::stats)).route("/metrics", get(scrapes::metrics));
        let mut routes = open_routes()
            .merge(guard(access, Role::Read, Callers::ReadersOfAll, reads))
            .merge(explain_routes(access))
            .merge(guard(access, Role::Policy, Callers::Clients, Router::new().route("/bucket", post(bucket::create))))
            .merge(decide(
                Callers::Clients,
                Router::new().route("/v1/check", post(check::check)).route("/v1/report", post(report::report)),
            ))
            .merge(decide(Callers::ClientsOf(BUCKET_DOMAIN), Router::new().route("/example", get(bucket::example))))
            .merge(decide(
                Callers::Clients,
                Router::new().route("/rate/increment", post(rate::increment)).route("/rate/check", get(rate::check)),
            ))
            .merge(guard(access, Role::Hold, Callers::Clients, locks::routes().merge(holds::routes())))
            .merge(decide(Callers::Gateways, authorize::routes()));
        let mut resets = Router::new().route("/v1/reset", post(reset::for_client));
        if self.settings.rate_reset {
            resets = resets.route("/rate/reset", post(rate::reset));
        }
        routes = routes.merge(guard(access, Role::Reset, Callers::Clients, resets));
        if self.settings.ui {
            routes = routes.merge(ui::routes()).route("/", any(not_found::top)).route("/ui/", any(not_found::page));
        }
        // It names clients, which is nobody else's business on an open port, unless the page is wanted there.
        if self.settings.ui || access.is_required {
            routes = routes.merge(use_routes(access));
        }
        // Accounts are money, so an open port does not change them.
        if access.is_required {
            routes =
                routes.merge(guard(access, Role::Adjust, Callers::Clients, self.audited(accounts::change_routes())));
        }
        self.finish(routes)
    }

    /// The routes of the health port. Clients cannot use up the connections of probes and scrapers.
    pub fn health_routes(self: &Arc<Self>) -> Router {
        self.finish(probe_routes().route("/metrics", get(scrapes::metrics_without_clients)))
    }

    /// The routes of the admin port. It also serves the status that the Kubernetes operator reads.
    pub fn admin_routes(self: &Arc<Self>, access: &Access) -> Router {
        self.finish(self.administration(access))
    }

    /// The routes of the Unix socket: those of the admin port, and locks for `ratelimiter lock` on the node's machine.
    pub fn socket_routes(self: &Arc<Self>, access: &Access) -> Router {
        self.finish(self.administration(access).merge(guard(access, Role::Hold, Callers::Clients, locks::routes())))
    }

    fn administration(self: &Arc<Self>, access: &Access) -> Router<Arc<Self>> {
        let policies = Router::new()
            .route("/v1/policies/{namespace}/{name}", put(admin::put_policy).delete(admin::delete_policy))
            .route("/v1/policies:apply", post(admin::apply_policies))
            .route("/v1/overrides/{namespace}/{name}", put(overrides::changes::put).delete(overrides::changes::delete))
            .route("/v1/overrides:batch", post(overrides::changes::batch))
            .route("/v1/bindings/{namespace}/{name}", put(bindings::put).delete(bindings::delete))
            .route("/v1/reset", post(reset::for_admin))
            .route("/v1/buckets/{name}", delete(bucket::delete));
        let members = Router::new()
            .route("/v1/cluster/members/{id}/decommission", put(admin::decommission))
            .route("/v1/cluster/transfer-leader", post(admin::transfer_leader))
            .route("/v1/cluster/bootstrap", post(admin::bootstrap))
            // A backup changes nothing, but it has secrets.
            .route("/v1/backup", get(backup::backup))
            .route("/v1/restore", post(restore::restore))
            .route("/v1/settings", put(settings::put));
        Router::new()
            .route("/ready", get(health::ready))
            .merge(guard(
                access,
                Role::Read,
                Callers::ReadersOfAll,
                state_routes()
                    .route("/v1/overrides:digests", get(overrides::digests))
                    .route("/v1/buckets", get(bucket::list))
                    .route("/v1/settings", get(settings::get)),
            ))
            .merge(explain_routes(access))
            .merge(use_routes(access))
            .merge(guard(access, Role::Policy, Callers::Clients, self.audited(policies)))
            .merge(guard(access, Role::Member, Callers::Clients, self.audited(members)))
            .merge(guard(access, Role::Adjust, Callers::Clients, self.audited(accounts::change_routes())))
    }

    fn audited(self: &Arc<Self>, routes: Router<Arc<Self>>) -> Router<Arc<Self>> {
        routes.route_layer(from_fn_with_state(Arc::clone(self), audit::audit))
    }

    fn finish(self: &Arc<Self>, routes: Router<Arc<Self>>) -> Router {
        routes
            .fallback(not_found::not_found)
            .method_not_allowed_fallback(not_found::not_found)
            .with_state(Arc::clone(self))
    }
}

/// The routes that need no credentials.
fn open_routes() -> Router<Arc<HttpState>> {
    probe_routes().route("/openapi.json", get(|| async { answer::raw(StatusCode::OK, include_str!("openapi.json")) }))
}

/// The routes that report the state of the cluster and the policies.
fn state_routes() -> Router<Arc<HttpState>> {
    Router::new()
        .route("/v1/policies", get(policies::list))
        .route("/v1/policies/{namespace}/{name}", get(policies::get))
        .route("/v1/overrides", get(overrides::list))
        .route("/v1/overrides/{namespace}/{name}", get(overrides::get))
        .route("/v1/bindings", get(bindings::list))
        .route("/v1/bindings/{namespace}/{name}", get(bindings::get))
        .route("/v1/denied", get(scrapes::denied))
        .route("/v1/cluster", get(cluster::cluster))
}

/// The handlers show a token with domains nothing of other domains.
fn explain_routes(access: &Access) -> Router<Arc<HttpState>> {
    let routes = Router::new().route("/v1/explain", get(explain::explain_client).post(explain::explain));
    guard(access, Role::Read, Callers::Clients, routes)
}

/// The routes that report what clients have used. A token with domains reads only accounts and events.
fn use_routes(access: &Access) -> Router<Arc<HttpState>> {
    let estimates = guard(access, Role::Read, Callers::ReadersOfAll, usage::routes());
    estimates.merge(guard(access, Role::Read, Callers::Clients, accounts::read_routes()))
}

fn probe_routes() -> Router<Arc<HttpState>> {
    Router::new().route("/health", get(health::health)).route("/ready", get(health::ready))
}
