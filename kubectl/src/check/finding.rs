//! One result of the check, and how it is printed.

use std::fmt;

use quorate_crds::cluster::CLUSTER_LABEL;
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Fine,
    /// It works, but not as well as it could.
    Advice,
    /// It could not be checked.
    Unknown,
    Problem,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub level: Level,
    pub(super) what: String,
    /// What to do. Empty if it is fine.
    pub(super) remedy: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = match self.level {
            Level::Fine => "ok     ",
            Level::Advice => "advice ",
            Level::Unknown => "UNKNOWN",
            Level::Problem => "PROBLEM",
        };
        write!(f, "{mark}  {}", self.what)?;
        self.remedy.lines().try_for_each(|line| write!(f, "\n         {line}"))
    }
}

impl Finding {
    pub fn fine(what: impl Into<String>) -> Self {
        Self { level: Level::Fine, what: what.into(), remedy: String::new() }
    }

    pub fn advice(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { level: Level::Advice, what: what.into(), remedy: remedy.into() }
    }

    pub fn problem(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { level: Level::Problem, what: what.into(), remedy: remedy.into() }
    }
}

/// Counts the findings that make the check fail; `None` if there are none.
pub fn failures(findings: &[Finding]) -> Option<String> {
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    match (count(Level::Problem), count(Level::Unknown)) {
        (0, 0) => None,
        (problems, 0) => Some(format!("problems: {problems}")),
        (problems, unknown) => Some(format!("the check is incomplete; not checked: {unknown}, problems: {problems}")),
    }
}

/// An object as a finding names it.
pub fn name(object: &Value) -> String {
    let [namespace, name] = ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap_or_default());
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

/// An object as the arguments of a `kubectl` command.
pub fn arguments(object: &Value) -> String {
    let [namespace, name] = ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap_or_default());
    format!("-n {namespace} {name}")
}

/// The cluster of a pod or claim, as a finding names it.
pub fn cluster_of(object: &Value) -> String {
    let metadata = &object["metadata"];
    [&metadata["namespace"], &metadata["labels"][CLUSTER_LABEL]].map(|part| part.as_str().unwrap_or_default()).join("/")
}

/// The cluster of a pod or claim, as the arguments of a command.
pub fn cluster_arguments(object: &Value) -> String {
    format!("-n {}", cluster_of(object).replace('/', " "))
}

/// The command that replaces the member of this pod.
pub fn replace_command(pod: &Value) -> String {
    format!("kubectl quorate replace {} {}", cluster_arguments(pod), crate::kubectl::name(pod))
}
