//! An error response of a node of any release, as the operator, the plugin and the commands read it. Only this module
//! interprets the text of a node's error, and only for nodes before 0.5, which send no code.

use serde::Deserialize;

use crate::error_body::Fault;
use crate::error_code::ErrorCode;

/// Parts of the texts of nodes before 0.5, for the codes on which our programs branch.
const RELEASED_TEXTS: [(&str, ErrorCode); 4] = [
    ("upgrade all members first", ErrorCode::OlderMembers),
    ("this node has no state", ErrorCode::NoState),
    (" with accounts; check its name", ErrorCode::NoAccounts),
    ("no longer has the field accounts", ErrorCode::NoAccounts),
];

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ReceivedError {
    pub error: String,
    /// As text, because a later release may send a code that this one does not know.
    code: Option<String>,
    #[serde(default)]
    pub faults: Vec<Fault>,
}

impl ReceivedError {
    pub fn new(error: impl Into<String>, code: Option<&str>) -> Self {
        Self { error: error.into(), code: code.map(str::to_owned), faults: Vec::new() }
    }

    /// `None` if the body is not a node's error, such as the page of a proxy.
    pub fn parse(body: &[u8]) -> Option<Self> {
        serde_json::from_slice(body).ok()
    }

    /// `None` for a code of a later release, and for the errors of older nodes on which no program branches.
    pub fn code(&self) -> Option<ErrorCode> {
        match &self.code {
            Some(name) => ErrorCode::from_name(name),
            None => RELEASED_TEXTS.iter().find(|(text, _)| self.error.contains(text)).map(|(_, code)| *code),
        }
    }

    /// Whether the node is too old for this field of the body, which all nodes with codes know.
    pub fn is_too_old_for(&self, field: &str) -> bool {
        self.code.is_none() && self.error.contains(&format!("{field}: is not a known field"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::error_body::ErrorBody;

    const OLDER: &str = "a member of this cluster runs a release without overrides; upgrade all members first";

    fn received(body: &Value) -> ReceivedError {
        ReceivedError::parse(body.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn code_decides_whatever_the_text_says() {
        let written = serde_json::to_value(ErrorBody::new(ErrorCode::OlderMembers, "other words")).unwrap();
        assert_eq!(written, json!({"error": "other words", "code": "older_members"}));
        assert_eq!(received(&written).code(), Some(ErrorCode::OlderMembers));
        assert_eq!(received(&json!({"error": OLDER, "code": "invalid"})).code(), Some(ErrorCode::Invalid));
        assert_eq!(ErrorCode::OlderMembers.to_string(), "older_members");
    }

    #[test]
    fn error_of_a_later_release_is_read_but_its_text_is_not_interpreted() {
        let later = received(&json!({"error": OLDER, "code": "of_a_later_release", "more": 1}));
        assert_eq!((later.code(), later.error.as_str()), (None, OLDER));
    }

    #[test]
    fn texts_of_released_nodes_get_their_codes() {
        for (text, code) in [
            (OLDER, Some(ErrorCode::OlderMembers)),
            ("this node has no state: it has not joined a cluster", Some(ErrorCode::NoState)),
            (
                "there is no policy \"a/b\" with accounts; check its name, or add the field accounts to it",
                Some(ErrorCode::NoAccounts),
            ),
            ("a/b was deleted, or no longer has the field accounts; nothing was changed", Some(ErrorCode::NoAccounts)),
            ("there is no policy a/b; GET /v1/policies lists all", None),
        ] {
            assert_eq!(received(&json!({"error": text})).code(), code, "{text}");
        }
    }

    #[test]
    fn only_a_node_without_codes_is_too_old_for_a_field() {
        let text = "overrides: is not a known field; known are policies";
        assert!(ReceivedError::new(text, None).is_too_old_for("overrides"));
        assert!(!ReceivedError::new(text, None).is_too_old_for("bindings"));
        assert!(!ReceivedError::new(text, Some("invalid")).is_too_old_for("overrides"));
    }
}
