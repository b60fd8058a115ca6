//! Parses the command line. `--help` lists only the commands, because the node's settings fill many screens.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, CommandFactory as _, FromArgMatches as _};

use super::Cli;

const USAGE: &str = "ratelimiter <COMMAND>\n       ratelimiter [SETTINGS]";
const WHERE_SETTINGS_ARE: &str = "Without a command, ratelimiter runs a node. Its settings are flags or\n\
    environment variables; see --help-all or docs/reference/settings.md.";

impl Cli {
    /// Parses the arguments of this process. Exits if they are invalid, or ask for help or the version.
    pub fn from_command_line() -> Self {
        let words: Vec<OsString> = std::env::args_os().collect();
        let mut command = definition(words.iter().any(|word| word == "--help-all"));
        let parsed = command.try_get_matches_from_mut(words).and_then(|matches| Self::from_arg_matches(&matches));
        parsed.unwrap_or_else(|error| without_hidden_commands(error, &command).exit())
    }
}

fn definition(shows_settings: bool) -> clap::Command {
    let help_all = Arg::new("help-all")
        .long("help-all")
        .action(ArgAction::HelpLong)
        .help("Print help, with the settings of a node");
    Cli::command()
        .mut_args(|setting| setting.hide(!shows_settings))
        .arg(help_all)
        .override_usage(USAGE)
        .after_help(WHERE_SETTINGS_ARE)
}

/// For a mistyped command, clap suggests all similar ones, even those that are hidden.
fn without_hidden_commands(mut error: clap::Error, command: &clap::Command) -> clap::Error {
    if let Some(ContextValue::Strings(mut names)) = error.remove(ContextKind::SuggestedSubcommand) {
        names.retain(|name| !command.find_subcommand(name).is_some_and(clap::Command::is_hide_set));
        if !names.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
    error
}
