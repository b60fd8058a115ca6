//! Reads one setting after the other and collects all errors. An invalid setting yields a placeholder, which
//! [`Reader::finish`] never returns.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use quorate_limits::Limit;
use quorate_node_network::gossip::{ContactError, ContactList, NODE_NAME_BYTES_MAX, is_dns_name};
use quorate_node_replica::built_in_policies::DefaultLimit;
use quorate_node_replica::membership::bootstrap::NODES_MAX;
use quorate_node_server::http::{DescriptorTemplate, TemplateError};

use super::SettingError;
use crate::telemetry::{self, LogFormat};
use crate::traces::TraceSettings;

/// The value, unless it is empty.
pub(super) fn given(value: Option<&str>) -> Option<&str> {
    value.map(str::trim).filter(|text| !text.is_empty())
}

#[derive(Default)]
pub(super) struct Reader {
    errors: Vec<SettingError>,
}

impl Reader {
    fn refuse(&mut self, setting: &'static str, message: impl Into<String>) {
        self.errors.push(SettingError { setting, message: message.into() });
    }

    /// Refuses `text`, which is not a valid `kind`. `valid` says what is, and `example` is one.
    fn refuse_invalid(&mut self, setting: &'static str, text: &str, kind: &str, valid: &str, example: impl Display) {
        self.refuse(setting, format!("{text:?} is not a valid {kind}; use {valid}, as in {setting}={example}"));
    }

    pub(super) fn finish<T>(self, settings: T) -> Result<T, Vec<SettingError>> {
        if self.errors.is_empty() { Ok(settings) } else { Err(self.errors) }
    }

    pub(super) fn node_name(&mut self, value: Option<&str>, host_name: Option<&str>) -> String {
        let (name, source) = match (given(value), host_name) {
            (Some(name), _) => (name, ""),
            (None, Some(name)) => (name, "the host name "),
            (None, None) => {
                self.refuse("NODE_ID", "not set, and this machine has no host name; set a name, as in NODE_ID=node-1");
                return String::new();
            }
        };
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
        if name.len() > NODE_NAME_BYTES_MAX || !name.bytes().all(is_allowed) || matches!(name, "." | "..") {
            self.refuse(
                "NODE_ID",
                format!(
                    "{source}{name:?} is not a valid node name; use 1 to {NODE_NAME_BYTES_MAX} letters, digits, '.', \
                     '_' and '-', as in NODE_ID=node-1"
                ),
            );
        }
        name.to_owned()
    }

    pub(super) fn port(&mut self, setting: &'static str, value: Option<&str>, default: u16) -> u16 {
        let Some(text) = given(value) else { return default };
        match text.parse() {
            Ok(port) if port > 0 => port,
            _ => {
                self.refuse_invalid(setting, text, "port", "1 to 65535", default);
                0
            }
        }
    }

    /// A port; by default `SERVER_PORT` plus `distance`.
    pub(super) fn derived_port(
        &mut self,
        setting: &'static str,
        value: Option<&str>,
        server: u16,
        distance: u16,
    ) -> u16 {
        if given(value).is_none() && server > u16::MAX - distance {
            self.refuse(
                setting,
                format!("SERVER_PORT + {distance} is above 65535; set a port, as in {setting}={}", 20001 + distance),
            );
            return 0;
        }
        self.port(setting, value, server.saturating_add(distance))
    }

