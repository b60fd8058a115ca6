//! Reads the `--help` that clap prints.

use std::path::Path;
use std::process::Command;

use crate::Result;

/// The flag with which `ratelimiter` adds the settings to its help.
const HELP_ALL: &str = "--help-all";

/// The help of one command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Help {
    /// Paragraphs.
    pub about: Vec<String>,
    pub usage: String,
    pub sections: Vec<Section>,
    /// The paragraphs after the last section, with their line breaks.
    pub epilogue: Vec<String>,
}

/// The entries below a heading such as `Options:`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    pub title: String,
    pub entries: Vec<Entry>,
}

/// A flag, an argument or a subcommand.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Such as `-o, --output <FORMAT>`.
    pub syntax: String,
    pub variable: Option<String>,
    pub default: Option<String>,
    /// The only values that it accepts, separated by commas.
    pub values: Option<String>,
    /// At least one.
    pub paragraphs: Vec<String>,
}

impl Help {
    pub fn of(program: &Path, subcommand: Option<&str>) -> Result<Self> {
        let printed = |flag: &str| -> Result<String> {
            let mut command = Command::new(program);
            // The help shows the values of variables, and wraps its lines at COLUMNS.
            command.args(subcommand).arg(flag).env_clear().env("COLUMNS", "100000");
            let output = command
                .output()
                .map_err(|error| format!("{}: {error}; `make generate` builds it", program.display()))?;
            Ok(String::from_utf8(output.stdout)?)
        };
        let mut text = printed("--help")?;
        if text.contains(HELP_ALL) {
            text = printed(HELP_ALL)?;
        }
        let help = Self::parse(&text);
        Ok(help.map_err(|error| format!("{} {} --help: {error}", program.display(), subcommand.unwrap_or_default()))?)
    }

    fn parse(text: &str) -> Result<Self> {
        let (about, rest) = text.split_once("\n\nUsage: ").ok_or("it has no description or no usage")?;
        let (usage, rest) = rest.split_once("\n\n").ok_or("it has no flags")?;
        let mut help = Self { about: paragraphs(about), usage: usage.to_owned(), ..Self::default() };
        let lines: Vec<_> = rest.lines().map(str::trim_end).collect();
        let mut blocks = lines.chunk_by(|_, next| is_indented(next, 1)).peekable();
        while let Some(block) = blocks.next_if(|block| block[0].ends_with(':') && block[0] != "Examples:") {
            // clap indents a flag by up to 6 columns, and the lines of its description by 10.
            let entries = block[1..].chunk_by(|_, next| is_indented(next, 7)).map(Entry::parse);
            let mut entries = entries.collect::<Result<Vec<_>>>()?;
            entries.retain(|entry| !["help", "-h, --help", HELP_ALL, "-V, --version"].contains(&entry.syntax.as_str()));
            help.sections.push(Section { title: block[0].trim_end_matches(':').to_owned(), entries });
        }
        help.sections.retain(|section| !section.entries.is_empty());
        help.epilogue = paragraphs(&blocks.flatten().copied().collect::<Vec<_>>().join("\n"));
        Ok(help)
    }
}

impl Entry {
    fn parse(lines: &[&str]) -> Result<Self> {
        let mut text = lines.iter().map(|line| line.trim()).collect::<Vec<_>>().join("\n");
        let variable = take_note(&mut text, "env").map(|name| name.trim_end_matches('=').to_owned());
        let (default, values) = (take_note(&mut text, "default"), take_note(&mut text, "possible values"));
        // The description follows in the same line, or in the next one.
        let (syntax, rest) =
            text.split_at(text.find("  ").into_iter().chain(text.find('\n')).min().unwrap_or(text.len()));
        let paragraphs = paragraphs(rest);
        if paragraphs.is_empty() {
            return Err(format!("{} has no description", syntax.trim()).into());
        }
        Ok(Self { syntax: syntax.to_owned(), variable, default, values, paragraphs })
    }
}

/// Removes `[KEY: VALUE]` from a text, and returns the value.
fn take_note(text: &mut String, key: &str) -> Option<String> {
    let (before, rest) = text.split_once(&format!("[{key}: "))?;
    let (value, after) = rest.split_once(']')?;
    let value = value.to_owned();
    *text = format!("{}{after}", before.trim_end_matches(' '));
    Some(value)
}

/// An empty line continues whatever is before it.
fn is_indented(line: &str, columns: usize) -> bool {
    line.bytes().take(columns).all(|byte| byte == b' ')
}

fn paragraphs(text: &str) -> Vec<String> {
    text.split("\n\n").map(str::trim).filter(|paragraph| !paragraph.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_layout_give_the_same_help() {
        let parse =
            |options| Help::parse(&format!("Run\n\nUsage: run\n\nOptions:\n{options}\n\nExamples:\n  run\n\nEnd."));
        let short =
            parse("  -o <FORMAT>  The format [env: OUT=] [default: a] [possible values: a, b]\n  -h, --help   Help");
        let long = parse(
            "  -o <FORMAT>\n          The format\n          \n          [env: OUT]\n          [default: a]\n          \
             [possible values: a, b]\n\n  -h, --help\n          Help",
        );
        let entry = Entry {
            syntax: "-o <FORMAT>".into(),
            variable: Some("OUT".into()),
            default: Some("a".into()),
            values: Some("a, b".into()),
            paragraphs: vec!["The format".into()],
        };
        let expected = Help {
            about: vec!["Run".into()],
            usage: "run".into(),
            sections: vec![Section { title: "Options".into(), entries: vec![entry] }],
            epilogue: vec!["Examples:\n  run".into(), "End.".into()],
        };
        assert_eq!([&short.unwrap(), &long.unwrap()], [&expected; 2]);
    }

    #[test]
    fn flag_without_a_description_is_refused() {
        let error = Help::parse("Run\n\nUsage: run\n\nOptions:\n      --port <PORT>  [default: 1]\n").unwrap_err();
        assert_eq!(error.to_string(), "--port <PORT> has no description");
    }
}
