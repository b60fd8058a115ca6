//! Completes the plugin's commands and flags, and the names of clusters, pods, routes, bindings, namespaces and contexts,
//! as `kubectl` asks for it.

use clap::{Arg, Args as _, Command, CommandFactory as _, FromArgMatches as _};

use crate::Cli;
use crate::kubectl::{Kubectl, KubectlArgs, pods_of};

/// `kubectl` runs a program of this name next to the plugin.
pub const PROGRAM: &str = "\
#!/bin/sh
# Save this as kubectl_complete-quorate in a folder of your PATH, and make it executable.
exec kubectl quorate __complete -- \"$@\"
";

/// Prevents the shell from adding the names of files.
const NO_FILES: &str = ":4\n";

/// Lets the shell complete the names of files.
const FILES: &str = ":0\n";

/// Where the candidates for a word come from.
#[derive(Debug, PartialEq, Eq)]
enum Source {
    Words(Vec<String>),
    /// The arguments with which `kubectl` lists them.
    Kubectl(String),
    Files,
}

/// The candidates for the last word.
pub fn complete(words: &[String]) -> String {
    let (last, before) = words.split_last().map_or(("", &[][..]), |(last, before)| (last, before));
    // In `--namespace=sh` the shell completes only the value.
    let (flag, last) = match last.split_once('=') {
        Some((flag, value)) if flag.starts_with('-') => (Some(flag), value),
        _ => (None, last),
    };
    let before: Vec<_> = before.iter().map(String::as_str).chain(flag).collect();
    let candidates = match source(&before, last) {
        (Source::Files, _) => return FILES.to_owned(),
        (Source::Words(words), _) => words,
        (Source::Kubectl(command), args) => {
            let arguments: Vec<_> = command.split(' ').chain(["--output=name"]).collect();
            let names = Kubectl::new(&args).text(&arguments).unwrap_or_default();
            // Objects are printed as `kind/name`. The name of a context may contain a slash.
            let is_object = command.starts_with("get ");
            let name =
                |line: &str| line.split_once('/').filter(|_| is_object).map_or(line, |(_, name)| name).to_owned();
            names.lines().map(name).collect()
        }
    };
    let fitting = candidates.into_iter().filter(|candidate| candidate.starts_with(last));
    fitting.map(|candidate| candidate + "\n").collect::<String>() + NO_FILES
}

/// The source for the word after `before`, and the flags for `kubectl` among these words.
fn source(before: &[&str], last: &str) -> (Source, KubectlArgs) {
    let mut root = Cli::command();
    // Copies the global flags to each command.
    root.build();
    let mut command = &root;
    let mut positionals = Vec::new();
    let mut global = Vec::new();
    let mut without_value = None;
    let mut words = before.iter().copied();
    while let Some(word) = words.next() {
        if let Some((flag, attached)) = flag_with_value(command, word) {
            match attached.or_else(|| words.next()) {
                Some(value) if flag.is_global_set() => {
                    global.push(format!("--{}={value}", flag.get_long().unwrap_or_default()));
                }
                Some(_) => {}
                None => without_value = Some(flag),
            }
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else if !word.starts_with('-') {
            positionals.push(word);
        }
    }
    let argument = without_value.or_else(|| command.get_positionals().nth(positionals.len()));
    let source = match argument.map(|argument| argument.get_id().as_str()) {
        _ if without_value.is_none() && last.starts_with('-') => {
            Source::Words(command.get_arguments().filter_map(Arg::get_long).map(|long| format!("--{long}")).collect())
        }
        Some("cluster") => Source::Kubectl("get ratelimitclusters".to_owned()),
        Some("pod") => Source::Kubectl(format!("get pods --selector={}", pods_of(positionals[0]))),
        Some("route") => Source::Kubectl("get httproutes".to_owned()),
        Some("binding") => Source::Kubectl("get quotabindings".to_owned()),
        Some("namespace" | "policy_namespace") => Source::Kubectl("get namespaces".to_owned()),
        Some("context") => Source::Kubectl("config get-contexts".to_owned()),
        Some("file" | "output" | "kubeconfig" | "cursor_file") => Source::Files,
        Some("format") => {
            let formats = argument.into_iter().flat_map(Arg::get_possible_values);
            Source::Words(formats.map(|format| format.get_name().to_owned()).collect())
        }
        None if positionals.is_empty() => {
            let commands = command.get_subcommands().filter(|command| !command.is_hide_set());
            Source::Words(commands.map(|command| command.get_name().to_owned()).collect())
        }
        _ => Source::Words(Vec::new()),
    };
    let parser = KubectlArgs::augment_args(Command::new("kubectl").no_binary_name(true).args_override_self(true));
    let args = parser.try_get_matches_from(global).and_then(|matches| KubectlArgs::from_arg_matches(&matches));
    (source, args.unwrap_or_default())
}

/// The flag that this word is, if it takes a value, and the value if the word contains it: `-nshop`, `--tail=5`.
fn flag_with_value<'a, 'b>(command: &'a Command, word: &'b str) -> Option<(&'a Arg, Option<&'b str>)> {
    command.get_arguments().filter(|flag| flag.get_action().takes_values()).find_map(|flag| {
        let long = || word.strip_prefix("--")?.strip_prefix(flag.get_long()?);
        let short = || word.strip_prefix('-')?.strip_prefix(flag.get_short()?);
        let rest = long().filter(|rest| rest.is_empty() || rest.starts_with('=')).or_else(short)?;
        Some((flag, (!rest.is_empty()).then(|| rest.trim_start_matches('='))))
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn commands_flags_and_files_are_completed() {
        let complete = |line: &str| complete(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(complete("re"), "reset\nrestart\nreplace\nrestore\nrecover\nreport\n:4\n");
        assert_eq!(complete("-n shop res"), "reset\nrestart\nrestore\n:4\n");
        assert!(!complete("").contains("__complete"));
        assert_eq!(complete("check "), ":4\n", "it takes no cluster");
        assert_eq!(complete("logs edge --f"), "--follow\n:4\n");
        assert_eq!(complete("logs --tail "), ":4\n");
        assert_eq!(complete("accounts edge teams -o "), "table\ncsv\njson\n:4\n");
        assert_eq!([complete("plan -f "), complete("plan --filename=")], [":0\n"; 2]);
    }

    #[test]
    fn names_are_listed_with_the_flags_typed_so_far() {
        let pods = format!("get pods --selector={}", pods_of("edge"));
        for (line, list, flags) in [
            ("status", "get ratelimitclusters", ""),
            ("status -n shop", "get ratelimitclusters", "-n shop"),
            ("--context=prod logs -f --tail 5 -nshop", "get ratelimitclusters", "-n shop --context prod"),
            ("transfer --namespace shop edge", &pods, "-n shop"),
            ("explain edge -n shop --route", "get httproutes", "-n shop"),
            ("explain edge --binding", "get quotabindings", ""),
            ("status --context prod -n", "get namespaces", "--context prod"),
            ("check --context", "config get-contexts", ""),
        ] {
            let expected = Cli::parse_from(["quorate", "check"].into_iter().chain(flags.split_whitespace())).kubectl;
            let before: Vec<_> = line.split(' ').collect();
            assert_eq!(source(&before, ""), (Source::Kubectl(list.to_owned()), expected), "{line}");
        }
    }
}
