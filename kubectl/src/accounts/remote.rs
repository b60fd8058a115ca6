//! Runs a command of the limiter's program in a pod, and passes on its output while it arrives.
//!
//! `kubectl exec` can succeed although its stream was cut. So with `--end-mark` the program ends a complete output with
//! a NUL, which it escapes everywhere else, and a line for this plugin.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::process::{ExitCode, Stdio};

use crate::failure::{Cause, Failure, failure};
use crate::kubectl::{Kubectl, cannot_run, is_ready, name, no_pods, pods_of, printable};

/// The exit code of the program for an invalid command.
const INVALID: u8 = 2;

pub struct Pod {
    pub name: String,
    pub namespace: String,
}

/// A command that has not printed its mark. What it or `kubectl` has reported was passed on.
pub struct Failed {
    pub has_printed: bool,
    /// Whether the program itself has said why.
    pub is_explained: bool,
    /// Whether it would fail in every pod.
    pub is_invalid: bool,
}

impl Failed {
    pub fn exit_code(&self) -> ExitCode {
        if self.is_invalid { INVALID.into() } else { ExitCode::FAILURE }
    }
}

impl Pod {
    /// A pod of the cluster: a ready one if there is any, and another than `failed` if possible.
    pub fn find(kubectl: &Kubectl, cluster: &str, failed: Option<&str>) -> Result<Self, Failure> {
        let pods = kubectl.select("pods", &pods_of(cluster))?;
        // Those after the failed one come first, so that all get their turn.
        let pod = pods.iter().min_by_key(|pod| (!is_ready(pod), Some(name(pod)) <= failed, name(pod)));
        let pod = pod.ok_or_else(|| no_pods(cluster))?;
        let namespace = pod["metadata"]["namespace"].as_str().unwrap_or_default();
        Ok(Self { name: name(pod).to_owned(), namespace: namespace.to_owned() })
    }

    /// Returns the line of the mark. The outer error is one that no other pod would avoid.
    pub fn run(
        &self,
        kubectl: &Kubectl,
        command: &str,
        arguments: &[String],
        out: &mut impl Write,
    ) -> Result<Result<String, Failed>, Failure> {
        let mut exec = kubectl.exec(&self.name);
        exec.args([command, "--end-mark"]).args(arguments).stdin(Stdio::null());
        let mut child = exec.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(cannot_run)?;
        let (stdout, stderr) =
            child.stdout.take().zip(child.stderr.take()).ok_or_else(|| failure!("kubectl has no output"))?;
        let messages = std::thread::spawn(|| pass_messages(stderr));
        let copied = copy_until_mark(stdout, out);
        if copied.is_err() {
            let _ = child.kill();
        }
        let status = child.wait().map_err(cannot_run)?;
        let (has_printed, mark) = copied?;
        let Messages { is_explained, refusal } = messages.join().unwrap_or_default();
        let is_invalid = status.code() == Some(INVALID.into());
        let Some(refusal) = refusal else { return Ok(mark.ok_or(Failed { has_printed, is_explained, is_invalid })) };
        let pod = &self.name;
        Err(match &refusal.cause {
            Cause::UnknownCommand => failure!("{pod} runs a version without this command; it needs 0.4 or later"),
            Cause::UnknownFlag(flag) => {
                failure!("{pod} runs a version without {flag}; upgrade the cluster, or leave it out")
            }
            _ => refusal,
        })
    }
}

pub fn print(out: &mut impl Write, bytes: &[u8]) -> Result<(), Failure> {
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| failure!("cannot write the output: {error}"))
}

/// Returns whether there was any output, and the line of the mark if all of it has arrived.
fn copy_until_mark(from: impl Read, out: &mut impl Write) -> Result<(bool, Option<String>), Failure> {
    let mut from = BufReader::with_capacity(64 << 10, from);
    let mut has_printed = false;
    while let Ok(bytes @ [_, ..]) = from.fill_buf() {
        let mark = bytes.iter().position(|byte| *byte == 0);
        let length = mark.unwrap_or(bytes.len());
        print(out, &bytes[..length])?;
        has_printed |= length > 0;
        from.consume(mark.map_or(length, |at| at + 1));
        if mark.is_some() {
            let line = io::read_to_string(from).unwrap_or_default();
            return Ok((has_printed, line.strip_suffix('\n').map(str::to_owned)));
        }
    }
    Ok((has_printed, None))
}

#[derive(Default)]
struct Messages {
    is_explained: bool,
    /// Why the command has not started: the program is too old, or the user may not run it.
    refusal: Option<Failure>,
}

/// Passes on progress, warnings and errors.
fn pass_messages(from: impl Read) -> Messages {
    let mut messages = Messages::default();
    let mut is_usage = false;
    for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let failure = Failure::of_kubectl(&line);
        let is_too_old = matches!(failure.cause, Cause::UnknownCommand | Cause::UnknownFlag(_));
        is_usage |= is_too_old;
        messages.is_explained |= line.starts_with("ratelimiter: ");
        if is_too_old || matches!(failure.cause, Cause::Forbidden { is_about_pods: true, .. }) {
            messages.refusal = Some(failure);
        } else if !is_usage && !line.starts_with("command terminated with exit code") {
            eprintln!("{}", printable(&line));
        }
    }
    messages
}
