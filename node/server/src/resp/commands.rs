//! The table of commands, and the errors for all others.

use super::reply::{ErrorText, quoted};
use super::unsupported::{Feature, Unsupported};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommandSpec {
    /// In lower case, as in errors and metrics.
    pub name: &'static str,
    /// The number of words including the name. If negative, at least so many.
    pub arity: i8,
    pub kind: CommandKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommandKind {
    /// The cluster applies it.
    Keys(KeyCommand),
    /// The node answers it, and nothing changes.
    Greeting(Greeting),
    /// It reads or changes the state of the connection.
    Session(SessionCommand),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyCommand {
    Incr,
    IncrBy,
    Decr,
    DecrBy,
    Get,
    MGet,
    Del,
    Exists,
    Expire(Unit),
    ExpireAt(Unit),
    Ttl(Unit),
    ExpireTime(Unit),
    Set,
    SetEx(Unit),
    SetNx,
    Throttle,
    DbSize,
    FlushDb,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Milliseconds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Greeting {
    Ping,
    Echo,
    Info,
    Command,
    Config,
    Time,
    Unwatch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionCommand {
    Auth,
    Hello,
    Client,
    Select,
    Multi,
    Exec,
    Discard,
    Reset,
    Quit,
}

const fn keys(name: &'static str, arity: i8, command: KeyCommand) -> CommandSpec {
    CommandSpec { name, arity, kind: CommandKind::Keys(command) }
}

const fn greeting(name: &'static str, arity: i8, command: Greeting) -> CommandSpec {
    CommandSpec { name, arity, kind: CommandKind::Greeting(command) }
}

const fn session(name: &'static str, arity: i8, command: SessionCommand) -> CommandSpec {
    CommandSpec { name, arity, kind: CommandKind::Session(command) }
}

/// Searched in order, so the most frequent come first.
pub(super) const COMMANDS: [CommandSpec; 40] = [
    keys("incrby", 3, KeyCommand::IncrBy),
    keys("expire", -3, KeyCommand::Expire(Unit::Seconds)),
    keys("incr", 2, KeyCommand::Incr),
    keys("get", 2, KeyCommand::Get),
    // As a module's command, it checks the number of its arguments itself.
    keys("cl.throttle", -1, KeyCommand::Throttle),
    session("multi", 1, SessionCommand::Multi),
    session("exec", 1, SessionCommand::Exec),
    keys("pexpire", -3, KeyCommand::Expire(Unit::Milliseconds)),
    keys("ttl", 2, KeyCommand::Ttl(Unit::Seconds)),
    keys("pttl", 2, KeyCommand::Ttl(Unit::Milliseconds)),
    keys("set", -3, KeyCommand::Set),
    keys("setex", 4, KeyCommand::SetEx(Unit::Seconds)),
    keys("psetex", 4, KeyCommand::SetEx(Unit::Milliseconds)),
    keys("setnx", 3, KeyCommand::SetNx),
    keys("decr", 2, KeyCommand::Decr),
    keys("decrby", 3, KeyCommand::DecrBy),
    keys("mget", -2, KeyCommand::MGet),
    keys("del", -2, KeyCommand::Del),
    keys("unlink", -2, KeyCommand::Del),
    keys("exists", -2, KeyCommand::Exists),
    keys("expireat", -3, KeyCommand::ExpireAt(Unit::Seconds)),
    keys("pexpireat", -3, KeyCommand::ExpireAt(Unit::Milliseconds)),
    keys("expiretime", 2, KeyCommand::ExpireTime(Unit::Seconds)),
    keys("pexpiretime", 2, KeyCommand::ExpireTime(Unit::Milliseconds)),
    keys("dbsize", 1, KeyCommand::DbSize),
    keys("flushdb", -1, KeyCommand::FlushDb),
    greeting("ping", -1, Greeting::Ping),
    greeting("echo", 2, Greeting::Echo),
    session("select", 2, SessionCommand::Select),
    greeting("info", -1, Greeting::Info),
    greeting("command", -1, Greeting::Command),
    greeting("config", -2, Greeting::Config),
    greeting("time", 1, Greeting::Time),
    greeting("unwatch", 1, Greeting::Unwatch),
    session("auth", -2, SessionCommand::Auth),
    session("hello", -1, SessionCommand::Hello),
    session("client", -2, SessionCommand::Client),
    session("discard", 1, SessionCommand::Discard),
    session("reset", 1, SessionCommand::Reset),
    session("quit", -1, SessionCommand::Quit),
];

/// A position in [`COMMANDS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommandId(pub usize);

impl CommandId {
    pub fn of(name: &[u8]) -> Option<Self> {
        COMMANDS.iter().position(|command| command.name.as_bytes().eq_ignore_ascii_case(name)).map(Self)
    }

    pub fn command(self) -> &'static CommandSpec {
        &COMMANDS[self.0]
    }
}

impl CommandSpec {
    pub fn accepts(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }
}

/// Why a command is not executed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CommandError {
    /// Redis finds this when it executes the command, so the other commands of a transaction still run.
    Invalid(ErrorText),
    /// It is reported immediately, and its transaction is discarded.
    Rejected(ErrorText),
    /// The same for everything that Redis would execute and Quorate cannot, so that a transaction is never applied in part
    /// because of a difference between the two.
    Unsupported(Unsupported),
    /// The same, because this node belongs to no cluster.
    Unavailable(ErrorText),
}

impl From<ErrorText> for CommandError {
    fn from(text: ErrorText) -> Self {
        Self::Invalid(text)
    }
}

impl From<Unsupported> for CommandError {
    fn from(unsupported: Unsupported) -> Self {
        Self::Unsupported(unsupported)
    }
}

/// The error for a command that is not in the table. Clients recognize it by its first words.
pub(super) fn unknown(name: &[u8]) -> CommandError {
    let is_one_of = |names: &[&str]| names.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(name));
    let message = |instead| format!("unknown command '{}'; {instead}", quoted(name));
    // Clients probe with these what kind of server they have reached, and a standalone Redis refuses them too.
    if is_one_of(&["cluster", "readonly", "readwrite", "asking"]) {
        return CommandError::Rejected("ERR This instance has cluster support disabled".into());
    }
    if is_one_of(&["sentinel"]) {
        let message = message("Quorate needs no Sentinel; connect to any node as to a single Redis server");
        return CommandError::Rejected(format!("ERR {message}").into());
    }
    let is_script = is_one_of(&["eval", "evalsha", "eval_ro", "evalsha_ro", "script", "function", "fcall", "fcall_ro"]);
    let instead = if is_script {
        "Quorate runs no scripts; send INCRBY and EXPIRE between MULTI and EXEC, or use CL.THROTTLE"
    } else if is_one_of(&["watch"]) {
        "Quorate does not watch keys; use the value that INCRBY returns, or CL.THROTTLE"
    } else if is_one_of(&["keys", "scan", "randomkey"]) {
        "Quorate stores only hashes of keys and cannot list them; DBSIZE counts them, and FLUSHDB deletes them"
    } else if is_one_of(&["flushall"]) {
        "FLUSHDB deletes the keys of one database of your domain"
    } else {
        "Quorate stores only counters; use INCRBY, EXPIRE, GET, DEL or CL.THROTTLE, or see COMMAND LIST"
    };
    Unsupported::new(if is_script { Feature::Script } else { Feature::Command }, message(instead)).into()
}

/// Clients probe with subcommands when they connect, and no count depends on one. So this is an ordinary error.
pub(super) fn unknown_subcommand(name: &[u8], known: &str) -> ErrorText {
    format!("ERR unknown subcommand '{}'; Quorate supports {known}", quoted(name)).into()
}
