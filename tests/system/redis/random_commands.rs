//! Generates commands to which Quorate must reply as Redis does, valid and invalid ones.
//!
//! No reply may depend on the speed of the host. So an expiry is in the past or at least an hour away, and any two differ by
//! at least an hour.

use std::collections::HashSet;
use std::time::UNIX_EPOCH;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// The name of a command and its arguments.
pub type Words = Vec<Vec<u8>>;

pub const DATABASES: [&str; 3] = ["15", "1", "0"];
const KEYS: [&[u8]; 7] = [b"a", b"A", b"b", b"", b"a\0", b"\xff\xfe\r\n$1\r\n", b"edge_path_/a b?c=*_1700000000"];
const KEY_BYTES_MAX: usize = 64 * 1024;
const EXTREMES: [i64; 6] = [i64::MAX, i64::MAX - 1, i64::MIN, i64::MIN + 1, 1 << 62, -(1 << 62)];
const NOT_INTEGERS: [&str; 12] =
    ["", "x", "1.5", "1e3", "+1", "01", "-0", "-", " 1", "1 ", "9223372036854775808", "-9223372036854775809"];

pub struct RandomCommands {
    rng: StdRng,
    used_hours: HashSet<i64>,
    /// In seconds since 1970.
    started: i64,
}

impl RandomCommands {
    pub fn new(seed: u64) -> Self {
        let started = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
        Self { rng: StdRng::seed_from_u64(seed), used_hours: HashSet::new(), started }
    }

    /// A transaction may begin in one pipeline and end in another.
    pub fn pipeline(&mut self, length: usize) -> Vec<Words> {
        let mut commands = vec![];
        while commands.len() < length {
            if self.rng.random_ratio(1, 8) {
                commands.push(words(&["MULTI"]));
                for _ in 0..self.rng.random_range(0..8) {
                    commands.push(self.command());
                }
                commands.push(words(&[self.pick(&["EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"])]));
                // Only here is it certain that no transaction is open, in which Quorate refuses it.
                if self.rng.random_ratio(1, 4) {
                    commands.push(words(&["SELECT", self.pick(&DATABASES)]));
                }
            } else {
                commands.push(self.command());
            }
        }
        commands
    }

