//! The schemas of fields that name an [`Owner`]. `limits` has no schemas, and each kind of object has only some owners.

use quorate_limits::Owner;
use schemars::{Schema, SchemaGenerator, json_schema};

fn one_of(owners: &[Owner]) -> Schema {
    json_schema!({ "type": "string", "enum": owners })
}

/// Also of a binding.
pub(crate) fn policy_owner(_: &mut SchemaGenerator) -> Schema {
    one_of(&[Owner::Builtin, Owner::Files, Owner::Api, Owner::Operator])
}

pub(crate) fn override_owner(_: &mut SchemaGenerator) -> Schema {
    one_of(&[Owner::Direct, Owner::Files, Owner::Api, Owner::Operator])
}

pub(crate) fn set_owner(_: &mut SchemaGenerator) -> Schema {
    one_of(&[Owner::Files, Owner::Api, Owner::Operator])
}

pub(crate) fn batch_owner(_: &mut SchemaGenerator) -> Schema {
    one_of(&[Owner::Direct, Owner::Api, Owner::Operator])
}
