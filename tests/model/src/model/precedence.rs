//! Which override applies to a descriptor or to an account, by docs/reference/policies.md.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::feature_level::EVERYDAY;
use quorate_limits::{AccountKeys, Date, KeyMatch, Limit, Overridden, Policy, ValueMatch};

use super::Model;
use super::books::Book;
use super::overrides::{Object, applied};

/// The keys of a request that overrides test, with their values.
pub type Keys = BTreeMap<String, String>;

/// The greater one takes precedence. Its fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    priority: i32,
    exact: usize,
    bytes: usize,
    bits: usize,
    conditions: usize,
}

/// An inline override or a `QuotaOverride`.
pub struct Candidate<'a> {
    pub overridden: Overridden,
    /// As a row shows it.
    name: String,
    matches: &'a [KeyMatch],
    priority: i32,
    expires_at: Option<Date>,
}

/// A limit with the values of the override that an account's keys select.
pub struct Selected {
    pub limit: Limit,
    pub override_name: Option<String>,
}

/// The conditions and the priority of a plan, with its limit. An exemption has none.
pub type Offer = (Vec<KeyMatch>, i32, Option<Limit>);

pub fn keys_of(keys: &AccountKeys) -> Keys {
    keys.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// `None` if they are too long to be remembered.
pub fn bounded(keys: Keys) -> Option<Keys> {
    (keys.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() <= 256).then_some(keys)
}

impl<'o> Candidate<'o> {
    fn of(object: &'o Object) -> Self {
        Self {
            overridden: Overridden::Object(object.id),
            name: object.definition.name.name.clone(),
            matches: &object.definition.matches,
            priority: object.definition.priority,
            expires_at: object.definition.expires_at,
        }
    }

    /// `None` unless all its conditions hold.
    fn rank<'a>(&self, value_of: impl Fn(&str) -> Option<&'a str>) -> Option<Rank> {
        let mut rank = Rank { priority: self.priority, ..Rank::default() };
        for condition in self.matches {
            let value = value_of(&condition.key);
            if !condition.holds(value) {
                return None;
            }
            match &condition.value {
                ValueMatch::Not(_) => continue,
                ValueMatch::Any => {}
                ValueMatch::Template(_) => panic!("an override has a template"),
                ValueMatch::Exact(_) | ValueMatch::In(_) => rank.exact += 1,
                ValueMatch::Prefix(text) | ValueMatch::Suffix(text) => rank.bytes += text.len(),
                ValueMatch::Cidr(networks) => {
                    let containing = networks.chunks(1).filter(|one| {
                        KeyMatch { key: condition.key.clone(), value: ValueMatch::Cidr(one.to_vec()) }.holds(value)
                    });
                    rank.bits += containing.map(|one| usize::from(one[0].bits())).max().unwrap();
                }
            }
            rank.conditions += 1;
        }
        Some(rank)
    }
}

/// The keys that these overrides test, and whose values are not in a client's name.
fn other_keys<'a>(policy: &Policy, overrides: impl Iterator<Item = Candidate<'a>>) -> BTreeSet<&'a str> {
    let tested = overrides.flat_map(|it| it.matches).map(|condition| &condition.key);
    let is_address = |key: &String| policy.options.addresses.iter().any(|address| address.key == *key);
    tested.filter(|key| !policy.count_by.contains(key) || is_address(key)).map(String::as_str).collect()
}

impl Model {
    /// The overrides that have not expired, in the order that decides a tie. Some may not fit the policy.
    fn candidates<'a>(&'a self, policy: &'a Policy) -> impl Iterator<Item = Candidate<'a>> {
        inline_candidates(policy).chain(self.objects_of(policy).map(Candidate::of))
    }

    /// Those that last beyond `after`.
    fn lasting<'a>(&'a self, policy: &'a Policy, after: Option<Date>) -> impl Iterator<Item = Candidate<'a>> {
        self.candidates(policy).filter(move |it| it.expires_at.is_none() || it.expires_at > after)
    }

    /// The override that applies to these values, among those that last beyond `after`.
    pub(super) fn winner<'a, 'v>(
        &'a self,
        policy: &'a Policy,
        after: Option<Date>,
        value_of: impl Fn(&str) -> Option<&'v str>,
    ) -> Option<(Rank, Candidate<'a>)> {
        let matching = self.lasting(policy, after).filter_map(|it| Some((it.rank(&value_of)?, it)));
        let fitting = matching.filter(|(_, it)| self.limits(policy, it.overridden).is_some());
        fitting.reduce(|first, next| if next.0 > first.0 { next } else { first })
    }

    /// The keys that the accounts of a policy remember. A client's name already has the values of `countBy`, unless they
    /// are counted by network.
    pub(super) fn remembered_keys<'a>(&'a self, policy: &'a Policy) -> BTreeSet<&'a str> {
        self.keys_to_send(policy, None)
    }

