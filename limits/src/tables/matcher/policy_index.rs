//! Finds the policies that may match a descriptor: by their first template if they have one, and then by their other conditions.

use std::collections::BTreeMap;

use super::{IndexedPolicy, Rules};
use crate::policy::Policy;
use crate::policy::condition_index::ConditionIndex;
use crate::policy::path_template::{PATH_BYTES_MAX, PathMatch, TemplateIndex};
use crate::policy::request::{Descriptor, Request};

pub(super) struct PolicyIndex {
    pub plain: ConditionIndex,
    /// By the key of the template.
    templates: BTreeMap<String, TemplateIndex<ConditionIndex>>,
}

impl PolicyIndex {
    pub fn build<'a>(policies: impl Iterator<Item = (u32, &'a Policy)>) -> Self {
        let mut plain = Vec::new();
        let mut templates = BTreeMap::<&str, TemplateIndex<Vec<_>>>::new();
        for (number, policy) in policies {
            let group = match policy.templates().next() {
                Some((key, template)) => templates.entry(key).or_default().get_or_default(template),
                None => &mut plain,
            };
            group.push((number, policy.matches.as_slice(), policy.count_by.as_slice()));
        }
        let index = |group: Vec<_>| ConditionIndex::build(group.into_iter());
        let templates = templates.into_iter().map(|(key, groups)| (key.to_owned(), groups.map(index))).collect();
        Self { plain: index(plain), templates }
    }

    pub fn has_templates(&self) -> bool {
        !self.templates.is_empty()
    }

    /// Calls `found` with each policy whose templates all match, and whose other conditions may hold.
    pub fn by_templates(
        &self,
        policies: &[IndexedPolicy],
        descriptor: &Descriptor,
        mut found: impl FnMut(&IndexedPolicy, PathMatch),
    ) {
        for (key, templates) in &self.templates {
            let Some(path) = descriptor.path(key) else { continue };
            templates.matching(path, |group, first| {
                group.candidates(&descriptor.entries, |number| {
                    let Some(indexed) = policies.get(number as usize) else { return };
                    let others = indexed.policy.templates().skip(1);
                    let all = others.map(|(key, template)| descriptor.matching(key, template)).fold(first, Ord::min);
                    if all != PathMatch::Never {
                        found(indexed, all);
                    }
                });
            });
        }
    }
}

impl Rules {
    /// Whether a template of an enforced policy in the request's domain would have to read more than [`PATH_BYTES_MAX`].
    /// Such a request is denied without a charge. A report is never denied, and every template counts it.
    pub fn has_too_long_path(&self, request: &Request) -> bool {
        let checks = request.descriptors.iter().filter(|descriptor| !descriptor.is_report);
        checks.flat_map(|descriptor| descriptor.whole_paths.iter()).any(|(key, path)| {
            path.len() > PATH_BYTES_MAX
                && self.domains.get(request.domain.as_str()).is_some_and(|domain| domain.path_keys.contains(key))
        })
    }
}
