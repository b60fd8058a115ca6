//! The use of quotas as CSV.

use std::fmt::Write as _;

use quorate_api::usage::{ClientUsage, UsageAnswer};

use crate::http::csv_cell::cell;

/// A line for each client, as in RFC 4180.
pub(super) fn of(usage: &UsageAnswer) -> String {
    let mut csv =
        "policy,client,hits,denied,near_limit,error,reporting,members,restarted,seconds,domain\r\n".to_owned();
    let shared = format!("{},{},{},{}", usage.reporting, usage.members, usage.restarted, usage.seconds);
    for policy in &usage.policies {
        // The name of a policy consists of DNS names, so it is no formula and needs no quotes.
        let name = &policy.policy;
        let error = policy.error;
        let domain = cell(&policy.domain);
        for ClientUsage { client, hits, denied, near_limit, .. } in &policy.clients {
            let entries: Vec<_> = client.iter().map(|(key, value)| format!("{key}={value}")).collect();
            let client = cell(&entries.join(" "));
            let _ = write!(csv, "{name},{client},{hits},{denied},{near_limit},{error},{shared},{domain}\r\n");
        }
    }
    csv
}
