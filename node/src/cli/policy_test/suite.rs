//! A test file in validated form, with its policies.

use std::path::Path;

use quorate_api::http::CheckBody;
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_api::{Duration, PolicyFiles};
use quorate_limits::{Date, PolicyName, Request};
use quorate_node_server::http::bounded;

use super::syntax::{ExpectSpec, StepSpec, SuiteSpec, TestSpec};
use crate::cli::evaluator::{EvaluatorError, check_date};
use crate::cli::output::escaped;
use crate::cli::parse_name;
use crate::cli::validate::read_to_evaluate;

const DEFAULT_START: &str = "2027-01-01T00:00:00Z";
const TIMES_MAX: usize = 10_000_000;

pub(super) struct Suite {
    pub file: String,
    pub policies: PolicyFiles,
    pub tests: Vec<Test>,
}

pub(super) struct Test {
    pub name: String,
    pub start: Date,
    pub steps: Vec<Step>,
}

pub(super) struct Step {
    pub date: Date,
    pub request: Request,
    pub times: usize,
    pub admitted: Option<usize>,
    pub denied_by: Option<PolicyName>,
    pub is_unmatched: bool,
}

#[derive(Debug, thiserror::Error)]
enum InvalidTest {
    #[error("start: {0:?} is not a valid time; write it like {DEFAULT_START}")]
    Start(String),
    #[error("steps: is empty; add a step")]
    NoSteps,
    #[error("step {0}: {1}")]
    Step(usize, InvalidStep),
}

#[derive(Debug, thiserror::Error)]
enum InvalidStep {
    #[error(transparent)]
    Date(#[from] EvaluatorError),
    #[error("times: {0} is out of bounds; give 1 to {TIMES_MAX}, and use hits for larger amounts")]
    Times(usize),
    #[error("a node would refuse this request: {0}")]
    Request(String),
    #[error("expect: is empty; give admitted, deniedBy or unmatched, or leave it out")]
    NoExpectation,
    #[error("expect.deniedBy: {0}")]
    DeniedBy(String),
}

impl Suite {
    /// Returns a line for each error. Each begins with the file's name.
    pub fn read(path: &Path, is_recursive: bool) -> Result<Self, Vec<String>> {
        let file = path.display().to_string();
        let line = |error: &str| escaped(&format!("{file}: {error}"));
        let spec = SuiteSpec::read(path).map_err(|error| vec![line(&error.to_string())])?;
        if spec.tests.is_empty() {
            return Err(vec![line("tests: is empty; add a test")]);
        }
        let mut tests = Vec::new();
        for test in spec.tests {
            let name = test.name.clone();
            tests.push(Test::new(test).map_err(|error| vec![line(&format!("{name}: {error}"))])?);
        }
        let directory = path.parent().unwrap_or(path);
        let paths: Vec<_> = spec.policies.iter().map(|relative| directory.join(relative)).collect();
        match read_to_evaluate(&paths, is_recursive) {
            Ok(policies) => Ok(Self { file, policies, tests }),
            Err(errors) => Err(errors.iter().map(|error| line(&format!("policies: {error}"))).collect()),
        }
    }
}

impl Test {
    fn new(spec: TestSpec) -> Result<Self, InvalidTest> {
        let start = spec.start.as_deref().unwrap_or(DEFAULT_START);
        let start = Date::parse(start).ok_or_else(|| InvalidTest::Start(start.to_owned()))?;
        if spec.steps.is_empty() {
            return Err(InvalidTest::NoSteps);
        }
        let domain = spec.domain.as_deref().unwrap_or(DEFAULT_DOMAIN);
        let mut steps: Vec<Step> = Vec::new();
        for (number, step) in (1..).zip(spec.steps) {
            let previous = steps.last().map_or(start, |step| step.date);
            steps.push(Step::new(step, domain, previous).map_err(|error| InvalidTest::Step(number, error))?);
        }
        Ok(Self { name: spec.name, start, steps })
    }
}

impl Step {
    fn new(spec: StepSpec, domain: &str, previous: Date) -> Result<Self, InvalidStep> {
        let date = Date(previous.0.saturating_add(spec.after.map_or(0, Duration::as_nanos)));
        check_date(date)?;
        let times = spec.times.unwrap_or(1);
        if !(1..=TIMES_MAX).contains(&times) {
            return Err(InvalidStep::Times(times));
        }
        let check = CheckBody::new(domain.to_owned(), vec![spec.request]);
        let check = CheckBody { hits: spec.hits.unwrap_or(1), costs: spec.costs, ..check };
        let request = bounded(check).map_err(InvalidStep::Request)?;
        if spec.expect == Some(ExpectSpec::default()) {
            return Err(InvalidStep::NoExpectation);
        }
        let ExpectSpec { admitted, denied_by, unmatched } = spec.expect.unwrap_or_default();
        let denied_by = denied_by.map(|name| parse_name(&name, "policy")).transpose().map_err(InvalidStep::DeniedBy)?;
        Ok(Self { date, request, times, admitted, denied_by, is_unmatched: unmatched == Some(true) })
    }
}
