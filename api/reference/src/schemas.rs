//! The schemas of all bodies, derived from the types of `quorate_api`.

use quorate_api::{accounts, bindings, http, locks, overrides, spec, usage};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::error::Error;
use crate::json::{SCHEMAS, entries, items, text, visit_objects};

type Object = Map<String, Value>;

macro_rules! add {
    ($generator:expr; $($body:ty),* $(,)?) => { $($generator.subschema_for::<$body>();)* };
}

/// The types within these are added with them.
fn add_requests(generator: &mut SchemaGenerator) {
    add!(generator;
        http::CheckBody, http::BatchBody, http::CombinedBody, http::ReportBody, http::ResetBody, http::NewBucket,
        http::HoldBody, http::SettleBody, http::RenewHoldBody,
        http::BootstrapBody, http::TransferBody, http::SettingsBody,
        accounts::AdjustBody, locks::AcquireBody, locks::RenewBody, locks::RenewOwnerBody,
        quorate_api::SetBody<'_>, quorate_api::OverrideBatchBody<'_>,
    );
}

fn add_responses(generator: &mut SchemaGenerator) {
    add!(generator;
        http::CheckAnswer, http::BatchAnswer, http::CombinedAnswer, http::ReportAnswer, http::SettledAnswer, http::Problem,
        http::RateResult, http::RateStanding, http::RateReset, http::RateError, http::BucketList<'_>, http::Hello,
        http::ClusterAnswer, http::DecommissionAnswer, http::BootstrapAnswer, http::TransferAnswer, http::RaftStats,
        http::BackupHeader, http::RestoreAnswer, http::HealthAnswer, http::ReadinessAnswer,
        http::ResetAnswer,
        http::PolicyList, http::Written, bindings::BindingList, overrides::OverrideList, overrides::OverrideDigests,
        accounts::PeriodList, accounts::AdjustAnswer, accounts::DeletedAnswer, accounts::EventList,
        accounts::MissedEvents, accounts::AdjustmentList,
        locks::AcquiredAnswer, locks::HeldAnswer, locks::RenewedAnswer, locks::LocksAnswer, locks::ReleasedAnswer,
        locks::OwnerAnswer, locks::RenewedOwnerAnswer, locks::ReleasedOwnerAnswer,
        usage::DeniedAnswer, usage::ExplainAnswer, usage::HoldList, usage::UsageAnswer,
    );
}

/// Components that have no type of their own, and the fields that they describe. Generated clients use these names.
const NAMED_FIELDS: [(&str, &[&str]); 10] = [
    ("Algorithm", &["LimitSpec.algorithm", "ExplainedLimit.algorithm"]),
    ("KeySource", &["KeySpec.from", "ExplainedKey.from"]),
    ("OverrideOwner", &["OverrideView.owner"]),
    ("Owner", &["PolicyView.owner", "BindingView.owner"]),
    ("ResetAt", &["LimitState.resetAt", "ExplainedLimit.resetAt"]),
    ("Revision", &["Written.revision", "CheckAnswer.revision", "ReportAnswer.revision", "Cluster.revision"]),
    ("StartsOn", &["LimitSpec.startsOn"]),
    ("TimeZone", &["LimitSpec.timeZone"]),
    ("UnusedCosts", &["CheckAnswer.unusedCosts", "ReportAnswer.unusedCosts", "Settled.unusedCosts"]),
    ("Warnings", &["Written.warnings"]),
];

/// What the types of specs cannot say, because it would change the CRDs: the API server writes a default into each object.
fn add_spec_keywords(schemas: &mut Value) -> Result<(), Error> {
    for (field, keyword, value) in [
        ("AccountsSpec.keepPeriods", "default", json!(2)),
        ("AddressSpec.ipv4Prefix", "default", json!(32)),
        ("AddressSpec.ipv6Prefix", "default", json!(64)),
        ("KeyMatch.any", "const", json!(true)),
        ("OverrideSpec.priority", "default", json!(0)),
        ("QuotaOverrideSpec.priority", "default", json!(0)),
        ("QuotaPolicySpec.onExpiry", "default", json!(spec::OnExpiry::default())),
        ("QuotaPolicySpec.overdraft", "default", json!(spec::Overdraft::default())),
    ] {
        field_mut(schemas, field)?[keyword] = value;
    }
    Ok(())
}

/// The schema of a field such as `Check.hits`.
fn field_mut<'a>(schemas: &'a mut Value, field: &str) -> Result<&'a mut Value, Error> {
    let pointer = format!("/{}", field.replace('.', "/properties/"));
    schemas.pointer_mut(&pointer).ok_or_else(|| Error::UnknownReference(field.to_owned()))
}

/// All schemas, by name.
pub fn components() -> Result<Value, Error> {
    let mut schemas = derive(SchemaSettings::draft2020_12().for_serialize(), add_responses);
    // In a response, serde's default only says what our own clients assume of an older node.
    for schema in schemas.values_mut() {
        for field in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
            field.as_object_mut().and_then(|field| field.remove("default"));
        }
    }
    // A type that is in both, such as a policy, requires only what a request must have.
    schemas.extend(derive(SchemaSettings::draft2020_12().for_deserialize(), add_requests));
    let mut schemas = Value::Object(schemas);
    visit_objects(&mut schemas, &mut simplify);
    add_spec_keywords(&mut schemas)?;
    for (name, fields) in NAMED_FIELDS {
        for field in fields {
            let field = field_mut(&mut schemas, field)?;
            let reference = json!({ "$ref": format!("{SCHEMAS}{name}"), "description": field["description"] });
            let schema = std::mem::replace(field, reference);
            if schemas.get(name).is_none() {
                schemas[name] = schema;
            }
        }
    }
    Ok(schemas)
}

