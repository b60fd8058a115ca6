//! The bindings of a set of files.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::binding::Binding;
use quorate_limits::{Policy, PolicyName};
use serde_yaml::Value;

use super::places::ObjectPlace;
use super::{FileError, FileSet};
use crate::binding_warnings::{own_warnings, policy_warnings};
use crate::document::{ERRORS_MAX, ParsedBinding, binding_from_value};
use crate::error::FieldError;
use crate::http::policy_ref;

/// How many pairs of a binding and a policy of its domain are compared. Later bindings get no such warnings.
const COMPARISONS_MAX: usize = 5_000_000;

const FAIL_OPEN: &str = "has no effect in a file, because only the operator configures gateways; set it in the gateway, \
    such as failure_mode_allow in Envoy";

impl FileSet {
    pub(super) fn add_binding(&mut self, place: ObjectPlace, value: Value) {
        // A file with `clusterRef` is meant for Kubernetes too.
        let spec = &value["spec"];
        let has_idle_flag = spec["failOpen"] == true && spec["clusterRef"].is_null();
        let ParsedBinding { binding, rounded_weight } = match binding_from_value(value) {
            Ok(parsed) => parsed,
            Err(errors) => return self.add_invalid(&place, errors),
        };
        let is_same = |index| self.read.bindings.get(index) == Some(&binding);
        if let Some(duplicate) = self.bindings.duplicate(&binding.name, &place, is_same) {
            return self.add_duplicate(duplicate);
        }
        self.bindings.encoded_bytes += binding.encoded_bytes() as u64;
        let count_max = Binding::COUNT_MAX;
        let bytes_max = Binding::TABLE_BYTES_MAX;
        if self.read.bindings.len() as u64 >= count_max || self.bindings.encoded_bytes > bytes_max {
            let message = format!(
                "does not fit: a cluster takes at most {count_max} bindings, with {bytes_max} bytes in all when they \
                 are encoded; remove some, or list several routes in one"
            );
            return self.add_overflow(&place, message);
        }
        let taken = self.claim_routes(&binding);
        self.add_invalid(&place, taken);
        let idle = has_idle_flag.then(|| FieldError::new("spec.failOpen", FAIL_OPEN));
        self.warn(
            own_warnings(&binding).into_iter().chain(rounded_weight).chain(idle).map(|warning| place.of(warning)),
        );
        self.bindings.add(&binding.name, place);
        self.read.bindings.push(binding);
    }

    /// The error for each route that an earlier binding has. It is no warning, because a cluster refuses the whole set.
    fn claim_routes(&mut self, binding: &Binding) -> Vec<FieldError> {
        let claim = |(i, name): (usize, &String)| {
            let route = PolicyName { namespace: binding.name.namespace.clone(), name: name.clone() };
            let first = self.routes.entry(route.clone()).or_insert_with(|| binding.name.clone());
            let (ObjectPlace { file, document, .. }, _) = self.bindings.by_name.get(first)?;
            let message = format!(
                "the route {} already has the binding {} in {file}, document {document}; keep it in one of them",
                policy_ref(&route),
                policy_ref(first)
            );
            Some(FieldError::new(format!("spec.targetRefs[{i}].name"), message))
        };
        binding.routes.iter().enumerate().filter_map(claim).collect()
    }

    /// The warnings from comparing the bindings with the policies of the files.
    pub(super) fn binding_misfits(&self) -> Vec<FileError> {
        let found = misfits(&self.read.bindings, &self.read.policies).filter_map(|(binding, mut warning)| {
            warning.message += " (judged by the policies in these files)";
            self.bindings.of(&binding.name, warning)
        });
        found.take(ERRORS_MAX).collect()
    }
}

/// The likely mistakes of many bindings together with all `policies` of their cluster, in bounded time.
pub fn misfits<'a>(
    bindings: &'a [impl Borrow<Binding>],
    policies: impl IntoIterator<Item = &'a Policy>,
) -> impl Iterator<Item = (&'a Binding, FieldError)> {
    let bindings = bindings.iter().map(Borrow::<Binding>::borrow);
    let mut by_domain: BTreeMap<_, Vec<_>> = bindings.clone().map(|binding| (&binding.domain, Vec::new())).collect();
    for policy in policies {
        by_domain.entry(&policy.domain).and_modify(|own| own.push(policy));
    }
    let mut compared = 0;
    let of_each = bindings.map_while(move |binding| {
        let own = by_domain.get(&binding.domain)?;
        compared += own.iter().map(|policy| 1 + policy.overrides.len()).sum::<usize>();
        (compared <= COMPARISONS_MAX).then(|| (binding, policy_warnings(binding, own.iter().copied())))
    });
    of_each.flat_map(|(binding, warnings)| warnings.into_iter().map(move |warning| (binding, warning.mistake)))
}

/// The [`misfits`] that a change of the policies causes in bindings that stay as they are.
pub fn new_misfits<'a>(
    bindings: &'a [impl Borrow<Binding>],
    before: impl IntoIterator<Item = &'a Policy>,
    after: impl IntoIterator<Item = &'a Policy>,
) -> impl Iterator<Item = (&'a Binding, FieldError)> {
    let known: BTreeSet<_> =
        misfits(bindings, before).map(|(binding, warning)| (&binding.name, warning.message)).collect();
    misfits(bindings, after)
        .filter(move |(binding, warning)| !known.contains(&(&binding.name, warning.message.clone())))
}
