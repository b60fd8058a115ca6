//! The lines of an access log as the requests that a gateway would have sent.

use std::collections::BTreeSet;

use quorate_access_log::Log;
use quorate_api::PolicyFiles;
use quorate_limits::feature_level::LATEST;
use quorate_limits::{Date, Descriptor, KeyValue, Level, Request};
use quorate_node_server::{path_value, plain_value};

/// The keys on which decisions depend. Only their values are kept in memory.
pub(super) fn keys_of(files: &PolicyFiles) -> Vec<String> {
    let policies = || files.policies.iter();
    let names: BTreeSet<_> = policies().map(|policy| (&policy.name.namespace, &policy.name.name)).collect();
    let objects = files.overrides.iter().filter(|it| names.contains(&(&it.name.namespace, &it.policy)));
    let conditions = policies()
        .flat_map(|policy| policy.matches.iter().chain(policy.overrides.iter().flat_map(|it| &it.matches)))
        .chain(objects.flat_map(|it| &it.matches));
    let keys: BTreeSet<_> = conditions.map(|it| &it.key).chain(policies().flat_map(|it| &it.count_by)).collect();
    keys.into_iter().cloned().collect()
}

/// A request is identified by its index in the order of time.
pub(super) struct Traffic {
    pub log: Log,
    pub domain: String,
    /// Those with which `log` was read.
    pub keys: Vec<String>,
}

impl Traffic {
    pub fn len(&self) -> usize {
        self.log.requests().len()
    }

    pub fn date(&self, index: usize) -> Date {
        Date(self.log.request(index).map_or(0, |line| line.time_micros().saturating_mul(1000)))
    }

    pub fn first_date(&self) -> Date {
        self.date(0)
    }

    pub fn last_date(&self) -> Date {
        self.date(self.len().saturating_sub(1))
    }

    pub fn request(&self, index: usize) -> Request {
        Request::of(&self.domain, self.descriptor(index))
    }

    pub fn descriptor(&self, index: usize) -> Descriptor {
        let line = self.log.request(index);
        let mut descriptor = Descriptor::default();
        for (position, key) in self.keys.iter().enumerate() {
            let Some(bytes) = line.and_then(|line| line.value(position)) else { continue };
            let value = if self.log.is_path(position) {
                path_value(key, bytes, Level(LATEST), &mut descriptor.whole_paths)
            } else {
                plain_value(key, bytes.to_vec(), Level(LATEST), &mut descriptor.whole_paths)
            };
            descriptor.entries.push((key.as_str().into(), value.into()));
        }
        // The matcher skips an empty descriptor, but `countBy: []` must count it. This entry stands for the keys that were not kept.
        if descriptor.entries.is_empty() {
            descriptor.entries.push(KeyValue::default());
        }
        descriptor
    }

    /// The keys that no line has.
    pub fn missing_keys(&self) -> impl Iterator<Item = &String> {
        self.keys.iter().enumerate().filter(|(position, _)| self.log.values(*position).len() == 0).map(|(_, key)| key)
    }
}