fn derive(settings: SchemaSettings, add: fn(&mut SchemaGenerator)) -> Object {
    let mut generator = settings.with(|it| it.definitions_path = "/components/schemas".into()).into_generator();
    add(&mut generator);
    generator.take_definitions(true)
}

/// Rewrites one schema to the forms that generators of clients understand.
fn simplify(schema: &mut Object) {
    // The API server's rules. Nodes check the same in code.
    schema.retain(|keyword, value| match keyword.as_str() {
        "nullable" => !value.is_boolean(),
        "default" => !value.is_null(),
        keyword => !keyword.starts_with("x-kubernetes-"),
    });
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }
    if let Some(Value::String(format)) = schema.get_mut("format").filter(|format| text(format).starts_with("uint")) {
        "int64".clone_into(format);
    }
    join_variants(schema);
    // A response leaves out an optional field instead of sending `null`. In a flattened `Option`, a field can be
    // both optional and `null`, and its description then says what that means.
    let required = schema.get("required").cloned().unwrap_or_default();
    for (name, field) in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        if !items(&required).iter().any(|it| it == name) && !text(&field["description"]).contains("`null`") {
            remove_null(field);
        }
    }
}

/// schemars describes each documented variant of an enum as a schema of its own.
fn join_variants(schema: &mut Object) {
    let variants = schema.get("oneOf").map_or(&[][..], items);
    if variants.is_empty() || !variants.iter().all(|variant| variant["const"].is_string()) {
        return;
    }
    let all = |keyword: &str| variants.iter().map(|variant| variant[keyword].clone()).collect::<Value>();
    let joined = [("type", "string".into()), ("enum", all("const")), ("x-enum-descriptions", all("description"))];
    schema.extend(joined.map(|(keyword, value)| (keyword.to_owned(), value)));
    schema.remove("oneOf");
}

fn remove_null(field: &mut Value) {
    if let [kind, null] = items(&field["type"])
        && null == "null"
    {
        field["type"] = kind.clone();
    }
    if let [inner, null] = items(&field["anyOf"])
        && null["type"] == "null"
    {
        let keywords = entries(inner).chain(entries(field).filter(|(keyword, _)| *keyword != "anyOf"));
        *field = keywords.map(|(keyword, value)| (keyword.clone(), value.clone())).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Those of release 0.5.0, which include those of all earlier releases.
    const RELEASED: &str = "\
        AccountDeleted AccountsSpec AcquireLock AcquiredLock AddressSpec Adjust Adjusted Adjustment AdjustmentList \
        Algorithm AppliedPolicy Autopilot AutopilotWait BackupHeader Batch BatchAnswer BindingCost BindingList \
        BindingView BootstrapAnswer BootstrapBody Bucket BucketList Check CheckAnswer CheckResult ClientUsage \
        Cluster ClusterRef Combined CombinedAnswer CombinedResponse Costs Decommission DecommissionState Denied \
        Duration Entry Error ErrorCode Event EventList ExplainedBinding ExplainedKey ExplainedLimit Explanation \
        Fault Figures GivenLimit Health HeldCharge HeldLock Hello Hold Holds Id InitialMember Intent IntentAction \
        KeyMatch KeySource KeySpec LimitRef LimitSpec LimitState ListedReservation LoadedKeys Lock LockOwner \
        LockTime Locks Member Metadata MissedEvents ModelWeights NamespaceDigest NewBucket ObjectLimit OtherPolicy \
        OverrideBatch OverrideDigests OverrideLimit OverrideList OverrideOwner OverrideSpec OverrideState \
        OverrideStatus OverrideView Owner Period PeriodList PolicyList PolicyRef PolicySet PolicyUsage PolicyView \
        Problem QuotaBinding QuotaBindingSpec QuotaOverride QuotaOverrideSpec QuotaPolicy QuotaPolicySpec RaftStats \
        RateError RateReset RateResult RateStanding Readiness Released ReleasedLockOwner RenewHold RenewLock \
        RenewLockOwner RenewedLockOwner Report ReportAnswer Reservation ResetAt RestoreAnswer Revision Role Settings \
        Settle Settled SettledCost StartsOn TargetRef ThresholdReached TimeZone TransferAnswer TransferBody \
        UnusedCosts Usage Warning Warnings Written";

    #[test]
    fn released_components_keep_their_names() {
        let schemas = components().unwrap();
        let missing: Vec<_> = RELEASED.split_whitespace().filter(|name| schemas.get(name).is_none()).collect();
        assert_eq!(missing, [""; 0]);
    }

    #[test]
    fn field_is_nullable_only_if_a_node_sends_null() {
        let schemas = components().unwrap();
        let member = &schemas["Member"];
        assert_eq!(member["properties"]["lag"]["type"], json!(["integer", "null"]));
        assert_eq!(member["properties"]["clockSkewSeconds"]["type"], "integer");
        assert_eq!(schemas["Adjusted"]["properties"]["end"]["type"], json!(["string", "null"]));
        assert_eq!(schemas["CheckAnswer"]["properties"]["deniedBy"]["$ref"], "#/components/schemas/LimitRef");
    }

    #[test]
    fn defaults_are_optional_in_a_request_and_absent_from_a_response() {
        let schemas = components().unwrap();
        assert_eq!(schemas["QuotaPolicySpec"]["required"], json!(["limits"]));
        assert_eq!(schemas["Check"]["properties"]["hits"]["default"], 1);
        assert_eq!(schemas["Cluster"]["properties"]["leases"].get("default"), None);
    }
}
