//! Finds the overrides that may match a descriptor, by tuple space search.
//!
//! The *shape* of an override is which part of which values its conditions compare, such as all of `tenant` and the first five
//! bytes of `path`. An override is stored under a hash of its shape and of these parts. A lookup cuts the descriptor's values
//! by each shape of the policy. Unlike [`ConditionIndex`](crate::policy::condition_index::ConditionIndex), this is changed in
//! place, and writing an override never moves another.
//!
//! If the lists of an override have too many combinations, only some are indexed, first of all its [`LeadList`].

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::hash::Hasher;
use std::sync::Arc;

use imbl::OrdMap;
use siphasher::sip::SipHasher13;

use super::hashes::IdsByHash;
use crate::base::codec;
use crate::base::level::{LATEST, Level};
use crate::base::step_count;
use crate::log::overrides::{ALIKE_MAX, OverrideRefusal, SHAPES_MAX};
use crate::policy::PolicyKey;
use crate::policy::addresses::{ClientAddress, Network};
use crate::policy::conditions::{KeyMatch, KeyValue, ValueMatch, value_of};
use crate::policy::quota_override::{OverrideId, QuotaOverride};

/// Under how many hashes one override is stored at most: the product of the lengths of its lists. Other lists are only verified.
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

impl ValueCut {
    fn is_of_address(self) -> bool {
        matches!(self, Self::Ipv4(_) | Self::Ipv6(_))
    }
}

/// The position of the condition by whose list an override is indexed in any case. It is chosen when the override is written and
/// stored with it. Without one, lists are indexed in the order of the conditions.
pub(super) type LeadList = Option<usize>;

/// Keys, each with a cut, in order.
type IndexShape = Arc<[(String, ValueCut)]>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MatchIndex {
    /// The shapes of each policy in order, and how many hashes have them.
    shapes: OrdMap<PolicyKey, Arc<Vec<(IndexShape, u64)>>>,
    hashes: IdsByHash,
    shape_bytes: u64,
    /// How many parts of all shapes read an address.
    address_parts: usize,
    /// See [`Level::indexes_overrides_in_any_order`].
    pub chooses_lists: bool,
}

impl MatchIndex {
    pub fn bytes(&self) -> u64 {
        self.shape_bytes + self.hashes.len() * HASH_BYTES
    }

    /// The list under which the fewest other overrides are stored, the longest among equals. `None` if all lists are indexed.
    pub fn lead_list(&self, definition: &QuotaOverride) -> LeadList {
        let conditions = &definition.matches;
        let mut lengths = conditions.iter().map(|condition| list_length(&condition.value)).filter(|length| *length > 1);
        let first = lengths.next().filter(|_| self.chooses_lists)?;
        let product = lengths.fold(first, usize::saturating_mul);
        if product == first || product <= HASHES_MAX {
            return None;
        }
        let policy = PolicyKey::of(&definition.name.namespace, &definition.policy);
        let mut best = None;
        let mut fewest = ALIKE_MAX + 1;
        for (position, _) in longest_first(conditions).into_iter().filter(|(_, list)| list.len() > 1) {
            let mut most = 0;
            for parts in combinations(conditions, Some(position)) {
                most = most.max(self.under(hash_of_parts(policy, &parts)).take(fewest).count());
                if most == fewest {
                    break;
                }
            }
            if most < fewest {
                (best, fewest) = (Some(position), most);
            }
            if fewest == 0 {
                break;
            }
        }
        best
    }

    /// Adds an override, or removes it. The error is the bound that it has exceeded; it is added nevertheless.
    pub fn index(
        &mut self,
        (policy, id, lead): (PolicyKey, OverrideId, LeadList),
        definition: &QuotaOverride,
        is_added: bool,
    ) -> Result<(), OverrideRefusal> {
        let mut result = Ok(());
        for parts in combinations(&definition.matches, lead) {
            let hash = hash_of_parts(policy, &parts);
            let shape = parts.iter().map(|(key, cut, _)| ((*key).to_owned(), *cut)).collect();
            self.hashes.set(hash, id, is_added);
            if self.count_shape(policy, shape, is_added) && self.shapes_of(policy).len() > SHAPES_MAX {
                result = Err(OverrideRefusal::TooManyShapes(definition.name.clone()));
            }
            if is_added && self.under(hash).nth(ALIKE_MAX).is_some() {
                result = Err(OverrideRefusal::TooManyAlike(definition.name.clone()));
            }
        }
        result
    }

