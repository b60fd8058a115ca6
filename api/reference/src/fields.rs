//! Renders schemas as tables of fields. A large schema gets its table once, and later uses link to that.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::json::{entries, items, resolve, schema_name, text};

/// A schema with at most this many fields is repeated, which is easier to read than a link.
const REPEATED_FIELDS_MAX: usize = 2;

/// The schemas that other pages describe.
const ELSEWHERE: [(&str, &str); 6] = [
    ("Error", "../errors.md"),
    ("ErrorCode", "../errors.md#codes"),
    ("QuotaPolicy", "../resources.md#quotapolicy"),
    ("QuotaOverride", "../resources.md#quotaoverride"),
    ("QuotaBinding", "../resources.md#quotabinding"),
    ("BindingCost", "../resources.md#quotabinding-spec"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Request,
    Response,
}

pub struct Fields<'a> {
    document: &'a Value,
    /// For each schema that has its table, the target of a link to it.
    shown: BTreeMap<&'a str, String>,
    /// The target of a link to the section that is being rendered.
    pub section: String,
}

impl<'a> Fields<'a> {
    /// For a page that links to no other table.
    pub fn new(document: &'a Value) -> Self {
        Self { document, shown: BTreeMap::new(), section: String::new() }
    }

    /// For the pages of routes.
    pub fn of_routes(document: &'a Value) -> Self {
        Self { shown: ELSEWHERE.map(|(name, target)| (name, target.to_owned())).into(), ..Self::new(document) }
    }

    /// The name of a schema, as a link if it already has its table.
    pub fn name(&self, name: &str) -> String {
        self.shown.get(name).map_or_else(|| format!("`{name}`"), |target| format!("[`{name}`]({target})"))
    }

    /// The table of a schema, unless it has no fields or already has one.
    pub fn table(&mut self, schema: &'a Value, direction: Direction) -> Option<String> {
        let rows = self.rows("", schema, direction);
        (!rows.is_empty()).then(|| table("| field | type | meaning |", &rows))
    }

    /// The rows of the fields within a schema. `path` is that of the schema itself.
    fn rows(&mut self, path: &str, reference: &'a Value, direction: Direction) -> Vec<String> {
        let name = schema_name(reference);
        if name.is_some_and(|name| self.shown.contains_key(name)) {
            return vec![];
        }
        let schema = resolve(self.document, reference);
        let mut rows = self.own_rows(path, schema, direction);
        for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
            if schema[keyword].is_object() {
                rows.extend(self.rows(&format!("{path}{suffix}"), &schema[keyword], direction));
            }
        }
        for variant in variants(schema) {
            rows.extend(self.rows(path, variant, direction));
        }
        if let Some(name) = name.filter(|_| rows.len() > REPEATED_FIELDS_MAX && schema["properties"].is_object()) {
            self.shown.insert(name, self.section.clone());
        }
        rows
    }

    fn own_rows(&mut self, path: &str, schema: &'a Value, direction: Direction) -> Vec<String> {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}.") };
        let mut fields: Vec<_> = entries(&schema["properties"]).collect();
        let mut rows = vec![];
        if let Some((name, included)) = self.included_in(schema) {
            fields.retain(|(field, _)| included.get(field).is_none());
            rows.push(row(&format!("`{prefix}…`"), "", &format!("All fields of {}.", self.name(name))));
        }
        // Required fields keep the order of the type. The others follow in the order of their names.
        let position = |name: &str| items(&schema["required"]).iter().position(|required| required == name);
        fields.sort_by_key(|(name, _)| position(name).unwrap_or(usize::MAX));
        for (name, field) in fields {
            let presence = match (direction, position(name)) {
                (Direction::Request, Some(_)) => "; required",
                (Direction::Response, None) => "; optional",
                _ => "",
            };
            let path = format!("{prefix}{name}");
            rows.push(row(&format!("`{path}`"), &(self.kind(field) + presence), text(&field["description"])));
            if schema_name(field) != Some("ErrorCode") {
                rows.extend(values(resolve(self.document, field)).map(|(value, meaning)| row("", &value, meaning)));
            }
            rows.extend(self.rows(&path, field, direction));
        }
        rows
    }

    /// The name and the fields of a schema that has its table, and whose fields this one has too.
    fn included_in(&self, schema: &Value) -> Option<(&'a str, &'a Value)> {
        let mut shown =
            self.shown.keys().map(|name| (*name, &self.document["components"]["schemas"][name]["properties"]));
        shown.find(|(_, fields)| {
            fields.is_object() && entries(fields).all(|(name, field)| schema["properties"][name] == *field)
        })
    }

    /// The type of a field or parameter, with its bounds and its default.
    pub fn kind(&self, field: &Value) -> String {
        let default = field.get("default").map(|value| format!("; default {}", literal(value)));
        self.type_and_bounds(field) + &default.unwrap_or_default()
    }

    fn type_and_bounds(&self, reference: &Value) -> String {
        let schema = resolve(self.document, reference);
        match schema_name(reference) {
            Some("Duration") => return "duration".to_owned(),
            Some("Id") => return "id".to_owned(),
            Some(name) if self.shown.contains_key(name) || name == "ErrorCode" => return self.name(name),
            Some(name) if entries(&schema["properties"]).count() > REPEATED_FIELDS_MAX => return self.name(name),
            _ => {}
        }
        if let Some(value) = schema.get("const") {
            return literal(value);
        }
        if schema["enum"].is_array() && schema.get("x-enum-descriptions").is_none() {
            return alternatives(items(&schema["enum"]).iter().map(literal).collect());
        }
        let of_type = |name: &str| match name {
            "null" => "`null`".to_owned(),
            "string" if schema["format"] == "date-time" => "time".to_owned(),
            "string" => bounded(name, schema, "Length", " bytes"),
            "integer" => bounded(name, schema, "imum", ""),
            "array" => format!("{} of {}", bounded("list", schema, "Items", ""), self.element(&schema["items"])),
            "object" if schema["additionalProperties"].is_object() => {
                let values = self.element(&schema["additionalProperties"]);
                format!("{} of {values}", bounded("map", schema, "Properties", ""))
            }
            _ => name.to_owned(),
        };
        let types = items(&schema["type"]).iter().chain([&schema["type"]]).filter_map(Value::as_str);
        let mut kinds: Vec<_> = types.map(of_type).collect();
        if kinds.is_empty() {
            kinds.extend(variants(schema).map(|variant| self.type_and_bounds(variant)));
            kinds.dedup();
        }
        alternatives(kinds)
    }

    /// The type of the items of a list, or of the values of a map.
    fn element(&self, schema: &Value) -> String {
        let kind = self.type_and_bounds(schema);
        let (word, rest) = kind.split_at(kind.find(' ').unwrap_or(kind.len()));
        if word.chars().all(char::is_lowercase) { format!("{word}s{rest}") } else { kind }
    }
}

