//! The field `costs` of checks, reservations, settlements and reports: `{"tokens": 4000, "usd-micro": 63600}`.

use std::borrow::Cow;
use std::fmt;

use quorate_limits::{Costs, Limit};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Within all bounds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CostsBody(pub Costs);

impl CostsBody {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for CostsBody {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

impl<'de> Deserialize<'de> for CostsBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CostsVisitor)
    }
}

impl JsonSchema for CostsBody {
    fn schema_name() -> Cow<'static, str> {
        "Costs".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "description": "A cost for each unit. A limit with a unit takes it instead of the hits.",
            "maxProperties": Costs::UNITS_MAX,
            "propertyNames": { "minLength": 1, "maxLength": Costs::UNIT_BYTES_MAX },
            "additionalProperties": { "type": "integer", "format": "int64", "minimum": 0, "maximum": Limit::LIMIT_MAX },
            "examples": [{ "tokens": 4000, "usd-micro": 63600 }],
        })
    }
}

struct CostsVisitor;

impl<'de> Visitor<'de> for CostsVisitor {
    type Value = CostsBody;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"an object with a cost for each unit, as in {"tokens": 4000}"#)
    }

    fn visit_unit<E: Error>(self) -> Result<CostsBody, E> {
        Ok(CostsBody::default())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<CostsBody, A::Error> {
        let mut costs: Vec<(String, u64)> = Vec::new();
        while let Some(unit) = map.next_key::<String>()? {
            let units_max = Costs::UNITS_MAX;
            let bytes_max = Costs::UNIT_BYTES_MAX;
            if costs.len() == units_max {
                return Err(Error::custom(format!("has too many units; give at most {units_max}")));
            }
            if !(1..=bytes_max).contains(&unit.len()) {
                return Err(Error::custom(format!("has a unit of {} bytes; give 1 to {bytes_max}", unit.len())));
            }
            if costs.iter().any(|(other, _)| *other == unit) {
                return Err(Error::custom(format!("has the unit {unit:?} twice; give the sum")));
            }
            let Cost(cost) = map.next_value()?;
            costs.push((unit, cost));
        }
        Ok(CostsBody(costs.into_iter().collect()))
    }
}

#[derive(Deserialize)]
#[serde(try_from = "serde_json::Number")]
struct Cost(u64);

impl TryFrom<serde_json::Number> for Cost {
    type Error = String;

    fn try_from(number: serde_json::Number) -> Result<Self, String> {
        let max = Limit::LIMIT_MAX;
        let remedy = if number.is_f64() { ", in a smaller unit if necessary" } else { "" };
        let cost = number.as_u64().filter(|cost| *cost <= max);
        cost.map(Self).ok_or_else(|| format!("{number} is no cost; give a whole number from 0 to {max}{remedy}"))
    }
}

#[cfg(test)]
mod tests {
    use crate::http::{CheckBody, parse_body};

    fn parse(costs: &str) -> Result<Vec<(String, u64)>, String> {
        let body = format!(r#"{{"descriptors": [[{{"key": "a", "value": "b"}}]], "costs": {costs}}}"#);
        let check = parse_body::<CheckBody>(body.as_bytes()).map_err(|error| error.to_string())?;
        Ok(check.costs.0.iter().map(|(unit, cost)| (unit.to_owned(), cost)).collect())
    }

    fn units(count: usize) -> String {
        format!("{{{}}}", (0..count).map(|unit| format!(r#""u{unit}": 1"#)).collect::<Vec<_>>().join(","))
    }

    #[test]
    fn costs_within_the_bounds_are_read() {
        let largest = parse(r#"{"b": 1000000000000000, "a": 0}"#);
        assert_eq!(largest, Ok(vec![("a".to_owned(), 0), ("b".to_owned(), 1_000_000_000_000_000)]));
        assert_eq!((parse("{}"), parse("null")), (Ok(vec![]), Ok(vec![])));
        assert_eq!(parse(&units(8)).unwrap().len(), 8);
    }

    #[test]
    fn refusal_names_the_cost_and_what_to_give() {
        for (costs, expected) in [
            (r#"{"t": 1000000000000001}"#, "costs.t: 1000000000000001 is no cost; give a whole number from 0 to"),
            (r#"{"t": 1.5}"#, "in a smaller unit"),
            (r#"{"t": null}"#, "costs.t"),
            (r#"{"t": -1}"#, "-1 is no cost"),
            (r#"{"t": 1, "t": 2}"#, "twice"),
            (r#"{"": 1}"#, "give 1 to 63"),
            (&units(9), "give at most 8"),
            ("[1]", r#"{"tokens": 4000}"#),
        ] {
            let error = parse(costs).unwrap_err();
            assert!(error.starts_with("costs") && error.contains(expected), "{error}");
        }
    }
}
