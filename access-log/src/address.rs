//! Finds a client's IP address in a field that has more than that.

use std::net::{IpAddr, SocketAddr};

use memchr::{memchr, memrchr};

const ESCAPE: u8 = 0x1b;

/// The address in a word of a text log. grep puts `FILE:` before it, and Docker Compose a colour code.
pub fn in_word(word: &[u8]) -> Option<&[u8]> {
    if is_ip(word) {
        return Some(word);
    }
    let coloured = word.split(|byte| *byte == ESCAPE).skip(1).filter_map(|code| after(b'm', code));
    after(b':', word).into_iter().chain(coloured).find(|rest| is_ip(rest))
}

/// The last word that is an IP address. One with a port is more likely the server's, as in Apache's `vhost_combined`.
pub fn last_without_port(text: &[u8]) -> Option<&[u8]> {
    text.rsplit(u8::is_ascii_whitespace)
        .find(|word| str::from_utf8(word).is_ok_and(|word| word.parse::<IpAddr>().is_ok()))
}

/// Behind a proxy, Traefik logs all of `X-Forwarded-For`. A client can forge any entry but the last.
pub fn last_of_list(value: &[u8]) -> &[u8] {
    memrchr(b',', value).map(|at| value[at + 1..].trim_ascii()).filter(|last| is_ip(last)).unwrap_or(value)
}

fn after(separator: u8, text: &[u8]) -> Option<&[u8]> {
    memchr(separator, text).map(|at| &text[at + 1..])
}

fn is_ip(word: &[u8]) -> bool {
    str::from_utf8(word).is_ok_and(|word| word.parse::<IpAddr>().is_ok() || word.parse::<SocketAddr>().is_ok())
}
