//! The formats in which users and programs talk to a node: the [`spec`] of policies, overrides and bindings, these in
//! [`files`] and request bodies, durations, and the types of the HTTP API ([`http`], [`accounts`], [`bindings`], [`locks`],
//! [`overrides`] and [`usage`]).
//!
//! Parsing a policy returns a valid [`quorate_limits::Policy`], so later code need not validate it again. Errors name
//! the field and say what to do. The crate does no network I/O; only [`files`] and [`text`] read a disk. It does not
//! depend on Kubernetes, and does not know how requests are decided or how state is stored.
//!
//! The comments on a type that derives `JsonSchema`, and on its fields, are published in `openapi.json` and the
//! reference (`api/reference`). Write them for users, with links relative to `docs/reference/routes`. Notes for
//! developers go into plain comments.
#![allow(missing_docs, reason = "nobody outside this repository imports it; docs state what a name does not")]

// Layers: a module uses only those listed below its own line. A test checks this.
//   files  # directories with policies, overrides and bindings
//   binding_warnings overrides sets
//     # likely mistakes in bindings; types of the HTTP API for overrides; request bodies with many objects
//   override_mistakes  # overrides that share a counter by surprise, and the warnings about their accounts
//   account_warnings  # edits that retire accounts or make overrides invalid, and overrides that surprise on accounts
//   document hidden unreachable warnings
//     # one policy or override as text; overrides that others hide; limits that a more general policy hides; likely
//     # mistakes
//   replaced_limits  # what a client loses when one override takes precedence over another
//   accounts conditions convert http locks usage
//     # whether conditions imply or exclude each other; from a spec to the types of limits, with all rules; types of
//     # the HTTP API
//   bindings body costs received_error
//     # types of the HTTP API for bindings; JSON requests; their costs in units; errors of nodes of any release
//   error_body spec tree
//     # error responses; the specs of policies, overrides and bindings, and their schemas; YAML and JSON within bounds
//   duration error error_code hex_id owners text
//     # durations, errors that name a field, codes of errors, ids as text, schemas of owners, encodings and comments

pub mod account_warnings;
pub mod accounts;
mod binding_warnings;
pub mod bindings;
mod body;
mod conditions;
mod convert;
mod costs;
pub mod document;
pub mod duration;
pub mod error;
mod error_body;
mod error_code;
pub mod files;
mod hex_id;
mod hidden;
pub mod http;
pub mod locks;
mod override_mistakes;
pub mod overrides;
mod owners;
mod received_error;
mod replaced_limits;
mod sets;
pub mod spec;
pub mod text;
mod tree;
mod unreachable;
pub mod usage;
mod warnings;

pub use binding_warnings::{BindingWarning, MistakeEffect, binding_warnings};
pub use conditions::may_overlap;
pub use convert::rounded_weight;
pub use document::{ParsedBinding, parse_binding, parse_override, parse_policy};
pub use duration::Duration;
pub use error::{FieldError, InvalidPolicy};
pub use files::{FileError, PolicyFiles, ReadError, read_policies};
pub use hidden::{Hidden, TWINS_MAX};
pub use override_mistakes::{inline_mistakes, override_mistakes};
pub use replaced_limits::replaces_twin;
pub use sets::{OverrideBatchBody, ParsedBatch, ParsedSet, SetBody, SetError, parse_override_batch, parse_policy_set};
pub use spec::{
    BindingDocument, OverrideDocument, PolicyDocument, PolicyMetadata, QuotaBindingSpec, QuotaOverrideSpec,
    QuotaPolicySpec,
};
pub use tree::{DOCUMENTS_MAX, SET_BYTES_MAX, TEXT_BYTES_MAX, check_yaml};
pub use unreachable::{PolicyIndex, unreachable_limits};
pub use warnings::{long_limit, override_warnings, warnings};