    /// A report with a time also brings the keys that overrides tested then.
    pub(super) fn keys_to_send<'a>(&'a self, policy: &'a Policy, time: Option<u64>) -> BTreeSet<&'a str> {
        let inline = time.and_then(|time| self.policy_at(policy, time)).into_iter().flat_map(inline_candidates);
        let ended = time.into_iter().flat_map(|time| self.ended_after(policy, time)).map(Candidate::of);
        other_keys(policy, self.candidates(policy).chain(inline).chain(ended))
    }

    /// What would decide now for the account of a client with these keys; an account without `keys` is unsure of them.
    /// `None` if its stored plan stays.
    pub(super) fn select(&self, book: &Book, client: &[String], keys: Option<&Keys>) -> Option<Selected> {
        self.select_after(book, client, keys, None)
    }

    /// The same once the overrides that end by the date `after` have expired.
    pub(super) fn select_after(
        &self,
        book: &Book,
        client: &[String],
        keys: Option<&Keys>,
        after: Option<Date>,
    ) -> Option<Selected> {
        let policy = &self.policies[&book.policy];
        // Below that level, an outage hides that the keys have lost their effect.
        let needed = other_keys(policy, self.lasting(policy, after.filter(|_| self.feature_level >= EVERYDAY)));
        if self.books[book].is_retired() || (keys.is_none() && !needed.is_empty()) {
            return None;
        }
        let winner = self.winner(policy, after, |key| value_in(book, client, keys, key)).map(|(_, winner)| winner);
        let limits = self.limits(policy, winner.as_ref().map_or(Overridden::None, |it| it.overridden))?;
        let limit = limits.into_iter().find(|limit| limit.name == book.name)?;
        Some(Selected { limit, override_name: winner.map(|it| it.name) })
    }

    /// The policy's own plan, and those of the overrides that a client matches with some values of its other keys.
    pub(super) fn offers(&self, book: &Book, client: &[String]) -> Vec<Offer> {
        let policy = &self.policies[&book.policy];
        let unknown = self.remembered_keys(policy);
        let may_hold = |it: &KeyMatch| unknown.contains(&*it.key) || it.holds(value_in(book, client, None, &it.key));
        let possible = self.candidates(policy).filter(|it| it.matches.iter().all(may_hold));
        let plans = possible.map(|it| (it.matches, it.priority, it.overridden)).chain([(&[][..], 0, Overridden::None)]);
        let offer = |(matches, priority, overridden): (&[KeyMatch], _, _)| {
            let limit = self.limits(policy, overridden)?.into_iter().find(|limit| limit.name == book.name);
            Some((matches.to_vec(), priority, limit))
        };
        plans.filter_map(offer).collect()
    }

    /// The limit that a request with these keys would have had in this second.
    pub(super) fn limit_at(&self, book: &Book, client: &[String], keys: &Keys, time: u64) -> Option<Limit> {
        let policy = self.policy_at(&self.policies[&book.policy], time).filter(|_| time <= self.reached)?;
        let inline = inline_candidates(policy).zip(policy.overrides.iter().map(|inline| inline.limits.clone()));
        let objects = self
            .objects_at(policy, time)
            .into_iter()
            .filter_map(|it| Some((Candidate::of(it), applied(&it.definition, policy)?)));
        let matching = inline
            .chain(objects)
            .filter_map(|(it, limits)| Some((it.rank(|key| value_in(book, client, Some(keys), key))?, limits)));
        let winner = matching.reduce(|first, next| if next.0 > first.0 { next } else { first });
        let limits = winner.map_or_else(|| policy.limits.clone(), |(_, limits)| limits);
        limits.into_iter().find(|limit| Book::of((book.policy, policy), limit).as_ref() == Some(book))
    }

    /// The override that a client gets with these keys, also if its limit is retired.
    pub(super) fn override_for(&self, book: &Book, client: &[String], keys: Option<&Keys>) -> Option<String> {
        let winner = self.winner(&self.policies[&book.policy], None, |key| value_in(book, client, keys, key));
        winner.map(|(_, winner)| winner.name)
    }
}

fn value_in<'a>(book: &Book, client: &'a [String], keys: Option<&'a Keys>, key: &str) -> Option<&'a str> {
    let counted = || book.keys.iter().position(|it| it == key).map(|at| &client[at]);
    keys.and_then(|keys| keys.get(key)).or_else(counted).map(String::as_str)
}

fn inline_candidates(policy: &Policy) -> impl Iterator<Item = Candidate<'_>> {
    (0..).zip(&policy.overrides).map(|(at, inline)| Candidate {
        overridden: Overridden::Inline(at),
        name: format!("overrides[{at}]"),
        matches: &inline.matches,
        priority: inline.priority,
        expires_at: None,
    })
}
