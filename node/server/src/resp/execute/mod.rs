//! The state of a connection, and what each command does to it. It knows neither sockets nor the cluster: commands add
//! their operations and replies to a [`Pipeline`].

use std::sync::Arc;

use quorate_limits::{KEY_OPERATIONS_MAX, Keyspace};
use quorate_node_network::security::Role;
use quorate_node_replica::admission::UnavailableReason;

use super::commands::CommandError;
use super::commands::{self, CommandId, CommandKind, Greeting, KeyCommand, SessionCommand};
use super::key_commands;
use super::login::Login;
use super::pipeline::Pipeline;
use super::reply::{ErrorText, Protocol, ReplyWriter, wrong_arity};
use super::request::Words;
use super::unsupported::{self, Feature, RefusalLog, Unsupported};
use super::{greetings, key_replies};
use crate::metrics::{CommandResult, RespMetrics};

mod handshake;

/// The total length of the commands in a transaction, and of the replies that they have before `EXEC`.
const TRANSACTION_BYTES_MAX: usize = 1 << 20;

/// Returns database 0 of a domain.
pub(super) type Keyspaces<'a> = &'a dyn Fn(&str) -> Result<Keyspace, UnavailableReason>;

/// What follows a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Command,
    /// The domain or the database may have changed, so later commands belong to another submission.
    Submission,
    /// The connection is closed after the replies.
    Close,
    /// An HTTP request. The connection is closed, and nothing in the pipeline is applied or answered.
    Abort,
}

pub(super) struct Executor {
    pub login: Login,
    pub pipeline: Pipeline,
    /// That of the operations in `pipeline`.
    pub keyspace: Option<Keyspace>,
    id: u64,
    protocol: Protocol,
    name: Vec<u8>,
    database: u8,
    transaction: Option<Transaction>,
    /// The commands of `transaction`. It outlives it, so that the next one allocates nothing.
    queued: Pipeline,
    metrics: Arc<RespMetrics>,
    log: RefusalLog,
}

#[derive(Default)]
struct Transaction {
    commands: usize,
    bytes: usize,
    /// The reply to `EXEC`, once the transaction cannot be applied any more.
    failure: Option<ErrorText>,
}

impl Executor {
    pub fn new(id: u64, login: Login, metrics: Arc<RespMetrics>, log: RefusalLog) -> Self {
        let (pipeline, keyspace, protocol, name, transaction, queued) = Default::default();
        Self { login, pipeline, keyspace, id, protocol, name, database: 0, transaction, queued, metrics, log }
    }

    /// Whether the operations of this command certainly fit into the current submission.
    pub fn fits(&self, words: Words<'_>) -> bool {
        let submitted = self.pipeline.operations.len();
        submitted == 0 || submitted + self.queued.operations.len() + words.len() <= KEY_OPERATIONS_MAX
    }

    pub fn execute(&mut self, words: Words<'_>, keyspaces: Keyspaces<'_>) -> Next {
        let Some(id) = CommandId::of(words.get(0)) else {
            // A web page can make a browser send commands in the body of a request.
            if words.is(0, "post") || words.is(0, "host:") {
                return Next::Abort;
            }
            self.refuse(None, commands::unknown(words.get(0)), words);
            return Next::Command;
        };
        let command = id.command();
        if let Err(error) = self.check(id, words) {
            self.reject(Some(id), &error, CommandResult::Error);
            return Next::Command;
        }
        let result = match command.kind {
            CommandKind::Session(command) => return self.execute_for_session(id, command, words, keyspaces),
            CommandKind::Greeting(greeting) => {
                let protocol = self.protocol;
                let answered = greetings::answer(greeting, words, &mut self.target().writer(protocol));
                // Redis checks a subcommand and its arity before it queues the command.
                let error = if greeting == Greeting::Config { CommandError::Rejected } else { CommandError::Invalid };
                answered.map(|()| self.metrics.count(Some(id.0), CommandResult::Ok)).map_err(error)
            }
            CommandKind::Keys(command) => self.add_operations(id, command, words, keyspaces),
        };
        match result {
            Ok(()) => self.acknowledge_if_queued(words),
            Err(error) => self.refuse(Some(id), error, words),
        }
        Next::Command
    }

