//! What a node needs to repeat a denial by itself: which requests were denied, and whether its state is recent enough.

mod freshness;
mod recent_denials;

pub use freshness::{FORGOTTEN, Freshness};
pub use recent_denials::RecentDenials;
