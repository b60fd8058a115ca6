//! Runs `kubectl` with the user's settings.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::process::{Child, Command, ExitCode, Stdio};
use std::rc::Rc;
use std::time::Duration;

use quorate_crds::Reason;
use quorate_crds::cluster::{ANY_CLUSTER, CLUSTER_LABEL, CONTAINER};
use serde_json::Value;

use crate::failure::{Cause, Failure, failure};
use crate::progress::{self, Progress};

/// The pods of all operators.
pub const OPERATORS: &str = "app.kubernetes.io/name=quorate-operator";
/// The objects that an operator has created.
pub const MANAGED: &str = "app.kubernetes.io/managed-by=quorate-operator";
/// The name of a claim is this and the name of its pod.
pub const CLAIM_PREFIX: &str = "data-";

/// How often a command that waits reads the objects again.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The direction in which a file is copied, from or to the program in a pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Download,
    Upload,
}

/// The heading of these flags in `--help`.
const HEADING: &str = "Global flags";

/// The flags of `kubectl` that select a cluster, a user and a namespace.
#[derive(clap::Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct KubectlArgs {
    /// The namespace of the cluster
    #[arg(short, long, global = true, value_name = "NAMESPACE", help_heading = HEADING)]
    namespace: Option<String>,
    /// The context in the kubeconfig file
    #[arg(long, global = true, value_name = "NAME", help_heading = HEADING)]
    context: Option<String>,
    /// The kubeconfig file
    #[arg(long, global = true, value_name = "FILE", help_heading = HEADING)]
    kubeconfig: Option<String>,
    /// The user to impersonate
    #[arg(long = "as", global = true, value_name = "USER", help_heading = HEADING)]
    as_user: Option<String>,
}

pub struct Kubectl {
    flags: Vec<String>,
    progress: Rc<Progress>,
}

/// The selector of a cluster's pods.
pub fn pods_of(cluster: &str) -> String {
    format!("{ANY_CLUSTER},{CLUSTER_LABEL}={cluster}")
}

/// A command of the limiter's program.
pub struct NodeCommand {
    pub arguments: Vec<String>,
    pub input: Option<String>,
    /// The first version that has it.
    pub since: &'static str,
}

impl Kubectl {
    pub fn new(args: &KubectlArgs) -> Self {
        let flags = [
            ("namespace", &args.namespace),
            ("context", &args.context),
            ("kubeconfig", &args.kubeconfig),
            ("as", &args.as_user),
        ];
        let flags = flags.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
        Self { flags: flags.collect(), progress: Rc::new(Progress::new(progress::INTERVAL)) }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        // Arguments after `--` belong to another program.
        command.args(&self.flags).args(arguments);
        command
    }

    fn output(&self, arguments: &[&str], input: Option<&str>) -> Result<String, Failure> {
        let mut command = self.command(arguments);
        command.stdin(if input.is_some() { Stdio::piped() } else { Stdio::inherit() });
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(cannot_run)?;
        if let (Some(mut stdin), Some(input)) = (child.stdin.take(), input) {
            // If kubectl has failed already, its own message is better.
            let _ = stdin.write_all(input.as_bytes());
        }
        let words: Vec<_> = arguments.iter().copied().filter(|word| !word.starts_with('-')).take(2).collect();
        self.wait_for(child, || format!("waiting for kubectl {}", words.join(" ")))
    }

    fn wait_for(&self, child: Child, progress: impl Fn() -> String) -> Result<String, Failure> {
        let report = |elapsed: Duration| eprintln!("{} s: {}", elapsed.as_secs(), progress());
        let output = self.progress.during(|| child.wait_with_output(), report).map_err(cannot_run)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        // kubectl logs each of its retries before it says what is wrong.
        let error = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<_> = error.trim().lines().filter(|line| !line.contains("\"Unhandled Error\"")).collect();
        Err(Failure::of_kubectl(&lines.join("\n")))
    }

    /// The output of a command.
    ///
    /// # Errors
    /// What `kubectl` reports.
    pub fn text(&self, arguments: &[&str]) -> Result<String, Failure> {
        self.output(arguments, None)
    }

