//! The addresses that a caller gives to a client.

use std::path::PathBuf;

use http::Uri;
use http::uri::Scheme;

use crate::Error;

/// A scheme, a host and a port. The host may be a name with many addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub is_tls: bool,
    /// Without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    /// Host and port as in the URL, for the header `Host`.
    pub authority: String,
    /// The Unix socket that takes the place of host and port.
    pub socket: Option<PathBuf>,
}

impl Origin {
    /// Parses `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`. Without a port it is that of the scheme.
    pub fn parse(url: &str) -> Result<Self, Error> {
        if url.contains('@') {
            // The URL is left out, because it may have a password.
            let text = "an endpoint has a user or a password; remove them, and give the client a token instead";
            return Err(Error::Invalid(text.to_owned()));
        }
        let invalid = |why: &str| Error::Invalid(format!("{url:?} is not an endpoint: {why}"));
        let form = "write it like http://quorate:20001";
        let with_scheme = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
        let uri: Uri = with_scheme.parse().map_err(|_| invalid(form))?;
        let is_tls = match uri.scheme() {
            Some(scheme) if *scheme == Scheme::HTTP => false,
            Some(scheme) if *scheme == Scheme::HTTPS => true,
            _ => return Err(invalid(form)),
        };
        let authority = uri.authority().ok_or_else(|| invalid(form))?;
        if uri.path() != "/" || uri.query().is_some() {
            return Err(invalid("leave out the path"));
        }
        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = match authority.port_u16() {
            Some(port) => port,
            None if authority.as_str() == authority.host() => {
                if is_tls {
                    443
                } else {
                    80
                }
            }
            None => return Err(invalid(form)),
        };
        Ok(Self { is_tls, host, port, authority: authority.to_string(), socket: None })
    }

    #[cfg(unix)]
    pub fn of_socket(path: PathBuf) -> Self {
        let host = "localhost".to_owned();
        Self { is_tls: false, authority: host.clone(), host, port: 0, socket: Some(path) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_parsed_into_scheme_host_and_port() {
        let parts = |url: &str| Origin::parse(url).map(|origin| (origin.is_tls, origin.host, origin.port));
        assert_eq!(parts("http://quorate:20001").unwrap(), (false, "quorate".into(), 20001));
        assert_eq!(parts("quorate:20001").unwrap(), (false, "quorate".into(), 20001));
        assert_eq!(parts("https://edge.example/").unwrap(), (true, "edge.example".into(), 443));
        assert_eq!(parts("http://[::1]:8080").unwrap(), (false, "::1".into(), 8080));
        for wrong in ["", "ftp://a", "http://", "http://a/v1", "http://a?b", "http://a:x"] {
            let error = parts(wrong).unwrap_err().to_string();
            assert!(error.contains(&format!("{wrong:?}")), "{error}");
        }
    }

    #[test]
    fn error_shows_neither_user_nor_password() {
        for url in ["http://secret@a", "https://me:secret@a:1", "me:secret@a", "ftp://me:secret/ #@a"] {
            let error = Origin::parse(url).unwrap_err().to_string();
            assert!(error.contains("password") && !error.contains("secret"), "{error}");
        }
    }
}
