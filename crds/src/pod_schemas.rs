//! Schemas of the Kubernetes types that a `RateLimitCluster` passes on. Those of k8s-openapi have neither bounds nor
//! rules, so the API server would accept a cluster and then refuse the objects that are built from it.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

const LABEL_KEY: &str = r"^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";
const LABEL_VALUE: &str = r"^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$";
pub(crate) const OBJECT_NAME: &str = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$";

fn rule(rule: &str, message: &str) -> Value {
    json!({ "rule": rule, "message": message })
}

fn list(items_max: usize, items: &Value) -> Value {
    json!({ "type": "array", "maxItems": items_max, "items": items })
}

fn key() -> Value {
    json!({ "type": "string", "maxLength": 316, "pattern": LABEL_KEY })
}

fn value() -> Value {
    json!({ "type": "string", "maxLength": 63, "pattern": LABEL_VALUE })
}

fn one_of(values: &[&str]) -> Value {
    json!({ "type": "string", "enum": values })
}

fn valid_keys(pattern: &str) -> Value {
    rule(
        &format!("self.all(key, key.matches('{pattern}'))"),
        "a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'",
    )
}

pub(crate) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": 32, "additionalProperties": value(),
        "x-kubernetes-validations": [valid_keys(LABEL_KEY)]
    })
}

/// Unlike that of a label, the prefix of a key may contain upper case letters.
pub(crate) fn annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": 32, "additionalProperties": { "type": "string", "maxLength": 4096 },
        "x-kubernetes-validations": [valid_keys(&format!("(?i){LABEL_KEY}"))]
    })
}

fn requirements(operators: &[&str]) -> Value {
    let requirement = json!({
        "type": "object",
        "required": ["key", "operator"],
        "properties": { "key": key(), "operator": one_of(operators), "values": list(64, &value()) },
        "x-kubernetes-validations": [rule(
            "self.operator in ['Exists', 'DoesNotExist'] ? \
             !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0",
            "Exists and DoesNotExist take no values, and the other operators need some",
        )]
    });
    list(16, &requirement)
}

fn selector() -> Value {
    json!({
        "type": "object",
        "properties": {
            "matchLabels": {
                "type": "object", "maxProperties": 16, "additionalProperties": value(),
                "x-kubernetes-validations": [valid_keys(LABEL_KEY)]
            },
            "matchExpressions": requirements(&["In", "NotIn", "Exists", "DoesNotExist"])
        }
    })
}

/// Peers of a `NetworkPolicy`. An empty list would admit anyone, so it is not valid.
pub(crate) fn peers(_: &mut SchemaGenerator) -> Schema {
    let cidr = json!({ "type": "string", "maxLength": 43 });
    json_schema!({
        "type": "array",
        "minItems": 1,
        "maxItems": 32,
        "items": {
            "type": "object",
            "properties": {
                "namespaceSelector": selector(),
                "podSelector": selector(),
                "ipBlock": {
                    "type": "object",
                    "required": ["cidr"],
                    "properties": { "cidr": cidr, "except": list(32, &cidr) },
                    "x-kubernetes-validations": [
                        rule("isCIDR(self.cidr)", "cidr is not a valid range; write it like 10.0.0.0/8 or 10.0.0.1/32"),
                        rule(
                            "!isCIDR(self.cidr) || !has(self.except) || self.except.all(part, isCIDR(part) && \
                             cidr(self.cidr).containsCIDR(part) && \
                             cidr(part).prefixLength() > cidr(self.cidr).prefixLength())",
                            "each range in except must be a smaller part of cidr",
                        )
                    ]
                }
            },
            "x-kubernetes-validations": [rule(
                "has(self.ipBlock) != (has(self.namespaceSelector) || has(self.podSelector))",
                "give either ipBlock, or one or both of namespaceSelector and podSelector",
            )]
        }
    })
}

pub(crate) fn tolerations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 32,
        "items": {
            "type": "object",
            "properties": {
                "key": { "type": "string", "maxLength": 316 },
                "operator": one_of(&["Equal", "Exists"]),
                "value": value(),
                "effect": one_of(&["NoSchedule", "PreferNoSchedule", "NoExecute"]),
                "tolerationSeconds": { "type": "integer", "format": "int64" }
            },
            "x-kubernetes-validations": [
                rule(
                    "has(self.operator) && self.operator == 'Exists' ? !has(self.value) || self.value == '' : \
                     has(self.key) && self.key != ''",
                    "the operator Exists takes no value, and Equal needs a key",
                ),
                rule(
                    "!has(self.tolerationSeconds) || (has(self.effect) && self.effect == 'NoExecute')",
                    "tolerationSeconds needs the effect NoExecute",
                )
            ]
        }
    })
}

fn weighted(field: &str, term: &Value) -> Value {
    let weight = json!({ "type": "integer", "format": "int32", "minimum": 1, "maximum": 100 });
    list(
        8,
        &json!({ "type": "object", "required": ["weight", field], "properties": { "weight": weight, field: term } }),
    )
}

