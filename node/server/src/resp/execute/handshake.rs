//! The commands with which a client introduces itself: `AUTH`, `HELLO`, `CLIENT` and `SELECT`.

use quorate_limits::Keyspace;

use super::{Executor, Keyspaces, Next};
use crate::resp::commands::CommandError;
use crate::resp::commands::unknown_subcommand;
use crate::resp::greetings;
use crate::resp::reply::{ErrorText, NOT_AN_INTEGER, Protocol, SYNTAX_ERROR, quoted, wrong_arity};
use crate::resp::request::{Words, integer};
use crate::resp::unsupported::{Feature, Unsupported};

const NAME_BYTES_MAX: usize = 1024;

impl Executor {
    pub(super) fn auth(&mut self, words: Words<'_>) -> Result<(), ErrorText> {
        match words.len() {
            2 => self.login.authenticate(None, words.get(1))?,
            3 => self.login.authenticate(Some(words.get(1)), words.get(2))?,
            _ => return Err(SYNTAX_ERROR),
        }
        self.out().ok();
        Ok(())
    }

    pub(super) fn hello(&mut self, words: Words<'_>) -> Result<(), ErrorText> {
        let protocol = match integer(words.get(1)) {
            _ if words.len() == 1 => self.protocol,
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err("NOPROTO unsupported protocol version".into()),
            None => return Err("ERR Protocol version is not an integer or out of range".into()),
        };
        let mut index = 2;
        let mut credentials = None;
        let mut name = None;
        while index < words.len() {
            if words.is(index, "auth") && index + 2 < words.len() {
                credentials = Some((words.get(index + 1), words.get(index + 2)));
                index += 3;
            } else if words.is(index, "setname") && index + 1 < words.len() {
                name = Some(client_name(words.get(index + 1))?);
                index += 2;
            } else {
                return Err(format!("ERR Syntax error in HELLO option '{}'", quoted(words.get(index))).into());
            }
        }
        if let Some((user, token)) = credentials {
            self.login.authenticate(Some(user), token)?;
        }
        if !self.login.is_authenticated() {
            return Err(
                "NOAUTH HELLO must be called with the client already authenticated; send AUTH first, or HELLO 3 \
                        AUTH default TOKEN"
                    .into(),
            );
        }
        if let Some(name) = name {
            self.name = name;
        }
        self.protocol = protocol;
        greetings::hello(self.id, &mut self.out());
        Ok(())
    }

    pub(super) fn client(&mut self, words: Words<'_>) -> Result<(), ErrorText> {
        let known = [("id", 2), ("getname", 2), ("setname", 3), ("setinfo", 4)];
        let Some((subcommand, arity)) = known.into_iter().find(|(name, _)| words.is(1, name)) else {
            return Err(unknown_subcommand(words.get(1), "CLIENT ID, GETNAME, SETNAME and SETINFO"));
        };
        if words.len() != arity {
            return Err(wrong_arity(&format!("client|{subcommand}")));
        }
        let mut out = self.pipeline.writer(self.protocol);
        match subcommand {
            "id" => out.unsigned(self.id),
            "getname" if self.name.is_empty() => out.null(),
            "getname" => out.bulk(&self.name),
            "setname" => {
                self.name = client_name(words.get(2))?;
                out.ok();
            }
            _ => out.ok(),
        }
        Ok(())
    }

    pub(super) fn select(&mut self, words: Words<'_>, keyspaces: Keyspaces<'_>) -> Result<Next, CommandError> {
        let index = integer(words.get(1)).ok_or(NOT_AN_INTEGER)?;
        let Some(database) = u8::try_from(index).ok().filter(|database| *database < Keyspace::DATABASES) else {
            let message = format!("DB index is out of range; use 0 to {}", Keyspace::DATABASES - 1);
            return Err(Unsupported::new(Feature::Database, message).into());
        };
        let is_change = database != self.database;
        // If `EXEC` got no decision, the client could not know which database its later commands use.
        if is_change && self.transaction.is_some() {
            let message = "SELECT cannot change the database inside a transaction; send it before MULTI";
            return Err(Unsupported::new(Feature::Database, message).into());
        }
        if database > 0 && keyspaces(self.login.domain()).is_ok_and(|keyspace| keyspace.awaits_upgrade()) {
            return Err(Unsupported::until_upgrade("DB index is out of range; there is only database 0").into());
        }
        self.database = database;
        let protocol = self.protocol;
        self.target().writer(protocol).ok();
        self.acknowledge_if_queued(words);
        Ok(if is_change { Next::Submission } else { Next::Command })
    }
}

fn client_name(word: &[u8]) -> Result<Vec<u8>, ErrorText> {
    if !word.iter().all(u8::is_ascii_graphic) {
        return Err("ERR Client names cannot contain spaces, newlines or special characters.".into());
    }
    if word.len() > NAME_BYTES_MAX {
        return Err(format!("ERR the client name has {} bytes; use at most {NAME_BYTES_MAX}", word.len()).into());
    }
    Ok(word.to_vec())
}
