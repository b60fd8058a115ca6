//! The commands that count a hit, and those that read how many hits a key has.

use crate::peers::redis::UNREACHED_LIMIT;

/// A burst that no key reaches. One hit is refilled a day, so no benchmark is long enough for a bucket to forget a hit.
const BURST: &str = "10000";
const REFILL_SECONDS: &str = "86400";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counting {
    /// `THROTTLE` of throttlecrab-server.
    Throttle,
    /// `CL.THROTTLE`, as redis-cell defines it.
    CellThrottle,
    /// The fixed window of [`crate::peers::redis`].
    Script,
    Increment,
}

impl Counting {
    /// The two rows of a ratio have the same keys, and no two rows of one server share a key.
    pub fn key_prefix(self, pipelined: u32) -> String {
        format!("{}-{pipelined}-", if self == Self::Increment { "count" } else { "limit" })
    }

    /// The command that counts one hit.
    pub fn decision<'a>(self, key: &'a str, script_digest: &'a str) -> Vec<&'a str> {
        match self {
            Self::Throttle => vec!["THROTTLE", key, BURST, "1", REFILL_SECONDS],
            Self::CellThrottle => vec!["CL.THROTTLE", key, BURST, "1", REFILL_SECONDS],
            Self::Script => vec!["EVALSHA", script_digest, "1", key, UNREACHED_LIMIT],
            Self::Increment => vec!["INCR", key],
        }
    }

    /// The command that reads a key without counting.
    pub fn read(self, key: &str) -> Vec<&str> {
        match self {
            // A quantity of 0.
            Self::Throttle | Self::CellThrottle => [self.decision(key, ""), vec!["0"]].concat(),
            Self::Script | Self::Increment => vec!["GET", key],
        }
    }
}
