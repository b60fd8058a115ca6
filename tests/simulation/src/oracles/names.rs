//! Checks names of buckets, in the log and in the responses to clients.

use std::collections::BTreeMap;

use quorate_limits::{ClientNameCommand, ClientNameId, ClientNameOutcome};

use super::super::chance;

/// The prefix of names that clients never delete.
const PERMANENT_PREFIX: &str = "k";

/// The number of permanent names, and of those that clients delete now and then. There are few, because every snapshot
/// contains them.
const NAMES: usize = 4;

/// A random name.
pub fn any() -> String {
    let number = chance::index(2 * NAMES);
    if number < NAMES { format!("{PERMANENT_PREFIX}{number}") } else { deletable(number) }
}

/// A random name that clients may delete.
pub fn any_deletable() -> String {
    deletable(NAMES + chance::index(NAMES))
}

fn deletable(number: usize) -> String {
    format!("b{number}")
}

/// The registered names according to the log.
#[derive(Default)]
pub struct RegisteredNames(BTreeMap<String, ClientNameId>);

impl RegisteredNames {
    /// Applies a command of the log. Returns whether it registered a new name.
    ///
    /// # Errors
    /// If the outcome is not the expected one.
    pub fn apply(&mut self, command: &ClientNameCommand, outcome: &ClientNameOutcome) -> Result<bool, String> {
        let (expected, is_new) = match command {
            ClientNameCommand::Create { name, .. } if self.0.contains_key(name) => {
                (ClientNameOutcome::NameTaken, false)
            }
            ClientNameCommand::Create { name, id } => {
                self.0.insert(name.clone(), *id);
                (ClientNameOutcome::Created(*id), true)
            }
            ClientNameCommand::Delete { name } => {
                self.0.remove(name);
                (ClientNameOutcome::Deleted, false)
            }
            ClientNameCommand::Find { .. } => return Err("a query in the log".to_owned()),
        };
        if *outcome == expected { Ok(is_new) } else { Err(format!("unexpected outcome of {command:?}: {outcome:?}")) }
    }
}

/// The registered names according to the responses to clients.
#[derive(Default)]
pub struct ObservedNames(BTreeMap<ClientNameId, String>);

impl ObservedNames {
    /// Records that a client has registered a name and received this id.
    ///
    /// # Errors
    /// If a client has received the same id before, or another id for a name that is never deleted.
    pub fn created(&mut self, name: &str, id: ClientNameId) -> Result<(), String> {
        if name.starts_with(PERMANENT_PREFIX)
            && let Some((first, _)) = self.0.iter().find(|(_, other)| *other == name)
        {
            return Err(format!("{name} was created twice, with the ids {first} and {id}"));
        }
        match self.0.insert(id, name.to_owned()) {
            Some(other) => Err(format!("{id} was assigned twice, to {other} and to {name}")),
            None => Ok(()),
        }
    }

    /// A random id that a client has received.
    pub fn any_id(&self) -> Option<ClientNameId> {
        if self.0.is_empty() {
            return None;
        }
        self.0.keys().nth(chance::index(self.0.len())).copied()
    }

    /// Checks the response to a query for an id that a client had received earlier.
    ///
    /// # Errors
    /// If the id has another name, or if it was not found although its name is never deleted.
    pub fn found(&self, id: ClientNameId, found: Option<&str>) -> Result<(), String> {
        let name = self.0.get(&id).map_or("", String::as_str);
        match found {
            Some(found) if found == name => Ok(()),
            None if !name.starts_with(PERMANENT_PREFIX) => Ok(()),
            other => Err(format!("{id} belongs to {name}, but the response was {other:?}")),
        }
    }
}
