//! Finds the clients with the most hits in bounded memory, by the algorithm "Space-Saving" (Metwally, Agrawal and El
//! Abbadi, 2005): a client that is not in the full list replaces the one with the fewest hits, and takes over its hits.

use std::fmt::Write as _;

use hashbrown::HashTable;
use quorate_limits::CounterId;

use crate::peers::usage::{ClientUsage, PolicyUsage};

/// The number of clients that are counted for each policy. The count of a client is at most a hundredth of all hits too
/// high, and every client with more hits than that is in the list.
pub const CLIENTS_MAX: usize = 100;
/// Longer names are shortened, to bound the memory.
const VALUE_BYTES_MAX: usize = 64;
/// What is kept of their start and of their end. `...`, `#` and 8 digits fill the rest.
const START_BYTES: usize = 32;
const END_BYTES: usize = 20;

#[derive(Debug, Default)]
pub struct HeavyClients {
    /// The place of each client in the lists.
    places: HashTable<(CounterId, usize)>,
    /// The hits of each place. Separate, because the smallest is searched for each unknown client.
    hits: Vec<u64>,
    clients: Vec<Client>,
    total: u64,
    denied: u64,
    /// The most hits that a client has taken over.
    taken_over: u64,
    /// The place that was taken over last.
    last_place: usize,
}

#[derive(Debug)]
struct Client {
    id: CounterId,
    values: Vec<String>,
    denied: u64,
    near_limit: u64,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Admitted,
    /// It was admitted, and little is left of a limit.
    NearLimit,
    Denied,
}

impl HeavyClients {
    /// Counts the hits of a request. `values` are those of the keys by which the policy counts.
    pub fn note(&mut self, id: CounterId, hits: u64, ending: Ending, values: impl Iterator<Item = impl AsRef<str>>) {
        let [denied, near_limit] =
            [Ending::Denied, Ending::NearLimit].map(|kind| if kind == ending { hits } else { 0 });
        self.total += hits;
        self.denied += denied;
        let known = self.places.find(hash(id), |(other, _)| *other == id).map(|(_, place)| *place);
        let place = known.unwrap_or_else(|| self.add(id, values));
        self.hits[place] += hits;
        self.clients[place].denied += denied;
        self.clients[place].near_limit += near_limit;
    }

    /// Gives a client a place, and returns it. With many light clients nearly every request comes here, so the texts of
    /// the place are used again.
    fn add(&mut self, id: CounterId, values: impl Iterator<Item = impl AsRef<str>>) -> usize {
        let place = if self.clients.len() == CLIENTS_MAX
            && let Some((place, fewest)) = self.lightest()
        {
            let before = self.clients[place].id;
            if let Ok(entry) = self.places.find_entry(hash(before), |(other, _)| *other == before) {
                entry.remove();
            }
            (self.last_place, self.taken_over) = (place, fewest);
            place
        } else {
            self.hits.push(0);
            self.clients.push(Client { id, values: Vec::new(), denied: 0, near_limit: 0 });
            self.clients.len() - 1
        };
        self.places.insert_unique(hash(id), (id, place), |(id, _)| hash(*id));
        let client = &mut self.clients[place];
        (client.id, client.denied, client.near_limit) = (id, 0, 0);
        // All clients of a policy have as many values.
        for (index, value) in values.enumerate() {
            if index == client.values.len() {
                client.values.push(String::new());
            }
            set_name(&mut client.values[index], value.as_ref(), id);
        }
        place
    }

    /// A place with the fewest hits, and these. Hits only grow, and among many light clients the next place usually has as
    /// few as the last one had.
    fn lightest(&self) -> Option<(usize, u64)> {
        let places = self.hits.iter().copied().enumerate();
        let next = places.clone().skip(self.last_place).find(|(_, hits)| *hits == self.taken_over);
        next.or_else(|| places.min_by_key(|(_, hits)| *hits))
    }

    /// Adds what was counted here.
    pub fn add_to(&self, usage: &mut PolicyUsage) {
        usage.hits += self.total;
        usage.denied += self.denied;
        usage.error += self.taken_over;
        let clients = self.clients.iter().zip(&self.hits);
        usage.add_clients(clients.map(|(client, hits)| ClientUsage {
            values: client.values.clone(),
            hits: *hits,
            denied: client.denied,
            near_limit: client.near_limit,
        }));
    }
}

/// Reports are added up by name, so a shortened one ends with a part of the client's id, which is the same on all nodes.
fn set_name(name: &mut String, value: &str, CounterId([.., a, b, c, d]): CounterId) {
    name.clear();
    name.reserve_exact(value.len().min(VALUE_BYTES_MAX));
    if value.len() <= VALUE_BYTES_MAX {
        name.push_str(value);
    } else {
        let start = &value[..value.floor_char_boundary(START_BYTES)];
        let end = &value[value.ceil_char_boundary(value.len() - END_BYTES)..];
        let _ = write!(name, "{start}...{end}#{:08x}", u32::from_be_bytes([a, b, c, d]));
    }
}

/// An id is a keyed hash already.
fn hash(CounterId(id): CounterId) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|index| id[index]))
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;

    fn id(client: u16) -> CounterId {
        CounterId(u128::from(client).to_le_bytes())
    }

    proptest! {
        #[test]
        fn counts_differ_from_a_full_count_by_at_most_a_hundredth(
            few in prop::collection::vec((0_u16..5, 1_u64..1000), 0..50),
            many in prop::collection::vec((0_u16..500, 1_u64..10), 0..3000),
        ) {
            let mut heavy = HeavyClients::default();
            let mut all = HashMap::<u16, u64>::new();
            for (client, hits) in few.into_iter().chain(many) {
                heavy.note(id(client), hits, Ending::Admitted, [client.to_string().as_str()].into_iter());
                *all.entry(client).or_default() += hits;
            }
            let mut usage = PolicyUsage::default();
            heavy.add_to(&mut usage);
            let total: u64 = all.values().sum();
            prop_assert_eq!(usage.hits, total);
            prop_assert!(usage.error <= total / CLIENTS_MAX as u64, "{} of {}", usage.error, total);
            prop_assert!(usage.clients.len() <= CLIENTS_MAX);
            let listed: HashMap<u16, u64> =
                usage.clients.iter().map(|client| (client.values[0].parse().unwrap(), client.hits)).collect();
            for (client, hits) in all {
                let counted = listed.get(&client).copied();
                prop_assert!(counted.map_or(hits <= usage.error, |counted| {
                    (hits..=hits + usage.error).contains(&counted)
                }), "client {client} had {hits}, counted {counted:?} ± {}", usage.error);
            }
        }
    }
}
