//! Conditions on a descriptor, and the keys whose values are IP addresses.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// CEL for the number of values that a condition has. `in` is a reserved word, which Kubernetes escapes.
const VALUES: &str = "(has(self.exact) ? 1 : 0) + (has(self.__in__) ? 1 : 0) + (has(self.prefix) ? 1 : 0) + \
    (has(self.suffix) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.template) ? 1 : 0) + (has(self.any) ? 1 : 0)";

/// A condition on the entry of a descriptor: a key, and exactly one of `exact`, `in`, `prefix`, `suffix`, `cidr`, `template`
/// and `any`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object like {key: client_id, exact: acme}")]
#[schemars(extend("x-kubernetes-validations" = [
    {"rule": format!("{VALUES} > 0"), "message": "has no value; give one of exact, in, prefix, suffix, cidr, template or any: true"},
    {
        "rule": format!("{VALUES} < 2"),
        "message": "has more than one value; give only one of exact, in, prefix, suffix, cidr, template and any: true",
    },
    {"rule": "bytes(self.key).size() <= 256", "message": "key has more than 256 bytes", "fieldPath": ".key"},
    {
        "rule": "!has(self.exact) || bytes(self.exact).size() <= 256",
        "message": "exact has more than 256 bytes",
        "fieldPath": ".exact",
    },
    {
        "rule": "!has(self.prefix) || bytes(self.prefix).size() <= 256",
        "message": "prefix has more than 256 bytes",
        "fieldPath": ".prefix",
    },
    {
        "rule": "!has(self.suffix) || bytes(self.suffix).size() <= 256",
        "message": "suffix has more than 256 bytes",
        "fieldPath": ".suffix",
    },
]))]
#[schemars(rename = "KeyMatch")]
pub struct Match {
    /// The entry's key.
    #[schemars(length(min = 1, max = 256))]
    pub key: String,
    /// The exact value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub exact: Option<String>,
    /// The value is one of these.
    #[serde(default, rename = "in", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), inner(length(max = 256)))]
    pub one_of: Option<Vec<String>>,
    /// A prefix of the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub prefix: Option<String>,
    /// A suffix of the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub suffix: Option<String>,
    /// The value is an IP address in one of these networks, such as `10.0.0.0/8` or `fd00::/8`. An address without a
    /// length stands for itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    #[schemars(inner(length(max = 49), regex(pattern = r"^[0-9a-fA-F:.]+(/[0-9]{1,3})?$")))]
    pub cidr: Option<Vec<String>>,
    /// The value is a path like this one, such as `/users/{id}/export`. `{name}` and `*` stand for one segment, and a
    /// final `**` for zero or more. The query and ASCII case are ignored. A template starts with `/` and has at most
    /// 256 bytes. It must not contain `?`, `#`, `%` or a segment such as `:id`.
    ///
    /// Its key cannot be in `countBy`, because each spelling of a path would get its own counter. A template is not
    /// allowed with `not` or in an override, because some spellings of other paths would escape the limit. It cannot be
    /// combined with `accounts` either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub template: Option<String>,
    /// `true` matches every value. `false` is not allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [
        {"rule": "self", "message": "can only be true; leave the entry out to match without this key"},
    ]))]
    pub any: Option<bool>,
    /// `true` inverts the condition. It then also holds if the descriptor lacks the key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not: bool,
}

/// A key of `countBy` whose values are IP addresses. All addresses of a network share a counter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object like {key: remote_address}")]
pub struct AddressSpec {
    /// One of the keys in `countBy`. Values that are not addresses are counted as text.
    #[schemars(length(min = 1, max = 256))]
    pub key: String,
    /// The prefix length of the IPv4 networks. Defaults to 32, a single address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 32))]
    pub ipv4_prefix: Option<i64>,
    /// The prefix length of the IPv6 networks. Defaults to 64, which one subscriber usually has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 128))]
    pub ipv6_prefix: Option<i64>,
}

pub(super) fn distinct_matches() -> Value {
    json!({
        "rule": "self.all(m, self.exists_one(n, n == m))",
        "message": "an entry is a duplicate; remove one of them",
    })
}

/// A rule for a list of conditions. Inline overrides cannot have it: for 256 × 16 × 256 networks the API server
/// estimates a higher cost than it allows.
pub(super) fn valid_networks() -> Value {
    json!({
        "rule": "self.all(m, !has(m.cidr) || m.cidr.all(c, isCIDR(c) || isIP(c)))",
        "message": "an entry of cidr is not a valid network; write it like 10.0.0.0/8 or fd00::/8",
    })
}
