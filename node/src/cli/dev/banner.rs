//! The text that is printed once all nodes are ready.

use std::fmt::Write as _;
use std::path::Path;

use quorate_api::PolicyDocument;
use quorate_api::bindings::BindingView;
use quorate_api::http::PolicyView;
use quorate_limits::Algorithm;

use super::CERTS;
use super::plan::{LocalNode, SERVER_PORT};
use crate::cli::output::escaped;
use crate::cli::{first_lines, object_name};

/// The nodes' addresses, the policies and bindings in force, and commands to paste.
pub(super) fn banner(
    members: &[LocalNode],
    policies: &[PolicyView],
    bindings: &[BindingView],
    data: &Path,
    is_secure: bool,
) -> String {
    let mut text = String::from("\nThe cluster is ready.\n\n");
    let scheme = if is_secure { "https" } else { "http" };
    for LocalNode { name, listen, .. } in members {
        let redis = listen.resp.map(|address| format!("  redis{}://{address}", if is_secure { "s" } else { "" }));
        let _ = writeln!(text, "  {name}  {scheme}://{}{}", listen.server, redis.unwrap_or_default());
    }
    let with_accounts = policies.iter().find(|view| view.policy.spec.accounts.is_some());
    let policies: Vec<_> = policies.iter().map(|view| format!("  {}", limits(&view.policy))).collect();
    if policies.is_empty() {
        text.push_str("\nThere are no policies, so every request is admitted.\n");
    } else {
        let _ = write!(text, "\nThese policies are in force:\n\n{}", first_lines(&policies));
    }
    if let Some(member) = members.first().filter(|_| !bindings.is_empty()) {
        let grpc = member.listen.grpc;
        let lines = bindings.iter().map(binding_line).collect::<Vec<_>>();
        let _ =
            write!(text, "\nThese bindings are in force; Envoy's ext_proc can call {grpc}:\n\n{}", first_lines(&lines));
    }
    text.push_str("\nOne quota holds across all nodes:\n\n");
    let ca = data.join(CERTS).join("ca.crt");
    let curl = if is_secure { format!("curl --cacert {}", ca.display()) } else { "curl".to_owned() };
    for (node, method, path) in [
        (0, "-X POST ", "/rate/increment?client_id=alice"),
        (1, "-X POST ", "/rate/increment?client_id=alice"),
        (2, "", "/rate/check?client_id=alice"),
        (0, "", "/v1/policies"),
        (0, "", "/v1/cluster"),
    ] {
        let server = members[node % members.len()].listen.server;
        let server = if is_secure { format!("https://{server}") } else { server.to_string() };
        let _ = writeln!(text, "  {curl} {method}'{server}{path}'");
    }
    if let Some(address) = members.first().and_then(|member| member.listen.resp) {
        let tls = if is_secure { format!(" --tls --cacert {}", ca.display()) } else { String::new() };
        let host = address.ip();
        let port = address.port();
        let _ = writeln!(text, "\nCount with a Redis client:\n\n  redis-cli -h {host} -p {port}{tls} INCR visits");
    }
    if let Some(member) = members.first().filter(|_| !is_secure) {
        let _ = writeln!(
            text,
            "\nWatch the cluster in a browser, or in a terminal:\n\n  http://{}/ui",
            member.listen.server
        );
        let server = member.listen.server;
        let flag = if server.port() == SERVER_PORT { String::new() } else { format!(" --server {server}") };
        let _ = writeln!(text, "  ratelimiter top{flag}");
        if let Some(view) = with_accounts {
            let _ = writeln!(text, "  ratelimiter accounts {}{flag}", object_name(&view.policy.metadata));
        }
        if !flag.is_empty() {
            let admin = member.listen.admin;
            let _ = writeln!(text, "\nChange policies:\n\n  ratelimiter apply --prune=false --server {admin} -f FILE");
        }
    }
    if let Some(member) = members.first().filter(|_| is_secure) {
        let socket = member.data_dir.join("admin.sock");
        let _ = writeln!(text, "\nManage the cluster:\n\n  ratelimiter status --server unix:{}", socket.display());
    }
    let _ = writeln!(text, "\nCtrl-C stops all nodes. Their data stays in {}.", data.display());
    text
}

/// The name of a binding with its keys, as in `shop/api: org and path in the domain api`.
fn binding_line(BindingView { document, .. }: &BindingView) -> String {
    let keys: Vec<_> = document.spec.keys.iter().map(|it| it.key.as_str()).collect();
    let name = object_name(&document.metadata);
    escaped(&format!("  {name}: {} in the domain {}", keys.join(" and "), document.spec.domain))
}

/// The name of a policy with its limits, as in `shop/search: 10 in 1m for each client_id`.
fn limits(policy: &PolicyDocument) -> String {
    let spec = &policy.spec;
    let limits = spec.limits.iter().map(|limit| {
        let amount =
            limit.unit.as_ref().map_or_else(|| limit.limit.to_string(), |unit| format!("{} {unit}", limit.limit));
        let text = match (limit.window, limit.period) {
            (Some(window), _) => format!("{amount} in {window}"),
            (None, Some(period)) => format!("{amount} per {}", format!("{period:?}").to_lowercase()),
            (None, None) if limit.algorithm == Algorithm::Balance => format!("a balance of {amount}"),
            (None, None) => format!("{amount} at once"),
        };
        let text = text + &limit.block_for.map_or_default(|time| format!(" (then blocked for {time})"));
        if limit.soft { text + " (soft)" } else { text }
    });
    let limits: Vec<_> = limits.collect();
    let clients = if spec.count_by.is_empty() {
        "everybody together".to_owned()
    } else {
        format!("each {}", spec.count_by.join(" and "))
    };
    format!("{}: {} for {clients}", object_name(&policy.metadata), limits.join(" and "))
}

#[cfg(test)]
mod tests {
    use quorate_api::http::Owner;
    use quorate_node_replica::built_in_policies::bucket_policy;

    use super::*;
    use crate::cli::dev::plan::members;
    use crate::cli::dev::tests::args;
    use crate::config::Host;

    #[test]
    fn banner_shows_policies_and_example_commands() {
        let view = PolicyView { policy: PolicyDocument::from(&bucket_policy()), revision: 1, owner: Owner::Builtin };
        for nodes in [1, 2, 3] {
            let members = members(&args(nodes), Host::default().loopback, |_| true);
            let banner = banner(&members, std::slice::from_ref(&view), &[], Path::new("/tmp/data"), false);
            assert!(banner.contains("curl -X POST '127.0.0.1:20001/rate/increment?client_id=alice'"), "{banner}");
            assert!(banner.contains("\n  quorate/bucket: 100 in 1m for each api_id\n"), "{banner}");
            assert!(banner.ends_with("Their data stays in /tmp/data.\n"), "{banner}");
            assert_eq!(banner.matches("\n  node-").count(), usize::from(nodes));
            let secure = super::banner(&members, &[], &[], Path::new("/tmp/data"), true);
            let command = "curl --cacert /tmp/data/certs/ca.crt -X POST 'https://127.0.0.1:20001/rate/increment";
            assert!(secure.contains(command) && secure.contains("unix:"), "{secure}");
        }
    }
}
