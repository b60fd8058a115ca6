//! Who may connect, and who may do what: certificates, tokens and keys, from files that may change at any time.

mod connection;
mod connection_limiter;
mod error;
mod gossip_seal;
mod own_certificate;
mod reload;
#[cfg(test)]
mod tests;
mod tls;
mod tokens;

pub use connection::{Connection, Refused, Stream, TlsSource, Trust, accept, connect};
pub use connection_limiter::{ConnectionLimiter, ConnectionPermit};
pub use error::InvalidCredentials;
pub use gossip_seal::{GossipKeys, SEAL_BYTES, Seal, SealError};
pub use reload::{Contents, watch};
pub use tls::{Mode, TLS_FILES, Tls, client_config};
pub use tokens::{Client, Role, Roles, Tokens};
