//! Counts the operator's requests in the audit log of the API server.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::Duration;

use quorate_harness::cluster::pause;
use serde_json::Value;

/// Logs each request of the user `operator` once, when it arrives.
pub const POLICY: &str = "\
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [ResponseStarted, ResponseComplete, Panic]
rules:
- {level: Metadata, users: [operator]}
- {level: None}
";

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// For the operator's `Lease`. These are in no other count.
    pub lease: u32,
    pub reads: u32,
    pub writes: u32,
    /// Reads and writes by verb and resource.
    pub kinds: BTreeMap<String, u32>,
}

impl Requests {
    /// Waits for `span`, and returns the requests that arrived meanwhile.
    pub async fn during(log: &Path, span: Duration) -> Result<Self, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", log.display());
        let mut file = File::open(log).map_err(failed)?;
        file.seek(SeekFrom::End(0)).map_err(failed)?;
        pause(span).await;
        let mut lines = String::new();
        file.read_to_string(&mut lines).map_err(failed)?;
        Ok(Self::count(&lines))
    }

    fn count(lines: &str) -> Self {
        let mut requests = Self::default();
        // The first and the last line may be incomplete.
        for request in lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let verb = request["verb"].as_str().unwrap_or_default();
            let resource = request["objectRef"]["resource"].as_str().unwrap_or("other");
            if resource == "leases" {
                requests.lease += 1;
                continue;
            }
            if matches!(verb, "get" | "list" | "watch") {
                requests.reads += 1;
            } else {
                requests.writes += 1;
            }
            *requests.kinds.entry(format!("{verb} {resource}")).or_default() += 1;
        }
        requests
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_is_counted_apart_from_reads_and_writes() {
        let requests = [("update", "leases"), ("list", "pods"), ("list", "pods"), ("patch", "services")];
        let lines = requests.map(|(verb, to)| format!(r#"{{"verb":"{verb}","objectRef":{{"resource":"{to}"}}}}"#));
        let kinds = [("list pods".to_owned(), 2), ("patch services".to_owned(), 1)].into();
        let counted = Requests::count(&format!("{}\n{{\"verb\"", lines.join("\n")));
        assert_eq!(counted, Requests { lease: 1, reads: 2, writes: 1, kinds });
    }
}