    pub(super) fn refuse_equal_ports(&mut self, ports: &[(&'static str, u16)]) {
        for (i, (setting, port)) in ports.iter().enumerate() {
            // 0 is the placeholder of a port that was refused already.
            if let Some((other, _)) = ports[..i].iter().find(|(_, earlier)| earlier == port && *port != 0) {
                self.refuse(setting, format!("{port} is already the port of {other}; use another port"));
            }
        }
    }

    /// An IP address of this machine, or `localhost`, which is `loopback`.
    pub(super) fn address(
        &mut self,
        setting: &'static str,
        value: Option<&str>,
        default: IpAddr,
        loopback: IpAddr,
    ) -> IpAddr {
        let Some(text) = given(value) else { return default };
        if text.eq_ignore_ascii_case("localhost") {
            return loopback;
        }
        if let Ok(ip) = unbracketed(text).parse::<IpAddr>() {
            return ip.to_canonical();
        }
        self.refuse_invalid(setting, text, "IP address", "one of this machine", default);
        default
    }

    pub(super) fn refuse_open_admin_port(&mut self, admin: IpAddr) {
        if !admin.is_loopback() {
            self.refuse(
                "ADMIN_HOST",
                format!(
                    "everybody who reaches {admin} could change policies and members; set ADMIN_TLS_DIR or TOKENS_FILE, \
                     or allow it with ADMIN_OPEN=true"
                ),
            );
        }
    }

    pub(super) fn advertise_host(&mut self, value: Option<&str>) -> Option<String> {
        let host = unbracketed(given(value)?);
        if !host.parse::<IpAddr>().map_or_else(|_| is_dns_name(host), |ip| !ip.is_unspecified()) {
            self.refuse(
                "ADVERTISE_HOST",
                format!(
                    "{host:?} is not a host that other nodes can reach; use an address or a DNS name without a port, \
                     as in ADVERTISE_HOST=10.0.0.7"
                ),
            );
        }
        Some(host.to_owned())
    }

    pub(super) fn contacts(&mut self, value: Option<&str>) -> ContactList {
        given(value).unwrap_or_default().parse().unwrap_or_else(|error: ContactError| {
            self.refuse("CLUSTERS", error.to_string());
            ContactList::default()
        })
    }

    pub(super) fn bootstrap_expect(&mut self, value: Option<&str>, contacts: &ContactList) -> usize {
        const SETTING: &str = "BOOTSTRAP_EXPECT";
        let Some(text) = given(value) else {
            // One name may resolve to many nodes. Several names most likely resolve to one node each.
            let name = contacts.to_string();
            if contacts.len() == 1 && contacts.has_names() && !name.starts_with("localhost:") {
                self.refuse(
                    SETTING,
                    format!(
                        "not set, but CLUSTERS is the single DNS name {name}, which may resolve to many nodes; set how \
                         many nodes bootstrap the cluster, as in BOOTSTRAP_EXPECT=3 (0 waits for POST \
                         /v1/cluster/bootstrap)"
                    ),
                );
            }
            return contacts.len().max(1);
        };
        match text.parse() {
            Ok(count) if contacts.is_empty() && count > 1 => {
                self.refuse(
                    SETTING,
                    format!(
                        "{count} nodes cannot find each other without contacts; set CLUSTERS=HOST:DISCOVERY_PORT,…"
                    ),
                );
            }
            Ok(count) if count <= NODES_MAX => return count,
            _ => self.refuse_invalid(SETTING, text, "number of nodes", &format!("0 to {NODES_MAX}"), 3),
        }
        1
    }

    pub(super) fn data_dir(&mut self, value: Option<&str>, raft_vol_dir: Option<&str>, node_name: &str) -> PathBuf {
        match (given(value), given(raft_vol_dir)) {
            (Some(dir), Some(other)) if dir != other => {
                self.refuse(
                    "DATA_DIR",
                    format!("{dir:?} differs from its alias RAFT_VOL_DIR, {other:?}; unset one of them"),
                );
                PathBuf::from(dir)
            }
            (Some(dir), _) | (None, Some(dir)) => PathBuf::from(dir),
            (None, None) => PathBuf::from("./data").join(node_name),
        }
    }

    pub(super) fn default_limit(&mut self, value: Option<&str>) -> Option<DefaultLimit> {
        let text = given(value).unwrap_or("10/60s");
        if text.eq_ignore_ascii_case("none") {
            return None;
        }
        let limit = text.split_once('/').and_then(|(hits, window)| {
            let window: quorate_api::Duration = window.trim().parse().ok()?;
            let is_window = (Limit::WINDOW_NS_MIN..=Limit::WINDOW_NS_MAX).contains(&window.as_nanos());
            let limit = hits.trim().parse().ok().filter(|hits| *hits <= Limit::LIMIT_MAX && is_window)?;
            Some(DefaultLimit { limit, window: Duration::from_nanos(window.as_nanos()) })
        });
        if limit.is_none() {
            self.refuse(
                "DEFAULT_LIMIT",
                format!(
                    "{text:?} is not a valid limit; use HITS/WINDOW, as in DEFAULT_LIMIT=10/60s, with at most {} hits \
                     and a window from 1ms to 8784h, or DEFAULT_LIMIT=none",
                    Limit::LIMIT_MAX
                ),
            );
        }
        limit
    }

    pub(super) fn authorize(&mut self, value: Option<&str>) -> DescriptorTemplate {
        let Some(text) = given(value) else { return DescriptorTemplate::default() };
        text.parse().unwrap_or_else(|TemplateError { entry, why }| {
            self.refuse(
                "AUTHORIZE_DESCRIPTORS",
                format!(
                    "{entry:?} {why}; use key=header:NAME or key=uri, separated by commas, as in \
                     AUTHORIZE_DESCRIPTORS=client_id=header:X-Client-Id,path=uri"
                ),
            );
            DescriptorTemplate::default()
        })
    }

    pub(super) fn switch(&mut self, setting: &'static str, value: Option<&str>, default: bool) -> bool {
        let Some(text) = given(value) else { return default };
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => true,
            "false" | "no" | "off" | "0" => false,
            _ => {
                self.refuse(
                    setting,
                    format!("{text:?} is neither true nor false; use {setting}=true or {setting}=false"),
                );
                default
            }
        }
    }

    pub(super) fn number<T>(
        &mut self,
        setting: &'static str,
        value: Option<&str>,
        allowed: RangeInclusive<T>,
        default: T,
    ) -> T
    where
        T: FromStr + PartialOrd + Copy + Display,
    {
        let Some(text) = given(value) else { return default };
        text.parse().ok().filter(|number| allowed.contains(number)).unwrap_or_else(|| {
            let valid = format!("{} to {}", allowed.start(), allowed.end());
            self.refuse_invalid(setting, text, "number", &valid, default);
            default
        })
    }

    pub(super) fn log_filter(&mut self, value: Option<&str>) -> String {
        // The filter's syntax allows no spaces.
        let filter = given(value).unwrap_or("info").replace(' ', "");
        if let Err(reason) = telemetry::check_filter(&filter) {
            self.refuse("LOG", format!("{reason}; use a level or target=level, as in LOG=info,quorate_node=debug"));
        }
        filter
    }

    pub(super) fn log_format(&mut self, value: Option<&str>) -> LogFormat {
        match given(value) {
            None => LogFormat::Text,
            Some(text) if text.eq_ignore_ascii_case("text") => LogFormat::Text,
            Some(text) if text.eq_ignore_ascii_case("json") => LogFormat::Json,
            Some(other) => {
                self.refuse(
                    "LOG_FORMAT",
                    format!("{other:?} is not a valid format; use LOG_FORMAT=text or LOG_FORMAT=json"),
                );
                LogFormat::Text
            }
        }
    }

    /// The endpoint is often inherited and must not stop the node, so `traces` checks it.
    pub(super) fn traces(&mut self, endpoint: Option<&str>, one_in: Option<&str>) -> TraceSettings {
        let one_in = self.number("TRACE_ONE_IN", one_in, 1..=1_000_000_000, 100);
        TraceSettings { endpoint: given(endpoint).map(str::to_owned), one_in }
    }

    pub(super) fn dns_server(&mut self, value: Option<&str>) -> Option<SocketAddr> {
        let text = given(value)?;
        let address = text.parse().or_else(|_| unbracketed(text).parse().map(|ip: IpAddr| SocketAddr::new(ip, 53)));
        if address.is_err() {
            self.refuse_invalid("DNS_SERVER", text, "address", "IP:PORT", "10.96.0.10:53");
        }
        address.ok()
    }

    /// A size in bytes: a number with `KiB`, `MiB` or `GiB`, or without the `B` as in Kubernetes. Only 0 needs no unit.
    pub(super) fn size(&mut self, setting: &'static str, value: Option<&str>, default: u64) -> u64 {
        let Some(text) = given(value) else { return default };
        let lower = text.to_ascii_lowercase();
        let short = lower.strip_suffix('b').unwrap_or(&lower);
        let units = [("ki", 10), ("mi", 20), ("gi", 30)];
        let unit = units.iter().find_map(|(unit, shift)| Some((short.strip_suffix(unit)?, *shift)));
        let (number, shift) = unit.unwrap_or((text, 0));
        match number.trim().parse::<u64>() {
            Ok(0) => 0,
            Ok(number) if shift > 0 && number <= u64::MAX >> shift => number << shift,
            _ => {
                self.refuse_invalid(setting, text, "size", "a number with KiB, MiB or GiB", "64MiB");
                default
            }
        }
    }

    pub(super) fn duration(&mut self, setting: &'static str, value: Option<&str>, default: Duration) -> Duration {
        let Some(text) = given(value) else { return default };
        match text.parse::<quorate_api::Duration>() {
            Ok(span) => Duration::from_nanos(span.as_nanos()),
            Err(error) => {
                self.refuse(setting, error.to_string());
                default
            }
        }
    }
}

fn unbracketed(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}
