//! Notices that a policy file stops in the middle of a document. Such a document is often valid, and its missing fields get
//! their defaults. Wherever it is cut, it lacks the field with which it ended before.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde_yaml::Value;

use super::digest::policy_files;
use super::listing::has_extension;
use super::read_file;
use crate::spec::DEFAULT_NAMESPACE;
use crate::text::decode_lossy;
use crate::tree::documents;

/// The last field of each document in the files.
#[derive(Default)]
pub struct Endings {
    by_document: BTreeMap<String, LastField>,
    /// Describes the last fields of the earlier reading that are now missing at the end of a file.
    pub lost: Vec<String>,
}

impl Endings {
    /// Reads the policy files at `path`, without subfolders. Errors are left to [`read_policies`](super::read_policies).
    pub fn read(path: &Path, earlier: &Self) -> Self {
        let mut endings = Self::default();
        for file in policy_files(path).iter().flatten().filter(|file| file.is_file()) {
            // JSON that is cut is invalid.
            if !has_extension(file, "json") {
                endings.add_file(&read_file(file).unwrap_or_default(), earlier);
            }
        }
        endings
    }

    fn add_file(&mut self, bytes: &[u8], earlier: &Self) {
        let mut last = Value::Null;
        let _ = documents(bytes, false, |_, document| {
            self.by_document.insert(name_of(&document), LastField::of(&document));
            last = document;
        });
        let name = name_of(&last);
        let Some(field) = earlier.by_document.get(&name) else { return };
        let value = field.value_in(&last);
        let text = text_of(value);
        let stops_within_value =
            text != field.text && field.text.starts_with(&text) && decode_lossy(bytes).ends_with(&text);
        if value.is_null() || stops_within_value {
            self.lost.push(format!("the end of {name} ({field})"));
        }
    }
}

fn name_of(document: &Value) -> String {
    let metadata = &document["metadata"];
    let namespace = metadata["namespace"].as_str().unwrap_or(DEFAULT_NAMESPACE);
    format!("{} {namespace}/{}", text_of(&document["kind"]), text_of(&metadata["name"]))
}

/// Empty for all that cannot be cut and stay valid.
fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}

struct LastField {
    path: Vec<Step>,
    text: String,
}

enum Step {
    Key(String),
    /// An item is found by its name even if another was inserted before it.
    Item {
        name: Option<String>,
        index: usize,
    },
}

impl LastField {
    fn of(mut value: &Value) -> Self {
        let mut path = Vec::new();
        while let Some((step, inner)) = last_child(value) {
            path.push(step);
            value = inner;
        }
        Self { path, text: text_of(value) }
    }

    /// Null if the document lacks the field.
    fn value_in<'a>(&self, document: &'a Value) -> &'a Value {
        self.path.iter().fold(document, |value, step| match step {
            Step::Key(key) => &value[key],
            Step::Item { name, index } => {
                let mut items = value.as_sequence().into_iter().flatten();
                items.find(|item| name.is_some() && item["name"].as_str() == name.as_deref()).unwrap_or(&value[index])
            }
        })
    }
}

fn last_child(value: &Value) -> Option<(Step, &Value)> {
    if let Some(items) = value.as_sequence() {
        let (index, item) = items.iter().enumerate().rfind(|(_, item)| !item.is_null())?;
        return Some((Step::Item { name: item["name"].as_str().map(str::to_owned), index }, item));
    }
    let (key, inner) = value.as_mapping()?.iter().filter(|(key, inner)| key.is_string() && !inner.is_null()).last()?;
    Some((Step::Key(text_of(key)), inner))
}

impl fmt::Display for LastField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.iter().try_for_each(|step| match step {
            Step::Key(key) => write!(f, ".{key}"),
            Step::Item { index, .. } => write!(f, "[{index}]"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::parse_files;

    const HEAD: &str = "apiVersion: quorate.dev/v1alpha1\nkind: QuotaPolicy\nmetadata: {name: x}\nspec:\n  limits:\n";
    const LIMIT: &str = "  - name: a\n    limit: 100\n    window: 1m\n";

    fn lost(before: &str, after: &str) -> Vec<String> {
        let mut earlier = Endings::default();
        earlier.add_file(before.as_bytes(), &Endings::default());
        let mut now = Endings::default();
        now.add_file(after.as_bytes(), &earlier);
        now.lost
    }

    #[test]
    fn edited_file_that_is_cut_at_any_byte_is_invalid_or_has_lost_its_end() {
        for end in [
            "    algorithm: TokenBucket\n    burst: 10",
            "    unit: tokens",
            "    blockFor: 15m",
            "  domain: login",
            "  countBy: []",
            "  countBy:\n  - user\n  - address",
        ] {
            let loaded = format!("{HEAD}{LIMIT}{end}");
            let edited = loaded.replace("100", "50");
            assert_eq!(lost(&loaded, &edited), [""; 0], "{end}");
            let cuts = (HEAD.len()..edited.len()).map(|length| &edited[..length]);
            let valid: Vec<_> = cuts.filter(|cut| parse_files([("x.yaml", cut.as_bytes())]).is_ok()).collect();
            assert!(!valid.is_empty(), "{end}");
            for cut in valid {
                assert_eq!(lost(&loaded, cut).len(), 1, "{cut}");
            }
        }
    }

    #[test]
    fn inserted_limit_does_not_hide_the_loss() {
        let limit = format!("{LIMIT}    unit: tokens\n");
        let cut = format!("{HEAD}{}{LIMIT}", limit.replace("name: a", "name: b"));
        assert_eq!(lost(&format!("{HEAD}{limit}"), &cut), ["the end of QuotaPolicy default/x (.spec.limits[0].unit)"]);
    }

    #[test]
    fn other_edits_lose_nothing() {
        let loaded = format!("{HEAD}{LIMIT}    unit: tokens\n    burst: 10\n");
        for edited in [
            loaded.replace("burst: 10", "burst: 1"),
            loaded.replace("    unit: tokens\n", ""),
            loaded.replace("name: a", "name: b"),
            format!("{loaded}  domain: login\n"),
            format!("{HEAD}{LIMIT}---\n{}", loaded.replace("name: x", "name: y")),
        ] {
            assert_eq!(lost(&loaded, &edited), [""; 0], "{edited}");
        }
    }
}
