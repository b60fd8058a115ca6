//! Seals gossip packets: nobody without a key can read, forge or repeat them.
//!
//! A sealed packet is two bytes of magic, a version, a random nonce, and the encrypted packet with its sender. Nodes
//! share the keys (`GOSSIP_KEYS_FILE`), so a seal proves that a node of the cluster sent it, not which one.

use std::collections::HashMap;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use chacha20poly1305::aead::{Aead as _, KeyInit as _, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use quorate_certificates::{GOSSIP_KEY_BYTES, fingerprint};
use ring::digest::{SHA256, digest};

use super::InvalidCredentials;

const HEAD: [u8; 3] = [b'Q', b's', 1];
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;
const SENDER_BYTES: usize = 3 * 8;
/// By how much a seal makes a packet longer.
pub const SEAL_BYTES: usize = HEAD.len() + NONCE_BYTES + SENDER_BYTES + TAG_BYTES;
/// The maximum number of keys: two rotations at once.
const KEYS_MAX: usize = 4;
/// The number of latest packets of a sender that may arrive in any order.
const WINDOW: u64 = 64;
/// The maximum number of senders that are remembered. All of them hold a key.
const SENDERS_MAX: usize = 4096;

/// The content of `GOSSIP_KEYS_FILE`, one key a line. The first seals, and all open.
#[derive(Clone)]
pub struct GossipKeys {
    /// `None` stands for no seal.
    keys: Vec<Option<Key>>,
    /// The [`fingerprint`] of the file.
    pub fingerprint: String,
}

#[derive(Clone)]
struct Key {
    /// The beginning of its hash.
    id: [u8; 8],
    cipher: XChaCha20Poly1305,
}

impl Key {
    fn new(bytes: &[u8]) -> Option<Self> {
        let id = *digest(&SHA256, bytes).as_ref().first_chunk()?;
        Some(Self { id, cipher: XChaCha20Poly1305::new_from_slice(bytes).ok()? })
    }
}

impl fmt::Debug for GossipKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} gossip keys", self.keys.len())
    }
}

impl GossipKeys {
    /// Parses lines that are a key of 32 bytes in base64, or `plain`.
    ///
    /// # Errors
    /// Which line is invalid, without its content.
    pub fn parse(text: &str) -> Result<Self, InvalidCredentials> {
        let lines = quorate_api::text::lines(text);
        let key = |(number, line): (usize, &str)| match line {
            _ if line.eq_ignore_ascii_case("plain") => Ok(None),
            line => STANDARD
                .decode(line)
                .ok()
                .and_then(|key| Key::new(&key))
                .map(Some)
                .ok_or_else(|| format!("line {number} is neither `plain` nor {GOSSIP_KEY_BYTES} bytes in base64")),
        };
        let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
        match keys.len() {
            0 => Err("it contains no key".into()),
            1..=KEYS_MAX => Ok(Self { keys, fingerprint: fingerprint([Some(text.as_bytes())]) }),
            more => Err(format!("it contains {more} keys; at most {KEYS_MAX} are possible").into()),
        }
    }
}

/// Why a packet is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealError {
    /// It has no seal, or one by an unknown key.
    Unsealed,
    /// It was received before, or is too old to tell.
    Repeated,
}

/// Seals the packets of one node, and opens those of others.
pub struct Seal {
    node: u64,
    boot: u64,
    sent: u64,
    /// By key and node. Whoever has a key can pretend to be any node, so a new key starts anew.
    senders: HashMap<([u8; 8], u64), Received>,
}

/// What was received from a sender.
struct Received {
    boot: u64,
    /// The highest number.
    last: u64,
    /// Bit n: whether number `last - n` was received.
    seen: u64,
}

impl Received {
    /// Notes a packet. Returns whether it is new.
    fn note(&mut self, boot: u64, number: u64) -> bool {
        if boot > self.boot || (boot == self.boot && number > self.last) {
            let is_later = boot > self.boot || number - self.last >= WINDOW;
            self.seen = if is_later { 1 } else { self.seen << (number - self.last) | 1 };
            (self.boot, self.last) = (boot, number);
            return true;
        }
        let age = self.last - number.min(self.last);
        let is_new = boot == self.boot && age < WINDOW && self.seen & 1 << age == 0;
        if is_new {
            self.seen |= 1 << age;
        }
        is_new
    }
}

impl Seal {
    /// For the node with this id, at its start number `boot`.
    pub fn new(node: u64, boot: u64) -> Self {
        Self { node, boot, sent: 0, senders: HashMap::new() }
    }

    /// Seals a packet with the first key.
    pub fn seal(&mut self, keys: &GossipKeys, packet: &Bytes) -> Bytes {
        let Some(Some(key)) = keys.keys.first() else { return packet.clone() };
        self.sent += 1;
        let mut content = BytesMut::with_capacity(SENDER_BYTES + packet.len());
        for number in [self.node, self.boot, self.sent] {
            content.put_u64(number);
        }
        content.put_slice(packet);
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let sealed = key.cipher.encrypt(&XNonce::from(nonce), Payload { msg: &content, aad: &HEAD });
        let mut out = BytesMut::with_capacity(SEAL_BYTES + packet.len());
        out.put_slice(&HEAD);
        out.put_slice(&nonce);
        // Encryption fails only for packets of many gigabytes.
        out.put_slice(&sealed.unwrap_or_default());
        out.freeze()
    }