    fn refuse(&mut self, id: Option<CommandId>, error: CommandError, words: Words<'_>) {
        match error {
            CommandError::Invalid(error) => {
                let protocol = self.protocol;
                self.target().writer(protocol).error(&error);
                self.metrics.count(id.map(|id| id.0), CommandResult::Error);
                self.acknowledge_if_queued(words);
            }
            CommandError::Rejected(error) => self.reject(id, &error, CommandResult::Error),
            CommandError::Unsupported(unsupported) => {
                self.report(&unsupported);
                self.reject(id, &unsupported.error, CommandResult::Error);
            }
            CommandError::Unavailable(error) => self.reject(id, &error, CommandResult::Unavailable),
        }
    }

    /// A client without a token can neither fill the log nor fire the alert.
    fn report(&self, unsupported: &Unsupported) {
        if self.login.is_authenticated() {
            self.metrics.count_unsupported(unsupported.feature as usize);
            self.log.warn(unsupported, self.login.domain());
        }
    }

    /// Answers a command with an error instead of executing or queuing it. This fails an open transaction.
    pub fn reject(&mut self, id: Option<CommandId>, error: &str, result: CommandResult) {
        if id.is_some_and(|id| id.command().kind == CommandKind::Session(SessionCommand::Exec)) {
            self.end_transaction();
            self.out().error(&discarded(error));
        } else {
            self.fail_transaction_with("EXECABORT Transaction discarded because of previous errors.".into());
            self.out().error(error);
        }
        self.metrics.count(id.map(|id| id.0), result);
    }

    /// Drops the commands of an open transaction. Its `EXEC` reports `reason`.
    pub fn fail_transaction(&mut self, reason: &str) {
        self.fail_transaction_with(discarded(reason).into());
    }

    pub fn has_queued_commands(&self) -> bool {
        self.transaction.as_ref().is_some_and(|transaction| transaction.commands > 0)
    }

    pub fn memory(&self) -> usize {
        self.pipeline.memory() + self.queued.memory()
    }

    /// Frees what is kept for later commands. The pipeline must be empty.
    pub fn shrink(&mut self) {
        self.pipeline = Pipeline::default();
        if !self.has_queued_commands() {
            self.queued = Pipeline::default();
        }
    }

    fn check(&self, id: CommandId, words: Words<'_>) -> Result<(), ErrorText> {
        use SessionCommand::{Auth, Client, Hello, Quit, Reset};
        let command = id.command();
        if !command.accepts(words.len()) {
            return Err(wrong_arity(command.name));
        }
        if !matches!(command.kind, CommandKind::Session(Auth | Hello | Reset | Quit)) {
            self.login.check_authenticated()?;
        }
        match command.kind {
            CommandKind::Keys(KeyCommand::FlushDb) => {
                self.login.check_role(Role::Count).and(self.login.check_role(Role::Reset))
            }
            CommandKind::Keys(_) => self.login.check_role(Role::Count),
            CommandKind::Session(Auth | Hello | Client) | CommandKind::Greeting(Greeting::Command)
                if self.transaction.is_some() =>
            {
                Err("ERR Command not allowed inside a transaction".into())
            }
            _ => Ok(()),
        }
    }

