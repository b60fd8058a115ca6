//! Bounds the memory of all connections together: input, transactions, submissions and unread replies.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// So much of each connection does not count. Ordinary commands need no more, so they work whatever other clients do.
pub(super) const FREE_BYTES: usize = 32 << 10;

/// What all connections may use beyond their free bytes.
pub(super) struct MemoryBudget {
    bytes_max: usize,
    used: Mutex<Used>,
}

#[derive(Default)]
struct Used {
    total: usize,
    by_domain: HashMap<String, usize>,
}

/// The part of the budget that one connection uses. Dropping it returns the bytes.
pub(super) struct ReservedMemory {
    budget: Arc<MemoryBudget>,
    /// For whom `bytes` count. It changes only while they are 0.
    domain: String,
    bytes: usize,
}

impl MemoryBudget {
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { bytes_max, used: Mutex::default() })
    }

    pub fn reserve_nothing(self: &Arc<Self>) -> ReservedMemory {
        ReservedMemory { budget: Arc::clone(self), domain: String::new(), bytes: 0 }
    }
}

impl ReservedMemory {
    /// Whether the connection may use `bytes` in total. A domain gets no more than it leaves for the others.
    pub fn grow_to(&mut self, bytes: usize, domain: &str) -> bool {
        let Some(more) = counted(bytes).checked_sub(self.bytes).filter(|more| *more > 0) else { return true };
        if self.bytes == 0 {
            domain.clone_into(&mut self.domain);
        }
        let mut used = self.budget.used.lock();
        let of_domain = used.by_domain.get(&self.domain).copied().unwrap_or(0) + more;
        if used.total + more + of_domain > self.budget.bytes_max {
            return false;
        }
        used.total += more;
        used.by_domain.insert(self.domain.clone(), of_domain);
        self.bytes += more;
        true
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        let less = self.bytes.saturating_sub(counted(bytes));
        if less == 0 {
            return;
        }
        self.bytes -= less;
        let mut used = self.budget.used.lock();
        used.total -= less;
        if let Some(of_domain) = used.by_domain.get_mut(&self.domain) {
            *of_domain -= less;
            if *of_domain == 0 {
                used.by_domain.remove(&self.domain);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }
}

/// In steps, so that the lock is taken rarely.
fn counted(bytes: usize) -> usize {
    bytes.saturating_sub(FREE_BYTES).next_multiple_of(FREE_BYTES)
}

impl Drop for ReservedMemory {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_leaves_half_for_others_and_free_bytes_are_never_refused() {
        let budget = MemoryBudget::new(16 * FREE_BYTES);
        let [mut first, mut second, mut other] = [(); 3].map(|()| budget.reserve_nothing());
        assert!(first.grow_to(9 * FREE_BYTES, "shop"));
        assert!(!first.grow_to(9 * FREE_BYTES + 1, "shop") && !second.grow_to(FREE_BYTES + 1, "shop"));
        assert!(second.grow_to(FREE_BYTES, "shop") && second.is_empty());
        assert!(other.grow_to(5 * FREE_BYTES, "web"));
        first.shrink_to(FREE_BYTES);
        assert!(second.grow_to(7 * FREE_BYTES, "shop"));
        drop((first, second, other));
        let used = budget.used.lock();
        assert_eq!((used.total, used.by_domain.len()), (0, 0));
    }
}