    /// The object that a command prints.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn json(&self, arguments: &[&str]) -> Result<Value, Failure> {
        let text = self.text(&[arguments, &["--output=json"]].concat())?;
        serde_json::from_str(&text).map_err(|error| failure!("kubectl did not print JSON: {error}"))
    }

    /// All objects of a kind that have these labels, in all namespaces unless the user has named one.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn list(&self, kind: &str, selector: &str) -> Result<Vec<Value>, Failure> {
        let scope = if self.namespace().is_some() { &[][..] } else { &["--all-namespaces"][..] };
        let mut list = self.json(&[&["get", kind, "--selector", selector], scope].concat())?;
        Ok(match list["items"].take() {
            Value::Array(items) => items,
            _ => Vec::new(),
        })
    }

    /// Like [`list`](Self::list), but a kind whose definition is not installed has no objects.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn list_if_defined(&self, kind: &str, selector: &str) -> Result<Vec<Value>, Failure> {
        self.list(kind, selector)
            .or_else(|error| if error.cause == Cause::UndefinedKind { Ok(Vec::new()) } else { Err(error) })
    }

    /// Runs a command whose output goes to the user.
    ///
    /// # Errors
    /// `kubectl` cannot be run.
    pub fn pass(&self, arguments: &[&str]) -> Result<ExitCode, Failure> {
        let status = self.command(arguments).status().map_err(cannot_run)?;
        Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// The objects of these kinds that have these labels, in one namespace.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn select(&self, kinds: &str, selector: &str) -> Result<Vec<Value>, Failure> {
        let mut list = self.json(&["get", kinds, "--selector", selector])?;
        Ok(list["items"].as_array_mut().map_or_default(std::mem::take))
    }

    /// The names of a cluster's pods, the ready ones first.
    ///
    /// # Errors
    /// As [`text`](Self::text).
    pub fn pods(&self, cluster: &str) -> Result<Vec<String>, Failure> {
        let mut pods = self.select("pods", &pods_of(cluster))?;
        pods.sort_by_key(|pod| !is_ready(pod));
        Ok(pods.iter().map(|pod| name(pod).to_owned()).collect())
    }

    /// The namespace of a cluster: the one that the user has named, or that of the context.
    ///
    /// # Errors
    /// As [`text`](Self::text), or that the cluster has no pods there.
    pub fn namespace_of(&self, cluster: &str) -> Result<String, Failure> {
        let pods = self.select("pods", &pods_of(cluster))?;
        let namespace = pods.first().and_then(|pod| pod["metadata"]["namespace"].as_str());
        namespace.map(str::to_owned).ok_or_else(|| no_pods(cluster))
    }

    /// Runs the limiter's program in this pod.
    ///
    /// # Errors
    /// What it or `kubectl` reports.
    pub fn in_pod(&self, pod: &str, arguments: &[&str], input: Option<&str>) -> Result<String, Failure> {
        self.output(&exec_arguments(pod, input.is_some(), arguments), input)
    }

    /// The limiter's program in this pod, still without arguments.
    pub fn exec(&self, pod: &str) -> Command {
        self.command(&exec_arguments(pod, false, &[]))
    }

    /// Like [`in_pod`](Self::in_pod), with a file as the program's output or input.
    ///
    /// # Errors
    /// What it or `kubectl` reports.
    pub fn copy(&self, pod: &str, arguments: &[&str], direction: Direction, file: &File) -> Result<String, Failure> {
        let mut command = self.command(&exec_arguments(pod, direction == Direction::Upload, arguments));
        // Both handles share one position, which is the progress.
        let shared = file.try_clone().map_err(cannot_run)?;
        let words = match direction {
            Direction::Download => {
                command.stdin(Stdio::null()).stdout(shared);
                "received from"
            }
            Direction::Upload => {
                command.stdin(shared).stdout(Stdio::piped());
                "sent to"
            }
        };
        let child = command.stderr(Stdio::piped()).spawn().map_err(cannot_run)?;
        self.wait_for(child, || {
            let mut file = file;
            format!("{} MB {words} {pod}", file.stream_position().unwrap_or_default() / 1_000_000)
        })
    }

    /// Waits until it is time to read the objects again.
    pub fn pause(&self, waits_for: &str) {
        let report = |elapsed: Duration| eprintln!("{} s: waiting for {waits_for}", elapsed.as_secs());
        self.progress.during(|| std::thread::sleep(POLL_INTERVAL), report);
    }

    /// Runs the limiter's program in one of the cluster's pods: in a ready one if there is any.
    ///
    /// # Errors
    /// Why none of them answered.
    pub fn in_node(&self, cluster: &str, arguments: &[&str]) -> Result<String, Failure> {
        let arguments = arguments.iter().map(|word| (*word).to_owned()).collect();
        self.run_in_node(cluster, &NodeCommand { arguments, input: None, since: "0.2" })
    }

    /// The same for a command that has an input, or needs a later version.
    ///
    /// # Errors
    /// Why none of the pods answered.
    pub fn run_in_node(&self, cluster: &str, command: &NodeCommand) -> Result<String, Failure> {
        let NodeCommand { arguments, input, since } = command;
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        let mut error = no_pods(cluster);
        for name in self.pods(cluster)? {
            match self.in_pod(&name, &arguments, input.as_deref()) {
                Ok(text) => return Ok(text),
                Err(why) if why.cause == Cause::UnknownCommand => {
                    return Err(failure!("{cluster} runs a version without this command; it needs {since} or later"));
                }
                Err(why) if why.cause == Cause::PodNotRunning => {
                    error = failure!("pod {name} is not running; see: kubectl quorate check");
                }
                Err(why) => error = Failure { message: format!("{name}: {why}"), ..why },
            }
        }
        Err(error)
    }

    /// Runs the operator's program in its pod.
    ///
    /// # Errors
    /// What it reports, or that there is no operator.
    pub fn in_operator(&self, arguments: &[&str], input: &str) -> Result<String, Failure> {
        let pods = self.anywhere().list("pods", OPERATORS)?;
        let pod = pods
            .iter()
            .find(|pod| is_ready(pod))
            .ok_or_else(|| failure!("no operator is running; see: kubectl quorate check"))?;
        let [namespace, name] =
            ["namespace", "name"].map(|field| pod["metadata"][field].as_str().unwrap_or_default().to_owned());
        let operator = self.in_namespace(&namespace);
        operator.output(&[&["exec", "--stdin", &name, "--", "/quorate-operator"], arguments].concat(), Some(input))
    }

    /// The same without the user's namespace. Operators usually have their own.
    pub fn anywhere(&self) -> Self {
        let flags = self.flags.iter().filter(|flag| !flag.starts_with("--namespace=")).cloned().collect();
        Self { flags, progress: Rc::clone(&self.progress) }
    }

    /// The same in another namespace.
    pub fn in_namespace(&self, namespace: &str) -> Self {
        let mut kubectl = self.anywhere();
        kubectl.flags.push(format!("--namespace={namespace}"));
        kubectl
    }

    /// The namespace that the user has named.
    pub fn namespace(&self) -> Option<&str> {
        self.flags.iter().find_map(|flag| flag.strip_prefix("--namespace="))
    }
}

