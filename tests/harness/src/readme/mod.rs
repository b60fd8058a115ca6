//! Reads the commands of the README, so that tests can run them.

use std::path::Path;

mod requests;
mod terminal;

pub use requests::run_curl;
pub use terminal::Terminal;

/// The heading of the section in which users start a cluster and send their first requests.
pub const TRY_IT: &str = "## Try it";
/// The heading of the section in which users install the operator.
pub const INSTALL: &str = "## Install on Kubernetes";
/// The heading of the section of `docs/which-api.md` with a request for each protocol.
pub const PROTOCOLS: &str = "## Try each API";

/// A command and the output that the page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadmeCommand {
    /// The whole command without the prompt. Continued lines are joined.
    pub command: String,
    pub output: Vec<String>,
}

/// The commands of the `console` blocks below a heading, in order, with their output.
pub fn commands_with_output(page: &Path, heading: &str) -> Vec<ReadmeCommand> {
    let text = std::fs::read_to_string(page).unwrap_or_else(|error| panic!("{}: {error}", page.display()));
    let found = below(&text, heading);
    assert!(!found.is_empty(), "{} has no commands below {heading:?}", page.display());
    found
}

/// The commands that [`commands_with_output`] returns, without their output.
pub fn commands(page: &Path, heading: &str) -> Vec<String> {
    commands_with_output(page, heading).into_iter().map(|it| it.command).collect()
}

fn below(text: &str, heading: &str) -> Vec<ReadmeCommand> {
    let level = heading.chars().take_while(|&c| c == '#').count();
    let is_end = |line: &&str| {
        let hashes = line.chars().take_while(|&c| c == '#').count();
        hashes > 0 && hashes <= level && line.as_bytes().get(hashes) == Some(&b' ')
    };
    let section = text.lines().skip_while(|line| *line != heading).skip(1).take_while(|line| !is_end(line));
    let mut in_console = false;
    let mut found: Vec<ReadmeCommand> = vec![];
    for line in section {
        match (line, found.last_mut()) {
            ("```console", _) => in_console = true,
            ("```", _) => in_console = false,
            _ if !in_console => {}
            (_, Some(last)) if last.output.is_empty() && last.command.ends_with('\\') => {
                last.command.pop();
                last.command.push_str(line.trim_start());
            }
            (_, last) => match (line.strip_prefix("$ "), last) {
                (Some(command), _) => found.push(ReadmeCommand { command: command.to_owned(), output: vec![] }),
                (None, Some(last)) => last.output.push(line.to_owned()),
                (None, None) => {}
            },
        }
    }
    found
}

/// Splits a command into words as a shell does, but supports only single quotes and no variables.
pub fn split_words(command: &str) -> Vec<String> {
    let mut words: Vec<String> = vec![];
    for (number, piece) in command.split('\'').enumerate() {
        if number % 2 == 1 {
            words.last_mut().map_or_default(|word| word.push_str(piece));
            continue;
        }
        for (place, word) in piece.split(' ').enumerate() {
            match words.last_mut() {
                Some(last) if place == 0 => last.push_str(word),
                _ => words.push(word.to_owned()),
            }
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_taken_from_the_console_blocks_of_the_section() {
        let text = "## A\n```console\n$ no\n```\n## B\nthen\n```console\n$ one\nsaid\nmore\n$ two \\\n  | x\n```\n```sh\n$ no\n```\n\
                    ### Under B\n```console\n$ three\n```\n## C\n```console\n$ no\n```\n";
        let shown = |command: &str, output: &[&str]| ReadmeCommand {
            command: command.to_owned(),
            output: output.iter().map(|line| (*line).to_owned()).collect(),
        };
        let expected = [shown("one", &["said", "more"]), shown("two | x", &[]), shown("three", &[])];
        assert_eq!(below(text, "## B"), expected);
        assert_eq!(below(text, "### Under B"), expected[2..]);
        assert!(below(text, "## D").is_empty());
    }

    #[test]
    fn command_is_split_into_words_like_in_a_shell() {
        let words = split_words(r#"curl -X  POST 'localhost:1/a?b=c d' -d'{"x":1}' end"#);
        assert_eq!(words, ["curl", "-X", "POST", "localhost:1/a?b=c d", r#"-d{"x":1}"#, "end"]);
    }
}
