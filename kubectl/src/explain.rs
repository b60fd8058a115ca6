//! `kubectl quorate explain`: runs the command of the same name in a pod. Nodes do not know whether a gateway sends them
//! the requests of a route, so for a route or a binding it also reports what the operator says.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use quorate_command_line::HashedArgs;
use serde_json::Value;

use crate::check::{self, Finding};
use crate::failure::{Cause, Failure, failure};
use crate::hashed;
use crate::kubectl::{Kubectl, NodeCommand, name};

#[derive(clap::Args, Clone, Debug)]
pub struct ExplainArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// The client's client_id, or the entries of its descriptor, as in client_id=alice path=/search
    #[arg(required_unless_present_any = ["route", "binding"], value_name = "CLIENT|KEY=VALUE")]
    client: Vec<String>,
    /// The domain of the request [default: default]
    #[arg(long, value_name = "DOMAIN")]
    domain: Option<String>,
    /// Explain a request to this HTTPRoute. A NAME alone is in the cluster's namespace
    #[arg(long, value_name = "[NAMESPACE/]NAME", conflicts_with_all = ["domain", "binding"])]
    route: Option<String>,
    /// Explain a request under this QuotaBinding. A NAME alone is in the cluster's namespace
    #[arg(long, value_name = "[NAMESPACE/]NAME", conflicts_with = "domain")]
    binding: Option<String>,
    /// The hits of the request
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    hits: u64,
    /// What the request takes from limits with this unit, as in tokens=4000. Repeat it for further units
    #[arg(long, value_name = "UNIT=AMOUNT")]
    cost: Vec<String>,
    #[command(flatten)]
    secrets: HashedArgs,
    /// json is the answer of the HTTP API
    #[arg(short = 'o', long = "output", default_value = "text", value_parser = ["text", "json"])]
    format: String,
}

/// The route or binding that is explained.
struct Subject {
    is_route: bool,
    namespace: String,
    name: String,
}

impl Subject {
    /// `None` if the request is described by its domain.
    fn of(args: &ExplainArgs, namespace: impl FnOnce() -> Result<String, Failure>) -> Result<Option<Self>, Failure> {
        let Some(given) = args.route.as_ref().or(args.binding.as_ref()) else { return Ok(None) };
        let (namespace, name) = match given.split_once('/') {
            Some((namespace, name)) => (namespace.to_owned(), name.to_owned()),
            None => (namespace()?, given.clone()),
        };
        Ok(Some(Self { is_route: args.route.is_some(), namespace, name }))
    }

    /// What is wrong with the bindings of its namespace that concern it.
    fn problems(&self, bindings: &[Value]) -> Vec<Finding> {
        let concerns = |binding: &&Value| {
            let mut routes = binding["spec"]["targetRefs"].as_array().into_iter().flatten();
            if self.is_route { routes.any(|route| route["name"] == *self.name) } else { name(binding) == self.name }
        };
        bindings.iter().filter(concerns).flat_map(check::binding_problems).collect()
    }
}

pub fn run(kubectl: &Kubectl, args: &ExplainArgs) -> Result<(), Failure> {
    let subject = Subject::of(args, || kubectl.namespace_of(&args.cluster))?;
    let arguments = arguments(args, subject.as_ref());
    let command = NodeCommand { arguments, input: hashed::input(&args.secrets, &args.client)?, since: "0.2" };
    let answer = kubectl.run_in_node(&args.cluster, &command);
    if let Err(Failure { cause: Cause::UnknownFlag(flag), .. }) = &answer
        && matches!(flag.as_str(), "--hashed" | "--output")
    {
        return Err(failure!("{} runs a version without {flag}; it needs 0.6 or later", args.cluster));
    }
    if let Ok(text) = &answer {
        print!("{text}");
    }
    let Some(subject) = subject else { return answer.map(drop) };
    // Also after an error: it may be the reason why the nodes do not have the binding.
    match kubectl.in_namespace(&subject.namespace).list_if_defined("quotabindings", "") {
        Ok(bindings) if args.format == "json" => subject.problems(&bindings).iter().for_each(|it| eprintln!("{it}")),
        Ok(bindings) => subject.problems(&bindings).iter().for_each(|problem| println!("\n{problem}")),
        Err(error) => eprintln!("note: cannot check whether the gateway enforces this: {error}"),
    }
    match answer {
        Err(Failure { cause: Cause::UnknownFlag(_), .. }) => {
            Err(failure!("{} runs a version without bindings; it needs 0.4 or later", args.cluster))
        }
        answer => answer.map(drop),
    }
}

/// The arguments of the program in the pod.
fn arguments(args: &ExplainArgs, subject: Option<&Subject>) -> Vec<String> {
    let mut arguments = vec!["explain".to_owned(), format!("--hits={}", args.hits)];
    arguments.extend(args.domain.iter().map(|domain| format!("--domain={domain}")));
    arguments.extend(subject.map(|Subject { is_route, namespace, name }| {
        format!("--{}={namespace}/{name}", if *is_route { "route" } else { "binding" })
    }));
    arguments.extend(args.cost.iter().map(|cost| format!("--cost={cost}")));
    // Nodes before 0.6 do not know the flag.
    arguments.extend((args.format == "json").then(|| "--output=json".to_owned()));
    arguments.extend(hashed::arguments(&args.secrets, &args.client));
    arguments
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use serde_json::json;

    use super::*;
    use crate::{Cli, Command};

    fn parse(line: &str) -> Option<(ExplainArgs, Option<Subject>)> {
        let cli =
            Cli::try_parse_from(["quorate", "explain", "edge"].into_iter().chain(line.split_whitespace())).ok()?;
        let Command::Explain(args) = cli.command else { return None };
        let subject = Subject::of(&args, || Ok("quorate".to_owned())).unwrap();
        Some((args, subject))
    }

    #[test]
    fn node_gets_a_client_a_route_or_a_binding_with_its_namespace() {
        for (line, expected) in [
            ("alice --domain api --cost tokens=4", Some("explain --hits=1 --domain=api --cost=tokens=4 -- alice")),
            ("--route shop/api org=acme", Some("explain --hits=1 --route=shop/api -- org=acme")),
            ("--binding api --hits 2", Some("explain --hits=2 --binding=quorate/api --")),
            ("secret --hashed -o json", Some("explain --hits=1 --output=json --hashed -")),
            ("key=secret path=/ --hashed=key", Some("explain --hits=1 --hashed=key -")),
            ("", None),
            ("--route api --binding api", None),
            ("--route api --domain api", None),
            ("--binding api --domain api", None),
        ] {
            let found = parse(line).map(|(args, subject)| arguments(&args, subject.as_ref()).join(" "));
            assert_eq!(found.as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn only_problems_of_the_bindings_for_the_subject_are_reported() {
        let unprocessed = |name: &str, route: &str| json!({"metadata": {"namespace": "shop", "name": name}, "spec": {"targetRefs": [{"name": route}]}});
        let bindings = [unprocessed("api", "web"), unprocessed("other", "api")];
        for (line, binding) in [("--route shop/api", "shop/other"), ("--binding shop/api", "shop/api")] {
            let problems = parse(line).unwrap().1.unwrap().problems(&bindings);
            assert!(matches!(&problems[..], [problem] if problem.to_string().contains(binding)), "{problems:?}");
        }
    }
}
