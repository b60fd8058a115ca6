//! The tables of the replicated state. Each keeps its own indexes and bounds, and decides no request.

pub mod accounts;
pub mod algorithm;
pub mod binding_table;
pub mod blocks;
pub mod counters;
pub mod edits;
pub mod identity;
pub mod keyspaces;
pub mod matcher;
pub mod override_table;
pub mod policy_table;
pub mod report_ids;
pub mod reservation_table;
pub mod slot_queues;
pub mod statements;
pub mod text_hash;
pub mod variants;
pub mod views;
pub mod withdrawals;
