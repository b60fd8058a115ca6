//! `TOKENS_FILE`: the clients of this node, and what each of them may do.

use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use quorate_certificates::hex;
use ring::digest::{SHA256, digest};

use super::InvalidCredentials;

/// The number of bytes of a SHA-256 hash.
const HASH_BYTES: usize = 32;
/// The maximum number of lines in the file.
const LINES_MAX: usize = 10_000;

/// What a client may do. Every route needs one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Role {
    /// Decide requests, and read the remaining quota.
    Decide,
    /// Read the state: policies, members, who was denied, accounts. With domains, only their accounts, events and explanations.
    Read,
    /// Keep amounts for a while: reservations, concurrency, locks.
    Hold,
    /// Reset counters.
    Reset,
    /// Change policies.
    Policy,
    /// Change the members of the cluster.
    Member,
    /// Use the keys of one domain, over the Redis protocol.
    Count,
    /// Correct accounts: grant, set what is used, forget a client.
    Adjust,
}

impl Role {
    const ALL: [(Self, &str); 8] = [
        (Self::Decide, "decide"),
        (Self::Read, "read"),
        (Self::Hold, "hold"),
        (Self::Reset, "reset"),
        (Self::Policy, "policy"),
        (Self::Member, "member"),
        (Self::Count, "count"),
        (Self::Adjust, "adjust"),
    ];
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::ALL[*self as usize].1)
    }
}

/// A set of roles. Its text is their names, separated by commas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Roles(u8);

impl Roles {
    pub fn contains(self, role: Role) -> bool {
        self.0 & 1 << role as u8 != 0
    }
}

impl FromIterator<Role> for Roles {
    fn from_iter<I: IntoIterator<Item = Role>>(roles: I) -> Self {
        Self(roles.into_iter().fold(0, |set, role| set | 1 << role as u8))
    }
}

impl FromStr for Roles {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let role = |name: &str| {
            let found = Role::ALL.iter().find(|(_, known)| known.eq_ignore_ascii_case(name));
            // The word may be a secret in the wrong column.
            found.map(|(role, _)| *role).ok_or_else(|| {
                "the second word must be roles: decide, count, read, hold, reset, adjust, policy or member, separated by commas"
                    .to_owned()
            })
        };
        text.split(',').map(role).collect()
    }
}

/// Somebody who has shown a token or a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// For logs. It is not secret.
    pub name: String,
    pub roles: Roles,
    /// The domains for which it may ask. All if empty.
    pub domains: Vec<String>,
}

impl Client {
    pub fn may_use(&self, domain: &str) -> bool {
        self.may_use_one(|allowed| allowed == domain)
    }

    /// Whether the client may use the domain that `is_it` recognizes.
    pub fn may_use_one(&self, is_it: impl Fn(&str) -> bool) -> bool {
        self.domains.is_empty() || self.domains.iter().any(|allowed| is_it(allowed))
    }
}

/// The content of `TOKENS_FILE`.
#[derive(Default)]
pub struct Tokens {
    /// By the hash of the token. The time of a lookup can reveal only the hash, not the token.
    by_hash: HashMap<[u8; HASH_BYTES], Arc<Client>>,
    /// By the name in the client's certificate.
    by_certificate: HashMap<String, Arc<Client>>,
}

impl Tokens {
    /// Parses lines of the form `name roles hash|cert [domains]`. A word that begins with `#` ends its line.
    ///
    /// # Errors
    /// Which line is invalid, without its content.
    pub fn parse(text: &str) -> Result<Self, InvalidCredentials> {
        let mut tokens = Self::default();
        if text.lines().count() > LINES_MAX {
            return Err(format!("it has more than {LINES_MAX} lines").into());
        }
        for (number, line) in quorate_api::text::lines(text) {
            tokens.add(line).map_err(|error| format!("line {number}: {error}"))?;
        }
        Ok(tokens)
    }

    fn add(&mut self, line: &str) -> Result<(), String> {
        let mut words = line.split_whitespace();
        let (Some(name), Some(roles), Some(secret)) = (words.next(), words.next(), words.next()) else {
            return Err("expected NAME ROLES HASH [DOMAINS], as `ratelimiter token` prints it".to_owned());
        };
        let words: Vec<_> = words.collect();
        // Those words may be meant as a comment, and must not grant anything.
        if words.iter().rev().skip(1).chain([&secret]).any(|word| word.contains('#')) {
            return Err("it has a # within a word; put a space in front of a comment".to_owned());
        }
        let domains = words.iter().flat_map(|word| word.split(',')).filter(|domain| !domain.is_empty());
        domains.clone().try_for_each(check_domain)?;
        let client = Arc::new(Client {
            name: name.to_owned(),
            roles: roles.parse()?,
            domains: domains.map(str::to_owned).collect(),
        });
        let is_limited = [Role::Policy, Role::Member].iter().all(|role| !client.roles.contains(*role));
        if !client.domains.is_empty() && !is_limited {
            return Err("domains do not limit the roles policy and member; use another token for them".to_owned());
        }
        if client.roles.contains(Role::Count) && client.domains.len() > 1 {
            return Err("the role count is for the keys of one domain; use a token for each domain".to_owned());
        }
        let is_new = if secret.eq_ignore_ascii_case("cert") {
            self.by_certificate.insert(name.to_owned(), client).is_none()
        } else {
            let hash =
                parse_hash(secret).ok_or("the third word must be `cert` or the SHA-256 hash of a token in hex")?;
            self.by_hash.insert(hash, client).is_none()
        };
        if is_new { Ok(()) } else { Err(format!("{name:?} has this token or certificate already")) }
    }

