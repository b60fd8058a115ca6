//! The requests of the `/bucket` API by client name.

use std::collections::HashMap;

use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, Registry};

/// The maximum number of clients that are named in a label.
pub const LABELLED_CLIENTS_MAX: usize = 1000;
/// The label for all other clients. No client has this name.
const OTHERS: &str = "";

/// `requests_by_client{client=}`.
pub struct RequestsByClient {
    counters: IntCounterVec,
    /// Handles of the labels in use. Its size bounds their number.
    named: Mutex<HashMap<String, IntCounter>>,
}

impl RequestsByClient {
    pub(super) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let counters = super::described::REQUESTS_BY_CLIENT.counters()?;
        Ok(Self { counters: super::add(registry, counters)?, named: Mutex::default() })
    }

    pub fn count(&self, name: &str) {
        let mut named = self.named.lock();
        if let Some(counter) = named.get(name) {
            counter.inc();
        } else if named.len() < LABELLED_CLIENTS_MAX {
            let counter = self.counters.with_label_values(&[name]);
            counter.inc();
            named.insert(name.to_owned(), counter);
        } else {
            self.counters.with_label_values(&[OTHERS]).inc();
        }
    }
}
