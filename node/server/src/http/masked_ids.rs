//! Whoever knows the id of a bucket can use its quota, so readers see only its start. They can name a client by that.

use std::cell::LazyCell;

use quorate_limits::AccountPeriod;
use quorate_node_replica::built_in_policies::{BUCKET_DOMAIN, masked_ids, shown_value};

use super::Doors;

/// A period of a policy in this domain, as readers may see it.
pub(super) fn mask(domain: &str, mut period: AccountPeriod) -> AccountPeriod {
    if domain == BUCKET_DOMAIN {
        period.client =
            period.client.iter().map(|(key, value)| (key.clone(), shown_value(domain, key, value))).collect();
    }
    period
}

/// Replaces masked ids by the real ones.
pub(super) fn unmask<'a, Text: AsRef<str> + From<String> + 'a>(
    doors: &Doors,
    domain: &str,
    entries: impl IntoIterator<Item = &'a mut (Text, Text)>,
) -> Result<(), String> {
    let buckets = LazyCell::new(|| doors.node.limiter().buckets());
    for (key, text) in entries {
        let (key, value) = (key.as_ref(), text.as_ref());
        let Some(range) = masked_ids(domain, key, value) else { continue };
        let ids = buckets.iter().map(|(_, id)| id).filter(|id| range.contains(id));
        *text = match ids.collect::<Vec<_>>()[..] {
            [id] => id.to_string().into(),
            [] => return Err(format!("{key}: no bucket has an id like {value:?}; it may have been deleted")),
            _ => return Err(format!("{key}: several buckets have an id like {value:?}; give the whole id")),
        };
    }
    Ok(())
}