pub fn variants(schema: &Value) -> impl Iterator<Item = &Value> {
    items(&schema["oneOf"]).iter().chain(items(&schema["anyOf"]))
}

/// The values of an enum with their meanings, if it describes them.
pub fn values(schema: &Value) -> impl Iterator<Item = (String, &str)> {
    items(&schema["enum"]).iter().map(literal).zip(items(&schema["x-enum-descriptions"]).iter().map(text))
}

/// Adds the bounds that the keywords `min{keyword}` and `max{keyword}` set.
fn bounded(kind: &str, schema: &Value, keyword: &str, unit: &str) -> String {
    let bound = |side: &str| schema[format!("{side}{keyword}")].as_i64();
    match (bound("min"), bound("max")) {
        (Some(min), Some(max)) => format!("{kind} ({} to {}{unit})", number(min), number(max)),
        (None, Some(max)) => format!("{kind} (up to {}{unit})", number(max)),
        (Some(min @ 1..), None) => format!("{kind} (at least {}{unit})", number(min)),
        _ => kind.to_owned(),
    }
}

fn number(number: i64) -> String {
    let mut rest = number;
    let mut groups = String::new();
    while number.abs() >= 10_000 && rest.abs() >= 1000 {
        groups = format!(",{:03}{groups}", rest.abs() % 1000);
        rest /= 1000;
    }
    format!("{rest}{groups}")
}

fn literal(value: &Value) -> String {
    value.as_str().map_or_else(|| format!("`{value}`"), |text| format!("`{text}`"))
}

/// `a, b or c`.
pub fn alternatives(mut words: Vec<String>) -> String {
    let last = words.pop().unwrap_or_default();
    if words.is_empty() { last } else { format!("{} or {last}", words.join(", ")) }
}

pub fn cell(markdown: &str) -> String {
    markdown.trim().replace('\n', " ").replace('|', "\\|")
}

pub fn row(name: &str, kind: &str, meaning: &str) -> String {
    format!("| {name} | {kind} | {} |", cell(meaning))
}

pub fn table(head: &str, rows: &[String]) -> String {
    format!("{head}\n{}|\n{}", "|---".repeat(head.matches('|').count() - 1), rows.join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn large_schema_has_one_table_and_is_linked_afterwards() {
        let abc = json!({
            "a": { "type": "integer", "minimum": -1_000_000, "maximum": 1000, "default": 1, "description": "x | y" },
            "b": { "type": ["string", "null"], "maxLength": 8 },
            "c": { "type": "string", "enum": ["C", "D", "E"] },
        });
        let mut more = abc.clone();
        more["d"] = json!({ "type": "array", "maxItems": 2, "items": { "$ref": "#/components/schemas/Abc" } });
        let document = json!({ "components": { "schemas": { "Abc": { "properties": abc, "required": ["c"] } } } });
        let reference = json!({ "$ref": "#/components/schemas/Abc" });
        let more = json!({ "properties": more });
        let mut fields = Fields { section: "p.md#s".to_owned(), ..Fields::new(&document) };
        let expected = [
            "| `c` | `C`, `D` or `E`; required |  |",
            "| `a` | integer (-1,000,000 to 1000); default `1` | x \\| y |",
            "| `b` | string (up to 8 bytes) or `null` |  |",
        ];
        assert_eq!(fields.rows("", &reference, Direction::Request), expected);
        assert_eq!(fields.table(&reference, Direction::Request), None);
        let expected =
            ["| `…` |  | All fields of [`Abc`](p.md#s). |", "| `d` | list (up to 2) of [`Abc`](p.md#s); optional |  |"];
        assert_eq!(fields.rows("", &more, Direction::Response), expected);
    }
}
