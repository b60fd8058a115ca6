//! The policies that a cluster enforces although no `QuotaPolicy` asks for them, for example after a restore. Pure.

use serde_json::Value;

const NAMED_MAX: usize = 5;

/// `shop/a, shop/b and 7 more`; `None` if there are none.
pub fn policies(cluster: &Value) -> Option<String> {
    let status = &cluster["status"]["policies"];
    let names: Vec<_> = status["retained"].as_array()?.iter().filter_map(Value::as_str).take(NAMED_MAX).collect();
    let more = status["retainedCount"].as_u64().unwrap_or(0).saturating_sub(names.len() as u64);
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    (!names.is_empty()).then(|| names.join(", ") + &more)
}
