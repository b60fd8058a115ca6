//! Finds the overrides that may match a descriptor, by tuple space search.
//!
//! The *shape* of an override is which part of which values its conditions compare, such as all of `tenant` and the first five
//! bytes of `path`. An override is stored under a hash of its shape and of these parts. A lookup cuts the descriptor's values
//! by each shape of the policy. Unlike [`ConditionIndex`](crate::policy::condition_index::ConditionIndex), this is changed in
//! place, and where an override is stored does not depend on the others.

use std::hash::Hasher;

use imbl::{OrdMap, OrdSet};
use siphasher::sip::SipHasher13;

use crate::base::codec;
use crate::base::indexes::{change_sum, set_member};
use crate::log::overrides::{ALIKE_MAX, OverrideRefusal, SHAPES_MAX};
use crate::policy::PolicyKey;
use crate::policy::addresses::{Network, address_in};
use crate::policy::conditions::{KeyMatch, ValueMatch, value_of};
use crate::policy::quota_override::{OverrideId, QuotaOverride};

/// Under how many hashes one override is stored at most: the product of the lengths of its lists. Later lists are only verified.
const HASHES_MAX: usize = 256;
/// The memory of a hash in the index, of a shape, and of a part of a shape without its key.
const HASH_BYTES: u64 = 32;
const SHAPE_BYTES: u64 = 96;
const PART_BYTES: u64 = 64;

/// The part of a value that a condition compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ValueCut {
    Whole,
    /// With the length in bytes.
    Prefix(usize),
    Suffix(usize),
    /// With the length in bits.
    Ipv4(u8),
    Ipv6(u8),
}

/// Keys, each with a cut, in order.
type IndexShape = Vec<(String, ValueCut)>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MatchIndex {
    /// The shapes of each policy, and how many hashes have them.
    shapes: OrdMap<(PolicyKey, IndexShape), u64>,
    hashes: OrdSet<(u64, OverrideId)>,
    shape_bytes: u64,
}

impl MatchIndex {
    pub fn bytes(&self) -> u64 {
        self.shape_bytes + self.hashes.len() as u64 * HASH_BYTES
    }

    /// Adds an override, or removes it. The error is the bound that it has exceeded; it is added nevertheless.
    pub fn index(
        &mut self,
        (policy, id): (PolicyKey, OverrideId),
        definition: &QuotaOverride,
        is_added: bool,
    ) -> Result<(), OverrideRefusal> {
        let mut result = Ok(());
        for parts in combinations(&definition.matches) {
            let mut hasher = hasher(policy);
            for (key, cut, part) in &parts {
                absorb(&mut hasher, key, *cut, part);
            }
            let (hash, shapes) = (hasher.finish(), self.shapes.len());
            let shape: IndexShape = parts.iter().map(|(key, cut, _)| ((*key).to_owned(), *cut)).collect();
            let bytes = SHAPE_BYTES + shape.iter().map(|(key, _)| PART_BYTES + key.len() as u64).sum::<u64>();
            change_sum(&mut self.shapes, (policy, shape), 1, is_added);
            set_member(&mut self.hashes, (hash, id), is_added);
            if self.shapes.len() < shapes {
                self.shape_bytes -= bytes;
            } else if self.shapes.len() > shapes {
                self.shape_bytes += bytes;
                if self.shapes_of(policy).nth(SHAPES_MAX).is_some() {
                    result = Err(OverrideRefusal::TooManyShapes(definition.name.clone()));
                }
            }
            if is_added && self.under(hash).nth(ALIKE_MAX).is_some() {
                result = Err(OverrideRefusal::TooManyAlike(definition.name.clone()));
            }
        }
        result
    }

    /// The overrides of a policy that may match, in no particular order, and some more than once.
    pub fn candidates(&self, policy: PolicyKey, entries: &[(String, String)]) -> impl Iterator<Item = OverrideId> {
        self.shapes_of(policy)
            .filter_map(move |shape| hash_of(policy, shape, entries))
            .flat_map(|hash| self.under(hash))
    }

