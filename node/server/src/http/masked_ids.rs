//! Whoever knows the id of a bucket can use its quota, so readers see only its start. They can name a client by that.

use std::cell::LazyCell;
use std::sync::Arc;

use quorate_limits::{AccountKeys, AccountPeriod, Adjustment};
use quorate_node_replica::built_in_policies::{BUCKET_DOMAIN, masked_ids, shown_value};

use super::HttpState;

/// A period of a policy in this domain, as readers may see it.
pub(super) fn mask(domain: &str, mut period: AccountPeriod) -> AccountPeriod {
    if domain == BUCKET_DOMAIN {
        period.client = masked_client(domain, &period.client);
        if let Some(terms) = &mut period.terms {
            terms.keys = terms.keys.as_ref().and_then(|keys| {
                let shown: Vec<_> = keys.iter().map(|(key, value)| (key, shown_value(domain, key, value))).collect();
                AccountKeys::of(shown.iter().map(|(key, value)| (*key, value.as_str())))
            });
        }
    }
    period
}

/// The same for an adjustment.
pub(super) fn mask_adjustment(domain: &str, mut adjustment: Adjustment) -> Adjustment {
    if domain == BUCKET_DOMAIN {
        adjustment.client = adjustment.client.map(|client| masked_client(domain, &client));
    }
    adjustment
}

fn masked_client(domain: &str, client: &[(String, String)]) -> Arc<[(String, String)]> {
    client.iter().map(|(key, value)| (key.clone(), shown_value(domain, key, value))).collect()
}

/// Replaces masked ids by the real ones.
pub(super) fn unmask<'a, Text: AsRef<str> + From<String> + 'a>(
    http_state: &HttpState,
    domain: &str,
    entries: impl IntoIterator<Item = &'a mut (Text, Text)>,
) -> Result<(), String> {
    let buckets = LazyCell::new(|| http_state.node.limiter().buckets());
    for (key, text) in entries {
        let key = key.as_ref();
        let value = text.as_ref();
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
