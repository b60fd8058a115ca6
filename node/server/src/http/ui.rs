//! `GET /ui`: a page about the cluster for people. It contains no data itself: its script reads the same routes as any
//! client, with the token that the user enters.

use std::sync::Arc;

use axum::Router;
use axum::http::HeaderName;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::routing::get;

use super::HttpState;

/// The page may use only what this node serves, and no other page may embed it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// `page.js` and the modules that it imports.
const SCRIPTS: [(&str, &str); 22] = [
    ("/ui/page.js", include_str!("ui/page.js")),
    ("/ui/api.js", include_str!("ui/api.js")),
    ("/ui/blocks.js", include_str!("ui/blocks.js")),
    ("/ui/curves.js", include_str!("ui/curves.js")),
    ("/ui/customer.js", include_str!("ui/customer.js")),
    ("/ui/customers.js", include_str!("ui/customers.js")),
    ("/ui/dom.js", include_str!("ui/dom.js")),
    ("/ui/events.js", include_str!("ui/events.js")),
    ("/ui/explain.js", include_str!("ui/explain.js")),
    ("/ui/history.js", include_str!("ui/history.js")),
    ("/ui/latency.js", include_str!("ui/latency.js")),
    ("/ui/links.js", include_str!("ui/links.js")),
    ("/ui/names.js", include_str!("ui/names.js")),
    ("/ui/overrides.js", include_str!("ui/overrides.js")),
    ("/ui/overview.js", include_str!("ui/overview.js")),
    ("/ui/periods.js", include_str!("ui/periods.js")),
    ("/ui/policy.js", include_str!("ui/policy.js")),
    ("/ui/search.js", include_str!("ui/search.js")),
    ("/ui/spec.js", include_str!("ui/spec.js")),
    ("/ui/statement.js", include_str!("ui/statement.js")),
    ("/ui/status.js", include_str!("ui/status.js")),
    ("/ui/unmatched.js", include_str!("ui/unmatched.js")),
];

pub(super) fn routes() -> Router<Arc<HttpState>> {
    let scripts = SCRIPTS.into_iter().fold(Router::new(), |routes, (path, script)| {
        routes.route(path, get(move || async move { file("text/javascript", script) }))
    });
    scripts
        .route("/ui", get(|| async { file("text/html; charset=utf-8", include_str!("ui/page.html")) }))
        .route("/ui/page.css", get(|| async { file("text/css", include_str!("ui/page.css")) }))
}

type File = ([(HeaderName, &'static str); 5], &'static str);

fn file(content_type: &'static str, content: &'static str) -> File {
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // The next version of the node has another page.
        (CACHE_CONTROL, "no-cache"),
    ];
    (headers, content)
}