fn scheduling(required: &Value, preferred: &Value) -> Value {
    json!({
        "type": "object",
        "properties": {
            "requiredDuringSchedulingIgnoredDuringExecution": required,
            "preferredDuringSchedulingIgnoredDuringExecution": preferred
        }
    })
}

pub(crate) fn affinity(_: &mut SchemaGenerator) -> Schema {
    let node_name = json!({ "type": "string", "maxLength": 253 });
    let field = json!({
        "type": "object",
        "required": ["key", "operator", "values"],
        "properties": {
            "key": one_of(&["metadata.name"]), "operator": one_of(&["In", "NotIn"]), "values": list(1, &node_name)
        }
    });
    let node_term = json!({
        "type": "object",
        "properties": {
            "matchExpressions": requirements(&["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]),
            "matchFields": list(16, &field)
        }
    });
    let node_selector = json!({
        "type": "object",
        "required": ["nodeSelectorTerms"],
        "properties": { "nodeSelectorTerms": { "type": "array", "minItems": 1, "maxItems": 16, "items": node_term } }
    });
    let pod_term = json!({
        "type": "object",
        "required": ["topologyKey"],
        "properties": {
            "topologyKey": key(),
            "labelSelector": selector(),
            "namespaceSelector": selector(),
            "namespaces": list(16, &value()),
            "matchLabelKeys": list(16, &key()),
            "mismatchLabelKeys": list(16, &key())
        }
    });
    let pods = scheduling(&list(8, &pod_term), &weighted("podAffinityTerm", &pod_term));
    json_schema!({
        "type": "object",
        "properties": {
            "nodeAffinity": scheduling(&node_selector, &weighted("preference", &node_term)),
            "podAffinity": pods,
            "podAntiAffinity": pods
        }
    })
}

pub(crate) fn topology_spread_constraints(_: &mut SchemaGenerator) -> Schema {
    let positive = json!({ "type": "integer", "format": "int32", "minimum": 1 });
    json_schema!({
        "type": "array",
        "maxItems": 8,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["topologyKey", "whenUnsatisfiable"],
        "items": {
            "type": "object",
            "required": ["maxSkew", "topologyKey", "whenUnsatisfiable"],
            "properties": {
                "maxSkew": positive,
                "minDomains": positive,
                "topologyKey": key(),
                "whenUnsatisfiable": one_of(&["DoNotSchedule", "ScheduleAnyway"]),
                "labelSelector": selector(),
                "matchLabelKeys": list(16, &key()),
                "nodeAffinityPolicy": one_of(&["Honor", "Ignore"]),
                "nodeTaintsPolicy": one_of(&["Honor", "Ignore"])
            },
            "x-kubernetes-validations": [rule(
                "!has(self.minDomains) || self.whenUnsatisfiable == 'DoNotSchedule'",
                "minDomains needs whenUnsatisfiable: DoNotSchedule",
            )]
        }
    })
}

/// Variables of a container. `name_rules` say which names are allowed.
pub(crate) fn variables(name_rules: &[Value]) -> Schema {
    let text = |chars_max: usize| json!({ "type": "string", "minLength": 1, "maxLength": chars_max });
    let key_of_object = json!({
        "type": "object",
        "required": ["name", "key"],
        "properties": { "name": text(253), "key": text(253), "optional": { "type": "boolean" } }
    });
    json_schema!({
        "type": "array",
        "maxItems": 32,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
        "items": {
            "type": "object",
            "required": ["name"],
            "properties": {
                "name": {
                    "type": "string", "maxLength": 128, "pattern": "^[A-Za-z_][A-Za-z0-9_.-]*$",
                    "x-kubernetes-validations": name_rules
                },
                "value": { "type": "string", "maxLength": 4096 },
                "valueFrom": {
                    "type": "object",
                    "properties": {
                        "secretKeyRef": key_of_object,
                        "configMapKeyRef": key_of_object,
                        "fieldRef": {
                            "type": "object",
                            "required": ["fieldPath"],
                            "properties": { "fieldPath": text(384), "apiVersion": one_of(&["v1"]) }
                        },
                        "resourceFieldRef": {
                            "type": "object",
                            "required": ["resource"],
                            "properties": { "resource": text(63), "divisor": text(24) }
                        }
                    },
                    "x-kubernetes-validations": [rule(
                        "[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.fieldRef), \
                         has(self.resourceFieldRef)].exists_one(given, given)",
                        "give exactly one source",
                    )]
                }
            },
            "x-kubernetes-validations": [rule("!has(self.value) || !has(self.valueFrom)", "give value or valueFrom, not both")]
        }
    })
}

pub(crate) fn foreign_keys() -> kube::core::Rule {
    let own = ["name", "instance", "component", "managed-by"].map(|key| format!("'app.kubernetes.io/{key}' in self"));
    kube::core::Rule::new(format!("self.all(key, !key.startsWith('quorate.dev/')) && !({})", own.join(" || "))).message(
        "the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the \
         operator; use another key",
    )
}
