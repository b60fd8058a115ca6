//! What policies expect of the keys of a request. Only for people: no decision depends on it.

use std::collections::BTreeSet;

use super::{Matched, Rules};
use crate::policy::Policy;
use crate::policy::addresses::ClientAddress;
use crate::policy::conditions::KeyValue;
use crate::policy::request::Request;

impl Rules {
    /// The entries of a request whose values are no addresses, although they are read as such: by a policy of its domain,
    /// or by a `QuotaOverride` of a policy that it has matched.
    #[inline]
    pub fn invalid_addresses<'a>(&self, request: &'a Request, matched: &Matched) -> Vec<&'a KeyValue> {
        let reads_addresses = self.has_address_keys || self.overrides.reads_addresses();
        if reads_addresses { self.find_invalid_addresses(request, matched) } else { Vec::new() }
    }

    fn find_invalid_addresses<'a>(&self, request: &'a Request, matched: &Matched) -> Vec<&'a KeyValue> {
        let Some(domain) = self.domains.get(request.domain.as_str()) else { return Vec::new() };
        if domain.address_keys.is_empty() && !self.overrides.reads_addresses() {
            return Vec::new();
        }
        let rows = matched.charges.iter().filter_map(|charge| self.table.row(charge.policy));
        let keys = rows.flat_map(|row| self.overrides.keys(row));
        let of_objects: BTreeSet<_> = keys.filter_map(|(key, is_address)| is_address.then_some(key)).collect();
        let entries = request.descriptors.iter().flat_map(|descriptor| &descriptor.entries);
        let expected =
            entries.filter(|(key, _)| domain.address_keys.contains(key.as_str()) || of_objects.contains(key.as_str()));
        expected.filter(|(_, value)| ClientAddress::parse(value, self.level).is_none()).collect()
    }

    /// The keys that decide which override of a policy applies. Those that `QuotaOverride`s only negate are missing.
    pub fn override_keys<'a>(&'a self, policy: &'a Policy) -> BTreeSet<&'a str> {
        let inline = policy.overrides.iter().flat_map(|it| &it.matches).map(|condition| condition.key.as_str());
        let objects = self.table.find(&policy.name).into_iter().flat_map(|(_, row)| self.overrides.keys(row));
        inline.chain(objects.map(|(key, _)| key)).collect()
    }
}

/// Those in `addresses`, and those of `cidr` conditions. Some repeat.
pub(super) fn address_keys(policy: &Policy) -> impl Iterator<Item = &String> {
    let conditions = policy.matches.iter().chain(policy.overrides.iter().flat_map(|it| &it.matches));
    let compared = conditions.filter(|condition| condition.is_on_address()).map(|condition| &condition.key);
    policy.options.addresses.iter().map(|it| &it.key).chain(compared)
}