    /// Cuts bytes into the pieces in which they are written.
    pub fn pieces<'a>(&mut self, mut bytes: &'a [u8]) -> Vec<&'a [u8]> {
        let mut pieces = vec![];
        for _ in 0..self.pick(&[0, 0, 1, 3, 20]) {
            let longest = self.pick(&[3, 30, usize::MAX]).min(bytes.len());
            let (piece, rest) = bytes.split_at(self.rng.random_range(0..=longest));
            pieces.push(piece);
            bytes = rest;
        }
        pieces.push(bytes);
        pieces
    }

    fn command(&mut self) -> Words {
        let (name, arguments) = match self.rng.random_range(0..100) {
            0..12 => (self.pick(&["INCR", "DECR"]), vec![self.key()]),
            12..28 => (self.pick(&["INCRBY", "DECRBY"]), vec![self.key(), self.increment()]),
            28..38 => ("GET", vec![self.key()]),
            38..50 => {
                let name = self.pick(&["MGET", "MGET", "MGET", "EXISTS", "EXISTS", "DEL", "UNLINK"]);
                (name, (0..self.rng.random_range(1..5)).map(|_| self.key()).collect())
            }
            50..55 => ("EXPIRE", self.expire_arguments(1, 0)),
            55..60 => ("PEXPIRE", self.expire_arguments(1000, 0)),
            60..63 => ("EXPIREAT", self.expire_arguments(1, self.started)),
            63..66 => ("PEXPIREAT", self.expire_arguments(1000, self.started)),
            66..78 => (self.pick(&["TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME"]), vec![self.key()]),
            78..87 => ("SET", self.set_arguments()),
            87 => ("SETNX", vec![self.key(), self.integer()]),
            88 => ("SETEX", vec![self.key(), self.ttl(1), self.integer()]),
            89 => ("PSETEX", vec![self.key(), self.ttl(1000), self.integer()]),
            90..92 => ("DBSIZE", vec![]),
            92..95 => (self.pick(&["MULTI", "EXEC", "EXEC", "DISCARD"]), vec![]),
            95..97 => (self.pick(&["PING", "ECHO"]), vec![self.key()]),
            _ => {
                let rare = ["PING", "PING", "SELECT x", "FLUSHDB", "FLUSHDB ASYNC", "RESET", "NOTHING", "NOTHING a"];
                return words(&self.pick(&rare).split(' ').collect::<Vec<_>>());
            }
        };
        let name = if self.rng.random_ratio(1, 4) { name.to_lowercase() } else { name.to_owned() };
        let mut command = [vec![name.into_bytes()], arguments].concat();
        match self.rng.random_range(0..50) {
            0 => command.truncate(self.rng.random_range(1..=command.len())),
            1 => command.push(b"more".to_vec()),
            _ => {}
        }
        command
    }

    fn key(&mut self) -> Vec<u8> {
        if self.rng.random_ratio(1, 100) {
            let mut key = vec![b'k'; KEY_BYTES_MAX - 1];
            key.push(self.pick(b"01"));
            return key;
        }
        self.pick(&KEYS).to_vec()
    }

    fn integer(&mut self) -> Vec<u8> {
        text(if self.rng.random_ratio(1, 5) { self.pick(&EXTREMES) } else { self.rng.random_range(-3..10) })
    }

    fn increment(&mut self) -> Vec<u8> {
        if self.rng.random_ratio(1, 8) { self.pick(&NOT_INTEGERS).into() } else { self.integer() }
    }

    /// A time to live, in a unit of which a second has `per_second`.
    fn ttl(&mut self, per_second: i64) -> Vec<u8> {
        self.expiry(per_second, 0)
    }

    /// The same, or a date if `now` is the present in seconds.
    fn expiry(&mut self, per_second: i64, now: i64) -> Vec<u8> {
        match self.rng.random_range(0..20) {
            0 => self.pick(&NOT_INTEGERS).into(),
            1 | 2 => text(self.pick(&[0, -1, -100_000])),
            // The last one overflows only when the current time is added.
            3 if now == 0 => text(self.pick(&[i64::MAX, i64::MIN, i64::MAX / 1000 * per_second])),
            _ => loop {
                let hours = self.rng.random_range(1..100_000);
                if self.used_hours.insert(hours) {
                    return text((now + hours * 3600) * per_second);
                }
            },
        }
    }

    fn expire_arguments(&mut self, per_second: i64, now: i64) -> Words {
        let mut arguments = vec![self.key(), self.expiry(per_second, now)];
        for _ in 0..self.pick(&[0, 0, 1, 1, 1, 2, 3]) {
            arguments.push(self.pick(&["NX", "XX", "GT", "LT", "nx", "xx", "gt", "lt", "SOON"]).into());
        }
        arguments
    }

    /// The value is always an integer, because Redis stores any other and Quorate refuses it.
    fn set_arguments(&mut self) -> Words {
        let mut arguments = vec![self.key(), self.integer()];
        for _ in 0..self.pick(&[0, 0, 1, 1, 2, 2, 3]) {
            match self.rng.random_range(0..5) {
                0 => arguments.push(self.pick(&["NX", "nx"]).into()),
                1 => arguments.extend([self.pick(&["EX", "ex"]).into(), self.ttl(1)]),
                2 => arguments.extend(["EXAT".into(), self.expiry(1, self.started)]),
                3 => arguments.extend(["pxat".into(), self.expiry(1000, self.started)]),
                _ => arguments.extend([self.pick(&["PX", "px"]).into(), self.ttl(1000)]),
            }
        }
        arguments
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }
}

pub fn words(texts: &[&str]) -> Words {
    texts.iter().map(|&text| text.into()).collect()
}

fn text(number: i64) -> Vec<u8> {
    number.to_string().into_bytes()
}
