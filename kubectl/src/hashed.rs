//! The flag `--hashed` of `explain` and `reset`, and how a client reaches the program in a pod.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::io::{self, Read as _};

/// More than the program in the pod reads, so that it refuses an input that was cut here.
const INPUT_BYTES_MAX: u64 = 128 << 10;

#[derive(clap::Args, Clone, Debug)]
pub struct HashedArgs {
    /// The value is a secret: use its hash, as the libraries do for hashed keys. Of several entries, name those to hash,
    /// as in --hashed=api_key. With this flag, the client - reads the entries from the standard input, one a line
    #[arg(long, value_name = "KEY", num_args = 0..=1, require_equals = true, value_delimiter = ',')]
    hashed: Option<Vec<String>>,
}

impl HashedArgs {
    /// The last arguments of the program. They have no secret, because the API server's audit log records them.
    pub fn arguments(&self, client: &[String]) -> Vec<String> {
        match self.hashed.as_deref() {
            None => [&["--".to_owned()], client].concat(),
            Some([]) => vec!["--hashed".to_owned(), "-".to_owned()],
            Some(keys) => vec![format!("--hashed={}", keys.join(",")), "-".to_owned()],
        }
    }

    /// The standard input of the program, if the client has a secret.
    pub fn input(&self, client: &[String]) -> Result<Option<String>, String> {
        match self.hashed {
            None => Ok(None),
            Some(_) if client == ["-"] => io::read_to_string(io::stdin().take(INPUT_BYTES_MAX))
                .map(Some)
                .map_err(|error| format!("cannot read the client from the standard input: {error}")),
            Some(_) if client.iter().any(|entry| entry.contains(['\r', '\n'])) => {
                Err("--hashed: an entry contains a line break; remove it".to_owned())
            }
            Some(_) => Ok(Some(client.join("\n"))),
        }
    }
}
