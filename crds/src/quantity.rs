//! Quantities, written as in a pod: `2`, `0.5`, `500m`, `1.5Gi`, `1e9`.

use std::borrow::Cow;
use std::fmt;

use k8s_openapi::apimachinery::pkg::api::resource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

const CHARS_MAX: usize = 24;
const PATTERN: &str = r"^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$";

/// A quantity that is not negative. It keeps its text, because another spelling would replace the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Quantity(String);

impl Quantity {
    /// The bytes, rounded up to whole mebibytes.
    pub fn mebibytes(bytes: u64) -> Self {
        match bytes.div_ceil(1 << 20) {
            count if count > 0 && count.is_multiple_of(1024) => Self(format!("{}Gi", count / 1024)),
            count => Self(format!("{count}Mi")),
        }
    }

    /// `None` if the text is not a valid quantity.
    pub fn parse(text: &str) -> Option<Self> {
        value_of(text).map(|_| Self(text.to_owned()))
    }

    /// The value, rounded up as Kubernetes rounds bytes; at most `u64::MAX`.
    pub fn value(&self) -> u64 {
        value_of(&self.0).unwrap_or_default()
    }

    /// For the defaults of the schema, which an API server validates.
    pub(crate) fn literal(text: &'static str) -> Self {
        Self(text.to_owned())
    }

    /// A CEL expression for the quantity in `field`, which is an integer or a string. `quantity(string(field))` would be
    /// shorter, but the API server cannot estimate its cost.
    pub(crate) fn in_rule(field: &str) -> String {
        format!("({field} == string({field}) ? quantity({field}) : quantity('0').add(int({field})))")
    }

    /// The schema of a quantity that may also be a number with a fraction. Such a field can have no type, and CEL rules
    /// cannot read it. The contradictory bounds refuse lists and objects.
    pub(crate) fn schema_with_fractions() -> Schema {
        json_schema!({
            "x-kubernetes-preserve-unknown-fields": true,
            "maxLength": CHARS_MAX, "pattern": PATTERN, "minimum": 0,
            "not": { "enum": [true, false] },
            "minItems": 1, "maxItems": 0, "minProperties": 1, "maxProperties": 0
        })
    }
}

fn value_of(text: &str) -> Option<u64> {
    if text.len() > CHARS_MAX {
        return None;
    }
    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, suffix) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip(1..).find(|(unit, _)| *unit == suffix);
    let decimal =
        ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].into_iter().zip(-3..).find(|(unit, _)| *unit == suffix);
    let (factor, exponent) = match (binary, decimal) {
        (Some((_, power)), _) => (1024_u128.pow(power), 0),
        (_, Some((_, power))) => (1, 3 * power),
        _ => (1, i32::from(suffix.strip_prefix(['e', 'E'])?.parse::<i8>().ok()?)),
    };
    let exponent = exponent - i32::try_from(fraction.len()).ok()?;
    let value = digits.saturating_mul(factor);
    let scale = 10_u128.saturating_pow(exponent.unsigned_abs());
    let value = if exponent < 0 { value.div_ceil(scale) } else { value.saturating_mul(scale) };
    Some(u64::try_from(value).unwrap_or(u64::MAX))
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<&Quantity> for resource::Quantity {
    fn from(quantity: &Quantity) -> Self {
        Self(quantity.0.clone())
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let quantity = match Value::deserialize(deserializer)? {
            Value::String(text) => Self::parse(&text),
            Value::Number(number) => Self::parse(&number.to_string()),
            _ => None,
        };
        quantity.ok_or_else(|| D::Error::custom("is not a valid quantity; write it like 2, 500m or 1.5Gi"))
    }
}

impl JsonSchema for Quantity {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Quantity".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "x-kubernetes-int-or-string": true, "maxLength": CHARS_MAX, "pattern": PATTERN, "minimum": 0 })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_spelling_of_a_pod_has_its_value_and_keeps_its_text() {
        for (given, text, value) in [
            (json!(2), "2", 2),
            (json!(0.5), "0.5", 1),
            (json!("1500m"), "1500m", 2),
            (json!("1.5Gi"), "1.5Gi", 3 << 29),
            (json!(".5Ki"), ".5Ki", 512),
            (json!("+2.G"), "+2.G", 2_000_000_000),
            (json!("12e6"), "12e6", 12_000_000),
            (json!("1E"), "1E", 1_000_000_000_000_000_000),
            (json!("1e-99"), "1e-99", 1),
            (json!("9999999999999999999999Ei"), "9999999999999999999999Ei", u64::MAX),
        ] {
            let quantity: Quantity = serde_json::from_value(given).unwrap();
            assert_eq!((quantity.to_string().as_str(), quantity.value()), (text, value));
        }
    }

    #[test]
    fn other_values_are_refused() {
        for given in [json!(-1), json!(""), json!("Gi"), json!("1 Gi"), json!("1GB"), json!("1.2.3"), json!(true)] {
            assert!(serde_json::from_value::<Quantity>(given.clone()).is_err(), "{given}");
        }
    }

    #[test]
    fn bytes_are_rounded_up_to_mebibytes() {
        let texts = [0, 1, 1 << 30, (1 << 30) + 1].map(|bytes| Quantity::mebibytes(bytes).to_string());
        assert_eq!(texts, ["0Mi", "1Mi", "1Gi", "1025Mi"]);
    }
}
