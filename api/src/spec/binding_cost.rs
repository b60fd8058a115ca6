//! The costs in the spec of a `QuotaBinding`.

use quorate_limits::binding::Weights;
use quorate_limits::{Costs, Limit};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Number;

/// The characters of a token in RFC 9110.
pub(super) const HEADER_NAME: &str = "^[-!#$%&'*+.^_`|~0-9A-Za-z]+$";
pub(crate) const MODEL_BYTES_MAX: usize = 128;
pub(crate) const NO_RESERVE: &str = "is missing; give the amount to reserve for each request, as in reserve: 4000";
pub(crate) const NO_NAME: &str = "is missing; give the JSON pointer, or the name of the header";
pub(crate) const NO_VALUE: &str = "is missing; give the amount of the Constant, as in value: 5";
pub(crate) const NOT_FOR_CONSTANT: &str = "is not valid for Constant, which is charged its value; leave it out";
pub(crate) const ONLY_FOR_CONSTANT: &str = "is only valid for Constant; leave it out";
pub(crate) const ONLY_FOR_MODEL_USAGE: &str = "is only valid for ModelUsage; leave it out";
pub(crate) const TOKEN_KINDS: &str = "is not a kind of tokens; write total, input, output or cached";
pub(crate) const NAME_OR_WEIGHTS: &str = "is not valid next to weights, which count all kinds of tokens; leave one out";
pub(crate) const ONE_DEFAULT_ROW: &str = "needs exactly one row without model, which applies to all other models";
pub(crate) const WEIGHT_TOO_SMALL: &str = "is less than a millionth; count in a smaller unit";

/// A cost of each request: an amount that is read from its response, or a constant one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[serde(expecting = "an object like {unit: tokens, reserve: 4000, from: ModelUsage}")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": "has(self.reserve) || self.from == 'Constant'", "message": NO_RESERVE, "fieldPath": ".reserve"},
    {"rule": "!has(self.reserve) || self.from != 'Constant'", "message": NOT_FOR_CONSTANT, "fieldPath": ".reserve"},
    {"rule": "has(self.name) || !self.from.startsWith('Response')", "message": NO_NAME, "fieldPath": ".name"},
    {"rule": "!has(self.name) || self.from != 'Constant'", "message": NOT_FOR_CONSTANT, "fieldPath": ".name"},
    {
        "rule": "!has(self.name) || bytes(self.name).size() <= 256",
        "message": "name has more than 256 bytes",
        "fieldPath": ".name",
    },
    {
        "rule": "!has(self.name) || self.from != 'ResponseJson' || self.name.matches('^/([^~]|~[01])*$')",
        "message": "is not a JSON pointer; write it like /usage/total_tokens",
        "fieldPath": ".name",
    },
    {
        "rule": format!("!has(self.name) || self.from != 'ResponseHeader' || self.name.matches(\"{HEADER_NAME}\")"),
        "message": "is not a valid header name; write it like X-Tokens-Used",
        "fieldPath": ".name",
    },
    {
        "rule": "!has(self.name) || self.from != 'ModelUsage' || self.name in ['total', 'input', 'output', 'cached']",
        "message": TOKEN_KINDS,
        "fieldPath": ".name",
    },
    {"rule": "!has(self.name) || !has(self.weights)", "message": NAME_OR_WEIGHTS, "fieldPath": ".name"},
    {"rule": "has(self.value) || self.from != 'Constant'", "message": NO_VALUE, "fieldPath": ".value"},
    {"rule": "!has(self.value) || self.from == 'Constant'", "message": ONLY_FOR_CONSTANT, "fieldPath": ".value"},
    {"rule": "!has(self.atLeast) || self.from == 'ModelUsage'", "message": ONLY_FOR_MODEL_USAGE, "fieldPath": ".atLeast"},
    {"rule": "!has(self.weights) || self.from == 'ModelUsage'", "message": ONLY_FOR_MODEL_USAGE, "fieldPath": ".weights"},
    {
        "rule": "!has(self.weights) || self.weights.filter(row, !has(row.model)).size() == 1",
        "message": ONE_DEFAULT_ROW,
        "fieldPath": ".weights",
    },
    {
        "rule": "!has(self.weights) || self.weights.all(a, !has(a.model) || \
                 self.weights.exists_one(b, has(b.model) && b.model == a.model))",
        "message": "has a duplicate model; name each once",
        "fieldPath": ".weights",
    },
]))]
#[schemars(rename = "BindingCost")]
pub struct CostSpec {
    /// The `unit` of the limits that count this cost, such as `tokens`. Unique within the binding.
    #[schemars(length(min = 1, max = Costs::UNIT_BYTES_MAX), regex(pattern = r"^[-._A-Za-z0-9]+$"))]
    pub unit: String,
    /// The amount that is reserved for each request, at least 1. It is charged if the real cost cannot be read. Every cost but a
    /// `Constant` needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = Limit::LIMIT_MAX))]
    pub reserve: Option<i64>,
    /// The source of the real cost: `ModelUsage` reads the tokens of a language model, `ResponseJson` a JSON body or the last
    /// event that has the pointer, and `ResponseHeader` a header of the response. A `Constant` is charged with the hit.
    #[schemars(schema_with = "cost_from")]
    pub from: CostFrom,
    /// For `ModelUsage` the tokens to count: `total` (the default), `input`, `output` or `cached`. For `ResponseJson` a JSON pointer
    /// such as `/usage/total_tokens`, and for `ResponseHeader` the header's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub name: Option<String>,
    /// For `ModelUsage`, in place of `name`: what a token of each model costs in this unit. A row applies if its
    /// `model` is the longest prefix of the model name in the response. One row must have no `model`. A weight is 0, or
    /// at least 0.000001.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = Weights::ROWS_MAX))]
    pub weights: Option<Vec<WeightsSpec>>,
    /// For `ModelUsage`: the least that a call costs if it ends without its final usage. Defaults to `reserve`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = Limit::LIMIT_MAX))]
    pub at_least: Option<i64>,
    /// The amount of a `Constant`, at least 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = Limit::LIMIT_MAX))]
    pub value: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CostFrom {
    ResponseJson,
    ResponseHeader,
    ModelUsage,
    Constant,
}

/// What one token of some models costs. Each weight is rounded to a millionth of the unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "an object like {model: small-, input: 0.25, output: 2}"
)]
#[schemars(rename = "ModelWeights")]
pub struct WeightsSpec {
    /// A prefix of the model name in the response, of at most 128 bytes. Without it, the row is for all other models.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MODEL_BYTES_MAX))]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "bytes(self).size() <= 128", "message": "has more than 128 bytes; give at most 128"},
    ]))]
    pub model: Option<String>,
    /// The cost of an input token.
    #[schemars(schema_with = "weight")]
    pub input: Number,
    /// The cost of an output token, including those for reasoning.
    #[schemars(schema_with = "weight")]
    pub output: Number,
    /// The cost of an input token that was read from a cache. Defaults to `input`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "weight")]
    pub cached: Option<Number>,
    /// The cost of an input token that was written to a cache. Defaults to `input`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "weight")]
    pub cache_write: Option<Number>,
}

fn cost_from(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": ["ResponseJson", "ResponseHeader", "ModelUsage", "Constant"] })
}

fn weight(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "number",
        "minimum": 0,
        "maximum": Weights::UNITS_MAX,
        "x-kubernetes-validations": [{"rule": "self <= 0.0 || self >= 0.000001", "message": WEIGHT_TOO_SMALL}],
    })
}
