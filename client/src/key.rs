//! Names for clients that are known by a secret.

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

/// Half of the hash: collisions are still out of reach, and counters take less memory.
const HASH_BYTES: usize = 16;

/// A name for whoever shows this secret, such as an API key: the first 32 hex digits of its SHA-256, in lower case.
///
/// Count by this instead of the secret, because nodes show the names of clients in their web page and their usage.
/// The Python client computes the same name. A secret that is easy to guess can still be found by trying.
///
/// ```
/// assert_eq!(quorate_client::hashed_key("abc"), "ba7816bf8f01cfea414140de5dae2223");
/// ```
pub fn hashed_key(secret: impl AsRef<[u8]>) -> String {
    HEXLOWER.encode(&digest(&SHA256, secret.as_ref()).as_ref()[..HASH_BYTES])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_the_start_of_what_sha256sum_prints() {
        assert_eq!(hashed_key(""), "e3b0c44298fc1c149afbf4c8996fb924");
        assert_eq!(hashed_key("abc"), "ba7816bf8f01cfea414140de5dae2223");
        assert_eq!(hashed_key(b"cl\xe9"), "82cd50279b81b1412f2557d1bc25da21");
    }
}
