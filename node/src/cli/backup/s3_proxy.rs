//! `HTTPS_PROXY` and `NO_PROXY`. Only `https` goes through the proxy: the services that issue credentials over `http` are
//! local to the machine.

use std::net::IpAddr;

use axum::http::{HeaderValue, Uri};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use url::Url;

#[derive(Clone, Debug)]
pub(super) struct Proxy {
    pub address: Uri,
    pub authorization: Option<HeaderValue>,
    /// Domains, addresses and networks, or `*`.
    excluded: Vec<String>,
}

impl Proxy {
    /// `None` unless `url` is that of an `http` proxy. The scheme may be left out.
    pub fn parse(url: &str, excluded: &str) -> Option<Self> {
        let url = if url.contains("://") { Url::parse(url) } else { Url::parse(&format!("http://{url}")) };
        let url = url.ok().filter(|url| url.scheme() == "http")?;
        let address = format!("http://{}:{}", url.host_str()?, url.port_or_known_default()?).parse().ok()?;
        let mut authorization = None;
        if !url.username().is_empty() {
            let user = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let encoded = BASE64_STANDARD.encode(percent_decode_str(&user).collect::<Vec<_>>());
            authorization.insert(HeaderValue::try_from(format!("Basic {encoded}")).ok()?).set_sensitive(true);
        }
        let excluded = excluded.split([',', ' ']).filter(|entry| !entry.is_empty()).map(str::to_ascii_lowercase);
        Some(Self { address, authorization, excluded: excluded.collect() })
    }

    pub fn is_used_for(&self, url: &Uri) -> bool {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
        let with_port = format!("{host}:{}", url.port_u16().unwrap_or(443));
        let is_excluded_by = |entry: &String| {
            let domain = entry.trim_start_matches(['*', '.']);
            let is_within =
                |name: &str| name.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
            let network = entry.parse::<IpNet>().ok().zip(host.parse::<IpAddr>().ok());
            entry == "*"
                || is_within(&host)
                || is_within(&with_port)
                || network.is_some_and(|(net, ip)| net.contains(&ip))
        };
        url.scheme_str() == Some("https") && !self.excluded.iter().any(is_excluded_by)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_is_used_for_https_unless_the_host_is_excluded() {
        let is_used =
            |excluded, url: &str| Proxy::parse("proxy:3128", excluded).unwrap().is_used_for(&url.parse().unwrap());
        let excluded = ".svc, Corp.test,10.0.0.0/8,::1,s3.test:9000";
        for host in ["s3.storage.svc", "corp.test", "a.CORP.test:9000", "10.1.2.3", "[::1]", "s3.test:9000"] {
            assert!(!is_used(excluded, &format!("https://{host}")), "{host}");
        }
        for host in ["mycorp.test", "11.1.2.3", "s3.test"] {
            assert!(is_used(excluded, &format!("https://{host}")), "{host}");
        }
        assert!(!is_used("*", "https://s3.test") && !is_used("", "http://s3.test"));
    }
}
