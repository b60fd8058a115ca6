//! Bindings behind Envoy's external processing, with a JWT filter before it: `envoy-ext-proc.yaml`.

mod backend;
mod bounds;
mod costs;
mod failures;
mod requests;
mod scene;
mod security;
mod slots;