    /// What must go after an override has exceeded a bound: itself if it has added too many shapes, or else the lowest id under
    /// each of its hashes that has too many.
    pub fn surplus(
        &self,
        (policy, id, lead): (PolicyKey, OverrideId, LeadList),
        definition: &QuotaOverride,
    ) -> Vec<OverrideId> {
        if self.shapes_of(policy).len() > SHAPES_MAX {
            return vec![id];
        }
        let all = combinations(&definition.matches, lead);
        let alike = all.iter().map(|parts| self.hashes.get(hash_of_parts(policy, parts)));
        alike.filter(|ids| ids.len() > ALIKE_MAX).filter_map(|ids| ids.first().copied()).collect()
    }

    /// Counts one hash more or less for a shape. Returns whether the shape is new.
    fn count_shape(&mut self, policy: PolicyKey, shape: IndexShape, is_added: bool) -> bool {
        let bytes = SHAPE_BYTES + shape.iter().map(|(key, _)| PART_BYTES + key.len() as u64).sum::<u64>();
        let address_parts = shape.iter().filter(|(_, cut)| cut.is_of_address()).count();
        let shapes = Arc::make_mut(self.shapes.entry(policy).or_default());
        let position = shapes.binary_search_by(|(other, _)| other.cmp(&shape));
        match position {
            Ok(at) if is_added => shapes[at].1 += 1,
            Ok(at) if shapes[at].1 > 1 => shapes[at].1 -= 1,
            Ok(at) => {
                shapes.remove(at);
                self.shape_bytes -= bytes;
                self.address_parts -= address_parts;
            }
            Err(at) if is_added => {
                shapes.insert(at, (shape, 1));
                self.shape_bytes += bytes;
                self.address_parts += address_parts;
            }
            Err(_) => {}
        }
        if shapes.is_empty() {
            self.shapes.remove(&policy);
        }
        is_added && position.is_err()
    }

    /// The overrides of a policy that may match, in no particular order, and some more than once.
    pub fn candidates(&self, policy: PolicyKey, entries: &[KeyValue]) -> impl Iterator<Item = OverrideId> {
        self.hashes_of(policy, entries).flat_map(|hash| self.under(hash)).inspect(|_| step_count::add())
    }

    /// The hashes of a descriptor by the shapes of a policy.
    pub fn hashes_of(&self, policy: PolicyKey, entries: &[KeyValue]) -> impl Iterator<Item = u64> {
        self.shapes_of(policy).filter_map(move |shape| hash_of(policy, shape, entries))
    }

    /// The overrides that share a place in the index with this one, as those with the same conditions do.
    pub fn alike(&self, definition: &QuotaOverride) -> impl Iterator<Item = OverrideId> {
        let policy = PolicyKey::of(&definition.name.namespace, &definition.policy);
        let conditions = &definition.matches;
        // Which lists of the others are indexed depends on when they were written.
        let lists = (0..conditions.len()).filter(|at| list_length(&conditions[*at].value) > 1);
        let first = |lead| Some(hash_of_parts(policy, combinations(conditions, lead).first()?));
        let hashes: BTreeSet<_> = lists.map(Some).chain([None]).filter_map(first).collect();
        hashes.into_iter().flat_map(|hash| self.under(hash))
    }

    /// The keys of the indexed conditions of a policy's overrides, and whether each is read as an address. Some repeat.
    pub fn keys(&self, policy: PolicyKey) -> impl Iterator<Item = (&str, bool)> {
        let parts = self.shapes_of(policy).flat_map(|shape| shape.iter());
        parts.map(|(key, cut)| (key.as_str(), cut.is_of_address()))
    }

