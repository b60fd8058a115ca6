//! The flag `--hashed` of `explain` and `reset`, for clients that are counted by the hash of a secret.

use quorate_api::http::Entry;
use quorate_api::text::{decode_lossy, read_bounded};
use quorate_client::hashed_key;
use quorate_command_line::HashedArgs;

use super::{Failure, client_entries};

const INPUT_BYTES_MAX: usize = 64 << 10;

/// Parses the arguments `CLIENT|KEY=VALUE`, and hashes the secrets among them.
pub(super) fn entries(secrets: &HashedArgs, arguments: &[String]) -> Result<Vec<Entry>, Failure> {
    let Some(keys) = &secrets.hashed else { return client_entries(arguments) };
    let mut entries = if arguments == ["-"] { client_entries(&input_lines()?) } else { client_entries(arguments) }?;
    // No message repeats an argument, which may be the secret.
    let invalid = |text: &str| Err(Failure::Invalid(vec![format!("--hashed: {text}")]));
    if keys.is_empty() && entries.len() != 1 {
        return invalid("give one entry, or name the key whose value is the secret, as in --hashed=api_key");
    }
    if keys.iter().any(|key| entries.iter().all(|entry| entry.key != *key)) {
        return invalid("no entry has this key; name the key of an entry, as in api_key=SECRET --hashed=api_key");
    }
    for entry in entries.iter_mut().filter(|entry| keys.is_empty() || keys.contains(&entry.key)) {
        // Padded Base64 reads as KEY=VALUE, and would be sent as the key.
        if entry.value.bytes().all(|byte| byte == b'=') {
            return invalid("the value is empty; a secret that contains = needs its key, as in client_id=YWJj==");
        }
        entry.value = hashed_key(&entry.value);
    }
    Ok(entries)
}

fn input_lines() -> Result<Vec<String>, Failure> {
    let bytes = read_bounded(std::io::stdin(), INPUT_BYTES_MAX)
        .map_err(|error| failure!("cannot read the client from the standard input: {error}"))?;
    Ok(decode_lossy(&bytes).lines().filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::{Cli, Command};

    #[test]
    fn only_the_named_value_is_hashed_and_a_doubt_is_refused() {
        let hash = "ba7816bf8f01cfea414140de5dae2223";
        for (line, expected) in [
            ("abc", Some("client_id=abc".to_owned())),
            ("--hashed abc", Some(format!("client_id={hash}"))),
            ("key=abc path=/ --hashed=key", Some(format!("key={hash} path=/"))),
            ("a=abc b=abc --hashed=a,b", Some(format!("a={hash} b={hash}"))),
            ("key=abc path=/ --hashed", None),
            ("key=abc --hashed=kye", None),
            ("YWJj== --hashed", None),
        ] {
            let cli = Cli::try_parse_from(["ratelimiter", "explain"].into_iter().chain(line.split(' '))).unwrap();
            let Some(Command::Explain(args)) = cli.command else { panic!("{line}") };
            let entries = super::entries(&args.secrets, &args.client).ok();
            let texts = entries.map(|all| all.iter().map(|it| format!("{}={}", it.key, it.value)).collect::<Vec<_>>());
            assert_eq!(texts.map(|texts| texts.join(" ")), expected, "{line}");
        }
    }
}
