//! Prints what is generated from the resources' Rust types: their definitions (CRDs) as YAML, ready for
//! `kubectl apply -f -`, and two pages of the documentation.

mod explain;
mod pages;

use std::env::args;
use std::io::{self, Write};
use std::process::ExitCode;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

const USAGE: &str = "usage: crdgen [WHAT]

WHAT is one of
  ratelimitclusters   the definition of RateLimitCluster, as YAML
  quotapolicies       the definition of QuotaPolicy, as YAML
  quotaoverrides      the definition of QuotaOverride, as YAML
  quotabindings       the definition of QuotaBinding, as YAML
  resources           docs/reference/resources.md
  conditions          docs/reference/conditions.md
Without WHAT it prints all definitions.";

fn main() -> ExitCode {
    let words: Vec<String> = args().skip(1).collect();
    let definitions = quorate_crds::definitions();
    let printed = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => yaml(&definitions),
        ["resources"] => pages::resources(&definitions),
        ["conditions"] => pages::conditions(),
        ["--help" | "-h"] => Ok(format!("{USAGE}\n")),
        [plural] => match definitions.into_iter().find(|definition| definition.spec.names.plural == plural) {
            Some(definition) => yaml(&[definition]),
            None => Err(USAGE.into()),
        },
        _ => Err(USAGE.into()),
    };
    match printed.and_then(|text| Ok(io::stdout().write_all(text.as_bytes())?)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn yaml(definitions: &[CustomResourceDefinition]) -> Result<String, Box<dyn std::error::Error>> {
    let documents: Result<Vec<_>, _> =
        definitions.iter().cloned().map(explain::readable).map(|it| serde_yaml::to_string(&it)).collect();
    Ok(documents?.join("---\n"))
}
