//! The commands that clients send to learn about a server. The node answers them without the cluster.

use std::fmt::Write as _;
use std::time::Duration;

use quorate_node_platform::{Platform as _, Tokio};

use super::commands::{COMMANDS, CommandId, CommandKind, CommandSpec, Greeting, KeyCommand, unknown_subcommand};
use super::reply::{ErrorText, ReplyWriter, wrong_arity};
use super::request::Words;

/// The release of Redis whose replies these are. Clients choose commands and options by it.
const REDIS_VERSION: &str = "7.0.0";

/// Writes nothing if it returns an error.
pub(super) fn answer(greeting: Greeting, words: Words<'_>, out: &mut ReplyWriter<'_>) -> Result<(), ErrorText> {
    match greeting {
        Greeting::Ping if words.len() == 1 => out.status("PONG"),
        Greeting::Ping if words.len() > 2 => return Err(wrong_arity("ping")),
        Greeting::Ping | Greeting::Echo => out.bulk(words.get(1)),
        Greeting::Info => out.verbatim(&info(words)),
        Greeting::Command => return commands(words, out),
        Greeting::Config if !words.is(1, "get") => return Err(unknown_subcommand(words.get(1), "CONFIG GET")),
        Greeting::Config if words.len() == 2 => return Err(wrong_arity("config|get")),
        Greeting::Config => out.map(0),
        Greeting::Time => {
            let now = Duration::from_nanos(Tokio::wall_clock());
            out.array(2);
            out.digits(now.as_secs().cast_signed());
            out.digits(now.subsec_micros().into());
        }
        // Pools send it when a connection is returned.
        Greeting::Unwatch => out.ok(),
    }
    Ok(())
}

/// The reply to `HELLO`. Every node accepts writes, so each is what clients call a master.
pub(super) fn hello(connection: u64, out: &mut ReplyWriter<'_>) {
    out.map(7);
    for word in ["server", "redis", "version", REDIS_VERSION, "proto"] {
        out.bulk(word);
    }
    out.integer(out.protocol as i64);
    out.bulk("id");
    out.unsigned(connection);
    for word in ["mode", "standalone", "role", "master", "modules"] {
        out.bulk(word);
    }
    out.array(0);
}

fn info(words: Words<'_>) -> String {
    let server = [
        ("redis_version", REDIS_VERSION),
        ("redis_mode", "standalone"),
        ("server_name", "quorate"),
        ("quorate_version", env!("CARGO_PKG_VERSION")),
    ];
    let sections: [(&str, &[(&str, &str)]); 4] = [
        ("Server", &server),
        ("Persistence", &[("loading", "0")]),
        ("Replication", &[("role", "master"), ("connected_slaves", "0")]),
        ("Cluster", &[("cluster_enabled", "0")]),
    ];
    let is_named = |name: &str| (1..words.len()).any(|index| words.is(index, name));
    let wants_all = words.len() == 1 || ["all", "default", "everything"].into_iter().any(is_named);
    let mut text = String::new();
    for (name, fields) in sections.into_iter().filter(|(name, _)| wants_all || is_named(name)) {
        let _ = write!(text, "{}# {name}\r\n", if text.is_empty() { "" } else { "\r\n" });
        for (field, value) in fields {
            let _ = write!(text, "{field}:{value}\r\n");
        }
    }
    text
}

fn commands(words: Words<'_>, out: &mut ReplyWriter<'_>) -> Result<(), ErrorText> {
    if words.len() == 1 || (words.len() == 2 && words.is(1, "info")) {
        out.array(COMMANDS.len());
        for command in &COMMANDS {
            describe(command, out);
        }
    } else if words.is(1, "info") {
        out.array(words.len() - 2);
        for name in words.starting_at(2) {
            match CommandId::of(name) {
                Some(id) => describe(id.command(), out),
                None => out.null(),
            }
        }
    } else if words.len() == 2 && words.is(1, "count") {
        out.unsigned(COMMANDS.len());
    } else if words.len() == 2 && words.is(1, "list") {
        out.array(COMMANDS.len());
        for command in &COMMANDS {
            out.bulk(command.name);
        }
    } else if words.is(1, "docs") {
        out.map(0);
    } else {
        return Err(unknown_subcommand(words.get(1), "COMMAND COUNT, DOCS, INFO and LIST without a filter"));
    }
    Ok(())
}

fn describe(command: &CommandSpec, out: &mut ReplyWriter<'_>) {
    // The first key, the last key, and the step between keys.
    let (flag, keys) = match command.kind {
        CommandKind::Keys(KeyCommand::DbSize) => ("readonly", [0, 0, 0]),
        CommandKind::Keys(KeyCommand::FlushDb) => ("write", [0, 0, 0]),
        CommandKind::Keys(KeyCommand::Get | KeyCommand::Ttl(_) | KeyCommand::ExpireTime(_)) => ("readonly", [1, 1, 1]),
        CommandKind::Keys(KeyCommand::MGet | KeyCommand::Exists) => ("readonly", [1, -1, 1]),
        CommandKind::Keys(KeyCommand::Del) => ("write", [1, -1, 1]),
        CommandKind::Keys(_) => ("write", [1, 1, 1]),
        CommandKind::Greeting(_) | CommandKind::Session(_) => ("fast", [0, 0, 0]),
    };
    out.array(10);
    out.bulk(command.name);
    out.integer(command.arity.into());
    out.set(1);
    out.status(flag);
    for position in keys {
        out.integer(position);
    }
    // ACL categories, tips, key specifications and subcommands.
    for _ in 0..4 {
        out.set(0);
    }
}
