//! Bounds how many connections there are, in total and from each address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

pub struct ConnectionLimiter {
    total_max: usize,
    address_max: usize,
    taken: Mutex<Taken>,
    /// A limiter that counts the connections of this one and of others.
    shared: Option<Arc<ConnectionLimiter>>,
}

#[derive(Default)]
struct Taken {
    total: usize,
    by_address: HashMap<IpAddr, usize>,
}

/// Counts one connection, until this is dropped.
pub struct ConnectionPermit {
    all: Arc<ConnectionLimiter>,
    from: IpAddr,
    _shared: Option<Box<ConnectionPermit>>,
}

impl ConnectionLimiter {
    pub fn new(total_max: usize, address_max: usize) -> Arc<Self> {
        Arc::new(Self { total_max, address_max, taken: Mutex::default(), shared: None })
    }

    /// A limiter whose connections also count in this one.
    pub fn part(self: &Arc<Self>, total_max: usize, address_max: usize) -> Arc<Self> {
        Arc::new(Self { total_max, address_max, taken: Mutex::default(), shared: Some(Arc::clone(self)) })
    }

    /// `None` if a maximum is reached.
    pub fn take(self: &Arc<Self>, from: IpAddr) -> Option<ConnectionPermit> {
        let shared = match &self.shared {
            Some(shared) => Some(Box::new(shared.take(from)?)),
            None => None,
        };
        let mut taken = self.taken.lock();
        let count = taken.by_address.get(&from).copied().unwrap_or(0);
        if taken.total >= self.total_max || count >= self.address_max {
            return None;
        }
        taken.total += 1;
        taken.by_address.insert(from, count + 1);
        Some(ConnectionPermit { all: Arc::clone(self), from, _shared: shared })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut taken = self.all.taken.lock();
        taken.total -= 1;
        if let Some(count) = taken.by_address.get_mut(&self.from) {
            *count -= 1;
            if *count == 0 {
                taken.by_address.remove(&self.from);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_take_all_places_and_each_is_free_again() {
        let places = ConnectionLimiter::new(20, 8);
        let take = |last: u8| places.take(IpAddr::from([10, 0, 0, last]));
        let first: Vec<_> = (0..100).filter_map(|_| take(1)).collect();
        assert_eq!(first.len(), 8);
        let others: Vec<_> = (2..100).filter_map(take).collect();
        assert_eq!((others.len(), take(1).is_none()), (12, true));
        drop((first, others));
        assert!(take(1).is_some());
        assert!(places.taken.lock().by_address.is_empty());
    }

    #[test]
    fn parts_have_their_own_maximum_and_share_the_total() {
        let all = ConnectionLimiter::new(5, usize::MAX);
        let fill =
            |part: &Arc<ConnectionLimiter>| -> Vec<_> { (0..9).filter_map(|_| part.take([0; 4].into())).collect() };
        let one = all.part(4, 4);
        let other = all.part(4, 4);
        let first = fill(&one);
        assert_eq!((first.len(), fill(&other).len()), (4, 1));
        drop(first);
        assert_eq!(fill(&other).len(), 4);
    }
}
