//! Hashes of texts, from which ids are made.

use std::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::base::settings::Settings;

/// Stands for a domain in ids and in commands about keys.
pub(crate) fn domain_hash(settings: &Settings, domain: &str) -> u64 {
    let mut hasher = SipHasher13::new_with_key(&settings.secret);
    absorb(&mut hasher, domain);
    hasher.finish128().h1
}

#[inline]
pub(super) fn absorb(hasher: &mut SipHasher13, text: &str) {
    hasher.write_u64(text.len() as u64);
    hasher.write(text.as_bytes());
}
