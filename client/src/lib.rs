//! The client of Quorate, a distributed rate limiter.
//!
//! A [`Client`] sends requests to any node that answers. It offers
//!
//! * decisions: [`Client::check`], which [combines](ClientBuilder::combine) concurrent checks into one request;
//! * budgets for costs that are known later: [`Client::reserve`] and [`Client::report`];
//! * what each customer has used, and alerts about it: [`Client::accounts`] and [`Client::events`];
//! * locks and semaphores: [`Client::lock`];
//! * a layer that limits the requests to a service: [`RateLimitLayer`];
//! * all other routes of the HTTP API: [`Client::send`].
//!
//! ```
//! # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/nodes.rs"));
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let nodes = Nodes::start(1, &[]).await;
//! # let url = &nodes.urls()[0];
//! let client = quorate_client::Client::new(url)?;
//! let decision = client.check("alice").await?;
//! assert!(decision.admitted);
//! assert_eq!(decision.remaining(), Some(9));
//! # Ok(())
//! # }
//! ```
//!
//! A request whose answer was lost may have had its effect. The client repeats it only if it is harmless to do so:
//! [`Check::exactly_once`] and [`Check::id`] make a check repeatable, and reservations, reports and locks always
//! are.

// Layers: a module uses only those listed below its own line. A test checks this.
//   layer  # the tower layer
//   client  # the client and its settings
//   accounts events lock reservation reset  # the calls about each of these
//   deciding  # checks and reports; what applies without a decision, and who learns of it
//   calls decision_body download  # repeats requests until a node answers; reads a decision; a streamed response
//   wait  # the rounds of a long wait
//   probes  # background requests that find the end of a silence or an outage
//   transport  # one attempt at one node
//   combined request  # sends collected checks; a request and how it may be sent
//   connection  # one exchange with one node
//   pool  # the connections of one runtime
//   combiner  # which checks share a request
//   nonce reply  # keeps a delayed copy from being charged again; each check's part of a combined response
//   answer request_body  # what one node responded; a body that is not sent too late
//   credential_files nodes report settlement
//     # files that are read again; which node is next; what was spent; what a reservation used
//   check hook notice origin tls  # what to ask; what the hook gets; what happens to a lock; endpoints; trusted CAs
//   address error mistakes
//     # keys by address; errors and their codes; warnings about amounts that were not charged
//   activity outage throttle  # closing and work in flight; wakes calls in an outage; how often a warning is logged
//   clock completeness credentials decision encoding key outage_state period
//     # deadlines; whether a list is whole; tokens; decisions; durations and URLs; hashed keys; when an outage is
//     # known; periods of accounts

mod accounts;
mod activity;
mod address;
mod answer;
mod calls;
mod check;
mod client;
mod clock;
mod combined;
mod combiner;
mod completeness;
mod connection;
mod credential_files;
mod credentials;
mod deciding;
mod decision;
mod decision_body;
mod download;
mod encoding;
mod error;
mod events;
mod hook;
mod key;
mod layer;
mod lock;
mod mistakes;
mod nodes;
mod nonce;
mod notice;
mod origin;
mod outage;
mod outage_state;
mod period;
mod pool;
mod probes;
mod reply;
mod report;
mod request;
mod request_body;
mod reservation;
mod reset;
mod settlement;
mod throttle;
mod tls;
mod transport;
mod wait;

pub use accounts::{Account, Accounts, Adjusted, Adjustment, Change, Figures, Periods};
pub use address::AddressKey;
pub use check::Check;
pub use client::{Client, ClientBuilder};
pub use clock::Deadline;
pub use credentials::Credentials;
pub use decision::{Decision, LimitState, OnUnavailable};
pub use download::Download;
pub use error::{CodedError, Error, ErrorType};
pub use events::{Event, EventBatch, Events};
pub use hook::{Observation, Operation, Outcome};
pub use key::hashed_key;
pub use layer::{RateLimit, RateLimitLayer, header, header_bytes};
pub use lock::{Lock, LockRequest};
pub use notice::LockNotice;
pub use period::Period;
pub use report::Report;
pub use request::Call;
pub use reservation::{Reservation, ReservationRequest};
pub use reset::Reset;
pub use settlement::{Settlement, SettlementByUnit};
