//! The three forms of the body of `POST /v1/check`.

use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::checks::{CHECKS_MAX, CheckBody, Entry, GivenLimitBody, descriptors, one_hit};
use crate::body::{BoundedList, parse_body};
use crate::costs::CostsBody;
use crate::duration::Duration;
use crate::error::FieldError;
use crate::spec::default_domain;

/// The body of `POST /v1/check`: one check, `{"checks":[…]}` or `{"requests":[…]}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "RawCheckRequest")]
pub enum CheckRequest {
    One(CheckBody),
    /// At most [`CHECKS_MAX`] checks, each decided independently; the answer is `{"results":[…]}`.
    Batch {
        /// The answers have the same order.
        checks: Vec<CheckBody>,
    },
    /// The bodies of at most [`CHECKS_MAX`] single checks. They stay JSON, so that an invalid one fails no other.
    #[serde(skip_serializing)]
    Combined(Vec<Box<str>>),
}

impl CheckRequest {
    pub const WAIT_NEEDS_SINGLE_CHECK: &str =
        "wait: one check that waits would delay the others; send it as a single check, outside `checks` and `requests`";

    /// Parses a request body. The error names the invalid field.
    ///
    /// # Errors
    /// The body is not valid JSON, or a field is missing, unknown or invalid.
    pub fn parse(body: &[u8]) -> Result<Self, FieldError> {
        parse_body(body)
    }
}

/// Several checks of one caller.
// The schema of `CheckRequest::Batch`.
#[derive(JsonSchema)]
#[schemars(rename = "Batch", deny_unknown_fields)]
pub struct BatchBody {
    /// The checks, without `id`, `partial` or `wait`. They are decided separately and in order.
    #[schemars(length(max = CHECKS_MAX))]
    pub checks: Vec<CheckBody>,
}

/// The checks of unrelated callers.
// The schema of `CheckRequest::Combined`.
#[derive(JsonSchema)]
#[schemars(rename = "Combined", deny_unknown_fields)]
pub struct CombinedBody {
    /// The checks, also with `id` or `partial`, but without `wait`. Each gets the response that it would get alone.
    #[schemars(length(max = CHECKS_MAX))]
    pub requests: Vec<CheckBody>,
}

/// All forms in one struct, because an untagged enum cannot report which field is wrong.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `descriptors`, or with `checks`")]
struct RawCheckRequest {
    #[serde(default, deserialize_with = "checks")]
    checks: Option<Vec<CheckBody>>,
    domain: Option<String>,
    #[serde(default, deserialize_with = "some_descriptors")]
    descriptors: Option<Vec<Vec<Entry>>>,
    hits: Option<i64>,
    costs: Option<CostsBody>,
    limit: Option<GivenLimitBody>,
    #[serde(default)]
    partial: bool,
    id: Option<String>,
    wait: Option<Duration>,
    #[serde(default, deserialize_with = "checks")]
    requests: Option<Vec<Box<RawValue>>>,
}

impl TryFrom<RawCheckRequest> for CheckRequest {
    type Error = String;

    fn try_from(raw: RawCheckRequest) -> Result<Self, String> {
        let RawCheckRequest { checks, domain, descriptors, hits, costs, limit, partial, id, wait, requests } = raw;
        let has_fields_of_one = partial
            || [
                domain.is_some(),
                descriptors.is_some(),
                hits.is_some(),
                costs.is_some(),
                limit.is_some(),
                id.is_some(),
            ]
            .contains(&true);
        let not_alone =
            |list| format!("`{list}` must be the only field; put domain, descriptors and hits into each check");
        match (checks, requests) {
            (None, None) => Ok(Self::One(CheckBody {
                domain: domain.unwrap_or_else(default_domain),
                descriptors: descriptors.ok_or("missing field `descriptors`")?,
                hits: hits.unwrap_or_else(one_hit),
                costs: costs.unwrap_or_default(),
                limit,
                partial,
                id,
                wait,
            })),
            _ if wait.is_some() => Err(Self::WAIT_NEEDS_SINGLE_CHECK.to_owned()),
            (Some(checks), None) if !has_fields_of_one => Ok(Self::Batch { checks }),
            (None, Some(bodies)) if !has_fields_of_one => {
                Ok(Self::Combined(bodies.into_iter().map(Box::from).collect()))
            }
            (Some(_), _) => Err(not_alone("checks")),
            (None, Some(_)) => Err(not_alone("requests")),
        }
    }
}

fn checks<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<Vec<T>>, D::Error> {
    let too_long = |count| format!("{count} checks are too many; send at most {CHECKS_MAX} in one request");
    deserializer
        .deserialize_seq(BoundedList { max: CHECKS_MAX, expected: "a list", too_long, item: PhantomData })
        .map(Some)
}

fn some_descriptors<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Vec<Entry>>>, D::Error> {
    descriptors(deserializer).map(Some)
}