    fn out(&mut self) -> ReplyWriter<'_> {
        self.pipeline.writer(self.protocol)
    }

    /// Where the reply of a command that can be queued belongs.
    fn target(&mut self) -> &mut Pipeline {
        if self.transaction.is_some() { &mut self.queued } else { &mut self.pipeline }
    }

    fn keyspace(&mut self, keyspaces: Keyspaces<'_>) -> Result<(&Keyspace, &mut Pipeline), ErrorText> {
        let keyspace = match &mut self.keyspace {
            Some(keyspace) => keyspace,
            unknown => {
                let keyspace = keyspaces(self.login.domain()).map_err(key_replies::unavailable)?;
                unknown.insert(keyspace.in_database(self.database))
            }
        };
        Ok((keyspace, if self.transaction.is_some() { &mut self.queued } else { &mut self.pipeline }))
    }

    fn add_operations(
        &mut self,
        id: CommandId,
        command: KeyCommand,
        words: Words<'_>,
        keyspaces: Keyspaces<'_>,
    ) -> Result<(), CommandError> {
        let protocol = self.protocol;
        let (keyspace, target) = self.keyspace(keyspaces).map_err(CommandError::Unavailable)?;
        let before = target.operations.len();
        key_commands::parse(command, id.command().name, words, keyspace, &mut target.operations)?;
        target.defer(id, command, target.operations.len() - before, protocol);
        Ok(())
    }

    fn acknowledge_if_queued(&mut self, words: Words<'_>) {
        let Some(transaction) = &mut self.transaction else { return };
        if transaction.failure.is_some() {
            self.queued.clear();
            return self.out().status("QUEUED");
        }
        transaction.commands += 1;
        transaction.bytes += words.sent_bytes();
        let bytes = transaction.bytes.max(self.queued.text_bytes());
        if bytes <= TRANSACTION_BYTES_MAX && self.queued.operations.len() <= KEY_OPERATIONS_MAX {
            return self.out().status("QUEUED");
        }
        let error = format!(
            "the transaction is too large; send at most {KEY_OPERATIONS_MAX} operations and {TRANSACTION_BYTES_MAX} bytes"
        );
        let unsupported = Unsupported::new(Feature::Size, error);
        self.report(&unsupported);
        self.fail_transaction(&unsupported.error);
        self.out().error(&unsupported.error);
    }

    fn fail_transaction_with(&mut self, failure: ErrorText) {
        if let Some(transaction) = self.transaction.as_mut().filter(|transaction| transaction.failure.is_none()) {
            *transaction = Transaction { failure: Some(failure), ..Transaction::default() };
            self.queued = Pipeline::default();
        }
    }

    fn end_transaction(&mut self) -> Option<Transaction> {
        self.queued.clear();
        self.transaction.take()
    }

    fn execute_for_session(
        &mut self,
        id: CommandId,
        command: SessionCommand,
        words: Words<'_>,
        keyspaces: Keyspaces<'_>,
    ) -> Next {
        let (result, next) = match command {
            SessionCommand::Exec => match self.exec(id, keyspaces) {
                // It is counted with the answer of the cluster.
                Ok(()) => return Next::Command,
                error => (error, Next::Command),
            },
            SessionCommand::Multi if self.transaction.is_some() => {
                (Err("ERR MULTI calls can not be nested".into()), Next::Command)
            }
            SessionCommand::Multi => {
                self.transaction = Some(Transaction::default());
                self.out().ok();
                (Ok(()), Next::Command)
            }
            SessionCommand::Discard => {
                let ended = self.end_transaction().map(|_| self.out().ok());
                (ended.ok_or("ERR DISCARD without MULTI".into()), Next::Command)
            }
            SessionCommand::Auth => (self.auth(words), Next::Submission),
            SessionCommand::Hello => (self.hello(words), Next::Submission),
            SessionCommand::Client => (self.client(words), Next::Command),
            SessionCommand::Select => match self.select(words, keyspaces) {
                Ok(next) => (Ok(()), next),
                Err(error) => {
                    self.refuse(Some(id), error, words);
                    return Next::Command;
                }
            },
            SessionCommand::Reset => {
                self.end_transaction();
                self.login.forget_token();
                (self.protocol, self.name, self.database) = Default::default();
                self.out().status("RESET");
                (Ok(()), Next::Submission)
            }
            SessionCommand::Quit => {
                self.out().ok();
                (Ok(()), Next::Close)
            }
        };
        self.metrics.count(Some(id.0), if result.is_ok() { CommandResult::Ok } else { CommandResult::Error });
        if let Err(error) = result {
            self.out().error(&error);
        }
        next
    }

    fn exec(&mut self, id: CommandId, keyspaces: Keyspaces<'_>) -> Result<(), ErrorText> {
        let transaction = self.transaction.take().ok_or("ERR EXEC without MULTI")?;
        let mut failure = transaction.failure;
        if !self.queued.operations.is_empty() {
            failure = failure.or(self.keyspace(keyspaces).err());
        }
        if failure.is_none() {
            self.pipeline.append_transaction(id, &self.queued, transaction.commands, self.protocol);
        }
        self.queued.clear();
        failure.map_or(Ok(()), Err)
    }
}

fn discarded(reason: &str) -> String {
    let coded = reason.split_once(' ').filter(|(code, _)| ["ERR", unsupported::CODE].contains(code));
    format!("EXECABORT Transaction discarded because of: {}", coded.map_or(reason, |(_, message)| message))
}

#[cfg(test)]
mod tests;