/// The arguments with which `kubectl` runs the limiter's program in a pod.
fn exec_arguments<'a>(pod: &'a str, has_input: bool, arguments: &[&'a str]) -> Vec<&'a str> {
    let mut all = vec!["exec", pod, "--container", CONTAINER];
    all.extend(has_input.then_some("--stdin"));
    all.extend(["--", "/ratelimiter"]);
    all.extend(arguments);
    all
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
pub fn cannot_run(error: std::io::Error) -> Failure {
    failure!("cannot run kubectl: {error}")
}

pub fn no_pods(cluster: &str) -> Failure {
    let remedy = "check its name, or name another namespace with -n";
    let message = format!("RateLimitCluster {cluster} has no pods in this namespace; {remedy}");
    Failure { cause: Cause::NoPods, message }
}

pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Text that others may have written, without the characters that a terminal would obey.
pub fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() && c != '\n', "\u{fffd}")
}

pub fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// Whether the status of a resource describes its current spec.
pub fn is_current(object: &Value) -> bool {
    object["status"]["observedGeneration"].is_number()
        && object["status"]["observedGeneration"] == object["metadata"]["generation"]
}

/// The operator's message, if it changes no pod of this cluster until somebody acts.
pub fn why_operator_holds(cluster: &Value) -> Option<&str> {
    let blocking = [Reason::Paused, Reason::UnknownField, Reason::NotOurs, Reason::InvalidSpec, Reason::NotManaged];
    let progressing = condition(cluster, "Progressing")?;
    progressing["message"].as_str().filter(|_| blocking.iter().any(|reason| progressing["reason"] == reason.as_str()))
}

/// Whether a pod is ready.
pub fn is_ready(pod: &Value) -> bool {
    has_condition(pod, "Ready", "True")
}

/// Whether an object has a condition with this status.
pub fn has_condition(object: &Value, type_: &str, status: &str) -> bool {
    condition(object, type_).is_some_and(|condition| condition["status"] == status)
}

pub fn condition<'a>(object: &'a Value, type_: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == type_)
}
