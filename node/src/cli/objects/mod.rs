//! `ratelimiter get` and `delete`: single policies, overrides and bindings.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use quorate_api::http::policy_ref;
use quorate_limits::PolicyName;

use super::accounts::request::ApiPath;
use super::output::escaped;
use super::{Failure, parse_name};

pub(super) mod delete;
pub(super) mod get;

/// Singular and plural mean the same, as for `kubectl`.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    #[value(alias = "policies")]
    Policy,
    #[value(alias = "overrides")]
    Override,
    #[value(alias = "bindings")]
    Binding,
}

impl Kind {
    fn plural(self) -> &'static str {
        match self {
            Self::Policy => "policies",
            Self::Override => "overrides",
            Self::Binding => "bindings",
        }
    }

    /// As in `policy shop/search`.
    fn label(self, name: &PolicyName) -> String {
        escaped(&format!("{} {}", format!("{self:?}").to_lowercase(), policy_ref(name)))
    }

    fn path(self, name: &PolicyName) -> ApiPath {
        ApiPath::of_object(self.plural(), name)
    }

    fn not_found(self, name: &PolicyName) -> Failure {
        failure!("there is no {}; `ratelimiter get {}` lists all", self.label(name), self.plural())
    }
}

fn name_argument(text: &str) -> Result<PolicyName, String> {
    parse_name(text, "policy, override or binding")
}