    /// The client with this token.
    pub fn of_token(&self, token: &str) -> Option<&Arc<Client>> {
        self.by_hash.get(digest(&SHA256, token.as_bytes()).as_ref())
    }

    /// The client that this name in a certificate stands for.
    pub fn of_certificate(&self, name: &str) -> Option<&Arc<Client>> {
        self.by_certificate.get(name)
    }

    /// The line for the file of a client with this token.
    pub fn line(name: &str, roles: &str, token: &str, domains: &[String]) -> String {
        let hash = hex(digest(&SHA256, token.as_bytes()).as_ref());
        format!("{name} {roles} {hash} {}", domains.join(",")).trim_end().to_owned()
    }
}

/// Refuses what is more likely a pattern, a quoted name or a remark than a domain.
fn check_domain(domain: &str) -> Result<(), String> {
    let (start, hint) = match domain.chars().next() {
        _ if domain.contains('*') => {
            return Err("a domain cannot be a pattern with *; name each, or none for all".to_owned());
        }
        Some(start @ ('"' | '\'' | '`' | '“' | '„' | '‘' | '[' | '{')) => {
            (start, "write domains without quotes or brackets")
        }
        Some(start @ ('#' | ';' | '(')) => (start, "a comment begins with a space and #"),
        Some(start) if domain.starts_with("//") || domain.chars().all(|it| it == '-') => {
            (start, "only domains may follow the hash, and a comment begins with #")
        }
        _ => return Ok(()),
    };
    Err(format!("a domain begins with {start}; {hint}"))
}

fn parse_hash(hex: &str) -> Option<[u8; HASH_BYTES]> {
    let mut hash = [0; HASH_BYTES];
    if hex.len() != 2 * HASH_BYTES || !hex.is_ascii() {
        return None;
    }
    for (index, byte) in hash.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&hex[2 * index..2 * index + 2], 16).ok()?;
    }
    Some(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_for_a_token_admits_exactly_its_holder_with_its_roles_and_domains() {
        let line = Tokens::line("shop", "decide,hold", "secret", &["default".to_owned(), "shop".to_owned()]);
        let tokens = Tokens::parse(&format!("# clients\n\n{line}\ngate decide cert\n")).unwrap();
        let client = tokens.of_token("secret").unwrap();
        assert_eq!(client.name, "shop");
        for (role, has) in Role::ALL.map(|(role, _)| role).into_iter().zip([true, false, true, false, false, false]) {
            assert_eq!(client.roles.contains(role), has, "{role}");
        }
        assert!(client.may_use("shop") && client.may_use("default") && !client.may_use("other"));
        assert!(tokens.of_token("Secret").is_none() && tokens.of_token("").is_none());
        let gate = tokens.of_certificate("gate").unwrap();
        assert!(gate.may_use("other") && gate.roles.contains(Role::Decide));
        assert!(tokens.of_certificate("shop").is_none(), "its line has a token, not a certificate");
    }

    #[test]
    fn words_of_a_comment_grant_nothing() {
        for (end, domains) in
            [("shop # not web", &["shop"][..]), ("\t# all of them", &[]), ("shop, a#b", &["shop", "a#b"])]
        {
            let file = format!("  # clients\n{} {end}", Tokens::line("shop", "Decide", "secret", &[]));
            assert_eq!(Tokens::parse(&file).unwrap().of_token("secret").unwrap().domains, domains, "{end}");
        }
    }

    #[test]
    fn name_may_have_two_tokens_while_they_are_rotated() {
        let lines = ["old", "new"].map(|token| Tokens::line("shop", "decide", token, &[])).join("\n");
        let tokens = Tokens::parse(&lines).unwrap();
        assert_eq!(tokens.of_token("old"), tokens.of_token("new"));
        assert!(tokens.of_token("old").is_some());
    }

    #[test]
    fn error_names_the_line_and_never_its_secret() {
        let hash = "ab".repeat(32);
        for (line, expected) in [
            ("shop decide".to_owned(), "expected NAME ROLES HASH"),
            (format!("shop decide,admin {hash}"), "the second word must be roles"),
            (format!("shop decide,policy {hash} shop"), "domains do not limit"),
            (format!("shop count {hash} shop,web"), "the keys of one domain"),
            (format!("shop {hash} decide"), "the second word must be roles"),
            (format!("shop decide {}", &hash[1..]), "the third word must be"),
            (format!("shop decide {hash} shop# not web"), "put a space in front of a comment"),
            (format!("shop decide {hash} shop // not web"), "a comment begins with #"),
            (format!("shop decide {hash} shop (not web)"), "a comment begins with a space and #"),
            (format!("shop decide {hash}  -"), "only domains may follow the hash"),
            (format!("shop decide {hash} shop-*"), "cannot be a pattern"),
            (format!("shop decide {hash} \"shop web\""), "without quotes"),
            ("shop decide äb".to_owned(), "the third word must be"),
            (format!("shop decide {hash}\nother decide {hash}"), "has this token"),
        ] {
            let error = Tokens::parse(&format!("#\n{line}")).map(|_| ()).unwrap_err().to_string();
            assert!(error.starts_with("line ") && error.contains(expected), "{error}");
            assert!(!error.contains(&hash[1..]), "{error}");
        }
    }
}