    fn shapes_of(&self, policy: PolicyKey) -> impl Iterator<Item = &IndexShape> {
        let all = self.shapes.range((policy, IndexShape::new())..);
        all.map_while(move |((other, shape), _)| (*other == policy).then_some(shape))
    }

    fn under(&self, hash: u64) -> impl Iterator<Item = OverrideId> {
        self.hashes.range((hash, OverrideId(0))..=(hash, OverrideId(u64::MAX))).map(|(_, id)| *id)
    }
}

/// A key, a cut, and the part that the key's value must have there.
type ValuePart<'a> = (&'a str, ValueCut, Vec<u8>);

/// Each way in which the indexed conditions can hold, as parts in order.
fn combinations(conditions: &[KeyMatch]) -> Vec<Vec<ValuePart<'_>>> {
    let mut all = vec![Vec::new()];
    for list in conditions.iter().filter_map(alternatives) {
        if all.len() > 1 && list.len() > 1 && all.len() * list.len() > HASHES_MAX {
            continue;
        }
        let longer = |parts: &Vec<_>, part: &_| [parts.as_slice(), std::slice::from_ref(part)].concat();
        all = all.iter().flat_map(|parts| list.iter().map(|part| longer(parts, part))).collect();
    }
    for parts in &mut all {
        parts.sort();
    }
    all
}

/// The parts of which a value must have one; `None` for a negation.
fn alternatives(KeyMatch { key, value }: &KeyMatch) -> Option<Vec<ValuePart<'_>>> {
    let text = |cut: ValueCut, text: &str| (key.as_str(), cut, text.as_bytes().to_vec());
    let network = |network: &Network| {
        let cut = if network.is_ipv6() { ValueCut::Ipv6 } else { ValueCut::Ipv4 };
        (key.as_str(), cut(network.bits()), codec::encode(network))
    };
    Some(match value {
        ValueMatch::Exact(value) => vec![text(ValueCut::Whole, value)],
        ValueMatch::In(values) => values.iter().map(|value| text(ValueCut::Whole, value)).collect(),
        ValueMatch::Prefix(prefix) => vec![text(ValueCut::Prefix(prefix.len()), prefix)],
        ValueMatch::Any => vec![text(ValueCut::Prefix(0), "")],
        ValueMatch::Suffix(suffix) => vec![text(ValueCut::Suffix(suffix.len()), suffix)],
        ValueMatch::Cidr(networks) => networks.iter().map(network).collect(),
        ValueMatch::Not(_) => return None,
    })
}

/// The hash of a descriptor by a shape; `None` if it lacks one of the parts.
fn hash_of(policy: PolicyKey, shape: &IndexShape, entries: &[(String, String)]) -> Option<u64> {
    let mut hasher = hasher(policy);
    for (key, cut) in shape {
        let value = value_of(entries, key)?;
        let (bytes, network) = (value.as_bytes(), &mut Vec::new());
        let part = match *cut {
            ValueCut::Whole => bytes,
            ValueCut::Prefix(length) => bytes.get(..length)?,
            ValueCut::Suffix(length) => &bytes[bytes.len().checked_sub(length)?..],
            ValueCut::Ipv4(bits) | ValueCut::Ipv6(bits) => {
                *network = codec::encode(&Network::of(address_in(value)?, bits));
                network
            }
        };
        absorb(&mut hasher, key, *cut, part);
    }
    Some(hasher.finish())
}

fn hasher(policy: PolicyKey) -> SipHasher13 {
    SipHasher13::new_with_keys(policy.0, 0)
}

/// The hash decides whether a write is refused, so it must not depend on the platform.
fn absorb(hasher: &mut SipHasher13, key: &str, cut: ValueCut, part: &[u8]) {
    let kind = match cut {
        ValueCut::Whole => 0,
        ValueCut::Prefix(_) => 1,
        ValueCut::Suffix(_) => 2,
        ValueCut::Ipv4(_) => 3,
        ValueCut::Ipv6(_) => 4,
    };
    hasher.write_u64((key.len() as u64) << 32 | (part.len() as u64) << 8 | kind);
    hasher.write(key.as_bytes());
    hasher.write(part);
}
