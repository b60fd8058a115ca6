//! Request and response types of the node's HTTP API, shared by the server and its clients. The format is JSON with
//! camelCase names. A request with an unknown field is rejected, and the error names the field.

mod check_request;
mod checks;
mod cluster;
mod gateways;
mod health;
mod plain_checks;
mod policies;
mod rate;
mod reservations;
mod reset;

pub use quorate_limits::Owner;

pub use self::check_request::{BatchBody, CheckRequest, CombinedBody};
pub use self::checks::*;
pub use self::cluster::*;
pub use self::gateways::Problem;
pub use self::health::{HealthAnswer, ReadinessAnswer};
pub use self::plain_checks::PlainChecks;
pub use self::policies::*;
pub use self::rate::*;
pub use self::reservations::*;
pub use self::reset::{ResetAnswer, ResetBody};
pub use crate::body::parse_body;
pub use crate::costs::CostsBody;
pub use crate::error_body::{ErrorBody, Fault, RateError};
pub use crate::error_code::ErrorCode;
pub use crate::hex_id::{HexId, InvalidHexId};
pub use crate::received_error::ReceivedError;
pub use crate::spec::{DOMAIN_BYTES_MAX, ENTRIES_MAX};

#[cfg(test)]
mod tests;