    /// Whether any of the [`keys`](Self::keys) of any policy is read as an address.
    pub fn reads_addresses(&self) -> bool {
        self.address_parts > 0
    }

    fn shapes_of(&self, policy: PolicyKey) -> impl ExactSizeIterator<Item = &IndexShape> {
        self.shapes.get(&policy).map_or(&[][..], |shapes| shapes).iter().map(|(shape, _)| shape)
    }

    fn under(&self, hash: u64) -> impl Iterator<Item = OverrideId> {
        self.hashes.get(hash).iter().copied()
    }
}

/// The hash under which an override is stored; `None` if it has a list, and so several.
pub(super) fn only_hash(definition: &QuotaOverride) -> Option<u64> {
    let [parts] = &combinations(&definition.matches, None)[..] else { return None };
    Some(hash_of_parts(PolicyKey::of(&definition.name.namespace, &definition.policy), parts))
}

/// A key, a cut, and the part that the key's value must have there.
type ValuePart<'a> = (&'a str, ValueCut, Vec<u8>);

/// Each way in which the indexed conditions can hold, as parts in order.
fn combinations(conditions: &[KeyMatch], lead: LeadList) -> Vec<Vec<ValuePart<'_>>> {
    let lists: Vec<_> = if lead.is_some() {
        let mut lists = longest_first(conditions);
        lists.sort_by_key(|(position, _)| Some(*position) != lead);
        lists.into_iter().map(|(_, list)| list).collect()
    } else {
        conditions.iter().filter_map(alternatives).collect()
    };
    let mut all = vec![Vec::new()];
    for list in lists {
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

/// The [`alternatives`] of the conditions with their positions, in an order that does not depend on how they were written.
fn longest_first(conditions: &[KeyMatch]) -> Vec<(usize, Vec<ValuePart<'_>>)> {
    let mut lists: Vec<_> =
        conditions.iter().enumerate().filter_map(|(at, it)| Some((at, alternatives(it)?))).collect();
    for (_, list) in &mut lists {
        list.sort_unstable();
    }
    lists.sort_by(|(_, one), (_, other)| (Reverse(one.len()), one).cmp(&(Reverse(other.len()), other)));
    lists
}

fn list_length(value: &ValueMatch) -> usize {
    match value {
        ValueMatch::In(values) => values.len(),
        ValueMatch::Cidr(networks) => networks.len(),
        _ => 1,
    }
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
        ValueMatch::Not(_) | ValueMatch::Template(_) => return None,
    })
}

/// The hash of a descriptor by a shape; `None` if it lacks one of the parts.
#[inline]
fn hash_of(policy: PolicyKey, shape: &IndexShape, entries: &[KeyValue]) -> Option<u64> {
    step_count::add();
    let mut hasher = hasher(policy);
    for (key, cut) in shape.iter() {
        let value = value_of(entries, key)?;
        let bytes = value.as_bytes();
        let network = &mut Vec::new();
        let part = match *cut {
            ValueCut::Whole => bytes,
            ValueCut::Prefix(length) => bytes.get(..length)?,
            ValueCut::Suffix(length) => &bytes[bytes.len().checked_sub(length)?..],
            ValueCut::Ipv4(bits) | ValueCut::Ipv6(bits) => {
                // The latest level finds all that a lower one does.
                let address = ClientAddress::parse(value, Level(LATEST))?.in_family(*cut == ValueCut::Ipv6(bits))?;
                *network = codec::encode(&Network::of(address.first(), bits));
                network
            }
        };
        absorb(&mut hasher, key, *cut, part);
    }
    Some(hasher.finish())
}

fn hash_of_parts(policy: PolicyKey, parts: &[ValuePart<'_>]) -> u64 {
    let mut hasher = hasher(policy);
    for (key, cut, part) in parts {
        absorb(&mut hasher, key, *cut, part);
    }
    hasher.finish()
}

fn hasher(policy: PolicyKey) -> SipHasher13 {
    SipHasher13::new_with_keys(policy.0, 0)
}

/// The hash decides whether a write is refused, so it must not depend on the platform.
#[inline]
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
