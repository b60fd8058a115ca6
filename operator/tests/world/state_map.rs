//! A map whose keys are states of the model.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

pub type StateMap<K, V> = HashMap<K, V, BuildHasherDefault<CheapHasher>>;

/// A state has many small fields, for which the default hasher is slow in a build without optimization.
#[derive(Default)]
pub struct CheapHasher(u64);

impl Hasher for CheapHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u8(*byte);
        }
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(u64::from(value));
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ (self.0 >> 29) ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