    /// Returns the content of a sealed packet, or the packet itself if no seal is needed.
    ///
    /// # Errors
    /// Why the packet must be dropped.
    pub fn open(&mut self, keys: &GossipKeys, packet: Bytes) -> Result<Bytes, SealError> {
        let Some(sealed) = packet.strip_prefix(&HEAD).filter(|sealed| sealed.len() >= SEAL_BYTES - HEAD.len()) else {
            return if keys.keys.iter().any(Option::is_none) { Ok(packet) } else { Err(SealError::Unsealed) };
        };
        let (nonce, sealed) = sealed.split_at(NONCE_BYTES);
        let nonce = XNonce::try_from(nonce).map_err(|_| SealError::Unsealed)?;
        let open = |key: &Key| Some((key.id, key.cipher.decrypt(&nonce, Payload { msg: sealed, aad: &HEAD }).ok()?));
        let (key, content) = keys.keys.iter().flatten().find_map(open).ok_or(SealError::Unsealed)?;
        let mut content = Bytes::from(content);
        let node = content.get_u64();
        let boot = content.get_u64();
        let number = content.get_u64();
        if self.senders.len() >= SENDERS_MAX && !self.senders.contains_key(&(key, node)) {
            // Whoever is still there is noted again with its next packet.
            self.senders.clear();
        }
        let received = self.senders.entry((key, node)).or_insert(Received { boot, last: 0, seen: 0 });
        if received.note(boot, number) { Ok(content) } else { Err(SealError::Repeated) }
    }
}

#[cfg(test)]
mod tests {
    use quorate_certificates::new_gossip_key;

    use super::*;

    fn keys(lines: &[&str]) -> GossipKeys {
        GossipKeys::parse(&lines.join("\n")).unwrap()
    }

    fn packet() -> Bytes {
        Bytes::from_static(b"gossip")
    }

    #[test]
    fn sealed_packet_is_opened_once_and_only_with_the_key() {
        let key = new_gossip_key();
        let other = new_gossip_key();
        let mine = keys(&[&key]);
        let both = keys(&[&other, &key]);
        let mut sender = Seal::new(1, 1);
        let mut receiver = Seal::new(2, 1);
        let sealed = sender.seal(&mine, &packet());
        assert_eq!(sealed.len(), packet().len() + SEAL_BYTES);
        assert!(!sealed.windows(6).any(|part| part == b"gossip"));
        assert_eq!(receiver.open(&keys(&[&other]), sealed.clone()), Err(SealError::Unsealed));
        assert_eq!(receiver.open(&both, sealed.clone()), Ok(packet()));
        assert_eq!(receiver.open(&both, sealed), Err(SealError::Repeated));
        assert_eq!(receiver.open(&mine, packet()), Err(SealError::Unsealed));
    }

    #[test]
    fn changed_or_cut_packet_is_dropped() {
        let keys = keys(&[&new_gossip_key()]);
        let sealed = Seal::new(1, 1).seal(&keys, &packet());
        let mut receiver = Seal::new(2, 1);
        for index in 0..sealed.len() {
            let mut changed = sealed.to_vec();
            changed[index] ^= 1;
            assert_eq!(receiver.open(&keys, changed.into()), Err(SealError::Unsealed), "byte {index}");
            assert_eq!(receiver.open(&keys, sealed.slice(..index)), Err(SealError::Unsealed), "{index} bytes");
        }
        assert_eq!(receiver.open(&keys, sealed), Ok(packet()));
    }

    #[test]
    fn packets_may_overtake_each_other_but_old_ones_and_those_before_a_restart_are_dropped() {
        let keys = keys(&[&new_gossip_key()]);
        let mut sender = Seal::new(1, 1);
        let sealed: Vec<Bytes> = (0..70).map(|_| sender.seal(&keys, &packet())).collect();
        let mut receiver = Seal::new(2, 1);
        for (index, is_new) in [(10, true), (8, true), (8, false), (69, true), (10, false), (11, true), (5, false)] {
            assert_eq!(receiver.open(&keys, sealed[index].clone()).is_ok(), is_new, "{index}");
        }
        assert!(receiver.open(&keys, Seal::new(1, 2).seal(&keys, &packet())).is_ok(), "after a restart");
        assert_eq!(receiver.open(&keys, sealed[68].clone()), Err(SealError::Repeated));
    }

    #[test]
    fn packet_with_an_old_key_that_pretends_to_be_a_node_mutes_it_only_until_the_key_is_replaced() {
        let [old, new] = [(); 2].map(|()| new_gossip_key());
        let both = keys(&[&new, &old]);
        let mut receiver = Seal::new(2, 1);
        receiver.open(&both, Seal::new(1, u64::MAX).seal(&keys(&[&old]), &packet())).unwrap();
        assert_eq!(receiver.open(&both, Seal::new(1, 5).seal(&keys(&[&old]), &packet())), Err(SealError::Repeated));
        assert_eq!(receiver.open(&both, Seal::new(1, 5).seal(&keys(&[&new]), &packet())), Ok(packet()));
    }

    #[test]
    fn plain_line_lets_keys_be_introduced_step_by_step() {
        let key = new_gossip_key();
        let steps = [&["plain"][..], &["plain", &key], &[&key, "plain"], &[&key]].map(keys);
        for pair in steps.windows(2) {
            for (from, to) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
                let sealed = Seal::new(1, 1).seal(from, &packet());
                assert_eq!(Seal::new(2, 1).open(to, sealed), Ok(packet()));
            }
        }
    }

    #[test]
    fn invalid_keys_are_refused_without_quoting_them() {
        for text in ["", "plain\nc2hvcnQ=", "plain\nsecret!", &["plain"; 5].join("\n")] {
            let error = GossipKeys::parse(text).map(|_| ()).unwrap_err().to_string();
            assert!(!error.contains("c2hv") && !error.contains("secret"), "{error}");
        }
    }
}
