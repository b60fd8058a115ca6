//! Bindings behind Envoy's external processing, with a JWT filter before it: `envoy-ext-proc.yaml`.

mod backend;
mod bounds;
mod charges;
mod costs;
mod denials;
mod failures;
mod filter_settings;
mod keys;
mod models;
mod outages;
mod providers;
mod requests;
mod restarts;
pub(super) mod scene;
mod scripted;
mod sdks;
mod security;
mod slots;
mod token_budgets;
