//! The flag `--hashed` of `explain` and `reset`, and how a client reaches the program in a pod.

use std::io::{self, Read as _};

use quorate_command_line::HashedArgs;

use crate::failure::{Failure, failure};

/// More than the program in the pod reads, so that it refuses an input that was cut here.
const INPUT_BYTES_MAX: u64 = 128 << 10;

/// The last arguments of the program. They have no secret, because the API server's audit log records them.
pub fn arguments(secrets: &HashedArgs, client: &[String]) -> Vec<String> {
    match secrets.hashed.as_deref() {
        None => [&["--".to_owned()], client].concat(),
        Some([]) => vec!["--hashed".to_owned(), "-".to_owned()],
        Some(keys) => vec![format!("--hashed={}", keys.join(",")), "-".to_owned()],
    }
}

/// The standard input of the program, if the client has a secret.
pub fn input(secrets: &HashedArgs, client: &[String]) -> Result<Option<String>, Failure> {
    match secrets.hashed {
        None => Ok(None),
        Some(_) if client == ["-"] => io::read_to_string(io::stdin().take(INPUT_BYTES_MAX))
            .map(Some)
            .map_err(|error| failure!("cannot read the client from the standard input: {error}")),
        Some(_) if client.iter().any(|entry| entry.contains(['\r', '\n'])) => {
            Err(failure!("--hashed: an entry contains a line break; remove it"))
        }
        Some(_) => Ok(Some(client.join("\n"))),
    }
}
